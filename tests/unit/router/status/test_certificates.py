"""Certificate expiry times are collected, kept while their source is silent, and forgotten."""

from collections.abc import Sequence
from datetime import UTC, datetime
from pathlib import Path

import msgspec
import pytest
from cryptography.hazmat.primitives.serialization import Encoding

from deploy.pki.making import Signer, pem
from router.broker.management import Management
from router.broker.monitor import Monitor
from router.broker.node_report import (
    GUARD,
    Application,
    Guard,
    ListedNode,
    NodeCertificates,
    Revocations,
)
from router.settings.sections import BrokerConfig, Config
from router.status.certificates import FORGET_SECONDS, CertificateExpiry
from tests.support.revocation import ends_of, signed
from tests.unit.admin.topology.fake_management import FakeManagement

ROOT = signed(None, "CN=root")
ROUTER, OLD, NEW = (signed(ROOT, "CN=one name", hours=hours) for hours in (500, 12, 900))
OWN = {
    ("client", "hubex-router"): ends_of(ROUTER),
    ("authority", "root (broker.ca_file)"): ends_of(ROOT),
}


@pytest.fixture
def config(tmp_path: Path) -> Config:
    (ca := tmp_path / "ca.pem").write_bytes(pem(ROOT.certificate))
    (own := tmp_path / "own.pem").write_bytes(pem(ROUTER.certificate))
    return Config(broker=BrokerConfig(ca_file=str(ca), certificate_file=str(own)))


def node(name: str, server: Signer, *trusted: Signer, sources: Sequence[Signer] = ()) -> ListedNode:
    shown, *others = (each.certificate.public_bytes(Encoding.DER) for each in (server, *trusted))
    of_sources = tuple(each.certificate.public_bytes(Encoding.DER) for each in sources)
    guard = Guard(
        False,
        frozenset(),
        True,
        {},
        certificates=NodeCertificates((shown,), (*others, b"damaged")),
        revocations=Revocations((), "", authorities=of_sources),
    )
    return ListedNode(
        name, True, applications=(Application(GUARD, msgspec.json.encode(guard).decode()),)
    )


def test_the_certificate_expiry_of_an_unreachable_node_is_still_shown_for_a_day(
    config: Config,
) -> None:
    now = [0.0]
    watch = CertificateExpiry(config, None, lambda: now[0])
    for now[0], first in ((0, node("a", OLD)), (FORGET_SECONDS - 1, ListedNode("a"))):
        watch.take_nodes([first, node("b", NEW)])
        assert watch.expiries() == {("server", "a"): ends_of(OLD), ("server", "b"): ends_of(NEW)}
    now[0] += 2
    watch.take_nodes([])
    assert set(watch.expiries()) == {("server", "b")}


def test_the_expiry_of_a_removed_ca_is_no_longer_shown(config: Config) -> None:
    watch = CertificateExpiry(config, None)
    watch.take_nodes([node("a", OLD, ROOT)])
    assert watch.expiries()["authority", "root (a)"] == ends_of(ROOT)
    watch.take_nodes([node("a", NEW)])
    assert watch.expiries() == {("server", "a"): ends_of(NEW)}


def test_of_the_sources_only_the_intermediates_of_a_trusted_root_are_shown(config: Config) -> None:
    partner = signed(None, "CN=root", hours=5)
    own, partners = (
        signed(by, f"CN={name}", is_authority=True, hours=7)
        for by, name in ((ROOT, "own"), (partner, "theirs"))
    )
    not_installed = signed(None, "CN=root", hours=8500, key=ROOT.key)
    watch = CertificateExpiry(config, None)
    watch.take_nodes([node("a", NEW, ROOT, sources=[partner, partners, own, not_installed])])
    assert watch.expiries() == {
        ("server", "a"): ends_of(NEW),
        ("authority", "root (a)"): ends_of(ROOT),
        ("authority", "own (a)"): ends_of(own),
    }


def test_a_connected_client_is_reported_with_the_latest_expiry_among_its_certificates(
    config: Config,
) -> None:
    api = FakeManagement()
    api.connections = [
        {
            "user": "fr.health.a",
            "peer_cert_validity": "2025-11-24T13:57:50Z - 2026-11-24T14:02:50Z",
        },
        {
            "user": "fr.health.a",
            "peer_cert_validity": "2024-11-24T13:57:50Z - 2025-11-30T00:00:00Z",
        },
        {
            "user": "hubex-router",
            "peer_cert_validity": "2024-11-24T13:57:50Z - 2025-11-30T00:00:00Z",
        },
        {"user": "by.password"},
        {"user": "odd", "peer_cert_validity": "who knows"},
        {"name": "not logged in yet"},
    ]
    watch = CertificateExpiry(config, Monitor(api))
    watch.check()
    latest = datetime(2026, 11, 24, 14, 2, 50, tzinfo=UTC).timestamp()
    assert watch.expiries() == OWN | {("client", "fr.health.a"): latest}


def test_the_router_certificate_expiry_is_kept_when_the_api_is_down_and_the_file_is_damaged(
    config: Config,
) -> None:
    watch = CertificateExpiry(
        config, Monitor(Management("http://127.0.0.1:1", "x", "", timeout_seconds=1))
    )
    watch.check()
    Path(config.broker.certificate_file).write_text("half a file")
    watch.check()
    assert watch.expiries() == OWN
