"""Checks that the supervisor runs periodically in threads, to feed health checks and metrics.

A check changes nothing on the broker. If it cannot read a value, the previous value is kept, so
that an alert based on that value keeps firing.
"""

import threading
import time
from collections.abc import Callable, Mapping
from datetime import UTC, datetime
from typing import Final

from router.broker.management import ManagementError
from router.broker.monitor import Monitor
from router.http_client import reused_connections
from router.observe.crash_output import traceback_of
from router.observe.events import Fact, Notice
from router.observe.monotonic_event import MonotonicEvent
from router.status.health import DirectorySummary

SLOW_PERIOD_SECONDS: Final = 60.0
"""The period of the checks whose results change slowly, or that are expensive for the broker."""
QUICK_PERIOD_SECONDS: Final = 1.0


class PeriodicChecks:
    """Runs `checks` one after the other in a thread, pausing `period_seconds` between rounds.

    An exception in a check is logged through `notice`, and the other checks still run. While
    `is_hurried` returns true, the pause is `QUICK_PERIOD_SECONDS`.
    """

    def __init__(
        self,
        notice: Callable[[Notice], None],
        period_seconds: float,
        *checks: Callable[[], None],
        is_hurried: Callable[[], bool] = lambda: False,
    ) -> None:
        self._notice = notice
        self._period_seconds = period_seconds
        self._checks = checks
        self._is_hurried = is_hurried
        self._stopped = MonotonicEvent()
        self._first_seconds = 0.0
        self._thread = threading.Thread(target=self._run, name="hubex-checks", daemon=True)

    def start(self, after_seconds: float = 0.0) -> None:
        """Start the thread and return at once. The first round runs after `after_seconds`."""
        self._first_seconds = after_seconds
        self._thread.start()

    def stop(self) -> None:
        """Stop the thread, without waiting for a running check."""
        self._stopped.set()

    def _run(self) -> None:
        pause_seconds = self._first_seconds
        while not self._stopped.wait(pause_seconds):
            pause_seconds = QUICK_PERIOD_SECONDS if self._is_hurried() else self._period_seconds
            for check in self._checks:
                try:
                    check()
                except Exception as error:
                    # A bug must not end the thread: all gauges would freeze, unnoticed.
                    self._notice(_failed(error))


def _failed(error: Exception) -> Notice:
    facts: dict[str, Fact] = {"error": type(error).__name__, "place": traceback_of(error)}
    text = "a periodic check failed"
    return Notice(
        at=datetime.now(UTC), level="error", action="internal_error", text=text, facts=facts
    )


class StuckDeadLetters:
    """Counts the dead letters that the broker could not move to a dead-letter queue.

    Such messages stay in their original queue, and only the management API shows them
    (`messages_dlx`). If `monitor` is None, nothing is counted. `messages` may be called from any
    thread.
    """

    def __init__(self, monitor: Monitor | None, layout: Callable[[], DirectorySummary]) -> None:
        self._monitor = monitor
        self._layout = layout
        self._asked_at: dict[str, float] = {}
        self._messages: dict[str, int] = {}

    def messages(self) -> Mapping[str, int]:
        """Return the number of stuck dead letters of each vhost that has been counted."""
        return self._messages

    @reused_connections()
    def check(self) -> None:
        """Count the stuck dead letters of each vhost that was not queried in the last minute."""
        if self._monitor is None:
            return
        for vhost in (each.name for each in self._layout().vhosts):
            if time.monotonic() - self._asked_at.get(vhost, float("-inf")) < SLOW_PERIOD_SECONDS:
                continue
            self._asked_at[vhost] = time.monotonic()
            try:
                queues = self._monitor.all_queues(vhost)
            except ManagementError:
                continue
            stuck = sum(queue.messages_dlx for queue in queues)
            # A new dictionary, because other threads read the old one.
            self._messages = self._messages | {vhost: stuck}
