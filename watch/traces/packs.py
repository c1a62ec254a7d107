"""Keeps events compressed, and reads only those blocks that a search needs.

A pack is a few thousand events with consecutive numbers. It is stored as blocks, each a few dozen
log lines compressed together. Blocks are never changed, only deleted. So that some events can go
before others, each block lies on a shelf: that of the positions, that of one busy client, or the
common one.
"""

import sqlite3
import struct
import zlib
from bisect import bisect_left, bisect_right
from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator, Sequence
from itertools import groupby
from operator import attrgetter, itemgetter
from typing import Final

import msgspec

from router.core.protocol.traffic import TRAFFIC_OF_USE_CASE, Traffic
from router.observe.events import Action, MessageEvent, decode_event, decode_events
from watch.traces.terms import Kind, Terms, era_of, term_of, terms_of

BLOCK_EVENTS: Final = 64
CASE_END_LENGTH: Final = 4
"""A case's id is also indexed by so many of its last characters."""
BUSY_SHARE: Final = 1 / 8
"""A client that causes this share of a pack has a shelf of its own in that pack."""
MOST_NEEDLES: Final = 8
"""For more values than this in one block, decoding its lines is faster than searching them."""
COMMON: Final = ""
POSITIONS: Final = "(positions)"
POSITION_USE_CASES: Final = frozenset(
    use_case for use_case, traffic in TRAFFIC_OF_USE_CASE.items() if traffic is Traffic.POSITION
)

Numbered = tuple[int, MessageEvent]
Condition = dict[int, list[bytes]]
"""Terms, of which a block must have at least one. An event that has a term has one of that term's
needles in its line."""

ID_FIELDS: Final = ("distribution_id", "message_id", "case_id", "references")


def any_of(values: Iterable[tuple[Kind, str]]) -> Condition:
    """Return the condition that an event has one of these values."""
    condition: Condition = {}
    for kind, value in values:
        if value:
            # Without the opening quote, since the value may be the end of a case's id.
            condition.setdefault(term_of(kind, value), []).append(msgspec.json.encode(value)[1:])
    return condition


class Packs:
    """The tables `trace_pack`, `trace_block` and `trace_party`.

    A pack is known by its first event's number. Its blocks have the numbers from there on. Call the
    writing methods inside a transaction.
    """

    def __init__(self, database: sqlite3.Connection) -> None:
        self._database = database
        self._terms = Terms(database)

    def add(self, first: int, heard_at: float, lines: bytes) -> None:
        """Store log lines as a pack, with the numbers from `first` on."""
        events = decode_events(lines)
        texts = lines.split(b"\n")
        rows = []
        terms = {}
        parties: set[str] = set()
        for block, (shelf, places) in enumerate(_blocks(events), first):
            data = zlib.compress(b"\n".join([texts[place] for place in places]), 1)
            packed_places = struct.pack(f">{len(places)}I", *places)
            rows.append((block, first, shelf, len(data), packed_places, data))
            terms[block] = _terms([events[place] for place in places], parties)
        times = list(map(attrgetter("at"), events))
        pack = first, first + len(events) - 1, heard_at
        database = self._database
        database.execute(
            "INSERT INTO trace_pack VALUES (?, ?, ?, ?, ?)",
            (*pack, min(times).timestamp(), max(times).timestamp()),
        )
        database.executemany("INSERT INTO trace_block VALUES (?, ?, ?, ?, ?, ?)", rows)
        database.executemany(
            "INSERT INTO trace_party VALUES (?, ?) ON CONFLICT DO UPDATE SET pack = excluded.pack",
            [(party, first) for party in sorted(parties) if party],
        )
        self._terms.add(era_of(first), terms)

    # ---- reading ---------------------------------------------------------------------------------

    def parties(self, pattern: str) -> list[str]:
        """Return the senders, recipients and clients whose ids are LIKE `pattern`."""
        rows = self._database.execute("SELECT id FROM trace_party WHERE id LIKE ?", (pattern,))
        return [party for (party,) in rows]

    def newest_first(
        self, conditions: Sequence[Condition], since: float, until: float, before: int
    ) -> Iterator[Numbered]:
        """Yield at least the events that meet all conditions, in a period and before a number."""
        packs = self._database.execute(
            """SELECT first_number, last_number FROM trace_pack
            WHERE last_at >= ? AND first_at <= ? AND first_number < ? ORDER BY 1 DESC""",
            (since, until, before),
        )
        for era, of_era in groupby(packs, lambda pack: era_of(pack[0])):
            if not conditions:
                for first, last in of_era:
                    yield from reversed(self._events(first, last))
                continue
            hits = [(each, self._terms.blocks(era, each)) for each in conditions]
            blocks = sorted(set.intersection(*(set(terms) for _, terms in hits)))
            for first, last in of_era if blocks else ():
                found: list[Numbered] = []
                for block in blocks[bisect_left(blocks, first) : bisect_right(blocks, last)]:
                    needles = [
                        [needle for term in terms[block] for needle in condition[term]]
                        for condition, terms in hits
                    ]
                    found += self._events(block, block, needles)
                yield from sorted(found, key=itemgetter(0), reverse=True)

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

    def end_before(self, heard_at: float) -> int:
        """Return the last number of the packs that were heard before a time, or 0."""
        query = "SELECT max(last_number) FROM trace_pack WHERE heard_at < ?"
        return self._database.execute(query, (heard_at,)).fetchone()[0] or 0

    def largest_shelf(self) -> tuple[str, int]:
        """Return the busy client whose shelf takes the most bytes, and those bytes."""
        row = self._database.execute(
            """SELECT shelf, sum(bytes) FROM trace_block WHERE shelf NOT IN (?, ?)
            GROUP BY 1 ORDER BY 2 DESC""",
            (COMMON, POSITIONS),
        ).fetchone()
        return row or (COMMON, 0)

    def oldest(self, count: int, shelf: str | None = None) -> tuple[int, float]:
        """Return the last number and time of the oldest `count` packs, of all or of one shelf."""
        of_shelf = "WHERE first_number IN (SELECT pack FROM trace_block WHERE shelf = :shelf)"
        last, heard_at = self._database.execute(
            f"""SELECT max(last_number), max(heard_at) FROM (
                SELECT * FROM trace_pack {of_shelf if shelf else ""} ORDER BY 1 LIMIT :count
            )""",  # noqa: S608
            {"shelf": shelf, "count": count},
        ).fetchone()
        return last or 0, heard_at or 0.0

    def drop(self, last: int, shelf: str | None = None) -> None:
        """Delete the packs that end with the number `last` or before, or only one shelf of them."""
        database = self._database
        which = "FROM trace_block WHERE pack <= :last AND " + (
            "shelf = :shelf" if shelf else "number <= :last"
        )
        values = {"last": last, "shelf": shelf}
        eras = {era_of(pack) for (pack,) in database.execute(f"SELECT pack {which}", values)}
        database.execute(f"DELETE {which}", values)
        for era in eras:
            self._terms.keep_only(era, self._blocks_of(era))
        if not shelf:
            ended = database.execute("DELETE FROM trace_pack WHERE first_number <= ?", (last,))
            if ended.rowcount:
                database.execute("DELETE FROM trace_party WHERE pack <= ?", (last,))

    def _blocks_of(self, era: int) -> list[int]:
        packs = self._database.execute("SELECT first_number, last_number FROM trace_pack")
        query = "SELECT number FROM trace_block WHERE number BETWEEN ? AND ?"
        return [
            block
            for pack in packs
            if era_of(pack[0]) == era
            for (block,) in self._database.execute(query, pack)
        ]


def _with_any(lines: dict[int, bytes], needles: list[bytes]) -> dict[int, bytes]:
    if len(needles) > MOST_NEEDLES:
        return lines
    return {place: line for needle in needles for place, line in lines.items() if needle in line}


def _blocks(events: Sequence[MessageEvent]) -> Iterator[tuple[str, list[int]]]:
    """Yield the shelf of each block, and the places of its events among `events`.

    A sender's messages and the answers to them lie together, because they are read together.
    """
    # A flood to a hundred recipients comes back as their answers, so those count against the
    # flooder. But answers that one client pours out never count against the client that gets them.
    least = max(BLOCK_EVENTS, BUSY_SHARE * len(events))
    busy = _frequent([each.client for each in events], least)
    answered = [each.recipient for each in events if each.references and each.client not in busy]
    much_answered = _frequent(answered, least)
    shelves = defaultdict[str, list[int]](list)
    for place, event in enumerate(events):
        if event.use_case in POSITION_USE_CASES:
            shelf = POSITIONS
        elif event.client in busy:
            shelf = event.client
        elif event.references and event.recipient in much_answered:
            shelf = event.recipient
        else:
            shelf = COMMON
        shelves[shelf].append(place)
    askers = [each.recipient if each.references else each.sender for each in events]
    for shelf, places in shelves.items():
        places.sort(key=askers.__getitem__)
        for start in range(0, len(places), BLOCK_EVENTS):
            yield shelf, places[start : start + BLOCK_EVENTS]


def _frequent(names: list[str], least: float) -> set[str]:
    return {name for name, count in Counter(names).items() if count >= least}


def _terms(events: Sequence[MessageEvent], parties: set[str]) -> set[int]:
    """Return the terms of a block, and add its parties to `parties`."""

    def values(*fields: str) -> set[str]:
        return set().union(*(map(attrgetter(field), events) for field in fields))

    ids = values(*ID_FIELDS)
    ids.update(answer.about for event in events for answer in event.more_references)
    outcomes = values("action")
    if any(values("unreported")):
        outcomes.add(Action.UNREPORTED)
    senders = values("sender", "client")
    recipients = values("recipient")
    parties.update(senders, recipients)
    return set().union(
        terms_of(Kind.ID, ids),
        terms_of(Kind.CASE_END, [case[-CASE_END_LENGTH:] for case in values("case_id")]),
        terms_of(Kind.SENDER, senders),
        terms_of(Kind.RECIPIENT, recipients),
        terms_of(Kind.USE_CASE, values("use_case")),
        terms_of(Kind.OUTCOME, outcomes),
    )
