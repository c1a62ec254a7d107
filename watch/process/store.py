"""The watch's SQLite file, which holds what the watch has read from the stream `hub.events`.

The file may know more than the stream, so it survives kill -9 and upgrades. Only if it is damaged,
missing or of a later release does the watch rebuild it from the stream.
"""

import sqlite3
import time
from collections.abc import Callable, Iterable, Mapping
from contextlib import closing, suppress
from math import inf
from pathlib import Path
from typing import Final

import msgspec
from msgspec import Struct
from msgspec.structs import replace

from router.core.directory.clients import ClientOf
from router.observe.events import MessageEvent, decode_events
from router.settings.sections import TRACE_DAYS
from storage.database import BUSY_SECONDS, connect, transaction
from storage.migrations import LaterFile
from watch.history import daily
from watch.history.counting import Tally
from watch.history.coverage import BatchTimes, HistoryCoverage
from watch.history.tables import History
from watch.history.vocabulary import NO_NAMES, Vocabulary
from watch.process.clock import SureClock
from watch.process.tables import MIGRATIONS, has_tables_of_its_version
from watch.status import waiting
from watch.stream.event_time import EventTime, Stamp
from watch.stream.listening import BARRIER_PREFIX, StreamEntry
from watch.traces import index
from watch.traces.rate_limit import RateLimiter

ASIDE: Final = ".old"
_DAMAGE: Final = ("SQLITE_CORRUPT", "SQLITE_NOTADB", "SQLITE_IOERR_READ", "SQLITE_IOERR_SHORT_READ")
FILE_ERRORS: Final = (OSError, sqlite3.Error, msgspec.MsgspecError, UnicodeDecodeError)


class Unusable(sqlite3.DatabaseError):
    """The file is missing, not the watch's, or damaged in a way that SQLite does not notice."""


def is_damage(error: Exception) -> bool:
    """Return whether an error means that the file must be rebuilt."""
    if name := getattr(error, "sqlite_errorname", ""):
        # SQLite has no error code of its own for a damaged format number in the file's header.
        return name.startswith(_DAMAGE) or str(error) == "unsupported file format"
    # Python itself raises the last two, for a value or a schema that is not valid UTF-8.
    return isinstance(
        error,
        Unusable | LaterFile | msgspec.MsgspecError | sqlite3.OperationalError | UnicodeDecodeError,
    )


class StreamPosition(Struct):
    """How far the stream is stored: the last entry's offset and routing key, and the event time.

    `offset` is -1 until the first entry is stored.
    """

    offset: int = -1
    key: str = ""
    time: EventTime = msgspec.field(default_factory=EventTime)
    stored_at: float = 0.0
    """An epoch time that is not after the last entry."""
    directory_origin: int | None = None
    """The `first_number` of the directory on the entry's broker, or None if it is unknown."""
    clock: SureClock = msgspec.field(default_factory=SureClock)


class Taken(Struct):
    """The result of storing some entries of the stream.

    `kept` are the `events` within the rate limit. `untracked` counts the messages beyond the limit,
    which can get no overdue notice. `waits` are the acknowledgement times. `unreadable` counts the
    entries that could not be decoded. `has_gap` says that earlier events are missing.
    """

    events: list[MessageEvent] = []
    kept: list[MessageEvent] = []
    waits: list[waiting.AcknowledgementWait] = []
    unreadable: int = 0
    untracked: int = 0
    has_gap: bool = False


class Store:
    """One connection to the watch's file, for one thread. The methods raise `FILE_ERRORS`."""

    def __init__(self, file: Path, *, may_create: bool = False) -> None:
        """Open the file. Only the writer `may_create` it, and migrates it."""
        if not (may_create or file.exists()):
            raise Unusable("it is missing")
        self._file = file
        self.database = _open_migrated(file) if may_create else connect(file)
        self.history = History(self.database)
        self.index = index.Index(self.database, self.history.lost_periods)
        self.daily = daily.Daily(self.database)
        self.waiting = waiting.WaitingTable(self.database)
        self._limiter = RateLimiter()
        self._trimmed_at = self._caught_up_at = time.monotonic()
        self.has_more_to_trim = False
        try:
            if MIGRATIONS.applied_to(self.database) != len(MIGRATIONS.steps):
                raise Unusable("it is of another version")
            if may_create:
                self.index.convert_event_rows()
        except FILE_ERRORS:
            self.close()
            raise

    def close(self) -> None:
        self.database.close()

    def position(self) -> StreamPosition:
        (json,) = self.database.execute("SELECT json FROM position").fetchone() or (b"",)
        return msgspec.json.decode(json, type=StreamPosition)

    def _set_position(self, position: StreamPosition) -> None:
        self.database.execute("UPDATE position SET json = ?", (msgspec.json.encode(position),))

    def take(
        self,
        entries: Iterable[StreamEntry],
        client_of: ClientOf = str,
        directory_origin: int | None = None,
        vocabulary: Vocabulary = NO_NAMES,
    ) -> Taken:
        """Store the entries that are not yet stored, in one transaction.

        `client_of` maps a sender or recipient to the client that carries its messages. By default,
        each is its own client. `vocabulary` has the names that the history may hold.
        """
        with self.history.changed_coverage() as coverage:
            position = self.position()
            taken = Taken()
            tally = self.tally(vocabulary, client_of)
            for entry in entries:
                if entry.offset > position.offset:
                    self._take(entry, position, taken, client_of, tally, coverage)
                    position.offset = entry.offset
                    position.key = entry.key
            position.stored_at = min(time.time(), coverage.known_at or inf)
            if directory_origin is not None:
                position.directory_origin = directory_origin
            self._set_position(position)
            self.add(tally, position.directory_origin or 0)
        return taken

    def tally(self, vocabulary: Vocabulary = NO_NAMES, client_of: ClientOf = str) -> Tally:
        return Tally(vocabulary, client_of, self.waiting.origin_of, self.history.vendor_changes)

    def add(self, tally: Tally, origin: int) -> None:
        """Store what a tally has counted, on the broker of this origin."""
        tally.finish()
        with transaction(self.database):
            self.history.append(tally.history, origin)
            self.daily.add(tally.last_day)

    @property
    def origin(self) -> int:
        return self.position().directory_origin or 0

    def catch_up(self, looked_at: float) -> None:
        """Note that all is stored which the stream had when the wall clock said `looked_at`."""
        before, self._caught_up_at = self._caught_up_at, time.monotonic()
        with self.history.changed_coverage() as coverage:
            coverage.catch_up(looked_at, time.time(), self._caught_up_at - before)

    def observe(
        self,
        is_connected: Mapping[str, bool],
        certificate_ends: Mapping[str, float],
        *,
        is_continued: bool,
    ) -> None:
        """Count a look at the clients. `is_continued` says that the one before it was recent."""
        with self.history.changed_coverage() as coverage:
            tally = self.tally()
            if seconds := coverage.observe(is_continued=is_continued):
                tally.count_presence(is_connected, coverage.observed_at, seconds)
            tally.count_certificates(certificate_ends, coverage.last_look_at or time.time())
            self.add(tally, self.origin)

    def _take(
        self,
        entry: StreamEntry,
        position: StreamPosition,
        taken: Taken,
        client_of: ClientOf,
        tally: Tally,
        coverage: HistoryCoverage,
    ) -> None:
        step = 1
        events = []
        is_uncounted = False
        read_at = inf
        # The broker uses one offset for itself whenever it begins a segment of the stream.
        has_skipped = entry.offset - 2 > position.offset >= 0
        if has_skipped or position.offset < 0:
            coverage.may_have_gap = True
            read_at = coverage.surely_read_at or inf
        try:
            if not entry.key.startswith(BARRIER_PREFIX):
                events = decode_events(entry.body)
                stamp = Stamp.of(entry.key)
                step = position.time.hear(stamp)
                dates = tuple(each.at.timestamp() for each in (*events[:1], *events[-1:]))
                batch = BatchTimes(stamp, entry.clock_at, entry.routing_seconds, dates)
                is_uncounted = coverage.hear(batch, time.time(), tally.history)
        except ValueError:  # msgspec's errors too
            taken.unreadable += 1
        if is_uncounted:
            tally.count(events)
        if step > 1 or has_skipped:
            taken.has_gap = True
            self.waiting.set_doubtful()
            now = time.time()
            self.index.note_lost(events[0].at.timestamp() if events else now, now, read_at)
        if step and events:
            taken.events += events
            followed = self.waiting.take(
                events, position.time.now, lambda each: self._limiter.admit(each, client_of)
            )
            taken.kept += followed.kept
            taken.waits += followed.waits
            if is_uncounted:
                tally.count_waits(followed.waits)
            taken.untracked += followed.untracked
            if followed.kept:
                self.index.add(followed.kept, time.time())
            if len(followed.kept) < len(events):
                kept = set(map(id, followed.kept))
                left_out = (each for each in events if id(each) not in kept)
                self.index.note_left_out(left_out, time.time())

    def leave_stream(self, directory_origin: int) -> int | None:
        """Reset the position, because the stream no longer has the last stored entry.

        If the directory was also created anew, the broker has lost data that it had synced to disk:
        flag the waiting messages as lost, and return their number. Otherwise only events are lost,
        as in a power cut: return None (docs/delivery/failures.md#lost-data).
        """
        with transaction(self.database):
            before = self.position()
            self.index.note_lost(time.time(), time.time())
            is_lost = before.directory_origin not in (None, directory_origin)
            stored_at = 0.0 if is_lost else before.stored_at
            if is_lost:
                self.history.settle(before.directory_origin or 0)
            self._set_position(
                replace(
                    before,
                    offset=-1,
                    key="",
                    stored_at=stored_at,
                    directory_origin=directory_origin,
                )
            )
            if is_lost:
                return self.waiting.set_lost(before.time.now)
            self.waiting.set_doubtful()
            return None

    def trim(self, now: float, trace_days: int = TRACE_DAYS) -> int:
        """Apply the limits of age and size to all tables. The wall clock `now` may be wrong.

        Return how many waiting messages were dropped early to free space. Also delete a file that
        `open_store` set aside over an hour ago. Raises Unusable if the watch's file is missing.
        """
        if not self._file.exists():
            raise Unusable("it is missing")
        before, self._trimmed_at = self._trimmed_at, time.monotonic()
        with transaction(self.database):
            position = self.position()
            position.clock.read(now, self._trimmed_at - before)
            self._set_position(position)
            sure_at = position.clock.sure_at
            self.daily.trim(sure_at)
            self.history.trim(sure_at, position.directory_origin or 0)
            forgotten = self.waiting.trim(position.time.now)
        self.has_more_to_trim = self.index.trim(now, sure_at, trace_days)
        with suppress(OSError):
            if (aside := Path(f"{self._file}{ASIDE}")).stat().st_ctime < sure_at:
                aside.unlink()
        return forgotten


def _open_migrated(file: Path) -> sqlite3.Connection:
    """Look at the tables first, so that the error of a step never has to count as damage."""
    if file.exists():
        with closing(sqlite3.connect(file, timeout=BUSY_SECONDS)) as database:
            if not has_tables_of_its_version(database):
                raise Unusable("it lacks the tables of its version")
    return MIGRATIONS.open(file)


def open_store(file: Path, report: Callable[[str], None], damage: str = "") -> Store:
    """Open, migrate or create the watch's file; replace it if it is damaged or of a later release.

    `damage` is the text of an error that has already shown the file to be damaged. The old file is
    kept for an hour under another name, in case the setting named some other program's file. Raises
    OSError, sqlite3.Error.
    """
    if damage:
        report(f"file: is set aside and built again ({damage})")
        with suppress(FileNotFoundError):
            file.replace(f"{file}{ASIDE}")
        for suffix in ("-wal", "-shm"):
            Path(f"{file}{suffix}").unlink(missing_ok=True)
    try:
        return Store(file, may_create=True)
    except FILE_ERRORS as error:
        if damage or not is_damage(error):
            raise
        return open_store(file, report, str(error))
