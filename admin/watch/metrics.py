"""The metrics of `hubex watch`. None of them names a client."""

import time
from bisect import bisect_left
from collections.abc import Callable, Iterator, Mapping
from typing import Final

from prometheus_client import Metric
from prometheus_client.core import CounterMetricFamily, GaugeMetricFamily, HistogramMetricFamily
from prometheus_client.registry import Collector

from admin.watch.index import Index
from admin.watch.listening import Listener
from admin.watch.store import AGES_SECONDS, Store
from router.observe.catalogue import BY_NAME, METRICS, Home, MetricType

ACKNOWLEDGEMENT_BOUNDS_SECONDS: Final = (1.0, 5.0, 15.0, 60.0, 300.0, 900.0, 3600.0)
"""Software acknowledges in seconds, people in minutes."""
BLIND_SECONDS: Final = 60.0
"""Workers publish at least once a second. After so long without anything, the figures are too old to be shown."""

Sample = tuple[tuple[str, ...], float]


class Tally:
    """Counts of one vhost's events since the start. Written by the event loop, read by HTTP threads."""

    def __init__(self, listener: Listener) -> None:
        self.listener = listener
        self.events = 0
        self.forgotten = 0
        self.buckets = [0] * (len(ACKNOWLEDGEMENT_BOUNDS_SECONDS) + 1)
        self.waited_seconds = 0.0

    def acknowledged(self, seconds: float) -> None:
        """Counts a message that was acknowledged after so long in its inbox."""
        self.buckets[bisect_left(ACKNOWLEDGEMENT_BOUNDS_SECONDS, seconds)] += 1
        self.waited_seconds += seconds

    def heard_age_seconds(self) -> float | None:
        """None before the first event."""
        heard_at = self.listener.heard_at
        return None if heard_at is None else time.monotonic() - heard_at

    @property
    def hears(self) -> bool:
        """Whether the figures are up to date."""
        age = self.heard_age_seconds()
        return not self.listener.why and age is not None and age < BLIND_SECONDS


class WatchMetrics(Collector):
    """The metrics of the catalogue that `hubex watch` serves."""

    def __init__(
        self, tallies: Mapping[str, Tally], open_store: Callable[[], Store], lost_spans: Callable[[], int]
    ) -> None:
        self._tallies, self._open_store, self._lost_spans = tallies, open_store, lost_spans

    def collect(self) -> Iterator[Metric]:
        """The families, in the order of the catalogue."""
        samples = self._samples()
        for metric in METRICS:
            if metric.home is not Home.WATCH:
                continue
            if metric.kind is MetricType.HISTOGRAM:
                yield self._acknowledgements(metric.name)
                continue
            make = CounterMetricFamily if metric.kind is MetricType.COUNTER else GaugeMetricFamily
            family = make(metric.name, metric.meaning, labels=metric.labels)
            for labels, value in samples[metric.name]:
                family.add_metric(labels, value)
            yield family

    def _samples(self) -> dict[str, list[Sample]]:
        of_vhosts = self._tallies.items()
        ages = [(vhost, tally.heard_age_seconds()) for vhost, tally in of_vhosts]
        samples: dict[str, list[Sample]] = {
            "hubex_watch_connected": [((vhost,), int(not tally.listener.why)) for vhost, tally in of_vhosts],
            "hubex_watch_heard_age_seconds": [((vhost,), age) for vhost, age in ages if age is not None],
            "hubex_watch_events_total": [((vhost,), tally.events) for vhost, tally in of_vhosts],
            "hubex_watch_unreadable_total": [((vhost,), tally.listener.unreadable) for vhost, tally in of_vhosts],
            "hubex_watch_forgotten_total": [((vhost,), tally.forgotten) for vhost, tally in of_vhosts],
            "hubex_watch_spans_lost_total": [((), self._lost_spans())],
            "hubex_watch_waiting": [],
            "hubex_watch_waiting_older": [],
            "hubex_watch_oldest_waiting_seconds": [],
            "hubex_watch_late_pairs": [],
            "hubex_watch_events_kept": [],
            "hubex_watch_events_early_total": [],
        }
        self._add_waiting(samples)
        return samples

    def _add_waiting(self, samples: dict[str, list[Sample]]) -> None:
        """Only for vhosts whose events arrive: the figures of others would be out of date."""
        store, now = self._open_store(), time.time()
        try:
            index = Index(store.database)
            samples["hubex_watch_events_kept"].append(((), index.last + 1 - index.oldest))
            samples["hubex_watch_events_early_total"].append(((), index.early))
            for vhost, tally in self._tallies.items():
                if not tally.hears:
                    continue
                waiting = store.waiting(vhost, now)
                samples["hubex_watch_waiting"].append(((vhost,), waiting.messages))
                samples["hubex_watch_oldest_waiting_seconds"].append(((vhost,), waiting.oldest_seconds))
                samples["hubex_watch_late_pairs"].append(((vhost,), waiting.late_pairs))
                for age, count in zip(AGES_SECONDS, waiting.older, strict=True):
                    samples["hubex_watch_waiting_older"].append(((vhost, f"{age:g}"), count))
        finally:
            store.close()

    def _acknowledgements(self, name: str) -> HistogramMetricFamily:
        metric = BY_NAME[name]
        family = HistogramMetricFamily(name, metric.meaning, labels=metric.labels)
        for vhost, tally in self._tallies.items():
            so_far, buckets = 0, []
            for bound, count in zip((*ACKNOWLEDGEMENT_BOUNDS_SECONDS, float("inf")), tally.buckets, strict=True):
                so_far += count
                buckets.append((f"{bound}" if bound != float("inf") else "+Inf", so_far))
            family.add_metric((vhost,), buckets, tally.waited_seconds)
        return family
