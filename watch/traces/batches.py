"""Keeps the newest events as plain log lines, until there are enough for a chunk."""

import sqlite3
from collections.abc import Iterator, Sequence
from typing import Final

import msgspec

from router.observe.events import MessageEvent, decode_events
from watch.traces.chunks import Numbered
from watch.traces.dates import Dates

_encode_lines: Final = msgspec.json.Encoder().encode_lines


class Batches:
    """The table `trace_batch`. Call the writing methods inside a transaction."""

    def __init__(self, database: sqlite3.Connection) -> None:
        self._database = database
        self.added_bytes = 0
        """The size of the waiting lines, without those of an earlier process."""

    def add(self, first: int, heard_at: float, events: Sequence[MessageEvent]) -> None:
        lines = _encode_lines(events)
        self._database.execute("INSERT INTO trace_batch VALUES (?, ?, ?)", (first, heard_at, lines))
        self.added_bytes += len(lines)

    def oldest(self) -> tuple[int, float] | None:
        """Return the first number that waits, and when its event was heard."""
        query = "SELECT first_number, heard_at FROM trace_batch ORDER BY 1 LIMIT 1"
        found: tuple[int, float] | None = self._database.execute(query).fetchone()
        return found

    def take_all(self) -> tuple[int, float, bytes]:
        """Delete the batches. Return their first number, their last time, and their lines."""
        rows = self._database.execute("SELECT * FROM trace_batch ORDER BY 1").fetchall()
        numbers, times, lines = zip(*rows, strict=True)
        self._database.execute("DELETE FROM trace_batch")
        self.added_bytes = 0
        return numbers[0], max(times), b"".join(lines)

    def move_dates(self, first: int, seconds: float) -> None:
        query = "UPDATE trace_batch SET heard_at = heard_at + ? WHERE first_number >= ?"
        self._database.execute(query, (seconds, first))

    def dates(self) -> Iterator[Dates]:
        """Yield the dates of each batch, oldest first."""
        return (dates for dates, _ in self._read("ORDER BY 1"))

    def newest_first(self, before: int) -> Iterator[tuple[Dates, list[Numbered]]]:
        """Yield each batch that begins before a number, with its events."""
        for dates, events in self._read("WHERE first_number < ? ORDER BY 1 DESC", before):
            yield dates, events[::-1]

    def oldest_first(self, after: int) -> Iterator[Numbered]:
        """Yield at least the events after a number."""
        which = """WHERE first_number >= coalesce(
            (SELECT max(first_number) FROM trace_batch WHERE first_number <= ?), 0
        ) ORDER BY 1"""
        for _, events in self._read(which, after + 1):
            yield from events

    def _read(self, which: str, *values: int) -> Iterator[tuple[Dates, list[Numbered]]]:
        rows = self._database.execute(f"SELECT * FROM trace_batch {which}", values)  # noqa: S608
        for first, heard_at, lines in rows:
            events = decode_events(lines)
            times = [event.at for event in events]
            period = min(times).timestamp(), max(times).timestamp()
            dates = Dates(first, first + len(events) - 1, heard_at, *period)
            yield dates, list(enumerate(events, first))
