"""The supervisor's handle on one worker process, and the timeouts that the supervisor applies.

Each worker has its own process group, so Ctrl-C in a terminal reaches only the supervisor and does
not interrupt a drain. Apart from the standard streams, a worker inherits two descriptors: its end
of the socket to the supervisor (the "link"), and the shared memory of crash markers.
"""

import os
import signal
import socket
import subprocess
import sys
from contextlib import suppress

import msgspec
from msgspec import Struct

from router.phrases import Phrase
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
from router.status.health import DirectorySummary, ExitCause, WorkerStatus
from router.status.reasons import Why

WORKER_MODULE = "router.process.worker"
LONGEST_WHY_CHARACTERS = 200
LONGEST_LINE_BYTES = 1024 * 1024


class Supervision(Struct, frozen=True, kw_only=True):
    """The number of workers, and the supervisor's timeouts for them, which tests shorten."""

    workers: int
    config: bytes = b""
    """The encoded configuration, which each worker receives on its standard input.

    Workers do not read the file again, so that a mistake made in it since the hub started cannot
    prevent a restart.
    """
    worker_module: str = WORKER_MODULE
    startup_seconds: float = 60.0
    """The time allowed until a worker's first heartbeat.

    Imports, compiling schemas and opening the log may be slow on a busy machine.
    """
    heartbeat_timeout_seconds: float = 10.0
    stack_seconds: float = 0.3
    """The pause between asking a hung worker for its stack and killing it."""
    drain_seconds: float = 20.0
    grace_seconds: float = 3.0
    """The time that a worker has after its drain to write the log and exit."""
    close_seconds: float = 2.0
    """The time that a worker has to exit after a second stop signal."""
    first_backoff_seconds: float = 0.5
    longest_backoff_seconds: float = 30.0
    steady_seconds: float = 60.0
    """A worker that has run this long is considered healthy, which resets its back-off."""


def supervision_of(config: Config) -> Supervision:
    """Return the supervisor's settings for this configuration."""
    return Supervision(
        workers=worker_count(config),
        config=as_bytes(config),
        heartbeat_timeout_seconds=config.workers.heartbeat_timeout_seconds,
        drain_seconds=config.workers.drain_seconds,
    )


class RestartPauses:
    """The back-off between the restarts of one worker.

    The first restart is immediate. Then the pause doubles from 0.5 s up to 30 s, and is reset once
    the worker has run for 60 s.
    """

    def __init__(self, rules: Supervision) -> None:
        self._rules = rules
        self._failures = 0

    def after(self, alive_seconds: float) -> float:
        """Return the seconds to wait before restarting a worker that ran for `alive_seconds`."""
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
    """The worker with the number `index`, across restarts. All times are monotonic seconds."""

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
        """Whether the current process has sent its first heartbeat."""
        self.reload_due = False
        """Whether the process is still to be sent SIGHUP."""
        self.restarts: dict[ExitCause, int] = {}
        self._rules = rules
        self._replica = replica
        self._marks_fd = marks_fd
        self._metrics = metrics
        self._pauses = RestartPauses(rules)
        self._started_at = 0.0
        self._last_beat_at: float | None = None
        self._ready = False
        self.why: str = Why.WORKER_STARTS()
        """The reason why the worker is not ready."""
        self._layout = DirectorySummary()
        self._faults: tuple[str, ...] = ()
        self._task_faults: dict[str, str] = {}
        self._are_streams_silent = False
        self._buffer = b""

    def start(self, now: float) -> None:
        """Start the worker's process. Raises OSError if the operating system cannot start it."""
        self._started_at = now
        self._last_beat_at = None
        self._buffer = b""
        self._ready = False
        self.why = Why.WORKER_STARTS()
        self.restart_at = None
        self.kill_at = None
        self.hung = False
        self.beaten = False
        self.reload_due = False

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
        # -P keeps the current folder off sys.path, where a `validators.py` could shadow ours.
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
        # If the worker has already exited, the supervisor notices that later, as for any exit.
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
        """Handle one line from the worker: a heartbeat, a change of readiness, or metrics."""
        try:
            report = _decode(line)
        except msgspec.DecodeError:
            return  # not the worker's protocol, and so no heartbeat
        if report.beat is not None:
            self._last_beat_at = now
            self.beaten = True
        if report.ready is not None:
            self._ready = report.ready
            self.why = report.why
            self._layout = report.layout or self._layout
            self._faults = report.faults
            self._task_faults = report.task_faults
            self._are_streams_silent = report.are_streams_silent
        if report.changes:
            self._metrics.take(self.index, report.changes)

    def close_link(self) -> None:
        """Close the socket to the worker. A worker that is still running then drains and exits."""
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
        """Extend the heartbeat deadline by `seconds`, for which the supervisor itself was stalled.

        This happens, for example, when the machine is suspended.
        """
        self._started_at += seconds
        if self._last_beat_at is not None:
            self._last_beat_at += seconds

    def condemn(self, now: float) -> None:
        """Have a hung process print its stack on standard error, and schedule its kill."""
        self.hung = True
        self._ready = False
        self.why = Why.WORKER_HANGS()
        self.kill_at = now + self._rules.stack_seconds
        self.signal(STACK_SIGNAL)

    def gone(self, now: float, *, again: bool) -> tuple[ExitCause, float]:
        """Note that the process has exited, and schedule a restart if `again` is true.

        Return the cause of the exit, and the seconds for which the process ran.
        """
        code = None if self.process is None else self.process.returncode
        if self.hung:
            cause = ExitCause.HANG
        elif code is not None and code < 0:
            cause = ExitCause.SIGNAL
        else:
            cause = ExitCause.EXIT

        alive_seconds = now - self._started_at
        self._metrics.ended(self.index)
        self.process = None
        self.kill_at = None
        self._last_beat_at = None
        self._ready = False
        self.why = Why.WORKER_DIED(cause=cause)
        if again:
            self.restart_at = now + self._pauses.after(alive_seconds)
            self.restarts[cause] = self.restarts.get(cause, 0) + 1
        return cause, alive_seconds

    def status(self) -> WorkerStatus:
        """Return the worker's state, as the router's HTTP endpoints show it."""
        return WorkerStatus(
            index=self.index,
            pid=None if self.process is None else self.process.pid,
            live=self.process is not None and self.beaten and not self.hung,
            ready=self._ready,
            why=self.why if isinstance(self.why, Phrase) else self.why[:LONGEST_WHY_CHARACTERS],
            last_beat_at=self._last_beat_at,
            restarts=dict(self.restarts),
            layout=self._layout,
            faults=self._faults if self.process is not None else (),
            task_faults=self._task_faults if self.process is not None else {},
            are_streams_silent=self.process is not None and self._are_streams_silent,
        )
