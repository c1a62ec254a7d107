"""The content of /metrics: the workers' metrics added up, and the supervisor's own metrics.

When a worker exits, its counters are kept and its gauges are dropped. All values are in the
supervisor's memory, so metrics keep working when the disk is full.
"""

import os
import threading
import time
from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Mapping
from operator import add
from typing import Final

from prometheus_client import CollectorRegistry, Metric
from prometheus_client.core import CounterMetricFamily, GaugeMetricFamily, HistogramMetricFamily
from prometheus_client.registry import Collector

from router.broker.node_report import Revocations
from router.observe.catalogue import BY_NAME, LATENCY_BOUNDS_SECONDS, METRICS, Home, MetricType
from router.observe.catalogue import Metric as Described
from router.observe.metrics import MetricUpdate, Series, Values
from router.process.machine import cpu_seconds, resident_bytes
from router.status.health import ExitCause, Health, HubStatus, Part
from router.status.revocation import list_ends

Sample = tuple[tuple[str, ...], float]
_BOUNDS: Final = (*map(str, LATENCY_BOUNDS_SECONDS), "+Inf")
_LEVELS: Final = {Health.UP: 0, Health.DEGRADED: 1, Health.DOWN: 2}
REASON_MAX_CHARACTERS: Final = 400


class WorkerMetrics(Collector):
    """The sum of the workers' metrics.

    The supervisor's loop calls `take` and `ended`. Any thread may call `collect`.
    """

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._counted: dict[Series, Values] = {}
        """The totals of the counters and histograms since the hub started, by series."""
        self._gauges: defaultdict[int, dict[Series, Values]] = defaultdict(dict)
        """The latest gauge values of each worker, by the worker's index."""

    def take(self, worker: int, changes: Iterable[MetricUpdate]) -> None:
        """Add the changes that a worker has sent, except any that do not fit the catalogue."""
        gauges = self._gauges[worker]
        counted = self._counted
        with self._lock:
            for change in changes:
                series = change.series
                values = change.values
                kind = _kind(change)
                if kind is MetricType.GAUGE:
                    gauges[series] = values
                elif kind is not None:
                    before = counted.get(series)
                    counted[series] = (
                        values if before is None else tuple(map(add, before, values, strict=False))
                    )

    def ended(self, worker: int) -> None:
        """Drop the gauges of a worker whose process has ended."""
        with self._lock:
            self._gauges.pop(worker, None)

    def collect(self) -> Iterator[Metric]:
        """Yield the metrics that any worker has reported, in the order of the catalogue."""
        merged = self._merged()
        for metric in METRICS:
            if metric.name not in merged:
                continue
            if metric.kind is MetricType.HISTOGRAM:
                histogram = HistogramMetricFamily(metric.name, metric.meaning, labels=metric.labels)
                for labels, (*up_to, seconds) in merged[metric.name]:
                    histogram.add_metric(labels, list(zip(_BOUNDS, up_to, strict=True)), seconds)
                yield histogram
            else:
                family = family_of(metric)
                for labels, (value,) in merged[metric.name]:
                    family.add_metric(labels, value)
                yield family

    def _merged(self) -> dict[str, list[tuple[tuple[str, ...], Values]]]:
        """Merge all workers' series; return their labels and values by metric."""
        with self._lock:
            merged = self._counted.copy()
            gauges = [of_worker.copy() for of_worker in self._gauges.values()]
        for of_worker in gauges:
            for series, values in of_worker.items():
                merge = max if BY_NAME[series[0]].merge == "max" else add
                merged[series] = (
                    tuple(map(merge, merged[series], values, strict=False))
                    if series in merged
                    else values
                )
        by_name: defaultdict[str, list[tuple[tuple[str, ...], Values]]] = defaultdict(list)
        for (name, *labels), values in merged.items():
            by_name[name].append((tuple(labels), values))
        return by_name


def _kind(change: MetricUpdate) -> MetricType | None:
    """Return the type of a change's metric, or None if the change does not fit the catalogue.

    A name, labels or values may not fit after an upgrade, when a restarted worker is newer than its
    supervisor.
    """
    name, *labels = change.series or ("",)
    metric = BY_NAME.get(name)
    if metric is None or len(labels) != len(metric.labels):
        return None
    width = len(_BOUNDS) + 1 if metric.kind is MetricType.HISTOGRAM else 1
    return metric.kind if len(change.values) == width else None


def family_of(metric: Described) -> CounterMetricFamily | GaugeMetricFamily:
    """Create an empty counter or gauge family for a metric of the catalogue."""
    family = CounterMetricFamily if metric.kind is MetricType.COUNTER else GaugeMetricFamily
    return family(metric.name, metric.meaning, labels=metric.labels)


class SupervisorMetrics(Collector):
    """The supervisor's own metrics, computed for each request. None of the callables may block."""

    def __init__(
        self,
        status: Callable[[], HubStatus],
        lost_lines: Callable[[], int],
        expiries: Callable[[], Mapping[tuple[str, str], float]] = dict,
        stuck: Callable[[], Mapping[str, int]] = dict,
        parts: Callable[[], Iterable[Part]] = list,
        revocations: Callable[[], dict[str, Revocations]] = dict,
        disconnected: Callable[[], Iterable[tuple[str, str, int]]] = list,
    ) -> None:
        self._status = status
        self._lost_lines = lost_lines
        self._expiries = expiries
        self._stuck = stuck
        self._parts = parts
        self._revocations = revocations
        self._disconnected = disconnected

    def collect(self) -> Iterator[Metric]:
        """Yield the supervisor's metrics, in the order of the catalogue."""
        samples = self._samples(self._status())
        for metric in METRICS:
            if metric.home is Home.SUPERVISOR:
                family = family_of(metric)
                for labels, value in samples[metric.name]:
                    family.add_metric(labels, value)
                yield family

    def _samples(self, status: HubStatus) -> dict[str, list[Sample]]:
        workers = status.workers
        pids = [("supervisor", os.getpid())]
        pids += [(f"worker{w.index}", w.pid) for w in workers if w.pid is not None]
        now = time.monotonic()
        revocations = self._revocations()
        return _health_samples(self._parts()) | {
            "hubex_workers_wanted": [((), len(workers))],
            "hubex_workers_live": [((), sum(w.live for w in workers))],
            "hubex_workers_ready": [((), sum(w.live and w.ready for w in workers))],
            # Each cause begins at 0, because `increase` ignores the first value of a series.
            "hubex_worker_restarts_total": [
                ((str(w.index), cause), w.restarts.get(cause, 0))
                for w in workers
                for cause in ExitCause
            ],
            "hubex_heartbeat_age_seconds": [
                ((str(w.index),), now - w.last_beat_at)
                for w in workers
                if w.last_beat_at is not None
            ],
            "hubex_resident_bytes": _of_processes(pids, resident_bytes),
            "hubex_cpu_seconds_total": _of_processes(pids, cpu_seconds),
            "hubex_certificate_expires_seconds": list(self._expiries().items()),
            "hubex_revocation_list_ends_seconds": [
                ((name,), ends) for name, ends in list_ends(revocations).items()
            ],
            "hubex_revocation_fetch_failed": [
                ((node,), bool(each.failed)) for node, each in revocations.items()
            ],
            "hubex_guard_closed_seconds": [
                ((node, client), at) for node, client, at in self._disconnected()
            ],
            "hubex_stuck_dead_letters": [
                ((vhost,), messages) for vhost, messages in self._stuck().items()
            ],
            "hubex_supervisor_log_lines_lost_total": [((), self._lost_lines())],
        }


def _health_samples(parts: Iterable[Part]) -> dict[str, list[Sample]]:
    """Return the health metrics: for each kind and name of part, the worst health and the reason.

    The reason is a separate metric, not a label of the health. It may change at each scrape, and a
    changed label would restart the timer of an alert.
    """
    named: defaultdict[tuple[str, str], list[Part]] = defaultdict(list)
    for part in parts:
        named[part.kind, part.name].append(part)
    reasons = {
        key: "; ".join(each.why for each in same if each.health is not Health.UP)
        for key, same in named.items()
    }
    return {
        "hubex_health": [
            (key, max(_LEVELS[each.health] for each in same)) for key, same in named.items()
        ],
        "hubex_health_reason_info": [
            ((*key, why[:REASON_MAX_CHARACTERS]), 1) for key, why in reasons.items() if why
        ],
    }


def registry_of(supervisor: SupervisorMetrics, workers: WorkerMetrics) -> CollectorRegistry:
    """Return a Prometheus registry with the metrics of the workers and of the supervisor."""
    registry = CollectorRegistry()
    registry.register(workers)
    registry.register(supervisor)
    return registry


def _of_processes(
    pids: Iterable[tuple[str, int]], measure: Callable[[int], float | None]
) -> list[Sample]:
    return [((name,), value) for name, pid in pids if (value := measure(pid)) is not None]
