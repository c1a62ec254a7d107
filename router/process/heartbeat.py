"""A worker's side of the link to its supervisor: heartbeats, readiness, metrics, and the memory of
crash marks.

The event loop itself sends the heartbeat, so a loop that hangs is noticed. An end of file on the
link means that the supervisor is gone: the worker drains and exits. Sending never blocks the loop,
and one line at most waits for a supervisor that does not read.
"""

import asyncio
import faulthandler
import mmap
import os
import re
import secrets
import signal
import socket
import sys
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import suppress

import msgspec

from router.core.routing.crash_markers import MARKS_BYTES, CrashMarkers
from router.observe.metrics import Change
from router.status.health import Layout

FD_VARIABLE = "HUBEX_SUPERVISOR_FD"
WORKERS_VARIABLE = "HUBEX_WORKERS"
REPLICA_VARIABLE = "HUBEX_REPLICA"  # `new_replica_name` of the supervisor
MARKS_VARIABLE = "HUBEX_MARKS_FD"  # `new_marks_memory` of the supervisor
BEAT_SECONDS = 1.0
# Of its name in a worker's id, which is part of each delivery's consumer tag.
MACHINE_MAX_CHARACTERS = 48
REFUSED = 2  # exit code of a worker that cannot use its configuration
STACK_SIGNAL = signal.SIGUSR1  # a worker prints its stack; sent before a hung one is killed
LAST_METRICS_SECONDS = 1.0  # a worker that ends waits so long for a supervisor that does not read


class WorkerReport(msgspec.Struct, omit_defaults=True):
    """What a worker sends, one JSON object a line: `{"beat":7}`, `{"ready":false,"why":"…"}` or
    `{"changes":[…]}`."""

    beat: int | None = None
    ready: bool | None = None
    why: str = ""
    layout: Layout | None = None
    faults: tuple[str, ...] = ()
    """With `ready`: the directory that the worker uses, and what it cannot serve of it."""
    changes: tuple[Change, ...] = ()


class SupervisorLink:
    """A worker's socket to its supervisor, for the event loop's thread only. Without a descriptor
    it does nothing.

    `lag_seconds` is how late the event loop was at the last heartbeat.
    """

    def __init__(self, fd: int | None) -> None:
        self._socket: socket.socket | None = None
        if fd is not None:
            self._socket = socket.socket(fileno=fd)  # OSError when it is not a socket
            self._socket.setblocking(False)
            self._socket.set_inheritable(False)
        self._loop: asyncio.AbstractEventLoop | None = None
        self._timer: asyncio.TimerHandle | None = None
        self._on_gone: Callable[[], None] = _ignore
        self._beat_seconds = BEAT_SECONDS
        self._beats = 0
        self._ready: WorkerReport | None = None
        self._ready_sent: WorkerReport | None = None
        self._rest = b""
        self.lag_seconds = 0.0

    @classmethod
    def from_environment(cls, environ: Mapping[str, str]) -> "SupervisorLink":
        named = environ.get(FD_VARIABLE)
        return cls(int(named) if named else None)

    def start(self, on_gone: Callable[[], None], *, beat_seconds: float = BEAT_SECONDS) -> None:
        """Start the heartbeat on the running loop. `on_gone` is called once, when the supervisor is
        gone."""
        self._loop = asyncio.get_running_loop()
        if self._socket is None:
            return
        faulthandler.register(STACK_SIGNAL, file=2, all_threads=True)
        self._on_gone = on_gone
        self._beat_seconds = beat_seconds
        self._loop.add_reader(self._socket, self._read)
        self._beat(self._loop.time())

    def ready(
        self, ready: bool, why: str = "", layout: Layout | None = None, faults: tuple[str, ...] = ()
    ) -> None:
        """Send whether the worker is ready, and if not why, when that has changed."""
        said = WorkerReport(ready=ready, why=why, layout=layout, faults=faults)
        if said != self._ready:
            self._ready = said
            self._send()

    def count(self, changes: Iterator[Sequence[Change]]) -> None:
        """Send as many metric changes as the socket accepts now; the rest stay in the iterator."""
        while self._sent_all() and (some := next(changes, None)) is not None:
            self._rest = _line(WorkerReport(changes=tuple(some)))

    def finish(self, changes: Iterator[Sequence[Change]]) -> None:
        """Send all metric changes and close the link. Blocks, but gives up if the supervisor reads
        nothing for 1 s."""
        if self._socket is not None:
            self._socket.settimeout(LAST_METRICS_SECONDS)
        self.count(changes)
        self.close()

    def close(self) -> None:
        """Close the link, without a call of `on_gone`. May be called twice."""
        if self._timer is not None:
            self._timer.cancel()
            self._timer = None
        if self._socket is not None:
            if self._loop is not None:
                self._loop.remove_reader(self._socket)
            self._socket.close()
            self._socket = None

    def _beat(self, due: float) -> None:
        assert self._loop is not None
        now = self._loop.time()
        self.lag_seconds = max(0.0, now - due)
        self._beats += 1
        self._send(WorkerReport(beat=self._beats))
        if self._socket is not None:
            due = now + self._beat_seconds
            self._timer = self._loop.call_at(due, self._beat, due)

    def _send(self, beat: WorkerReport | None = None) -> None:
        """Send a changed readiness and the heartbeat. While the supervisor does not read,
        heartbeats are skipped, and the latest readiness waits.
        """
        if self._sent_all() and self._ready is not None and self._ready != self._ready_sent:
            self._rest = _line(self._ready)
            self._ready_sent = self._ready
        if self._sent_all() and beat is not None:
            self._rest = _line(beat)
            self._sent_all()

    def _sent_all(self) -> bool:
        """Send the rest of the last line; return whether the next one can be sent."""
        while self._socket is not None and self._rest:
            try:
                sent = self._socket.send(self._rest, socket.MSG_NOSIGNAL)
            except (BlockingIOError, TimeoutError):
                return False
            except OSError:
                self._gone()
                return False
            self._rest = self._rest[sent:]
        return self._socket is not None

    def _read(self) -> None:
        assert self._socket is not None
        try:
            data = self._socket.recv(4096)
        except BlockingIOError:
            return
        except OSError:
            data = b""
        if not data:  # the supervisor never writes anything
            self._gone()

    def _gone(self) -> None:
        on_gone = self._on_gone
        self._on_gone = _ignore
        self.close()
        on_gone()


def _ignore() -> None:
    return None


def _line(said: WorkerReport) -> bytes:
    return msgspec.json.encode(said) + b"\n"


def refuse(environ: Mapping[str, str], why: str) -> int:
    """Say why a worker cannot use its configuration: to the supervisor, or on standard error when
    there is none. Returns the exit code.
    """
    named = environ.get(FD_VARIABLE)
    if not named:
        print(f"hubex: {why}", file=sys.stderr)
        return REFUSED
    with suppress(OSError):  # the supervisor may be gone
        os.write(int(named), _line(WorkerReport(ready=False, why=why)))
    return REFUSED


def supervised_workers(environ: Mapping[str, str]) -> int:
    """Return the number of workers under this supervisor; 1 for a worker run by hand."""
    return int(environ.get(WORKERS_VARIABLE) or "1")


def crash_marks(environ: Mapping[str, str]) -> CrashMarkers:
    """Return the marks that this supervisor's workers share, or private ones for a worker run by
    hand."""
    named = environ.get(MARKS_VARIABLE)
    return marks_in(int(named)) if named else CrashMarkers()


def marks_in(fd: int) -> CrashMarkers:
    """Return the marks in a memory that `new_marks_memory` made."""
    return CrashMarkers(memoryview(mmap.mmap(fd, MARKS_BYTES)))


def new_marks_memory() -> int:
    """Make the memory of a replica's crash marks, and return its descriptor. The caller closes
    it."""
    fd = os.memfd_create("hubex-crash-marks")
    os.ftruncate(fd, MARKS_BYTES)
    return fd


def replica_name(environ: Mapping[str, str]) -> str:
    """Return the name of this worker's supervisor, or a new name for a worker run by hand."""
    return environ.get(REPLICA_VARIABLE) or new_replica_name()


def new_replica_name() -> str:
    """Make a replica name from the sanitized host name and eight random hexadecimal digits."""
    machine = re.sub(r"[^A-Za-z0-9_-]", "_", socket.gethostname())[:MACHINE_MAX_CHARACTERS]
    return f"{machine}-{secrets.token_hex(4)}"
