"""Remembers the periods of which the watch lacks events, so that a search can say so."""

import sqlite3
from typing import Final

from watch.api import Gap

JOINED_SECONDS: Final = 600.0
"""A client's gaps that are closer than this become one."""
MOST_GAPS: Final = 100
"""Beyond this number, a client's oldest gaps become one, because every answer has all gaps."""


class Gaps:
    """The table `trace_gap`. Call the writing methods inside a transaction."""

    def __init__(self, database: sqlite3.Connection) -> None:
        self._database = database

    def add(self, gap: Gap) -> None:
        near = "FROM trace_gap WHERE client = ? AND until >= ? AND since <= ?"
        values = gap.client, gap.since - JOINED_SECONDS, gap.until + JOINED_SECONDS
        periods = self._database.execute(f"SELECT since, until {near}", values).fetchall()
        starts, ends = zip((gap.since, gap.until), *periods, strict=True)
        self._database.execute(f"DELETE {near}", values)
        self._database.execute(
            "INSERT INTO trace_gap VALUES (?, ?, ?)", (gap.client, max(ends), min(starts))
        )
        self._join_oldest(gap.client)

    def _join_oldest(self, client: str) -> None:
        execute = self._database.execute
        query = "SELECT until FROM trace_gap WHERE client = ? ORDER BY 1 DESC LIMIT 2 OFFSET ?"
        ends = execute(query, (client, MOST_GAPS - 1)).fetchall()
        if len(ends) > 1:
            (until,), _ = ends
            query = "DELETE FROM trace_gap WHERE client = ? AND until <= ? RETURNING since"
            (since,) = min(execute(query, (client, until)))
            execute("INSERT INTO trace_gap VALUES (?, ?, ?)", (client, until, since))

    def all(self) -> list[Gap]:
        rows = self._database.execute("SELECT since, until, client FROM trace_gap ORDER BY 1, 3")
        return [Gap(*row) for row in rows]

    def drop_before(self, when: float) -> None:
        self._database.execute("DELETE FROM trace_gap WHERE until < ?", (when,))

    def drop_after(self, when: float) -> None:
        """Remove what a clock that was ahead has noted of the time to come."""
        self._database.execute("DELETE FROM trace_gap WHERE since > ?", (when,))
        query = "UPDATE OR REPLACE trace_gap SET until = ?1 WHERE until > ?1"
        self._database.execute(query, (when,))
