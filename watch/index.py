"""The record of `hubex watch`: the events of all messages of the last 24 hours, in SQLite.

Each event is kept once, and numbers have no holes. Rows and bytes are bounded: the oldest events go first, and those
that go before their time are counted. Nothing bounds what a client sends beyond its budget, so only the first of these
refusals are kept: a flood would push everybody's events out, and make the watch late.
"""

import re
import sqlite3
from bisect import bisect_left
from collections import Counter
from collections.abc import Iterable
from functools import lru_cache
from itertools import accumulate
from typing import Any, Final
from zlib import crc32

from msgspec.structs import asdict

from router.observe.catalogue import LATENCY_BOUNDS_SECONDS
from router.observe.events import Action, MessageEvent, decode_event
from watch.api import MOST_EVENTS, Events, IndexedEvent, Query, Totals
from watch.database import Transaction
from watch.listening import Batch

KEPT_SECONDS: Final = 86_400.0
EVENTS_MAX: Final = 10_000_000
"""The most events that are kept. Most messages have two."""
BYTES_MAX: Final = 6 * 1024**3
"""An event takes about 1 KB."""
OVER_BUDGET_MAX: Final = 10_000
"""Of each client and hour. Further refusals are only counted."""
NEW_FILE_SECONDS: Final = 60.0
"""Within this time every running worker has sent a batch."""
SLICE_BITS: Final = 14

_SCHEMA: Final = """
CREATE TABLE IF NOT EXISTS event (number INTEGER PRIMARY KEY, heard_at, stage, sender, recipient, client, line);
CREATE TABLE IF NOT EXISTS term (slice, hash, number, PRIMARY KEY (slice, hash, number)) WITHOUT ROWID;
CREATE TABLE IF NOT EXISTS stream (name PRIMARY KEY, number, heard_at) WITHOUT ROWID;
CREATE TABLE IF NOT EXISTS total (name, label, count, PRIMARY KEY (name, label)) WITHOUT ROWID;
"""
"""`term` finds events by the CRC-32 of their ids. An index over a whole day's ids would be written in a thousand places
for a thousand events. One for each slice of 2^14 events stays small, and costs a third of the time (measured)."""
_IS_RARE: Final = "stage NOT IN ('received', 'forwarded')"
_RARE_INDEX: Final = f"CREATE INDEX IF NOT EXISTS event_rare ON event (stage, number) WHERE {_IS_RARE};"
"""Finds a day's few refusals without reading all its events."""
_IS_UNREPORTED: Final = """instr(CAST(line AS TEXT), '"hubex.unreported":')"""
_UNREPORTED_INDEX: Final = f"CREATE INDEX IF NOT EXISTS event_unreported ON event (number) WHERE {_IS_UNREPORTED};"
"""The same for recorded reports, which go with any action."""
_COUNTED: Final = "INSERT INTO total VALUES (?, ?, ?) ON CONFLICT DO UPDATE SET count = count + excluded.count"
_WITH_IDS: Final = "SELECT number FROM term WHERE slice = ? AND hash IN (SELECT value FROM json_each(?))"
_LAST, _SINCE, _EARLY, _LATENCY = "last", "since", "early", "latency"
_OUTCOMES: Final = ("received", "forwarded", "refused", "retried", "parked", "discarded")


class Index:
    """The tables of events. Uses the connection of a `Store`, in the same thread."""

    def __init__(self, database: sqlite3.Connection) -> None:
        self._database = database
        self._hour, self._over_budget = 0, Counter[str]()

    def create(self, now: float) -> None:
        """Create the missing tables. Raises sqlite3.Error.

        Numbers start at the time in microseconds, so those of a new file exceed any that a reader still holds."""
        self._database.executescript(_SCHEMA + _RARE_INDEX + _UNREPORTED_INDEX)
        with Transaction(self._database) as database:
            database.execute("INSERT OR IGNORE INTO total VALUES (?, '', ?)", (_SINCE, now))
            database.execute("INSERT OR IGNORE INTO total VALUES (?, '', ?)", (_LAST, int(now * 1e6)))

    @property
    def last(self) -> int:
        """The number of the newest event, kept or not."""
        return int(self._total(_LAST))

    @property
    def oldest(self) -> int:
        """The number of the oldest kept event, or the next number if none is kept."""
        (oldest,) = self._database.execute("SELECT min(number) FROM event").fetchone()
        return oldest or self.last + 1

    @property
    def early(self) -> int:
        """The count of events that were dropped for room before their 24 hours."""
        return int(self._total(_EARLY))

    def _total(self, name: str) -> float:
        found = self._database.execute("SELECT count FROM total WHERE name = ? AND label = ''", (name,)).fetchone()
        return found[0] if found else 0

    # ---- writing -----------------------------------------------------------------------------------

    def advance(self, batch: Batch, now: float) -> int:
        """Note a batch, and return by how much its stream advanced: 0 for a repetition, above 1 after a gap."""
        found = self._database.execute("SELECT number FROM stream WHERE name = ?", (batch.stream,)).fetchone()
        # A new file has missed the beginning of every running stream, and has lost nothing by that.
        is_new_file = now - self._total(_SINCE) < NEW_FILE_SECONDS
        before: int = found[0] if found else batch.number - 1 if is_new_file else 0
        number = max(before, batch.number)
        self._database.execute("INSERT OR REPLACE INTO stream VALUES (?, ?, ?)", (batch.stream, number, now))
        return number - before

    def add(self, batch: Batch, now: float) -> list[MessageEvent]:
        """Count the events of a batch and store them, all or none. Return those that are kept. Raises sqlite3.Error."""
        if (hour := int(now // 3600)) != self._hour:
            self._hour, self._over_budget = hour, Counter()
        with Transaction(self._database) as database:
            number, heard_at = self.last, max(now, self._heard_at(self.last))
            kept, events, terms, counts = [], [], [], Counter[tuple[str, str]]()
            for event, line in zip(batch.events, batch.body.split(b"\n"), strict=False):
                counts[_counted_as(event)] += 1
                if event.duration_ns:
                    counts[_LATENCY, str(bisect_left(LATENCY_BOUNDS_SECONDS, event.duration_ns / 1e9))] += 1
                if event.over_budget:
                    counts[Action.RECEIVED, ""] += 1  # it has no such event
                    self._over_budget[event.client] += 1
                    if self._over_budget[event.client] > OVER_BUDGET_MAX:
                        continue
                number += 1
                kept.append(event)
                events.append((number, heard_at, event.action, event.sender, event.recipient, event.client, line))
                terms += [(number >> SLICE_BITS, hashed, number) for hashed in _hashes(event.ids)]
            counts[_LAST, ""] = len(kept)
            database.executemany("INSERT INTO event VALUES (?, ?, ?, ?, ?, ?, ?)", events)
            database.executemany("INSERT INTO term VALUES (?, ?, ?)", terms)
            database.executemany(_COUNTED, [(*key, count) for key, count in counts.items()])
        return kept

    def trim(self, now: float) -> None:
        """Drop the events that exceed the limits of age, number or bytes. Raises sqlite3.Error."""
        with Transaction(self._database) as database:
            database.execute("DELETE FROM stream WHERE heard_at < ?", (now - 2 * KEPT_SECONDS,))
            oldest, last = self.oldest, self.last
            in_time = self._first_since(now - KEPT_SECONDS)
            first = max(in_time, last + 1 - EVENTS_MAX)
            pages, free, page_bytes = (
                database.execute(f"PRAGMA {name}").fetchone()[0]
                for name in ("page_count", "freelist_count", "page_size")
            )
            if (used := (pages - free) * page_bytes) > BYTES_MAX:
                first = max(first, last + 1 - int((last + 1 - oldest) * BYTES_MAX / used))
            if first > oldest:
                database.execute("DELETE FROM event WHERE number < ?", (first,))
                database.execute("DELETE FROM term WHERE slice < ?", (first >> SLICE_BITS,))
                database.execute(_COUNTED, (_EARLY, "", first - in_time))

    # ---- reading -----------------------------------------------------------------------------------

    def find(self, ids: set[str]) -> Events:
        """Return the events that have or reference one of `ids`, oldest first; at most the last `MOST_EVENTS`."""
        oldest, last = self.oldest, self.last
        hashes = str(sorted(_hashes(ids)))
        slices = range(oldest >> SLICE_BITS, (last >> SLICE_BITS) + 1)
        numbers = {number for each in slices for (number,) in self._database.execute(_WITH_IDS, (each, hashes))}
        found: list[IndexedEvent] = []
        for number in sorted(filter(last.__ge__, numbers), reverse=True):
            rows = self._database.execute("SELECT number, line FROM event WHERE number = ?", (number,))
            found += [each for each in _decode_rows(rows) if not ids.isdisjoint(each.event.ids)]
            if len(found) == MOST_EVENTS:
                break
        return Events(oldest, last, found[::-1])

    def newest(self, query: Query, now: float) -> Events:
        """Return the events that match the query's filters, newest first."""
        oldest, last = self.oldest, self.last
        bounds = {"first": self._first_since(now - query.since) if query.since else oldest}
        bounds["before"] = min(query.before, self._first_since(now - query.until) if query.until else last + 1)
        is_rare = query.outcome not in ("", Action.RECEIVED, Action.FORWARDED)
        stage = f"stage = :outcome AND {_IS_RARE}" if is_rare else ":outcome IN ('', stage)"
        if query.outcome == Action.UNREPORTED:
            stage = _IS_UNREPORTED
        rows = self._database.execute(
            f"""SELECT number, line FROM event WHERE number >= :first AND number < :before AND {stage}
            AND {named_as("sender", "sender", "client")} AND {named_as("recipient", "recipient")}
            AND {named_as("client", "sender", "recipient", "client")}
            AND (:use_case = '' OR instr(CAST(line AS TEXT), '"hubex.use_case":' || json_quote(:use_case)))
            ORDER BY number DESC LIMIT :most""",  # noqa: S608
            with_names(self._database, query) | bounds,
        )
        return Events(oldest, last, _decode_rows(rows))

    def following(self, after: int, most: int) -> Events:
        """Return the events after a number, oldest first."""
        oldest = self.oldest
        query = "SELECT number, line FROM event WHERE number > ? ORDER BY number LIMIT ?"
        found = _decode_rows(self._database.execute(query, (after, most)))
        return Events(oldest, found[-1].number if found else after, found)

    def totals(self) -> Totals:
        """Return the counts since the file was created."""
        counters: dict[str, dict[str, float]] = {name: {} for name in _OUTCOMES}
        buckets = [0] * (len(LATENCY_BOUNDS_SECONDS) + 1)
        for name, label, count in self._database.execute("SELECT name, label, count FROM total"):
            if name in counters:
                counters[name][label] = count
            elif name == _LATENCY:
                buckets[int(label)] = count
        bounds = [*map(str, LATENCY_BOUNDS_SECONDS), "+Inf"]
        return Totals(self._total(_SINCE), counters, dict(zip(bounds, accumulate(buckets), strict=True)))

    def _first_since(self, when: float) -> int:
        """Return the number of the first event that arrived at or after `when`."""
        numbers = range(self.oldest, self.last + 1)
        return numbers.start + bisect_left(numbers, when, key=self._heard_at)

    def _heard_at(self, number: int) -> float:
        """Return when an event arrived, in epoch seconds; 0 if it is not kept."""
        found = self._database.execute("SELECT heard_at FROM event WHERE number = ?", (number,)).fetchone()
        return found[0] if found else 0.0


def named_as(parameter: str, *columns: str) -> str:
    """Return the SQL condition that a parameter is empty, or names the party in one of the columns (`with_names`)."""
    # LIKE spares most rows the call of Python.
    tests = (f"{column} LIKE :{parameter}_like AND is_named(:{parameter}, {column})" for column in columns)
    return f"(:{parameter} = '' OR {' OR '.join(tests)})"


def with_names(database: sqlite3.Connection, query: Query) -> dict[str, Any]:
    """Prepare a connection for `named_as`, and return the query's parameters."""
    database.create_function("is_named", 2, is_named, deterministic=True)
    asked = asdict(query)
    return asked | {f"{key}_like": f"%{'%'.join(_words(asked[key]))}%" for key in ("sender", "recipient", "client")}


@lru_cache(maxsize=4096)
def is_named(name: str, party: str) -> bool:
    """Return whether a name is a party's id, or its last part or the first words of that: "SDIS 50", "samu"."""
    words = _words(name)
    return name == party or (
        bool(words) and "." not in name and _words(party.rpartition(".")[2])[: len(words)] == words
    )


def _words(name: str) -> list[str]:
    """Split "samu050" into "samu" and "50"."""
    return re.findall(r"[a-z]+|[1-9][0-9]*|0(?![0-9])", name.lower())


def _decode_rows(rows: Iterable[tuple[int, bytes]]) -> list[IndexedEvent]:
    return [IndexedEvent(number, decode_event(line)) for number, line in rows]


def _hashes(ids: Iterable[str]) -> set[int]:
    return {crc32(identifier.encode()) for identifier in ids}


def _counted_as(event: MessageEvent) -> tuple[str, str]:
    """Return the name and label that the hub's own counters use (`router.observe.catalogue`)."""
    match event.action:
        case "refused":
            return "refused", str(event.status_code)
        case "retried":
            return "retried", event.queue
        case "parked":
            return "parked", event.reason
        case "discarded" | "expired":
            return "discarded", event.reason
    return event.action, ""
