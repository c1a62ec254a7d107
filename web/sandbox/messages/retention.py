"""Deletes from the message store what is too old, too much, or no longer a client's own."""

import sqlite3
from collections.abc import Mapping
from typing import Final

from storage.database import transaction

KEPT_SECONDS: Final = 7 * 86_400
MAX_BYTES: Final = 500_000_000
_DATED_TABLES: Final = ("message", "body", "sent_copy", "robot_copy", "recent")


def forget_contents(database: sqlite3.Connection, before: Mapping[str, float]) -> None:
    """Delete each client's bodies and titles from before `before[client]`, in epoch seconds.

    Raises sqlite3.Error.
    """
    database.create_function("limit_of", 1, before.get)
    with transaction(database):
        database.execute("DELETE FROM body WHERE at < limit_of(client)")
        database.execute("DELETE FROM sent_copy WHERE at < limit_of(client)")
        database.execute("DELETE FROM robot_copy WHERE at < limit_of(client)")
        database.execute(
            "UPDATE message SET title = '' WHERE title != '' AND at < limit_of(publisher)"
        )
        database.execute(
            "UPDATE arrival SET title = '' WHERE title != ''"
            " AND limit_of(client) > (SELECT min(at) FROM message WHERE id = arrival.id)"
        )


def trim(database: sqlite3.Connection, now: float) -> None:
    """Drop rows older than seven days, then the oldest tenth while the file exceeds 500 MB."""
    _drop_before(database, now - KEPT_SECONDS)
    while _size_bytes(database) > MAX_BYTES:
        times = " UNION ALL ".join(f"SELECT at FROM {table}" for table in _DATED_TABLES)
        row = database.execute(
            f"SELECT at FROM ({times}) ORDER BY at LIMIT 1 OFFSET (SELECT count(*) / 10 "
            f"FROM ({times}))"
        ).fetchone()
        if row is None:
            return
        _drop_before(database, row[0] + 0.001)


def _drop_before(database: sqlite3.Connection, moment: float) -> None:
    with transaction(database):
        for table in _DATED_TABLES:
            database.execute(f"DELETE FROM {table} WHERE at < ?", (moment,))


def _size_bytes(database: sqlite3.Connection) -> int:
    (used,) = database.execute(
        "SELECT (page_count - freelist_count) * page_size"
        " FROM pragma_page_count, pragma_freelist_count, pragma_page_size"
    ).fetchone()
    return int(used)
