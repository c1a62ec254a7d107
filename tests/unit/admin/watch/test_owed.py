"""The watch judges only up to the time for which it has every worker's events."""

from collections.abc import Iterator
from contextlib import closing
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

import pytest

from admin.watch.owed import FLUSH_SECONDS, SILENT_SECONDS
from admin.watch.store import Store
from router.observe.events import Action, MessageEvent, message_event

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


def test_the_slowest_worker_sets_the_time_until_it_is_far_behind(store: Store) -> None:
    store.owed.hear("fast", 110.0)
    store.owed.hear("slow", 100.0)
    assert store.owed.known_until() == 100.0 - FLUSH_SECONDS
    store.owed.hear("fast", 101.0 + SILENT_SECONDS)
    assert store.owed.known_until() == 101.0 + SILENT_SECONDS - FLUSH_SECONDS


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
