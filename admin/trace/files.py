"""Searches the hub's event log and its rotated files, plain or gzip, for the events of a message.

The raw bytes are searched for the ids, and only matching lines are decoded, so the search is as
fast as the disk. Invariant: no line is missed or returned twice, even if files are rotated or
compressed during the search, and a line that cannot be read is counted aloud.
"""

import codecs
import glob
import gzip
import re
import zlib
from collections.abc import Callable, Collection, Iterator
from contextlib import ExitStack, suppress
from io import BufferedReader
from itertools import chain
from pathlib import Path
from typing import Final

import msgspec

from router.observe.events import MessageEvent, read_line
from watch.api import EventsError

PACKED: Final = ".gz"
CHUNK_BYTES: Final = 4 * 1024 * 1024
"""How many bytes are read from a file at once. A search needs memory for two such chunks."""
_EVENT_START: Final = b'{"@timestamp":"'
"""How the hub begins each line. It cannot occur within an event, where quotes are escaped."""
_NULS: Final = re.compile(rb"\0+")


def files_of(log: Path) -> list[Path]:
    """Return the log and its rotated files (`log.1`, `log-20260102`, `log.2.gz`), oldest first.

    A file that is being compressed exists in both forms; only the plain form is returned.
    """
    candidates = [
        path
        for path in log.parent.glob(f"{glob.escape(log.name)}*")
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
        self._told: set[str] = set()

    def find(self, ids: Collection[str]) -> list[MessageEvent]:
        """Return every event that has or references one of `ids`.

        Raises EventsError if the log is missing or cannot be read.
        """
        try:
            with ExitStack() as stack:
                files = self._open_all(stack)
                if not files:
                    raise EventsError(f"no log at {self._log}")
                texts = [text for path, file in files for text in self._matching(path, file, ids)]
        except OSError as error:
            raise EventsError(f"{self._log}: {error.strerror or error}") from None
        # Drop repeated lines: a backup copy of the log in the same folder has the same lines.
        events = map(_event_of, dict.fromkeys(texts))
        return [event for event in events if event is not None]

    def _open_all(self, stack: ExitStack) -> list[tuple[Path, BufferedReader]]:
        """Open all files now, so that each stays readable even if log rotation removes it."""
        while True:
            try:
                return [
                    (path, stack.enter_context(path.open("rb"))) for path in files_of(self._log)
                ]
            except FileNotFoundError:  # removed since it was listed
                stack.close()

    def _matching(self, path: Path, file: BufferedReader, ids: Collection[str]) -> Iterator[bytes]:
        """Yield the text of each event of a file that may have one of `ids`."""
        wanted = needles(ids)
        unreadable = 0
        try:
            for lines in _whole_lines(gzip.open(file) if path.suffix == PACKED else file):
                # Decoding every line takes several times longer than searching the bytes.
                suspects = _with_any(lines, wanted) if _look_whole(lines) else lines.splitlines()
                for text in chain.from_iterable(map(_event_texts, suspects)):
                    event = _event_of(text)
                    if event is None:
                        unreadable += 1
                    elif not event.ids.isdisjoint(ids):
                        yield text
        except (EOFError, zlib.error, gzip.BadGzipFile):
            self._tell_once(f"{path} is damaged: not all of it can be read")
        if unreadable:
            self._tell_once(
                f"{path}: {unreadable} {'line' if unreadable == 1 else 'lines'} could not be read "
                "(cut, damaged or not the hub's): events may be missing"
            )

    def _tell_once(self, text: str) -> None:
        if text not in self._told:
            self._told.add(text)
            self._tell(text)


def needles(ids: Collection[str]) -> list[bytes]:
    """Return the byte strings to search for: each id as it appears as a JSON field's value."""
    return [b":" + msgspec.json.encode(identifier) for identifier in ids if identifier]


def _whole_lines(file: BufferedReader | gzip.GzipFile) -> Iterator[bytes]:
    """Yield chunks of lines in UTF-8, each with its line end."""
    chunks: Iterator[bytes] = iter(lambda: file.read(CHUNK_BYTES), b"")
    if file.peek(2).startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE)):  # PowerShell's `>`
        # A damaged character stays visible, as U+FFFD.
        chunks = map(str.encode, codecs.iterdecode(chunks, "utf-16", "replace"))
    rest = b""
    for data in chunks:
        if b"\0" in data:  # a power cut leaves NULs in place of lines: count them as one
            data = _NULS.sub(b"\n\0\n", data)
        lines, end, rest = (rest + data).rpartition(b"\n")
        yield lines + end
        if len(rest) > CHUNK_BYTES:  # no event is that long
            yield rest + b"\n"
            rest = b""
    yield rest + b"\n"


def _look_whole(lines: bytes) -> bool:
    """Return whether there is one beginning and one end of an event for each line."""
    return lines.count(b"\n") == lines.count(_EVENT_START) == lines.count(b"}\n")


def _event_texts(line: bytes) -> list[bytes]:
    """Return what should be the events of a line, without a prefix such as journalctl's.

    A line has several if one was cut, and the next was written behind it.
    """
    prefix, *rests = line.split(_EVENT_START)
    if rests:
        return [_EVENT_START + rest.rstrip() for rest in rests]
    return [prefix] if prefix.strip() else []


def _event_of(text: bytes) -> MessageEvent | None:
    with suppress(UnicodeDecodeError, RecursionError):
        return read_line(text)
    return None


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
