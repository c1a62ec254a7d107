"""Searches the hub's event log and its rotated files, plain or gzip, for the events of a message.

Only the lines that may match are decoded whole, so a search costs about as much for a thousand ids
as for ten. Invariant: no line is missed or returned twice, even if files are rotated or compressed
during the search, and a line that cannot be read is counted aloud.
"""

import codecs
import gzip
import os
import re
import zlib
from collections.abc import Callable, Collection, Iterable, Iterator, Sequence
from contextlib import ExitStack, suppress
from datetime import datetime
from functools import partial
from io import BufferedReader
from itertools import chain
from math import inf
from pathlib import Path
from typing import Any, Final

import msgspec

from admin.trace.wording import SearchNote
from router.core.protocol.reference import Reference
from router.observe.events import ID_FIELDS, MessageEvent, field_name, main_ids, read_line
from router.observe.log_files import EVENT_START, PACKED, files_of
from router.phrases import Phrase
from watch.api import EventsError

CHUNK_BYTES: Final = 4 * 1024 * 1024
"""How many bytes are read from a file at once. A search needs memory for two such chunks."""
ALWAYS: Final = ((-inf, inf),)
MOST_NEEDLES: Final = 5
"""For more ids than this, decoding the ids of each line is faster than searching for each id."""
_NULS: Final = re.compile(rb"\0+")

_Test = Callable[[MessageEvent], bool]
_Line = tuple[bytes, MessageEvent]
_Prefilter = Callable[[bytes], Iterable[bytes]]
"""Returns those of some lines that may match, or that may be damaged."""


# These fields decode several times faster than a whole event.
_ID_TYPES: Final = [
    *((name, str, "") for name in ID_FIELDS),
    ("more_references", tuple[Reference, ...], ()),
]
_decode_ids: Final[Callable[[bytes], Any]] = msgspec.json.Decoder(
    msgspec.defstruct("Ids", _ID_TYPES, rename=field_name, gc=False)
).decode


class LocalLogs:
    """Searches one log file and its rotated files on this machine."""

    def __init__(
        self,
        log: Path,
        tell: Callable[[Phrase], None] = lambda _: None,
        periods: Sequence[tuple[float, float]] = ALWAYS,
    ) -> None:
        """Remember the log's path. A damaged file is reported to `tell`, and read in part.

        Only files that reach into one of `periods` (epoch seconds) are read.
        """
        self._log = log
        self._tell = tell
        self._periods = periods
        self._told: set[str] = set()
        self.period: tuple[float, float] | None = None
        """The times of the first and the last line that were read."""

    def find(self, ids: Collection[str]) -> list[MessageEvent]:
        """Return every event that has or references one of `ids`. Raises EventsError."""
        own = set(ids)
        prefilter: _Prefilter
        if len(own) <= MOST_NEEDLES:
            prefilter = partial(_with_any, [msgspec.json.encode(each) for each in own if each])
        else:
            prefilter = partial(_with_ids, own)
        # Drop repeated lines: a backup copy of the log in the same folder has the same lines.
        return list(
            dict(self._lines(lambda event: not own.isdisjoint(event.ids), prefilter)).values()
        )

    def select(self, passes: _Test, wanted: list[bytes] | None) -> Iterator[MessageEvent]:
        """Yield every event that passes. Its line must have one of `wanted`, if that is given."""
        prefilter: _Prefilter = bytes.splitlines if wanted is None else partial(_with_any, wanted)
        return (event for _, event in self._lines(passes, prefilter))

    def _lines(self, passes: _Test, prefilter: _Prefilter) -> Iterator[_Line]:
        """Yield the lines that pass. Raises EventsError if the log is missing or cannot be read."""
        try:
            with ExitStack() as stack:
                files = self._open_all(stack)
                if not files:
                    raise EventsError(f"no log at {self._log}")
                for path, file in files:
                    yield from self._matching(path, file, passes, prefilter)
        except OSError as error:
            raise EventsError(f"{self._log}: {error.strerror or error}") from None

    def _open_all(self, stack: ExitStack) -> list[tuple[Path, BufferedReader]]:
        """Open all files now, so that each stays readable even if log rotation removes it."""
        while True:
            try:
                return [
                    (path, stack.enter_context(path.open("rb"))) for path in files_of(self._log)
                ]
            except FileNotFoundError:  # removed since it was listed
                stack.close()

    def _matching(
        self, path: Path, file: BufferedReader, passes: _Test, prefilter: _Prefilter
    ) -> Iterator[_Line]:
        written_at = os.fstat(file.fileno()).st_mtime
        ends = [until for since, until in self._periods if since <= written_at]
        if not ends:
            return
        unreadable = 0
        try:
            chunks = _whole_lines(gzip.open(file) if path.suffix == PACKED else file)
            for number, lines in enumerate(chunks):
                if times := _outer_times(lines):
                    if number == 0 and min(times) >= max(ends):
                        return
                    self._has_read(*times)
                for text in chain.from_iterable(map(_event_texts, prefilter(lines))):
                    event = _event_of(text)
                    if event is None:
                        unreadable += 1
                    elif passes(event):
                        self._has_read(event.at.timestamp())
                        yield text, event
        except EOFError, zlib.error, gzip.BadGzipFile:
            self._tell_once(SearchNote.DAMAGED(path=path))
        if unreadable:
            noun = "line" if unreadable == 1 else "lines"
            self._tell_once(SearchNote.UNREADABLE_LINES(path=path, count=unreadable, lines=noun))

    def _has_read(self, *times: float) -> None:
        times += self.period or ()
        self.period = min(times), max(times)

    def _tell_once(self, text: Phrase) -> None:
        if text not in self._told:
            self._told.add(text)
            self._tell(text)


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


def _outer_times(lines: bytes) -> list[float]:
    """Return the times of the first and the last event of some lines, if they can be read."""
    times = []
    for start in (lines.find(EVENT_START), lines.rfind(EVENT_START)):
        text = lines[start + len(EVENT_START) :][:40].partition(b'"')[0] if start >= 0 else b""
        with suppress(ValueError, OverflowError):
            times.append(datetime.fromisoformat(text.decode()).timestamp())
    return times


def _look_whole(lines: bytes) -> bool:
    """Return whether there is one beginning and one end of an event for each line."""
    return lines.count(b"\n") == lines.count(EVENT_START) == lines.count(b"}\n")


def _event_texts(line: bytes) -> list[bytes]:
    """Return what should be the events of a line, without a prefix such as journalctl's.

    A line has several if one was cut, and the next was written behind it.
    """
    prefix, *rests = line.split(EVENT_START)
    if rests:
        return [EVENT_START + rest.rstrip() for rest in rests]
    return [prefix] if prefix.strip() else []


def _event_of(text: bytes) -> MessageEvent | None:
    with suppress(UnicodeDecodeError, RecursionError):
        return read_line(text)
    return None


def _with_any(wanted: list[bytes], lines: bytes) -> list[bytes]:
    """Return each line that contains one of `wanted`, or all lines if some look damaged."""
    if not _look_whole(lines):
        return lines.splitlines()
    starts: dict[int, int] = {}
    for needle in wanted:
        at = lines.find(needle)
        while at >= 0:
            end = lines.index(b"\n", at)
            starts[lines.rfind(b"\n", 0, at) + 1] = end
            at = lines.find(needle, end)
    return [lines[start : starts[start]] for start in sorted(starts)]


def _with_ids(ids: set[str], lines: bytes) -> Iterator[bytes]:
    """Yield each line that has one of `ids` or several answers, or whose ids cannot be read."""
    for line in lines.split(b"\n"):
        try:
            its = _decode_ids(line[line.index(EVENT_START) :])
        except ValueError, RecursionError, msgspec.MsgspecError:
            yield from line.splitlines()
            continue
        if its.more_references or not ids.isdisjoint(main_ids(its)):
            yield from line.splitlines()
