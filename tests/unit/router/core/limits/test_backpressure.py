"""Tests that only a sender which outruns a reading recipient is paused, and never for long."""

import pytest

from router.core.limits.backpressure import (
    AHEAD_BYTES,
    AHEAD_MESSAGES,
    FLOOR_BYTES,
    FLOOR_MESSAGES,
    SLOW_PAUSES,
    SLOW_SECONDS,
    Backpressure,
)
from router.core.limits.quota import InboxAccount, QueueLimits, QueueMeasurement, Traffic

BATCH = 2 * FLOOR_MESSAGES
"""A batch of this many small messages may take two seconds."""
START, END = 100.0, 102.0


class Flood:
    """A sender that has just sent a batch, and whose recipient has read one message before."""

    def __init__(
        self,
        unread: int = 1000,
        size_bytes: int = 1,
        inbox: str = "x.message",
        inbox_bytes: int = QueueLimits().inbox_bytes,
        is_read: bool = True,
    ) -> None:
        self.account = InboxAccount("a", "v", inbox, inbox_bytes, START)
        self.account.batch_messages, self.account.batch_bytes = BATCH, BATCH
        self.depth = unread + is_read
        for _ in range(self.depth):
            self.account.confirmed(Traffic.CASE, size_bytes)
        self.read(is_read)
        self.pressure = Backpressure()
        assert self.pressure.begin(self.account, START)

    def read(self, messages: int) -> None:
        self.depth -= messages
        self.account.measured(self.account.snapshot(), QueueMeasurement(self.depth, 1), START)

    def must_wait(self, now: float = START, returned: int = 0) -> bool:
        return self.pressure.must_wait(self.account, returned, now)

    def sit_out_a_pause(self, read: int) -> None:
        """End the pause after the recipient has read so many messages, and begin the next."""
        self.read(read)
        assert not self.must_wait(END)
        self.pressure.begin(self.account, START)


@pytest.mark.parametrize(("messages", "size_bytes"), [(BATCH, 1), (1, 2 * FLOOR_BYTES)])
def test_a_sender_below_the_floor_rates_is_not_paused(messages: int, size_bytes: int) -> None:
    account = InboxAccount("a", "v", "x.message", QueueLimits().inbox_bytes, START)
    account.batch_messages, account.batch_bytes = messages, size_bytes
    assert [Backpressure().begin(account, now) for now in (END - 0.1, END)] == [True, False]


@pytest.mark.parametrize(
    ("situation", "waits"),
    [
        ({"unread": AHEAD_MESSAGES}, True),
        ({"unread": AHEAD_MESSAGES - 1}, False),
        ({"unread": 1, "size_bytes": AHEAD_BYTES}, True),
        ({"unread": 1, "size_bytes": AHEAD_BYTES - 1}, False),
        ({"unread": 1, "size_bytes": 100, "inbox_bytes": 1600}, True),
        ({"unread": 1, "size_bytes": 99, "inbox_bytes": 1600}, False),
        ({"is_read": False}, False),
        ({"inbox": "x.ack"}, False),
    ],
    ids=str,
)
def test_a_fast_sender_waits_only_for_its_backlog_in_a_message_inbox_that_is_being_read(
    situation: dict, waits: bool
) -> None:
    assert Flood(**situation).must_wait() is waits


def test_a_pause_ends_at_the_floor_rate_or_once_the_recipient_has_read_two_batches() -> None:
    flood = Flood()
    flood.read(2 * BATCH - 1)
    assert flood.must_wait(END - 0.1) and not flood.must_wait(END)
    flood.read(1)
    assert not flood.must_wait()


def test_a_fast_sender_waits_for_a_backlog_of_dead_letters_or_answers() -> None:
    flood = Flood(unread=1)
    assert flood.must_wait(returned=AHEAD_MESSAGES)
    assert not flood.must_wait(returned=AHEAD_MESSAGES - 1)
    flood.account.batch_bytes = BATCH * AHEAD_BYTES // 2
    assert flood.must_wait(returned=2) and not flood.must_wait(returned=1)


@pytest.mark.parametrize(("read", "is_ignored"), [(BATCH - 1, True), (BATCH, False)])
def test_a_recipient_that_reads_less_than_a_batch_in_each_pause_stops_slowing_its_sender(
    read: int, is_ignored: bool
) -> None:
    flood = Flood()
    for _ in range(SLOW_PAUSES):
        assert flood.must_wait()
        flood.sit_out_a_pause(read)
    assert flood.must_wait() is not is_ignored


def test_a_very_slow_recipient_is_ignored_only_for_a_while() -> None:
    flood = Flood()
    for _ in range(SLOW_PAUSES):
        flood.sit_out_a_pause(1)
    later = END + SLOW_SECONDS
    flood.account.batch_began_at = later - 1
    flood.pressure.begin(flood.account, later - 1)
    assert not flood.must_wait(later - 0.1) and flood.must_wait(later)
