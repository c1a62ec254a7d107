"""A revocation list ends: health names it and not the balancer, and a renewed one lets clients in again."""

import json
from collections.abc import Callable
from datetime import UTC, datetime, timedelta

import pytest
from cryptography import x509
from cryptography.hazmat.primitives import hashes

from deploy.local import LocalCluster
from deploy.pki.making import new_signer, pem
from router.core.clients import Client
from router.settings.files import write_atomically
from tests.support.hub import A, Hub, wait_until
from tests.support.revocation import distribution_point, made_list, signer_of

pytestmark = pytest.mark.covers("deploy/pki", "deploy/rabbitmq/hubex/hubex_tls.erl", "router/status")


def root_and_issuer() -> tuple[x509.Certificate, x509.Certificate]:
    """Return a root, which needs no list, and an authority below it."""
    now, lifetime = datetime.now(UTC), timedelta(days=9)
    root, own = new_signer("root", now, lifetime), new_signer("Autorité des Clients", now, lifetime)
    names = root.certificate.subject, own.certificate.subject
    issuer = x509.CertificateBuilder(*names, own.key.public_key(), 1, now, now + lifetime)
    issuer = issuer.add_extension(x509.BasicConstraints(ca=True, path_length=0), critical=True)
    return root.certificate, issuer.sign(root.key, hashes.SHA256())


def test_a_list_that_ends_is_named_and_a_fetched_one_mends_it(
    tls_cluster: LocalCluster, make_hub: Callable[..., Hub]
) -> None:
    assert tls_cluster.certificates is not None
    authority, node = tls_cluster.certificates.authority, tls_cluster.nodes[0].name
    (file,), signer = authority.crl_folder.iterdir(), signer_of(authority)
    hub = make_hub([Client(A)], on=tls_cluster, workers={"count": 1})
    hub.start()

    def parts() -> dict[str, tuple[str, str]]:
        return {part["kind"]: (part["health"], part["why"]) for part in json.loads(hub.get("/health")[1])["parts"]}

    def down() -> set[str]:
        lists = (part for part in json.loads(hub.get("/health")[1])["parts"] if part["kind"] == "revocation list")
        return {part["name"] for part in lists if part["health"] == "DOWN"}

    wait_until("the list is UP", lambda: parts().get("revocation list", "?")[0] == "UP")
    assert hub.metric("hubex_revocation_list_ends_seconds", name=f"hubex CA 1 ({file.name})") == (
        signer.certificate.not_valid_after_utc.timestamp()
    )
    strangers = file.with_name("00000000.r0")
    try:
        write_atomically(file, made_list(signer, -144, -1))
        wait_until("the broker refuses", lambda: parts()["balancer"] == ("UP", "it answers; see the revocation list"))
        health, why = parts()["revocation list"]
        assert health == "DOWN" and why.startswith("ended on ") and node in why
        with distribution_point({"/old": file.read_bytes(), "/new": made_list(signer, -1, 167)}) as url:
            assert hub.hubex("pki", "fetch", f"{url}/old", "--config", str(hub.config)).returncode == 2
            hub.wait_metric("hubex_revocation_fetch_failed", 1, node=node)
            done = hub.hubex("pki", "fetch", f"{url}/new", "--config", str(hub.config))
        assert done.returncode == 0 and done.stdout.startswith(f"{file.name}: new, until "), done.stderr
        wait_until("all is well", lambda: parts()["balancer"] == ("UP", "") and parts()["revocation list"][0] == "UP")
        hub.party(A)
        assert hub.metric("hubex_revocation_fetch_failed") == 0
        write_atomically(authority.bundle, pem(signer.certificate, *root_and_issuer()))
        wait_until("the list of the clients' authority is missed", lambda: down() == {"Autorité des Clients"})
        write_atomically(strangers, made_list(new_signer("stranger", datetime.now(UTC), timedelta(days=9)), -1, 167))
        file.unlink()
        hub.wait_metric("hubex_health", 2, kind="revocation list", name="hubex CA 1")
    finally:
        strangers.unlink(missing_ok=True)
        done = hub.hubex("pki", "renew", "--lists", "--config", str(hub.config))
    assert done.returncode == 0, done.stderr
    hub.wait_metric("hubex_health", 0, kind="revocation list")  # the next test has the same broker
