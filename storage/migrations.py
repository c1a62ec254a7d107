"""Brings an SQLite file up to date by numbered steps: the watch's file, and those of the web pages.

A file's version (`PRAGMA user_version`) is the number of steps applied to it. All missing steps run
in one transaction, so a kill or a full disk leaves the old file. To change a table, add a step and
never edit one (docs/how-to/contributors/change-stored-data.md).
"""

import sqlite3
import time
from collections.abc import Iterator, Mapping, Sequence
from contextlib import ExitStack, closing
from pathlib import Path

from msgspec import Struct

from storage.database import BUSY_SECONDS, connect, transaction


class LaterFile(sqlite3.DatabaseError):
    """The file has a version that this release does not know."""

    def __init__(self, version: int, known: int) -> None:
        super().__init__(
            f"is of a newer release (its version is {version}, this one knows {known})"
        )


class Migrations(Struct, frozen=True):
    """The steps that make one kind of file. Each is an SQL script.

    `other_versions` maps a version that is no number of steps to the steps that such a file has.
    """

    steps: Sequence[str]
    other_versions: Mapping[int, int] = {}

    def applied_to(self, database: sqlite3.Connection) -> int:
        """Return how many steps a file has. Raises LaterFile."""
        (version,) = database.execute("PRAGMA user_version").fetchone()
        count: int = self.other_versions.get(version, version)
        if not 0 <= count <= len(self.steps):
            raise LaterFile(version, len(self.steps))
        return count

    def apply(self, database: sqlite3.Connection) -> None:
        """Run the missing steps in one transaction. Raises sqlite3.Error."""
        if self.applied_to(database) == len(self.steps):
            return
        with transaction(database):
            # Read the version again under the lock: another process may have migrated the file.
            for step in self.steps[self.applied_to(database) :]:
                for statement in _statements(step):
                    database.execute(statement)
            database.execute(f"PRAGMA user_version = {len(self.steps)}")

    def open(self, file: Path) -> sqlite3.Connection:
        """Open or create a file for use by one thread, and apply its missing steps.

        Raises OSError or sqlite3.Error, and then leaves the file unchanged.
        """
        if file.exists():  # look first: `connect` may write to it
            with closing(sqlite3.connect(file, timeout=BUSY_SECONDS)) as database:
                self.applied_to(database)
        with ExitStack() as on_error:
            database = on_error.enter_context(closing(_connect_patiently(file)))
            self.apply(database)
            on_error.pop_all()
        return database


def _connect_patiently(file: Path) -> sqlite3.Connection:
    """Connect to the database, and retry while it is locked.

    SQLite does not wait by itself when two processes turn on a new file's write-ahead log at once.
    """
    ends_at = time.monotonic() + BUSY_SECONDS
    while True:
        try:
            return connect(file)
        except sqlite3.OperationalError as error:
            if error.sqlite_errorcode != sqlite3.SQLITE_BUSY or time.monotonic() > ends_at:
                raise
        time.sleep(0.01)


def _statements(script: str) -> Iterator[str]:
    """Split an SQL script into statements, because `executescript` would end the transaction."""
    statement = ""
    for piece in script.split(";"):
        statement += f"{piece};"
        if sqlite3.complete_statement(statement):
            yield statement
            statement = ""
