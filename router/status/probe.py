"""Assembles the health report of a router.

The dependencies are checked when a report is requested, at most every 3 s, and in the background
for the metrics. The state of the supervisor and its workers is never cached.
"""

import threading
import time
from collections import deque
from collections.abc import Callable
from pathlib import Path
from typing import Final

from prometheus_client import CollectorRegistry

from router.settings.config import Config
from router.status.health import Health, HealthReport, HubStatus, Part, PartKind, hub_parts, report
from router.tls.contexts import broker_tls

KEPT_SECONDS: Final = 3.0
BACKGROUND_SECONDS: Final = 15.0
"""The interval of background checks, equal to Prometheus'. Each costs the broker a handshake."""
LATELY_SECONDS: Final = 300.0
_LOST: Final = ("hubex_log_lines_lost_total", "hubex_supervisor_log_lines_lost_total")
_WRITTEN_AT: Final = "hubex_log_written_seconds"


class Probe:
    """Runs the health checks and caches their results. The HTTP threads call it.

    `broker` must return the cached parts about the broker. The constructor raises ConfigError if
    the router's certificate cannot be used.
    """

    def __init__(
        self,
        config: Config,
        config_file: Path | None,
        broker: Callable[[], list[Part]],
        registry: CollectorRegistry,
        status: Callable[[], HubStatus],
    ) -> None:
        self._config = config
        self._config_file = config_file
        self._broker = broker
        self._registry = registry
        self._status = status
        self._tls = broker_tls(config.broker)
        self._lock = threading.Lock()
        self._dependencies: tuple[Part, ...] = ()
        self._asked_at = float("-inf")
        self._lost: deque[tuple[float, float]] = deque([(time.monotonic(), 0.0)])

    def report(self) -> HealthReport:
        """Return the health report. Waits up to a second for each dependency."""
        self.check()
        return report(self.parts())

    def parts(self) -> list[Part]:
        """Return the hub's current state and the cached results of the checks. Never blocks."""
        return [*hub_parts(self._status(), time.monotonic()), *self._broker(), *self._dependencies]

    def check(self) -> None:
        """Check the dependencies, unless the last results are younger than `KEPT_SECONDS`."""
        # Imported late, so that the supervisor starts without loading the validators.
        from router.status.dependencies import dependency_parts

        with self._lock:
            now = time.monotonic()
            if now - self._asked_at >= KEPT_SECONDS:
                figures = self._figures()
                lost = self._lost_lately(now, sum(figures.get(name, 0.0) for name in _LOST))
                written_at = figures.get(_WRITTEN_AT, 0.0)
                layout = self._status().layout
                lists_refuse = any(
                    part.kind is PartKind.REVOCATION_LIST and part.health is Health.DOWN
                    for part in self._broker()
                )
                parts = dependency_parts(
                    self._config,
                    self._config_file,
                    layout,
                    self._tls,
                    lost,
                    written_at,
                    lists_refuse,
                )
                self._dependencies = tuple(parts)
                self._asked_at = time.monotonic()

    def _figures(self) -> dict[str, float]:
        """Return the metrics of the log by name."""
        samples = (sample for family in self._registry.collect() for sample in family.samples)
        return {
            sample.name: sample.value for sample in samples if sample.name in (*_LOST, _WRITTEN_AT)
        }

    def _lost_lately(self, now: float, total: float) -> int:
        """Return how many log lines were lost in the last 5 min, as far as earlier checks show."""
        self._lost.append((now, total))
        while self._lost[0][0] < now - LATELY_SECONDS:
            self._lost.popleft()
        return int(total - self._lost[0][1])
