"""Today's code opens the SQLite files that earlier commits wrote, and finds every value."""

import json
from contextlib import closing
from pathlib import Path

import pytest

from tests.stored import fixtures, sql
from tests.stored.databases import Database, stopped_clock
from tests.stored.pages import writer as pages
from tests.stored.recette import writer as recette
from tests.stored.values import differences
from tests.stored.watch import writer as watch
from watch.process.tables import MIGRATIONS
from web.shared.database import open_database

DATABASES = {"watch": watch.DATABASE, "pages": pages.DATABASE, "recette": recette.DATABASE}
each_fixture = pytest.mark.parametrize(
    ("database", "fixture"),
    [
        pytest.param(database, fixture, id=f"{kind}-{fixture.name}")
        for kind, database in DATABASES.items()
        for fixture in fixtures(kind)
    ],
)


def recorded(fixture: Path, name: str) -> dict:
    return json.loads((fixture / f"{name}.json").read_text("utf-8"))


def migrate(database: Database, file: Path) -> Path:
    is_watch = database is watch.DATABASE
    with closing(MIGRATIONS.open(file) if is_watch else open_database(file, database.steps)):
        return file


@each_fixture
def test_the_readers_return_every_value_that_was_written(database, fixture, tmp_path):
    file = database.restore(fixture, tmp_path)
    expected = recorded(fixture, "read")
    if database is pages.DATABASE:
        expected = pages.without_ended_access(expected)
    with stopped_clock():
        readings = database.read(file)
    assert list(differences(expected, {name: readings[name] for name in expected})) == []


@each_fixture
def test_a_migration_keeps_every_row_and_column(database, fixture, tmp_path):
    """This also covers the values that no reader returns."""
    file = database.restore(fixture, tmp_path)
    before = sql.tables_of(file)
    after = sql.tables_of(migrate(database, file))
    for table, rows in before.items():
        kept = [{name: row[name] for name in row if name in rows[0]} for row in after[table]]
        assert kept == rows, table


@each_fixture
def test_a_migrated_file_has_the_schema_of_a_new_one(database, fixture, tmp_path):
    old = migrate(database, database.restore(fixture, tmp_path))
    assert sql.schema_of(old) == sql.schema_of(migrate(database, tmp_path / "new.sqlite"))


@each_fixture
def test_no_step_that_a_file_has_had_is_edited(database, fixture):
    steps = recorded(fixture, "format")["steps"]
    assert database.format()["steps"][: len(steps)] == steps, "add a step instead"


@pytest.mark.parametrize("kind", DATABASES)
def test_the_format_that_is_written_today_has_a_fixture(kind, tmp_path):
    """The rows count too, because a new value in an old column is also a new format."""
    database = DATABASES[kind]

    def format_of(fixture):
        file = database.restore(fixture, tmp_path / f"file-of-{fixture.name}")
        rows = {table: sorted(map(repr, rows)) for table, rows in sql.tables_of(file).items()}
        return recorded(fixture, "format") | rows

    today = tmp_path / "today"
    today.mkdir()
    database.write(today)
    written = format_of(today)
    changes = [list(differences(format_of(fixture), written)) for fixture in fixtures(kind)]
    assert min(changes, key=len) == [], "see docs/how-to/contributors/change-stored-data.md"


@pytest.mark.parametrize(
    ("other", "is_same"),
    [
        ("\n UPDATE  t\n\tSET a='x y' ,b = 1 ; -- it's a note\n", True),
        ("UPDATE t SET a = 'x  y', b = 1;", False),
        ("UPDATE t SET a = 'xy', b = 1;", False),
        ("UPDATE t SETa = 'x y', b = 1;", False),
        ("UPDATE t SET a = 'x y', b = 2;", False),
    ],
)
def test_only_layout_outside_strings_is_no_edit_of_a_step(other, is_same):
    step = "UPDATE t SET a = 'x y', b = 1;"
    assert (sql.without_layout(other) == sql.without_layout(step)) is is_same
