"""Shows how SQLite finds the rows of a statement, which does not depend on the machine's load."""

import re
import sqlite3
from collections.abc import Iterator
from contextlib import contextmanager
from typing import NamedTuple

_ACCESS = re.compile(r"(?:SCAN|SEARCH) (?!CONSTANT ROW)(\w+)(?:.* INDEX (\w+))?")


class Lookup(NamedTuple):
    """One access to a table in a query plan."""

    table: str
    """The table's name, or its alias in the statement."""
    index: str
    """The name of the index that SQLite uses, or "" if it reads the table itself."""
    columns: frozenset[str]
    """The columns whose values SQLite looks up. Without any, it walks all rows, or a range."""


@contextmanager
def lookups_of(database: sqlite3.Connection) -> Iterator[set[Lookup]]:
    """Give a set that, after the block, has the lookups of all statements that the block ran."""
    statements: list[str] = []
    lookups: set[Lookup] = set()
    database.set_trace_callback(statements.append)
    try:
        yield lookups
    finally:
        database.set_trace_callback(None)
    for statement in statements:
        for *_, step in database.execute(f"EXPLAIN QUERY PLAN {statement}"):
            if access := _ACCESS.match(step):
                # To build an automatic index, SQLite reads the whole table.
                columns = () if "AUTOMATIC" in step else re.findall(r"(\w+)=\?", step)
                lookups.add(Lookup(access[1], access[2] or "", frozenset(columns)))
