"""Arithmetic on periods of time, each a start and an end in epoch seconds. No I/O."""

from collections.abc import Iterable
from math import inf

Periods = list[tuple[float, float]]


def union(periods: Iterable[tuple[float, float]]) -> Periods:
    """Return periods in order, and joined where they touch. Empty ones are left out."""
    joined: Periods = []
    for since, until in sorted(periods):
        if joined and since <= joined[-1][1]:
            joined[-1] = joined[-1][0], max(until, joined[-1][1])
        elif since < until:
            joined.append((since, until))
    return joined


def within(periods: Iterable[tuple[float, float]], since: float, until: float) -> Periods:
    """Return the parts of some periods that lie between two times."""
    return union((max(start, since), min(end, until)) for start, end in periods)


def between(periods: Iterable[tuple[float, float]], since: float, until: float) -> Periods:
    """Return the time from `since` to `until` that none of the periods covers."""
    edges = [since, *(edge for period in within(periods, since, until) for edge in period), until]
    return union(zip(edges[::2], edges[1::2], strict=True))


def without(periods: Periods, others: Periods) -> Periods:
    """Return the parts of some periods that the others do not cover."""
    return between(between(periods, -inf, inf) + others, -inf, inf)


def seconds_of(periods: Iterable[tuple[float, float]]) -> float:
    """Return how much time some periods cover together."""
    return sum(until - since for since, until in union(periods))
