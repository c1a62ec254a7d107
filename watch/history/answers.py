"""Sums the stored days of a period into the answer to a `HistoryQuery`."""

from collections import Counter, defaultdict
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from datetime import date
from functools import cached_property
from itertools import accumulate, compress
from operator import add, attrgetter, itemgetter
from typing import Final

from router.core.directory.version import Content
from watch.history import days
from watch.history.api import (
    ClientHistory,
    Counts,
    ErrorCount,
    GroupKey,
    HistoryAnswer,
    HistoryQuery,
    LostField,
    PastOutage,
    Period,
    Times,
    VersionUse,
)
from watch.history.calendar import end_of, start_of, union
from watch.history.counting import ANSWERED, DUPLICATE
from watch.history.days import BUCKET_SECONDS, SEPARATOR
from watch.history.tables import History

LAG_SECONDS: Final = 30.0
"""The last seconds before now are not missing: the watch's next round will have seen them."""

_Key = tuple[str, ...]
_OUTCOMES: Final = ("delivered", "refused", "expired", "rejected", "parked")
_PLACES: Final = {
    "vendor": 0,
    "sender": 1,
    "recipient": 3,
    "model": 4,
    "version": 5,
    "recipient_version": 6,
}
"""Where a key of the section `MESSAGES` has each name. A vendor is found by its client."""
_OUTCOME: Final = 7
_UNNUMBERED: Final = 0
"""Stands for the number of a key in the journal. No stored key has it."""


def answer(history: History, query: HistoryQuery, content: Content, now: float) -> HistoryAnswer:
    """Return the figures that a query asks for. Call this in a transaction, for a single view."""
    period = _Period(history, query, content)
    found = HistoryAnswer(missing=period.missing(now))
    if "rows" in query.topics:
        found.rows = period.rows(query.by)
    if "days" in query.topics:
        found.days = period.rows(("day",))
    if "lost_fields" in query.topics:
        found.lost_fields = period.lost_fields()
    if "clients" in query.topics:
        found.clients, found.to_inbox, found.to_acknowledgement = period.clients()
    if "outages" in query.topics:
        found.outages = period.outages()
    if "errors" in query.topics:
        found.errors = period.errors()
    if "versions" in query.topics:
        found.versions = period.versions()
    return found


class _Period:
    """The days of a query, as far as they are about the clients that it selects."""

    def __init__(self, history: History, query: HistoryQuery, content: Content) -> None:
        self._history = history
        self._query = query
        self._vendors = {client.id: client.editor for client in content.clients}
        self._contacts = {client.id: (client.phone, client.email) for client in content.clients}
        self._journal = history.journal()

    def _selects(self, client: str) -> bool:
        query = self._query
        is_named = not query.clients or client in query.clients
        return is_named and (not query.vendor or self._vendors.get(client) == query.vendor)

    def _unfolded(self, section: str, since: date) -> Iterator[tuple[str, _Key, int]]:
        """Yield the day, the key and the value of a section's figures in the journal."""
        for (day, _), figures in self._journal.items():
            if since <= day <= self._query.until:
                for key, value in figures.get(section, {}).items():
                    yield day.isoformat(), tuple(key.split(SEPARATOR)), value

    def _stored(self, section: str, since: date) -> dict[int, int]:
        """Return a section's values in the stored days, by the numbers of their keys."""
        columns = self._history.columns(section, since, self._query.until)
        operation = days.operation_of(section)
        if operation is add:
            # Millions of values pass here for a year. A list is three times as fast as a dict.
            totals = [0] * (self._history.last_key_number() + 1)
            for _, numbers, values in columns:
                for number, value in zip(numbers, values, strict=True):
                    totals[number] += value
            return dict(compress(enumerate(totals), totals))
        # The other values are times of their day, so the first or the last day has the extreme.
        found: dict[int, int] = {}
        for _, numbers, values in reversed(list(columns)) if operation is min else columns:
            found.update(zip(numbers, values, strict=True))
        return found

    def _keys(self, numbers: Iterable[int]) -> dict[int, _Key]:
        texts = self._history.keys(numbers)
        return {number: tuple(text.split(SEPARATOR)) for number, text in texts.items()}

    def _sums(self, section: str, since: date | None = None) -> dict[_Key, int]:
        """Return a section's figures for the whole period, or from another first day on."""
        since = since or self._query.since
        stored = self._stored(section, since)
        sums = {key: stored[number] for number, key in self._keys(stored).items()}
        operation = days.operation_of(section)
        for _, key, value in self._unfolded(section, since):
            sums[key] = operation(sums[key], value) if key in sums else value
        return sums

    def _of_clients(self, section: str, since: date | None = None) -> dict[_Key, int]:
        sums = self._sums(section, since)
        selected = set(filter(self._selects, {key[0] for key in sums}))
        return {key: value for key, value in sums.items() if key[0] in selected}

    @cached_property
    def _messages(self) -> list[tuple[int, _Key, int]]:
        """The number, the key and the count of what the selected clients sent or were sent."""
        stored = self._stored(days.MESSAGES, self._query.since)
        found = [(number, key, stored[number]) for number, key in self._keys(stored).items()]
        unfolded = self._unfolded(days.MESSAGES, self._query.since)
        found += [(_UNNUMBERED, key, count) for _, key, count in unfolded]
        if self._query.clients or self._query.vendor:
            return [each for each in found if self._is_selected_pair(each[1])]
        return found

    def _is_selected_pair(self, key: _Key) -> bool:
        return self._selects(key[0]) or self._selects(key[2])

    def missing(self, now: float) -> list[Period]:
        since = start_of(self._query.since)
        until = min(end_of(self._query.until), now)
        gaps = self._periods(days.UNSENT)
        if doubted := self._history.coverage().in_doubt_since():
            gaps.append((max(since, doubted), until))
        seen = self._periods(days.SEEN)
        for start, end in seen:
            gaps.append((since, min(start, until)))
            since = end
        if not seen or now - since > LAG_SECONDS:
            gaps.append((since, until))
        return [Period(*gap) for gap in union(gaps)]

    def _periods(self, section: str) -> list[tuple[float, float]]:
        return union((int(start), end) for (start,), end in self._sums(section).items())

    # ---- messages --------------------------------------------------------------------------------

    def rows(self, by: Sequence[GroupKey]) -> list[Counts]:
        # A cell has the names that the rows need, and then the outcome.
        cell_of = itemgetter(*(_PLACES[name] for name in by if name != "day"), _OUTCOME, _OUTCOME)
        if "day" in by:
            totals = self._totals_by_day(cell_of)
        else:
            totals = {"": defaultdict(int)}
            for _, key, count in self._messages:
                totals[""][cell_of(key)] += count
        rows: dict[_Key, Counts] = {}
        for day, counts in totals.items():
            for cell, count in counts.items():
                names = list(cell[:-2])
                for place, name in enumerate(by):
                    if name == "day":
                        names.insert(place, day)
                    elif name == "vendor":
                        names[place] = self._vendors.get(names[place], "")
                key = tuple(names)
                _count(rows.get(key) or rows.setdefault(key, Counts(key)), cell[-1], count)
        return [rows[key] for key in sorted(rows)]

    def _totals_by_day(self, cell_of: Callable[[_Key], _Key]) -> dict[str, dict[_Key, int]]:
        query = self._query
        cells: dict[_Key, int] = {}
        # The last place takes the keys that are not selected.
        places = [-1] * (self._history.last_key_number() + 1)
        for number, key, _ in self._messages:
            places[number] = cells.setdefault(cell_of(key), len(cells))
        totals = defaultdict[str, dict[_Key, int]](lambda: defaultdict(int))
        for day, numbers, values in self._history.columns(days.MESSAGES, query.since, query.until):
            counts = [0] * (len(cells) + 1)
            for number, value in zip(numbers, values, strict=True):
                counts[places[number]] += value
            for cell, count in compress(zip(cells, counts, strict=False), counts):
                totals[day][cell] += count
        for day, key, count in self._unfolded(days.MESSAGES, query.since):
            if self._is_selected_pair(key):
                totals[day][cell_of(key)] += count
        return totals

    def lost_fields(self) -> list[LostField]:
        counts = Counter[tuple[str, str, str, str]]()
        for key, count in self._sums(days.LOST_FIELDS).items():
            client, reader, model, pack, readers_pack, field = key
            if self._selects(client) or self._selects(reader):
                counts[model, pack, readers_pack, field] += count
        return [LostField(*key, count) for key, count in counts.most_common()]

    # ---- clients ---------------------------------------------------------------------------------

    def clients(self) -> tuple[list[ClientHistory], Times, Times]:
        """Return each client's figures, and both times for all clients together."""
        sent = defaultdict[str, int](int)
        received = defaultdict[str, int](int)
        for _, key, count in self._messages:
            if key[_OUTCOME].startswith("delivered"):
                sent[key[0]] += count
                received[key[2]] += count
        to_inbox, all_to_inbox = self._times(days.TO_INBOX)
        to_answer, all_to_answer = self._times(days.TO_ACKNOWLEDGEMENT)
        presence = self._sums(days.PRESENCE)
        shown = self._sums(days.CERTIFICATES, date.min)
        ends = {client: float(end) for client, end in sorted(shown, key=shown.__getitem__)}
        ids = {*self._vendors, *sent, *received, *(client for client, _ in presence)}
        clients = [
            ClientHistory(
                client,
                self._vendors.get(client, ""),
                sent[client],
                received[client],
                to_inbox.get(client, Times()),
                to_answer.get(client, Times()),
                presence.get((client, "connected"), 0) / 1000,
                presence.get((client, "observed"), 0) / 1000,
                ends.get(client),
                *self._contacts.get(client, ()),
            )
            for client in sorted(filter(self._selects, ids))
        ]
        return clients, all_to_inbox, all_to_answer

    def _times(self, section: str) -> tuple[dict[str, Times], Times]:
        of_client = defaultdict[str, dict[int, int]](dict)
        of_all = defaultdict[int, int](int)
        for (client, bucket), count in self._of_clients(section).items():
            of_client[client][int(bucket)] = count
            of_all[int(bucket)] += count
        return {client: _times(each) for client, each in of_client.items()}, _times(of_all)

    def outages(self) -> list[PastOutage]:
        periods = defaultdict[tuple[str, str], list[tuple[float, float]]](list)
        for (client, kind, start), end in self._of_clients(days.OUTAGES).items():
            periods[client, kind].append((int(start), end))
        found = (PastOutage(*key, *each) for key in periods for each in union(periods[key]))
        return sorted(found, key=attrgetter("since", "client"))

    def errors(self) -> list[ErrorCount]:
        first, last = self._sums(days.FIRST_ERROR), self._sums(days.LAST_ERROR)
        found = []
        for key, count in sorted(self._of_clients(days.ERRORS).items()):
            client, model, pack, code, field, rule = key
            vendor = self._vendors.get(client, "")
            times = first[key] / 1000, last[key] / 1000
            found.append(
                ErrorCount(client, vendor, model, pack, int(code), field, rule, count, *times)
            )
        return sorted(found, key=lambda each: -each.count)

    def versions(self) -> list[VersionUse]:
        last = {key: ms / 1000 for key, ms in self._of_clients(days.LAST_USE).items()}
        return [
            VersionUse(
                pack, client, last.get((client, pack, "sent")), last.get((client, pack, "received"))
            )
            for pack, client in sorted({(pack, client) for client, pack, _ in last})
        ]


def _count(row: Counts, outcome: str, count: int) -> None:
    if outcome.endswith(DUPLICATE):
        row.duplicates += count
    name = outcome.removesuffix(DUPLICATE).replace(ANSWERED, "delivered")
    if name in _OUTCOMES:  # a later release may have shared a day with further outcomes
        setattr(row, name, getattr(row, name) + count)


def _times(buckets: Mapping[int, int]) -> Times:
    ordered = sorted(buckets)
    ranks = list(zip(ordered, accumulate(map(buckets.__getitem__, ordered)), strict=True))
    total = sum(buckets.values())

    def percentile(percent: int) -> float | None:
        reached = (bucket for bucket, rank in ranks if 100 * rank >= percent * total)
        return next((BUCKET_SECONDS[bucket] for bucket in reached), None)

    return Times(total, percentile(50), percentile(95), percentile(99))
