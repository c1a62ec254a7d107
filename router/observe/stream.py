"""Collects a worker's log lines about messages into numbered batches for the watch. No I/O.

This never delays a message. Only one batch is unconfirmed at a time, and it is sent again until the
broker has stored it. So batches arrive in order, and the watch detects a duplicate or a gap by
their numbers. If more than `BUFFER_MAX_BYTES` wait, the oldest events are dropped and counted, and
a batch number is skipped.
"""

from collections import deque
from collections.abc import Callable, Collection, Sequence
from typing import Final

from msgspec import Struct

BATCH_MAX_BYTES: Final = 512 * 1024
"""The size at which a batch is full: about 700 events. The broker accepts up to 1 MiB."""
BUFFER_MAX_BYTES: Final = 8 * 1024 * 1024
"""The buffer holds the events of about 5 000 messages: half a minute at 150 messages/s."""
RETRY_SECONDS: Final = 1.0
HEARTBEAT_SECONDS: Final = 0.7
"""An idle worker sends an empty batch at this interval, which advances the watch's clock."""
STALL_SECONDS: Final = 2.0
CATCH_UP_SECONDS: Final = 5.0
"""Time for a worker to process the acknowledgements that queued up during a stall or outage."""
HELD_MAX_SECONDS: Final = 40.0
"""The longest time for which one disconnected vhost stops the progress of the other vhosts.

It is longer than a session needs to notice a silent broker and connect again.
"""
ENDED: Final = -1.0
"""The value of `complete_until` which says that the worker has stopped for good."""

Write = Callable[[int, bytes], None]
"""A function that publishes a batch, given its number and its body."""


class _Batch(Struct, gc=False):
    number: int
    body: bytes
    events: int
    complete_until: float


class Progress:
    """Tracks the time up to which a worker's events are complete, in monotonic seconds.

    The time stands still while acknowledgements may be waiting unread in the worker's queues.
    Otherwise the watch would report recipients as late when it is the hub that is late
    (docs/delivery/watch.md#overdue).
    """

    def __init__(self) -> None:
        self.complete_until = 0.0
        self._routing_since: float | None = None
        """Since when any session has been ready without a break, or None if none is."""
        self._now = self._disturbed_at = self._held_seconds = 0.0

    def advance(self, now: float, are_ready: Collection[bool]) -> None:
        """Move `complete_until` to `now`, unless the worker was recently stalled or disconnected.

        While at least one session is ready, the time stands still for at most `HELD_MAX_SECONDS`.
        Call this just before offering all events so far to the stream. `are_ready` says for each
        session whether it is ready.
        """
        passed_seconds = now - self._now
        self._now = now
        if not any(are_ready):
            self._routing_since = None
        elif self._routing_since is None or passed_seconds > STALL_SECONDS:
            self._routing_since = now
        if passed_seconds > STALL_SECONDS or not all(are_ready) or not are_ready:
            self._disturbed_at = now
        is_calm = now - self._disturbed_at >= CATCH_UP_SECONDS
        is_waiting = any(are_ready) and not is_calm
        self._held_seconds = (
            self._held_seconds + min(passed_seconds, STALL_SECONDS) if is_waiting else 0.0
        )
        if is_calm or self._held_seconds > HELD_MAX_SECONDS:
            self.complete_until = now

    def routing_seconds(self, now: float) -> float:
        """Return how long the worker has routed without a break, or 0 if it does not route."""
        if self._routing_since is None or now - self._now > STALL_SECONDS:
            return 0.0
        return now - self._routing_since


class EventStream:
    """Buffers log lines, and publishes them one batch at a time.

    The owner of the connection calls `opened` and `closed` for its channel, `answered` for each
    confirm or nack, and `tick` about once a second.
    """

    def __init__(self) -> None:
        self.published = 0
        """The count of events that the broker has confirmed."""
        self.dropped = 0
        self.progress = Progress()
        self._write: Write | None = None
        self._lines: deque[bytes] = deque()
        self._buffered_bytes = self._offered = 0
        self._offers: deque[tuple[int, float]] = deque()
        """For each buffered offer: the total lines offered up to its end, and its progress time."""
        self._number = 0
        self._has_gap = False
        self._batch: _Batch | None = None
        """The batch that the broker has not stored yet."""
        self._is_in_flight = False
        self._now = self._sent_at = 0.0

    @property
    def is_sending(self) -> bool:
        """Whether a batch has been published and waits for its confirm."""
        return self._is_in_flight

    @property
    def complete_until(self) -> float:
        """The time up to which the current batch completes the worker's events, or 0 if unknown."""
        return (
            self._batch.complete_until
            if self._batch and self._lines
            else self.progress.complete_until
        )

    def opened(self, write: Write) -> None:
        """Resume publishing, on a new channel in confirm mode."""
        self._write = write
        self._is_in_flight = False
        self._send()

    def closed(self) -> None:
        """Stop publishing until `opened`. An unconfirmed batch will be sent again."""
        self._write = None
        self._is_in_flight = False

    def offer(self, lines: Sequence[bytes]) -> None:
        """Queue log lines, and publish them now if no batch is outstanding. Never blocks.

        The oldest lines are dropped if more than `BUFFER_MAX_BYTES` wait.
        """
        self._lines += lines
        self._buffered_bytes += sum(map(len, lines))
        if lines:
            self._offered += len(lines)
            self._offers.append((self._offered, self.progress.complete_until))
        if self._batch is None and self._lines:
            self._send()
        while self._buffered_bytes > BUFFER_MAX_BYTES:
            self._buffered_bytes -= len(self._lines.popleft())
            self.dropped += 1
            self._has_gap = True
            self._drop_finished_offers()

    def answered(self, stored: bool) -> None:
        """Handle the confirm or nack of the batch in flight. After a nack, `tick` resends it."""
        if not self._is_in_flight or self._batch is None:
            return
        self._is_in_flight = False
        if stored:
            self.published += self._batch.events
            self._batch = None
            if self._lines:
                self._send()

    def tick(self, now: float) -> None:
        """Send a refused batch again, or a heartbeat, if it is time. `now` is monotonic seconds."""
        self._now = now
        if now - self._sent_at >= (HEARTBEAT_SECONDS if self._batch is None else RETRY_SECONDS):
            self._send()

    def end(self) -> None:
        """Send a final batch of events, so that `hubex watch` stops waiting for this worker.

        Call this when no batch is in flight.
        """
        self.progress.complete_until = ENDED
        self._send()

    def _send(self) -> None:
        if self._write is None or self._is_in_flight:
            return
        self._batch = self._batch or self._next_batch()
        self._is_in_flight = True
        self._sent_at = self._now
        self._write(self._batch.number, self._batch.body)

    def _next_batch(self) -> _Batch:
        lines = []
        size_bytes = 0
        while self._lines and size_bytes < BATCH_MAX_BYTES:
            lines.append(line := self._lines.popleft())
            size_bytes += len(line)
        self._buffered_bytes -= size_bytes
        self._number += 2 if self._has_gap else 1
        self._has_gap = False
        return _Batch(self._number, b"".join(lines), len(lines), self._drop_finished_offers())

    def _drop_finished_offers(self) -> float:
        """Forget the offers whose lines have all left the buffer. Return the last one's time, or 0.

        In a flood the buffer is never empty. Without the time of each offer, the watch's clock
        would stand still until the flood ends.
        """
        complete_until = 0.0
        while self._offers and self._offers[0][0] <= self._offered - len(self._lines):
            _, complete_until = self._offers.popleft()
        return complete_until
