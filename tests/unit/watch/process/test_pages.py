"""Tests of the watch's HTTP endpoints: metrics name no message, and stale statuses are hidden."""

import time
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path
from unittest.mock import Mock

import msgspec
import pytest

from router.core.protocol.overdue import Reason
from router.observe.catalogue import METRICS, Home
from router.settings.config import Config
from router.settings.sections import WatchConfig
from tests.support.pages import WATCH_TOKEN, page, served
from tests.support.secret_files import secret_file
from tests.unit.watch.making import CONTENT, HUB, NOW, SAMU, answer, entry, event
from watch.api import EventsError, Query, WatchClient
from watch.process.metrics import BLIND_SECONDS, WatchFindings
from watch.process.pages import OPEN_PATHS, WatchPages, require_token
from watch.process.run import Watch
from watch.process.store import Store
from watch.status.client_status import ClientObservation, judge
from watch.stream.listening import Listener


@pytest.fixture(autouse=True)
def _fixed_date(monkeypatch: pytest.MonkeyPatch) -> None:
    """The watch compares the dates of the events with its own clock."""
    monkeypatch.setattr(time, "time", lambda: NOW)


@pytest.fixture
def findings(store: Store, file: Path) -> WatchFindings:
    events = (
        event("late", NOW - 100),
        event("1"),
        answer("1", NOW + 2),
        event("2"),
        answer("2", NOW + 9999),
    )
    with closing(Watch(Config(watch=WatchConfig(file=file)))) as watch:
        watch.take([entry(0, *events, event("failed"), answer("failed", kind="Error"))])
    made = watch.findings
    seen = {
        ("v", SAMU.id): ClientObservation(False, False, 3),
        ("v", HUB.id): ClientObservation(True, True, 0),
    }
    made.judgement = judge(CONTENT, store.waiting.all(), seen, {}, 100, NOW)
    made.content, made.listener, made.heard_at = CONTENT, Listener(Mock()), time.monotonic()
    return made


@pytest.fixture
def port(findings: WatchFindings, file: Path, tmp_path: Path) -> Iterator[int]:
    (tmp_path / "token").write_text(f"{WATCH_TOKEN}\n")
    settings = WatchConfig(token_file=str(tmp_path / "token"))
    with served(require_token(WatchPages(findings, file).routes(), settings)) as port:
        yield port


@pytest.fixture
def client(port: int, tmp_path: Path) -> WatchClient:
    return WatchClient(WatchConfig(port=port, token_file=secret_file(tmp_path, WATCH_TOKEN)))


def test_every_metric_of_the_delivery_watch_is_exported_and_a_healthy_client_is_not_named(
    port: int,
) -> None:
    status, text = page(port, "/metrics")
    assert status == 200
    for metric in METRICS:
        if metric.home is Home.WATCH:
            assert f"# HELP {metric.name} {metric.meaning}" in text
    labels = (
        f'client="{SAMU.id}",phone="{SAMU.phone}",reason="not_connected",test="false",vhost="v"'
    )
    assert f"hubex_client_waiting{{{labels}}} 3.0" in text
    assert 'hubex_watch_acknowledgement_seconds_bucket{le="5.0",vhost="v"} 1.0' in text
    assert 'hubex_watch_acknowledgement_seconds_bucket{le="+Inf",vhost="v"} 2.0' in text
    assert 'hubex_watch_acknowledgement_seconds_sum{vhost="v"} 10001.0' in text
    assert HUB.id not in text, "a sender, and served"


def test_the_status_summary_and_the_event_search_show_the_same_overdue_message(
    client: WatchClient,
) -> None:
    statuses = [(each.client, each.reason, each.overdue) for each in client.summary().verdicts]
    assert statuses == [(SAMU.id, Reason.NOT_CONNECTED, 1), (HUB.id, Reason.SERVED, 0)]

    def found(**filters: object) -> list[str]:
        query = msgspec.convert({"state": "overdue", **filters}, Query)
        return [each.event.distribution_id for each in client.events(query).events]

    assert (
        found()
        == found(**{"from": "SDIS 50"}, to="SAMU 50", since=200.0, use_case="RC-EDA")
        == ["late"]
    )
    assert (
        found(to="SDIS 50")
        == found(until=200.0)
        == found(since=50.0)
        == found(use_case="EMSI")
        == []
    )
    assert (found(state="failed", client="SAMU 50"), found(state="failed", to="SDIS 50")) == (
        ["failed", "ack-failed"],
        [],
    )


@pytest.mark.parametrize("deafness", ["long ago", "disconnected"])
def test_a_delivery_watch_that_receives_no_events_publishes_no_client_status(
    port: int, client: WatchClient, findings: WatchFindings, deafness: str
) -> None:
    if deafness == "long ago":
        findings.heard_at -= BLIND_SECONDS
    else:
        findings.listener = None
    assert "hubex_client_waiting{" not in page(port, "/metrics")[1]
    assert (client.summary().hears, client.summary().verdicts) == (False, [])


def test_a_damaged_database_gives_http_503_and_is_flagged_while_metrics_are_still_served(
    port: int, findings: WatchFindings, store: Store
) -> None:
    store.database.execute("UPDATE trace_batch SET lines = x'c1'")
    assert page(port, "/events?id=late", WATCH_TOKEN)[0] == 503 and findings.damage
    store.database.execute("PRAGMA user_version = 1")
    assert "hubex_client_waiting{" in page(port, "/metrics")[1]


def test_an_unknown_path_is_answered_with_http_not_found_and_the_list_of_valid_paths(
    port: int,
) -> None:
    assert page(port, "/livez")[0] == 200
    status, body = page(port, "/")
    assert status == 404 and "/summary" in body


def test_every_http_endpoint_except_metrics_and_health_probes_requires_the_token(port: int) -> None:
    closed = set(msgspec.json.decode(page(port, "/")[1])["paths"]) - set(OPEN_PATHS)
    assert closed >= {"/summary", "/events"}
    for path in closed:
        assert page(port, path, WATCH_TOKEN)[0] == (
            400 if path in ("/history", "/history/day") else 200
        )
        for wrong in ("", WATCH_TOKEN[:-1], WATCH_TOKEN + "x", "é"):
            assert page(port, path, wrong)[0] == 401, (path, wrong)


def test_the_delivery_watch_is_ready_after_its_first_evaluation_even_without_the_broker(
    tmp_path: Path,
) -> None:
    findings = WatchFindings()
    with served(WatchPages(findings, tmp_path / "watch.sqlite").routes()) as port:
        assert page(port, "/readyz")[0] == 503
        findings.heard_at = 0.0
        assert not findings.hears and page(port, "/readyz")[0] == 200


def test_the_liveness_probe_of_the_delivery_watch_reveals_no_broker_state(port: int) -> None:
    assert page(port, "/livez") == (200, '{"alive":true}\n')


def test_the_delivery_watch_rereads_its_token_file_and_refuses_a_wrong_or_missing_token(
    port: int, tmp_path: Path
) -> None:
    (tmp_path / "token").write_text(WATCH_TOKEN.upper())
    with pytest.raises(EventsError, match="it has another watch.token"):
        WatchClient(WatchConfig(port=port, token_file=secret_file(tmp_path, WATCH_TOKEN))).summary()
    assert WatchClient(WatchConfig(port=port, token_file=str(tmp_path / "token"))).summary()
    (tmp_path / "token").write_text("short")
    assert [page(port, "/summary", token)[0] for token in ("", " ", "short")] == [401, 401, 401]
    with pytest.raises(EventsError, match="watch.token_file: is not set"):
        WatchClient(WatchConfig(port=port)).summary()
