"""Stores the history in the watch's file.

New figures are appended to a journal, in the transaction that stores their events: one row, however
many keys they have. `fold` adds the journal to the days. A day holds numbers in place of its keys,
so that a year is small and quick to sum, and a fold reads only the keys that the journal has.
"""

import sqlite3
from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator, Mapping
from contextlib import contextmanager
from datetime import date
from itertools import batched
from math import inf
from typing import Final

import msgspec
from msgspec import msgpack

from storage.database import transaction
from watch.history import days
from watch.history.api import VendorChange
from watch.history.calendar import day_of, end_of, first_kept_day, start_of
from watch.history.coverage import SKEW_SECONDS, HistoryCoverage
from watch.history.days import Additions, Day, Figures, Weight
from watch.history.periods import Periods, between, within

DayKey = tuple[date, int]
"""A day, and the origin of its broker."""
VendorChanges = dict[str, list[VendorChange]]
"""The changes of each client, in order."""

JOURNAL_MAX_BYTES: Final = 2 * 1024**2
"""A longer journal is folded. Each answer reads the whole journal, and each fold writes a day."""
DAYS_AT_ONCE: Final = 10
"""The most days that one transaction deletes, which bounds the write-ahead log."""
_KEYS_AT_ONCE: Final = 5000
_USED_KEYS: Final = "used_keys"
"""The section that counts each client's keys for `days.within_bound`. No copy has it."""
_COLUMNS: Final = msgpack.Decoder(tuple[list[int], list[int]])
_JOURNAL: Final = msgpack.Decoder(dict[date, Figures])
_KEYS: Final = "SELECT history_key.key FROM json_each(?) CROSS JOIN history_key ON number = value"
_NUMBERS: Final = (
    "SELECT value, number FROM json_each(?) CROSS JOIN history_key ON history_key.key = value"
)
_ADD_KEY: Final = """
INSERT INTO history_key (key, last_day) VALUES (?, ?)
ON CONFLICT DO UPDATE SET last_day = max(last_day, excluded.last_day) RETURNING number
"""


class History:
    """Reads and writes the history, on a connection to the watch's file.

    Call the writing methods inside a transaction. All methods can raise sqlite3.Error.
    """

    def __init__(self, database: sqlite3.Connection) -> None:
        self.database = database
        self._execute = database.execute

    def coverage(self) -> HistoryCoverage:
        (json,) = self._execute("SELECT json FROM history_coverage").fetchone() or (b"",)
        return msgspec.json.decode(json, type=HistoryCoverage)

    @contextmanager
    def changed_coverage(self) -> Iterator[HistoryCoverage]:
        """Yield the coverage, and store it as the block leaves it, in one transaction."""
        with transaction(self.database):
            yield (coverage := self.coverage())
            self._execute("UPDATE history_coverage SET json = ?", (msgspec.json.encode(coverage),))

    def append(self, additions: Additions, origin: int) -> None:
        if additions:
            row = origin, msgpack.encode(dict(additions))
            self._execute("INSERT INTO history_journal VALUES (?, ?)", row)

    def journal(self) -> dict[DayKey, Figures]:
        """Return the figures that are not yet in their days."""
        sums = defaultdict[DayKey, Figures](dict)
        for origin, additions in self._execute("SELECT * FROM history_journal"):
            for day, figures in _JOURNAL.decode(additions).items():
                days.add(sums[day, origin], figures)
        return sums

    def fold(self) -> None:
        for key, more in self.journal().items():
            used = Counter(self._section(key, _USED_KEYS))
            for section, new in more.items():
                self._add_to_section(key, section, new, used)
            self._write_section(key, _USED_KEYS, used)
            self._weigh(key)
        self._execute("DELETE FROM history_journal")

    def settle(self, origin: int, since: float = -inf, until: float = inf) -> None:
        """Move the waiting periods between two times into their days, and fold the journal."""
        with self.changed_coverage() as coverage:
            self.append(coverage.settle(since, until), origin)
        self.fold()

    def trim(self, sure_at: float, origin: int) -> None:
        """Do what is due at an epoch time that has surely passed: settle, fold and delete."""
        with self.changed_coverage() as coverage:
            coverage.forget_old_workers(sure_at)
        has_passed = coverage.settled_until < min(sure_at, coverage.known_at)
        query = "SELECT total(length(additions)) FROM history_journal"
        if has_passed and coverage.doubted_seconds is None:
            self.settle(origin, until=sure_at)
        elif self._execute(query).fetchone()[0] > JOURNAL_MAX_BYTES:
            self.fold()
        oldest = (
            "SELECT max(day) FROM (SELECT day FROM history_day WHERE day < ? ORDER BY 1 LIMIT ?)"
        )
        last = self._execute(oldest, (first_kept_day(sure_at).isoformat(), DAYS_AT_ONCE)).fetchone()
        if last[0]:
            self._execute("DELETE FROM history_day WHERE day <= ?", last)
            self._execute("DELETE FROM history_section WHERE day <= ?", last)
            self._execute("DELETE FROM history_key WHERE last_day <= ?", last)

    def vendor_changes(self, journal: Mapping[DayKey, Figures] | None = None) -> VendorChanges:
        """Return all recorded vendors. Pass the `journal` if it has been read already."""
        sections = [each for _, each in self.section_by_day(days.VENDORS, date.min, date.max)]
        unfolded = self.journal() if journal is None else journal
        sections += (figures.get(days.VENDORS, {}) for figures in unfolded.values())
        parts = {tuple(key.split(days.SEPARATOR)) for section in sections for key in section}
        changes = defaultdict[str, list[VendorChange]](list)
        for since_ms, client, vendor in sorted((int(ms), who, name) for who, name, ms in parts):
            changes[client].append(VendorChange(client, since_ms / 1000, vendor))
        return dict(changes)

    def lost_periods(self, since: float, until: float) -> Periods:
        """Return the missing periods between two times."""
        coverage = self.coverage()
        unsettled = coverage.unsettled()

        def periods(section: str) -> Periods:
            stored = self.section_by_day(section, day_of(since), day_of(until))
            found = [period for _, values in stored for period in days.periods_in(values)]
            return found + unsettled.get(section, [])

        counted = periods(days.COUNTED) + periods(days.OLDER_COUNTED)
        gaps = between(counted, -inf, inf)[1:-1]
        if coverage.has_exact_ends:
            gaps += between(counted, since + SKEW_SECONDS, until - SKEW_SECONDS)
        return within(gaps + periods(days.UNSENT), since, until)

    # ---- copies ----------------------------------------------------------------------------------

    def weights(self) -> dict[DayKey, Weight]:
        """Return the weight of each stored day, without the journal and the waiting periods."""
        return {
            (date.fromisoformat(day), origin): (messages, seen_seconds)
            for day, origin, messages, seen_seconds in self._execute("SELECT * FROM history_day")
        }

    def day(self, key: DayKey) -> Day:
        """Return a stored day, without the journal and the waiting periods."""
        query = "SELECT section FROM history_section WHERE day = ? AND origin = ? AND section != ?"
        sections = self._execute(query, (*_row_of(key), _USED_KEYS)).fetchall()
        return Day(*key, {section: self._section(key, section) for (section,) in sections})

    def open_days(self, origin: int) -> dict[DayKey, Figures]:
        """Return what `day` lacks: the journal, and the waiting periods of the present broker."""
        additions = Additions()
        for section, periods in self.coverage().unsettled().items():
            for period in periods:
                additions.add_period(section, *period)
        found = self.journal()
        for day, figures in additions.items():
            days.add(found[day, origin], figures)
        return dict(found)

    def merge(self, other: Day, origin: int) -> None:
        """Take what another copy of a day knows. It must cover no event that is yet to be read.

        `origin` is that of the present broker.
        """
        if other.origin == origin:  # the waiting periods must share the fate of their counts
            self.settle(origin, start_of(other.day), end_of(other.day))
        else:
            self.fold()
        key = other.day, other.origin
        for section, values in days.merge(self.day(key).figures, other.figures).items():
            self._write_section(key, section, values)
        self._weigh(key)

    # ---- rows ------------------------------------------------------------------------------------

    def columns(
        self, section: str, since: date, until: date
    ) -> Iterator[tuple[date, list[int], list[int]]]:
        """Yield a section of each stored day in order: the day, its keys' numbers, their values."""
        query = """
            SELECT day, columns FROM history_section WHERE section = ? AND day BETWEEN ? AND ?
            ORDER BY day, origin
        """
        for day, columns in self._execute(query, (section, since.isoformat(), until.isoformat())):
            yield date.fromisoformat(day), *_COLUMNS.decode(columns)

    def section_by_day(
        self, section: str, since: date, until: date
    ) -> Iterator[tuple[date, dict[str, int]]]:
        """Yield a small section of each stored day in order, with its keys."""
        for day, numbers, values in self.columns(section, since, until):
            yield day, dict(zip(self.keys(numbers), values, strict=True))

    def days_with(self, section: str) -> set[date]:
        rows = self._execute("SELECT day FROM history_section WHERE section = ?", (section,))
        return {date.fromisoformat(day) for (day,) in rows}

    def last_key_number(self) -> int:
        return int(self._execute("SELECT max(number) FROM history_key").fetchone()[0] or 0)

    def keys(self, numbers: Iterable[int]) -> Iterator[str]:
        """Yield the key of each number. Only a few are in memory at a time."""
        for some in batched(numbers, _KEYS_AT_ONCE, strict=False):
            rows = self._execute(_KEYS, (msgspec.json.encode(some).decode(),)).fetchall()
            if len(rows) != len(some):
                raise sqlite3.OperationalError("a day of the history lacks its keys")
            yield from (key for (key,) in rows)

    def _numbered(self, key: DayKey, section: str) -> tuple[list[int], list[int]]:
        query = "SELECT columns FROM history_section WHERE section = ? AND day = ? AND origin = ?"
        row = self._execute(query, (section, *_row_of(key))).fetchone()
        return _COLUMNS.decode(row[0]) if row else ([], [])

    def _section(self, key: DayKey, section: str) -> dict[str, int]:
        numbers, values = self._numbered(key, section)
        return dict(zip(self.keys(numbers), values, strict=True))

    def _add_to_section(
        self, key: DayKey, section: str, new: dict[str, int], used: Counter[str]
    ) -> None:
        values = dict(zip(*self._numbered(key, section), strict=True))
        known = dict(self._execute(_NUMBERS, (msgspec.json.encode(list(new)).decode(),)))
        operation = days.operation_of(section)
        for text, value in new.items():
            number = known.get(text)
            if number is None or number not in values:
                number = self._number_of(days.within_bound(section, text, used), key[0])
            values[number] = operation(values[number], value) if number in values else value
        self._write_columns(key, section, list(values), list(values.values()))

    def _write_section(self, key: DayKey, section: str, values: dict[str, int]) -> None:
        numbers = [self._number_of(text, key[0]) for text in values]
        self._write_columns(key, section, numbers, list(values.values()))

    def _write_columns(
        self, key: DayKey, section: str, numbers: list[int], values: list[int]
    ) -> None:
        if numbers:
            row = section, *_row_of(key), msgpack.encode((numbers, values))
            self._execute("INSERT OR REPLACE INTO history_section VALUES (?, ?, ?, ?)", row)
        else:
            query = "DELETE FROM history_section WHERE section = ? AND day = ? AND origin = ?"
            self._execute(query, (section, *_row_of(key)))

    def _number_of(self, text: str, day: date) -> int:
        """Return the number of a key, which is kept at least as long as this day."""
        return int(self._execute(_ADD_KEY, (text, day.isoformat())).fetchone()[0])

    def _weigh(self, key: DayKey) -> None:
        messages = sum(self._numbered(key, days.MESSAGES)[1])
        seconds = days.known_seconds({name: self._section(key, name) for name in days.WEIGHED})
        row = *_row_of(key), messages, seconds
        self._execute("INSERT OR REPLACE INTO history_day VALUES (?, ?, ?, ?)", row)


def _row_of(key: DayKey) -> tuple[str, int]:
    day, origin = key
    return day.isoformat(), origin
