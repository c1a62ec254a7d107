"""Knows which batches of events the history has counted, and which periods that covers. No I/O.

A batch is known by its worker and number, which mean the same in every watch and on any broker.
So a watch can take over another's counts with their `Coverage`, and count on from there.
"""

from typing import Final

from msgspec import Struct

from router.observe.stream import ENDED
from watch.history.days import SEEN, UNSENT, Additions
from watch.stream.event_time import Stamp

REMEMBERED_SECONDS: Final = 30 * 86_400
"""How long a silent worker is remembered: far longer than the stream keeps its batches."""
LATE_ROUNDS: Final = 2
SILENT_ROUNDS: Final = 20
"""A worker that is not heard in so many rounds of the watch has died with its last events."""


class _Counted(Struct, array_like=True):
    """A worker's last counted batch, and an epoch time that is not after that batch."""

    number: int
    at: float
    is_running: bool
    silent_rounds: int = 0


class Coverage(Struct):
    """How far the history has counted. Times are epoch seconds, or 0 for none.

    The stream has been read up to `known_at`, and without a gap since `seen_since`. Since
    `unsent_since`, a worker has dropped events. `may_have_gap` is set when the stream does not go
    on where it was left, until the next batch shows whether anything is missing.
    """

    workers: dict[str, _Counted] = {}
    known_at: float = 0.0
    seen_since: float = 0.0
    unsent_since: float = 0.0
    may_have_gap: bool = True

    def hear(self, stamp: Stamp) -> bool:
        """Note a batch, and return whether it is yet to be counted."""
        last = self.workers.get(stamp.stream)
        if self.may_have_gap and (last is None or stamp.number > last.number + 1):
            self.seen_since = 0.0
        self.may_have_gap = False
        if last is None:
            last = _Counted(0, self.known_at, is_running=True)
            place = stamp.stream.rpartition(".")[0]
            for worker, replaced in self.workers.items():
                if replaced.is_running and worker.rpartition(".")[0] == place:
                    self._lose_events_after(replaced)
        elif stamp.number <= last.number:
            return False
        if stamp.number > last.number + 1:
            self._lose_events_after(last)
        is_running = stamp.complete_until != ENDED
        self.workers[stamp.stream] = _Counted(stamp.number, self.known_at, is_running)
        return True

    def _lose_events_after(self, last: _Counted) -> None:
        last.is_running = False
        if self.seen_since:  # otherwise the time is missing anyway
            since = max(last.at, self.seen_since)
            self.unsent_since = min(since, self.unsent_since or since)

    def reach(self, at: float, additions: Additions) -> None:
        """Note that the stream has been read up to a time."""
        if self.may_have_gap:  # no worker has been heard that could tell
            return
        if not self.seen_since:
            self.seen_since = self.known_at = max(at, self.known_at)
        if at <= self.known_at:
            return
        additions.extend(SEEN, (), self.seen_since, self.known_at, at)
        if self.unsent_since:
            additions.extend(UNSENT, (), self.unsent_since, self.unsent_since, at)
            self.unsent_since = 0.0
        self.known_at = at

    def catch_up(self, at: float, now: float, additions: Additions) -> None:
        """Note a round of the watch, which has read all that the stream had at the time `at`."""
        if self.known_at > now:  # the clock has been set back
            self.known_at = at
            self.seen_since = min(self.seen_since, at)
        for last in self.workers.values():
            last.silent_rounds += last.is_running
            if last.is_running and last.silent_rounds > SILENT_ROUNDS:
                self._lose_events_after(last)
        self.reach(at, additions)

    def in_doubt_since(self) -> float | None:
        """Return since when a worker has been silent, which may have died with its last events."""
        silent = (
            max(last.at, self.seen_since)
            for last in self.workers.values()
            if last.is_running and last.silent_rounds > LATE_ROUNDS
        )
        return min(silent, default=self.unsent_since or None)

    def is_ahead_of(self, other: Coverage) -> bool:
        """Return whether this covers a batch that the other does not."""
        return any(
            worker not in other.workers or last.number > other.workers[worker].number
            for worker, last in self.workers.items()
        )

    def take_over(self, other: Coverage) -> None:
        """Also cover what another watch had counted, whose counts have been taken."""
        for worker, last in other.workers.items():
            if worker not in self.workers or last.number > self.workers[worker].number:
                self.workers[worker] = last
        if other.known_at > self.known_at:
            self.known_at = other.known_at
            self.seen_since = other.seen_since
            self.unsent_since = other.unsent_since

    def forget_old_workers(self) -> None:
        for last in self.workers.values():
            last.at = last.at or self.known_at
        first = self.known_at - REMEMBERED_SECONDS
        self.workers = {worker: last for worker, last in self.workers.items() if last.at >= first}
