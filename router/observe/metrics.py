"""A worker's metrics as plain numbers, whose changes the supervisor adds up over all workers.

For each message, the worker only adds to an attribute or appends to a list. This module does no
I/O, and changes that cannot be sent yet take no more memory the longer they wait.
"""

from bisect import bisect_right
from collections.abc import Callable, Iterator, Sequence
from operator import add
from typing import Final

import msgspec

from router.observe.catalogue import BY_NAME, LATENCY_BOUNDS_SECONDS, Home, MetricType

FLUSH_SECONDS: Final = 0.2
MOST_CHANGES: Final = 250
"""The most changes in one message to the supervisor (about 20 KB).

A heartbeat shares the connection, and so waits behind one such message at most.
"""
OTHER: Final = "other"

Series = tuple[str, ...]
"""A metric's name and the values of its labels."""
Values = tuple[float, ...]
"""The numbers of one series.

A counter or gauge has one value. A histogram has its cumulative bucket counts, the total count, and
the sum in seconds.
"""
_NOTHING_OBSERVED: Final = (0.0,) * (len(LATENCY_BOUNDS_SECONDS) + 2)


class MetricUpdate(msgspec.Struct, array_like=True, gc=False):
    """An update for the supervisor: a gauge's value, or the increase of a counter or histogram.

    It is encoded as `[["hubex_messages_received_total", "15-15"], [3]]`.
    """

    series: Series
    values: Values


class Cell:
    """One series of a counter or gauge. Add to `n`, or set it for a gauge."""

    __slots__ = ("n", "sent")

    def __init__(self) -> None:
        self.n: float = 0
        self.sent: float | None = None
        """The value of `n` when it was last sent, or None, so that a new series is sent even at 0.
        """


class Latencies:
    """One series of a latency histogram.

    `observe(seconds)` only appends to a list. `sum_up` later sorts the values into buckets all at
    once, which costs a tenth of doing so one by one.
    """

    __slots__ = ("_seconds", "gained", "observe")

    def __init__(self) -> None:
        self._seconds: list[float] = []
        self.observe: Callable[[float], None] = self._seconds.append
        self.gained: Values = _NOTHING_OBSERVED
        """The increase since the series was last sent; empty if there is none."""

    def sum_up(self) -> None:
        """Add the kept latencies to `gained`."""
        seconds = self._seconds
        if seconds:
            seconds.sort()
            up_to = (bisect_right(seconds, bound) for bound in LATENCY_BOUNDS_SECONDS)
            self.gained = tuple(
                map(
                    add,
                    self.gained or _NOTHING_OBSERVED,
                    (*up_to, len(seconds), sum(seconds)),
                    strict=True,
                )
            )
            seconds.clear()


class Counts:
    """The registry of all series of one worker, for use by one thread.

    Look up cells at the start and keep them; a series always has the same cell. The lookups raise
    ValueError for a metric that is not in the catalogue, or a wrong number of labels.
    """

    def __init__(self) -> None:
        self._cells: dict[Series, Cell] = {}
        self._latencies: dict[Series, Latencies] = {}
        self._changed: list[Series] = []

    def cell(self, name: str, *labels: str) -> Cell:
        """Return the cell of a counter's or gauge's series."""
        series = (name, *labels)
        found = self._cells.get(series)
        if found is None:
            _check(name, labels, MetricType.COUNTER, MetricType.GAUGE)
            found = self._cells[series] = Cell()
        return found

    def latency(self, name: str, *labels: str) -> Latencies:
        """Return the collector of a histogram's series."""
        series = (name, *labels)
        found = self._latencies.get(series)
        if found is None:
            _check(name, labels, MetricType.HISTOGRAM)
            found = self._latencies[series] = Latencies()
        return found

    def changes(self) -> Iterator[Sequence[MetricUpdate]]:
        """Yield the changes in lists of up to `MOST_CHANGES`. The next call yields any left over.

        Call this every `FLUSH_SECONDS` even if nothing can be sent, because the observed latencies
        accumulate in memory until it is called.
        """
        for latencies in self._latencies.values():
            latencies.sum_up()
        # Finish the last round first, or busy series would keep the others waiting.
        if not self._changed:
            self._changed = [series for series, cell in self._cells.items() if cell.n != cell.sent]
            self._changed += [
                series for series, latencies in self._latencies.items() if latencies.gained
            ]
        return self._parts()

    def _parts(self) -> Iterator[Sequence[MetricUpdate]]:
        while self._changed:
            part = self._changed[:MOST_CHANGES]
            self._changed = self._changed[MOST_CHANGES:]
            yield [MetricUpdate(series, self._take(series)) for series in part]

    def _take(self, series: Series) -> Values:
        latencies = self._latencies.get(series)
        if latencies is not None:
            gained = latencies.gained
            latencies.gained = ()
            return gained
        cell = self._cells[series]
        before = cell.sent or 0
        cell.sent = cell.n
        return (cell.n if BY_NAME[series[0]].kind is MetricType.GAUGE else cell.n - before,)


def _check(name: str, labels: tuple[str, ...], *kinds: MetricType) -> None:
    metric = BY_NAME.get(name)
    if metric is None or metric.kind not in kinds or metric.home is not Home.WORKER:
        raise ValueError(f"{name} is not a {' or '.join(kinds)} of the workers in the catalogue")
    if len(labels) != len(metric.labels):
        raise ValueError(
            f"{name} has the labels {', '.join(metric.labels) or 'none'}; {len(labels)} given"
        )
