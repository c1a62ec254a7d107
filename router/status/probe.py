"""Makes the health report. The dependencies are checked for a report, every 3 s at most, and in the
background for the metrics. The hub's own state is always the present one.
"""

import threading
import time
from collections import deque
from collections.abc import Callable
from pathlib import Path
from typing import Final

from prometheus_client import CollectorRegistry

from router.settings.config import Config
from router.settings.tls import broker_tls
from router.status.health import Health, HealthReport, HubStatus, Part, PartKind, hub_parts, report

KEPT_SECONDS: Final = 3.0
BACKGROUND_SECONDS: Final = 15.0
"""As often as Prometheus asks. Each check costs the broker a handshake."""
LATELY_SECONDS: Final = 300.0
_LOST: Final = ("hubex_log_lines_lost_total", "hubex_supervisor_log_lines_lost_total")
_WRITTEN_AT: Final = "hubex_log_written_seconds"


class Probe:
    """Called by the HTTP threads. `broker` returns the parts of the last reading of the broker.
    Raises ConfigError when the router's certificate cannot be used.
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
        """Return the parts without waiting: the dependencies are as the last check found them."""
        return [*hub_parts(self._status(), time.monotonic()), *self._broker(), *self._dependencies]

    def check(self) -> None:
        """Check the dependencies, unless that has just been done."""
        # Imported for the first check: the validators are no part of the supervisor's start.
        from router.status.dependencies import dependency_parts

        with self._lock:
            now = time.monotonic()
            if now - self._asked_at >= KEPT_SECONDS:
                figures = self._figures()
                lost = self._lost_lately(now, sum(figures.get(name, 0.0) for name in _LOST))
                written_at = figures.get(_WRITTEN_AT, 0.0)
                layout = self._status().layout
                refuse = (PartKind.REVOCATION_LIST, Health.DOWN) in {
                    (p.kind, p.health) for p in self._broker()
                }
                parts = dependency_parts(
                    self._config, self._config_file, layout, self._tls, lost, written_at, refuse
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
