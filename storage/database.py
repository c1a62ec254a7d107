"""Opens the SQLite files of the hub's tools, and runs transactions on them."""

import os
import sqlite3
from collections.abc import Iterator
from contextlib import contextmanager, nullcontext
from pathlib import Path
from typing import Final

BUSY_SECONDS: Final = 5.0
LOG_KEPT_BYTES: Final = 64 * 1024**2
"""The size to which the write-ahead log shrinks again after a large transaction."""


def connect(file: Path) -> sqlite3.Connection:
    """Open a database for use by one thread. Raises OSError, sqlite3.Error.

    A new file is readable only by its owner, because it reveals who writes to whom.
    """
    # Never open a file that is there: closing it again would drop the locks of this process's other
    # connections, and another process could then remove the write-ahead log that they use
    # (sqlite.org/howtocorrupt.html, 2.2).
    if not file.exists():
        os.close(os.open(file, os.O_RDWR | os.O_CREAT | os.O_CLOEXEC, 0o600))
    database = sqlite3.connect(file, timeout=BUSY_SECONDS, isolation_level=None)
    try:
        database.execute("PRAGMA journal_mode = WAL")
        # Sync every commit. The watch can only notice that a power cut took the end of the stream
        # if its own file survived that power cut (docs/delivery/failures.md#power-cuts).
        database.execute("PRAGMA synchronous = FULL")
        # Cache up to 32 MiB. Message ids are random, so a flood touches all pages of an index.
        database.execute("PRAGMA cache_size = -32768")
        database.execute(f"PRAGMA journal_size_limit = {LOG_KEPT_BYTES}")
    except Exception:
        database.close()
        raise
    return database


@contextmanager
def transaction(database: sqlite3.Connection) -> Iterator[sqlite3.Connection]:
    """Commit the block's changes, or none if it raises. A nested block joins the outer one."""
    with (
        nullcontext() if database.in_transaction else database.execute("BEGIN IMMEDIATE").connection
    ):
        yield database
