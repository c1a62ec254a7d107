"""Tests of the management client: each failure raises the right class, and hides the password."""

import base64
import json
import socket
import ssl
import threading
from collections.abc import Iterator
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path
from typing import Any

import pytest

from deploy.pki.authority import Authority
from router.broker.management import (
    Management,
    ManagementError,
    NoAnswer,
    NotFound,
    Refused,
    Unauthorized,
    Unreachable,
    UnusableAnswer,
)
from tests.support.listening import closed_port

SECRET = "pa55:Wörd"


class Server(HTTPServer):
    """An HTTP server that replies to every request with `answer`, and keeps the requests."""

    answer: tuple[int, bytes] = (200, b"{}")
    location: str = ""

    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 0), Handler)
        self.asked: list[tuple[str, str, Any, str]] = []


class Handler(BaseHTTPRequestHandler):
    server: Server

    def _any(self) -> None:
        body = self.rfile.read(int(self.headers.get("Content-Length") or 0))
        authorization = self.headers.get("Authorization", "")
        self.server.asked.append(
            (self.command, self.path, json.loads(body) if body else None, authorization)
        )
        status, content = self.server.answer
        self.send_response(status)
        if self.server.location:
            self.send_header("Location", self.server.location)
        self.send_header("Content-Length", str(len(content)))
        self.end_headers()
        self.wfile.write(content)

    do_GET = do_PUT = do_POST = do_DELETE = _any

    def log_message(self, *_: object) -> None:
        pass


@pytest.fixture
def server() -> Iterator[Server]:
    with Server() as running:
        thread = threading.Thread(target=running.serve_forever, args=(0.01,))
        thread.start()
        yield running
        running.shutdown()
        thread.join()


def test_the_management_client_trusts_a_private_ca_only_through_its_ca_file(
    server: Server, tmp_path: Path
) -> None:
    authority = Authority(tmp_path / "pki")
    authority.init()
    shown = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
    shown.load_cert_chain(authority.issue("broker", ("127.0.0.1",)))
    server.socket = shown.wrap_socket(server.socket, server_side=True)
    url, ca_file = f"https://127.0.0.1:{server.server_port}", tmp_path / "ca.pem"
    with pytest.raises(Unreachable, match="certificate verify failed"):
        Management(url, "admin", SECRET, timeout_seconds=2).get("overview")
    api = Management(url, "admin", SECRET, ca_file=str(ca_file), timeout_seconds=2)
    with pytest.raises(Unreachable, match=r"management\.ca_file .* cannot be used: No such file"):
        api.get("overview")
    assert server.asked == []
    # The file is read for each connection: an exchanged authority needs no restart.
    ca_file.write_bytes(authority.bundle.read_bytes())
    assert api.get("overview") == {}


@pytest.fixture
def api(server: Server) -> Management:
    return Management(f"http://127.0.0.1:{server.server_port}/", "admin", SECRET, timeout_seconds=2)


def failure(api: Management, server: Server, status: int, content: bytes = b"") -> ManagementError:
    server.answer = status, content
    with pytest.raises(ManagementError) as caught:
        api.put("queues", "v", "q", body={})
    assert "\n" not in str(caught.value) and SECRET not in str(caught.value)
    return caught.value


def test_the_management_client_sends_escaped_paths_json_bodies_and_credentials(
    api: Management, server: Server
) -> None:
    server.answer = 200, b'[{"name": "q"}]'
    assert api.get("queues", "15/x y%é", "a.b") == [{"name": "q"}]
    server.answer = 204, b""
    api.put("queues", "v", "q", body={"durable": True})
    assert api.post("bindings", "v", body={}) is None
    api.delete("queues", "v", "q")
    authorization = "Basic " + base64.b64encode(f"admin:{SECRET}".encode()).decode()
    assert server.asked == [
        ("GET", "/api/queues/15%2Fx%20y%25%C3%A9/a.b", None, authorization),
        ("PUT", "/api/queues/v/q", {"durable": True}, authorization),
        ("POST", "/api/bindings/v", {}, authorization),
        ("DELETE", "/api/queues/v/q", None, authorization),
    ]


def test_a_refused_management_request_raises_with_the_reason_given_by_the_broker(
    api: Management, server: Server
) -> None:
    error = failure(api, server, 400, b'{"error":"bad_request","reason":"inequivalent arg\\n x"}')
    assert isinstance(error, Refused) and (error.status, error.reason) == (
        400,
        "inequivalent arg x",
    )
    assert "PUT queues/v/q" in str(error)


@pytest.mark.parametrize("content", [b"", b"<html>", b'["a"]', b'{"error":"x"}', b"\xff"])
def test_a_management_refusal_without_a_reason_still_raises_refused(
    api: Management, server: Server, content: bytes
) -> None:
    assert isinstance(failure(api, server, 405, content), Refused)


@pytest.mark.parametrize("status", [401, 403])
def test_a_failed_management_login_raises_an_error_that_names_the_user(
    api: Management, server: Server, status: int
) -> None:
    error = failure(api, server, status, b'{"error":"not_authorized","reason":"Login failed"}')
    assert (
        isinstance(error, Unauthorized) and "'admin'" in str(error) and "Login failed" in str(error)
    )


def test_a_management_api_http_404_raises_not_found(api: Management, server: Server) -> None:
    assert isinstance(failure(api, server, 404, b'{"reason":"Not Found"}'), NotFound)


def test_a_management_api_http_503_raises_unreachable(api: Management, server: Server) -> None:
    assert isinstance(failure(api, server, 503, b'{"reason":"x"}'), Unreachable)


def test_only_a_500_or_json_that_is_nested_too_deeply_is_an_unusable_answer(
    api: Management, server: Server
) -> None:
    assert isinstance(failure(api, server, 500), UnusableAnswer)
    assert isinstance(failure(api, server, 200, b"[" * 100_000 + b"]" * 100_000), UnusableAnswer)
    assert not isinstance(failure(api, server, 503), UnusableAnswer)


def test_the_management_client_does_not_follow_redirects(api: Management, server: Server) -> None:
    server.location = f"http://127.0.0.1:{server.server_port}/elsewhere"
    assert isinstance(failure(api, server, 302), Refused) and len(server.asked) == 1


def test_a_management_response_that_is_not_json_raises_unreachable(
    api: Management, server: Server
) -> None:
    server.answer = 200, b"<html>"
    with pytest.raises(Unreachable, match="does not answer as a management API"):
        api.get("overview")


def test_a_closed_management_port_raises_unreachable() -> None:
    port = closed_port()
    with pytest.raises(
        Unreachable, match=f"127.0.0.1:{port} cannot be reached: Connection refused"
    ) as caught:
        Management(f"http://127.0.0.1:{port}", "u", SECRET).get("overview")
    assert not isinstance(caught.value, NoAnswer)


def test_a_management_request_to_a_silent_server_times_out() -> None:
    with socket.create_server(("127.0.0.1", 0)) as silent:
        api = Management(
            f"http://127.0.0.1:{silent.getsockname()[1]}", "u", SECRET, timeout_seconds=0.1
        )
        with pytest.raises(NoAnswer, match="no answer in time"):
            api.get("overview")


def test_a_management_port_that_does_not_speak_http_raises_unreachable() -> None:
    with socket.create_server(("127.0.0.1", 0)) as peer:

        def answer() -> None:
            with peer.accept()[0] as connection:
                connection.recv(4096)
                connection.sendall(b"AMQP\x00\x00\x09\x01")

        thread = threading.Thread(target=answer)
        thread.start()
        with pytest.raises(Unreachable):
            Management(f"http://127.0.0.1:{peer.getsockname()[1]}", "u", SECRET).get("overview")
        thread.join()


def test_the_management_client_ignores_proxy_environment_variables(
    api: Management, server: Server, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("http_proxy", "http://127.0.0.1:1")
    assert Management(api.url, "u", "p").get("overview") == {}


def test_the_repr_of_the_management_client_hides_the_password(api: Management) -> None:
    assert SECRET not in repr(api) and "admin" in repr(api)
