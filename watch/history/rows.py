"""Sums the section `MESSAGES` into rows, grouped by any of a query's keys.

A month of 3 000 clients has 270 000 keys, and to fetch and split them is most of a report's work.
So `Messages.feed` reads each key once, for all the sums that a query asks for.
"""

from collections import defaultdict
from collections.abc import Iterator, Sequence
from datetime import date
from functools import cached_property
from itertools import chain
from sys import intern
from typing import Final, Protocol

from watch.history import days
from watch.history.api import GroupCounts, GroupKey, VhostUse
from watch.history.counting import ANSWERED, DUPLICATE
from watch.history.reading import Reading, check_size
from watch.history.selection import Selection

_Key = tuple[str, ...]
_Columns = tuple[Sequence[int], Sequence[int]]
"""The numbers of some keys, and their values."""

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
_DELIVERED: Final = "delivered", ANSWERED
"""How the outcomes of delivered messages and answers begin."""
_COUNTS: Final = GroupCounts.__struct_fields__[1:]
_COLUMNS: Final = {name: column for column, name in enumerate(_COUNTS)} | {
    ANSWERED: _COUNTS.index("delivered"),
    ANSWERED + DUPLICATE: _COUNTS.index("duplicates"),
    "delivered" + DUPLICATE: _COUNTS.index("duplicates"),
}
"""The count of each outcome. A later release may have shared a day with further outcomes."""


class Sum(Protocol):
    def add(
        self, number: int, parts: list[str], count: int, is_sent: bool, is_received: bool
    ) -> None:
        """Add the messages of one key. The flags say whether a selected client sent or got them."""


class Messages:
    """The messages of a reading. The journal's keys are numbered after the stored ones."""

    def __init__(self, reading: Reading, selection: Selection) -> None:
        self._reading = reading
        self._selection = selection

    @cached_property
    def _totals(self) -> list[int]:
        return self._reading.totals(days.MESSAGES)

    @cached_property
    def _unfolded(self) -> dict[int, tuple[date, str, int]]:
        return dict(enumerate(self._reading.unfolded_items(days.MESSAGES), len(self._totals)))

    @property
    def key_count(self) -> int:
        """No key has this number, or a higher one."""
        return len(self._totals) + len(self._unfolded)

    def feed(self, sums: Sequence[Sum]) -> None:
        """Add each key with a selected client to all `sums`. Raises TooLarge."""
        selection = self._selection
        is_sent = is_received = True
        unfolded = ((number, key, count) for number, (_, key, count) in self._unfolded.items())
        for number, key, count in chain(self._reading.stored_items(self._totals), unfolded):
            parts = key.split(days.SEPARATOR)
            if len(parts) <= _VENDOR:
                parts += map(selection.first_vendor, (parts[_CLIENT], parts[_READER]))
            if not selection.is_everybody:
                is_sent = selection.has(parts[_CLIENT], parts[_VENDOR])
                is_received = selection.has(parts[_READER], parts[_READERS_VENDOR])
            if is_sent or is_received:
                for each in sums:
                    each.add(number, parts, count, is_sent, is_received)

    def by_day(self) -> Iterator[tuple[date, list[_Columns]]]:
        """Yield the messages of each day of the period that has any, in order."""
        reading = self._reading
        unfolded = defaultdict[date, dict[int, int]](dict)
        for number, (day, _, count) in self._unfolded.items():
            unfolded[day][number] = count
        for day in sorted(reading.days_with(days.MESSAGES)):
            if reading.since <= day <= reading.until:
                stored = reading.history.columns(days.MESSAGES, day, day)
                columns: list[_Columns] = [(numbers, values) for _, numbers, values in stored]
                yield day, [*columns, ([*unfolded[day]], [*unfolded[day].values()])]


class Deliveries:
    """The deliveries from and to each selected client, without answers."""

    def __init__(self) -> None:
        self.sent = defaultdict[str, int](int)
        self.received = defaultdict[str, int](int)

    def add(
        self, number: int, parts: list[str], count: int, is_sent: bool, is_received: bool
    ) -> None:
        if parts[_OUTCOME].startswith("delivered"):
            if is_sent:
                self.sent[parts[_CLIENT]] += count
            if is_received:
                self.received[parts[_READER]] += count


class VhostUses:
    """What each selected client sent and was delivered on each vhost."""

    def __init__(self) -> None:
        self._sent = defaultdict[tuple[str, str, str, str], int](int)
        self._received = defaultdict[tuple[str, str, str, str], int](int)

    def add(
        self, number: int, parts: list[str], count: int, is_sent: bool, is_received: bool
    ) -> None:
        client, _, reader, _, model, pack, readers_pack, outcome = parts[:_VENDOR]
        vhost, readers_vhost, delivered_as = parts[_WHERE : _WHERE + 3] or ("", "", "")
        is_delivered = outcome.startswith(_DELIVERED)
        if is_sent and (is_delivered or outcome == "refused"):
            self._sent[client, vhost, pack, model] += count
            check_size(len(self._sent))
        if is_received and is_delivered:
            for each in delivered_as.split() or (model,):
                self._received[reader, readers_vhost, readers_pack, each] += count
            check_size(len(self._received))

    def rows(self) -> list[VhostUse]:
        sent, received = self._sent, self._received
        keys = sorted(sent | received)
        return [VhostUse(*key, sent.get(key, 0), received.get(key, 0)) for key in keys]


class Groups:
    """The messages that the selected clients sent or received, grouped `by` some keys."""

    def __init__(
        self, messages: Messages, by: Sequence[GroupKey], *, only_sent: bool = False
    ) -> None:
        self._messages = messages
        self._by = by
        self._only_sent = only_sent
        self._places = [_PLACES[name] for name in by if name != "day"]
        self._groups: dict[_Key, int] = {}
        """Where each group's counts begin in `_counts`."""
        self._counts: list[int] = []
        """The whole period's counts of each group in turn."""
        self._cells = [-1] * messages.key_count if "day" in by else []
        """Where the key with each number counts in such a list, or -1 if it does not."""

    def add(
        self, number: int, parts: list[str], count: int, is_sent: bool, is_received: bool
    ) -> None:
        column = _COLUMNS.get(parts[_OUTCOME])
        if column is None or (self._only_sent and not is_sent):
            return
        key = tuple([parts[place] for place in self._places])
        start = self._groups.get(key)
        if start is None:
            start = self._groups[tuple(map(intern, key))] = len(self._counts)
            self._counts += [0] * len(_COUNTS)
            check_size(len(self._groups))
        self._counts[start + column] += count
        if self._cells:
            self._cells[number] = start + column

    def rows(self) -> list[GroupCounts]:
        """Return the groups that have messages, sorted. Raises TooLarge."""
        rows = []
        for row in self._daily_rows() if "day" in self._by else self._rows_of(self._counts):
            rows.append(row)
            check_size(len(rows))
        rows.sort(key=lambda row: row.key)
        return rows

    def _daily_rows(self) -> Iterator[GroupCounts]:
        place = self._by.index("day")
        cells = self._cells
        for day, columns in self._messages.by_day():
            counts = [0] * (len(self._counts) + 1)  # the last takes what does not count
            for numbers, values in columns:
                for number, value in zip(numbers, values, strict=True):
                    counts[cells[number]] += value
            name = day.isoformat()
            for row in self._rows_of(counts):
                row.key = *row.key[:place], name, *row.key[place:]
                yield row

    def _rows_of(self, counts: list[int]) -> Iterator[GroupCounts]:
        for key, start in self._groups.items():
            own = counts[start : start + len(_COUNTS)]
            if any(own):
                row = GroupCounts(key, *own)
                row.delivered += row.duplicates
                yield row
