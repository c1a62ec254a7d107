"""What the watch shows: no actor's name in a metric, no claim about what it cannot hear."""

import sqlite3
import time
from collections.abc import Iterator
from datetime import UTC, datetime
from pathlib import Path

import msgspec
import pytest

from client.connect import Login
from router.observe.catalogue import METRICS, Home
from router.observe.events import message_event
from router.settings.sections import WatchConfig
from tests.support.pages import WATCH_TOKEN, page, served
from tests.support.shell import Shell
from watch.api import EventsError, WatchClient
from watch.index import Index
from watch.listening import BLIND_SECONDS, Listener
from watch.metrics import WatchMetrics
from watch.notices import Notices
from watch.pages import OPEN_PATHS, WatchPages, require_token
from watch.store import Store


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
    metrics = WatchMetrics(listener, Notices(sqlite3.connect(":memory:"), listener, None, print), lambda: Store(file))
    metrics.count_acknowledgement("v", 2.0)
    metrics.count_acknowledgement("v", 9999.0)
    (tmp_path / "token").write_text(f"{WATCH_TOKEN}\n")
    routes = WatchPages(listener, metrics, lambda: Store(file)).routes()
    with served(require_token(routes, WatchConfig(token_file=str(tmp_path / "token")))) as port:
        yield port


def test_every_metric_of_the_watch_is_exported(port: int) -> None:
    status, text = page(port, "/metrics")
    of_clients = page(port, "/metrics/clients", WATCH_TOKEN)[1]
    assert status == 200
    for metric in METRICS:
        if metric.home is Home.WATCH:
            assert f"# HELP {metric.name} {metric.meaning}" in (of_clients if "client" in metric.labels else text)
    assert 'hubex_watch_waiting{vhost="v"} 1.0' in text and 'hubex_watch_late_pairs{vhost="v"} 1.0' in text
    assert 'hubex_watch_waiting_older{seconds="300",vhost="v"} 1.0' in text
    assert 'hubex_watch_waiting_older{seconds="900",vhost="v"} 0.0' in text
    assert 'hubex_watch_acknowledgement_seconds_bucket{le="5.0",vhost="v"} 1.0' in text
    assert 'hubex_watch_acknowledgement_seconds_bucket{le="+Inf",vhost="v"} 2.0' in text
    assert 'hubex_watch_acknowledgement_seconds_sum{vhost="v"} 10001.0' in text
    assert '"a"' not in text and '"b"' not in text


def test_pairs_are_told_with_their_names(port: int) -> None:
    status, body = page(port, "/pairs?x=1", WATCH_TOKEN)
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
    assert msgspec.json.decode(page(port, "/pairs", WATCH_TOKEN)[1])["vhosts"]["v"]["hears"] is False


def test_other_paths_are_named(port: int) -> None:
    assert page(port, "/livez")[0] == 200
    status, body = page(port, "/")
    assert status == 404 and "/pairs" in body


def test_every_page_but_metrics_and_the_probe_needs_the_token(port: int) -> None:
    closed = set(msgspec.json.decode(page(port, "/")[1])["paths"]) - set(OPEN_PATHS)
    assert closed >= {"/pairs", "/events", "/totals"}
    for path in closed:
        assert page(port, path, WATCH_TOKEN)[0] == 200
        for wrong in ("", WATCH_TOKEN[:-1], WATCH_TOKEN + "x", "é"):
            assert page(port, path, wrong)[0] == 401, (path, wrong)


def test_the_probe_tells_nothing_of_the_broker(port: int, listener: Listener) -> None:
    listener.why = "mq.internal refuses hubex-watch"
    assert page(port, "/livez") == (200, '{"alive":true}\n')


def test_a_new_token_needs_no_restart_and_without_one_nobody_enters(port: int, tmp_path: Path) -> None:
    (tmp_path / "token").write_text(WATCH_TOKEN.upper())
    with pytest.raises(EventsError, match="it has another watch.token"):
        WatchClient(WatchConfig(port=port, token=WATCH_TOKEN)).totals()
    assert WatchClient(WatchConfig(port=port, token_file=str(tmp_path / "token"))).pairs()
    (tmp_path / "token").write_text("short")
    assert [page(port, "/pairs", token)[0] for token in ("", " ", "short")] == [401, 401, 401]
    with pytest.raises(EventsError, match="watch.token_file: is not set"):
        WatchClient(WatchConfig(port=port)).totals()


def test_trace_lists_the_late_pairs(port: int, tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    config = tmp_path / "watch.toml"
    config.write_text(f'[watch]\nport = {port}\ntoken_file = "token"\n')
    code, out, _ = Shell(tmp_path, capsys)("trace", "--late", "--config", str(config))
    assert code == 0 and "a to b: 1 late, the oldest for 7 min" in out
