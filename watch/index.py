"""The watch's searchable index: the events of all messages of the last 24 hours, in SQLite.

Each event is stored once, and event numbers have no gaps. Rows and bytes are limited: the oldest
events are dropped first, and a metric counts those dropped before 24 hours. `watch.rate_limit`
keeps one client's flood from evicting the events of all others.
"""

import json
import re
import sqlite3
from bisect import bisect_left, bisect_right
from collections.abc import Callable, Iterable, Sequence
from functools import lru_cache
from operator import itemgetter
from typing import Any, Final
from zlib import crc32

from msgspec import convert, msgpack
from msgspec.structs import asdict, astuple

from clientlib.display import short_name
from clientlib.folding import fold
from router.core.directory.clients import client_finder
from router.core.directory.listing import Listing
from router.core.directory.version import Content
from router.core.protocol.reference import Reference
from router.observe.events import Action, MessageEvent
from watch.api import MOST_EVENTS, Events, IndexedEvent, Query

KEPT_SECONDS: Final = 86_400.0
EVENTS_MAX: Final = 10_000_000
"""The most events that are kept. Most messages have one."""
BYTES_MAX: Final = 6 * 1024**3
"""The size limit of the file. An event takes about 0.6 KB."""
SLICE_BITS: Final = 14
PARTIES: Final = {
    "sender": ("sender", "client"),
    "recipient": ("recipient",),
    "client": ("sender", "recipient", "client"),
}
"""For each party filter of a query, the event fields in which it looks for the party."""

_IS_RARE: Final = "stage NOT IN ('received', 'forwarded')"
"""The condition of the index `event_rare`, which SQLite uses only if a query repeats it."""
_FIELD_NAMES: Final = MessageEvent.__struct_fields__
_Layouts = list[tuple[int, tuple[str, ...]]]
"""The rows of `event_layout`, in order: an event's number, and the fields' names from there on."""
_WITH_IDS: Final = (
    "SELECT number FROM term WHERE slice = ? AND hash IN (SELECT value FROM json_each(?))"
)


class Index:
    """Stores and searches events, on the connection and in the thread of a `Store`.

    Call the writing methods inside a transaction.
    """

    def __init__(self, database: sqlite3.Connection) -> None:
        self._database = database

    def note_layout(self) -> None:
        """Record the names of an event's fields for the events to come, if they have changed."""
        if [names for _, names in self._layouts()[-1:]] != [_FIELD_NAMES]:
            self._database.execute(
                "INSERT OR REPLACE INTO event_layout VALUES (?, ?)",
                (self.last + 1, " ".join(_FIELD_NAMES)),
            )

    def _layouts(self) -> _Layouts:
        rows = self._database.execute("SELECT first_number, names FROM event_layout ORDER BY 1")
        return [(first_number, tuple(str(names).split())) for first_number, names in rows]

    @property
    def numbering(self) -> int:
        """What tells this file's event numbers from those of any other file, which may overlap."""
        return self._database.execute("SELECT max(numbering) FROM newest").fetchone()[0] or 0

    @property
    def last(self) -> int:
        """The number of the newest event, even if that event has been dropped."""
        return self._database.execute("SELECT max(number) FROM newest").fetchone()[0] or 0

    @property
    def oldest(self) -> int:
        """The number of the oldest kept event, or the next number if none is kept."""
        (oldest,) = self._database.execute("SELECT min(number) FROM event").fetchone()
        return oldest or self.last + 1

    # ---- writing ---------------------------------------------------------------------------------

    def add(self, events: Sequence[MessageEvent], now: float) -> None:
        """Store events; the sequence must not be empty. Raises sqlite3.Error."""
        # A rebuilt file reads yesterday's events today, so date them by their own time. The dates
        # must never decrease, because `_first_since` bisects them.
        number = self.last
        heard_at = max(min(now, events[-1].at.timestamp()), self._heard_at(number))
        rows = []
        terms = []
        for event in events:
            number += 1
            filters = (
                event.action,
                event.sender,
                event.recipient,
                event.client,
                event.use_case,
                bool(event.unreported),
            )
            rows.append((number, heard_at, *filters, msgpack.encode(astuple(event))))
            terms += [(number >> SLICE_BITS, hashed, number) for hashed in _hashes(event.ids)]
        self._database.executemany("INSERT INTO event VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?)", rows)
        self._database.executemany("INSERT INTO term VALUES (?, ?, ?)", terms)
        self._database.execute("UPDATE newest SET number = ?", (number,))

    def trim(self, now: float) -> None:
        """Drop the events beyond the limits of age, count and size. Raises sqlite3.Error."""
        database = self._database
        oldest = self.oldest
        last = self.last
        first = max(self._first_since(now - KEPT_SECONDS), last + 1 - EVENTS_MAX)
        pages, free, page_bytes = (
            database.execute(f"PRAGMA {name}").fetchone()[0]
            for name in ("page_count", "freelist_count", "page_size")
        )
        if (used := (pages - free) * page_bytes) > BYTES_MAX:
            first = max(first, last + 1 - int((last + 1 - oldest) * BYTES_MAX / used))
        if first > oldest:
            database.execute("DELETE FROM event WHERE number < ?", (first,))
            database.execute("DELETE FROM term WHERE slice < ?", (first >> SLICE_BITS,))

    # ---- reading ---------------------------------------------------------------------------------

    def find(self, ids: set[str]) -> Events:
        """Return the last `MOST_EVENTS` events that have or reference any of `ids`, in order."""
        oldest = self.oldest
        last = self.last
        hashes = str(sorted(_hashes(ids)))
        slices = range(oldest >> SLICE_BITS, (last >> SLICE_BITS) + 1)
        numbers = {
            number
            for each in slices
            for (number,) in self._database.execute(_WITH_IDS, (each, hashes))
        }
        layouts = self._layouts()
        found: list[IndexedEvent] = []
        for number in sorted(filter(last.__ge__, numbers), reverse=True):
            rows = self._database.execute(
                "SELECT number, fields FROM event WHERE number = ?", (number,)
            )
            decoded = _decode_rows(rows, layouts)
            found += [each for each in decoded if not ids.isdisjoint(each.event.ids)]
            if len(found) == MOST_EVENTS:
                break
        return Events(oldest, last, found[::-1], self.numbering)

    def newest(self, query: Query, now: float, content: Content | None = None) -> Events:
        """Return up to `query.most` events that match the query's filters, newest first.

        With the directory's `content`, the filters name parties as `party_test` says.
        """
        oldest = self.oldest
        last = self.last
        bounds = {"first": self._first_since(now - query.since) if query.since else oldest}
        bounds["before"] = min(
            query.before, self._first_since(now - query.until) if query.until else last + 1
        )
        is_rare = query.outcome not in ("", Action.RECEIVED, Action.FORWARDED)
        stage = f"stage = :outcome AND {_IS_RARE}" if is_rare else ":outcome IN ('', stage)"
        if query.outcome == Action.UNREPORTED:
            stage = "is_unreported"
        self._database.create_function("is_named", 2, is_named, deterministic=True)
        content = content or Content(())
        self._database.create_function("client_of", 1, client_finder(content.clients))
        partners = {
            f"{key}_partners": json.dumps(_named_partners(getattr(query, key), content))
            for key in PARTIES
        }
        patterns = {f"{key}_like": _like_pattern(getattr(query, key)) for key in PARTIES}
        listed = {
            f"{key}_listed": json.dumps(listed_ids(getattr(query, key), content.listings))
            for key in PARTIES
        }
        rows = self._database.execute(
            f"""SELECT number, fields FROM event WHERE number >= :first AND number < :before
            AND {stage}
            AND {" AND ".join(map(_named_as, PARTIES))} AND :use_case IN ('', use_case)
            ORDER BY number DESC LIMIT :most""",  # noqa: S608
            asdict(query) | patterns | listed | partners | bounds,
        )
        return Events(oldest, last, _decode_rows(rows, self._layouts()), self.numbering)

    def following(self, after: int, most: int) -> Events:
        """Return up to `most` events after the number `after`, oldest first.

        If `after` is beyond the last number, it comes from another watch with a newer file. The
        result then starts at the oldest event.
        """
        oldest = self.oldest
        last = self.last
        if after > last:
            after = oldest - 1
        query = "SELECT number, fields FROM event WHERE number > ? ORDER BY number LIMIT ?"
        found = _decode_rows(self._database.execute(query, (after, most)), self._layouts())
        # If there are no events, let the caller continue from `last`. With its old number, its next
        # request would return at once too, instead of waiting.
        return Events(oldest, found[-1].number if found else last, found, self.numbering)

    def _first_since(self, when: float) -> int:
        """Return the number of the first event that arrived from `when` on, or else `last` + 1."""
        numbers = range(self.oldest, self.last + 1)
        return numbers.start + bisect_left(numbers, when, key=self._heard_at)

    def _heard_at(self, number: int) -> float:
        """Return when an event arrived, in epoch seconds; 0 if it is not kept."""
        found = self._database.execute(
            "SELECT heard_at FROM event WHERE number = ?", (number,)
        ).fetchone()
        return found[0] if found else 0.0


def _named_as(key: str) -> str:
    """Return the SQL condition for one filter of `PARTIES`.

    LIKE rejects most rows before SQLite has to call the Python function `is_named`.
    """
    tests = (
        f"{column} LIKE :{key}_like AND is_named(:{key}, {column})"  # noqa: S608
        f" OR {column} IN (SELECT value FROM json_each(:{key}_listed))"
        f" OR :{key}_partners != '[]'"
        f" AND client_of({column}) IN (SELECT value FROM json_each(:{key}_partners))"
        for column in PARTIES[key]
    )
    return f"(:{key} = '' OR {' OR '.join(tests)})"


def _like_pattern(name: str) -> str:
    """Return a LIKE pattern for the ids that may belong to a party with this name.

    A party's id contains the first word of its name, and the name's numbers.
    """
    words = _words(name)
    return f"%{'%'.join([*words[:1], *filter(str.isdecimal, words[1:])])}%"


@lru_cache(maxsize=4096)
def is_named(name: str, party: str) -> bool:
    """Return whether a search term names the party with this id.

    The term may be the id itself, or the first words of the id's last part or of its short name,
    such as "SAMU 01" or "samu". A term that has a dot must be the whole id.
    """
    if name.lower() == party.lower():
        return True
    return "." not in name and any(
        _begins(name, whole) for whole in (party.rpartition(".")[2], short_name(party))
    )


def party_test(name: str, content: Content) -> Callable[[str], bool]:
    """Return a test of whether a search term means the party with a given id.

    The term may name the party itself, its listing in the directory, or the partner hub before it.
    """
    listed = set(listed_ids(name, content.listings))
    partners = _named_partners(name, content)
    client_of = client_finder(content.clients)
    return lambda party: is_named(name, party) or party in listed or client_of(party) in partners


def _named_partners(name: str, content: Content) -> list[str]:
    listed = listed_ids(name, content.listings)
    partners = (client.id for client in content.clients if client.speaks_for)
    return [partner for partner in partners if is_named(name, partner) or partner in listed]


def listed_ids(name: str, listings: Iterable[Listing]) -> list[str]:
    """Return the ids of the parties whose name in the directory begins with the words of `name`."""
    return [listing.id for listing in listings if _begins(name, listing.name)]


def _begins(name: str, whole: str) -> bool:
    words = _words(name)
    return bool(words) and _words(whole)[: len(words)] == words


def _words(name: str) -> list[str]:
    """Split a name such as "samu76A" into words and numbers: "samu", "76" and "a".

    Zeros stay, because "SAMU 01" and "SAMU 10" are different ambulance services.
    """
    return re.findall(r"[^\W\d_]+|\d+", fold(name))


def _decode_rows(rows: Iterable[tuple[int, bytes]], layouts: _Layouts) -> list[IndexedEvent]:
    events = []
    for number, fields in rows:
        _, names = layouts[bisect_right(layouts, number, key=itemgetter(0)) - 1]
        events.append(IndexedEvent(number, _decode_event(names, msgpack.decode(fields))))
    return events


def _decode_event(names: tuple[str, ...], values: list[Any]) -> MessageEvent:
    """Build an event from stored values. A field that they lack gets its default."""
    if names == _FIELD_NAMES:
        event = MessageEvent(*values)
    else:
        stored = zip(names, values, strict=False)
        event = MessageEvent(**{name: value for name, value in stored if name in _FIELD_NAMES})
    event.more_references = (
        convert(event.more_references, tuple[Reference, ...]) if event.more_references else ()
    )
    return event


def _hashes(ids: Iterable[str]) -> set[int]:
    return {crc32(identifier.encode()) for identifier in ids}
