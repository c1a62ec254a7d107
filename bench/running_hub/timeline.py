"""Follows each message of a running load from when it was due until it arrives. Does no I/O.

Only the messages under way take memory. A resent message counts once, by its first arrival.
"""

from collections.abc import Iterable
from math import ceil
from typing import Final

from hdrh.histogram import HdrHistogram  # type: ignore[import-untyped]

from bench.accounting.journal import Record, RecordKind
from bench.accounting.latency import DIGITS, HIGHEST_US, LOWEST_US
from bench.reports.load_test_result import Sample

TIMELY_SHARE: Final = 0.99


class LoadPhase:
    """The messages of one step, or, with a rate of 0, of one round of probes."""

    def __init__(self, begin_ns: int, rate: float, planned: int) -> None:
        self.begin_ns = begin_ns
        self.rate = rate
        self.planned = planned
        self.arrived = 0
        self.timely = 0
        self.reported = 0
        self.histogram = HdrHistogram(LOWEST_US, HIGHEST_US, DIGITS)

    def due(self, now_ns: int) -> int:
        """Count the messages that are due by the clock, whether or not they could be sent."""
        if not self.rate:
            return self.planned
        return min(self.planned, ceil((now_ns - self.begin_ns) / 1e9 * self.rate))

    def outstanding(self, now_ns: int) -> int:
        return max(0, self.due(now_ns) - self.arrived - self.reported)

    @property
    def is_complete(self) -> bool:
        return self.arrived + self.reported >= self.planned

    @property
    def is_timely(self) -> bool:
        """Whether the limit on p99 is kept. A message that has not arrived counts as late."""
        return self.timely >= TIMELY_SHARE * self.planned


class LoadTimeline:
    """Sorts the journals' records into phases, and into samples over time."""

    def __init__(self, limit_ms: float) -> None:
        self.phases: list[LoadPhase] = []
        self.samples: list[Sample] = []
        self.origin_ns = 0
        """When the first step began, or 0 before that."""
        self.sampled_ns = 0
        self.last_arrival_ns = 0
        self.senders_heard: set[int] = set()
        """The indices of the senders with a delivery or a report since the last phase began."""
        self._limit_us = limit_ms * 1000
        self._due_ns: dict[tuple[int, int], int] = {}
        """When each publish under way was due, by its client and number."""
        self._under_way: dict[tuple[int, int], LoadPhase] = {}
        """The phase of each message under way, by its client and the time when it was due."""
        self._sent = 0
        self._latencies_us: list[int] = []

    def begin(self, now_ns: int, rate: float, planned: int) -> LoadPhase:
        """Begin a phase, to which the messages belong that are due from now on."""
        if rate and not self.origin_ns:
            self.origin_ns = self.sampled_ns = now_ns
        self.senders_heard.clear()
        self.phases.append(LoadPhase(now_ns, rate, planned))
        return self.phases[-1]

    def add(self, found: Iterable[Record]) -> None:
        """Take records, in which each arrival follows its publish."""
        for record in found:
            if record.kind in (RecordKind.PUBLISHED, RecordKind.RESENT):
                self._add_publish(record)
            elif record.kind in (RecordKind.RECEIVED, RecordKind.REPORTED):
                self._add_arrival(record)

    def _add_publish(self, record: Record) -> None:
        due_ns = record.nanoseconds
        self._due_ns[record.client, record.number] = due_ns
        if record.kind == RecordKind.PUBLISHED:
            phase = next(each for each in reversed(self.phases) if each.begin_ns <= due_ns)
            self._under_way[record.client, due_ns] = phase
            if phase.rate:
                self._sent += 1

    def _add_arrival(self, record: Record) -> None:
        self.last_arrival_ns = record.nanoseconds
        due_ns = self._due_ns.pop((record.client, record.number), 0)
        phase = self._under_way.pop((record.client, due_ns), None)
        if phase is None:
            return
        if record.nanoseconds >= self.phases[-1].begin_ns:
            self.senders_heard.add(record.client)
        if record.kind == RecordKind.REPORTED:
            phase.reported += 1
            return
        latency_us = min(max((record.nanoseconds - due_ns) // 1000, LOWEST_US), HIGHEST_US)
        phase.arrived += 1
        phase.timely += latency_us <= self._limit_us
        phase.histogram.record_value(latency_us)
        if phase.rate:
            self._latencies_us.append(latency_us)

    def outstanding(self, now_ns: int) -> int:
        """Count the steps' messages that are due, and have neither arrived nor been reported."""
        return sum(phase.outstanding(now_ns) for phase in self.phases if phase.rate)

    def sample(self, now_ns: int, flushed_ns: int, connections_down: int) -> Sample:
        """Close the current interval, and return its figures.

        All arrivals up to `flushed_ns` must have been added. Later ones may still be in the
        recipients' buffer, so a message that was due later does not count as outstanding.
        """
        arrivals_known_ns = max(flushed_ns, self.last_arrival_ns)
        seconds = (now_ns - self.sampled_ns) / 1e9
        latencies_us = sorted(self._latencies_us)
        phase = self.phases[-1]
        was_sending = phase.due((self.sampled_ns + now_ns) // 2) < phase.planned
        sample = Sample(
            seconds=round((now_ns - self.origin_ns) / 1e9, 2),
            asked_rate=phase.rate if was_sending else 0.0,
            sent_rate=round(self._sent / seconds, 1),
            arrived_rate=round(len(latencies_us) / seconds, 1),
            p50_ms=_percentile_ms(latencies_us, 0.5),
            p99_ms=_percentile_ms(latencies_us, 0.99),
            outstanding=self.outstanding(arrivals_known_ns),
            connections_down=connections_down,
        )
        self.samples.append(sample)
        self.sampled_ns = now_ns
        self._sent = 0
        self._latencies_us.clear()
        return sample


def _percentile_ms(sorted_us: list[int], share: float) -> float | None:
    return sorted_us[ceil(share * len(sorted_us)) - 1] / 1000 if sorted_us else None
