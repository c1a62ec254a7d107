"""Turns a month, dates or a length of time, as people type them, into a period of whole days.

The days are those of Paris, as in the history. A period includes its first and its last day.
"""

import calendar
import re
from contextlib import suppress
from datetime import date, datetime, time, timedelta
from typing import Final, NamedTuple

from admin.moments import parse_moment
from watch.history.calendar import PARIS

USUAL_DAYS: Final = 30
"""How far before its last day a period begins if nobody says so."""
MOST_DAYS: Final = 3660


class ReportError(Exception):
    """A report cannot be made as it was asked for. The error's text is the English reason."""

    def __init__(self, french: str, english: str) -> None:
        super().__init__(english)
        self.french = french


class Period(NamedTuple):
    """The days from `since` to `until`, both included."""

    since: date
    until: date

    def days(self) -> list[date]:
        count = (self.until - self.since).days + 1
        return [self.since + timedelta(days=number) for number in range(count)]


def period_of(month: str, since: str, until: str, now: datetime) -> Period:
    """Return the period that these texts name. It ends today at the latest. Raises ReportError."""
    month, since, until = month.strip(), since.strip(), until.strip()
    if month and (since or until):
        raise ReportError(
            "Donnez un mois ou des dates, pas les deux.",
            "give either --month, or --since and --until",
        )
    today = now.astimezone(PARIS).date()
    if month:
        first, last = _month(month)
    else:
        last = _day("--until", until, now) if until else today
        usual_first = date.fromordinal(max(1, min(last, today).toordinal() - USUAL_DAYS))
        first = _day("--since", since, now) if since else usual_first
    if first > today:
        raise ReportError(
            f"La période commence dans le futur, le {first:%d/%m/%Y}.",
            f"the period begins in the future, on {first}",
        )
    if first > last:
        raise ReportError(
            "La période finit avant de commencer.",
            f"the period ends on {last}, before it begins on {first}",
        )
    if (today - first).days > MOST_DAYS:
        raise ReportError(
            "La période commence il y a plus de dix ans.",
            f"the period begins on {first}, more than ten years ago",
        )
    return Period(first, min(last, today))


def _month(text: str) -> tuple[date, date]:
    found = re.fullmatch(r"([1-9][0-9]{3})-(0?[1-9]|1[0-2])", text)
    if found is None:
        raise ReportError(
            "Écrivez le mois comme 2026-12.",
            f"--month {text!r}: give a year and a month, such as 2026-12",
        )
    year, month = map(int, found.groups())
    return date(year, month, 1), date(year, month, calendar.monthrange(year, month)[1])


def _day(option: str, text: str, now: datetime) -> date:
    """Return the day that a date names, or the day that it was a length of time ago.

    A time of day must be the day's first for `--since`, and its last for `--until`.
    """
    with suppress(ValueError, OverflowError):
        start, end = (each.astimezone(PARIS) for each in parse_moment(text, now))
        edge = end if option == "--until" else start
        if start == end or edge.time() == time.min:
            return start.date()
    raise ReportError(
        "Écrivez une date comme 2026-12-31, ou une durée comme 7d.",
        f"{option} {text!r}: the history counts whole days, so give a date such as "
        "2026-12-31, or a time ago such as 7d",
    )
