"""Empties the table `event`, in which a file of an earlier format has one row for each event."""

import sqlite3
from bisect import bisect_right
from operator import itemgetter
from typing import Any

from msgspec import convert, msgpack

from router.cause import BrokenRule
from router.core.protocol.reference import Reference
from router.observe.events import MessageEvent


def take_oldest(database: sqlite3.Connection, most: int) -> tuple[int, float, list[MessageEvent]]:
    """Delete the oldest rows. Return their first number, their last time, and their events."""
    rows = database.execute(
        "SELECT number, heard_at, fields FROM event ORDER BY 1 LIMIT ?", (most,)
    ).fetchall()
    if not rows:
        return 0, 0.0, []
    layouts = database.execute("SELECT first_number, names FROM event_layout ORDER BY 1")
    names_from = [(first_number, str(names).split()) for first_number, names in layouts]
    events = []
    for number, _, fields in rows:
        _, names = names_from[bisect_right(names_from, number, key=itemgetter(0)) - 1]
        events.append(_event(names, msgpack.decode(fields)))
    last, heard_at, _ = rows[-1]
    database.execute("DELETE FROM event WHERE number <= ?", (last,))
    database.execute("DELETE FROM term")
    return rows[0][0], heard_at, events


def _event(names: list[str], values: list[Any]) -> MessageEvent:
    """Build an event from stored values. A field that they lack gets its default."""
    stored = dict(zip(names, values, strict=False))
    fields = MessageEvent.__struct_fields__
    event = MessageEvent(**{name: stored[name] for name in fields if name in stored})
    event.more_references = convert(event.more_references, tuple[Reference, ...])
    # MessagePack has no tuples, and only an equal default is left out of an event's line.
    event.faults = convert(event.faults, tuple[BrokenRule, ...])
    return event
