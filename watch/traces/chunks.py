"""Keeps events compressed, and reads only those blocks that a search needs.

A chunk is a few thousand events with consecutive numbers. It is stored as blocks, each a few dozen
log lines compressed together. Blocks are never changed, only deleted. So that some events can go
before others, each block is in a partition (`watch.traces.partitions`).
"""

import sqlite3
import struct
import zlib
from bisect import bisect_left, bisect_right
from collections import Counter
from collections.abc import Collection, Iterable, Iterator, Sequence
from itertools import groupby, starmap, takewhile
from operator import attrgetter, itemgetter
from typing import Final, NamedTuple

import msgspec

from router.observe.events import ID_FIELDS, Action, MessageEvent, decode_event, decode_events
from watch.traces.dates import Dates
from watch.traces.known_parties import KnownParties
from watch.traces.parties import hints_of
from watch.traces.partitions import COMMON, POSITIONS, blocks_of
from watch.traces.terms import (
    ENTRY_BYTES,
    TermKind,
    Terms,
    segment_of,
    start_of_segment,
    term_of,
    terms_of,
)

CASE_END_LENGTH: Final = 4
"""A case's id is also indexed by so many of its last characters."""
MOST_NEEDLES: Final = 8
"""For more values than this in one block, decoding its lines is faster than searching them."""

Numbered = tuple[int, MessageEvent]
Condition = dict[int, list[bytes]]
"""Terms, of which a block must have at least one. An event that has a term has one of that term's
needles in its line."""

_PARTY_FIELDS: Final = ("sender", "client", "recipient")


class Dropped(NamedTuple):
    """What one step has deleted: so many bytes, of this chunk and of older ones."""

    chunk: Dates
    size: int


def any_of(values: Iterable[tuple[TermKind, str]]) -> Condition:
    """Return the condition that an event has one of these values."""
    condition: Condition = {}
    for kind, value in values:
        if value:
            needle = b"" if kind is TermKind.PARTY_HINT else needle_of(value)
            condition.setdefault(term_of(kind, value), []).append(needle)
    return condition


def needle_of(value: str) -> bytes:
    """Return bytes that are in the line of each event which has a field that ends with `value`."""
    return msgspec.json.encode(value)[1:]


class Chunks:
    """The tables `trace_pack` and `trace_block`, with their terms and parties.

    A chunk is known by its first event's number. Its blocks have the numbers from there on. Call
    the writing methods inside a transaction.
    """

    def __init__(self, database: sqlite3.Connection) -> None:
        self._database = database
        self._terms = Terms(database)
        self.parties = KnownParties(database)

    def add(self, first: int, heard_at: float, lines: bytes) -> None:
        """Store log lines as a chunk, with the numbers from `first` on."""
        events = decode_events(lines)
        texts = lines.split(b"\n")[:-1]
        parties = Counter[str]()
        for field in _PARTY_FIELDS:
            parties.update(map(attrgetter(field), events))
        unknown = self.parties.add(first, parties)
        rows = []
        terms = {}
        for block, (partition, places) in enumerate(blocks_of(events, texts), first):
            data = zlib.compress(b"\n".join([texts[place] for place in places]))
            packed_places = struct.pack(f">{len(places)}I", *places)
            terms[block] = _terms([events[place] for place in places], unknown)
            size = len(data) + len(packed_places) + ENTRY_BYTES * len(terms[block])
            rows.append((block, first, partition, size, packed_places, data))
        times = list(map(attrgetter("at"), events))
        chunk = first, first + len(events) - 1, heard_at
        database = self._database
        database.execute(
            "INSERT INTO trace_pack VALUES (?, ?, ?, ?, ?)",
            (*chunk, min(times).timestamp(), max(times).timestamp()),
        )
        database.executemany("INSERT INTO trace_block VALUES (?, ?, ?, ?, ?, ?)", rows)
        self._terms.add(segment_of(first), terms)

    def move_dates(self, first: int, seconds: float) -> None:
        query = "UPDATE trace_pack SET heard_at = heard_at + ? WHERE first_number >= ?"
        self._database.execute(query, (seconds, first))

    # ---- reading ---------------------------------------------------------------------------------

    def dates(self, first: int = 0) -> Iterator[Dates]:
        """Yield the dates of the chunks from a number on, oldest first."""
        query = "SELECT * FROM trace_pack WHERE first_number >= ? ORDER BY 1"
        return starmap(Dates, self._database.execute(query, (first,)))

    def dates_until(self, heard_at: float, first: int = 0) -> Iterator[Dates]:
        """Yield the dates from a number on, up to the last chunk that was heard before a time."""
        query = "SELECT max(first_number) FROM trace_pack WHERE first_number >= ? AND heard_at < ?"
        last = self._database.execute(query, (first, heard_at)).fetchone()[0] or 0
        return takewhile(lambda chunk: chunk.first <= last, self.dates(first))

    def newest_first(
        self,
        conditions: Sequence[Condition],
        period: tuple[float, float],
        before: int,
        wanted: Sequence[list[bytes]] = (),
    ) -> Iterator[tuple[Dates, list[Numbered]]]:
        """Yield each chunk that reaches into a period and begins before a number, with some events.

        These are at least the events that meet all conditions, and have a needle of each list in
        `wanted`.
        """
        rows = self._database.execute(
            """SELECT * FROM trace_pack
            WHERE last_at >= ? AND first_at <= ? AND first_number < ? ORDER BY 1 DESC""",
            (*period, before),
        )
        for segment, of_segment in groupby(
            starmap(Dates, rows), lambda chunk: segment_of(chunk.first)
        ):
            if not conditions:
                for chunk in of_segment:
                    yield chunk, self._events(chunk.first, chunk.last, wanted)[::-1]
                continue
            hits = [(each, self._terms.blocks(segment, each)) for each in conditions]
            blocks = sorted(set.intersection(*(set(terms) for _, terms in hits)))
            for chunk in of_segment:
                own = blocks[bisect_left(blocks, chunk.first) : bisect_right(blocks, chunk.last)]
                found: list[Numbered] = []
                for block in own:
                    needles = [
                        [needle for term in terms[block] for needle in condition[term]]
                        for condition, terms in hits
                    ]
                    found += self._events(block, block, [*needles, *wanted])
                yield chunk, sorted(found, key=itemgetter(0), reverse=True)

    def oldest_first(self, after: int) -> Iterator[Numbered]:
        """Yield at least the events after a number."""
        chunks = self._database.execute(
            """SELECT first_number, last_number FROM trace_pack WHERE last_number > :after
            AND first_number >= coalesce(
                (SELECT max(first_number) FROM trace_pack WHERE first_number <= :after), 0
            ) ORDER BY 1""",
            {"after": after},
        )
        for first, last in chunks:
            yield from self._events(first, last)

    def _events(
        self, first_block: int, last_block: int, needles: Sequence[list[bytes]] = ()
    ) -> list[Numbered]:
        """Return at least those events of some blocks whose lines have a needle of each list."""
        rows = self._database.execute(
            "SELECT pack, places, lines FROM trace_block WHERE number BETWEEN ? AND ?",
            (first_block, last_block),
        )
        found: list[Numbered] = []
        for chunk, places, data in rows:
            try:
                own_places = struct.unpack(f">{len(places) // 4}I", places)
                lines = dict(zip(own_places, zlib.decompress(data).split(b"\n"), strict=True))
                for some in needles:
                    lines = _with_any(lines, some)
                found += [(chunk + place, decode_event(line)) for place, line in lines.items()]
            except zlib.error, struct.error, TypeError, ValueError:
                raise msgspec.DecodeError("a block of events is damaged") from None
        return sorted(found, key=itemgetter(0))

    # ---- deleting --------------------------------------------------------------------------------

    def partitions_like(self, start: str) -> list[str]:
        """Return the partitions whose names begin with `start`."""
        query = (
            "SELECT DISTINCT shelf FROM trace_block WHERE shelf BETWEEN ?1 AND ?1 || char(0x10FFFF)"
        )
        return [partition for (partition,) in self._database.execute(query, (start,))]

    def partition_sizes(self) -> dict[str, int]:
        """Return the bytes in each partition that belongs to one client."""
        query = (
            "SELECT shelf, sum(bytes) FROM trace_block WHERE shelf > ? AND shelf != ? GROUP BY 1"
        )
        return dict(self._database.execute(query, (COMMON, POSITIONS)))

    def drop_oldest(
        self, last: int, most_bytes: int, partitions: Collection[str] | None = None
    ) -> Dropped | None:
        """Delete the oldest chunks, or only some partitions of them. Return None if there are none.

        The deletion ends at the number `last`, at the end of a segment, or after `most_bytes`.
        """
        database = self._database
        first = self._first_chunk(partitions)
        if first is None or first > last:
            return None
        segment = segment_of(first)
        blocks = self._blocks_of(segment)
        gone: set[int] = set()
        size = 0
        for chunk, own in blocks.items():
            sizes = {
                number: own_bytes
                for number, partition, own_bytes in own
                if partitions is None or partition in partitions
            }
            if chunk.first > last or size >= most_bytes:
                break
            if sizes or partitions is None:
                dropped = chunk
                gone.update(sizes)
                size += sum(sizes.values())
        database.executemany("DELETE FROM trace_block WHERE number = ?", zip(sorted(gone)))
        self._terms.keep_only(segment, {each[0] for own in blocks.values() for each in own} - gone)
        if partitions is None:
            database.execute("DELETE FROM trace_pack WHERE first_number <= ?", (dropped.first,))
            self.parties.drop(dropped.last)
        return Dropped(dropped, size)

    def _first_chunk(self, partitions: Collection[str] | None) -> int | None:
        if partitions is None:
            return next((chunk.first for chunk in self.dates()), None)
        query = "SELECT pack FROM trace_block WHERE shelf = ? ORDER BY 1 LIMIT 1"
        firsts = (
            chunk
            for partition in partitions
            for (chunk,) in self._database.execute(query, (partition,))
        )
        return min(firsts, default=None)

    def _blocks_of(self, segment: int) -> dict[Dates, list[tuple[int, str, int]]]:
        """Return the number, partition and size of a segment's blocks, by chunk, oldest first."""
        query = "SELECT number, shelf, bytes FROM trace_block WHERE number BETWEEN ? AND ?"
        chunks = takewhile(
            lambda chunk: segment_of(chunk.first) == segment, self.dates(start_of_segment(segment))
        )
        return {
            chunk: self._database.execute(query, (chunk.first, chunk.last)).fetchall()
            for chunk in chunks
        }


def _with_any(lines: dict[int, bytes], needles: list[bytes]) -> dict[int, bytes]:
    if len(needles) > MOST_NEEDLES:
        return lines
    return {place: line for needle in needles for place, line in lines.items() if needle in line}


def _terms(events: Sequence[MessageEvent], unknown_parties: set[str]) -> set[int]:
    """Return the terms of a block."""

    def values(*fields: str) -> set[str]:
        return set().union(*(map(attrgetter(field), events) for field in fields))

    ids = values(*ID_FIELDS)
    ids.update(answer.about for event in events for answer in event.more_references)
    outcomes = values("action")
    if any(values("unreported")):
        outcomes.add(Action.UNREPORTED)
    senders = values("sender", "client")
    recipients = values("recipient")
    hints = set().union(*map(hints_of, unknown_parties & (senders | recipients)))
    return set().union(
        terms_of(TermKind.ID, ids),
        terms_of(TermKind.CASE_END, [case[-CASE_END_LENGTH:] for case in values("case_id")]),
        terms_of(TermKind.SENDER, senders),
        terms_of(TermKind.RECIPIENT, recipients),
        terms_of(TermKind.PARTY_HINT, hints),
        terms_of(TermKind.USE_CASE, values("use_case")),
        terms_of(TermKind.OUTCOME, outcomes),
    )
