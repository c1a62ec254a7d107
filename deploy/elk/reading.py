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

from deploy.elk.store import LogDocument
from router.observe.log_files import EVENT_START, PACKED, files_of

BATCH_LINES: Final = 500
END_BYTES: Final = 1024
DAMAGED: Final = (EOFError, zlib.error, gzip.BadGzipFile)
_TABLE: Final = """CREATE TABLE positions (
    first_line_digest TEXT NOT NULL,
    inode TEXT NOT NULL,
    sent_bytes INTEGER NOT NULL,
    end_digest TEXT NOT NULL,
    is_packed_and_sent INTEGER NOT NULL,
    PRIMARY KEY (first_line_digest, inode)
)"""
"""A row outlasts its file, so that a file which comes back from an archive is not sent again."""


class _Position(NamedTuple):
    """How far one file has been sent."""

    first_line_digest: str
    """Identifies the file even after it is renamed, copied or compressed."""
    inode: str
    """The file's inode when it was first read, because two files can have the same first line."""
    sent_bytes: int = 0
    end_digest: str = ""
    """A digest of the last sent bytes, which shows whether a power cut has shortened the file."""
    is_packed_and_sent: bool = False
    """So that a compressed file is not unpacked at each start, only to find its end."""


class LogReader:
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
                    if (position := self._position_of(path, file)) is None:
                        continue
                    if path.suffix == PACKED:
                        self._save(position, 0, b"", is_packed_and_sent=True)
                    else:
                        size = path.stat().st_size
                        self._save(position, size, _end_before(size, file))
        self._state.execute("COMMIT")

    def close(self) -> None:
        self._state.close()

    def files(self) -> list[Path]:
        return [path for log in self._logs for path in files_of(log)]

    def batches(self, path: Path) -> Iterator[list[LogDocument]]:
        """Yield the file's unsent lines. A batch counts as sent when the next is asked for."""
        with _opened(path) as file:
            position = self._position_of(path, file)
            is_packed = path.suffix == PACKED
            if position is None or (is_packed and position.is_packed_and_sent):
                return
            offset = position.sent_bytes
            end = _end_before(offset, file)
            if _digest(end) != position.end_digest:
                offset, end = file.seek(0), b""
            batch: list[LogDocument] = []
            for line in _whole(file):
                if event := _event_in(line):
                    place = f"{position.first_line_digest} {position.inode} {offset} "
                    batch.append(LogDocument(_digest(place.encode() + event), event))
                offset, end = offset + len(line), (end + line)[-END_BYTES:]
                if len(batch) == BATCH_LINES:
                    yield batch
                    batch = []
                    self._save(position, offset, end)
            if batch:
                yield batch
            self._save(position, offset, end, is_packed_and_sent=is_packed)

    def _position_of(self, path: Path, file: BufferedIOBase) -> _Position | None:
        """Find or add the file's position. A file without a line of the hub has none."""
        first_line = next(filter(None, map(_event_in, _whole(file))), None)
        if first_line is None:
            return None
        new = _Position(_digest(first_line), str(os.fstat(file.fileno()).st_ino))
        rows = self._state.execute(
            "SELECT * FROM positions WHERE first_line_digest = ? ORDER BY inode = ? DESC", new[:2]
        ).fetchall()
        if rows:
            known = _Position(*rows[0])
            # With another inode it is a copy, unless it has taken the place of the known file.
            others = (str(each.stat().st_ino) for each in self.files() if each != path)
            if path not in self._logs or known.inode not in others:
                return known
        self._save(new, 0, b"")
        return new

    def _save(
        self, position: _Position, sent_bytes: int, end: bytes, *, is_packed_and_sent: bool = False
    ) -> None:
        row = (*position[:2], sent_bytes, _digest(end), is_packed_and_sent)
        self._state.execute("INSERT OR REPLACE INTO positions VALUES (?, ?, ?, ?, ?)", row)


def _opened(path: Path) -> BufferedIOBase:
    return gzip.open(path) if path.suffix == PACKED else path.open("rb")


def _end_before(offset: int, file: BufferedIOBase) -> bytes:
    """Return the last bytes before an offset, and leave the file there."""
    start = file.seek(max(0, offset - END_BYTES))
    return file.read(offset - start)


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
