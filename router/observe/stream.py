"""A worker's events on their way to `hubex watch`: the lines of its log, in numbered batches. No
I/O.

It never delays a message. One batch is unconfirmed at a time, and is sent again until the broker
has stored it. So batches arrive in order, and the watch tells a repetition or a gap by their
numbers. When more than `BUFFER_MAX_BYTES` wait, the oldest events are dropped and counted, and a
number is skipped.
"""

from collections import deque
from collections.abc import Callable, Collection, Sequence
from typing import Final

from msgspec import Struct

BATCH_MAX_BYTES: Final = 512 * 1024
"""Some 700 events. The broker takes 1 MiB."""
BUFFER_MAX_BYTES: Final = 8 * 1024 * 1024
"""Some 5 000 messages: half a minute without a broker at 150 messages/s."""
RETRY_SECONDS: Final = 1.0
HEARTBEAT_SECONDS: Final = 0.7
"""An idle worker sends an empty batch so often: the watch takes its time from the batches."""
STALL_SECONDS: Final = 2.0
CATCH_UP_SECONDS: Final = 5.0
"""For the acknowledgements that queued up while a worker was away or stalled."""
HELD_MAX_SECONDS: Final = 40.0
"""Longer than a session's pause between two attempts. A vhost that stays away then holds up the
others no longer."""
ENDED: Final = -1.0
"""In place of the time up to which a worker's events are complete: it has stopped, and no more will
come."""

Write = Callable[[int, bytes], None]
"""Publishes a batch, given its number and its body."""


class _Batch(Struct, gc=False):
    number: int
    body: bytes
    events: int
    complete_until: float


class Progress:
    """Up to when a worker's events are complete (docs/delivery.md#overdue). Times are monotonic
    seconds.

    The time stands still while acknowledgements may wait unread in the worker's queues. Otherwise
    the watch would tell senders that recipients are late, when the hub is.
    """

    def __init__(self) -> None:
        self.complete_until = 0.0
        self._now = self._disturbed_at = self._held_seconds = 0.0

    def advance(self, now: float, are_ready: Collection[bool]) -> None:
        """Note that all events so far are offered to the stream next. `are_ready` has a value for
        each session."""
        passed_seconds = now - self._now
        self._now = now
        if passed_seconds > STALL_SECONDS or not all(are_ready) or not are_ready:
            self._disturbed_at = now
        is_calm = now - self._disturbed_at >= CATCH_UP_SECONDS
        is_waiting = any(are_ready) and not is_calm
        self._held_seconds = (
            self._held_seconds + min(passed_seconds, STALL_SECONDS) if is_waiting else 0.0
        )
        if is_calm or self._held_seconds > HELD_MAX_SECONDS:
            self.complete_until = now


class EventStream:
    """Call `opened` and `closed` for its channel, `answered` for each confirm, and `tick` about
    once a second."""

    def __init__(self) -> None:
        self.published = 0
        """The count of events that the broker has confirmed."""
        self.dropped = 0
        self.progress = Progress()
        self._write: Write | None = None
        self._lines: deque[bytes] = deque()
        self._buffered_bytes = self._offered = 0
        self._marks: deque[tuple[int, float]] = deque()
        """For each offer that still waits: how many lines were offered up to its end, and up to
        when these complete."""
        self._number = 0
        self._has_gap = False
        self._batch: _Batch | None = None
        """The batch that the broker has not stored yet."""
        self._is_in_flight = False
        self._now = self._sent_at = 0.0

    @property
    def is_sending(self) -> bool:
        """Whether a confirm is awaited."""
        return self._is_in_flight

    @property
    def complete_until(self) -> float:
        """The time up to which the batch that is being sent completes the events; 0 if that is not
        known."""
        return (
            self._batch.complete_until
            if self._batch and self._lines
            else self.progress.complete_until
        )

    def opened(self, write: Write) -> None:
        """Go on with a new channel in confirm mode."""
        self._write = write
        self._is_in_flight = False
        self._send()

    def closed(self) -> None:
        self._write = None
        self._is_in_flight = False

    def offer(self, lines: Sequence[bytes]) -> None:
        """Queue log lines. Never blocks."""
        self._lines += lines
        self._buffered_bytes += sum(map(len, lines))
        if lines:
            self._offered += len(lines)
            self._marks.append((self._offered, self.progress.complete_until))
        if self._batch is None and self._lines:
            self._send()
        while self._buffered_bytes > BUFFER_MAX_BYTES:
            self._buffered_bytes -= len(self._lines.popleft())
            self.dropped += 1
            self._has_gap = True
            self._pass_marks()

    def answered(self, stored: bool) -> None:
        """Take the broker's answer to the batch in flight. If it was not stored, `tick` sends it
        again."""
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
        """Send a last batch, so that the watch does not wait for this worker. Call it when none is
        in flight."""
        self.progress.complete_until = ENDED
        self._send()

    def _send(self) -> None:
        if self._write is None or self._is_in_flight:
            return
        self._batch = self._batch or self._next_batch()
        self._is_in_flight, self._sent_at = True, self._now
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
        return _Batch(self._number, b"".join(lines), len(lines), self._pass_marks())

    def _pass_marks(self) -> float:
        """Forget the offers of which no line waits any more. Return the time of the last one; 0 if
        there is none.

        In a flood more lines always wait. Without this time the watch would judge no message until
        the flood ends.
        """
        complete_until = 0.0
        while self._marks and self._marks[0][0] <= self._offered - len(self._lines):
            _, complete_until = self._marks.popleft()
        return complete_until
