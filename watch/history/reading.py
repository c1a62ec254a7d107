"""Reads the sections of some days as one, with few of their keys in memory at a time."""

from collections import defaultdict
from collections.abc import Iterator
from copy import copy
from datetime import date
from itertools import compress, count
from operator import add

from watch.asking import TooLarge
from watch.history import days
from watch.history.api import ROWS_MAX
from watch.history.periods import Periods, union
from watch.history.tables import History


def check_size(rows: int) -> None:
    """Raise TooLarge for more than `ROWS_MAX` rows."""
    if rows > ROWS_MAX:
        raise TooLarge(f"the answer has more than {ROWS_MAX} rows")


class Reading:
    """The stored days and the journal, from `since` to `until`. Use it within one transaction."""

    def __init__(self, history: History, since: date, until: date) -> None:
        self.history = history
        self.since = since
        self.until = until
        self.journal = history.journal()

    def unfolded(self, section: str) -> Iterator[tuple[date, dict[str, int]]]:
        """Yield a section of each day that the journal has, also outside the period."""
        for (day, _), figures in self.journal.items():
            if section in figures:
                yield day, figures[section]

    def _unfolded_within(self, section: str) -> Iterator[tuple[date, dict[str, int]]]:
        return (each for each in self.unfolded(section) if self.since <= each[0] <= self.until)

    def totals(self, section: str) -> list[int]:
        """Return a section's value for the stored days together, at each key's number, or 0.

        Millions of values pass here for a year. A list is three times as fast as a dict.
        """
        totals = [0] * (self.history.last_key_number() + 1)
        operation = days.operation_of(section)
        for _, numbers, values in self.history.columns(section, self.since, self.until):
            if operation is add:
                for number, value in zip(numbers, values, strict=True):
                    totals[number] += value
            else:
                for number, value in zip(numbers, values, strict=True):
                    totals[number] = operation(totals[number] or value, value)
        return totals

    def stored_items(self, totals: list[int]) -> Iterator[tuple[int, str, int]]:
        """Yield the number, the key and the value of what `totals` has returned."""
        keys = self.history.keys(compress(count(), totals))
        return zip(compress(count(), totals), keys, filter(None, totals), strict=True)

    def unfolded_items(self, section: str) -> Iterator[tuple[date, str, int]]:
        """Yield the day, the key and the value of the period's figures in the journal."""
        for day, values in self._unfolded_within(section):
            yield from ((day, key, value) for key, value in values.items())

    def items(self, section: str, totals: list[int] | None = None) -> Iterator[tuple[str, int]]:
        """Yield a section's keys and values. A key may come again, with a part of its value."""
        for _, key, value in self.stored_items(totals or self.totals(section)):
            yield key, value
        for _, key, value in self.unfolded_items(section):
            yield key, value

    def sums(self, section: str) -> dict[tuple[str, ...], int]:
        """Return a section that has few keys, by their parts. Raises TooLarge."""
        operation = days.operation_of(section)
        sums: dict[tuple[str, ...], int] = {}
        for text, value in self.items(section):
            key = tuple(text.split(days.SEPARATOR))
            sums[key] = operation(sums[key], value) if key in sums else value
            check_size(len(sums))
        return sums

    def by_day(self, section: str) -> Iterator[tuple[date, dict[str, int]]]:
        """Yield a summed section of each day of the period in order, empty if the day has none."""
        unfolded = defaultdict[date, days.Figures](dict)
        for day, values in self._unfolded_within(section):
            days.add(unfolded[day], {section: values})
        keys: dict[int, str] = {}
        for day in map(date.fromordinal, range(self.since.toordinal(), self.until.toordinal() + 1)):
            for _, numbers, stored in self.history.columns(section, day, day):
                new = [number for number in numbers if number not in keys]
                keys.update(zip(new, self.history.keys(new), strict=True))
                values = dict(zip(map(keys.__getitem__, numbers), stored, strict=True))
                days.add(unfolded[day], {section: values})
            yield day, unfolded.pop(day, {}).get(section, {})

    def periods(self, section: str) -> Periods:
        """Return a section that maps starts to ends."""
        stored = self.history.section_by_day(section, self.since, self.until)
        sections = (values for _, values in (*stored, *self._unfolded_within(section)))
        return union(period for values in sections for period in days.periods_in(values))

    def days_with(self, section: str) -> set[date]:
        """Return the days that have a section, also outside the period."""
        return self.history.days_with(section) | {day for day, _ in self.unfolded(section)}

    def first_start(self, section: str) -> float | None:
        """Return the earliest start in a section of periods, also outside the period."""
        first_day = min(self.days_with(section), default=None)
        if first_day is None:
            return None
        return next((since for since, _ in self.of(first_day, first_day).periods(section)), None)

    def of(self, since: date, until: date) -> Reading:
        """Return a reading of other days."""
        other = copy(self)
        other.since, other.until = since, until
        return other
