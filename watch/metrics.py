"""What the watch has found since it started, and its metrics."""

import time
from bisect import bisect_left
from collections import Counter, defaultdict
from collections.abc import Callable, Iterator
from contextlib import suppress
from itertools import accumulate
from math import inf
from typing import Final

from prometheus_client import Metric
from prometheus_client.core import CounterMetricFamily, GaugeMetricFamily, HistogramMetricFamily
from prometheus_client.registry import Collector

from router.core.overdue import Reason
from router.core.version import Content
from router.observe.catalogue import METRICS, Home, MetricType
from watch.api import ClientDay, EventsError, Verdict
from watch.listening import Listener
from watch.store import Taken
from watch.verdict import Judgement

ACKNOWLEDGEMENT_BOUNDS_SECONDS: Final = (1.0, 5.0, 15.0, 60.0, 300.0, 900.0, 3600.0)
"""Software acknowledges in seconds, people in minutes."""
BLIND_SECONDS: Final = 60.0
"""If the watch has not judged at a new hub time for so long, its verdicts are too old to be shown."""
OF_A_DAY: Final = tuple(metric for metric in METRICS if metric.name.startswith("hubex_watch_day_"))

Sample = tuple[tuple[str, ...], float]


class Findings:
    """The event loop writes these, and the threads of the pages read them. Only `damage` goes the other way."""

    def __init__(self) -> None:
        self.content: Content | None = None
        self.listener: Listener | None = None
        self.judgement, self.heard_at = Judgement(), -inf
        self.events = self.unreadable = self.forgotten = self.lost_spans = self.last_number = 0
        self.notices = Counter[Reason]({reason: 0 for reason in Reason if reason is not Reason.SERVED})
        self.waits = defaultdict[str, list[int]](lambda: [0] * (len(ACKNOWLEDGEMENT_BOUNDS_SECONDS) + 1))
        self.waited_seconds = defaultdict[str, float](float)
        self.damage = ""

    @property
    def hears(self) -> bool:
        """Whether the verdicts are up to date."""
        return self.listener is not None and time.monotonic() - self.heard_at < BLIND_SECONDS

    @property
    def verdicts(self) -> list[Verdict]:
        return self.judgement.verdicts if self.hears else []

    def count(self, taken: Taken, last_number: int) -> None:
        self.events += len(taken.events)
        self.unreadable += taken.unreadable
        self.last_number = last_number
        for wait in taken.waits:
            self.waited_seconds[wait.vhost] += wait.seconds
            self.waits[wait.vhost][bisect_left(ACKNOWLEDGEMENT_BOUNDS_SECONDS, wait.seconds)] += 1


class WatchMetrics(Collector):
    """`count_events` returns how many events the file has, and how many went early. It raises EventsError."""

    def __init__(self, findings: Findings, count_events: Callable[[], tuple[int, int]]) -> None:
        self._findings, self._count_events = findings, count_events

    def collect(self) -> Iterator[Metric]:
        """Yield the families in the order of the catalogue."""
        samples = self._samples()
        for metric in (metric for metric in METRICS if metric.home is Home.WATCH and metric not in OF_A_DAY):
            if metric.kind is MetricType.HISTOGRAM:
                yield self._acknowledgements(HistogramMetricFamily(metric.name, metric.meaning, labels=metric.labels))
                continue
            make = CounterMetricFamily if metric.kind is MetricType.COUNTER else GaugeMetricFamily
            family = make(metric.name, metric.meaning, labels=metric.labels)
            for labels, value in samples[metric.name]:
                family.add_metric(labels, value)
            yield family

    def _samples(self) -> dict[str, list[Sample]]:
        found, listener = self._findings, self._findings.listener
        plain: dict[str, float] = {
            "hubex_watch_active": listener is not None and listener.is_active,
            "hubex_watch_events_total": found.events,
            "hubex_watch_unreadable_total": found.unreadable,
            "hubex_watch_forgotten_total": found.forgotten,
            "hubex_watch_spans_lost_total": found.lost_spans,
        }
        if listener is not None:
            plain["hubex_watch_behind_seconds"] = listener.behind_seconds
        with suppress(EventsError):  # the pager does not wait for a new file
            plain["hubex_watch_events_kept"], plain["hubex_watch_events_early_total"] = self._count_events()
        samples = defaultdict[str, list[Sample]](list, {name: [((), value)] for name, value in plain.items()})
        samples["hubex_watch_notices_total"] += [((why,), count) for why, count in found.notices.items()]
        samples["hubex_client_waiting"] += [
            ((each.client, ", ".join(each.vhosts), each.reason, each.phone, str(each.is_test).lower()), each.waiting)
            for each in found.verdicts
            if each.reason is not Reason.SERVED
        ]
        return samples

    def _acknowledgements(self, family: HistogramMetricFamily) -> HistogramMetricFamily:
        bounds, waited_seconds = [*map(str, ACKNOWLEDGEMENT_BOUNDS_SECONDS), "+Inf"], self._findings.waited_seconds
        for vhost, counts in list(self._findings.waits.items()):
            family.add_metric((vhost,), list(zip(bounds, accumulate(counts), strict=True)), waited_seconds[vhost])
        return family


class DayMetrics(Collector):
    """The last day of each client of the directory."""

    def __init__(self, read_days: Callable[[], list[ClientDay]]) -> None:
        self._read_days = read_days

    def collect(self) -> Iterator[Metric]:
        families = {each.name: GaugeMetricFamily(each.name, each.meaning, labels=each.labels) for each in OF_A_DAY}
        for day in self._read_days():
            for name, labels, value in _day_samples(day):
                families[name].add_metric((day.client, *labels), value)
        yield from families.values()


def _day_samples(day: ClientDay) -> Iterator[tuple[str, tuple[str, ...], float]]:
    """Yield each metric's name, its labels after the client, and its value."""
    yield "hubex_watch_day_connected_seconds", (), day.connected_seconds
    yield "hubex_watch_day_observed_seconds", (), day.observed_seconds
    yield "hubex_watch_day_messages", ("sent",), day.sent
    yield "hubex_watch_day_messages", ("received",), day.received
    for cause, count in day.refused.items():
        yield "hubex_watch_day_refusals", (cause,), count
    for percentile, seconds in (("50", day.median_seconds), ("95", day.p95_seconds)):
        if seconds is not None:
            yield "hubex_watch_day_acknowledgement_seconds", (percentile,), seconds
