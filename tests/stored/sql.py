"""Dump, restore and compare SQLite files."""

import re
import sqlite3
from contextlib import closing
from pathlib import Path
from typing import Any

Tables = dict[str, list[dict[str, Any]]]

_STRING = r"'(?:[^']|'')*'"
_TOKEN = re.compile(
    rf"""--[^\n]*|/\*.*?\*/|([xX]?{_STRING}|"(?:[^"]|"")*"|\w+|[<>=!|]+|\S)""", re.DOTALL
)


def without_layout(script: str) -> str:
    """Return SQL without its comments, and with one blank between any two tokens."""
    return " ".join(filter(None, _TOKEN.findall(script)))


def query(file: Path, statement: str) -> list[dict[str, Any]]:
    with closing(sqlite3.connect(file, isolation_level=None)) as database:
        database.row_factory = sqlite3.Row
        return [dict(row) for row in database.execute(statement)]


def tables_of(file: Path) -> Tables:
    """Return the rows of each table, in their stored order."""
    names = query(file, "SELECT name FROM sqlite_schema WHERE type = 'table'")
    return {row["name"]: query(file, f"SELECT * FROM {row['name']} NOT INDEXED") for row in names}


def schema_of(file: Path) -> dict[str, str]:
    """Return the file's version, and the statement of each table, index and trigger."""
    rows = query(file, "SELECT name, sql FROM sqlite_schema WHERE sql IS NOT NULL")
    (version,) = query(file, "PRAGMA user_version")
    return version | {row["name"]: without_layout(row["sql"]) for row in rows}


def dump(file: Path) -> str:
    """Return a script that makes the file again. It shows a blob as text where it can."""
    with closing(sqlite3.connect(file)) as database:
        script = "\n".join(database.iterdump())
        (version,) = database.execute("PRAGMA user_version").fetchone()
        (journal,) = database.execute("PRAGMA journal_mode").fetchone()
    script = re.sub(rf"X'([0-9A-F]+)'|{_STRING}", _readable, script)
    return f"{script}\nPRAGMA user_version = {version};\nPRAGMA journal_mode = {journal};\n"


def _readable(literal: re.Match[str]) -> str:
    text = bytes.fromhex(literal[1] or "00").decode(errors="surrogateescape")
    return (
        "CAST('{}' AS BLOB)".format(text.replace("'", "''")) if text.isprintable() else literal[0]
    )


def restore(script: str, file: Path) -> Path:
    with closing(sqlite3.connect(file)) as database:
        database.executescript(script)
    return file
