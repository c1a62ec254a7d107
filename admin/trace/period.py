"""The periods of a search: the one that the user asks for, and those that were read. No I/O.

All times are epoch seconds, and infinite where a period has no start or no end.
"""

from datetime import UTC, datetime
from typing import Final

from msgspec import Struct

from admin.moments import parse_moment
from watch.api import Gap

WATCH: Final = "`hubex watch`"
DAY_SECONDS: Final = 86_400
LISTED_GAPS: Final = 5


def moment_of(text: str, now: float, *, is_end: bool = False) -> float:
    """Read the start of a period, or its end, which includes the day or minute that it names.

    Raises ValueError.
    """
    moment = parse_moment(text, datetime.fromtimestamp(now, UTC))
    return (moment.end if is_end else moment.start).timestamp()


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
                f"only from {time_text(self.since)} to {time_text(self.until)}"
            )
        since = max(self.since, self.wanted_since)
        until = min(self.until, self.wanted_until)
        text = f"searched {self.source} from {time_text(since)} to {time_text(until)}"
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
        f"from {time_text(gap.since)} to {time_text(gap.until)}"
        for gap in gaps
    ]


def time_text(moment: float) -> str:
    return f"{datetime.fromtimestamp(moment, UTC):%Y-%m-%d %H:%M:%S}Z"
