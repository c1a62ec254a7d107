"""Follows the journals of a running load, to measure outstanding messages and delivery gaps.

A point in time is evaluated only after both journals have been written up to it.
"""

import time
from collections import defaultdict, deque
from collections.abc import Iterable, Sequence
from heapq import merge
from operator import attrgetter
from pathlib import Path
from typing import Final

from bench.accounting.journal import NOWHERE, RECORD_BYTES, Record, RecordKind, records
from bench.generator.processes import STATUS_SECONDS

FLUSH_SECONDS: Final = 3 * STATUS_SECONDS
"""The time to wait for a journal record. A busy machine flushes later than `STATUS_SECONDS`."""
NANOSECONDS: Final = 1_000_000_000
LOOK_BACK_NANOSECONDS: Final = 5 * NANOSECONDS
"""How much history to keep before a fault, because a gap begins at the last arrival before it."""


class Tail:
    """Follows the senders' and recipients' journals. Each inbox must have exactly one sender."""

    def __init__(self, journals: Sequence[Path]) -> None:
        self._read = dict.fromkeys(journals, 0)
        self._ahead: list[Record] = []
        self._owed: dict[tuple[int, int], int] = {}
        self._early: set[tuple[int, int]] = set()
        self._arrivals: list[int] = []
        self._awaited: defaultdict[int, deque[tuple[int, int]]] = defaultdict(deque)
        """For each inbox, the number and scheduled time of each publish after its last arrival."""
        self._progress_at: dict[int, int] = {}
        self._waits: list[tuple[int, int]] = []
        """The start and end of each period in which an inbox waited for a message."""

    def advance(self, nanoseconds: int) -> None:
        """Process the records up to a time, which must not be earlier than in the previous call.

        Later records are kept for the next call.
        """
        found = [self._ahead, *(self._fresh(journal) for journal in self._read)]
        self._ahead = []
        for record in merge(*found, key=attrgetter("nanoseconds")):
            if record.nanoseconds > nanoseconds:
                self._ahead.append(record)
            else:
                self._take(record)

    def advance_to_now(self) -> None:
        """Process the records up to the last moment for which both journals are surely written."""
        self.advance(time.monotonic_ns() - int(FLUSH_SECONDS * NANOSECONDS))

    @property
    def owed(self) -> int:
        """The number of confirmed publishes that have neither arrived nor been reported."""
        return len(self._owed)

    def owes_nothing_before(self, nanoseconds: int) -> bool:
        """Return whether everything confirmed before this moment has arrived or been reported."""
        return all(confirmed > nanoseconds for confirmed in self._owed.values())

    def forget_before(self, nanoseconds: int) -> None:
        """Forget the arrivals that are too old to matter for a delivery gap at this moment."""
        start = nanoseconds - LOOK_BACK_NANOSECONDS
        self._arrivals = [at for at in self._arrivals if at >= start]
        self._waits = [wait for wait in self._waits if wait[1] >= start]

    def gaps(self, begin: int, end: int) -> tuple[float, float]:
        """Return the longest time without any arrival, and one inbox's longest wait (seconds).

        An inbox waits only while a message for it is due, so the second gap depends neither on the
        rate nor on the length of a backlog. A gap that began before `begin` counts from its own
        start. A gap that lasts beyond `end` counts up to `end`.
        """
        unfinished = [
            (self._waits_since(place), end) for place, awaited in self._awaited.items() if awaited
        ]
        waits = (
            min(until, end) - since for since, until in (*self._waits, *unfinished) if until > begin
        )
        return longest_gap(self._arrivals, begin, end), max(0, max(waits, default=0)) / NANOSECONDS

    def _waits_since(self, place: int) -> int:
        _, due = self._awaited[place][0]
        return max(due, self._progress_at.get(place, 0))

    def _fresh(self, journal: Path) -> list[Record]:
        if not journal.exists():
            return []
        found = [record for record in records(journal, self._read[journal])]
        self._read[journal] += len(found) * RECORD_BYTES
        # A publish has its scheduled time, which may be long past, so it is registered at once.
        for record in found:
            if record.kind in (RecordKind.PUBLISHED, RecordKind.RESENT) and record.place != NOWHERE:
                self._awaited[record.place].append((record.number, record.nanoseconds))
        return [record for record in found if record.kind in _TAKEN]

    def _take(self, record: Record) -> None:
        publish = record.client, record.number
        if record.kind == RecordKind.CONFIRMED:
            # The message may arrive before its confirm.
            if publish in self._early:
                self._early.discard(publish)
            else:
                self._owed[publish] = record.nanoseconds
            return
        if self._owed.pop(publish, None) is None:
            self._early.add(publish)
        if record.kind == RecordKind.RECEIVED:
            self._arrivals.append(record.nanoseconds)
            self._progress(record)

    def _progress(self, arrival: Record) -> None:
        """End an inbox's wait at an arrival, unless it is a duplicate of an older message."""
        awaited = self._awaited[arrival.place]
        if not awaited or awaited[0][0] > arrival.number:
            return
        self._waits.append((self._waits_since(arrival.place), arrival.nanoseconds))
        self._progress_at[arrival.place] = arrival.nanoseconds
        # Earlier publishes were never stored and are sent again under a later number, or they are
        # being retried.
        while awaited and awaited[0][0] <= arrival.number:
            awaited.popleft()


_TAKEN: Final = (RecordKind.CONFIRMED, RecordKind.RECEIVED, RecordKind.REPORTED)


def longest_gap(times: Iterable[int], begin: int, end: int) -> float:
    """Return the longest gap in seconds between sorted `times` (ns), from `begin` to `end`.

    A gap that began before `begin` counts from its own start, and the last gap counts up to `end`.
    """
    longest = 0
    last = begin
    for at in times:
        if at > end:
            break
        if at <= begin:
            last = at
            continue
        longest = max(longest, at - last)
        last = at
    return max(longest, end - last) / NANOSECONDS
