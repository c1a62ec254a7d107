"""Sums the section `MESSAGES` into rows, grouped by any of a query's keys."""

from collections import Counter, defaultdict
from collections.abc import Callable, Iterator, Sequence
from datetime import date
from functools import cached_property
from sys import intern
from typing import Final

from watch.history import days
from watch.history.api import GroupCounts, GroupKey, VhostUse
from watch.history.counting import ANSWERED, DUPLICATE
from watch.history.reading import Reading, check_size
from watch.history.selection import Selection

_Key = tuple[str, ...]
_Test = Callable[[list[str]], bool]

_CLIENT, _READER, _OUTCOME, _VENDOR, _READERS_VENDOR = 0, 2, 7, 8, 9
_WHERE: Final = 10
"""The first part that the keys of older days lack: both vhosts, and the delivered models."""
_PLACES: Final = {
    "sender": 1,
    "recipient": 3,
    "model": 4,
    "version": 5,
    "recipient_version": 6,
    "vendor": _VENDOR,
}
"""Where a key of the section has each name."""
_COUNTS: Final = GroupCounts.__struct_fields__[1:]
_COLUMNS: Final = {name: column for column, name in enumerate(_COUNTS)} | {
    ANSWERED: _COUNTS.index("delivered"),
    ANSWERED + DUPLICATE: _COUNTS.index("duplicates"),
    "delivered" + DUPLICATE: _COUNTS.index("duplicates"),
}
"""The count of each outcome. A later release may have shared a day with further outcomes."""


class Messages:
    """The messages of a reading. The methods raise TooLarge."""

    def __init__(self, reading: Reading, selection: Selection) -> None:
        self._reading = reading
        self._selection = selection

    @cached_property
    def _totals(self) -> list[int]:
        return self._reading.totals(days.MESSAGES)

    def _parts(self, key: str) -> list[str]:
        parts = key.split(days.SEPARATOR)
        if len(parts) <= _VENDOR:
            parts += map(self._selection.first_vendor, (parts[_CLIENT], parts[_READER]))
        return parts

    def is_sent(self, parts: list[str]) -> bool:
        return self._selection.has(parts[_CLIENT], parts[_VENDOR])

    def is_received(self, parts: list[str]) -> bool:
        return self._selection.has(parts[_READER], parts[_READERS_VENDOR])

    def is_sent_or_received(self, parts: list[str]) -> bool:
        return self._selection.is_everybody or self.is_sent(parts) or self.is_received(parts)

    def deliveries(self) -> tuple[dict[str, int], dict[str, int]]:
        """Return the deliveries from and to each selected client, without answers."""
        sent = defaultdict[str, int](int)
        received = defaultdict[str, int](int)
        for key, count in self._reading.items(days.MESSAGES, self._totals):
            parts = self._parts(key)
            if parts[_OUTCOME].startswith("delivered"):
                if self.is_sent(parts):
                    sent[parts[_CLIENT]] += count
                if self.is_received(parts):
                    received[parts[_READER]] += count
        return sent, received

    def vhost_use(self) -> list[VhostUse]:
        """Return what each selected client sent and was delivered on each vhost."""
        sent = Counter[tuple[str, str, str, str]]()
        received = Counter[tuple[str, str, str, str]]()
        for key, count in self._reading.items(days.MESSAGES, self._totals):
            parts = self._parts(key)
            client, _, reader, _, model, pack, readers_pack, outcome = parts[:_VENDOR]
            vhost, readers_vhost, delivered_as = parts[_WHERE : _WHERE + 3] or ("", "", "")
            is_delivered = outcome.startswith(("delivered", ANSWERED))
            if (is_delivered or outcome == "refused") and self.is_sent(parts):
                sent[client, vhost, pack, model] += count
            if is_delivered and self.is_received(parts):
                for each in delivered_as.split() or [model]:
                    received[reader, readers_vhost, readers_pack, each] += count
            check_size(max(len(sent), len(received)))
        return [VhostUse(*key, sent[key], received[key]) for key in sorted({*sent, *received})]

    def rows(self, by: Sequence[GroupKey], passes: _Test) -> list[GroupCounts]:
        """Return the messages whose keys pass a test, grouped and sorted."""
        places = [_PLACES[name] for name in by if name != "day"]
        groups: dict[_Key, int] = {}

        def cell_of(key: str) -> int:
            """Return where a key counts in a list that has each group's counts in turn, or -1."""
            parts = self._parts(key)
            if parts[_OUTCOME] not in _COLUMNS or not passes(parts):
                return -1
            group = groups.setdefault(tuple(intern(parts[each]) for each in places), len(groups))
            check_size(len(groups))
            return group * len(_COUNTS) + _COLUMNS[parts[_OUTCOME]]

        cells = [-1] * len(self._totals)
        for number, key, _ in self._reading.stored_items(self._totals):
            cells[number] = cell_of(key)
        unfolded = defaultdict[date | None, list[tuple[int, int]]](list)
        for day, key, count in self._reading.unfolded_items(days.MESSAGES):
            unfolded[day if "day" in by else None].append((cell_of(key), count))

        rows: list[GroupCounts] = []
        for part in self._days() if "day" in by else [None]:
            counts = [0] * (len(groups) * len(_COUNTS) + 1)  # the last takes what does not pass
            for numbers, values in self._stored(part):
                for number, value in zip(numbers, values, strict=True):
                    counts[cells[number]] += value
            for cell, value in unfolded[part]:
                counts[cell] += value
            for row in _rows_of(groups, counts):
                if part:
                    place = by.index("day")
                    row.key = *row.key[:place], intern(part.isoformat()), *row.key[place:]
                rows.append(row)
                check_size(len(rows))
        rows.sort(key=lambda row: row.key)
        return rows

    def _days(self) -> list[date | None]:
        reading = self._reading
        found = reading.days_with(days.MESSAGES)
        return [day for day in sorted(found) if reading.since <= day <= reading.until]

    def _stored(self, day: date | None) -> Iterator[tuple[Sequence[int], Sequence[int]]]:
        """Yield the numbers of keys and their values, of one day or else of the whole period."""
        if day is None:
            yield range(len(self._totals)), self._totals
        else:
            columns = self._reading.history.columns(days.MESSAGES, day, day)
            yield from ((numbers, values) for _, numbers, values in columns)


def _rows_of(groups: dict[_Key, int], counts: list[int]) -> Iterator[GroupCounts]:
    for key, group in groups.items():
        own = counts[group * len(_COUNTS) : (group + 1) * len(_COUNTS)]
        if any(own):
            row = GroupCounts(key, *own)
            row.delivered += row.duplicates
            yield row
