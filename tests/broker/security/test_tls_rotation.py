"""Authority, server's and clients' certificates are exchanged under load, without a restart or a
signal: nothing is lost, and at the end nothing of the old authority is trusted.
"""

import asyncio
import contextlib
import shutil
import socket
from datetime import UTC, datetime
from pathlib import Path

from clientlib.connect import connected, watch_login
from deploy.local import LocalCluster
from router.broker.management import NotFound, Unreachable
from router.core.directory.clients import Client, Format
from router.settings.config import load_config
from tests.support.amqp import Amqp, Lost
from tests.support.hub import A2, Hub, S, wait_until
from tests.support.load import Load
from tests.support.tls import context, secret_of
from tests.support.waiting import PATIENCE_SECONDS

A = "fr.health.hub.samu050"
CLIENTS = (Client(A), Client(A2), Client(S, format=Format.JSON))
SESSIONS = {
    f"hubex worker {worker} {role}" for worker in range(2) for role in ("consume", "publish")
}


def test_rotating_the_certificate_authority_and_all_certificates_under_load_loses_no_message(
    tls_cluster: LocalCluster, tmp_path: Path
) -> None:
    certificates = tls_cluster.certificates
    assert certificates is not None
    authority = certificates.authority
    with Hub(tls_cluster, tmp_path, CLIENTS, vhost="tls-rotation") as hub:
        hub.apply()
        hub.start()
        senders, recipient = [hub.party(A), hub.party(S)], hub.party(A2)
        for party in (*senders, recipient):
            assert party.amqp
        kept = tmp_path / "kept.pem"
        shutil.copy(authority.file(A), kept)
        ends = {each.name: int(each.expires.timestamp()) for each in authority.issued()}
        hub.wait_metric(
            "hubex_certificate_expires_seconds", ends["hubex-router"], name="hubex-router"
        )
        before = {each["peer_cert_issuer"] for each in _router_connections(hub)}
        assert len(before) == 1
        with Load(senders, recipient, pause_seconds=0.2) as load:
            _let_pass(load)
            newest = authority.renew_authority()
            for node in tls_cluster.nodes:
                authority.renew(node.short_name)
            for each in {each.name for each in authority.issued() if each.valid(datetime.now(UTC))}:
                if each not in {node.short_name for node in tls_cluster.nodes}:
                    authority.renew(each)
            wait_until(
                "the broker shows its new certificate",
                lambda: newest in _issuer_of_server(tls_cluster),
            )
            _let_pass(load)
            # What is connected stays so. Connections that are made anew, as after a cut, show the
            # new certificates.
            assert {each["peer_cert_issuer"] for each in _router_connections(hub)} == before
            _cut(hub)
            wait_until("the router has connected anew", lambda: _issuers(hub) == {f"CN={newest}"})
            authority.retire_authorities()
            wait_until("the old authority is trusted no more", lambda: _refuses(hub, kept))
            hub.wait_ready()
            _let_pass(load)
        # The recipient's certificate of before is worth nothing now.
        load.recipient = hub.another_party(A2)
        verdict = load.verdict()
        assert (verdict.lost, verdict.unmarked_duplicates, verdict.disorder) == (0, 0, 0), verdict
        assert verdict.confirmed == load.confirmed > 0
        assert hub.events("notice", name="certificates_unread") == []
        assert hub.stop() == 0
    hub.remove()


def test_the_router_keeps_its_old_certificate_when_the_new_file_is_incomplete(
    tls_cluster: LocalCluster, tmp_path: Path
) -> None:
    assert tls_cluster.certificates is not None
    own = tmp_path / "router.pem"
    shutil.copy(tls_cluster.certificates.client("hubex-router"), own)
    with Hub(
        tls_cluster, tmp_path, CLIENTS, vhost="tls-half", broker={"certificate_file": str(own)}
    ) as hub:
        hub.apply()
        hub.start()
        whole = own.read_bytes()
        own.write_bytes(whole[: len(whole) // 2])
        _cut(hub)
        _wait_until_both_workers_log(hub, "certificates_unread")
        hub.wait_ready()
        told = hub.events("notice", name="certificates_unread")
        assert len(told) == 2 and all("broker.certificate_file" in each["text"] for each in told)
        assert hub.stop() == 0
    hub.remove()


def test_the_router_keeps_its_old_certificate_while_the_new_key_and_certificate_mismatch(
    tls_cluster: LocalCluster, tmp_path: Path
) -> None:
    assert tls_cluster.certificates is not None
    authority = tls_cluster.certificates.authority
    issued, own, key = (
        tls_cluster.certificates.client("hubex-router"),
        tmp_path / "router.pem",
        tmp_path / "router.key",
    )
    old = issued.read_bytes()
    own.write_bytes(old)
    key.write_bytes(old)
    broker = {"certificate_file": str(own), "key_file": str(key)}
    with Hub(tls_cluster, tmp_path, CLIENTS, vhost="tls-fit", broker=broker) as hub:
        hub.apply()
        hub.start()
        (before,) = _validities(hub)
        authority.renew("hubex-router")
        own.write_bytes(issued.read_bytes())
        _cut(hub)
        _wait_until_both_workers_log(hub, "certificates_unread")
        hub.wait_ready()
        told = hub.events("notice", name="certificates_unread")
        assert _validities(hub) == {before}
        assert len(told) == 2, "once a worker, however many connections it makes"
        assert all("the key is another certificate's" in each["text"] for each in told)
        code, body = hub.get("/health")
        assert code == 200 and "the key is another certificate's" in body

        key.write_bytes(issued.read_bytes())
        _cut(hub)
        wait_until("the new one is in use", lambda: before not in _validities(hub))
        _wait_until_both_workers_log(hub, "certificates_read")
        assert hub.stop() == 0
    hub.remove()


def test_a_long_running_process_reconnects_with_its_renewed_certificate(
    tls_cluster: LocalCluster, tmp_path: Path
) -> None:
    """As `hubex watch` and `hubex recv` do, for months."""
    assert tls_cluster.certificates is not None
    hub = Hub(tls_cluster, tmp_path, CLIENTS, vhost="tls-login")
    hub.apply()
    config = load_config(hub.config, {})
    login = watch_login(config)

    async def shown() -> str:
        def listed() -> str | None:
            connections = hub.management.get("vhosts", login.vhost, "connections")
            return next(
                (
                    each["peer_cert_validity"]
                    for each in connections
                    if each.get("user") == config.watch.user
                ),
                None,
            )

        async with connected(login):
            return await asyncio.to_thread(wait_until, "the API knows of it", listed)

    before = asyncio.run(shown())
    tls_cluster.certificates.authority.renew(config.watch.user)
    wait_until(
        "the API has forgotten it",
        lambda: not hub.management.get("vhosts", login.vhost, "connections"),
    )
    assert asyncio.run(shown()) != before
    hub.remove()


def _wait_until_both_workers_log(hub: Hub, notice: str) -> None:
    for worker in (0, 1):
        hub.wait_event("notice", name=notice, worker=worker)


def _validities(hub: Hub) -> set[str]:
    return {each["peer_cert_validity"] for each in _router_connections(hub)}


def _let_pass(load: Load, messages: int = 100) -> None:
    """So many more are the broker's."""
    wanted = load.confirmed + messages
    wait_until(f"{messages} more messages", lambda: load.confirmed >= wanted)


def _router_connections(hub: Hub) -> list[dict[str, str]]:
    """All of the router's, once both of each worker's sessions are there: the API learns of them a
    moment later."""

    def listed() -> list[dict[str, str]] | None:
        vhosts = (hub.vhost, hub.bench.config.hub.vhost)
        connections = [
            each for vhost in vhosts for each in hub.management.get("vhosts", vhost, "connections")
        ]
        found = [
            each
            for each in connections
            if each.get("user") == "hubex-router" and "peer_cert_issuer" in each
        ]
        return found if SESSIONS <= {each.get("user_provided_name") for each in found} else None

    return wait_until("the router's connections", listed)


def _issuers(hub: Hub) -> set[str]:
    return {each["peer_cert_issuer"] for each in _router_connections(hub)}


def _cut(hub: Hub) -> None:
    """All of the router's connections. A session that loses one cuts the other: then the API fails
    at that."""
    for each in _router_connections(hub):
        with contextlib.suppress(NotFound, Unreachable):
            hub.management.delete("connections", each["name"])


def _issuer_of_server(cluster: LocalCluster) -> str:
    secret = secret_of(cluster, A)
    assert not isinstance(secret, str)
    with socket.create_connection((cluster.address, cluster.amqp_port), PATIENCE_SECONDS) as plain:
        with secret.wrap_socket(plain, server_hostname=cluster.address) as connection:
            return str(connection.getpeercert())


def _refuses(hub: Hub, kept: Path) -> bool:
    """A certificate of the old authority. (The bundle trusts the server all the same.)"""
    assert hub.cluster.certificates is not None
    made = context(hub.cluster.certificates.authority.bundle, kept)
    try:
        Amqp(hub.cluster.address, hub.cluster.amqp_port, hub.vhost, A, made).close()
    except Lost:
        return True
    return False
