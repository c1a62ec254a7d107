"""Stores the recent events of each message, to recompute its status when another arrives."""

import sqlite3
from collections.abc import Iterable
from typing import Final
from zlib import crc32

import msgspec

from router.observe.events import MessageEvent, decode_event
from watch.state import Status, statuses

EVENTS_MAX: Final = 64
"""The most events kept for one id and one publisher.

Because the limit is per publisher, a client that repeats an id evicts only its own events.
"""

RECIPIENT: Final = """nullif(json_extract(CAST(line AS TEXT), '$."hubex.recipient"'), '')"""
"""SQL for the recipient of a stored event, which is NULL if the event names none."""

_DROP_SURPLUS: Final = """
DELETE FROM recent WHERE rowid IN
(SELECT rowid FROM recent WHERE id = ? AND client = ?
 ORDER BY at DESC, checksum DESC LIMIT -1 OFFSET ?)
"""


def add_events(
    database: sqlite3.Connection, events: Iterable[tuple[str, MessageEvent]]
) -> dict[str, list[Status]]:
    """Store (id, event) pairs, and return the new statuses by id. A repeated event changes nothing.

    Call it inside a transaction. Raises sqlite3.Error."""
    rows = []
    for identifier, event in events:
        line = msgspec.json.encode(event)
        rows.append((identifier, event.client, event.at.timestamp(), crc32(line), line))
    database.executemany("INSERT OR IGNORE INTO recent VALUES (?, ?, ?, ?, ?)", rows)
    database.executemany(
        _DROP_SURPLUS, {(identifier, client, EVENTS_MAX) for identifier, client, *_ in rows}
    )
    return {
        identifier: read_statuses(database, identifier)
        for identifier in dict.fromkeys(row[0] for row in rows)
    }


def has_several_recipients(database: sqlite3.Connection, identifier: str, publisher: str) -> bool:
    """Return whether a publisher's events about an id name several recipients. Decodes no event."""
    query = f"SELECT count(DISTINCT {RECIPIENT}) > 1 FROM recent WHERE id = ? AND client = ?"
    return bool(database.execute(query, (identifier, publisher)).fetchone()[0])


def read_statuses(database: sqlite3.Connection, identifier: str) -> list[Status]:
    """Return the status of each message with this id, oldest first."""
    found = statuses(read_events(database, identifier))
    return [status for status in found if status.subject.distribution_id == identifier]


def read_events(database: sqlite3.Connection, identifier: str) -> list[MessageEvent]:
    """Return the events of the messages with this id, and the events of the answers to them."""
    return [
        decode_event(line)
        for (line,) in database.execute("SELECT line FROM recent WHERE id = ?", (identifier,))
    ]
