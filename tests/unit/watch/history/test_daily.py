"""The watch computes each client's daily statistics from events, and keeps them over a restart."""

from contextlib import closing
from pathlib import Path

import pytest
from msgspec.structs import replace

from router.core.directory.clients import client_finder
from tests.unit.watch.making import HUB, NOW, SAMU, SDIS, answer, event, take
from watch.api import ClientDay
from watch.history.daily import DAY_SECONDS, SLOT_SECONDS
from watch.process.store import Store
from watch.traces.parties import is_named


def days(store: Store, now: float = NOW) -> list[ClientDay]:
    return store.daily.clients((SAMU.id, HUB.id), now)


def count(store: Store, events, client_of=str) -> None:
    tally = store.tally(client_of=client_of)
    tally.count(events)
    store.add(tally, 1)


def test_daily_client_statistics_survive_a_restart_of_the_delivery_watch(
    store: Store, file: Path
) -> None:
    for number in range(1, 101):
        take(store, event(str(number), NOW - 200), answer(str(number), NOW - 200 + number))
    refused = event("r", NOW, "refused", status_code=300)
    take(store, refused, replace(refused, rule="a rule"), replace(refused, client="fr.made.up"))
    for is_connected in (True, False):
        tally = store.tally()
        tally.count_presence({SAMU.id: is_connected, HUB.id: False}, NOW, 5)
        store.add(tally, 1)

    with closing(Store(file)) as reopened:
        samu, hub = days(reopened)
    assert (samu.connected_seconds, samu.observed_seconds) == (5, 10)
    assert (hub.connected_seconds, hub.observed_seconds) == (0, 10)
    assert (samu.sent, samu.received, samu.refused) == (0, 100, {})
    assert (hub.sent, hub.received, hub.refused) == (100, 0, {"300": 1, "policy": 1})
    assert (samu.median_seconds, samu.p95_seconds) == pytest.approx((50, 95), rel=0.05)
    assert (hub.median_seconds, hub.p95_seconds) == (None, None)


def test_daily_statistics_older_than_a_day_are_deleted(store: Store) -> None:
    take(store, event("old", NOW - 3600), answer("old", NOW - 3599), event("new", NOW))
    store.daily.trim(NOW + DAY_SECONDS - 1)
    assert store.daily.clients([SAMU.id], NOW) == [
        ClientDay(
            client=SAMU.id,
            connected_seconds=0,
            observed_seconds=0,
            sent=0,
            received=1,
            refused={},
            acknowledged=0,
            median_seconds=None,
            p95_seconds=None,
        )
    ]
    assert [(minute.at, minute.forwarded) for minute in store.daily.minutes(NOW)] == [
        (NOW // 60 * 60, 1)
    ]
    store.daily.trim(NOW + DAY_SECONDS + SLOT_SECONDS)
    for table in ("slot", "day", "minute"):
        assert store.database.execute(f"SELECT * FROM {table}").fetchall() == []


def test_daily_statistics_count_messages_in_ascending_latency_buckets(store: Store) -> None:
    take(store, event("r", NOW, "received"), event("r", NOW, "refused", duration_ns=400_000))
    take(store, *(event(str(ms), NOW, duration_ns=ms * 1_000_000) for ms in (900_000, 3, 5)))
    assert store.daily.latency(NOW) == [("0.0005", 1), ("0.005", 2), ("+Inf", 1)]


def test_a_quota_refusal_is_counted_against_the_sender_or_for_a_reply_against_its_recipient(
    store: Store,
) -> None:
    over_quota = {"action": "refused", "status_code": 501, "over_quota": True}
    events = [event("1", NOW - 9, **over_quota), answer("2", NOW - 5, **over_quota)]
    count(store, events, client_finder((SAMU, HUB)))
    samu, hub = days(store)
    assert (samu.refused, samu.over_quota_at, samu.unread_answers_at) == ({}, None, None)
    assert hub.refused == {"quota": 1, "unread_answers": 1}
    assert (hub.over_quota_at, hub.over_quota_recipient, hub.unread_answers_at) == (
        NOW - 9,
        SAMU.id,
        NOW - 5,
    )


def test_a_case_that_expires_in_its_recipients_inbox_is_no_refusal_of_its_sender(
    store: Store,
) -> None:
    dead = {"status_code": 500, "reason": "expired", "dead_in": SAMU.inbox("message")}
    count(store, [event("1", NOW - 9), event("1", NOW - 2, "refused", **dead)])
    assert [day.refused for day in days(store)] == [{}, {}]
    assert sum(minute.refused for minute in store.daily.minutes(NOW)) == 0


def test_a_client_is_found_by_its_display_name() -> None:
    assert all(
        is_named(name, SDIS)
        for name in ("SDIS 50", "SDIS\N{NO-BREAK SPACE}50", "sdis50", "SDIS", SDIS)
    )
    assert is_named("SAMU 50", SAMU.id)
    assert all(is_named(name, "fr.health.samu010") for name in ("SAMU 01", "samu010"))
    assert not is_named("SAMU 10", "fr.health.samu010")
    assert not any(
        is_named(name, SDIS) for name in ("SDIS 5", "SDIS 500", "SAMU 50", HUB.id, "%", "sdis.50")
    )


def test_daily_statistics_count_undelivered_reports_and_quota_refusals_per_client(
    store: Store,
) -> None:
    full = {"unreported": "inbox_full", "unreported_to": HUB.id}
    count(
        store,
        [
            event("1", NOW - 9, "refused", status_code=501, over_quota=True, **full),
            event("2", NOW - 5, "discarded", client=SAMU.id, **full),
            event("3", NOW - 2, "parked", unreported="reads_no_reports", unreported_to=SAMU.id),
        ],
    )
    # Of a worker that was heard later.
    count(store, [event("4", NOW - 20, "unreported", **full)])
    found = [
        (day.refused, day.unreported, day.over_quota_at, day.not_listening_at)
        for day in days(store)
    ]
    assert found == [({}, 1, None, None), ({"quota": 1}, 3, NOW - 9, NOW - 5)]
    store.daily.trim(NOW + DAY_SECONDS + SLOT_SECONDS)
    assert {(day.unreported, day.over_quota_at, day.not_listening_at) for day in days(store)} == {
        (0, None, None)
    }


def test_the_last_day_has_nothing_that_is_older_or_to_come_although_it_is_still_stored(
    store: Store,
) -> None:
    times = NOW - DAY_SECONDS - 2 * SLOT_SECONDS, NOW, NOW + 3 * DAY_SECONDS
    count(store, [event(str(at), at) for at in times])
    assert [day.received for day in days(store)] == [1, 0]
    assert [minute.at for minute in store.daily.minutes(NOW)] == [NOW // 60 * 60]
    assert (store.daily.last_forwarded_at(NOW), store.daily.latency(NOW)) == (NOW, [("0.0005", 1)])
