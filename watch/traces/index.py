"""The watch's searchable index: the events of all messages of the last `watch.trace_days`.

Each event is stored once, under the next number. New events wait as plain log lines until there are
enough for a compressed pack (`watch.traces.packs`). A search reads all that wait, and of the packs
only the blocks that may match.

Positions go after a day. If the file is full, a client that fills much of it loses its oldest
events first. Whatever else is missing is in `coverage`, so no search takes it for never sent.
"""

import sqlite3
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import contextmanager
from itertools import chain, islice, product, starmap
from math import inf
from operator import attrgetter
from typing import Any, Final

import msgspec

from router.core.directory.version import Content
from router.observe.events import Action, MessageEvent, decode_events
from storage.database import transaction
from watch.api import MOST_EVENTS, Coverage, Events, Gap, IndexedEvent, Query
from watch.traces import event_rows
from watch.traces.filters import event_test, period_of
from watch.traces.gaps import Gaps
from watch.traces.packs import (
    CASE_END_LENGTH,
    ID_FIELDS,
    POSITION_USE_CASES,
    POSITIONS,
    Condition,
    Numbered,
    Packs,
    any_of,
)
from watch.traces.parties import PARTIES, like_pattern, listed_ids, named_partners, party_test
from watch.traces.terms import Kind

DAY_SECONDS: Final = 86_400.0
BYTES_MAX: Final = 6 * 1024**3
"""The size limit of the file."""
CLIENT_SHARE: Final = 0.25
"""The share of a full file that one client's events may take."""
PACK_EVENTS: Final = 4096
PACK_SECONDS: Final = 3600.0
"""Events wait no longer for a pack, because only packs are deleted when their time has come."""
PACKS_AT_ONCE: Final = 8
"""How many packs go in one step when the file is full."""
MOST_PARTIES: Final = 2000
"""A name that means more parties than this is not looked up in the index: most blocks have one."""
GAP_MARGIN_SECONDS: Final = 60.0
"""Lost events of one worker may be older than the last stored event, which is another worker's."""

_KIND_OF_FIELD: Final = {"sender": Kind.SENDER, "client": Kind.SENDER, "recipient": Kind.RECIPIENT}
_main_ids: Final = attrgetter(*ID_FIELDS)
_encode_lines: Final = msgspec.json.Encoder().encode_lines


class Index:
    """Stores and searches events, on the connection and in the thread of a `Store`.

    Call the writing methods inside a transaction. All times are epoch seconds.
    """

    def __init__(
        self,
        database: sqlite3.Connection,
        lost_periods: Callable[[float, float], Iterable[tuple[float, float]]],
    ) -> None:
        """`lost_periods` gives the times between two others whose events never reached a watch."""
        self._lost_periods = lost_periods
        self._database = database
        self._packs = Packs(database)
        self._gaps = Gaps(database)

    @property
    def numbering(self) -> int:
        """What tells this file's event numbers from those of any other file, which may overlap."""
        return self._value("SELECT max(numbering) FROM newest") or 0

    @property
    def last(self) -> int:
        """The number of the newest event, even if that event has been dropped."""
        return self._value("SELECT max(number) FROM newest") or 0

    @property
    def oldest(self) -> int:
        """The number at which `following` starts: that of a day ago, or else the next number."""
        return self._value("SELECT max(followed_from) FROM newest") or self.last + 1

    def _value(self, query: str) -> Any:
        return self._database.execute(query).fetchone()[0]

    # ---- writing ---------------------------------------------------------------------------------

    def add(self, events: Sequence[MessageEvent], now: float) -> None:
        """Store events; the sequence must not be empty. Raises sqlite3.Error."""
        # A rebuilt file reads yesterday's events today, so date them by their own time.
        self._add(self.last + 1, min(now, events[-1].at.timestamp()), events)

    def convert_event_rows(self) -> None:
        """Take over the events of an earlier format, in steps that each survive a kill."""
        while self._value("SELECT min(number) FROM event"):
            with transaction(self._database):
                self._add(*event_rows.take_oldest(self._database, PACK_EVENTS))

    def _add(self, first: int, heard_at: float, events: Sequence[MessageEvent]) -> None:
        last = first + len(events) - 1
        self._database.execute(
            "INSERT INTO trace_batch VALUES (?, ?, ?)", (first, heard_at, _encode_lines(events))
        )
        self._database.execute(
            "UPDATE newest SET number = max(number, ?), heard_at = max(heard_at, ?)",
            (last, heard_at),
        )
        self._database.execute(
            """UPDATE newest SET followed_from = :first,
            covered_from = min(coalesce(covered_from, :at), :at) WHERE followed_from IS NULL""",
            {"first": first, "at": min(heard_at, events[0].at.timestamp())},
        )
        waits_from, waits_since = self._database.execute(
            "SELECT first_number, heard_at FROM trace_batch ORDER BY 1 LIMIT 1"
        ).fetchone()
        if last + 1 - waits_from >= PACK_EVENTS:
            self._pack(last)
        elif heard_at - waits_since > PACK_SECONDS:
            self._pack(first - 1)

    def _pack(self, last: int) -> None:
        """Turn the batches that wait, up to the number `last`, into a pack."""
        waiting = "FROM trace_batch WHERE first_number <= ?"
        rows = self._database.execute(f"SELECT * {waiting} ORDER BY 1", (last,)).fetchall()
        numbers, times, lines = zip(*rows, strict=True)
        self._packs.add(numbers[0], max(times), b"".join(lines))
        self._database.execute(f"DELETE {waiting}", (last,))

    def note_lost(self, until: float) -> None:
        """Record that events were lost between the last stored one and `until`."""
        if heard_at := self._value("SELECT heard_at FROM newest"):
            self._gaps.add(Gap(min(heard_at, until) - GAP_MARGIN_SECONDS, max(heard_at, until)))

    def note_left_out(self, events: Iterable[MessageEvent]) -> None:
        """Record that these events are not stored, because their clients are over the limit."""
        times: dict[str, list[float]] = {}
        for event in events:
            if event.action != Action.RECEIVED and event.use_case not in POSITION_USE_CASES:
                times.setdefault(event.client, []).append(event.at.timestamp())
        for client, own in times.items():
            self._gaps.add(Gap(min(own), max(own), client))

    def trim(self, now: float, days: int) -> None:
        """Drop the events beyond the limits of age and size. Raises sqlite3.Error."""
        waits_since = self._value("SELECT min(heard_at) FROM trace_batch")
        if waits_since is not None and now - waits_since > PACK_SECONDS:
            self._pack(self.last)
        yesterday = self._packs.end_before(now - DAY_SECONDS)
        self._packs.drop(yesterday, POSITIONS)
        self._database.execute(
            """UPDATE newest
            SET followed_from = max(followed_from, ?), covered_from = coalesce(covered_from, ?)""",
            (yesterday + 1, now),
        )
        kept_from = now - days * DAY_SECONDS
        self._drop(self._packs.end_before(kept_from), kept_from)
        while self._used_bytes() > BYTES_MAX and self._make_room():
            pass

    def _make_room(self) -> bool:
        """Drop a few old events, and return whether there were any."""
        client, client_bytes = self._packs.largest_shelf()
        if client_bytes > CLIENT_SHARE * BYTES_MAX:
            last, heard_at = self._packs.oldest(PACKS_AT_ONCE, client)
            self._packs.drop(last, client)
            self._gaps.add(Gap(self._value("SELECT covered_from FROM newest"), heard_at, client))
        else:
            last, heard_at = self._packs.oldest(PACKS_AT_ONCE)
            self._drop(last, heard_at)
        return last > 0

    def _drop(self, last: int, covered_from: float) -> None:
        self._packs.drop(last)
        self._gaps.drop_before(covered_from)
        self._database.execute(
            """UPDATE newest
            SET followed_from = max(followed_from, ?), covered_from = max(covered_from, ?)""",
            (last + 1, covered_from),
        )

    def _used_bytes(self) -> int:
        pages = self._value("PRAGMA page_count") - self._value("PRAGMA freelist_count")
        return int(pages * self._value("PRAGMA page_size"))

    # ---- reading ---------------------------------------------------------------------------------

    def coverage(self, now: float, is_up_to_date: bool) -> Coverage:
        """Return the period of which this file has the events."""
        since, heard_at = self._database.execute(
            "SELECT covered_from, heard_at FROM newest"
        ).fetchone()
        since = since or now
        until = now if is_up_to_date else max(since, heard_at)
        gaps = [*self._gaps.all(), *starmap(Gap, self._lost_periods(since, until))]
        return Coverage(since, until, is_up_to_date, sorted(gaps, key=attrgetter("since")))

    def find(self, ids: set[str], since: float = -inf) -> Events:
        """Return the last `MOST_EVENTS` events that have or reference any of `ids`, in order.

        Events before `since` may be left out.
        """

        def has_id(event: MessageEvent) -> bool:
            # `event.ids` builds a set, which costs as much as decoding the event.
            may_have = event.more_references or not ids.isdisjoint(_main_ids(event))
            return bool(may_have) and not ids.isdisjoint(event.ids)

        with self._snapshot():
            condition = any_of((Kind.ID, each) for each in ids)
            packed = self._packs.newest_first([condition], since, inf, self.last + 1)
            found = _first(chain(reversed(self._waiting()), packed), has_id, MOST_EVENTS)
            return Events(self.oldest, self.last, found[::-1], self.numbering)

    def newest(self, query: Query, now: float, content: Content | None = None) -> Events:
        """Return up to `query.most` events that match the query's filters, newest first.

        With the directory's `content`, the filters name parties as `party_test` says.
        """
        content = content or Content(())
        with self._snapshot():
            before = min(query.before, self.last + 1)
            conditions = self._conditions(query, content)
            packed = self._packs.newest_first(conditions, *period_of(query, now), before)
            events = (each for each in chain(reversed(self._waiting()), packed) if each[0] < before)
            found = _first(events, event_test(query, content, now), query.most)
            return Events(self.oldest, self.last, found, self.numbering)

    def following(self, after: int, most: int) -> Events:
        """Return up to `most` events after the number `after`, oldest first, from `oldest` on.

        If `after` is beyond the last number, it comes from another watch with a newer file. The
        result then starts at `oldest`.
        """
        with self._snapshot():
            oldest = self.oldest
            last = self.last
            if not oldest <= after <= last:
                after = oldest - 1
            events = chain(self._packs.oldest_first(after), self._waiting(after))
            later = (IndexedEvent(number, event) for number, event in events if number > after)
            found = list(islice(later, most))
            # If there are no events, let the caller continue from `last`. With its old number, its
            # next request would return at once too, instead of waiting.
            return Events(oldest, found[-1].number if found else last, found, self.numbering)

    def _waiting(self, after: int = 0) -> list[Numbered]:
        """Return the events that are in no pack yet: at least those after a number."""
        rows = self._database.execute(
            """SELECT first_number, lines FROM trace_batch WHERE first_number >= coalesce(
                (SELECT max(first_number) FROM trace_batch WHERE first_number <= ?), 0
            ) ORDER BY 1""",
            (after + 1,),
        )
        return [each for first, lines in rows for each in enumerate(decode_events(lines), first)]

    def _conditions(self, query: Query, content: Content) -> list[Condition]:
        """Return what an event must have if it is to pass the query's filters."""
        conditions = []
        if query.use_case:
            conditions.append(any_of([(Kind.USE_CASE, query.use_case)]))
        if query.outcome:
            conditions.append(any_of([(Kind.OUTCOME, query.outcome)]))
        if len(query.ending) >= CASE_END_LENGTH:
            case_end = query.ending[-CASE_END_LENGTH:]
            conditions.append(any_of([(Kind.CASE_END, case_end), (Kind.ID, query.ending)]))
        for key, fields in PARTIES.items():
            if name := getattr(query, key):
                parties = self._parties_named(name, content)
                if len(parties) <= MOST_PARTIES:
                    kinds = {_KIND_OF_FIELD[field] for field in fields}
                    conditions.append(any_of(product(kinds, parties)))
        return conditions

    def _parties_named(self, name: str, content: Content) -> set[str]:
        # Clients can invent parties, so let SQLite reject most of them.
        pattern = "%" if named_partners(name, content) else like_pattern(name)
        named = filter(party_test(name, content), self._packs.parties(pattern))
        return {*named, *listed_ids(name, content.listings)}

    @contextmanager
    def _snapshot(self) -> Iterator[None]:
        """Read one state of the file, although the writer moves events into packs meanwhile."""
        self._database.execute("SAVEPOINT reading")
        try:
            yield
        finally:
            if self._database.in_transaction:
                self._database.execute("RELEASE reading")


def _first(
    events: Iterable[Numbered], passes: Callable[[MessageEvent], bool], most: int
) -> list[IndexedEvent]:
    return list(islice((IndexedEvent(*each) for each in events if passes(each[1])), most))
