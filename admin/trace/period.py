"""The periods of a search: the one that the user asks for, and those that were read. No I/O.

All times are epoch seconds, and infinite where a period has no start or no end.
"""

from datetime import UTC, datetime
from typing import Final

from msgspec import Struct

from admin.moments import parse_moment
from admin.trace.wording import SearchNote
from router.phrases import Phrase, Plain, joined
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

    def text(self) -> Phrase:
        if self.is_empty:
            return _about_period(
                SearchNote.OTHER_PERIOD, self.since, self.until, source=self.source
            )
        since = max(self.since, self.wanted_since)
        until = min(self.until, self.wanted_until)
        notes = [_about_period(SearchNote.SEARCHED, since, until, source=self.source)]
        if self.wanted_since < self.since:
            notes.append(SearchNote.NOTHING_OLDER())
        if self.source == WATCH and since < self.until - DAY_SECONDS - 60:
            notes.append(SearchNote.POSITIONS())
        return joined(Plain.SEMICOLON, notes)


def gap_texts(gaps: list[Gap], since: float, until: float) -> list[Phrase]:
    """Return a warning for each of the last gaps in a period, and one for all earlier ones."""
    gaps = [gap for gap in gaps if gap.until >= since and gap.since <= until]
    if earlier := gaps[:-LISTED_GAPS]:
        gaps = [Gap(earlier[0].since, max(gap.until for gap in earlier)), *gaps[-LISTED_GAPS:]]
    return [
        _about_period(
            SearchNote.CLIENTS_GAP if gap.client else SearchNote.GAP,
            gap.since,
            gap.until,
            client=gap.client,
        )
        for gap in gaps
    ]


def _about_period(note: SearchNote, since: float, until: float, **arguments: str) -> Phrase:
    return note(since=time_text(since), until=time_text(until), **arguments)


def time_text(moment: float) -> str:
    return f"{datetime.fromtimestamp(moment, UTC):%Y-%m-%d %H:%M:%S}Z"
