"""The event log: a thread of its own writes the events as JSON lines.

Logging never raises, uses a limited number of bytes, and blocks the event loop only in `write_now`.
Lines that do not fit (a slow reader) or cannot be written (a full disk) are dropped and counted in
`lost_lines`. Standard error says so, and the log itself once it works again.
"""

import os
import sys
import threading
import time
from collections import deque
from collections.abc import Callable, Sequence
from datetime import UTC, datetime

import msgspec

from router.observe.events import Event, MessageEvent, Notice, constants
from router.observe.sink import Sink

BACKLOG_BYTES = 8 * 1024 * 1024
CHUNK_BYTES = 2 * 1024 * 1024  # of one write
# Lines wait so long, so that many batches need one write and one thread switch.
GATHER_SECONDS = 0.02
# A write takes less than a millisecond: a target that needs so long is stuck.
WRITE_NOW_SECONDS = 1.0
FIRST_BACKOFF_SECONDS = 0.1
LONGEST_BACKOFF_SECONDS = 5.0
COMPLAIN_EVERY_SECONDS = 60.0
LOSS_OVER_SECONDS = 1.0  # a loss is over when no line was lost for so long
SWITCH_SECONDS = 0.0005
"""The interpreter's switch interval, for the whole process. With Python's default of 5 ms a busy
event loop kept the writer thread waiting for up to a second, and 60 % of the lines were lost at
30 000 messages/s; with 1 ms or less none were, at no measurable cost.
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
    """The log lines of one process, to standard output ("-") or appended to a file.

    Any thread may call `event(struct)`; the struct may not change afterwards. One thread, that of
    the event loop, calls `flush` and `write_now`. `tee` gets the lines about messages at each
    flush, and may neither block nor raise. Memory: `backlog_bytes`, and the events since the last
    flush.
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
        # Each of these counters is written by one thread only, so no lock is needed.
        # (data, line count): counting newlines is slow.
        self._chunks: deque[tuple[bytes, int]] = deque()
        self._handed_bytes = self._handed_lines = 0
        self._done_bytes = self._done_lines = 0
        self._overflow_lines = 0
        self._failed_lines = 0
        self.written_at = 0.0
        """When the last line was written, seconds since 1970; 0 before the first."""
        self._closed = self._is_stuck = self._is_failing = False
        self._wake = threading.Event()
        self._hurry = threading.Event()
        self._wrote = threading.Condition()
        self._stop = threading.Event()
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
        self._tee(
            [
                line
                for line, event in zip(lines, pending, strict=True)
                if line and type(event) is MessageEvent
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
        """Flush, and wait until the target has all lines, for `WRITE_NOW_SECONDS` at most.

        A broken log must not stop the messages. So this does not wait for a target that fails, nor
        for one that once took too long, until it has caught up.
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
        """Write what is left. Blocks for `deadline_seconds` at most; false when the target was
        still blocking then, and the rest counts as lost. Later events are lost too.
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
        """Write up to CHUNK_BYTES of the backlog. Lines that cannot be written are lost and
        counted."""
        chunks: list[bytes] = []
        size_bytes = lines = 0
        while self._chunks and size_bytes < CHUNK_BYTES:
            chunk, chunk_lines = self._chunks.popleft()
            chunks.append(chunk)
            size_bytes += len(chunk)
            lines += chunk_lines
        if not chunks:
            return None
        if (now := time.monotonic()) >= self._rotation_check_at:
            self._sink.follow()
            self._rotation_check_at = now + ROTATION_CHECK_SECONDS
        lost, failure = self._sink.write(b"".join(chunks))
        self._failed_lines += lost
        self._is_failing = failure is not None
        if lost < lines:
            self.written_at = time.time()
        self._done_lines += lines
        self._done_bytes += size_bytes
        return failure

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
    """Reports lost lines on standard error, once when a loss begins and once when it is over."""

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
        """Announce the start of a loss. Call it after each write."""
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
        """Return the number of lost lines if a loss has just ended, else 0. Call it after a
        successful write."""
        if not self.losing or time.monotonic() < self._lost_at + LOSS_OVER_SECONDS:
            return 0
        self.losing = False
        lost = self._seen_lost - self._lost_before
        self._lost_before = self._seen_lost
        if self._complained:
            self._complain(f"{self._subject}: writing again, {lost} lines were lost")
        return lost
