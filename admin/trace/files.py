"""Searches the hub's event log and its rotated files, plain or gzip, for the events of a message.

The raw bytes are searched for the ids, and only matching lines are decoded, so the search is as
fast as the disk. Invariant: no line is missed or returned twice, even if files are rotated or
compressed during the search.
"""

import gzip
import zlib
from collections.abc import Callable, Collection, Iterator
from contextlib import ExitStack
from pathlib import Path
from typing import IO, Final

import msgspec

from router.observe.events import MessageEvent, read_line
from watch.api import EventsError

PACKED: Final = ".gz"
CHUNK_BYTES: Final = 4 * 1024 * 1024
"""How many bytes are read from a file at once. A search needs memory for two such chunks."""


def files_of(log: Path) -> list[Path]:
    """Return the log and its rotated files (`log.1`, `log-20260102`, `log.2.gz`), oldest first.

    A file that is being compressed exists in both forms; only the plain form is returned.
    """
    candidates = [
        path
        for path in log.parent.glob(f"{log.name}*")
        if path == log or path.name[len(log.name)] in ".-"
    ]
    plain = {path for path in candidates if path != log}
    unique = [
        path for path in candidates if path.suffix != PACKED or path.with_suffix("") not in plain
    ]
    return sorted(
        (path for path in unique if path.is_file()), key=lambda path: path.stat().st_mtime_ns
    )


class LocalLogs:
    """Searches one log file and its rotated files on this machine."""

    def __init__(self, log: Path, tell: Callable[[str], None] = lambda _: None) -> None:
        """Remember the log's path. A damaged file is reported to `tell`, and read in part."""
        self._log = log
        self._tell = tell
        self._damaged: set[Path] = set()

    def find(self, ids: Collection[str]) -> list[MessageEvent]:
        """Return every event that has or references one of `ids`.

        Raises EventsError if the log is missing or cannot be read.
        """
        wanted = needles(ids)
        try:
            with ExitStack() as stack:
                files = self._open_all(stack)
                if not files:
                    raise EventsError(f"no log at {self._log}")
                texts = [
                    text for path, file in files for text in self._matching(path, file, wanted)
                ]
        except OSError as error:
            raise EventsError(f"{self._log}: {error.strerror or error}") from None
        # Drop repeated lines: a backup copy of the log in the same folder has the same lines.
        events = map(read_line, dict.fromkeys(texts))
        return [event for event in events if event is not None and not event.ids.isdisjoint(ids)]

    def _open_all(self, stack: ExitStack) -> list[tuple[Path, IO[bytes]]]:
        """Open all files now, so that each stays readable even if log rotation removes it."""
        while True:
            try:
                return [
                    (path, stack.enter_context(path.open("rb", buffering=0)))
                    for path in files_of(self._log)
                ]
            except FileNotFoundError:  # removed since it was listed
                stack.close()

    def _matching(self, path: Path, file: IO[bytes], wanted: list[bytes]) -> Iterator[bytes]:
        try:
            for lines in _whole_lines(gzip.open(file) if path.suffix == PACKED else file):
                yield from _with_any(lines, wanted)
        except (EOFError, zlib.error, gzip.BadGzipFile):
            if path not in self._damaged:
                self._damaged.add(path)
                self._tell(f"{path} is damaged: not all of it can be read")


def needles(ids: Collection[str]) -> list[bytes]:
    """Return the byte strings to search for: each id as it appears as a JSON field's value."""
    return [b":" + msgspec.json.encode(identifier) for identifier in ids if identifier]


def _whole_lines(file: IO[bytes] | gzip.GzipFile) -> Iterator[bytes]:
    """Yield chunks of whole lines. Skip an unfinished last line: it is still being written."""
    rest = b""
    while data := file.read(CHUNK_BYTES):
        cut = data.rfind(b"\n") + 1
        if cut == 0:
            rest += data
            continue
        lines = rest + data[:cut] if rest else data[:cut]
        rest = data[cut:]
        yield lines


def _with_any(lines: bytes, wanted: list[bytes]) -> Iterator[bytes]:
    """Yield each line that contains one of `wanted`, once and in order."""
    starts: dict[int, int] = {}
    for needle in wanted:
        at = lines.find(needle)
        while at >= 0:
            end = lines.index(b"\n", at)
            starts[lines.rfind(b"\n", 0, at) + 1] = end
            at = lines.find(needle, end)
    for start in sorted(starts):
        yield lines[start : starts[start]]
