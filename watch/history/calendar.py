"""The days of the history, which are those of Paris, so that all machines agree."""

from collections.abc import Iterator
from datetime import date, datetime, time, timedelta
from functools import lru_cache
from typing import Final
from zoneinfo import ZoneInfo

PARIS: Final = ZoneInfo("Europe/Paris")
KEPT_DAYS: Final = 400


def day_of(at: float) -> date:
    """Return the day of an epoch time."""
    return _day_of_hour(int(at // 3600))


@lru_cache(maxsize=64)
def _day_of_hour(hour: int) -> date:
    return datetime.fromtimestamp(3600 * hour, PARIS).date()


def start_of(day: date) -> float:
    return datetime.combine(day, time.min, PARIS).timestamp()


def end_of(day: date) -> float:
    return datetime.combine(day, time(23), PARIS).timestamp() + 3600


def first_kept_day(now: float) -> date:
    return day_of(now) - timedelta(KEPT_DAYS)


def days_between(since: float, until: float) -> Iterator[date]:
    """Yield the days that a period touches, as far as they are kept at its end."""
    day = max(day_of(since), first_kept_day(until))
    while day <= day_of(until):
        yield day
        day += timedelta(1)
