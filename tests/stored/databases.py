"""What the fixtures of all SQLite files have in common.

A fixture has three files, all written by its commit:

- `dump.sql` is the database.
- `read.json` has what that commit's own readers returned from it.
- `format.json` has a digest of each migration step, and the shape of each stored type.
"""

import tempfile
from collections.abc import Callable, Sequence
from hashlib import sha256
from pathlib import Path
from typing import Any
from unittest import mock

from msgspec import Struct

from tests.stored import sql, values

NOW = 1_791_000_000.0
"""3 October 2026: the time at which all fixtures are written and read."""


def stopped_clock() -> Any:
    return mock.patch("time.time", return_value=NOW)


class Database(Struct, frozen=True):
    """How to fill and read one kind of file, with the code of whichever commit is imported.

    `types` are the types whose encoded values the file holds. `always_empty` names the columns and
    fields that cannot be filled.
    """

    file_name: str
    steps: Sequence[str]
    types: tuple[type, ...]
    fill: Callable[[Path], None]
    read: Callable[[Path], dict[str, list[Any]]]
    always_empty: frozenset[str] = frozenset()

    def format(self) -> dict[str, list[str]]:
        steps = [sha256(sql.without_layout(step).encode()).hexdigest()[:16] for step in self.steps]
        shapes = [line for kind in self.types for line in values.shape_of(kind)]
        return {"steps": steps, "types": shapes}

    def restore(self, fixture: Path, folder: Path) -> Path:
        """Make the fixture's file in a folder, as its commit left it."""
        folder.mkdir(exist_ok=True)
        return sql.restore((fixture / "dump.sql").read_text("utf-8"), folder / self.file_name)

    def write(self, fixture: Path) -> None:
        """Write a fixture. Fail if the dump differs from the file, or if anything is left empty."""
        with tempfile.TemporaryDirectory() as temporary, stopped_clock():
            file = Path(temporary, self.file_name)
            self.fill(file)
            (fixture / "dump.sql").write_text(sql.dump(file), "utf-8")
            copy = self.restore(fixture, Path(temporary, "copy"))
            tables = sql.tables_of(file)
            assert (sql.tables_of(copy), sql.schema_of(copy)) == (tables, sql.schema_of(file))
            readings = self.read(file)
        empty = _unfilled_columns(tables) | values.unfilled_fields(readings, self.types)
        assert empty <= self.always_empty, f"the writer must fill {empty - self.always_empty}"
        (fixture / "read.json").write_text(values.as_json(readings), "utf-8")
        (fixture / "format.json").write_text(values.as_json(self.format()), "utf-8")


def _unfilled_columns(tables: sql.Tables) -> set[str]:
    return {table for table, rows in tables.items() if not rows} | {
        f"{table}.{column}"
        for table, rows in tables.items()
        for column in (rows[0] if rows else ())
        if not any(row[column] for row in rows)
    }
