"""Keeps events compressed, and reads only those blocks that a search needs.

A pack is a few thousand events with consecutive numbers. It is stored as blocks, each a few dozen
log lines compressed together. Blocks are never changed, only deleted. So that some events can go
before others, each block lies on a shelf (`watch.traces.shelves`).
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

from router.observe.events import Action, MessageEvent, decode_event, decode_events
from watch.traces.dates import Dates
from watch.traces.known_parties import KnownParties
from watch.traces.parties import hints_of
from watch.traces.shelves import COMMON, POSITIONS, blocks_of
from watch.traces.terms import ENTRY_BYTES, Kind, Terms, era_of, start_of_era, term_of, terms_of

CASE_END_LENGTH: Final = 4
"""A case's id is also indexed by so many of its last characters."""
MOST_NEEDLES: Final = 8
"""For more values than this in one block, decoding its lines is faster than searching them."""

Numbered = tuple[int, MessageEvent]
Condition = dict[int, list[bytes]]
"""Terms, of which a block must have at least one. An event that has a term has one of that term's
needles in its line."""

ID_FIELDS: Final = ("distribution_id", "message_id", "case_id", "references")
_PARTY_FIELDS: Final = ("sender", "client", "recipient")


class Dropped(NamedTuple):
    """What one step has deleted: so many bytes, of this pack and of older ones."""

    pack: Dates
    size: int


def any_of(values: Iterable[tuple[Kind, str]]) -> Condition:
    """Return the condition that an event has one of these values."""
    condition: Condition = {}
    for kind, value in values:
        if value:
            needle = b"" if kind is Kind.PARTY_HINT else needle_of(value)
            condition.setdefault(term_of(kind, value), []).append(needle)
    return condition


def needle_of(value: str) -> bytes:
    """Return bytes that are in the line of each event which has a field that ends with `value`."""
    return msgspec.json.encode(value)[1:]


class Packs:
    """The tables `trace_pack` and `trace_block`, with their terms and parties.

    A pack is known by its first event's number. Its blocks have the numbers from there on. Call the
    writing methods inside a transaction.
    """

    def __init__(self, database: sqlite3.Connection) -> None:
        self._database = database
        self._terms = Terms(database)
        self.parties = KnownParties(database)

    def add(self, first: int, heard_at: float, lines: bytes) -> None:
        """Store log lines as a pack, with the numbers from `first` on."""
        events = decode_events(lines)
        texts = lines.split(b"\n")[:-1]
        parties = Counter[str]()
        for field in _PARTY_FIELDS:
            parties.update(map(attrgetter(field), events))
        unknown = self.parties.add(first, parties)
        rows = []
        terms = {}
        for block, (shelf, places) in enumerate(blocks_of(events, texts), first):
            data = zlib.compress(b"\n".join([texts[place] for place in places]))
            packed_places = struct.pack(f">{len(places)}I", *places)
            terms[block] = _terms([events[place] for place in places], unknown)
            size = len(data) + len(packed_places) + ENTRY_BYTES * len(terms[block])
            rows.append((block, first, shelf, size, packed_places, data))
        times = list(map(attrgetter("at"), events))
        pack = first, first + len(events) - 1, heard_at
        database = self._database
        database.execute(
            "INSERT INTO trace_pack VALUES (?, ?, ?, ?, ?)",
            (*pack, min(times).timestamp(), max(times).timestamp()),
        )
        database.executemany("INSERT INTO trace_block VALUES (?, ?, ?, ?, ?, ?)", rows)
        self._terms.add(era_of(first), terms)

    def move_dates(self, first: int, seconds: float) -> None:
        query = "UPDATE trace_pack SET heard_at = heard_at + ? WHERE first_number >= ?"
        self._database.execute(query, (seconds, first))

    # ---- reading ---------------------------------------------------------------------------------

    def dates(self, first: int = 0) -> Iterator[Dates]:
        """Yield the dates of the packs from a number on, oldest first."""
        query = "SELECT * FROM trace_pack WHERE first_number >= ? ORDER BY 1"
        return starmap(Dates, self._database.execute(query, (first,)))

    def dates_until(self, heard_at: float, first: int = 0) -> Iterator[Dates]:
        """Yield the dates from a number on, up to the last pack that was heard before a time."""
        query = "SELECT max(first_number) FROM trace_pack WHERE first_number >= ? AND heard_at < ?"
        last = self._database.execute(query, (first, heard_at)).fetchone()[0] or 0
        return takewhile(lambda pack: pack.first <= last, self.dates(first))

    def newest_first(
        self,
        conditions: Sequence[Condition],
        period: tuple[float, float],
        before: int,
        wanted: Sequence[list[bytes]] = (),
    ) -> Iterator[tuple[Dates, list[Numbered]]]:
        """Yield each pack that reaches into a period and begins before a number, with some events.

        These are at least the events that meet all conditions, and have a needle of each list in
        `wanted`.
        """
        rows = self._database.execute(
            """SELECT * FROM trace_pack
            WHERE last_at >= ? AND first_at <= ? AND first_number < ? ORDER BY 1 DESC""",
            (*period, before),
        )
        for era, of_era in groupby(starmap(Dates, rows), lambda pack: era_of(pack.first)):
            if not conditions:
                for pack in of_era:
                    yield pack, self._events(pack.first, pack.last, wanted)[::-1]
                continue
            hits = [(each, self._terms.blocks(era, each)) for each in conditions]
            blocks = sorted(set.intersection(*(set(terms) for _, terms in hits)))
            for pack in of_era:
                own = blocks[bisect_left(blocks, pack.first) : bisect_right(blocks, pack.last)]
                found: list[Numbered] = []
                for block in own:
                    needles = [
                        [needle for term in terms[block] for needle in condition[term]]
                        for condition, terms in hits
                    ]
                    found += self._events(block, block, [*needles, *wanted])
                yield pack, sorted(found, key=itemgetter(0), reverse=True)

    def oldest_first(self, after: int) -> Iterator[Numbered]:
        """Yield at least the events after a number."""
        packs = self._database.execute(
            """SELECT first_number, last_number FROM trace_pack WHERE last_number > :after
            AND first_number >= coalesce(
                (SELECT max(first_number) FROM trace_pack WHERE first_number <= :after), 0
            ) ORDER BY 1""",
            {"after": after},
        )
        for first, last in packs:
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
        for pack, places, data in rows:
            try:
                own_places = struct.unpack(f">{len(places) // 4}I", places)
                lines = dict(zip(own_places, zlib.decompress(data).split(b"\n"), strict=True))
                for some in needles:
                    lines = _with_any(lines, some)
                found += [(pack + place, decode_event(line)) for place, line in lines.items()]
            except zlib.error, struct.error, TypeError, ValueError:
                raise msgspec.DecodeError("a block of events is damaged") from None
        return sorted(found, key=itemgetter(0))

    # ---- deleting --------------------------------------------------------------------------------

    def shelves_like(self, start: str) -> list[str]:
        """Return the shelves whose names begin with `start`."""
        query = (
            "SELECT DISTINCT shelf FROM trace_block WHERE shelf BETWEEN ?1 AND ?1 || char(0x10FFFF)"
        )
        return [shelf for (shelf,) in self._database.execute(query, (start,))]

    def shelf_sizes(self) -> dict[str, int]:
        """Return the bytes on each shelf that belongs to one client."""
        query = (
            "SELECT shelf, sum(bytes) FROM trace_block WHERE shelf > ? AND shelf != ? GROUP BY 1"
        )
        return dict(self._database.execute(query, (COMMON, POSITIONS)))

    def drop_oldest(
        self, last: int, most_bytes: int, shelves: Collection[str] | None = None
    ) -> Dropped | None:
        """Delete the oldest packs, or only some shelves of them. Return None if there are none.

        The deletion ends at the number `last`, at the end of an era, or after `most_bytes`.
        """
        database = self._database
        first = self._first_pack(shelves)
        if first is None or first > last:
            return None
        era = era_of(first)
        blocks = self._blocks_of(era)
        gone: set[int] = set()
        size = 0
        for pack, own in blocks.items():
            sizes = {
                number: own_bytes
                for number, shelf, own_bytes in own
                if shelves is None or shelf in shelves
            }
            if pack.first > last or size >= most_bytes:
                break
            if sizes or shelves is None:
                dropped = pack
                gone.update(sizes)
                size += sum(sizes.values())
        database.executemany("DELETE FROM trace_block WHERE number = ?", zip(sorted(gone)))
        self._terms.keep_only(era, {each[0] for own in blocks.values() for each in own} - gone)
        if shelves is None:
            database.execute("DELETE FROM trace_pack WHERE first_number <= ?", (dropped.first,))
            self.parties.drop(dropped.last)
        return Dropped(dropped, size)

    def _first_pack(self, shelves: Collection[str] | None) -> int | None:
        if shelves is None:
            return next((pack.first for pack in self.dates()), None)
        query = "SELECT pack FROM trace_block WHERE shelf = ? ORDER BY 1 LIMIT 1"
        firsts = (pack for shelf in shelves for (pack,) in self._database.execute(query, (shelf,)))
        return min(firsts, default=None)

    def _blocks_of(self, era: int) -> dict[Dates, list[tuple[int, str, int]]]:
        """Return the number, shelf and size of each block of an era, by pack and oldest first."""
        query = "SELECT number, shelf, bytes FROM trace_block WHERE number BETWEEN ? AND ?"
        packs = takewhile(lambda pack: era_of(pack.first) == era, self.dates(start_of_era(era)))
        return {
            pack: self._database.execute(query, (pack.first, pack.last)).fetchall()
            for pack in packs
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
        terms_of(Kind.ID, ids),
        terms_of(Kind.CASE_END, [case[-CASE_END_LENGTH:] for case in values("case_id")]),
        terms_of(Kind.SENDER, senders),
        terms_of(Kind.RECIPIENT, recipients),
        terms_of(Kind.PARTY_HINT, hints),
        terms_of(Kind.USE_CASE, values("use_case")),
        terms_of(Kind.OUTCOME, outcomes),
    )
