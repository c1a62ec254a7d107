"""The forwarder stores each line once. tests/deployed does the same with a real Elasticsearch."""

import base64
import gzip
import json
import os
import shutil
import signal
import sqlite3
import threading
from contextlib import closing
from http.server import BaseHTTPRequestHandler, HTTPServer

import psutil
import pytest

from deploy.elk.forwarder import LogForwarder, Refusals
from deploy.elk.reading import LogReader
from deploy.elk.store import BulkApi, LogDocument
from tests.support.rsyslog import RSYSLOG, Rsyslog
from tests.support.waiting import wait_until

LINES = [f'{{"@timestamp":"2026-01-02T10:00:00.000Z","message":"é {n}"}}' for n in range(1200)]


class Elasticsearch(HTTPServer):
    """A bulk API. It answers with `statuses` and then 200, even when it has stored the lines."""

    def __init__(self):
        super().__init__(("127.0.0.1", 0), Bulk)
        self.url = f"http://127.0.0.1:{self.server_port}"
        self.statuses = []
        self.refusal_of = lambda line: None
        self.max_bytes = 2**30
        self.requests = 0
        self.documents = {}
        self.login = None

    def take(self, action, line):
        if refusal := self.refusal_of(line):
            return {"index": {"status": refusal[0], "error": {"type": refusal[1]}}}
        where = json.loads(action)["index"]
        self.documents[where["_index"], where["_id"]] = line
        return {"index": {"status": 201}}

    def lines(self):
        return sorted(self.documents.copy().values())


class Bulk(BaseHTTPRequestHandler):
    def do_POST(self):
        store = self.server
        body = self.rfile.read(length := int(self.headers["Content-Length"]))
        if len(body) < length:
            return
        rows, status = body.decode().splitlines(), 413
        answer = {}
        if length <= store.max_bytes:
            answer = {"items": list(map(store.take, rows[::2], rows[1::2], strict=True))}
            status = store.statuses.pop() if store.statuses else 200
        store.login = self.headers["Authorization"]
        store.requests += 1
        self.send_response(status)
        self.end_headers()
        self.wfile.write(json.dumps(answer).encode())

    def log_message(self, format, *args): ...


@pytest.fixture
def store():
    with Elasticsearch() as server:
        threading.Thread(target=server.serve_forever, kwargs={"poll_interval": 0.05}).start()
        yield server
        server.shutdown()


@pytest.fixture
def log(tmp_path):
    return tmp_path / "hub.log"


@pytest.fixture
def ship(tmp_path, log, store):
    """Start the forwarder anew, and return whether it sends what there is."""

    def once():
        with (
            closing(LogReader([log], tmp_path / "state")) as reader,
            closing(Refusals(tmp_path / "hubex-elk-refused.json")) as refusals,
        ):
            forwarder = LogForwarder(reader, BulkApi(store.url, None, None), refusals)
            return any(forwarder.send_new_lines() for _ in range(10))

    return once


def write(log, lines, end="\n"):
    with log.open("a", encoding="utf-8") as file:
        file.writelines(line + end for line in lines)


def rotate(log, suffix):
    return log.rename(log.with_name(log.name + suffix))


def compress(file):
    packed = file.with_name(f"{file.name}.gz")
    packed.write_bytes(gzip.compress(file.read_bytes()))
    file.unlink()
    return packed


def refusals_in(folder):
    file = folder / "hubex-elk-refused.json"
    return list(map(json.loads, file.read_text().split("\n")[:-1])) if file.exists() else []


@pytest.mark.parametrize("status", [401, 429, 503, 504])
def test_a_batch_that_is_sent_again_after_a_lost_answer_is_stored_once(
    tmp_path, log, store, ship, status
):
    store.statuses = [status] * 3
    write(log, LINES)
    ship()
    assert store.lines() == sorted(LINES)
    assert {index for index, _ in store.documents} == {"hubex-logs-2026.01.02"}
    (noted,) = refusals_in(tmp_path)
    assert str(status) in noted["waiting"]


@pytest.mark.parametrize(
    "refusal",
    [
        (400, "validation_exception"),
        (400, "illegal_argument_exception"),
        (400, "index_closed_exception"),
        (403, "security_exception"),
        (403, "cluster_block_exception"),
        (404, "index_not_found_exception"),
        (429, "es_rejected_execution_exception"),
        (503, "unavailable_shards_exception"),
    ],
)
def test_lines_wait_for_a_store_that_refuses_them_through_no_fault_of_theirs(
    tmp_path, log, store, ship, refusal
):
    store.refusal_of = lambda line: store.requests < 3 and line == LINES[7] and refusal
    write(log, LINES)
    ship()
    assert store.lines() == sorted(LINES)
    assert [sorted(each) for each in refusals_in(tmp_path)] == [["at", "waiting"]]


def test_a_line_that_is_refused_for_its_content_is_set_aside_and_holds_up_no_other(
    tmp_path, log, store, ship
):
    store.refusal_of = lambda line: line == LINES[7] and (400, "document_parsing_exception")
    store.max_bytes = 50_000
    long, too_long = (LINES[0].replace("é", "x" * size) for size in (40_000, 60_000))
    write(log, [long, too_long, *LINES])
    ship()
    assert store.lines() == sorted([long, *LINES[:7], *LINES[8:]])
    assert [each["line"] for each in refusals_in(tmp_path)] == [too_long, LINES[7]]


def test_equal_lines_are_each_stored_also_at_the_same_place_of_two_files(log, store, ship):
    write(log, LINES[:1] * 3)
    ship()
    rotate(log, ".1")
    write(log, LINES[:1] * 2)
    ship()
    assert store.lines() == LINES[:1] * 5


def test_files_that_were_rotated_and_compressed_during_a_stop_are_sent_to_their_ends(
    log, store, ship
):
    write(log, LINES[:100])
    ship()
    for number, lines in enumerate([LINES[100:700], LINES[700:800]]):
        write(log, lines)
        compress(rotate(log, f"-2026010{number}"))
    write(log, LINES[800:900])
    write(rotate(log, "-20260103"), LINES[900:1000])  # the hub has not yet noticed
    write(log, LINES[1000:])
    ship()
    assert store.lines() == sorted(LINES)
    requests = store.requests
    compress(log.with_name("hub.log-20260103"))
    ship()
    assert store.requests == requests


def test_a_log_that_is_copied_and_truncated_is_sent_once(log, store, ship):
    write(log, LINES[:100])
    ship()
    write(log, LINES[100:200])
    shutil.copy(log, log.with_name("hub.log.1"))
    os.truncate(log, 0)
    write(log, LINES[200:])
    ship()
    assert store.lines() == sorted(LINES)


def test_the_first_start_leaves_out_the_rotated_files_also_when_they_are_compressed_later(
    log, store, ship
):
    write(log, LINES[:100])
    compress(rotate(log, ".2"))
    write(log, LINES[100:200])
    plain = rotate(log, ".1")
    write(log, LINES[200:])
    ship()
    compress(plain)
    ship()
    assert store.lines() == sorted(LINES[200:])


def test_only_the_hubs_whole_lines_are_sent(log, store, ship):
    write(log, ["another program's line", LINES[0], LINES[1][:30] + LINES[2], "\0\0" + LINES[3]])
    write(log, [LINES[4][:30]], end="")
    ship()
    assert store.lines() == [LINES[0], LINES[2], LINES[3]]
    write(log, [LINES[4][30:]])
    ship()
    assert store.lines() == [LINES[0], *LINES[2:5]]


def test_a_file_whose_lines_must_wait_holds_up_no_other(log, store, ship):
    ship()
    store.refusal_of = lambda line: line == LINES[0] and (403, "cluster_block_exception")
    write(log.with_name("hub.log.1"), LINES[:1])
    write(log, LINES[1:])
    assert not ship() and store.lines() == sorted(LINES[1:])
    store.refusal_of = lambda line: None
    assert ship() and store.lines() == sorted(LINES)


@pytest.mark.parametrize("new_lines", [10, 600])
def test_no_new_line_is_skipped_after_a_power_cut_has_shortened_the_file(
    log, store, ship, new_lines
):
    write(log, LINES[:100])
    synced_bytes = log.stat().st_size
    write(log, LINES[100:600])
    ship()
    os.truncate(log, synced_bytes)
    write(log, LINES[600 : 600 + new_lines])
    ship()
    assert store.lines() == sorted(LINES[: 600 + new_lines])


def test_a_log_that_is_moved_to_another_disk_is_not_stored_again(tmp_path, log, store, ship):
    write(log, LINES[:600])
    ship()
    log.copy(tmp_path / "moved").replace(log)
    write(log, LINES[600:])
    ship()
    assert store.lines() == sorted(LINES)


def test_a_damaged_file_is_named_and_holds_up_no_other(tmp_path, log, store, ship):
    ship()
    log.with_name("hub.log.1.gz").write_bytes(b"no gzip")
    write(log, LINES)
    ship()
    assert store.lines() == sorted(LINES)
    assert [each["damaged"] for each in refusals_in(tmp_path)] == [f"{log}.1.gz"]


def test_a_forwarder_that_has_lost_its_place_stores_no_line_twice(tmp_path, log, store, ship):
    write(log, LINES)
    ship()
    (tmp_path / "state").unlink()
    ship()
    assert store.lines() == sorted(LINES)


def test_the_positions_open_as_they_were_first_stored(tmp_path, log, store, ship):
    write(log, LINES[:3])
    with closing(sqlite3.connect(tmp_path / "state")) as state, state:
        state.execute(
            "CREATE TABLE positions (first_line_digest, inode, sent_bytes, end_digest, "
            "is_packed_and_sent)"
        )
        state.execute(
            "INSERT INTO positions VALUES ('a566a47b2eb48c6ffef7678103c68d2a', '7', 59, "
            "'dc582459976cfa79e843c842e0841a84', 0)"
        )
    rotate(log, ".1")
    ship()
    assert list(store.documents.values()) == LINES[1:3]
    assert next(iter(store.documents)) == (
        "hubex-logs-2026.01.02",
        "6f641c9fcb30379e53d0e4f67a6a58ad",
    )


@pytest.mark.needs(RSYSLOG)
def test_each_line_arrives_once_through_stops_and_kills_of_rsyslog_and_the_forwarder(
    tmp_path, log, store
):
    store.refusal_of = lambda line: line == LINES[600] and (503, "unavailable_shards_exception")
    write(log, LINES)
    with closing(Rsyslog(tmp_path, log, store.server_port)) as rsyslog:

        def wait_for_requests():
            requests = store.requests
            wait_until("a request", lambda: store.requests > requests)

        for stop in (signal.SIGTERM, signal.SIGKILL):
            rsyslog.start()
            wait_for_requests()
            program = rsyslog.forwarder()
            rsyslog.close(stop)
            wait_until("the forwarder ends with rsyslog", lambda: has_ended(program))  # noqa: B023
        rsyslog.start()
        wait_for_requests()
        rsyslog.forwarder().kill()
        store.refusal_of = lambda line: None
        wait_until("all lines", lambda: len(store.documents) >= len(LINES))
    assert store.lines() == sorted(LINES)


def has_ended(process):
    try:
        return process.status() == psutil.STATUS_ZOMBIE
    except psutil.NoSuchProcess:
        return True


def test_the_file_of_refusals_is_bounded_and_keeps_the_newest(tmp_path):
    with closing(Refusals(tmp_path / "hubex-elk-refused.json", max_bytes=1000)) as refusals:
        for line in LINES:
            refusals.note(line=line)
    assert sum(file.stat().st_size for file in tmp_path.iterdir()) <= 2000
    assert refusals_in(tmp_path)[-1]["line"] == LINES[-1]


@pytest.mark.parametrize("saved", ["jo:a$é\n", "\ufeffjo:a$é\r\n", "jo:a$é"])
def test_the_login_is_the_same_however_its_file_was_saved(tmp_path, store, saved):
    (tmp_path / "login").write_bytes(saved.encode())
    documents = [LogDocument("1", LINES[0].encode())]
    assert BulkApi(store.url, None, tmp_path / "login").index(documents) == []
    assert store.login == f"Basic {base64.b64encode('jo:a$é'.encode()).decode()}"
