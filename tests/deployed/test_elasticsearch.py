"""The log in a real Elasticsearch: the index template, rsyslog as deploy/elk configures it, and
what health asks."""

import json
import socket
from collections.abc import Iterator
from datetime import datetime
from pathlib import Path
from typing import Any

import pytest

from router.observe.audit import Audit
from router.observe.logs import EventLog
from router.observe.person import NameOrigin, Person
from router.observe.shipping import newest_shipped
from router.settings.sections import ElasticsearchConfig
from tests.deployed.box import outside
from tests.deployed.documents import commands
from tests.deployed.elasticsearch import ELK, Elasticsearch, running
from tests.support.rsyslog import RSYSLOG, Rsyslog
from tests.support.waiting import wait_until
from tests.unit.admin.trace.making import passed

PATIENCE_SECONDS = 120.0
pytestmark = pytest.mark.needs(RSYSLOG)


@pytest.fixture(scope="module")
def server(programs: None, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Elasticsearch]:
    with running(tmp_path_factory.mktemp("elasticsearch")) as started:
        yield started


@pytest.fixture
def store(server: Elasticsearch) -> Elasticsearch:
    server.ask("DELETE", "hubex-logs-*")
    return server


@pytest.fixture
def rsyslog(tmp_path: Path, store: Elasticsearch) -> Iterator[Rsyslog]:
    (tmp_path / "spool").mkdir()
    made = Rsyslog(tmp_path / "spool", tmp_path / "hub.log", store.port)
    yield made
    made.close()
    refused = tmp_path / "spool" / "hubex-elk-refused.json"
    assert not refused.exists() or '"line":' not in refused.read_text()


def write(log: Path, first: int, count: int) -> None:
    """Write the lines of `count` messages, numbered from `first`."""
    lines = EventLog(str(log), worker=0)
    for number in range(first, first + count):
        for event in passed(f"a_{number}"):
            lines.event(event)
        lines.flush()
    assert lines.close(30.0) and lines.lost_lines == 0


def rotate(log: Path) -> None:
    """As logrotate does."""
    for number in (8, 7, 6, 5, 4, 3, 2, 1):
        old = log.with_name(f"{log.name}.{number}")
        if old.exists():
            old.rename(log.with_name(f"{log.name}.{number + 1}"))
    log.rename(log.with_name(f"{log.name}.1"))


def wait_for(store: Elasticsearch, count: int) -> None:
    wanted = {
        (f"a_{number}", action) for number in range(count) for action in ("received", "forwarded")
    }

    def here() -> bool:
        return wanted <= {
            (found["hubex.distribution_id"], found["event.action"]) for found in store.documents()
        }

    wait_until(f"{len(wanted)} lines in the store", here, PATIENCE_SECONDS)


def nested(flat: dict[str, Any]) -> dict[str, Any]:
    """Return a line as Filebeat's `expand_keys` stores it."""
    document: dict[str, Any] = {}
    for key, value in flat.items():
        *above, name = key.split(".")
        place = document
        for each in above:
            place = place.setdefault(each, {})
        place[name] = value
    return document


@pytest.mark.parametrize("form", [dict, nested])
def test_elasticsearch_queries_find_both_flat_and_nested_log_lines(
    store: Elasticsearch, tmp_path: Path, form: Any
) -> None:
    settings, host = ElasticsearchConfig(url=store.url), socket.gethostname()
    assert newest_shipped(settings, host) is None
    write(log := tmp_path / "hub.log", 0, 2)
    Audit(tmp_path / "audit.log", Person("jo", NameOrigin.LOGIN), str(log)).begin(
        "clients add", changes=["one", "two"]
    )
    lines = [json.loads(text) for text in log.read_text().splitlines()]
    later = lines[0] | {
        "@timestamp": "2999-01-01T00:00:00Z",
        "host.name": "another",
        "hubex.distribution_id": "b",
    }
    for each in (*lines, later):
        store.ask("POST", "hubex-logs-2026.01.02/_doc?refresh", form(each))
    assert store.documents({"term": {"hubex.distribution_id": "a_1"}}) == list(
        map(form, lines[2:4])
    )
    assert store.documents({"term": {"user.name": "jo"}}) == [form(lines[-1])]
    newest = max(datetime.fromisoformat(each["@timestamp"]) for each in lines)
    assert newest_shipped(settings, host) == newest


def test_new_indices_and_mended_old_ones_have_all_their_copies_on_a_single_node(
    store: Elasticsearch,
) -> None:
    """The lifecycle's warm phase waits for that. This server lacks the lifecycle's module."""

    def colours() -> list[str]:
        indices = store.ask("GET", "_cat/indices/hubex-logs-*?format=json&s=index")
        return [index["health"] for index in indices]

    mend = f'cd "{ELK}"; ES={store.url}\n{commands("replicas.json")}'
    outside(mend)  # The pod also does this at its first start, without any index.
    store.ask("PUT", "hubex-logs-2026.01.01", {"settings": {"auto_expand_replicas": False}})
    store.ask("PUT", "hubex-logs-2026.01.01/_block/write")
    store.ask("PUT", "hubex-logs-2026.01.02")
    wait_until("only the old index lacks a copy", lambda: colours() == ["yellow", "green"])
    outside(mend)
    wait_until("neither lacks a copy", lambda: colours() == ["green", "green"])


def test_rsyslog_ships_hub_log_lines_unchanged_and_ignores_other_lines(
    tmp_path: Path, rsyslog: Rsyslog, store: Elasticsearch
) -> None:
    log = tmp_path / "hub.log"
    write(log, 0, 5)
    with log.open("ab") as file:
        file.write(b'a line of another program\n{"at":1}\n')
    rsyslog.start()
    wait_for(store, 5)
    rotate(log)
    write(log, 5, 5)
    wait_for(store, 10)
    written = [
        json.loads(text)
        for text in (tmp_path / "hub.log.1").read_bytes().splitlines()
        if b"@timestamp" in text
    ]
    assert store.documents()[:10] == written and len(store.documents()) == 20
    assert list(store.ask("GET", "hubex-logs-*")) == ["hubex-logs-2026.01.02"]


def test_a_long_audit_entry_reaches_elasticsearch_complete(
    tmp_path: Path, rsyslog: Rsyslog, store: Elasticsearch
) -> None:
    changes = [f"{number} {'x' * 150}" for number in range(160)]
    audit = Audit(
        tmp_path / "audit.log", Person("jo", NameOrigin.LOGIN), str(tmp_path / "hubex-audit.log")
    )
    audit.begin("topology apply", changes=changes, directory=changes)
    rsyslog.start()
    wait_until("ten lines in the store", lambda: len(store.documents()) == 10, PATIENCE_SECONDS)
    assert [
        change for found in store.documents() for change in found["labels"]["changes"]
    ] == changes


def test_ten_thousand_lines_arrive_once_each_through_every_kind_of_failure(
    tmp_path: Path, rsyslog: Rsyslog, store: Elasticsearch
) -> None:
    log, noted = tmp_path / "hub.log", tmp_path / "spool" / "hubex-elk-refused.json"

    def wait_for_more(lines: int) -> None:
        wait_until("more lines", lambda: store.count() > lines, PATIENCE_SECONDS)

    def wait_for_reason(word: str) -> None:
        wait_until(word, lambda: noted.exists() and word in noted.read_text(), PATIENCE_SECONDS)

    def limit_shards(limit: int | None) -> None:
        settings = {"persistent": {"cluster.max_shards_per_node": limit}}
        store.ask("PUT", "_cluster/settings", settings)

    store.ask("PUT", "hubex-logs-2026.01.01")
    limit_shards(1)
    write(log, 0, 2000)
    rsyslog.start()
    wait_for_reason("shards")
    limit_shards(None)
    wait_for_more(0)
    rsyslog.close()

    rotate(log)
    write(log, 2000, 2000)
    rsyslog.start()
    wait_for_more(4000)
    rsyslog.forwarder().kill()
    wait_for(store, 4000)

    store.stop()
    noted.write_text("")
    write(log, 4000, 500)
    wait_for_reason("waiting")
    rotate(log)
    write(log, 4500, 500)
    rsyslog.close()
    rsyslog.start()
    store.start()
    wait_for(store, 5000)
    assert store.count() == 10_000
