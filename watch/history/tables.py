"""Stores the history in the watch's file.

New figures are appended to a journal, in the transaction that stores their events: one row, however
many keys they have. `fold` adds the journal to the days. A day holds numbers in place of its keys,
so that a year is small and quick to sum.
"""

import sqlite3
from collections import defaultdict
from collections.abc import Iterable, Iterator
from datetime import date
from typing import Final

import msgspec
from msgspec import Struct, msgpack

from watch.history import days
from watch.history.calendar import day_of, first_kept_day
from watch.history.coverage import Coverage
from watch.history.days import Additions, Day, Figures, Weight

DayKey = tuple[date, int]
"""A day, and the origin of its broker."""

_COLUMNS: Final = msgpack.Decoder(tuple[list[int], list[int]])
_JOURNAL: Final = msgpack.Decoder(dict[date, Figures])
_KEYS: Final = (
    "SELECT number, history_key.key FROM json_each(?) CROSS JOIN history_key ON number = value"
)
_ADD_KEY: Final = """
INSERT INTO history_key (key, last_day) VALUES (?, ?)
ON CONFLICT DO UPDATE SET last_day = max(last_day, excluded.last_day) RETURNING number
"""


class Checkpoint(Struct):
    """Some days of one watch, and what that watch had counted when it had these figures."""

    days: list[Day]
    coverage: Coverage = msgspec.field(default_factory=Coverage)


class History:
    """Reads and writes the history, on a connection to the watch's file.

    Call the writing methods inside a transaction. All methods can raise sqlite3.Error.
    """

    def __init__(self, database: sqlite3.Connection) -> None:
        self._execute = database.execute

    def coverage(self) -> Coverage:
        (json,) = self._execute("SELECT json FROM history_coverage").fetchone() or (b"",)
        return msgspec.json.decode(json, type=Coverage)

    def set_coverage(self, coverage: Coverage) -> None:
        self._execute("UPDATE history_coverage SET json = ?", (msgspec.json.encode(coverage),))

    def append(self, additions: Additions, origin: int) -> None:
        if additions:
            row = origin, msgpack.encode(dict(additions))
            self._execute("INSERT INTO history_journal VALUES (?, ?)", row)

    def catch_up(self, at: float, now: float, origin: int) -> None:
        """Note that every event which was in the stream at the epoch time `at` has been counted."""
        coverage = self.coverage()
        additions = Additions()
        coverage.catch_up(at, now, additions)
        self.append(additions, origin)
        self.set_coverage(coverage)

    def journal(self) -> dict[DayKey, Figures]:
        """Return the figures that are not yet in their days."""
        sums = defaultdict[DayKey, Figures](dict)
        for origin, additions in self._execute("SELECT * FROM history_journal"):
            for day, figures in _JOURNAL.decode(additions).items():
                days.add(sums[day, origin], figures)
        return sums

    def fold(self) -> None:
        for key, more in self.journal().items():
            day, numbers = self._read(key)
            days.add(day.figures, more)
            self._write(day, numbers)
        self._execute("DELETE FROM history_journal")

    def trim(self, now: float) -> None:
        """Fold the journal, and remove the days that are too old at this epoch time."""
        self.fold()
        first = (first_kept_day(now).isoformat(),)
        if self._execute("DELETE FROM history_day WHERE day < ?", first).rowcount:
            self._execute("DELETE FROM history_section WHERE day < ?", first)
            self._execute("DELETE FROM history_key WHERE last_day < ?", first)
        coverage = self.coverage()
        coverage.forget_old_workers()
        self.set_coverage(coverage)

    # ---- copies ----------------------------------------------------------------------------------

    def weights(self) -> dict[DayKey, Weight]:
        """Return the weight of each stored day, without the journal."""
        return {
            (date.fromisoformat(day), origin): (messages, seen_seconds)
            for day, origin, messages, seen_seconds in self._execute("SELECT * FROM history_day")
        }

    def day(self, key: DayKey) -> Day:
        """Return a stored day, without the journal."""
        return self._read(key)[0]

    def merge(self, other: Day) -> None:
        """Take what another copy of a day knows. It must cover no event that is yet to be read."""
        self.fold()
        own, numbers = self._read((other.day, other.origin))
        messages_before, _ = own.weight
        own.figures = days.merge(own.figures, other.figures)
        self._write(own, numbers)
        coverage = self.coverage()
        if own.weight[0] > messages_before and day_of(coverage.known_at) == own.day:
            # The counts that this watch had made since that copy are gone with its own.
            coverage.seen_since = coverage.seen_since and coverage.known_at
            self.set_coverage(coverage)

    def adopt(self, checkpoint: Checkpoint) -> None:
        """Take another watch's open days, and from now on skip the batches that they include."""
        self.fold()
        if checkpoint.coverage.is_ahead_of(self.coverage()):
            own = self.weights()
            if any(
                own.get((it.day, it.origin), (0, 0))[0] > it.weight[0] for it in checkpoint.days
            ):
                return  # the other watch has missed events, so this one counts for itself
        for day in checkpoint.days:
            self.merge(day)
        coverage = self.coverage()
        coverage.take_over(checkpoint.coverage)
        self.set_coverage(coverage)

    # ---- rows ------------------------------------------------------------------------------------

    def columns(
        self, section: str, since: date, until: date
    ) -> Iterator[tuple[str, list[int], list[int]]]:
        """Yield a section of each day in order: the day, its keys' numbers, and their values."""
        query = """
            SELECT day, columns FROM history_section WHERE section = ? AND day BETWEEN ? AND ?
            ORDER BY day, origin
        """
        for day, columns in self._execute(query, (section, since.isoformat(), until.isoformat())):
            yield day, *_COLUMNS.decode(columns)

    def last_key_number(self) -> int:
        return int(self._execute("SELECT max(number) FROM history_key").fetchone()[0] or 0)

    def keys(self, numbers: Iterable[int]) -> dict[int, str]:
        return dict(self._execute(_KEYS, (msgspec.json.encode(sorted(numbers)).decode(),)))

    def _read(self, key: DayKey) -> tuple[Day, dict[str, int]]:
        """Return a day, and the numbers of its keys."""
        day = Day(*key)
        known: dict[str, int] = {}
        query = "SELECT section, columns FROM history_section WHERE day = ? AND origin = ?"
        for section, columns in self._execute(query, (day.day.isoformat(), day.origin)).fetchall():
            numbers, values = _COLUMNS.decode(columns)
            texts = self.keys(numbers)
            if len(texts) != len(numbers):
                raise sqlite3.OperationalError("a day of the history lacks its keys")
            day.figures[section] = dict(zip(map(texts.__getitem__, numbers), values, strict=True))
            known.update(zip(texts.values(), texts, strict=True))
        return day, known

    def _write(self, day: Day, numbers: dict[str, int]) -> None:
        name = day.day.isoformat()
        for section, values in day.figures.items():
            for key in values:
                if key not in numbers:
                    (numbers[key],) = self._execute(_ADD_KEY, (key, name)).fetchone()
            columns = msgpack.encode(([numbers[key] for key in values], list(values.values())))
            row = section, name, day.origin, columns
            self._execute("INSERT OR REPLACE INTO history_section VALUES (?, ?, ?, ?)", row)
        self._execute(
            "INSERT OR REPLACE INTO history_day VALUES (?, ?, ?, ?)",
            (name, day.origin, *day.weight),
        )
