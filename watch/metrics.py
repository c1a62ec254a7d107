"""The metrics of `hubex watch`. Only `DayMetrics` name clients, so they have a page that needs the token."""

import time
from bisect import bisect_left
from collections import defaultdict
from collections.abc import Callable, Iterator
from contextlib import closing
from itertools import accumulate
from typing import Final

from prometheus_client import Metric
from prometheus_client.core import CounterMetricFamily, GaugeMetricFamily, HistogramMetricFamily
from prometheus_client.registry import Collector

from router.observe.catalogue import METRICS, Home, MetricType
from watch.api import ClientDay
from watch.index import Index
from watch.listening import Listener
from watch.notices import Notices
from watch.store import AGES_SECONDS, Store

ACKNOWLEDGEMENT_BOUNDS_SECONDS: Final = (1.0, 5.0, 15.0, 60.0, 300.0, 900.0, 3600.0)
"""Software acknowledges in seconds, people in minutes."""
OF_CLIENTS: Final = tuple(metric for metric in METRICS if metric.home is Home.WATCH and "client" in metric.labels)

Sample = tuple[tuple[str, ...], float]


class WatchMetrics(Collector):
    """The counts since the watch started. Its event loop writes them, and the server's threads read them."""

    def __init__(self, listener: Listener, notices: Notices, open_store: Callable[[], Store]) -> None:
        self._listener, self._notices, self._open_store = listener, notices, open_store
        self.events = self.forgotten = self.lost_spans = 0
        self._buckets = defaultdict[str, list[int]](lambda: [0] * (len(ACKNOWLEDGEMENT_BOUNDS_SECONDS) + 1))
        self._waited_seconds = defaultdict[str, float](float)

    def count_acknowledgement(self, vhost: str, waited_seconds: float) -> None:
        self._waited_seconds[vhost] += waited_seconds
        self._buckets[vhost][bisect_left(ACKNOWLEDGEMENT_BOUNDS_SECONDS, waited_seconds)] += 1

    def collect(self) -> Iterator[Metric]:
        """Yield the families in the order of the catalogue."""
        samples = self._samples()
        for metric in (metric for metric in METRICS if metric.home is Home.WATCH and metric not in OF_CLIENTS):
            if metric.kind is MetricType.HISTOGRAM:
                yield self._acknowledgements(HistogramMetricFamily(metric.name, metric.meaning, labels=metric.labels))
                continue
            make = CounterMetricFamily if metric.kind is MetricType.COUNTER else GaugeMetricFamily
            family = make(metric.name, metric.meaning, labels=metric.labels)
            for labels, value in samples[metric.name]:
                family.add_metric(labels, value)
            yield family

    def _samples(self) -> dict[str, list[Sample]]:
        with closing(self._open_store()) as store:
            index, now = Index(store.database), time.time()
            plain = {
                "hubex_watch_connected": not self._listener.why and self._notices.is_working,
                "hubex_watch_heard_age_seconds": self._listener.silent_seconds,
                "hubex_watch_events_total": self.events,
                "hubex_watch_events_kept": index.last + 1 - index.oldest,
                "hubex_watch_events_early_total": index.early,
                "hubex_watch_unreadable_total": self._listener.unreadable,
                "hubex_watch_forgotten_total": self.forgotten,
                "hubex_watch_spans_lost_total": self.lost_spans,
            }
            # While no events arrive, the figures of waiting messages are out of date: leave them out.
            waiting = {vhost: store.waiting(vhost, now) for vhost in store.vhosts() if self._listener.hears}
        samples = defaultdict[str, list[Sample]](list, {name: [((), value)] for name, value in plain.items()})
        samples["hubex_watch_notices_total"] += [((why,), count) for why, count in self._notices.sent.items()]
        for vhost, each in waiting.items():
            samples["hubex_watch_waiting"].append(((vhost,), each.messages))
            samples["hubex_watch_oldest_waiting_seconds"].append(((vhost,), each.oldest_seconds))
            samples["hubex_watch_late_pairs"].append(((vhost,), each.late_pairs))
            for age, count in zip(AGES_SECONDS, each.older, strict=True):
                samples["hubex_watch_waiting_older"].append(((vhost, f"{age:g}"), count))
        return samples

    def _acknowledgements(self, family: HistogramMetricFamily) -> HistogramMetricFamily:
        bounds = [*map(str, ACKNOWLEDGEMENT_BOUNDS_SECONDS), "+Inf"]
        for vhost, counts in list(self._buckets.items()):
            family.add_metric((vhost,), list(zip(bounds, accumulate(counts), strict=True)), self._waited_seconds[vhost])
        return family


class DayMetrics(Collector):
    """The last day of each client of the directory."""

    def __init__(self, open_store: Callable[[], Store]) -> None:
        self._open_store = open_store

    def collect(self) -> Iterator[Metric]:
        families = {each.name: GaugeMetricFamily(each.name, each.meaning, labels=each.labels) for each in OF_CLIENTS}
        with closing(self._open_store()) as store:
            days = store.client_days()
        for day in days:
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
