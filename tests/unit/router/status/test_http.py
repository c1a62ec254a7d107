import json
import socket
import time
import urllib.request
from collections.abc import Iterator
from typing import Any

import pytest
from msgspec.structs import replace
from prometheus_client import CollectorRegistry
from prometheus_client.registry import Collector
from starlette.routing import Route

from router.status import http
from router.status.health import HubStatus, Phase, WorkerStatus, report
from router.status.http import HttpServer
from router.status.pages import router_routes
from tests.support.http_client import opener
from tests.support.pages import page, served
from tests.support.waiting import PATIENCE_SECONDS


def worker(index: int = 0, **changes: Any) -> WorkerStatus:
    fields: dict[str, Any] = {
        "index": index,
        "pid": 1,
        "live": True,
        "ready": True,
        "why": "",
        "last_beat_at": 0.0,
        "restarts": {},
    }
    return WorkerStatus(**(fields | changes))


def status(
    *workers: WorkerStatus, phase: Phase = Phase.RUNNING, age_seconds: float = 0.0
) -> HubStatus:
    return HubStatus(time.monotonic() - age_seconds, phase, workers)


def routes(now: HubStatus, registry: CollectorRegistry | None = None) -> list[Route]:
    age_seconds = time.monotonic() - now.at
    return router_routes(
        registry or CollectorRegistry(),
        lambda: replace(now, at=time.monotonic() - age_seconds),
        lambda: report([]),
    )


def ask(path: str, now: HubStatus) -> tuple[int, Any]:
    with served(routes(now)) as port:
        code, body = page(port, path)
    return code, json.loads(body)


def test_the_readiness_probe_returns_http_200_only_when_every_worker_is_ready() -> None:
    assert ask("/readyz", status(worker(), worker(1)))[0] == 200
    code, body = ask(
        "/readyz", status(worker(), worker(1, ready=False, why="vhost a: no connection"))
    )
    assert code == 503 and body["why"] == ["worker 1: vhost a: no connection"]
    assert ask("/readyz", status(worker(live=False)))[0] == 503
    assert ask("/readyz", status())[1]["why"] == ["no worker was started yet"]
    assert ask("/readyz", status(worker(), phase=Phase.DRAINING))[1]["why"] == [
        "the hub is stopping"
    ]


def test_the_liveness_probe_returns_http_200_as_long_as_the_supervisor_loop_is_running() -> None:
    assert ask("/livez", status(worker(ready=False))) == (200, {"alive": True, "phase": "running"})
    assert ask("/livez", status(worker(), age_seconds=6.0))[0] == 503


def test_the_status_server_returns_http_404_for_unknown_paths() -> None:
    assert ask("/", status(worker()))[0] == 404
    assert ask("/readyz?verbose", status(worker()))[0] == 200


class Failing(Collector):
    def collect(self) -> Iterator[Any]:
        raise RuntimeError("secret")


def test_a_failing_metrics_scrape_returns_http_500_without_exception_details(
    caplog: pytest.LogCaptureFixture,
) -> None:
    registry = CollectorRegistry()
    registry.register(Failing())
    server = HttpServer("127.0.0.1", 0)
    server.serve(routes(status(worker()), registry))
    try:
        code, body = page(server.port, "/metrics")
        assert code == 500 and "secret" not in body + caplog.text
        assert page(server.port, "/livez")[0] == 200
    finally:
        server.stop()


@pytest.fixture
def server() -> Iterator[HttpServer]:
    server = HttpServer("127.0.0.1", 0)
    server.serve(routes(status(worker())))
    yield server
    server.stop()


def test_the_status_server_fails_at_once_when_its_port_is_in_use(server: HttpServer) -> None:
    with pytest.raises(OSError, match="in use"):
        HttpServer("127.0.0.1", server.port)


def test_the_status_server_answers_a_head_request_without_a_body(server: HttpServer) -> None:
    request = urllib.request.Request(f"http://127.0.0.1:{server.port}/livez", method="HEAD")
    with opener().open(request, timeout=PATIENCE_SECONDS) as answer:
        assert answer.status == 200 and answer.read() == b""


@pytest.mark.parametrize("framing", [b"Content-Length: 1000000000", b"Transfer-Encoding: chunked"])
@pytest.mark.parametrize(("method", "status_code"), [(b"GET", b"200"), (b"POST", b"405")])
def test_the_status_server_answers_without_reading_a_request_body(
    server: HttpServer, method: bytes, status_code: bytes, framing: bytes
) -> None:
    with (
        socket.create_connection(("127.0.0.1", server.port), 30) as connection,
        connection.makefile("rb") as answer,
    ):
        connection.sendall(b"%b /livez HTTP/1.1\r\nHost: x\r\n%b\r\n\r\n" % (method, framing))
        assert answer.read().split()[1] == status_code


def test_slow_connections_to_the_status_server_do_not_lock_out_other_clients() -> None:
    server = HttpServer("127.0.0.1", 0, request_seconds=0.5)
    server.serve(routes(status(worker())))
    drips = [
        socket.create_connection(("127.0.0.1", server.port))
        for _ in range(http.MOST_CONNECTIONS + 4)
    ]
    deadline = time.monotonic() + 60
    answered = False
    while not answered and time.monotonic() < deadline:
        for drip in drips:
            try:
                drip.send(b"G", socket.MSG_NOSIGNAL)
            except OSError:
                pass
        try:
            with opener().open(f"http://127.0.0.1:{server.port}/livez", timeout=1) as answer:
                answered = answer.status == 200
        except OSError:
            time.sleep(0.1)
    for drip in drips:
        drip.close()
    server.stop()
    assert answered


def test_stopping_a_status_server_that_never_started_frees_its_port() -> None:
    server = HttpServer("127.0.0.1", 0)
    port = server.port
    server.stop()
    other = HttpServer("127.0.0.1", port)
    other.stop()
