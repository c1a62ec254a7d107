"""One worker process as its supervisor sees it, and the times after which the supervisor acts.

A worker has a process group of its own: Ctrl-C in a terminal reaches only the supervisor, and cuts
no drain short. It inherits no descriptor but its end of the link and the memory of crash marks.
"""

import os
import signal
import socket
import subprocess
import sys
from contextlib import suppress

import msgspec
from msgspec import Struct

from router.process.heartbeat import (
    FD_VARIABLE,
    MARKS_VARIABLE,
    REPLICA_VARIABLE,
    STACK_SIGNAL,
    WORKERS_VARIABLE,
    WorkerReport,
)
from router.process.machine import worker_count
from router.process.supervisor_metrics import WorkerMetrics
from router.settings.config import Config, as_bytes
from router.status.health import Cause, Layout, WorkerStatus

WORKER_MODULE = "router.process.worker"
LONGEST_WHY_CHARACTERS = 200
LONGEST_LINE_BYTES = 1024 * 1024


class Supervision(Struct, frozen=True, kw_only=True):
    """How many workers there are, and how long the supervisor waits for them. Tests pass shorter
    times."""

    workers: int
    config: bytes = b""
    """Every worker gets the configuration on its standard input: an error written into the file
    since the hub started must not stop a worker from starting again.
    """
    worker_module: str = WORKER_MODULE
    startup_seconds: float = 60.0
    """The time allowed until the first heartbeat: imports, schemas and the log may be slow on a
    busy machine."""
    heartbeat_timeout_seconds: float = 10.0
    stack_seconds: float = 0.3
    """The pause between asking a hung worker for its stack and killing it."""
    drain_seconds: float = 20.0
    grace_seconds: float = 3.0
    """The time that a worker has after its drain to write the log and exit."""
    close_seconds: float = 2.0
    """To exit after a second signal."""
    first_backoff_seconds: float = 0.5
    longest_backoff_seconds: float = 30.0
    steady_seconds: float = 60.0
    """A worker that has run this long is considered healthy, which resets its back-off."""


def supervision_of(config: Config) -> Supervision:
    return Supervision(
        workers=worker_count(config),
        config=as_bytes(config),
        heartbeat_timeout_seconds=config.workers.heartbeat_timeout_seconds,
        drain_seconds=config.workers.drain_seconds,
    )


class RestartPauses:
    """The pauses between one worker's restarts: none, then 0.5 s doubling up to 30 s, until it
    lives for 60 s."""

    def __init__(self, rules: Supervision) -> None:
        self._rules = rules
        self._failures = 0

    def after(self, alive_seconds: float) -> float:
        """Return the seconds to wait before restarting a worker that died at the age of
        `alive_seconds`."""
        if alive_seconds >= self._rules.steady_seconds:
            self._failures = 0
        self._failures += 1
        if self._failures == 1:
            return 0.0
        doublings = min(self._failures - 2, 30)
        return float(
            min(
                self._rules.first_backoff_seconds * 2**doublings,
                self._rules.longest_backoff_seconds,
            )
        )


def hang_deadline(rules: Supervision, started_at: float, last_beat_at: float | None) -> float:
    """Return the time at which a worker counts as hung unless it sends another heartbeat."""
    if last_beat_at is None:
        return started_at + rules.startup_seconds
    return last_beat_at + rules.heartbeat_timeout_seconds


_decode = msgspec.json.Decoder(WorkerReport).decode


class Child:
    """Worker `index`, at most one process at a time. All times are monotonic seconds."""

    def __init__(
        self, index: int, rules: Supervision, metrics: WorkerMetrics, replica: str, marks_fd: int
    ) -> None:
        self.index = index
        self.process: subprocess.Popen[bytes] | None = None
        self.link: socket.socket | None = None
        self.restart_at: float | None = 0.0
        self.kill_at: float | None = None
        self.hung = False
        self.beaten = False
        self.reload_due = False
        self.restarts: dict[Cause, int] = {}
        self._rules = rules
        self._replica = replica
        self._marks_fd = marks_fd
        self._metrics = metrics
        self._pauses = RestartPauses(rules)
        self._started_at = 0.0
        self._last_beat_at: float | None = None
        self._ready = False
        self.why = "is starting"
        """Why it is not ready."""
        self._layout = Layout()
        self._faults: tuple[str, ...] = ()
        self._buffer = b""

    def start(self, now: float) -> None:
        """Start the process. Raises OSError when the machine cannot."""
        self._started_at = now
        self._last_beat_at = None
        self._buffer = b""
        self._ready = False
        self.why = "is starting"
        self.restart_at = self.kill_at = None
        self.hung = self.beaten = self.reload_due = False
        ours, theirs = socket.socketpair()
        try:
            self.process = self._spawn(theirs.fileno())
        except OSError:
            ours.close()
            raise
        finally:
            theirs.close()
        ours.setblocking(False)
        self.link = ours

    def _spawn(self, fd: int) -> subprocess.Popen[bytes]:
        # -P: a `validators.py` in the current folder is not ours.
        command = [
            sys.executable,
            "-P",
            "-m",
            self._rules.worker_module,
            "--index",
            str(self.index),
        ]
        environment = os.environ | {
            FD_VARIABLE: str(fd),
            WORKERS_VARIABLE: str(self._rules.workers),
            REPLICA_VARIABLE: self._replica,
            MARKS_VARIABLE: str(self._marks_fd),
        }
        pipe = subprocess.PIPE
        process = subprocess.Popen(
            command, env=environment, pass_fds=(fd, self._marks_fd), stdin=pipe, process_group=0
        )
        assert process.stdin is not None
        # Its end is noticed later, like any other.
        with suppress(BrokenPipeError), process.stdin as configuration:
            configuration.write(self._rules.config)
        return process

    def read(self, now: float) -> bool:
        """Read the worker's messages; return False if it has closed its end of the link."""
        assert self.link is not None
        while True:
            try:
                data = self.link.recv(65536)
            except BlockingIOError:
                return True
            except OSError:
                return False
            if not data:
                return False
            *lines, rest = (self._buffer + data).split(b"\n")
            self._buffer = rest[:LONGEST_LINE_BYTES]
            for line in lines:
                self._hear(line, now)

    def _hear(self, line: bytes, now: float) -> None:
        try:
            said = _decode(line)
        except msgspec.DecodeError:
            return  # not the worker's protocol, and so no heartbeat
        if said.beat is not None:
            self._last_beat_at = now
            self.beaten = True
        if said.ready is not None:
            self._ready = said.ready
            self.why = said.why
            self._layout = said.layout or self._layout
            self._faults = said.faults
        if said.changes:
            self._metrics.take(self.index, said.changes)

    def close_link(self) -> None:
        """Close the link. A living worker reads the end of file and drains."""
        if self.link is not None:
            self.link.close()
            self.link = None

    def signal(self, number: signal.Signals) -> None:
        """Send a signal to the process, if there is one."""
        if self.process is not None:
            self.process.send_signal(number)

    def silent_too_long(self, now: float) -> bool:
        """Return whether the process is running but its heartbeat is overdue."""
        if self.process is None or self.hung:
            return False
        return now >= hang_deadline(self._rules, self._started_at, self._last_beat_at)

    def grant(self, seconds: float) -> None:
        """Move the deadlines, because the supervisor itself was late, for instance while the
        machine was suspended."""
        self._started_at += seconds
        if self._last_beat_at is not None:
            self._last_beat_at += seconds

    def condemn(self, now: float) -> None:
        """Ask a hung process for its stack, which it prints on standard error, and set the time to
        kill it."""
        self.hung = True
        self._ready = False
        self.why = "its event loop hangs"
        self.kill_at = now + self._rules.stack_seconds
        self.signal(STACK_SIGNAL)

    def gone(self, now: float, *, again: bool) -> tuple[Cause, float]:
        """Record the process's exit, and schedule a restart if `again`. Return the cause and its
        age in seconds."""
        code = None if self.process is None else self.process.returncode
        cause = (
            Cause.HANG
            if self.hung
            else Cause.SIGNAL
            if code is not None and code < 0
            else Cause.EXIT
        )
        alive_seconds = now - self._started_at
        self._metrics.ended(self.index)
        self.process = self.kill_at = self._last_beat_at = None
        self._ready = False
        self.why = f"died ({cause})"
        if again:
            self.restart_at = now + self._pauses.after(alive_seconds)
            self.restarts[cause] = self.restarts.get(cause, 0) + 1
        return cause, alive_seconds

    def status(self) -> WorkerStatus:
        """Return the state that the HTTP pages show."""
        return WorkerStatus(
            index=self.index,
            pid=None if self.process is None else self.process.pid,
            live=self.process is not None and self.beaten and not self.hung,
            ready=self._ready,
            why=self.why[:LONGEST_WHY_CHARACTERS],
            last_beat_at=self._last_beat_at,
            restarts=dict(self.restarts),
            layout=self._layout,
            faults=self._faults if self.process is not None else (),
        )
