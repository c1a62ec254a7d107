"""Runs and imported books, in an SQLite file of their own. For one thread; a command may use the same file."""

import time
from pathlib import Path
from typing import Final

import msgspec
from msgspec import Struct

from ihm.database import RECETTE_STEPS, open_database
from ihm.recette.book import Book
from ihm.recette.run import Run, Verdict, verdict_of
from watch.database import transaction

EVERYBODY: Final = ""
CLIENT_MAX_BYTES: Final = 50_000_000
"""Above this, a client's oldest runs go. Our book takes about 0.4 MB each time."""
CLIENT_MAX_BOOKS: Final = 5

_TRIM: Final = """
DELETE FROM recette_run WHERE id IN (
    SELECT id FROM (
        SELECT id, sum(length(run)) OVER (ORDER BY started_at DESC) AS bytes FROM recette_run WHERE client = ?
    ) WHERE bytes > ?
)
"""


class LastRun(Struct, frozen=True):
    id: str
    verdict: Verdict
    at: float
    pack: str
    is_attended: bool


class Store:
    """Methods raise sqlite3.Error."""

    def __init__(self, ihm_file: Path) -> None:
        """Open the file beside `ihm.file`, whose size limit is for messages. Raises SettingsError."""
        self._database = open_database(ihm_file.with_name(f"{ihm_file.stem}-recette.sqlite"), RECETTE_STEPS)

    def close(self) -> None:
        self._database.close()

    def add_book(self, book: Book, client: str = EVERYBODY) -> None:
        """Offer a book to one client or to all. It replaces an older one of the same name."""
        with transaction(self._database) as database:
            old = [each.edition for each in self._books_of(client) if each.edition.key != book.edition.key]
            kept = [each for each in old if each.name != book.edition.name][: CLIENT_MAX_BOOKS - 1 if client else None]
            gone = [(client, each.key) for each in old if each not in kept]
            database.executemany("DELETE FROM recette_book WHERE client = ? AND key = ?", gone)
            row = book.edition.key, client, time.time(), msgspec.json.encode(book)
            database.execute("INSERT OR REPLACE INTO recette_book VALUES (?, ?, ?, ?)", row)

    def books(self, client: str) -> list[Book]:
        """Return the books of all, then the client's own; of each the newest first."""
        return [*self._books_of(EVERYBODY), *self._books_of(client)]

    def _books_of(self, client: str) -> list[Book]:
        rows = self._database.execute("SELECT book FROM recette_book WHERE client = ? ORDER BY at DESC", (client,))
        return [msgspec.json.decode(book, type=Book) for (book,) in rows]

    def save(self, run: Run) -> None:
        facts = run.id, run.client, run.edition.key, run.number, run.pack, verdict_of(run), run.is_attended
        row = *facts, run.is_closed, run.started_at, run.changed_at, msgspec.json.encode(run)
        self._database.execute("INSERT OR REPLACE INTO recette_run VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?)", row)

    def trim(self, client: str) -> None:
        self._database.execute(_TRIM, (client, CLIENT_MAX_BYTES))

    def forget(self, before: dict[str, float]) -> None:
        """Drop the runs and books of these clients, each before its epoch seconds."""
        with transaction(self._database) as database:
            database.executemany("DELETE FROM recette_run WHERE client = ? AND started_at < ?", before.items())
            database.executemany("DELETE FROM recette_book WHERE client = ? AND at < ?", before.items())

    def run(self, client: str, identifier: str) -> Run | None:
        return next(iter(self._runs("client = ? AND id = ?", client, identifier)), None)

    def open_runs(self, client: str) -> list[Run]:
        """Return a client's runs that take messages, the one that changed last first."""
        return self._runs("NOT is_closed AND client = ? ORDER BY changed_at DESC", client)

    def open_since(self, moment: float) -> list[Run]:
        """Return the open runs of all clients that have changed since then, or that go on by themselves."""
        return self._runs("NOT is_closed AND (changed_at > ? OR NOT is_attended)", moment)

    def open_ids(self) -> set[tuple[str, str]]:
        """Return the client and the id of each open run."""
        return set(self._database.execute("SELECT client, id FROM recette_run WHERE NOT is_closed"))

    def closed_with(self, client: str, since: float, distribution_id: str) -> list[Run]:
        """Return a client's closed runs that have changed since then, and mention this id somewhere."""
        where = "client = ? AND is_closed AND changed_at > ? AND instr(run, ?)"
        return self._runs(where, client, since, msgspec.json.encode(distribution_id))

    def latest(self, client: str, most: int) -> list[Run]:
        return self._runs("client = ? ORDER BY started_at DESC LIMIT ?", client, most)

    def _runs(self, where: str, *values: object) -> list[Run]:
        rows = self._database.execute(f"SELECT run FROM recette_run WHERE {where}", values)  # noqa: S608
        return [msgspec.json.decode(run, type=Run) for (run,) in rows]

    def last_runs(self, client: str) -> dict[tuple[str, int], LastRun]:
        """Return the client's newest run of each case, by the book's key and the case's index."""
        query = "SELECT book, number, id, verdict, started_at, pack, is_attended FROM recette_run WHERE client = ?"
        rows = self._database.execute(f"{query} ORDER BY started_at", (client,))
        return {(book, number): LastRun(*rest) for book, number, *rest in rows}
