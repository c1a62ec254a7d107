"""The event log: a background thread writes the events of a process as JSON lines.

Logging never raises, uses bounded memory, and blocks the event loop only in `write_now`. Lines that
overflow the backlog (a slow reader) or cannot be written (a full disk) are dropped and counted in
`lost_lines`. The loss is reported on standard error, and in the log once it works again.
"""

import os
import sys
import threading
import time
from collections import deque
from collections.abc import Callable, Sequence
from datetime import UTC, datetime

import msgspec

from router.names import BENCH_PREFIX
from router.observe.crash_output import traceback_of
from router.observe.events import Event, MessageEvent, Notice, constants
from router.observe.monotonic_event import MonotonicEvent
from router.observe.sink import Sink

BACKLOG_BYTES = 8 * 1024 * 1024
# The size at which the writer thread stops adding lines to one write.
CHUNK_BYTES = 2 * 1024 * 1024
# Lines are collected for this long, so that many flushes share one write and one thread switch.
GATHER_SECONDS = 0.02
# A write normally takes under a millisecond. A target that needs this long counts as stuck.
WRITE_NOW_SECONDS = 1.0
FIRST_BACKOFF_SECONDS = 0.1
LONGEST_BACKOFF_SECONDS = 5.0
COMPLAIN_EVERY_SECONDS = 60.0
# A period of loss ends when no line has been lost for this long.
LOSS_OVER_SECONDS = 1.0
SWITCH_SECONDS = 0.0005
"""The interpreter's thread switch interval, which is set for the whole process.

With Python's default of 5 ms, a busy event loop kept the writer thread waiting for up to a second,
and 60 % of the lines were lost at 30 000 messages/s. With 1 ms or less no line was lost, at no
measurable cost.
"""
ROTATION_CHECK_SECONDS = 1.0


def complain_on_stderr(text: str) -> None:
    """Write one line to standard error. Ignore a failure to write it."""
    try:
        os.write(2, f"hubex: {text}\n".encode())
    except OSError:
        pass


def _ignore(_: Sequence[bytes]) -> None: ...


class EventLog:
    """Writes the log lines of one process to standard output ("-"), or appends them to a file.

    Any thread may call `event(struct)`, and must not change the struct afterwards. Only the event
    loop's thread calls `flush` and `write_now`. At each flush, `tee` gets the lines about messages;
    it must neither block nor raise. Memory is bounded by `backlog_bytes` plus the events since the
    last flush.
    """

    def __init__(
        self,
        target: str,
        *,
        worker: int | None = None,
        backlog_bytes: int = BACKLOG_BYTES,
        gather_seconds: float = GATHER_SECONDS,
        complain: Callable[[str], None] = complain_on_stderr,
        tee: Callable[[Sequence[bytes]], None] = _ignore,
    ) -> None:
        self._worker = worker
        self._tee = tee
        self._backlog_bytes = backlog_bytes
        self._gather_seconds = gather_seconds
        self._encoder = msgspec.json.Encoder()
        self._line_end = constants(worker)
        self._pending: list[Event] = []
        self.event: Callable[[Event], None] = self._pending.append  # called for each message
        # A chunk is (data, line count), because counting newlines later would be slow.
        self._chunks: deque[tuple[bytes, int]] = deque()
        # Each of these counters is written by one thread only, so no lock is needed.
        self._handed_bytes = 0
        self._handed_lines = 0
        self._done_bytes = 0
        self._done_lines = 0
        self._overflow_lines = 0
        self._failed_lines = 0
        self.written_at = 0.0
        """When the last line was written, seconds since 1970; 0 before the first."""
        self._closed = False
        self._is_stuck = False
        self._is_failing = False
        self._wake = threading.Event()
        self._hurry = MonotonicEvent()
        self._wrote = threading.Condition()
        self._stop = MonotonicEvent()
        self._sink = Sink(target)
        self._losses = _Losses(f"log {target}", complain)
        self._rotation_check_at = 0.0
        sys.setswitchinterval(min(sys.getswitchinterval(), SWITCH_SECONDS))
        self._thread = threading.Thread(target=self._run, name="hubex-log", daemon=True)
        self._thread.start()

    @property
    def lost_lines(self) -> int:
        """Lines dropped since the start, for whatever reason."""
        return self._overflow_lines + self._failed_lines

    @property
    def backlog_size_bytes(self) -> int:
        """Bytes given to the writer thread and not yet written."""
        return self._handed_bytes - self._done_bytes

    def flush(self) -> None:
        """Give the events since the last flush to the writer thread. Never blocks, never raises."""
        if not self._pending:
            return
        pending = self._pending.copy()
        del self._pending[: len(pending)]  # another thread may have added to them meanwhile
        lines = self._encoded(pending)
        # A load test's events would push those of real clients out of the stream and the watch.
        self._tee(
            [
                line
                for line, event in zip(lines, pending, strict=True)
                if line
                and type(event) is MessageEvent
                and not event.client.startswith(BENCH_PREFIX)
            ]
        )
        chunk = b"".join(lines)
        count = len(lines) - lines.count(b"")
        if self._closed or self._handed_bytes - self._done_bytes + len(chunk) > self._backlog_bytes:
            self._overflow_lines += len(lines)
        else:
            self._overflow_lines += len(lines) - count
            self._handed_bytes += len(chunk)
            self._handed_lines += count
            self._chunks.append((chunk, count))
        if not self._wake.is_set():
            self._wake.set()

    def write_now(self) -> None:
        """Flush, and wait up to `WRITE_NOW_SECONDS` until all lines are written.

        A broken log must not stop the messages. So this does not wait while the target is failing.
        After one timeout, it does not wait again until the target has caught up.
        """
        self._is_stuck = self._is_stuck and self.backlog_size_bytes > 0
        self.flush()
        if not (self._is_stuck or self._is_failing):
            self._hurry.set()
            with self._wrote:
                self._is_stuck = not self._wrote.wait_for(
                    lambda: not self.backlog_size_bytes, WRITE_NOW_SECONDS
                )

    def close(self, deadline_seconds: float = 2.0) -> bool:
        """Write the remaining lines, waiting up to `deadline_seconds`, and stop the writer thread.

        Return False if the target still blocks at the deadline; the remaining lines then count as
        lost. Events that are logged after `close` are lost too.
        """
        self.flush()
        self._closed = True
        self._stop.set()
        self._hurry.set()
        self._wake.set()
        self._thread.join(deadline_seconds)
        if not self._thread.is_alive():
            return True
        self._overflow_lines += self._handed_lines - self._done_lines
        return False

    def _encoded(self, events: list[Event]) -> list[bytes]:
        """Return the line of each event; an empty one if the event cannot be encoded."""
        try:
            # JSON has no raw newlines, so each `}` before a newline ends a line.
            heads = self._encoder.encode_lines(events).split(b"}\n")
            end = self._line_end
            return [head + end for head in heads[:-1]]
        except Exception:  # one bad event: encode each by itself, so that the others are kept
            return [self._mended(event) for event in events]

    def _mended(self, event: Event) -> bytes:
        """Encode an event with its lone surrogates escaped. Return no bytes if that fails too."""
        try:
            mended = {
                name: value.encode("utf-8", "backslashreplace").decode()
                for name, value in msgspec.structs.asdict(event).items()
                if isinstance(value, str)
            }
            return self._encoded_one(msgspec.structs.replace(event, **mended))
        except Exception:
            return b""

    def _encoded_one(self, event: Event) -> bytes:
        return self._encoder.encode(event)[:-1] + self._line_end

    # The writer thread.

    def _run(self) -> None:
        backoff_seconds = FIRST_BACKOFF_SECONDS
        while not (self._stop.is_set() and not self._chunks):
            self._wait_for_lines()
            failure = self._write_some()
            with self._wrote:
                self._wrote.notify()
            self._losses.report(self.lost_lines, failure)
            if failure is None:
                backoff_seconds = FIRST_BACKOFF_SECONDS
                self._write_gap()
            else:
                self._sink.close()
                self._stop.wait(backoff_seconds)
                backoff_seconds = min(backoff_seconds * 2, LONGEST_BACKOFF_SECONDS)
        self._sink.close()

    def _wait_for_lines(self) -> None:
        if self._chunks:  # more than one write could take
            return
        self._wake.wait(LOSS_OVER_SECONDS if self._losses.losing else None)
        self._hurry.wait(self._gather_seconds)
        self._hurry.clear()
        self._wake.clear()

    def _write_some(self) -> OSError | None:
        """Write about `CHUNK_BYTES` of the backlog. Count lost lines, and return any error."""
        chunks: list[bytes] = []
        size_bytes = lines = 0
        while self._chunks and size_bytes < CHUNK_BYTES:
            chunk, chunk_lines = self._chunks.popleft()
            chunks.append(chunk)
            size_bytes += len(chunk)
            lines += chunk_lines
        if not chunks:
            return None
        try:
            lost, failure = self._write_to_sink(b"".join(chunks))
        except Exception as error:
            # A bug must not end the thread, so it is reported like a target that fails.
            lost = lines
            failure = OSError(0, f"internal error: {type(error).__name__} at {traceback_of(error)}")
        self._failed_lines += lost
        self._is_failing = failure is not None
        if lost < lines:
            self.written_at = time.time()
        self._done_lines += lines
        self._done_bytes += size_bytes
        return failure

    def _write_to_sink(self, data: bytes) -> tuple[int, OSError | None]:
        if (now := time.monotonic()) >= self._rotation_check_at:
            self._sink.follow()
            self._rotation_check_at = now + ROTATION_CHECK_SECONDS
        return self._sink.write(data)

    def _write_gap(self) -> None:
        """After a loss, write a line that says how many lines are missing."""
        lost = self._losses.over()
        if lost:
            gap = Notice(
                at=datetime.now(UTC),
                worker=self._worker,
                level="error",
                action="log_lines_lost",
                text="log lines were lost before this one",
                facts={"lines": lost},
            )
            self._sink.write(self._encoded_one(gap))


class _Losses:
    """Reports lost lines on standard error, once when a loss begins and once when it is over.

    A loss that begins within `COMPLAIN_EVERY_SECONDS` of the last reported one is not reported.
    """

    def __init__(self, subject: str, complain: Callable[[str], None]) -> None:
        self.losing = False
        self._subject = subject
        self._complain = complain
        self._seen_lost = 0
        self._lost_before = 0
        self._lost_at = 0.0
        self._complained = False
        self._complain_at = 0.0

    def report(self, lost_lines: int, failure: OSError | None) -> None:
        """Report on standard error if lines have begun to be lost. Call this after each write."""
        if lost_lines == self._seen_lost and failure is None:
            return
        self._seen_lost = lost_lines
        self._lost_at = time.monotonic()
        if not self.losing:
            self.losing = True
            cause = (
                "the reader is too slow" if failure is None else failure.strerror or str(failure)
            )
            self._complained = self._lost_at >= self._complain_at
            if self._complained:
                self._complain_at = self._lost_at + COMPLAIN_EVERY_SECONDS
                self._complain(f"{self._subject}: {cause}; lines are being lost")

    def over(self) -> int:
        """Return the number of lost lines if a loss has just ended, else 0.

        Call this after each successful write.
        """
        if not self.losing or time.monotonic() < self._lost_at + LOSS_OVER_SECONDS:
            return 0
        self.losing = False
        lost = self._seen_lost - self._lost_before
        self._lost_before = self._seen_lost
        if self._complained:
            self._complain(f"{self._subject}: writing again, {lost} lines were lost")
        return lost
