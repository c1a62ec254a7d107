"""The watch's current results in memory, and the Prometheus metrics made from them."""

import time
from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Sequence
from math import inf
from typing import Any, Final

from prometheus_client import CollectorRegistry, Histogram, disable_created_metrics
from prometheus_client.core import CounterMetricFamily, GaugeMetricFamily

from router.core.directory.version import Content
from router.core.protocol.overdue import Reason
from router.observe.catalogue import BY_NAME, METRICS, Home, Metric, MetricType
from watch.api import ClientStatus
from watch.status.client_status import Judgement
from watch.status.outages import ClientOutage
from watch.stream.listening import Listener

ACKNOWLEDGEMENT_BOUNDS_SECONDS: Final = (1.0, 5.0, 15.0, 60.0, 300.0, 900.0, 3600.0)
"""The histogram buckets of acknowledgement times: software takes seconds, people minutes."""
_STUCK: Final = BY_NAME["hubex_watch_stuck_messages"]
BLIND_SECONDS: Final = 60.0
"""Client statuses are hidden as stale if event time has not advanced for this long."""

_OWN: Final = tuple(metric for metric in METRICS if metric.home is Home.WATCH)
_FAMILY: Final[dict[MetricType, Any]] = {
    MetricType.COUNTER: CounterMetricFamily,
    MetricType.GAUGE: GaugeMetricFamily,
}

Sample = tuple[str, tuple[str, ...], float]
"""A metric's name, its labels and its value."""


class WatchFindings:
    """The state that the watch's event loop shares with the threads of its HTTP server.

    The event loop writes and the threads read. Only `damage` goes the other way: a thread sets it
    to the error text when it finds the SQLite file damaged.
    """

    def __init__(self) -> None:
        self.content: Content | None = None
        self.listener: Listener | None = None
        self.judgement = Judgement()
        self.outages: list[ClientOutage] = []
        self.heard_at = -inf
        self.last_number = 0
        self.damage = ""
        self.counts = {
            metric.name: 0
            for metric in _OWN
            if metric.kind is MetricType.COUNTER and not metric.labels
        }
        self.notices = Counter[Reason](
            {reason: 0 for reason in Reason if reason is not Reason.SERVED}
        )
        (waits,) = (metric for metric in _OWN if metric.kind is MetricType.HISTOGRAM)
        self.registry = Registry([metric for metric in _OWN if metric is not waits], self._samples)
        disable_created_metrics()  # type: ignore[no-untyped-call]
        self.waits = Histogram(
            waits.name,
            waits.meaning,
            waits.labels,
            registry=self.registry,
            buckets=ACKNOWLEDGEMENT_BOUNDS_SECONDS,
        )

    @property
    def hears(self) -> bool:
        """Whether the watch reads the stream and its client statuses are up to date."""
        return self.listener is not None and time.monotonic() - self.heard_at < BLIND_SECONDS

    @property
    def statuses(self) -> list[ClientStatus]:
        """The status of each client, or an empty list if the statuses are stale."""
        return self.judgement.statuses if self.hears else []

    def _samples(self) -> Iterator[Sample]:
        yield from [(name, (), count) for name, count in self.counts.copy().items()]
        yield from [
            ("hubex_watch_notices_total", (reason,), count)
            for reason, count in self.notices.items()
        ]
        listener = self.listener
        yield "hubex_watch_active", (), listener is not None and listener.is_active
        if listener is not None:
            yield "hubex_watch_behind_seconds", (), listener.behind_seconds
        for status in self.statuses:
            if status.reason is not Reason.SERVED:
                labels = (
                    status.client,
                    ", ".join(status.vhosts),
                    status.reason,
                    status.phone,
                    str(status.is_test).lower(),
                )
                yield "hubex_client_waiting", labels, status.waiting
        # An empty series tells "no outage" from "not measured". Alert rules that are still loaded
        # during an upgrade may page for every waiting client of a watch that lacks this metric.
        yield _STUCK.name, ("",) * len(_STUCK.labels), 0
        for outage in self.outages if self.hears else ():
            identity = outage.client.id, outage.blame.party, outage.vhost, outage.blame.fault
            details = outage.reason, outage.client.phone, ", ".join(outage.recipients)
            yield _STUCK.name, (*identity, *details), outage.messages


class Registry(CollectorRegistry):
    """A Prometheus registry that gets the samples of `metrics` by calling `read` at each scrape."""

    def __init__(self, metrics: Sequence[Metric], read: Callable[[], Iterable[Sample]]) -> None:
        super().__init__()
        self._metrics = metrics
        self._read = read

    def collect(self) -> list[Any]:
        families = {
            metric.name: _FAMILY[metric.kind](metric.name, metric.meaning, labels=metric.labels)
            for metric in self._metrics
        }
        for name, labels, value in self._read():
            families[name].add_metric(labels, value)
        return [*families.values(), *super().collect()]
