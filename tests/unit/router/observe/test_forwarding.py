"""rsyslog, as deploy/elk configures it, loses no line to a store that is busy or that refuses."""

import base64
import json
import subprocess
import sys
import threading
from collections.abc import Iterator
from contextlib import closing, contextmanager
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path
from shutil import which
from typing import Any

import psutil
import pytest

from router.observe.forwarding import Refusals, Store
from tests.support.deployment import DEPLOY
from tests.support.needs import Need
from tests.support.waiting import wait_until

needs_rsyslog = pytest.mark.needs(Need("rsyslog", "rsyslog", lambda: bool(which("rsyslogd"))))
LINES = [f'{{"@timestamp":"2026-01-02T10:00:00.000Z","message":"é {n}"}}' for n in range(600)]


class Elasticsearch(HTTPServer):
    """A bulk API that answers each request, or each second line, with the status that is set."""

    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 0), Bulk)
        self.url = f"http://127.0.0.1:{self.server_port}"
        self.request_status = 200
        self.line_status = 201
        self.requests = 0
        self.stored: list[str] = []
        self.indices: set[str] = set()
        self.login: str | None = None

    def take(self, action: str, line: str) -> dict[str, Any]:
        status = self.line_status if LINES.index(line) % 2 else 201
        if status == 201:
            self.stored.append(line)
            self.indices.add(json.loads(action)["index"]["_index"])
        return {"index": {"status": status}}


class Bulk(BaseHTTPRequestHandler):
    server: Elasticsearch

    def do_POST(self) -> None:
        rows = self.rfile.read(int(self.headers["Content-Length"])).decode().splitlines()
        status = self.server.request_status
        answer: dict[str, Any] = {"status": status}
        if status == 200:
            answer = {"items": list(map(self.server.take, rows[::2], rows[1::2], strict=False))}
        self.server.login = self.headers["Authorization"]
        self.server.requests += 1
        self.send_response(status)
        self.end_headers()
        self.wfile.write(json.dumps(answer).encode())

    def log_message(self, format: str, *args: object) -> None: ...


@pytest.fixture
def store() -> Iterator[Elasticsearch]:
    with Elasticsearch() as server:
        threading.Thread(target=server.serve_forever, kwargs={"poll_interval": 0.05}).start()
        yield server
        server.shutdown()


@contextmanager
def rsyslog(folder: Path, store: Elasticsearch) -> Iterator[psutil.Process]:
    """Run the shipped configuration on a log that holds `LINES`."""
    text = (DEPLOY / "elk" / "rsyslog.conf").read_text()
    for deployed, ours in (
        ("/var/log/hubex/", f"{folder}/"),
        ("/var/log/", f"{folder}/"),
        ("/var/spool/rsyslog", str(folder)),
        ("http://127.0.0.1:9200", store.url),
        ("PATH=/opt/hubex/bin", f"PYTHONPATH={DEPLOY.parent} PATH={sys.prefix}/bin"),
    ):
        assert deployed in text, deployed
        text = text.replace(deployed, ours)
    (folder / "conf").write_text(f'global(workDirectory="{folder}")\n{text}')
    (folder / "hub.log").write_text("".join(f"{line}\n" for line in LINES))
    with subprocess.Popen(
        ["rsyslogd", "-n", "-f", folder / "conf", "-i", folder / "pid"]
    ) as daemon:
        try:
            yield psutil.Process(daemon.pid)
        finally:
            daemon.terminate()


def refusals_in(folder: Path) -> list[dict[str, Any]]:
    file = folder / "hubex-elk-refused.json"
    return list(map(json.loads, file.read_text().split("\n")[:-1])) if file.exists() else []


@needs_rsyslog
@pytest.mark.parametrize(
    ("request_status", "line_status"), [(429, 201), (503, 201), (401, 201), (200, 429), (200, 503)]
)
def test_each_line_arrives_once_after_the_store_was_busy(
    tmp_path: Path, store: Elasticsearch, request_status: int, line_status: int
) -> None:
    store.request_status, store.line_status = request_status, line_status
    with rsyslog(tmp_path, store):
        wait_until(
            "a reason to wait, and a retry", lambda: refusals_in(tmp_path) and store.requests > 1
        )
        store.request_status, store.line_status = 200, 201
        wait_until("all lines", lambda: len(store.stored) >= len(LINES))
    assert sorted(store.stored) == sorted(LINES)
    assert store.indices == {"hubex-logs-2026.01.02"}
    (noted,) = refusals_in(tmp_path)
    assert str(max(request_status, line_status)) in noted["waiting"]


@needs_rsyslog
def test_a_line_that_is_refused_for_good_is_set_aside_and_holds_up_no_other(
    tmp_path: Path, store: Elasticsearch
) -> None:
    store.line_status = 400
    with rsyslog(tmp_path, store):
        wait_until("all refusals", lambda: len(refusals_in(tmp_path)) >= len(LINES) / 2)
    assert store.stored == LINES[::2]
    assert [each["line"] for each in refusals_in(tmp_path)] == LINES[1::2]


@needs_rsyslog
def test_no_line_is_lost_when_the_program_is_killed_with_a_batch(
    tmp_path: Path, store: Elasticsearch
) -> None:
    store.request_status = 503
    with rsyslog(tmp_path, store) as daemon:
        wait_until("a reason to wait", lambda: refusals_in(tmp_path))
        (program,) = daemon.children()
        program.kill()
        store.request_status = 200
        wait_until("all lines", lambda: set(store.stored) == set(LINES))


def test_the_file_of_refusals_is_bounded_and_keeps_the_newest(tmp_path: Path) -> None:
    with closing(Refusals(tmp_path / "hubex-elk-refused.json", max_bytes=1000)) as refusals:
        for line in LINES:
            refusals.note(line=line)
    assert sum(file.stat().st_size for file in tmp_path.iterdir()) <= 2000
    assert refusals_in(tmp_path)[-1]["line"] == LINES[-1]


@pytest.mark.parametrize("saved", ["jo:a$é\n", "\ufeffjo:a$é\r\n", "jo:a$é"])
def test_the_login_is_the_same_however_its_file_was_saved(
    tmp_path: Path, store: Elasticsearch, saved: str
) -> None:
    (tmp_path / "login").write_bytes(saved.encode())
    assert Store(store.url, None, tmp_path / "login").index([LINES[0].encode()]) == [(201, None)]
    assert store.login == f"Basic {base64.b64encode('jo:a$é'.encode()).decode()}"
