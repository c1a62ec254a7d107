"""The watch judges only up to the time for which it has every worker's events."""

from collections.abc import Iterator
from contextlib import closing
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

import pytest
from msgspec.structs import replace

from router.core.overdue import Overdue, Reason
from router.observe.events import Action, MessageEvent, message_event
from router.observe.stream import ENDED
from watch.notices import ROUND_MAX_MESSAGES, TURN_MAX_REQUESTS, in_turns
from watch.owed import SILENT_SECONDS
from watch.store import Store

A, B, INBOX = "fr.health.a", "fr.health.b", "fr.health.b.in.message"


@pytest.fixture
def store(tmp_path: Path) -> Iterator[Store]:
    with closing(Store(tmp_path / "watch.sqlite")) as opened:
        yield opened


def forwarded(at: float, identifier: str, sender: str = A, recipient: str = B, **more: Any) -> MessageEvent:
    fields = {
        "vhost": "v",
        "client": sender,
        "sender": sender,
        "recipient": recipient,
        "queue": INBOX,
        "kind": "Report",
    }
    return message_event(
        Action.FORWARDED, at=datetime.fromtimestamp(at, UTC), distribution_id=identifier, **fields | more
    )


def test_the_slowest_worker_sets_the_time_until_the_others_have_long_gone_on(store: Store) -> None:
    store.owed.hear("slow", 100)
    for at in range(100, 101 + int(SILENT_SECONDS)):
        store.owed.hear("fast", at)
        store.owed.hear("slow", 100)
        assert store.owed.known_until() == 100
    store.owed.hear("fast", 101 + SILENT_SECONDS)
    assert store.owed.known_until() == 101 + SILENT_SECONDS
    store.owed.hear("slow", 110)
    assert store.owed.known_until() == 110


def test_after_an_outage_the_first_worker_that_is_back_does_not_set_the_time(store: Store) -> None:
    for worker, at in (("first", 100), ("second", 100), ("first", 400), ("first", 401)):
        store.owed.hear(worker, at)
    assert store.owed.known_until() == 100
    for worker in ("second", "first"):
        store.owed.hear(worker, ENDED)
        assert store.owed.known_until() == 401


@pytest.mark.parametrize(
    ("action", "sender", "client", "is_answered"),
    [
        (Action.RETRIED, B, B, True),
        (Action.REFUSED, B, B, False),
        (Action.RETRIED, B, "fr.health.forger", False),
        (Action.FORWARDED, "fr.health.third", "fr.health.third", False),
    ],
)
def test_an_answer_counts_once_the_hub_has_accepted_it(
    store: Store, action: str, sender: str, client: str, is_answered: bool
) -> None:
    answer = forwarded(101, "ack", sender, A, kind="Ack", references="1", client=client)
    store.take([replace(answer, action=action), forwarded(100, "1")])
    assert store.owed.is_answered_by(store.owed.due(200, 10)[0], B) is is_answered


def test_the_report_of_the_partner_hub_is_an_answer(store: Store) -> None:
    report = forwarded(101, "report", "fr.fire.hub", A, kind="Error", references="1")
    store.take([forwarded(100, "1", recipient="fr.fire.behind"), report])
    assert store.owed.is_answered_by(store.owed.due(200, 10)[0], "fr.fire.hub")


def test_a_message_still_waits_after_a_copy_was_retried(store: Store) -> None:
    for event in (forwarded(100, "1"), replace(forwarded(101, "1"), action=Action.RETRIED), forwarded(102, "1")):
        store.take([event])
    assert [each.delivered_at for each in store.owed.due(200, 10)] == [100]


def test_no_message_waits_behind_the_flood_of_another_client(store: Store) -> None:
    floods = [forwarded(100 + number, f"{each}_{number}", each) for number in range(50) for each in ("a", "z")]
    store.take([*floods, forwarded(160, "1"), forwarded(300, "not due")])
    assert sorted(each.id for each in store.owed.due(200, 2)) == ["1", "a_0", "a_1", "z_0", "z_1"]


def test_each_client_has_its_first_notices_in_the_first_turn(store: Store) -> None:
    store.take([*(forwarded(100, f"a_{number}", "a") for number in range(TURN_MAX_REQUESTS + 1)), forwarded(160, "1")])
    turns = in_turns((each, Overdue(each.id, A, B, Reason.TAKEN)) for each in store.owed.due(200, ROUND_MAX_MESSAGES))
    assert [[each.client for each, _ in turn] for turn in turns] == [["a"] * TURN_MAX_REQUESTS + [A], ["a"]]


def test_a_message_is_looked_at_when_its_inbox_loses_its_reader(store: Store) -> None:
    store.take([forwarded(100, "1")])
    store.owed.look_again(store.owed.due(200, 10)[0], 160)
    store.owed.set_unread([("v", INBOX)], 120)
    assert len(store.owed.due(120, 10)) == 1


@pytest.mark.parametrize("order", (1, -1))
def test_an_answer_from_any_vhost_in_any_order_ends_the_wait(store: Store, order: int) -> None:
    answer = forwarded(101, "ack", B, A, kind="Ack", references="1", vhost="another")
    for event in (forwarded(100, "1"), forwarded(100, "2", life_ms=5000), answer)[::order]:
        store.take([event])
    assert [(each.id, each.expires_at) for each in store.owed.due(200, 10)] == [("2", 105)]


def test_a_message_that_got_its_notice_gets_no_second_one(store: Store) -> None:
    store.take([forwarded(100, "1")])
    store.owed.look_again(store.owed.due(200, 10)[0], None, "taken")
    store.trim(300)
    store.take([forwarded(100, "1"), forwarded(150, "1", redelivered=True)])
    assert store.owed.due(1000, 10) == []


def test_no_notice_follows_a_gap_in_the_events(store: Store) -> None:
    store.take([forwarded(100, "1")])
    store.forget()
    assert store.owed.due(1000, 10) == []


def test_an_inbox_holds_the_messages_that_came_last(store: Store) -> None:
    store.take([forwarded(at, str(at)) for at in (100, 101, 102, 109)])
    held = [store.owed.oldest_held_at("v", INBOX, depth, counted_at=105) for depth in (0, 2, 7)]
    assert held == [float("inf"), 101, float("-inf")]


def test_a_message_that_expired_behind_one_that_hangs_is_not_taken_for_it(store: Store) -> None:
    store.take([forwarded(100, "hangs"), forwarded(101, "expires")])
    store.take([replace(forwarded(109, "expires"), action=Action.REFUSED, dead_in=INBOX)])
    assert store.owed.oldest_held_at("v", INBOX, 1, counted_at=154) == 100


@pytest.mark.parametrize(("reader", "recipient"), [(B, B), ("fr.fire.hub", "fr.fire.behind")])
def test_a_recorded_error_report_does_not_take_the_place_of_the_notice(
    store: Store, reader: str, recipient: str
) -> None:
    report = forwarded(101, "report", reader, A, kind="Error", references="1", reason="reads_no_reports")
    store.take([forwarded(100, "1", recipient=recipient)])
    store.take([replace(report, action=Action.DISCARDED, unreported="inbox_full", unreported_to=A)])
    (owed,) = store.owed.due(200, 10)
    assert not store.owed.is_answered_by(owed, reader)


def test_a_message_still_waits_for_its_acknowledgement_after_its_notice_was_recorded(store: Store) -> None:
    store.take([forwarded(100, "1"), replace(forwarded(160, "1"), action=Action.UNREPORTED, unreported="inbox_full")])
    assert store.waiting("v", 200).messages == 1
