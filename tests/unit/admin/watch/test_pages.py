"""What the watch shows: no actor's name in a metric, no claim about what it cannot hear."""

import sqlite3
import time
from collections.abc import Iterator
from datetime import UTC, datetime
from pathlib import Path

import msgspec
import pytest

from admin.watch.index import Index
from admin.watch.listening import BLIND_SECONDS, Listener
from admin.watch.metrics import WatchMetrics
from admin.watch.notices import Notices
from admin.watch.pages import WatchPages
from admin.watch.store import Store
from client.connect import Login
from router.observe.catalogue import METRICS, Home
from router.observe.events import message_event
from tests.support.pages import page, served


@pytest.fixture
def listener() -> Listener:
    made = Listener(Login("127.0.0.1", 1, "v", "u", "p"), lambda _: None, lambda _: None)
    made.why = ""
    return made


@pytest.fixture
def port(listener: Listener, tmp_path: Path) -> Iterator[int]:
    file = tmp_path / "watch.sqlite"
    old = datetime.fromtimestamp(time.time() - 400, UTC)
    store = Store(file)
    Index(store.database).create(time.time())
    store.take(
        [message_event("forwarded", at=old, vhost="v", distribution_id="a_1", sender="a", recipient="b", kind="Report")]
    )
    metrics = WatchMetrics(
        listener, Notices(sqlite3.connect(":memory:"), listener.login, None, print), lambda: Store(file)
    )
    metrics.count_acknowledgement("v", 2.0)
    metrics.count_acknowledgement("v", 9999.0)
    with served(WatchPages(listener, metrics, lambda: Store(file)).routes()) as port:
        yield port


def test_every_metric_of_the_watch_is_exported(port: int) -> None:
    status, text = page(port, "/metrics")
    assert status == 200
    for metric in METRICS:
        if metric.home is Home.WATCH:
            assert f"# HELP {metric.name} {metric.meaning}" in text
    assert 'hubex_watch_waiting{vhost="v"} 1.0' in text and 'hubex_watch_late_pairs{vhost="v"} 1.0' in text
    assert 'hubex_watch_waiting_older{seconds="300",vhost="v"} 1.0' in text
    assert 'hubex_watch_waiting_older{seconds="900",vhost="v"} 0.0' in text
    assert 'hubex_watch_acknowledgement_seconds_bucket{le="5.0",vhost="v"} 1.0' in text
    assert 'hubex_watch_acknowledgement_seconds_bucket{le="+Inf",vhost="v"} 2.0' in text
    assert 'hubex_watch_acknowledgement_seconds_sum{vhost="v"} 10001.0' in text
    assert '"a"' not in text and '"b"' not in text


def test_pairs_are_told_with_their_names(port: int) -> None:
    status, body = page(port, "/pairs?x=1")
    told = msgspec.json.decode(body)
    assert status == 200
    assert told["vhosts"] == {"v": {"hears": True, "why": ""}}
    (pair,) = told["pairs"]
    assert (pair["sender"], pair["recipient"], pair["in_inbox"], pair["late"]) == ("a", "b", 1, 1)
    assert 400 <= pair["oldest_seconds"] < 500


@pytest.mark.parametrize("deafness", ["long ago", "disconnected"])
def test_who_hears_nothing_claims_nothing(port: int, listener: Listener, deafness: str) -> None:
    if deafness == "long ago":
        listener.heard_at = time.monotonic() - BLIND_SECONDS - 1
    else:
        listener.why = "no broker answers"
    text = page(port, "/metrics")[1]
    assert "hubex_watch_late_pairs{" not in text and "hubex_watch_waiting{" not in text
    connected = 0 if deafness == "disconnected" else 1
    assert f"hubex_watch_connected {connected}.0" in text
    assert msgspec.json.decode(page(port, "/pairs")[1])["vhosts"]["v"]["hears"] is False


def test_other_paths_are_named(port: int) -> None:
    assert page(port, "/livez")[0] == 200
    status, body = page(port, "/")
    assert status == 404 and "/pairs" in body
