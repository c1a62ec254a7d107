"""Several connections of one process to a file that other processes use too."""

import subprocess
import sys
from pathlib import Path

import pytest

from router.settings.strict import SettingsError
from watch.database import open_database

SCHEMA = "CREATE TABLE IF NOT EXISTS heard (word TEXT)"
WRITE = """
import sys
from pathlib import Path
from watch.database import open_database
database = open_database(Path(sys.argv[1]), "a.file", "")
database.execute("INSERT INTO heard VALUES (?)", (sys.argv[2],))
database.close()
"""


def test_a_second_connection_costs_the_first_one_nothing(tmp_path: Path) -> None:
    """Another process that closes as the last one removes the write-ahead log: it must see that it is not the last."""
    file = tmp_path / "a.sqlite"
    first = open_database(file, "a.file", SCHEMA)
    open_database(file, "a.file", SCHEMA).close()
    for word in ("one", "two", "three"):
        subprocess.run([sys.executable, "-c", WRITE, str(file), word], check=True, cwd=Path(__file__).parents[4])
    assert [word for (word,) in first.execute("SELECT word FROM heard")] == ["one", "two", "three"]
    assert file.stat().st_mode & 0o777 == 0o600


def test_what_is_no_database_is_said(tmp_path: Path) -> None:
    (tmp_path / "a.sqlite").write_text("a letter\n" * 200)
    with pytest.raises(SettingsError, match=r"a\.file: cannot be used"):
        open_database(tmp_path / "a.sqlite", "a.file", SCHEMA)
