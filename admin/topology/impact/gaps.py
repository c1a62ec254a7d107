"""Words what the history cannot know of the last days. Does no I/O."""

from collections.abc import Iterator
from math import ceil
from typing import Final

from admin.topology.impact.results import DAYS
from watch.history.api import OTHER, HistoryAnswer

DAY_SECONDS: Final = 86_400


def history_gaps(history: HistoryAnswer, since: float) -> Iterator[str]:
    """Yield a sentence for each thing that the history does not know since an epoch time."""
    seconds = sum(max(0.0, each.until - max(each.since, since)) for each in history.missing)
    known_seconds = max(0.0, DAYS * DAY_SECONDS - seconds)
    if known_seconds < seconds:
        yield f"the history has only {_roughly(known_seconds)} of the last {DAYS} days"
    elif seconds:
        yield f"the history lacks {_roughly(seconds)} of the last {DAYS} days"
    if any(not use.vhost for use in history.vhosts):
        yield "an earlier release has counted some days, without vhosts and converted models"
    if any(use.model == OTHER for use in history.vhosts):
        yield "the history has not kept the model of some messages"


def _roughly(seconds: float) -> str:
    if seconds >= 2 * DAY_SECONDS:
        return f"about {round(seconds / DAY_SECONDS)} days"
    return (
        f"about {round(seconds / 3600)} hours" if seconds >= 7200 else f"{ceil(seconds / 60)} min"
    )
