"""Lists the parties of the stored events, so that a search by name can look up their ids.

Clients can invent parties, so the list is bounded. A party that is not in it is indexed by its
hints (`watch.traces.parties`), which lie with its events and go with them.
"""

import sqlite3
from collections import Counter
from collections.abc import Iterator
from typing import Final

import msgspec

MOST_KNOWN: Final = 10_000
LONGEST_KNOWN_BYTES: Final = 100


class KnownParties:
    """The table `trace_party`. Call the writing methods inside a transaction."""

    def __init__(self, database: sqlite3.Connection) -> None:
        self._database = database

    def add(self, chunk: int, parties: Counter[str]) -> set[str]:
        """List the parties of a chunk, the most frequent first. Return those that find no room."""
        execute = self._database.execute
        short = [
            party
            for party, _ in parties.most_common()
            if 0 < len(party.encode()) <= LONGEST_KNOWN_BYTES
        ]
        query = """UPDATE trace_party SET pack = ?
            WHERE id IN (SELECT value FROM json_each(?)) RETURNING id"""
        known = {party for (party,) in execute(query, (chunk, msgspec.json.encode(short).decode()))}
        query = "SELECT count(*) FROM (SELECT 1 FROM trace_party LIMIT ?)"
        (count,) = execute(query, (MOST_KNOWN,)).fetchone()
        new = [party for party in short if party not in known][: MOST_KNOWN - count]
        self._database.executemany(
            "INSERT OR REPLACE INTO trace_party VALUES (?, ?)", [(party, chunk) for party in new]
        )
        return parties.keys() - {"", *known, *new}

    def like(self, pattern: str) -> Iterator[str]:
        """Yield the senders, recipients and clients whose ids are LIKE `pattern`."""
        rows = self._database.execute("SELECT id FROM trace_party WHERE id LIKE ?", (pattern,))
        return (party for (party,) in rows)

    def drop(self, last: int) -> None:
        """Forget the parties that have no event after the number `last`."""
        # The file of an earlier release may have millions, which must not go in one transaction.
        self._database.execute(
            """DELETE FROM trace_party
            WHERE id IN (SELECT id FROM trace_party WHERE pack <= ? LIMIT ?)""",
            (last, MOST_KNOWN),
        )
