"""A worker's side of the socket to its supervisor, and what else the worker inherits from it.

The worker sends heartbeats, its readiness and its metrics on the socket (the "link"). The event
loop itself sends the heartbeat, so the supervisor notices a loop that hangs. An end of file on the
link means that the supervisor is gone: the worker then drains and exits. Sending never blocks the
loop; if the supervisor does not read, at most one line is buffered.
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
from router.observe.metrics import MetricUpdate
from router.settings.files import open_memory_file
from router.status.health import DirectorySummary

FD_VARIABLE = "HUBEX_SUPERVISOR_FD"
"""The environment variable with the descriptor of the worker's socket to its supervisor."""
WORKERS_VARIABLE = "HUBEX_WORKERS"
"""The environment variable with the number of workers that the supervisor runs."""
REPLICA_VARIABLE = "HUBEX_REPLICA"
"""The environment variable with the supervisor's name, from `new_replica_name`."""
MARKS_VARIABLE = "HUBEX_MARKS_FD"
"""The environment variable with the descriptor of the crash markers, from `new_marks_memory`."""
BEAT_SECONDS = 1.0
MACHINE_MAX_CHARACTERS = 48
"""The longest host name in a worker's id, which every delivery carries in its consumer tag."""
REFUSED = 2
"""The exit code of a worker that cannot use its configuration."""
STACK_SIGNAL = signal.SIGUSR1
"""The signal that makes a worker print its stack. It is sent before a hung worker is killed."""
LAST_METRICS_SECONDS = 1.0
"""How long an exiting worker waits for the supervisor to read its last metrics."""


class WorkerReport(msgspec.Struct, omit_defaults=True):
    """One message from a worker to its supervisor, sent as a line of JSON.

    Examples are `{"beat":7}`, `{"ready":false,"why":"…"}` and `{"changes":[…]}`.
    """

    beat: int | None = None
    ready: bool | None = None
    why: str = ""
    layout: DirectorySummary | None = None
    """The directory version and the vhosts that the worker uses. It is sent with `ready`."""
    faults: tuple[str, ...] = ()
    """The problems that keep the worker from serving the whole directory, sent with `ready`."""
    task_faults: dict[str, str] = {}
    """What is wrong with each failing background task, by its name. It is sent with `ready`."""
    are_streams_silent: bool = False
    changes: tuple[MetricUpdate, ...] = ()


class SupervisorLink:
    """A worker's socket to its supervisor. Use it only from the event loop's thread.

    If `fd` is None, as for a worker run by hand, the methods do nothing. `lag_seconds` is how late
    the event loop was at the last heartbeat.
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
    def from_environment(cls, environ: Mapping[str, str]) -> SupervisorLink:
        named = environ.get(FD_VARIABLE)
        return cls(int(named) if named else None)

    def start(self, on_gone: Callable[[], None], *, beat_seconds: float = BEAT_SECONDS) -> None:
        """Start sending heartbeats. `on_gone` is called once if the supervisor disappears."""
        self._loop = asyncio.get_running_loop()
        if self._socket is None:
            return
        faulthandler.register(STACK_SIGNAL, file=2, all_threads=True)
        self._on_gone = on_gone
        self._beat_seconds = beat_seconds
        self._loop.add_reader(self._socket, self._read)
        self._beat(self._loop.time())

    def ready(
        self,
        ready: bool,
        why: str = "",
        layout: DirectorySummary | None = None,
        faults: tuple[str, ...] = (),
        task_faults: dict[str, str] | None = None,
        are_streams_silent: bool = False,
    ) -> None:
        """Send the worker's readiness, with the reason if it is not ready, when it changes."""
        report = WorkerReport(
            ready=ready,
            why=why,
            layout=layout,
            faults=faults,
            task_faults=task_faults or {},
            are_streams_silent=are_streams_silent,
        )
        if report != self._ready:
            self._ready = report
            self._send()

    def count(self, changes: Iterator[Sequence[MetricUpdate]]) -> None:
        """Send as many metric changes as the socket accepts now; the rest stay in the iterator."""
        while self._sent_all() and (batch := next(changes, None)) is not None:
            self._rest = _line(WorkerReport(changes=tuple(batch)))

    def finish(self, changes: Iterator[Sequence[MetricUpdate]]) -> None:
        """Send all remaining metric changes and close the link.

        This blocks, but stops trying if the supervisor reads nothing for 1 s.
        """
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
        """Send the readiness if it has changed, then the heartbeat `beat` if one is given.

        While the supervisor does not read, heartbeats are skipped, and only the latest readiness is
        kept.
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
            except BlockingIOError, TimeoutError:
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


def _line(report: WorkerReport) -> bytes:
    return msgspec.json.encode(report) + b"\n"


def refuse(environ: Mapping[str, str], why: str) -> int:
    """Report why a worker cannot use its configuration, and return the exit code for that.

    The reason goes to the supervisor, or to standard error if there is no supervisor.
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
    """Return the crash markers that this supervisor's workers share.

    A crash marker says which message a worker was handling when it died. A worker that is run by
    hand gets private markers.
    """
    named = environ.get(MARKS_VARIABLE)
    return marks_in(int(named)) if named else CrashMarkers()


def marks_in(fd: int) -> CrashMarkers:
    """Return the crash markers in the shared memory `fd`, which `new_marks_memory` created."""
    return CrashMarkers(memoryview(mmap.mmap(fd, MARKS_BYTES)))


def new_marks_memory() -> int:
    """Create the shared memory for crash markers. The caller must close the returned descriptor."""
    fd = open_memory_file("hubex-crash-marks")
    os.ftruncate(fd, MARKS_BYTES)
    return fd


def replica_name(environ: Mapping[str, str]) -> str:
    """Return the name of this worker's supervisor, or a new name for a worker run by hand."""
    return environ.get(REPLICA_VARIABLE) or new_replica_name()


def new_replica_name() -> str:
    """Make a supervisor's name from the sanitized host name and eight random hexadecimal digits."""
    machine = re.sub(r"[^A-Za-z0-9_-]", "_", socket.gethostname())[:MACHINE_MAX_CHARACTERS]
    return f"{machine}-{secrets.token_hex(4)}"
