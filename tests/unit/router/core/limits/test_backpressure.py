"""Tests when a client counts as ahead of its recipient, and how long it may be paused."""

import pytest

from router.core.limits.backpressure import (
    AHEAD_BYTES,
    AHEAD_MESSAGES,
    FLOOR_BYTES,
    FLOOR_MESSAGES,
    is_ahead,
    latest_resume_at,
)
from router.core.limits.quota import InboxAccount, QueueLimits, QueueMeasurement
from router.core.protocol.traffic import Traffic

START = 100.0


def after_sending(
    messages: int = AHEAD_MESSAGES,
    size_bytes: int = 1,
    traffic: Traffic = Traffic.CASE,
    inbox: str = "x.message",
    inbox_bytes: int = QueueLimits().inbox_bytes,
    consumers: int = 1,
) -> InboxAccount:
    """Return the account of a client that has sent one batch, none of which has been read."""
    account = InboxAccount("a", "v", inbox, inbox_bytes, START)
    for _ in range(messages):
        account.admit("", traffic, size_bytes, START, was_measured=True)
        account.confirmed("", traffic, size_bytes)
    account.measured(account.snapshot(), QueueMeasurement(messages, consumers), START)
    return account


@pytest.mark.parametrize(
    ("messages", "size_bytes"), [(2 * FLOOR_MESSAGES, 1), (1, 2 * FLOOR_BYTES)]
)
@pytest.mark.parametrize(("traffic", "seconds"), [(Traffic.STATUS, 2), (Traffic.POSITION, 0)])
def test_a_pause_lasts_at_most_as_long_as_the_batch_takes_at_the_minimum_guaranteed_rate(
    messages: int, size_bytes: int, traffic: Traffic, seconds: int
) -> None:
    """Positions do not count, so a batch of positions causes no pause."""
    assert latest_resume_at(after_sending(messages, size_bytes, traffic)) == START + seconds


@pytest.mark.parametrize(
    ("situation", "waits"),
    [
        ({}, True),
        ({"messages": AHEAD_MESSAGES - 1}, False),
        ({"messages": 1, "size_bytes": AHEAD_BYTES}, True),
        ({"messages": 1, "size_bytes": AHEAD_BYTES - 1}, False),
        ({"messages": 1, "size_bytes": 100, "inbox_bytes": 1600}, True),
        ({"messages": 1, "size_bytes": 99, "inbox_bytes": 1600}, False),
        ({"traffic": Traffic.POSITION}, False),
        ({"consumers": 0}, False),
        ({"inbox": "x.ack"}, False),
    ],
    ids=str,
)
def test_a_client_is_ahead_only_with_a_backlog_in_a_message_inbox_that_has_a_consumer(
    situation: dict, waits: bool
) -> None:
    assert is_ahead(after_sending(**situation), returned_messages=0) is waits


def test_a_client_is_ahead_while_its_dead_letters_or_the_answers_to_it_pile_up() -> None:
    small, large = after_sending(1), after_sending(1, AHEAD_BYTES // 2)
    assert is_ahead(small, AHEAD_MESSAGES) and not is_ahead(small, AHEAD_MESSAGES - 1)
    assert is_ahead(large, 2) and not is_ahead(large, 1)
