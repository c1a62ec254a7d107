"""Tests of the load balancer's health check against real sockets, with and without TLS."""

import socket
import ssl
import threading
from collections.abc import Callable
from datetime import timedelta
from pathlib import Path

import pytest

from deploy.pki.authority import Authority
from router.status.dependencies import balancer_part
from router.status.health import Health
from router.tls.contexts import TlsFiles
from tests.support.listening import has_ipv6_loopback
from tests.support.needs import optional

HEADER = b"AMQP\x00\x00\x09\x01"
METHOD = b"\x01\x00\x00"
HOST = "127.0.0.1"

Serve = Callable[[socket.socket], None]


def listening(serve: Serve, host: str = HOST) -> int:
    """Run a server that accepts one connection, and provide its port."""
    family = socket.AF_INET6 if ":" in host else socket.AF_INET
    listener = socket.create_server((host, 0), family=family)

    def accept() -> None:
        with listener, listener.accept()[0] as connection:
            try:
                serve(connection)
            except OSError:
                pass  # the probe has hung up

    threading.Thread(target=accept, daemon=True).start()
    return int(listener.getsockname()[1])


def saying(answer: bytes) -> Serve:
    def serve(connection: socket.socket) -> None:
        connection.recv(1000)
        connection.sendall(answer)

    return serve


@pytest.fixture(scope="module")
def authority(tmp_path_factory: pytest.TempPathFactory) -> Authority:
    made = Authority(tmp_path_factory.mktemp("pki") / "ours")
    made.init()
    made.issue("mq", (HOST, "::1"))
    made.issue("mq-elsewhere", ("192.0.2.1",))
    made.issue("hubex-router")
    return made


@pytest.fixture(scope="module")
def stranger(tmp_path_factory: pytest.TempPathFactory) -> Authority:
    made = Authority(tmp_path_factory.mktemp("pki") / "theirs")
    made.init()
    made.issue("hubex-router")
    return made


def by_tls(
    authority: Authority,
    answer: bytes = METHOD,
    node: str = "mq",
    newest: ssl.TLSVersion | None = None,
) -> Serve:
    """Imitate a broker that accepts any client with a certificate from the authority."""
    context = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH, cafile=str(authority.bundle))
    context.verify_mode = ssl.CERT_REQUIRED
    context.load_cert_chain(str(authority.folder / "servers" / f"{node}.pem"))
    context.maximum_version = newest or ssl.TLSVersion.MAXIMUM_SUPPORTED

    def serve(connection: socket.socket) -> None:
        with context.wrap_socket(connection, server_side=True) as encrypted:
            assert encrypted.recv(8) == HEADER
            encrypted.sendall(answer)

    return serve


def files(authority: Authority, trusting: Authority | None = None) -> TlsFiles:
    return TlsFiles(
        "broker.certificate_file",
        str((trusting or authority).bundle),
        str(authority.file("hubex-router")),
    )


def asked(serve: Serve, tls: TlsFiles | None = None, host: str = HOST) -> tuple[Health, str]:
    part = balancer_part(host, listening(serve, host), tls)
    return part.health, part.why


def test_the_load_balancer_is_healthy_only_if_it_answers_in_amqp() -> None:
    assert asked(saying(METHOD)) == (Health.UP, "")
    assert asked(saying(b"HTTP/1.1 400")) == (Health.DOWN, "what answers there is no AMQP broker")
    assert asked(lambda _: None)[0] is Health.DOWN
    with socket.create_server((HOST, 0)) as listener:
        port = listener.getsockname()[1]
    away = balancer_part(HOST, port, None)
    assert (away.health, away.why) == (Health.DOWN, "no connection (Connection refused)")


def test_over_tls_the_load_balancer_is_healthy_only_if_it_answers_in_amqp(
    authority: Authority,
) -> None:
    assert asked(by_tls(authority), files(authority)) == (Health.UP, "")
    assert asked(by_tls(authority, b"HTTP"), files(authority)) == (
        Health.DOWN,
        "what answers there is no AMQP broker",
    )
    with socket.create_server((HOST, 0)) as listener:
        port = listener.getsockname()[1]
    assert balancer_part(HOST, port, files(authority)).why == "no connection (Connection refused)"


@optional(has_ipv6_loopback(), "IPv6 on loopback")
def test_the_load_balancer_health_check_works_with_an_ipv6_address(authority: Authority) -> None:
    port = listening(by_tls(authority), "::1")
    part = balancer_part("::1", port, files(authority))
    assert (part.name, part.health, part.why) == (f"[::1]:{port}", Health.UP, "")


def test_the_load_balancer_health_check_reports_when_only_one_side_uses_tls(
    authority: Authority,
) -> None:
    health, why = asked(saying(HEADER), files(authority))
    assert health is Health.DOWN and why.startswith("no TLS: it does not speak TLS")
    alert = b"\x15\x03\x03\x00\x02\x02\x46"
    assert (
        asked(saying(alert))[1]
        == "it speaks TLS, and the router does not: broker.ca_file is not set"
    )


def test_the_load_balancer_health_check_says_why_a_server_certificate_is_not_trusted(
    authority: Authority, stranger: Authority
) -> None:
    untrusted = "no TLS: its certificate is of an authority that is not trusted here"
    assert asked(by_tls(authority), files(authority, trusting=stranger)) == (Health.DOWN, untrusted)
    authority.issue("mq-late", (HOST,), lifetime=timedelta(seconds=-1))
    late, elsewhere = (
        asked(by_tls(authority, node=node), files(authority))[1]
        for node in ("mq-late", "mq-elsewhere")
    )
    assert late == "no TLS: its certificate is not accepted here (certificate has expired)"
    assert HOST in elsewhere and "mismatch" in elsewhere


@pytest.mark.parametrize("newest", [ssl.TLSVersion.TLSv1_2, ssl.TLSVersion.TLSv1_3])
def test_the_load_balancer_health_check_reports_a_rejected_router_certificate(
    authority: Authority, stranger: Authority, newest: ssl.TLSVersion
) -> None:
    refused = asked(by_tls(authority, newest=newest), files(stranger, trusting=authority))
    assert refused == (Health.DOWN, "no TLS: it refuses the handshake (unknown ca)")


def test_health_is_degraded_when_the_tls_files_break_while_the_loaded_ones_still_work(
    authority: Authority, tmp_path: Path
) -> None:
    own = tmp_path / "own.pem"
    own.write_bytes(authority.file("hubex-router").read_bytes())
    tls = TlsFiles("broker.certificate_file", str(authority.bundle), str(own))
    own.write_text("half a file")
    health, why = asked(by_tls(authority), tls)
    assert health is Health.DEGRADED and why.startswith("broker.certificate_file: cannot be used")


def test_a_handshake_refused_over_a_revocation_list_does_not_mark_the_load_balancer_down(
    authority: Authority, stranger: Authority
) -> None:
    def health(serve: Serve, tls: TlsFiles) -> Health:
        return balancer_part(HOST, listening(serve), tls, lists_refuse=True).health

    assert health(by_tls(authority), files(stranger, trusting=authority)) is Health.UP
    assert health(by_tls(authority, node="mq-elsewhere"), files(authority)) is Health.DOWN, (
        "its own certificate"
    )
