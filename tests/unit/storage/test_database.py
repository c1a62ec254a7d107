"""One process can open several connections to an SQLite file that other processes use too."""

import subprocess
import sys
from contextlib import closing
from pathlib import Path

from storage.database import LOG_KEPT_BYTES, connect

WRITE = """
import sys
from pathlib import Path
from storage.database import connect
database = connect(Path(sys.argv[1]))
database.execute("INSERT INTO heard VALUES (?)", (sys.argv[2],))
database.close()
"""


def test_opening_a_second_sqlite_connection_keeps_the_first_one_seeing_other_writers(
    tmp_path: Path,
) -> None:
    """The last process to close removes the write-ahead log, so others must see our locks."""
    file = tmp_path / "a.sqlite"
    with closing(connect(file)) as first:
        first.execute("CREATE TABLE heard (word TEXT)")
        connect(file).close()
        for word in ("one", "two", "three"):
            subprocess.run(
                [sys.executable, "-c", WRITE, str(file), word],
                check=True,
                cwd=Path(__file__).parents[3],
            )
        heard = [word for (word,) in first.execute("SELECT word FROM heard")]
    assert heard == ["one", "two", "three"]
    assert file.stat().st_mode & 0o777 == 0o600


def test_the_write_ahead_log_shrinks_again_after_a_large_transaction(tmp_path: Path) -> None:
    log = tmp_path / "a.sqlite-wal"
    with closing(connect(tmp_path / "a.sqlite")) as database:
        database.execute("CREATE TABLE heard (word)")
        database.execute("INSERT INTO heard VALUES (zeroblob(?))", (LOG_KEPT_BYTES + 1024**2,))
        assert log.stat().st_size > LOG_KEPT_BYTES
        database.execute("INSERT INTO heard VALUES ('one')")
        assert log.stat().st_size <= LOG_KEPT_BYTES
