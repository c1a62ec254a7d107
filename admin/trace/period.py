"""The periods of a search: the one that the user asks for, and those that were read. No I/O.

All times are epoch seconds, and infinite where a period has no start or no end.
"""

import re
from contextlib import suppress
from datetime import UTC, datetime, timedelta
from typing import Final

from msgspec import Struct

from watch.api import Gap
from watch.history.calendar import PARIS

WATCH: Final = "`hubex watch`"
DAY_SECONDS: Final = 86_400
LISTED_GAPS: Final = 5
_UNIT_SECONDS: Final = {"s": 1, "m": 60, "h": 3600, "d": DAY_SECONDS}
_DAY: Final = r"\d{4}-\d\d-\d\d"


def moment_of(text: str, now: float, *, is_end: bool = False) -> float:
    """Read a time ago, or a date with or without a time. Raises ValueError.

    Without an offset, it is the time of Paris. A day that ends a period belongs to it.
    """
    text = text.strip()
    if ago := re.fullmatch(r"(\d{1,6})([smhd])", text):
        return now - int(ago[1]) * _UNIT_SECONDS[ago[2]]
    if re.match(_DAY, text):
        with suppress(ValueError, OverflowError):
            moment = datetime.fromisoformat(text)
            if is_end and re.fullmatch(_DAY, text):
                moment += timedelta(days=1)
            return moment.replace(tzinfo=moment.tzinfo or PARIS).timestamp()
    raise ValueError(
        "say a number and s, m, h or d, such as 2h, or a date, such as 2026-12-31 or "
        "2026-12-31T14:30"
    )


class Searched(Struct, frozen=True):
    """The period from `since` to `until` that a source has, and the part that a search wanted."""

    source: str
    since: float
    until: float
    wanted_since: float
    wanted_until: float

    @property
    def is_empty(self) -> bool:
        return self.wanted_until < self.since or self.wanted_since > self.until

    def text(self) -> str:
        if self.is_empty:
            return (
                f"{self.source} has nothing of that period, "
                f"only from {_time(self.since)} to {_time(self.until)}"
            )
        since = max(self.since, self.wanted_since)
        until = min(self.until, self.wanted_until)
        text = f"searched {self.source} from {_time(since)} to {_time(until)}"
        if self.wanted_since < self.since:
            text += "; it has nothing older"
        if self.source == WATCH and since < self.until - DAY_SECONDS - 60:
            text += "; positions are kept for a day"
        return text


def gap_texts(gaps: list[Gap], since: float, until: float) -> list[str]:
    """Return a warning for each of the last gaps in a period, and one for all earlier ones."""
    gaps = [gap for gap in gaps if gap.until >= since and gap.since <= until]
    if earlier := gaps[:-LISTED_GAPS]:
        gaps = [Gap(earlier[0].since, max(gap.until for gap in earlier)), *gaps[-LISTED_GAPS:]]
    return [
        f"{WATCH} may lack events {f'of {gap.client} ' if gap.client else ''}"
        f"from {_time(gap.since)} to {_time(gap.until)}"
        for gap in gaps
    ]


def _time(moment: float) -> str:
    return f"{datetime.fromtimestamp(moment, UTC):%Y-%m-%d %H:%M:%S}Z"
