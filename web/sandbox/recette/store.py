"""Stores acceptance runs, imported books and issued reports in their own SQLite file.

Use a store from one thread only. A command in another process may open the same file.
"""

import time
from collections.abc import Iterable
from pathlib import Path
from typing import Final

import msgspec
from msgspec import Struct

from storage.database import transaction
from web.sandbox.recette.book import Book, StoredBook, decode_stored_book
from web.sandbox.recette.confirmation import Confirmation, ConfirmationState
from web.sandbox.recette.run import Run
from web.sandbox.recette.verdicts import (
    RecetteVerdict,
    fixed_at,
    is_finished,
    is_fixed,
    is_given_up,
    verdict_of,
)
from web.shared.database import RECETTE_STEPS, open_database

EVERYBODY: Final = ""
CLIENT_MAX_BYTES = 50_000_000
CLIENT_MAX_RUNS = 5000
"""Beyond either limit, a client's oldest runs are deleted. Running hubex's book stores 0.4 MB."""
OPEN_MAX_BYTES = 3_000_000
OPEN_MAX_RUNS = 100
"""Beyond either limit, a client's oldest open runs are closed.

The limits are low because all open runs of a client are read for each of its messages.
"""
CLIENT_MAX_BOOKS: Final = 5
CLIENT_MAX_REPORTS: Final = 1000

_SURPLUS: Final = """id IN (
    SELECT id FROM (
        SELECT id, sum(size) OVER newer AS bytes, count(*) OVER newer AS runs
        FROM (SELECT id, changed_at, length(run) AS size FROM recette_run WHERE client = ? AND {})
        WINDOW newer AS (ORDER BY changed_at DESC)
    ) WHERE bytes > ? OR runs > ?
)"""


class LastRun(Struct, frozen=True):
    """A summary of the run that is a client's result of one test case."""

    id: str
    verdict: RecetteVerdict
    at: float
    pack: str
    is_attended: bool


class RunStore:
    """The database of acceptance tests. Methods raise sqlite3.Error."""

    def __init__(self, ihm_file: Path) -> None:
        """Open the database beside `ihm.file`. Raises SettingsError.

        It is a separate file because the size limit of `ihm.file` is meant for messages.
        """
        self._database = open_database(
            ihm_file.with_name(f"{ihm_file.stem}-recette.sqlite"), RECETTE_STEPS
        )

    def close(self) -> None:
        self._database.close()

    def add_book(self, book: Book, client: str = EVERYBODY) -> None:
        """Offer a book to one client or to all, replacing an older book of the same name.

        A client keeps only its `CLIENT_MAX_BOOKS` newest books.
        """
        with transaction(self._database) as database:
            old = [
                each.edition
                for each in self._books_of(client)
                if each.edition.key != book.edition.key
            ]
            kept = [each for each in old if each.name != book.edition.name][
                : CLIENT_MAX_BOOKS - 1 if client else None
            ]
            gone = [(client, each.key) for each in old if each not in kept]
            database.executemany("DELETE FROM recette_book WHERE client = ? AND key = ?", gone)
            row = book.edition.key, client, time.time(), msgspec.json.encode(book)
            database.execute("INSERT OR REPLACE INTO recette_book VALUES (?, ?, ?, ?)", row)

    def books(self, client: str) -> list[StoredBook]:
        """Return the books offered to everybody, then the client's own; each group newest first."""
        return [*self._books_of(EVERYBODY), *self._books_of(client)]

    def _books_of(self, client: str) -> list[StoredBook]:
        rows = self._database.execute(
            "SELECT book FROM recette_book WHERE client = ? ORDER BY at DESC", (client,)
        )
        return [
            decode_stored_book(book, "operator" if client == EVERYBODY else "guest")
            for (book,) in rows
        ]

    def save(self, run: Run) -> None:
        """Store a run, and close its client's oldest open runs if they exceed the limits."""
        self._write(run)
        for old in self._runs(
            _SURPLUS.format("NOT is_closed"), run.client, OPEN_MAX_BYTES, OPEN_MAX_RUNS
        ):
            old.is_closed = True
            old.changed_at += 0.001
            self._write(old)

    def _write(self, run: Run) -> None:
        facts = (
            run.id,
            run.client,
            run.edition.key,
            run.number,
            run.pack,
            verdict_of(run),
            run.is_attended,
        )
        row = *facts, run.is_closed, run.started_at, run.changed_at, msgspec.json.encode(run)
        self._database.execute(
            "INSERT INTO recette_run VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?)"
            " ON CONFLICT (id) DO UPDATE SET verdict = excluded.verdict,"
            " is_closed = excluded.is_closed, changed_at = excluded.changed_at, run = excluded.run",
            (*row, self._next_play_order(run.client)),
        )

    def make_current(self, run: Run) -> None:
        """Put a stored run before its client's other open runs. A new run is there already."""
        self._database.execute(
            "UPDATE recette_run SET play_order = ? WHERE id = ?",
            (self._next_play_order(run.client), run.id),
        )

    def _next_play_order(self, client: str) -> float:
        query = "SELECT max(play_order) FROM recette_run WHERE NOT is_closed AND client = ?"
        (highest,) = self._database.execute(query, (client,)).fetchone()
        return (highest or 0.0) + 1

    def trim(self, client: str) -> None:
        """Delete a client's oldest runs beyond the limits of count and size.

        Only its run can tell that a provisional verdict did not hold, so such a report goes too.
        """
        now = time.time()
        with transaction(self._database) as database:
            for run in self._runs(
                _SURPLUS.format("TRUE"), client, CLIENT_MAX_BYTES, CLIENT_MAX_RUNS
            ):
                final = verdict_of(run) if is_fixed(run, now) else None
                for report in self._reports_with(run):
                    (case,) = (case for case in report.cases if case.run_id == run.id)
                    if case.is_provisional and case.verdict != final:
                        database.execute("DELETE FROM recette_report WHERE id = ?", (report.id,))
                database.execute("DELETE FROM recette_run WHERE id = ?", (run.id,))

    def _reports_with(self, run: Run) -> list[Confirmation]:
        rows = self._database.execute(
            "SELECT report FROM recette_report WHERE client = ? AND instr(report, ?)",
            (run.client, b'"run_id":' + msgspec.json.encode(run.id)),
        )
        return [msgspec.json.decode(report, type=Confirmation) for (report,) in rows]

    def forget(self, before: dict[str, float]) -> None:
        """Delete each client's runs, books and reports from before the time `before[client]`."""
        with transaction(self._database) as database:
            database.executemany(
                "DELETE FROM recette_run WHERE client = ? AND started_at < ?", before.items()
            )
            database.executemany(
                "DELETE FROM recette_book WHERE client = ? AND at < ?", before.items()
            )
            database.executemany(
                "DELETE FROM recette_report WHERE client = ? AND at < ?", before.items()
            )

    def issue(self, report: Confirmation) -> Confirmation:
        """Store the facts of a report, and return them as they were when first issued.

        The client's oldest reports beyond `CLIENT_MAX_REPORTS` are deleted.
        """
        if (known := self.confirmation(report.id)) is not None:
            return known
        with transaction(self._database) as database:
            row = report.id, report.client, report.issued_at, msgspec.json.encode(report)
            database.execute("INSERT OR IGNORE INTO recette_report VALUES (?, ?, ?, ?)", row)
            database.execute(
                "DELETE FROM recette_report WHERE id IN"
                " (SELECT id FROM recette_report WHERE client = ? ORDER BY at DESC "
                "LIMIT -1 OFFSET ?)",
                (report.client, CLIENT_MAX_REPORTS),
            )
        return report

    def confirmation(self, report_id: str) -> Confirmation | None:
        row = self._database.execute(
            "SELECT report FROM recette_report WHERE id = ?", (report_id,)
        ).fetchone()
        return None if row is None else msgspec.json.decode(row[0], type=Confirmation)

    def verdicts_now(self, report: Confirmation) -> dict[str, RecetteVerdict]:
        """Return the current verdict of each run of a report that is still stored, by run id."""
        query = "SELECT verdict FROM recette_run WHERE id = ?"
        return {
            case.run_id: RecetteVerdict(verdict)
            for case in report.cases
            for (verdict,) in self._database.execute(query, (case.run_id,))
        }

    def standing(self, report: Confirmation, now: float) -> ConfirmationState:
        """Return whether the verdicts of a report are fixed at `now`, and which have changed."""
        runs = (self.run(report.client, c.run_id) for c in report.cases if c.is_provisional)
        last_fixed_at = max((fixed_at(run) for run in runs if run is not None), default=0.0)
        verdicts = self.verdicts_now(report)
        changed = [
            (case, verdicts[case.run_id])
            for case in report.cases
            if verdicts.get(case.run_id, case.verdict) != case.verdict
        ]
        return ConfirmationState(last_fixed_at if last_fixed_at > now else 0.0, changed)

    def run(self, client: str, identifier: str) -> Run | None:
        return next(iter(self._runs("client = ? AND id = ?", client, identifier)), None)

    def open_runs(self, client: str) -> list[Run]:
        """Return a client's open runs, the most recently played first."""
        return self._runs("NOT is_closed AND client = ? ORDER BY play_order DESC", client)

    def last_change(self, client: str, identifier: str) -> tuple[str, float]:
        """Return a run's id and `changed_at` without decoding the run, or ("", 0) if none matches.

        The identifier "current" means the open run that was played last.
        """
        which = "NOT is_closed" if identifier == "current" else "id = :id"
        query = (
            f"SELECT id, changed_at FROM recette_run WHERE client = :client AND {which}"  # noqa: S608
            " ORDER BY play_order DESC"
        )
        row = self._database.execute(query, {"client": client, "id": identifier}).fetchone()
        return (row[0], row[1]) if row else ("", 0.0)

    def open_since(self, moment: float) -> list[Run]:
        """Return all clients' open runs that changed after `moment` or are unattended."""
        return self._runs("NOT is_closed AND (changed_at > ? OR NOT is_attended)", moment)

    def open_ids(self) -> set[tuple[str, str]]:
        """Return the client and the id of each open run."""
        return set(self._database.execute("SELECT client, id FROM recette_run WHERE NOT is_closed"))

    def closed_with(self, client: str, since: float, identifier: str) -> list[Run]:
        """Return a client's three newest closed runs that changed after `since` and hold an id."""
        where = (
            "client = ? AND is_closed AND changed_at > ? AND instr(run, ?)"
            " ORDER BY started_at DESC LIMIT 3"
        )
        return self._runs(where, client, since, msgspec.json.encode(identifier))

    def latest(self, client: str, most: int) -> list[Run]:
        """Return a client's `most` newest runs, newest first."""
        return self._runs("client = ? ORDER BY started_at DESC LIMIT ?", client, most)

    def _runs(self, where: str, *values: object) -> list[Run]:
        rows = self._database.execute(f"SELECT run FROM recette_run WHERE {where}", values)  # noqa: S608
        runs = [msgspec.json.decode(run, type=Run) for (run,) in rows]
        for run in runs:
            if not run.ended_at and is_finished(run):  # it was stored without this field
                run.ended_at = run.changed_at
        return runs

    def last_runs(self, client: str) -> dict[tuple[str, int], LastRun]:
        """Return the client's result of each case, by the book's key and the case's index.

        That is the newest run that was played to its end, or else the newest run.
        """
        query = (
            "SELECT book, number, id, verdict, started_at, pack, is_attended"
            " FROM recette_run WHERE client = ? ORDER BY started_at"
        )
        by_case: dict[tuple[str, int], list[LastRun]] = {}
        for book, number, *rest in self._database.execute(query, (client,)):
            by_case.setdefault((book, number), []).append(LastRun(*rest))
        return {
            case: next((run for run in reversed(runs) if self._has_ended(client, run)), runs[-1])
            for case, runs in by_case.items()
        }

    def given_up(self, client: str, summaries: Iterable[LastRun]) -> set[str]:
        """Return the ids of those among these runs that were given up."""
        unpassed = (
            RecetteVerdict.WRONG,
            RecetteVerdict.INCOMPLETE,
        )  # no other run needs to be decoded
        runs = (self.run(client, each.id) for each in summaries if each.verdict in unpassed)
        return {run.id for run in runs if run is not None and is_given_up(run)}

    def _has_ended(self, client: str, summary: LastRun) -> bool:
        if (
            summary.verdict != RecetteVerdict.WRONG
        ):  # the verdict tells, so the run need not be decoded
            return summary.verdict != RecetteVerdict.INCOMPLETE
        run = self.run(client, summary.id)
        return run is not None and bool(run.ended_at)
