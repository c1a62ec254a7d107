"""The broker judges its revocation lists, and health says what real handshakes then do."""

import json
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest
from cryptography import x509
from cryptography.hazmat.primitives.asymmetric import rsa
from cryptography.x509.name import _ASN1Type

from deploy.local import LocalCluster
from deploy.pki.making import CLOCKS_APART, key_pem, pem
from router.core.directory.clients import Client
from router.settings.files import write_atomically
from router.status.reasons import Why
from tests.support.hub import A, Hub, started, wait_until
from tests.support.revocation import (
    ends_of,
    made_list,
    scope,
    signed,
    signer_of,
)
from tests.support.tls_site import Site


@pytest.fixture(scope="module", autouse=True)
def left_well(tls_cluster: LocalCluster) -> Iterator[None]:
    yield
    Site(tls_cluster, Path(), "", {}).wait_health("UP", "hubex CA")


def test_an_unusable_revocation_list_neither_locks_out_valid_clients_nor_lets_revoked_ones_in(
    site: Site,
) -> None:
    key: Any = rsa.generate_private_key(65537, 2048)
    name = x509.Name(
        [x509.NameAttribute(x509.NameOID.COMMON_NAME, "Old AC", _ASN1Type.PrintableString)]
    )
    site.trust(authority := signed(None, name, key=key))
    good, stolen = site.client(authority, "/a"), site.client(authority, "/a")
    site.answers["/a"] = made_list(authority, -2, 99, revoked=[stolen])
    site.fetch(good)
    site.wait_in(good)
    in_utf8 = signed(None, "CN=Old AC", key=key)
    odd = (
        scope(authorities=True),
        scope(reason=x509.ReasonFlags.key_compromise),
        scope(f"{site.url}/another-part"),
        x509.UnrecognizedExtension(x509.ObjectIdentifier("1.2.3.4"), b"\5\0"),
    )
    for content in (
        made_list(in_utf8, -1, 99, revoked=[stolen]),
        *(made_list(authority, -1, 99, each) for each in odd),
    ):
        site.answers["/a"] = content
        site.fetch(good)
        assert site.gets_in(good) and not site.gets_in(stolen)
    site.wait_health("DEGRADED", "the broker does not take this file")
    delta = made_list(authority, -1, 99, x509.CRLNumber(2), x509.DeltaCRLIndicator(1))
    for content in (
        b"half",
        delta,
        made_list(signed(None, name), -1, 99),
        made_list(authority, -2, -1),
    ):
        site.put(authority, 0, content)
        assert site.gets_in(good) and not site.gets_in(stolen)
    site.answers["/a"] = made_list(authority, 0, 99, revoked=[good])
    site.fetch(good)
    assert not site.gets_in(good), "a list that revokes its own source is in force all the same"


def test_a_partial_revocation_list_covers_only_certificates_naming_its_distribution_point(
    site: Site,
) -> None:
    site.trust(root := signed(None, "CN=root"))
    authority = signed(root, "CN=Autorité en deux parts", is_authority=True)
    good, stolen = ([site.client(authority, path) for path in ("/0", "/1")] for _ in range(2))
    for part in (0, 1):
        site.answers[f"/{part}"] = made_list(
            authority, -1, 99, scope(f"{site.url}/{part}"), revoked=[stolen[part]]
        )
    site.fetch(
        signed(authority, "CN=a source that has ended", f"{site.url}/0", hours=-1), authority
    )
    site.wait_health("UP", f"partial: only for certificates that name {site.url}/0")
    site.add_user("client")
    assert [site.gets_in(each, authority) for each in (*good, *stolen)] == [
        True,
        False,
        False,
        False,
    ]
    site.wait_health(
        "DEGRADED", f"Autorité en deux parts: on {site.cluster.nodes[0].name}: {Why.TURNED_AWAY()}"
    )
    site.fetch(*good, authority)
    assert [site.gets_in(each, authority) for each in (*good, *stolen)] == [
        True,
        True,
        False,
        False,
    ]


@pytest.mark.ci
@pytest.mark.parametrize(
    "extensions", ((), (scope(authorities=True),)), ids=("whole", "authorities only")
)
def test_clients_of_a_revoked_intermediate_certificate_authority_are_refused(
    site: Site, extensions: tuple[x509.ExtensionType, ...]
) -> None:
    root = signed(None, f"CN=root {len(extensions)}")
    current, former = (
        signed(root, "CN=issuing", f"{site.url}/root", is_authority=True) for _ in range(2)
    )
    site.trust(root, current)
    good, forged = site.client(current, "/a"), site.client(former, "/a")
    site.answers |= {
        "/a": made_list(current, -1, 99),
        "/root": made_list(root, -2, 99, *extensions, revoked=[former]),
    }
    site.fetch(good)
    site.wait_in(good, current)
    assert not site.gets_in(forged, former)
    site.answers["/root"] = made_list(root, -1, 99, *extensions, revoked=[former, current])
    site.fetch(good)
    assert not site.gets_in(good, current) and not site.gets_in(good)
    site.wait_health("DEGRADED", Why.REVOKED())


def test_a_partial_revocation_list_installed_by_hand_covers_only_its_own_distribution_point(
    site: Site,
) -> None:
    site.trust(authority := signed(None, "CN=no source"))
    site.put(authority, 0, made_list(authority, -1, 99, scope(f"{site.url}/0")))
    site.wait_in(site.client(authority, "/0"))
    assert not site.gets_in(site.client(authority, "/1"))


def test_two_authority_keys_with_one_name_get_separate_revocation_lists_until_one_is_retired(
    site: Site,
) -> None:
    site.trust(*(keys := [signed(None, "CN=rekeyed") for _ in range(2)]))
    good, stolen = ([site.client(key, f"/{at}") for at, key in enumerate(keys)] for _ in range(2))
    site.answers |= {
        f"/{at}": made_list(key, -1, 99, revoked=[stolen[at]]) for at, key in enumerate(keys)
    }
    site.fetch(good[0])
    site.wait_health("DEGRADED", Why.BY_ANOTHER_KEY())
    site.fetch(*good)
    assert [site.gets_in(each) for each in (*good, *stolen)] == [True, True, False, False]
    site.trust(keys[1])
    site.fetch(good[1])
    wait_until("the node has read ca.pem", lambda: not site.gets_in(good[0]))
    site.wait_health("UP", "rekeyed")
    assert [site.gets_in(each) for each in (*good, *stolen)] == [False, True, False, False]
    assert not list(site.authority.crl_folder.glob("*.r1"))


def test_the_expiry_shown_for_node_and_hub_user_certificates_is_the_earliest_in_each_chain(
    site: Site, make_hub: Callable[..., Hub]
) -> None:
    site.trust(root := signed(None, "CN=soon", hours=30))
    files, ends, node = {}, {}, site.cluster.nodes[0]
    for section, user, hours in (
        ("broker", "hubex-router", 99),
        ("watch", "hubex-watch", 12),
        ("management", "hubex-admin", 9),
    ):
        issuer = signed(root, f"CN=above {user}", is_authority=True, hours=hours)
        own, file = signed(issuer, f"CN={user}"), site.folder / f"{user}.pem"
        write_atomically(file, pem(own.certificate, issuer.certificate) + key_pem(own.key), 0o600)
        site.put(issuer, 0, made_list(issuer, -1, 99))
        site.wait_in(own, issuer)
        files[section], ends["client", user] = (
            {"certificate_file": file},
            min(ends_of(issuer), ends_of(root)),
        )
    ends["authority", f"soon ({node.name})"] = ends_of(root)
    ends["server", node.name] = {
        each.name: each.expires.timestamp() for each in site.authority.issued()
    }[node.short_name]
    hub = make_hub([Client(A)], on=site.cluster, workers={"count": 1}, **files)
    (site.folder / "hubex-admin.pem").unlink()
    with started("watch", "--config", str(hub.config)):
        hub.start()
        for (use, name), seconds in ends.items():
            hub.wait_metric("hubex_certificate_expires_seconds", seconds, use=use, name=name)
    site.wait_health("DOWN", Why.NOT_TRIED())


def test_the_newest_revocation_list_applies_and_survives_file_damage_and_a_restart(
    site: Site,
) -> None:
    authority = signed(None, "CN=by hand")
    site.trust(authority)
    good, stolen = (signed(authority, "CN=client") for _ in range(2))
    site.wait_health("DOWN", f"by hand: on {site.cluster.nodes[0].name}: {Why.LOCKED_OUT()}")
    for number, hours, revoked in ((1, -9, []), (3, -1, [stolen]), (4, -8, [])):
        site.put(authority, number, made_list(authority, hours, 99, revoked=revoked))
    assert site.gets_in(good) and not site.gets_in(stolen)
    site.put(authority, 3, b"half")
    site.cluster.down()
    site.cluster.up()
    assert site.gets_in(good) and not site.gets_in(stolen)


def test_an_older_revocation_list_copied_over_a_newer_one_does_not_let_a_revoked_client_in(
    site: Site,
) -> None:
    authority = signed(None, "CN=restored")
    site.trust(authority)
    good, stolen = (signed(authority, "CN=client") for _ in range(2))
    site.put(authority, 0, made_list(authority, -1, 99, revoked=[stolen]))
    site.wait_in(good)
    site.put(authority, 0, made_list(authority, -9, 99))
    site.wait_health("DEGRADED", "older than the list in force")
    assert site.gets_in(good) and not site.gets_in(stolen)


def test_the_health_check_fails_on_an_expired_revocation_list_until_a_fresh_one_is_fetched(
    site: Site, make_hub: Callable[..., Hub]
) -> None:
    signer, node = signer_of(site.authority), site.cluster.nodes[0].name
    hub = make_hub([Client(A)], on=site.cluster, workers={"count": 1})
    hub.start()

    def balancer() -> tuple[str, str]:
        return next(
            (p["health"], p["why"])
            for p in json.loads(hub.get("/health")[1])["parts"]
            if p["kind"] == "balancer"
        )

    hub.wait_metric("hubex_revocation_list_ends_seconds", ends_of(signer))
    # Dated as the authority dates its own lists, or the node would refuse its next one as older.
    from_hours = -CLOCKS_APART.total_seconds() / 3600
    site.answers |= {
        "/old": (old := made_list(signer, from_hours, 10 / 3600)),
        "/new": made_list(signer, from_hours, 168),
    }
    site.put(signer, 0, old)
    wait_until(
        "the broker refuses", lambda: balancer() == ("UP", "it answers; see the revocation list")
    )
    site.wait_health("DOWN", "it has ended")
    assert hub.hubex("pki", "fetch", f"{site.url}/old", "--config", str(hub.config)).returncode == 2
    hub.wait_metric("hubex_revocation_fetch_failed", 1, node=node)
    done = hub.hubex("pki", "fetch", f"{site.url}/new", "--config", str(hub.config))
    assert done.returncode == 0 and ".r0: new, until " in done.stdout, done.stderr
    hub.wait_metric("hubex_health", 0, kind="revocation list")
    assert hub.party(A).amqp and hub.metric("hubex_revocation_fetch_failed") == 0
