"""The watch on certificates: what it sees, what it keeps when it sees nothing, and what it forgets."""

import socket
import ssl
import threading
from collections.abc import Iterator
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest

from deploy.pki.authority import Authority
from router.broker.management import Management
from router.broker.monitor import Monitor
from router.settings.sections import BrokerConfig
from router.status.certificates import FORGET_SECONDS, CertificateExpiry
from tests.unit.admin.topology.fake_management import FakeManagement

ROUTER, NODE = ("client", "hubex-router"), ("server", "mq1")


@pytest.fixture
def authority(tmp_path: Path) -> Authority:
    made = Authority(tmp_path / "pki")
    made.init()
    made.issue("mq1", ("127.0.0.1",))
    made.issue("hubex-router", lifetime=timedelta(days=20))
    return made


class Node:
    """A server that shakes hands and says nothing."""

    def __init__(self, authority: Authority) -> None:
        self._context = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH, cafile=str(authority.bundle))
        self._context.verify_mode = ssl.CERT_REQUIRED
        self._context.load_cert_chain(str(authority.folder / "servers" / "mq1.pem"))
        self._listener = socket.create_server(("127.0.0.1", 0))
        self.port = int(self._listener.getsockname()[1])
        self._thread = threading.Thread(target=self._serve)
        self._thread.start()

    def _serve(self) -> None:
        while True:
            try:
                connection, _ = self._listener.accept()
            except OSError:
                return
            try:
                self._context.wrap_socket(connection, server_side=True).close()
            except OSError:
                connection.close()

    def close(self) -> None:
        if self._thread.is_alive():
            self._listener.shutdown(socket.SHUT_RDWR)
            self._thread.join()
            self._listener.close()


@pytest.fixture
def node(authority: Authority) -> Iterator[Node]:
    running = Node(authority)
    yield running
    running.close()


def _broker(authority: Authority, port: int) -> BrokerConfig:
    own = str(authority.file("hubex-router"))
    return BrokerConfig(port=port, ca_file=str(authority.bundle), certificate_file=own)


def test_it_tells_when_its_own_and_the_nodes_certificate_end(authority: Authority, node: Node) -> None:
    watch = CertificateExpiry(_broker(authority, node.port))
    watch.check()
    ends = {(str(each.use), each.name): each.expires.timestamp() for each in authority.issued()}
    assert watch.expiries() == {owner: ends[owner] for owner in (ROUTER, NODE)}


def test_what_it_cannot_see_it_keeps_and_forgets_after_a_day(authority: Authority, node: Node) -> None:
    now = [0.0]
    watch = CertificateExpiry(_broker(authority, node.port), clock=lambda: now[0])
    watch.check()
    before = dict(watch.expiries())
    node.close()
    authority.file("hubex-router").write_text("half a file")
    now[0] = FORGET_SECONDS - 1
    watch.check()
    assert watch.expiries() == before
    now[0] = FORGET_SECONDS + 1
    watch.check()
    assert watch.expiries() == {}


def test_a_renewed_certificate_is_seen_and_an_impostor_is_not(authority: Authority, node: Node, tmp_path: Path) -> None:
    watch = CertificateExpiry(_broker(authority, node.port))
    watch.check()
    first = watch.expiries()[ROUTER]
    authority.renew("hubex-router")
    watch.check()
    assert watch.expiries()[ROUTER] > first
    stranger = Authority(tmp_path / "other")
    stranger.init()
    stranger.issue("hubex-router")
    other = CertificateExpiry(_broker(stranger, node.port))
    other.check()
    assert set(other.expiries()) == {ROUTER}


def test_it_tells_when_the_certificates_of_connected_clients_end(authority: Authority, node: Node) -> None:
    api = FakeManagement()
    api.connections = [
        {"user": "fr.health.a", "peer_cert_validity": "2026-11-24T13:57:50Z - 2027-11-24T14:02:50Z"},
        {"user": "fr.health.a", "peer_cert_validity": "2025-11-24T13:57:50Z - 2026-11-30T00:00:00Z"},
        {"user": "hubex-router", "peer_cert_validity": "2025-11-24T13:57:50Z - 2026-11-30T00:00:00Z"},
        {"user": "by.password"},
        {"user": "odd", "peer_cert_validity": "who knows"},
        {"name": "not logged in yet"},
    ]
    watch = CertificateExpiry(_broker(authority, node.port), Monitor(api))
    watch.check()
    ends = dict(watch.expiries())
    assert ends.pop(("client", "fr.health.a")) == datetime(2027, 11, 24, 14, 2, 50, tzinfo=UTC).timestamp()
    # Its file is newer than its connections.
    assert ends.pop(ROUTER) == authority.issued()[-1].expires.timestamp()
    assert set(ends) == {NODE}


def test_an_api_that_is_away_hides_nothing_else(authority: Authority, node: Node) -> None:
    watch = CertificateExpiry(
        _broker(authority, node.port), Monitor(Management("http://127.0.0.1:1", "x", "", timeout_seconds=1))
    )
    watch.check()
    assert set(watch.expiries()) == {ROUTER, NODE}


def test_without_tls_it_does_not_look() -> None:
    watch = CertificateExpiry(BrokerConfig())
    watch.check()
    assert watch.expiries() == {}
