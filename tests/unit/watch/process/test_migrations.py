"""The watch migrates its file whole, whatever interrupts it, and sets only a bad one aside."""

import multiprocessing
import os
import resource
import shutil
import signal
import sqlite3
from contextlib import closing
from itertools import count
from pathlib import Path

import pytest
from msgspec import msgpack

from router.settings.config import Config
from router.settings.sections import WatchConfig
from storage.migrations import Migrations
from tests.stored import STORED, sql
from tests.unit.watch.making import event, waiting_ids
from watch.process.run import Watch
from watch.process.store import ASIDE, open_store
from watch.process.tables import MIGRATIONS
from watch.traces.index import Index

FIXTURES = {1: "fd7d7514", 2: "3f884dc5", 3: "9f6c0383"}
"""A file with so many steps, as a release wrote it."""


def write_old_file(file, steps):
    sql.restore((STORED / "watch" / FIXTURES[steps] / "dump.sql").read_text("utf-8"), file)


def columns_of(file):
    query = """SELECT tables.name, group_concat(columns.name)
        FROM sqlite_schema AS tables, pragma_table_info(tables.name) AS columns GROUP BY 1"""
    with closing(sqlite3.connect(file)) as database:
        return dict(database.execute(query))


def rows_of(file, columns):
    """Return the rows of each table. The events move to other tables, so only count them."""
    with closing(sqlite3.connect(file)) as database:
        rows = {
            table: database.execute(f"SELECT {names} FROM {table}").fetchall()
            for table, names in columns.items()
            if table != "term"
        }
        count = len(rows["event"]) or len(Index(database).following(0, 100).events)
        return rows | {"event": count}


def start_watch(file):
    Watch(Config(watch=WatchConfig(file=file))).close()


def in_a_process(work, *arguments):
    process = multiprocessing.get_context("spawn").Process(target=work, args=arguments)
    process.start()
    process.join()
    return process.exitcode


@pytest.mark.parametrize("steps", FIXTURES)
def test_an_old_file_is_migrated_whole(file, steps, monkeypatch):
    monkeypatch.setattr("watch.traces.index.CHUNK_EVENTS", 5)
    write_old_file(file, steps)
    columns = columns_of(file)
    before = rows_of(file, columns)
    with closing(open_store(file, pytest.fail)) as store:
        assert rows_of(file, columns) == before
        assert "waits" in waiting_ids(store) and store.index.numbering
        assert len(store.index.find({"acknowledged"}).events) == 2


def die_before(moment):
    """Make this process kill itself before a statement of the migration, counted from 0."""
    statements = count()
    apply = Migrations.apply

    def count_down(_statement):
        if next(statements) == moment:
            os.kill(os.getpid(), signal.SIGKILL)

    def apply_and_die(migrations, database):
        if migrations is MIGRATIONS:
            # With so small a cache, the unfinished transaction reaches the disk.
            database.execute("PRAGMA cache_size = 1")
            database.set_trace_callback(count_down)
        apply(migrations, database)
        database.set_trace_callback(None)

    Migrations.apply = apply_and_die


def kill_before_each_statement(file, folder):
    """Start a watch on one copy of the file after another, and kill each a statement later."""
    for moment in count():
        copy = Path(shutil.copy(file, folder / f"{moment}.killed"))
        if not (pid := os.fork()):
            die_before(moment)
            start_watch(copy)
            os._exit(0)
        status = os.waitpid(pid, 0)[1]
        if status == 0:
            return
        assert status == signal.SIGKILL


def test_a_watch_that_is_killed_during_a_migration_starts_again_with_all_its_rows(file, tmp_path):
    write_old_file(file, 1)
    columns = columns_of(file)
    before = rows_of(file, columns)
    assert in_a_process(kill_before_each_statement, file, tmp_path) == 0
    copies = list(tmp_path.glob("*.killed"))
    assert len(copies) > len(MIGRATIONS.steps)
    for copy in copies:
        start_watch(copy)
        assert rows_of(copy, columns) == before
    assert not list(tmp_path.glob(f"*{ASIDE}"))


def start_without_space(file):
    signal.signal(signal.SIGXFSZ, signal.SIG_IGN)
    with closing(sqlite3.connect(file)) as reader:
        reader.execute("SELECT * FROM position").fetchall()  # this makes the log's index
        resource.setrlimit(resource.RLIMIT_FSIZE, (4096, 4096))
        with pytest.raises(sqlite3.OperationalError):
            start_watch(file)


def test_a_migration_that_finds_no_space_leaves_the_old_file_for_the_next_start(file):
    write_old_file(file, 1)
    columns = columns_of(file)
    before = rows_of(file, columns)
    assert in_a_process(start_without_space, file) == 0
    assert columns_of(file) == columns and not Path(f"{file}{ASIDE}").exists()
    start_watch(file)
    assert rows_of(file, columns) == before and columns_of(file) != columns


@pytest.mark.parametrize(
    "fault",
    ("DROP TABLE ended", "ALTER TABLE waiting DROP COLUMN case_id", "PRAGMA user_version = 1000"),
)
def test_an_old_file_that_is_damaged_or_a_later_one_is_set_aside(file, fault):
    write_old_file(file, 2)
    with closing(sqlite3.connect(file, isolation_level=None)) as database:
        database.execute(fault)
    reports = []
    with closing(open_store(file, reports.append)) as store:
        assert waiting_ids(store) == []
    assert len(reports) == 1 and Path(f"{file}{ASIDE}").exists()


def assert_is_set_aside(file):
    reports = []
    open_store(file, reports.append).close()
    assert len(reports) == 1 and Path(f"{file}{ASIDE}").exists()


@pytest.mark.parametrize(
    "script",
    (
        "CREATE VIEW event AS SELECT 1",
        "CREATE VIEW other AS SELECT 1",
        """PRAGMA writable_schema = ON; INSERT INTO sqlite_schema
        VALUES ('table', 'other', 'other', 0, 'CREATE VIRTUAL TABLE other USING extension(a)')""",
    ),
)
def test_the_file_of_another_program_is_set_aside(file, script):
    with closing(sqlite3.connect(file, isolation_level=None)) as database:
        database.executescript(script)
    assert_is_set_aside(file)


@pytest.mark.parametrize("version", (1, 2))
def test_a_file_whose_version_is_lower_than_its_tables_is_set_aside(file, version):
    with closing(open_store(file, pytest.fail)) as store:
        store.database.execute(f"PRAGMA user_version = {version}")
    assert_is_set_aside(file)


def test_a_file_with_a_damaged_format_number_in_its_header_is_set_aside(file):
    open_store(file, pytest.fail).close()
    content = bytearray(file.read_bytes())
    content[47] = 6
    file.write_bytes(content)
    assert_is_set_aside(file)


def test_events_that_were_stored_with_other_fields_are_read_by_their_names(file):
    write_old_file(file, 3)
    old = event("1")
    with closing(sqlite3.connect(file, isolation_level=None)) as database:
        values = msgpack.encode(["a value", old.sender, old.at, old.distribution_id])
        database.execute("UPDATE event SET fields = ?", (values,))
        database.execute("UPDATE event_layout SET names = 'gone sender at distribution_id'")
    with closing(open_store(file, pytest.fail)) as store:
        first = store.index.following(0, 1).events[0].event
    assert (first.distribution_id, first.sender, first.at) == ("1", old.sender, old.at)
    assert first.recipient == ""
