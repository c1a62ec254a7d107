"""Reads the value of `--since` or `--until`, for every command that has them. No I/O."""

import re
from datetime import UTC, datetime, timedelta
from typing import Final, NamedTuple

from watch.history.calendar import PARIS

_UNITS: Final = {"s": "seconds", "m": "minutes", "h": "hours", "d": "days", "w": "weeks"}
_AGO: Final = re.compile(r"([0-9]+) ?([smhdw])")
_DATE: Final = re.compile(r"\d{4}-?\d\d-?\d\d(?:[Tt ](?P<time>[\d:.,]+).*)?")
_LENGTH_BY_DIGITS_OF_TIME: Final = {
    0: timedelta(days=1),
    2: timedelta(hours=1),
    4: timedelta(minutes=1),
    6: timedelta(seconds=1),
}
_FRACTION: Final = timedelta(milliseconds=1)


class Moment(NamedTuple):
    """The day, minute or other span that a text names. A time ago is an instant."""

    start: datetime
    end: datetime


def parse_moment(text: str, now: datetime) -> Moment:
    """Read a time ago, or a date with or without a time. Raises ValueError.

    Without an offset, it is the time of Paris.
    """
    text = text.strip()
    try:
        if ago := _AGO.fullmatch(text):
            count, unit = ago.groups()
            # A day ago is yesterday, also when summer time has begun or ended since.
            zone = PARIS if unit in "dw" else UTC
            then = now.astimezone(zone) - timedelta(**{_UNITS[unit]: int(count)})
            return Moment(then, then)
        if date := _DATE.fullmatch(text):
            start = datetime.fromisoformat(text)
            start = start.replace(tzinfo=start.tzinfo or PARIS)
            digits = sum(map(str.isdigit, date["time"] or ""))
            return Moment(start, start + _LENGTH_BY_DIGITS_OF_TIME.get(digits, _FRACTION))
    except ValueError, OverflowError:
        pass
    raise ValueError(
        "say a number and s, m, h, d or w, such as 7d, or a date, such as 2026-12-31 or "
        "2026-12-31T14:30"
    )
