"""Reads the lines of the log's files that the store does not have yet.

The files are the queue. A file's position moves only when the store has its lines, and a line's id
comes from its file, its offset and its bytes. So after a stop at any moment some lines are sent
again, and replace themselves.
"""

import gzip
import hashlib
import os
import sqlite3
import zlib
from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress
from io import BufferedIOBase
from pathlib import Path
from typing import Final, NamedTuple

from deploy.elk.store import Document
from router.observe.log_files import EVENT_START, PACKED, files_of

BATCH_LINES: Final = 500
DAMAGED: Final = (EOFError, zlib.error, gzip.BadGzipFile)
_TABLE: Final = """CREATE TABLE positions (
    first_line_digest TEXT NOT NULL,
    inode TEXT NOT NULL,
    sent_bytes INTEGER NOT NULL,
    is_packed_and_sent INTEGER NOT NULL,
    PRIMARY KEY (first_line_digest, inode)
)"""
"""A row outlasts its file, so that a file which comes back from an archive is not sent again."""


class _Position(NamedTuple):
    """How far one file has been sent."""

    first_line_digest: str
    """This knows the file again when it is renamed, copied or compressed."""
    inode: str
    """That of the file when it was first read, because two files can begin alike."""
    sent_bytes: int = 0
    is_packed_and_sent: bool = False
    """So that a compressed file is not unpacked at each start, only to find its end."""


class Reader:
    """Follows some logs through their rotations. Raises OSError and sqlite3.Error."""

    def __init__(self, logs: Sequence[Path], state: Path) -> None:
        """With a new `state`, begin with the current files and leave out the rotated ones."""
        self._logs = logs
        self._state = sqlite3.connect(state, autocommit=True)
        self._state.execute("BEGIN IMMEDIATE")
        if not self._state.execute("SELECT 1 FROM sqlite_master").fetchall():
            self._state.execute(_TABLE)
            for path in set(self.files()) - set(logs):
                with suppress(OSError, *DAMAGED), _opened(path) as file:
                    if position := self._position_of(path, file):
                        self._save(position, path.stat().st_size, path.suffix == PACKED)
        self._state.execute("COMMIT")

    def close(self) -> None:
        self._state.close()

    def files(self) -> list[Path]:
        return [path for log in self._logs for path in files_of(log)]

    def batches(self, path: Path) -> Iterator[list[Document]]:
        """Yield the file's unsent lines. A batch counts as sent when the next is asked for."""
        with _opened(path) as file:
            position = self._position_of(path, file)
            is_packed = path.suffix == PACKED
            if position is None or (is_packed and position.is_packed_and_sent):
                return
            offset = file.seek(position.sent_bytes)
            batch: list[Document] = []
            for line in _whole(file):
                if event := _event_in(line):
                    place = f"{position.first_line_digest} {position.inode} {offset} "
                    batch.append(Document(_digest(place.encode() + event), event))
                offset += len(line)
                if len(batch) == BATCH_LINES:
                    yield batch
                    batch = []
                    self._save(position, offset)
            if batch:
                yield batch
            self._save(position, offset, is_packed)

    def _position_of(self, path: Path, file: BufferedIOBase) -> _Position | None:
        """Find or add the file's position. A file without a line of the hub has none."""
        first_line = next(filter(None, map(_event_in, _whole(file))), None)
        if first_line is None:
            return None
        new = _Position(_digest(first_line), str(os.fstat(file.fileno()).st_ino))
        rows = self._state.execute(
            "SELECT * FROM positions WHERE first_line_digest = ? ORDER BY inode = ? DESC", new[:2]
        ).fetchall()
        # A rotated file may be a copy, with another inode. The current file never is.
        if rows and ((known := _Position(*rows[0])).inode == new.inode or path not in self._logs):
            return known
        self._save(new, 0)
        return new

    def _save(self, position: _Position, sent_bytes: int, is_packed_and_sent: bool = False) -> None:
        row = (position.first_line_digest, position.inode, sent_bytes, is_packed_and_sent)
        self._state.execute("INSERT OR REPLACE INTO positions VALUES (?, ?, ?, ?)", row)


def _opened(path: Path) -> BufferedIOBase:
    return gzip.open(path) if path.suffix == PACKED else path.open("rb")


def _whole(lines: Iterable[bytes]) -> Iterator[bytes]:
    """Stop at a line that is still being written."""
    for line in lines:
        if not line.endswith(b"\n"):
            return
        yield line


def _event_in(line: bytes) -> bytes:
    """Return nothing for another program's line, and drop the half line that a full disk left."""
    _, start, rest = line.rpartition(EVENT_START)
    return start and start + rest.rstrip()


def _digest(content: bytes) -> str:
    return hashlib.sha256(content).hexdigest()[:32]
