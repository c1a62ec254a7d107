"""The watch's searchable index: the events of all messages of the last `watch.trace_days`.

Each event is stored once, under the next number. New events wait as plain log lines until there are
enough for a compressed chunk (`watch.traces.chunks`). A search reads all that wait, and of the
chunks only the blocks that may match.

Events are dated by the watch's clock, and go as `watch.traces.retention` says. Whatever is missing
is in `coverage`, so no search takes it for never sent.
"""

import sqlite3
import time
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import contextmanager
from itertools import chain, islice, product, starmap
from math import inf
from operator import attrgetter
from typing import Any, Final

from router.core.directory.version import Content
from router.observe.events import Action, MessageEvent, main_ids
from storage.database import transaction
from watch.api import MOST_EVENTS, Coverage, Events, Gap, Query
from watch.traces import event_rows
from watch.traces.answer_limits import FoundEvents
from watch.traces.batches import Batches
from watch.traces.chunks import CASE_END_LENGTH, Chunks, Condition, any_of, needle_of
from watch.traces.clock_steps import ClockSteps
from watch.traces.dates import (
    DAY_SECONDS,
    LAG_SECONDS,
    SKEW_SECONDS,
    Dates,
    agree,
    end_of,
    start_of,
)
from watch.traces.filters import event_test, period_of
from watch.traces.gaps import JOINED_SECONDS, Gaps
from watch.traces.parties import (
    PARTIES,
    hints_asked_by,
    like_pattern,
    listed_ids,
    named_partners,
    party_test,
)
from watch.traces.partitions import POSITION_USE_CASES
from watch.traces.retention import Retention
from watch.traces.terms import TermKind

BYTES_MAX: Final = 14 * 1024**3
"""The size limit of the file, with the history (docs/how-to/scale.md#the-watchs-disk)."""
CHUNK_EVENTS: Final = 4096
CHUNK_BYTES: Final = 4 * 1024**2
"""Large events make a chunk sooner, because a search may have a whole chunk in memory."""
CHUNK_SECONDS: Final = 3600.0
"""Events wait no longer for a chunk, because only chunks are deleted when their time has come."""
TRIM_SECONDS: Final = 0.25
"""A trim begins no further step after this time, because the watch does nothing else meanwhile."""
MOST_PARTIES: Final = 2000
"""A name that means more parties than this is not looked up in the index: most blocks have one."""
GAP_MARGIN_SECONDS: Final = 60.0
"""Lost events of one worker may be older than the last stored event, which is another worker's."""

_KIND_OF_FIELD: Final = {
    "sender": TermKind.SENDER,
    "client": TermKind.SENDER,
    "recipient": TermKind.RECIPIENT,
}


class Index:
    """Stores and searches events, on the connection and in the thread of a `Store`.

    Call the writing methods inside a transaction, except `trim`. All times are epoch seconds.
    """

    def __init__(
        self,
        database: sqlite3.Connection,
        lost_periods: Callable[[float, float], Iterable[tuple[float, float]]] = lambda *_: (),
    ) -> None:
        """`lost_periods` gives the times between two others whose events never reached a watch."""
        self._lost_periods = lost_periods
        self._database = database
        self._chunks = Chunks(database)
        self._batches = Batches(database)
        self._gaps = Gaps(database)
        self._clock = ClockSteps()
        self.retention = Retention(database, self._chunks, self._gaps)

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
        self._read_clock(now)
        self._add(self.last + 1, now, events)

    def convert_event_rows(self) -> None:
        """Take over the events of an earlier format, in steps that each survive a kill."""
        while self._value("SELECT min(number) FROM event"):
            with transaction(self._database):
                self._add(*event_rows.take_oldest(self._database, CHUNK_EVENTS))

    def _add(self, first: int, heard_at: float, events: Sequence[MessageEvent]) -> None:
        last = first + len(events) - 1
        self._chunk_if_due(first - 1, heard_at)
        self._batches.add(first, heard_at, events)
        self._chunk_if_due(last, heard_at)
        self._database.execute(
            "UPDATE newest SET number = max(number, ?), heard_at = ?",
            (last, min(heard_at, events[-1].at.timestamp())),
        )
        self._database.execute(
            """UPDATE newest SET followed_from = :first,
            covered_from = min(coalesce(covered_from, :at), :at) WHERE followed_from IS NULL""",
            {"first": first, "at": min(heard_at, events[0].at.timestamp())},
        )

    def _chunk_if_due(self, last: int, now: float) -> None:
        """Turn the waiting events, which end with the number `last`, into a chunk if it is time."""
        if oldest := self._batches.oldest():
            first, heard_at = oldest
            is_full = last + 1 - first >= CHUNK_EVENTS or self._batches.added_bytes >= CHUNK_BYTES
            if is_full or abs(now - heard_at) > CHUNK_SECONDS:
                self._chunks.add(*self._batches.take_all())

    def _read_clock(self, now: float) -> None:
        """If the clock has been set, date again what was dated by its doubtful readings."""
        clock = self._clock
        seconds = clock.read(now, self.last + 1)
        if not seconds:
            return
        self._chunks.move_dates(clock.first_doubtful, seconds)
        self._batches.move_dates(clock.first_doubtful, seconds)
        began = now - clock.doubtful_seconds
        self._database.execute(
            "UPDATE newest SET covered_from = ? WHERE followed_from IS NULL", (began,)
        )
        for client in clock.lacking:
            earlier = (each for each in self._dates() if each.first < clock.first_doubtful)
            since = began if client else min(began, end_of(earlier, inf) or began)
            self._gaps.add(Gap(since - GAP_MARGIN_SECONDS, now, client))

    def note_lost(self, next_at: float, now: float, read_at: float = inf) -> None:
        """Record that events were lost between the last stored one and the one of `next_at`.

        `read_at` is not after the last stored one, whatever its date says.
        """
        self._read_clock(now)
        if not self._value("SELECT heard_at FROM newest"):
            return
        since = end_of(self._dates(), max(next_at, now)) or self._start(min(next_at, now))
        since = min(since, read_at)
        is_dated_early = next_at < max(since - GAP_MARGIN_SECONDS, now - LAG_SECONDS)
        until = now if is_dated_early else next_at
        self._add_gap(Gap(min(since, until) - GAP_MARGIN_SECONDS, max(since, until)))

    def note_left_out(self, events: Iterable[MessageEvent], now: float) -> None:
        """Record that these events are not stored, because their clients are over the limit."""
        self._read_clock(now)
        times: dict[tuple[str, float], list[float]] = {}
        for event in events:
            if event.action != Action.RECEIVED and event.use_case not in POSITION_USE_CASES:
                at = event.at.timestamp()
                # If the clocks disagree, either may be the right one.
                for each in (at,) if agree(at, now) else (at, now):
                    times.setdefault((event.client, each // JOINED_SECONDS), []).append(each)
        for (client, _), own in times.items():
            self._add_gap(Gap(min(own), max(own), client))

    def _add_gap(self, gap: Gap) -> None:
        self._gaps.add(gap)
        self._clock.lacking.add(gap.client)

    def trim(self, now: float, sure_at: float, days: int) -> bool:
        """Drop some events beyond the limits of age and size. Return whether more may be left.

        `now` is the wall clock, which may be wrong. `sure_at` has surely passed, and alone decides
        what is too old. Call this outside a transaction. Raises sqlite3.Error.
        """
        ends_at = time.perf_counter() + TRIM_SECONDS
        kept_from = sure_at - days * DAY_SECONDS
        with transaction(self._database):
            self._read_clock(now)
            self._chunk_if_due(self.last, now)
            self._database.execute(
                "UPDATE newest SET covered_from = ? WHERE covered_from IS NULL", (now,)
            )
            self._gaps.drop_before(min(kept_from, self._start(now)))
            if self._clock.is_right:
                self._gaps.drop_after(now + SKEW_SECONDS)
        steps = chain(
            self.retention.drop_old(kept_from, now),
            self.retention.drop_positions(self.oldest, sure_at, now),
            self.retention.make_room(BYTES_MAX, self.last, lambda: self._start(now)),
        )
        return any(time.perf_counter() > ends_at for _ in steps)

    # ---- reading ---------------------------------------------------------------------------------

    def coverage(self, now: float, is_up_to_date: bool) -> Coverage:
        """Return the period of which this file has the events."""
        with self._snapshot():
            since = self._start(now)
            until = now if is_up_to_date else max(since, end_of(self._dates(), now) or since)
            gaps = [*self._gaps.all(), *starmap(Gap, self._lost_periods(since, until))]
        return Coverage(since, until, is_up_to_date, sorted(gaps, key=attrgetter("since")))

    def _start(self, now: float) -> float:
        """Return since when the file has all events, by what it holds rather than what it noted."""
        noted, heard_at, followed_from = self._database.execute(
            "SELECT coalesce(covered_from, ?), heard_at, followed_from FROM newest", (now,)
        ).fetchone()
        oldest = next(self._dates(), None)
        if oldest is None:
            if followed_from is None:
                # No event vouches for the clock that noted the start, but the stream keeps a day.
                noted = max(noted, now - DAY_SECONDS)
            return float(min(now, max(noted, heard_at)))
        start = start_of(self._dates(), now)
        # The last chunk that was deleted may overlap with the oldest that is left.
        return max(start, noted) if noted <= min(now, oldest.heard_at) else start

    def _dates(self) -> Iterator[Dates]:
        yield from self._chunks.dates()
        yield from self._batches.dates()

    def find(
        self,
        ids: set[str],
        since: float = -inf,
        before: int | None = None,
        passes: Callable[[MessageEvent], bool] = lambda _: True,
    ) -> Events:
        """Return the last events that have or reference any of `ids` and pass, in order.

        Events before the time `since` may be left out, and those from the number `before` on are.
        """

        def has_id(event: MessageEvent) -> bool:
            # `event.ids` builds a set, which costs as much as decoding the event.
            may_have = event.more_references or not ids.isdisjoint(main_ids(event))
            return bool(may_have) and not ids.isdisjoint(event.ids) and passes(event)

        with self._snapshot():
            before = self.last + 1 if before is None else before
            condition = any_of((TermKind.ID, each) for each in ids)
            compressed = self._chunks.newest_first([condition], (since, inf), before)
            answer = FoundEvents(MOST_EVENTS)
            unread = answer.search(
                chain(self._batches.newest_first(before), compressed), has_id, before
            )
            found = answer.events[::-1]
            return Events(self.oldest, self.last, found, self.numbering, unread=unread)

    def newest(self, query: Query, now: float, content: Content | None = None) -> Events:
        """Return up to `query.most` events that match the query's filters, newest first.

        With the directory's `content`, the filters name parties as `party_test` says.
        """
        content = content or Content(())
        with self._snapshot():
            before = query.before
            conditions = self._conditions(query, content)
            # The index has no terms for these values.
            unindexed = query.vhost, [query.ending] if query.ending else []
            needles = [list(map(needle_of, values)) for values in unindexed if values]
            compressed = self._chunks.newest_first(
                conditions, period_of(query, now), before, needles
            )
            answer = FoundEvents(query.most)
            chunks = chain(self._batches.newest_first(before), compressed)
            unread = answer.search(chunks, event_test(query, content, now), before)
            return Events(self.oldest, self.last, answer.events, self.numbering, unread=unread)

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
            answer = FoundEvents(most)
            events = chain(self._chunks.oldest_first(after), self._batches.oldest_first(after))
            for number, event in events:
                if number > after and answer.add(number, event):
                    break
            found = answer.events
            # If there are no events, let the caller continue from `last`. With its old number, its
            # next request would return at once too, instead of waiting.
            return Events(oldest, found[-1].number if found else last, found, self.numbering)

    def _conditions(self, query: Query, content: Content) -> list[Condition]:
        """Return what an event must have if it is to pass the query's filters."""
        conditions = []
        if query.use_case:
            conditions.append(any_of([(TermKind.USE_CASE, query.use_case)]))
        if query.outcome:
            conditions.append(any_of([(TermKind.OUTCOME, query.outcome)]))
        if len(query.ending) >= CASE_END_LENGTH:
            case_end = query.ending[-CASE_END_LENGTH:]
            conditions.append(any_of([(TermKind.CASE_END, case_end), (TermKind.ID, query.ending)]))
        for key, fields in PARTIES.items():
            if name := getattr(query, key):
                parties = self._parties_named(name, content)
                if len(parties) <= MOST_PARTIES:
                    kinds = {_KIND_OF_FIELD[field] for field in fields}
                    hints = product([TermKind.PARTY_HINT], hints_asked_by(name, content))
                    conditions.append(any_of(chain(product(kinds, parties), hints)))
        return conditions

    def _parties_named(self, name: str, content: Content) -> set[str]:
        # Clients can invent parties, so let SQLite reject most of them.
        pattern = "%" if named_partners(name, content) else like_pattern(name)
        named = filter(party_test(name, content), self._chunks.parties.like(pattern))
        return {*islice(named, MOST_PARTIES + 1), *listed_ids(name, content.listings)}

    @contextmanager
    def _snapshot(self) -> Iterator[None]:
        """Read one state of the file, although the writer moves events into chunks meanwhile."""
        self._database.execute("SAVEPOINT reading")
        try:
            yield
        finally:
            if self._database.in_transaction:
                self._database.execute("RELEASE reading")
