"""The supervisor, which starts, watches and stops the workers.

It has no event loop and handles no message.
- When a worker exits, its exit code or signal is logged and it is restarted after a pause. A hung
  worker is killed first.
- The first stop signal makes the workers drain, and the second makes them close at once. Workers
  that still run at the deadline are killed.
- If a worker cannot use the configuration at its first start, the hub exits. If that happens after
  a restart, the worker is restarted again.
"""

import os
import selectors
import signal
import socket
import time
from collections.abc import Callable, Iterable
from datetime import UTC, datetime
from types import FrameType, TracebackType
from typing import Any

from router.observe.events import Fact, Level, Notice
from router.observe.logs import EventLog
from router.process.child import Child, Supervision
from router.process.heartbeat import REFUSED, marks_in, new_marks_memory, new_replica_name
from router.process.supervisor_metrics import WorkerMetrics
from router.status.health import ExitCause, HubStatus, Phase

LONGEST_TURN_SECONDS = 1.0
"""The longest time that the supervisor's loop waits before it checks on the workers."""
LATE_SECONDS = 1.0
"""If the loop wakes up later than this, the supervisor or the machine must have been suspended."""
WATCHED = (signal.SIGTERM, signal.SIGINT, signal.SIGHUP, signal.SIGCHLD)


class Supervisor:
    """Runs the workers. Call `run` on the main thread; read `status` and `metrics` from any."""

    def __init__(
        self, rules: Supervision, log: EventLog, *, clock: Callable[[], float] = time.monotonic
    ) -> None:
        self._rules = rules
        self._log = log
        self._clock = clock
        self._replica = new_replica_name()
        self.metrics = WorkerMetrics()
        self._marks_fd = new_marks_memory()
        self._marks = marks_in(self._marks_fd)
        self._children = [
            Child(index, rules, self.metrics, self._replica, self._marks_fd)
            for index in range(rules.workers)
        ]
        self._selector = selectors.DefaultSelector()
        self._phase = Phase.RUNNING
        self._deadline: float | None = None
        self._clean = True
        self._turn_seconds = min(LONGEST_TURN_SECONDS, rules.heartbeat_timeout_seconds / 4)
        self.status = HubStatus(clock(), self._phase, (), self._replica)
        self.refused = ""
        """The reason why the hub exited because its workers could not use the configuration, or "".
        """

    def run(self) -> int:
        """Run the hub until a signal stops it, and return the exit code.

        The code is 0 after a clean drain. It is 1 if, while stopping, a worker was killed, failed,
        or was closed by a second signal. The hub also stops if a worker cannot use the
        configuration at its first start; `refused` then says why.
        """
        with SignalQueue(WATCHED) as signals, self._selector:
            self._selector.register(signals.reader, selectors.EVENT_READ)
            self._log_event("info", "hub_started", f"starting {self._rules.workers} workers")
            now = self._clock()
            while True:
                self._check_workers(now)
                if self._phase is not Phase.RUNNING and not any(c.process for c in self._children):
                    break
                now = self._next_turn(now)
                for number in signals.take():
                    self._handle_signal(number, now)
        os.close(self._marks_fd)
        self._log_event("info", "hub_stopped", "stopped" if self._clean else "stopped, not cleanly")
        return 0 if self._clean else 1

    def _next_turn(self, now: float) -> float:
        """Wait for a signal, a worker's message or the next deadline, then return the time."""
        due = [self._deadline] if self._deadline is not None else []
        for each in self._children:
            due += [at for at in (each.restart_at, each.kill_at) if at is not None]
        wait_seconds = max(0.0, min([now + self._turn_seconds, *due]) - self._clock())
        ready = self._selector.select(wait_seconds)
        after = self._clock()
        late_seconds = after - now - self._turn_seconds
        for key, _ in ready:
            child: Child | None = key.data
            if child is not None and not child.read(after):
                self._unlink(child)
        if late_seconds > LATE_SECONDS:
            for child in self._children:
                child.grant(late_seconds)
        return after

    def _check_workers(self, now: float) -> None:
        """Do what is due for each worker (reap, reload, kill or start), and update `status`."""
        for child in self._children:
            if child.process is not None and child.process.poll() is not None:
                self._handle_exit(child, now)
            if child.reload_due and child.beaten:
                child.reload_due = False
                child.signal(signal.SIGHUP)
            if child.silent_too_long(now):
                self._log_event("error", "worker_hangs", "the event loop hangs: killing it", child)
                child.condemn(now)
            if child.kill_at is not None and now >= child.kill_at:
                child.kill_at = None
                child.signal(signal.SIGKILL)
            if child.restart_at is not None and now >= child.restart_at:
                self._start(child, now)
        if self._deadline is not None and now >= self._deadline:
            self._kill_all()
        workers = tuple(child.status() for child in self._children)
        self.status = HubStatus(now, self._phase, workers, self._replica)
        self._log.flush()

    def _start(self, child: Child, now: float) -> None:
        try:
            child.start(now)
        except OSError as error:
            child.gone(now, again=True)
            self._log_event("error", "worker_not_started", f"cannot start: {error.strerror}", child)
            return
        assert child.link is not None
        self._selector.register(child.link, selectors.EVENT_READ, child)
        self._log_event("info", "worker_started", "started", child)

    def _handle_exit(self, child: Child, now: float) -> None:
        """Log the exit of a worker, and schedule its restart unless the hub is stopping.

        If the worker could not use the configuration at its first start, stop the hub instead.
        """
        assert child.process is not None
        if child.link is not None:
            child.read(now)
            self._unlink(child)
        code = child.process.returncode
        pid = child.process.pid
        beaten = child.beaten
        why = child.why
        running = self._phase is Phase.RUNNING
        refused = running and code == REFUSED and not child.restarts
        cause, alive_seconds = child.gone(now, again=running and not refused)
        if cause is not ExitCause.EXIT:
            self._marks.note_kill()

        # SIGTERM kills a worker that has not installed its handler yet. That is a clean stop,
        # because such a worker has no messages either.
        expected = not running and (code == 0 or (code == -signal.SIGTERM and not beaten))
        self._clean = self._clean and (running or expected)
        facts: dict[str, Fact] = {"pid": pid, "alive_seconds": round(alive_seconds, 3)}
        facts |= {"exit_code": code} if code >= 0 else {"signal": _signal_name(-code)}
        if running and child.restart_at is not None:
            facts["restart_in_seconds"] = round(child.restart_at - now, 3)
        refusal = f": {why}" if code == REFUSED else ""
        text = "ended" if expected else f"died ({cause}){refusal}"
        self._log_event("info" if expected else "error", "worker_ended", text, child, facts)
        if refused:
            self.refused = why
            self._drain(now, "the configuration cannot be used")

    def _unlink(self, child: Child) -> None:
        if child.link is not None:
            self._selector.unregister(child.link)
            child.close_link()

    def _handle_signal(self, number: signal.Signals, now: float) -> None:
        if number == signal.SIGHUP:
            self._reload()
        elif number in (signal.SIGTERM, signal.SIGINT):
            self._stop(number, now)

    def _reload(self) -> None:
        self._log_event("info", "reload", "reading the model packs again")
        for child in self._children:
            if child.process is not None:
                # SIGHUP is sent after the first heartbeat, when the worker has a handler for it.
                child.reload_due = True

    def _stop(self, number: signal.Signals, now: float) -> None:
        """Handle a stop signal: drain the workers at first, then close them, then kill them."""
        if self._phase is Phase.RUNNING:
            self._drain(now, number.name)
        elif self._phase is Phase.DRAINING:
            self._phase = Phase.CLOSING
            self._clean = False
            self._deadline = now + self._rules.close_seconds
            self._end_workers(f"{number.name} again: closing at once")
        else:
            self._deadline = now
            self._end_workers(f"{number.name} once more: killing the workers")

    def _drain(self, now: float, why: str) -> None:
        self._phase = Phase.DRAINING
        self._deadline = now + self._rules.drain_seconds + self._rules.grace_seconds
        self._end_workers(f"{why}: draining for at most {self._rules.drain_seconds:g} s")

    def _end_workers(self, text: str) -> None:
        self._log_event("info", "hub_stopping", text)
        for child in self._children:
            child.restart_at = None
            child.signal(signal.SIGTERM)

    def _kill_all(self) -> None:
        self._deadline = None
        for child in self._children:
            if child.process is not None:
                self._clean = False
                self._log_event(
                    "error", "worker_killed", "did not stop by the deadline: killing it", child
                )
                child.signal(signal.SIGKILL)

    def _log_event(
        self,
        level: Level,
        name: str,
        text: str,
        child: Child | None = None,
        facts: dict[str, Fact] | None = None,
    ) -> None:
        """Log an event of the supervisor, about the worker `child` if one is given."""
        known: dict[str, Fact] = {} if facts is None else facts
        if child is not None and child.process is not None:
            known = {"pid": child.process.pid, **known}
        worker = None if child is None else child.index
        self._log.event(
            Notice(
                at=datetime.now(UTC),
                worker=worker,
                level=level,
                action=name,
                text=text,
                facts=known,
            )
        )


def _signal_name(number: int) -> str:
    try:
        return signal.Signals(number).name
    except ValueError:
        return str(number)


class SignalQueue:
    """Turns signals into bytes on a socket, so that a selector can wait for them.

    As a context manager, it handles the signals `numbers` until exit. Use it only on the main
    thread.
    """

    def __init__(self, numbers: Iterable[signal.Signals]) -> None:
        self._numbers = tuple(numbers)
        self._former: dict[signal.Signals, Any] = {}
        self._former_fd = -1
        self.reader, self._writer = socket.socketpair()
        self.reader.setblocking(False)
        self._writer.setblocking(False)

    def __enter__(self) -> SignalQueue:
        self._former_fd = signal.set_wakeup_fd(self._writer.fileno(), warn_on_full_buffer=False)
        for number in self._numbers:
            self._former[number] = signal.signal(number, _noted)
        return self

    def __exit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        trace: TracebackType | None,
    ) -> None:
        for number, handler in self._former.items():
            signal.signal(number, signal.SIG_DFL if handler is None else handler)
        signal.set_wakeup_fd(self._former_fd)
        self.reader.close()
        self._writer.close()

    def take(self) -> list[signal.Signals]:
        """Return the signals received since the last call, oldest first."""
        try:
            data = self.reader.recv(4096)
        except BlockingIOError:
            return []
        return [signal.Signals(byte) for byte in data if byte in self._numbers]


def _noted(number: int, frame: FrameType | None) -> None:
    """Do nothing: the wake-up socket already has the signal's number."""
