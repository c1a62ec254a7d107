"""Tests the migrations of the web server's SQLite files. tests/stored has what releases wrote."""

import multiprocessing
import sqlite3
import threading
from contextlib import closing
from multiprocessing.synchronize import Barrier
from pathlib import Path
from typing import Any

import pytest

from router.settings.strict import SettingsError
from tests.stored import STORED, sql
from tests.stored.events import SAMU, VHOST
from tests.stored.pages import writer as pages
from tests.support.recette import PACK, report_of
from web.sandbox.messages.store import MessageStore
from web.sandbox.recette import report
from web.sandbox.recette.store import RunStore
from web.shared.database import open_database

STEPS = (
    "CREATE TABLE word (text TEXT); INSERT INTO word VALUES ('a;b');",
    "ALTER TABLE word ADD count DEFAULT 7",
)
EDITOR = "fr.health.samu094"


def store_with_an_early_run(folder: Path) -> RunStore:
    """Return a store whose one run lacks the fields that the fixtures of tests/stored all have."""
    dump = Path(__file__).with_name("run_without_later_fields.sql")
    sql.restore(dump.read_text(), folder / "ihm-recette.sqlite")
    return RunStore(folder / "ihm.sqlite")


def rows(file: Path, query: str) -> list[Any]:
    with closing(sqlite3.connect(file)) as database:
        return database.execute(query).fetchall()


def test_a_run_without_its_books_origin_and_validity_is_read(tmp_path: Path) -> None:
    with closing(store_with_an_early_run(tmp_path)) as store:
        (run,) = store.latest(EDITOR, 9)
    assert "Book of unrecorded origin" in report.as_html(report_of(run, lang="en"), "en")
    assert run.case.steps[0].is_valid_in(PACK)


@pytest.mark.parametrize("status", ["Actual", "Exercise"])
@pytest.mark.parametrize("body", ['{"distributionStatus": "%s"}', "<distributionStatus>%s</"])
def test_the_migration_finds_the_exercises_among_the_stored_bodies(
    tmp_path: Path, body: str, status: str
) -> None:
    file = pages.DATABASE.restore(STORED / "pages" / "fd7d7514", tmp_path)
    with closing(sqlite3.connect(file)) as database, database:
        database.execute("UPDATE body SET content = ?", [(body % status).encode()])
    with closing(MessageStore(file)) as message_store:
        message = message_store.lists.message(VHOST, SAMU, "exercise")
    assert message and message.is_exercise is (status == "Exercise")


def test_opening_a_database_runs_only_its_missing_migrations(tmp_path: Path) -> None:
    for steps in (STEPS[:1], STEPS, STEPS):
        open_database(tmp_path / "a", steps).close()
    assert rows(tmp_path / "a", "SELECT * FROM word") == [("a;b", 7)]


def test_a_failed_database_migration_is_rolled_back_completely(tmp_path: Path) -> None:
    open_database(tmp_path / "a", STEPS[:1]).close()
    with pytest.raises(SettingsError, match="no such table: absent"):
        open_database(tmp_path / "a", (*STEPS, "DELETE FROM word; DROP TABLE absent"))
    assert rows(tmp_path / "a", "SELECT * FROM word, pragma_user_version") == [("a;b", 1)]


@pytest.mark.parametrize("journal", ["WAL", "DELETE"])
def test_a_database_of_a_newer_release_is_refused_and_left_unchanged(
    tmp_path: Path, journal: str
) -> None:
    file = tmp_path / "a.sqlite"
    with closing(open_database(file, STEPS)) as database:
        database.execute(f"PRAGMA journal_mode = {journal}")
    before = file.read_bytes()
    with pytest.raises(
        SettingsError,
        match=r"ihm\.file: a\.sqlite is of a newer release \(its version is 2, .* 1\)",
    ):
        open_database(file, STEPS[:1])
    assert file.read_bytes() == before


def test_a_file_that_is_not_sqlite_is_refused_and_left_unchanged(tmp_path: Path) -> None:
    (tmp_path / "a").write_text("a letter\n" * 200)
    for file in (tmp_path / "a", tmp_path / "missing" / "a"):
        with pytest.raises(SettingsError, match=r"ihm\.file: cannot be used"):
            open_database(file, STEPS)
    assert (tmp_path / "a").read_text() == "a letter\n" * 200


def open_together(files: list[Path], barrier: Barrier) -> None:
    try:
        for file in files:
            barrier.wait()
            open_database(file, STEPS).close()
    except SettingsError:
        barrier.abort()
        raise


def test_processes_opening_a_database_concurrently_run_each_migration_once(tmp_path: Path) -> None:
    files, context = (
        [tmp_path / str(number) for number in range(40)],
        multiprocessing.get_context("spawn"),
    )
    for file in files[::2]:
        open_database(file, STEPS[:1]).close()
    barrier = context.Barrier(3)
    processes = [
        context.Process(target=open_together, args=(files, barrier)) for _ in range(barrier.parties)
    ]
    for process in processes:
        process.start()
    for process in processes:
        process.join()
    assert [process.exitcode for process in processes] == [0, 0, 0]
    assert all(rows(file, "SELECT * FROM word") == [("a;b", 7)] for file in files)


def test_opening_a_new_database_waits_for_another_process_that_holds_its_lock(
    tmp_path: Path,
) -> None:
    other = sqlite3.connect(tmp_path / "a", isolation_level=None, check_same_thread=False)
    other.execute("BEGIN IMMEDIATE")
    ending = threading.Timer(0.2, other.close)
    ending.start()
    open_database(tmp_path / "a", STEPS).close()
    ending.join()


def test_purging_acceptance_runs_deletes_only_the_older_runs_of_the_given_client(
    tmp_path: Path,
) -> None:
    with closing(store_with_an_early_run(tmp_path)) as store:
        for before, left in (
            ({EDITOR: 0.0, "fr.health.other": float("inf")}, 1),
            ({EDITOR: float("inf")}, 0),
        ):
            store.forget(before)
            assert len(store.latest(EDITOR, 9)) == left
