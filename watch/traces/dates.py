"""Says which dates of stored events can be believed, although any clock may be wrong. No I/O.

A chunk has two dates: when the watch stored it, and when the routers say that its events happened.
A clock is taken to be wrong for less than an hour. In doubt, events are kept longer, and the watch
claims a shorter period (docs/delivery/history.md#wrong-clocks). All times are epoch seconds.
"""

from collections.abc import Iterable
from itertools import groupby
from typing import Final, NamedTuple

HOUR_SECONDS: Final = 3600.0
DAY_SECONDS: Final = 86_400.0
SKEW_SECONDS: Final = 60.0
"""Two clocks that differ by less are both right."""
LAG_SECONDS: Final = DAY_SECONDS + 2 * HOUR_SECONDS
"""The age of the oldest events that a watch expects: the stream keeps a day, a chunk an hour."""


class Dates(NamedTuple):
    """The numbers and times of a chunk, or of a batch that waits for one.

    `heard_at` is by the watch's clock. `first_at` and `last_at` are by those of the routers.
    """

    first: int
    last: int
    heard_at: float
    first_at: float
    last_at: float


def agree(at: float, heard_at: float) -> bool:
    """Return whether an event of the time `at` can have reached the watch at `heard_at`."""
    return heard_at - LAG_SECONDS <= at <= heard_at + SKEW_SECONDS


def believed(at: float, heard_at: float) -> float:
    """Return an event's own time, or else, if the two disagree, the time at which it was heard."""
    return at if agree(at, heard_at) else heard_at


def start_of(chunks: Iterable[Dates], now: float) -> float:
    """Return a time, not after `now`, since which all events are in `chunks` (oldest first)."""
    start = now
    for chunk in chunks:
        if agree(chunk.first_at, chunk.heard_at) and chunk.first_at <= now:
            return min(start, chunk.first_at)
        start = min(start, max(chunk.first_at, chunk.heard_at))
    return start


def end_of(chunks: Iterable[Dates], limit: float) -> float | None:
    """Return the time of the newest event, ignoring times that are after `limit` or were ahead."""
    past = [chunk for chunk in chunks if min(chunk.last_at, chunk.heard_at) <= limit + SKEW_SECONDS]
    timely = [chunk for chunk in past if chunk.last_at <= chunk.heard_at + SKEW_SECONDS]
    return max((min(chunk.last_at, chunk.heard_at) for chunk in timely or past), default=None)


def last_expired(chunks: Iterable[Dates], kept_from: float, now: float) -> int:
    """Return the number up to which `chunks` (oldest first) are older than `kept_from`, or 0.

    A chunk that is dated too early takes no older chunk with it. Chunks that are dated too late
    hold up the others only until more hours of expired chunks lie behind them.
    """

    def has_expired(chunk: Dates) -> bool:
        return chunk.heard_at < kept_from and not kept_from <= chunk.last_at <= now

    last = 0
    hours_in_the_way: set[float] = set()
    for is_expired, group in groupby(chunks, has_expired):
        run = list(group)
        times = [chunk.heard_at for chunk in run]
        hours = {time // HOUR_SECONDS for time in times}
        if not is_expired:
            hours_in_the_way |= hours
        elif not hours_in_the_way or (
            max(times) - min(times) > HOUR_SECONDS and len(hours) >= len(hours_in_the_way)
        ):
            last = run[-1].last
            hours_in_the_way.clear()
    return last
