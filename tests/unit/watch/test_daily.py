"""Each client's last day, and what waits for it: from events to the watch's pages, across a restart."""

import time
from collections.abc import Iterator
from contextlib import closing
from datetime import UTC, datetime
from pathlib import Path
from typing import Any
from unittest.mock import Mock

import pytest
from msgspec.structs import replace

from router.core.clients import Client, Naming
from router.core.overdue import Reason
from router.core.version import Content
from router.observe.events import MessageEvent, message_event
from watch.api import ClientDay, Inbox, Query
from watch.daily import DAY_SECONDS, SLOT_SECONDS
from watch.index import is_named
from watch.metrics import DayMetrics
from watch.presence import Presence, find_connected
from watch.store import Store

NOW = float(int(time.time()))
SAMU = Client("fr.health.samu050", vhosts=("v",))
HUB = Client("fr.fire.nexsis", vhosts=("v",), naming=Naming.FLAT, notices=False)
SDIS = "fr.fire.nexsis.sdis-50"
CONTENT = Content((SAMU, HUB))


@pytest.fixture
def store(tmp_path: Path) -> Iterator[Store]:
    with closing(Store(tmp_path / "watch.sqlite")) as opened:
        opened.unanswered.keep_directory(CONTENT)
        opened.owed.hear("worker", NOW)
        yield opened


def event(identifier: str, at: float, action: str = "forwarded", **fields: Any) -> MessageEvent:
    """Return a case that the partner hub sends for SDIS 50."""
    way = {"sender": SDIS, "client": HUB.id, "recipient": SAMU.id, "queue": SAMU.inbox("message")}
    about = {"vhost": "v", "distribution_id": identifier, "kind": "Report", "use_case": "RC-EDA"}
    return message_event(action, at=datetime.fromtimestamp(at, UTC), **way | about | fields)


def answer(identifier: str, at: float, **fields: Any) -> MessageEvent:
    way = {"sender": SAMU.id, "client": SAMU.id, "recipient": SDIS, "queue": HUB.inbox("ack")}
    return event(f"ack-{identifier}", at, kind="Ack", references=identifier, **way | fields)


def take(store: Store, *events: MessageEvent) -> None:
    store.take(events)
    store.daily.count_events(events)


def test_a_day_survives_a_restart_and_only_clients_of_the_directory_have_metrics(store: Store, tmp_path: Path) -> None:
    for number in range(1, 101):
        take(store, event(str(number), NOW - 200), answer(str(number), NOW - 200 + number))
    refused = event("r", NOW, "refused", status_code=300)
    take(store, refused, replace(refused, rule="a rule"), replace(refused, client="fr.made.up"))
    presence = Presence(store, None, lambda: CONTENT)
    for seconds, users in ((0, [SAMU.id]), (5, [SAMU.id]), (10, []), (500, [SAMU.id])):
        presence.note(CONTENT, {("v", user) for user in users}, NOW + seconds)

    found = {
        (each.name.removeprefix("hubex_watch_day_"), *each.labels.values()): each.value
        for family in DayMetrics(lambda: Store(tmp_path / "watch.sqlite")).collect()
        for each in family.samples
    }
    assert found == {
        ("connected_seconds", SAMU.id): 5,
        ("connected_seconds", HUB.id): 0,
        ("observed_seconds", SAMU.id): 10,
        ("observed_seconds", HUB.id): 10,
        ("messages", SAMU.id, "sent"): 0,
        ("messages", SAMU.id, "received"): 100,
        ("messages", HUB.id, "sent"): 100,
        ("messages", HUB.id, "received"): 0,
        ("refusals", HUB.id, "300"): 1,
        ("refusals", HUB.id, "policy"): 1,
        ("acknowledgement_seconds", SAMU.id, "50"): pytest.approx(50, rel=0.05),
        ("acknowledgement_seconds", SAMU.id, "95"): pytest.approx(95, rel=0.05),
    }


def test_what_is_older_than_a_day_leaves_no_row(store: Store) -> None:
    take(store, event("old", NOW - 3600), answer("old", NOW - 3599), event("new", NOW))
    store.trim(NOW + DAY_SECONDS - 1)
    assert store.daily.clients([SAMU.id]) == [ClientDay(SAMU.id, 0, 0, 0, 1, {}, 0, None, None)]
    assert [(minute.at, minute.forwarded) for minute in store.daily.minutes()] == [(NOW // 60 * 60, 1)]
    store.trim(NOW + DAY_SECONDS + SLOT_SECONDS)
    for table in ("slot", "day", "minute", "unanswered"):
        assert store.database.execute(f"SELECT * FROM {table}").fetchall() == []


def test_cases_wait_and_are_overdue_also_when_their_sender_declines_notices(store: Store) -> None:
    take(store, event("case", NOW - 100, case_id="c"), event("update", NOW - 5, case_id="c"), event("other", NOW - 5))
    take(store, event("position", NOW - 100, use_case="GEO-POS"), event("done", NOW - 100), answer("done", NOW - 99))
    take(store, event("failed", NOW - 100), answer("failed", NOW - 99, ack_refused=True))
    presence = Presence(store, None, lambda: CONTENT)
    for at in (NOW - 200, NOW):
        presence.note(CONTENT, {("v", HUB.id)}, at)
    assert list(store.unanswered.inboxes()) == [Inbox("v", SAMU.id, NOW - 200, None, 2, 1, NOW - 100)]
    assert store.unanswered.find_ids(Query(state="overdue", sender="SDIS 50"), NOW) == {"case"}
    assert store.unanswered.find_ids(Query(state="overdue", until=101), NOW) == set()
    assert store.unanswered.find_ids(Query(state="failed", client="SAMU 50"), NOW) == {"failed"}


def test_for_a_client_that_never_acknowledges_only_what_it_cannot_have_read_waits(store: Store) -> None:
    store.unanswered.keep_directory(Content((replace(SAMU, acknowledges=False),)))
    take(store, event("read", NOW - 300), event("unread", NOW - 100), event("behind", NOW - 50))
    assert list(store.unanswered.inboxes()) == []
    assert store.unanswered.find_ids(Query(state="overdue"), NOW) == set()
    (unread,) = (each for each in store.owed.due(NOW, 10) if each.id == "unread")
    store.owed.look_again(unread, None, Reason.NOT_READING)
    assert [(inbox.cases, inbox.held) for inbox in store.unanswered.inboxes()] == [(2, 2)]


def test_a_party_is_found_by_the_name_that_the_pages_show() -> None:
    assert all(is_named(name, SDIS) for name in ("SDIS 50", "SDIS\N{NO-BREAK SPACE}50", "sdis50", "SDIS", SDIS))
    assert is_named("SAMU 50", SAMU.id)
    assert not any(is_named(name, SDIS) for name in ("SDIS 5", "SDIS 500", "SAMU 50", HUB.id, "%", "sdis.50"))


def test_a_client_is_connected_while_one_of_its_logins_is() -> None:
    clients = tuple(
        Client(name, vhosts=("v", "w"), logins=logins, blocked=name == "blocked")
        for name, logins in {"a": ("x", "p"), "b": ("p",), "blocked": ("p",), "p": ("x",)}.items()
    )
    monitor = Mock(connections=lambda: [Mock(vhost="v", user="p")])
    assert find_connected(monitor, Content(clients)) == {("v", "a"), ("v", "b")}


def test_the_day_has_recorded_reports_by_who_missed_them_and_refusals_for_the_budget(store: Store) -> None:
    full = {"unreported": "inbox_full", "unreported_to": HUB.id}
    store.daily.count_events(
        [
            event("1", NOW - 9, "refused", status_code=501, over_budget=True, **full),
            event("2", NOW - 5, "discarded", client=SAMU.id, **full),
            event("3", NOW - 2, "parked", unreported="reads_no_reports", unreported_to=SAMU.id),
        ]
    )
    store.daily.count_events([event("4", NOW - 20, "unreported", **full)])  # of a worker that was heard later
    found = [(day.refused, day.unreported, day.over_budget_at, day.not_listening_at) for day in store.client_days()]
    assert found == [({}, 1, None, None), ({"budget": 1}, 3, NOW - 9, NOW - 5)]
    store.trim(NOW + DAY_SECONDS + SLOT_SECONDS)
    assert {(day.unreported, day.over_budget_at, day.not_listening_at) for day in store.client_days()} == {
        (0, None, None)
    }
