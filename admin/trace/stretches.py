"""Searches the watch's events in one stretch of time after the other, newest first.

The watch has no index of parties, so it reads every event of the period that a query names. A whole
day takes longer than a request may.

Invariant: the borders between stretches are event numbers, so each event belongs to exactly one
stretch, however much time passes between two requests. Each watch has its own numbers, so all
requests must reach the same one (`SameWatchClient`).
"""

import time
from collections.abc import Iterator
from math import inf
from typing import Final, NamedTuple

from msgspec.structs import replace

from router.observe.events import MessageEvent
from watch.api import TIMEOUT_SECONDS, Query, WatchClient

STRETCH_EVENTS: Final = 100_000
"""The most events in a stretch: an hour of 30 messages a second, or 0.6 s of a slow core."""
SHORTEST_STRETCH_SECONDS: Final = 1.0
MARGIN_SECONDS: Final = 2 * TIMEOUT_SECONDS
"""How much further than its stretch a request reaches.

The watch counts `since` back from the moment at which it serves the request, and that is later than
the moment at which we computed `since`.
"""


class Search(NamedTuple):
    """The events that a search found, newest first.

    If the search ran out of time, `covered_seconds` says how much of its period it has read, back
    from the period's end. Otherwise `covered_seconds` is None.
    """

    events: list[MessageEvent]
    covered_seconds: float | None = None


class _Border(NamedTuple):
    """A moment in monotonic seconds, and the number of the first event from that moment on."""

    at: float
    number: int


def search_in_stretches(watch: WatchClient, query: Query, patience_seconds: float = inf) -> Search:
    """Return the newest `query.most` events that match the query's filters. Raises EventsError.

    No further stretch is begun after `patience_seconds`.
    """
    deadline = time.monotonic() + patience_seconds
    # A `since` of 0 sets no limit, and no event is older than the epoch.
    start = _border(watch, min(query.since or inf, time.time()))
    end = _border(watch, query.until)
    events: list[MessageEvent] = []
    for older, newer in _stretches(watch, start, end):
        if time.monotonic() >= deadline:
            return Search(events, covered_seconds=end.at - newer.at)
        stretch = replace(
            query,
            since=time.monotonic() - older.at + MARGIN_SECONDS,
            until=0.0,
            before=min(newer.number, query.before),
            most=query.most - len(events),
        )
        found = watch.events(stretch).events
        events += [each.event for each in found if each.number >= older.number]
        if len(events) == query.most:
            break
    return Search(events)


def _stretches(
    watch: WatchClient, older: _Border, newer: _Border
) -> Iterator[tuple[_Border, _Border]]:
    """Halve a period until its parts are short enough. Yield those with events, newest first."""
    count = newer.number - older.number
    if count <= 0:
        return
    if count <= STRETCH_EVENTS or newer.at - older.at <= SHORTEST_STRETCH_SECONDS:
        yield older, newer
        return
    middle = _border(watch, time.monotonic() - (older.at + newer.at) / 2)
    # The number may lie outside the period if the watch's clock was set, or it dropped old events.
    middle = middle._replace(number=min(max(older.number, middle.number), newer.number))
    yield from _stretches(watch, middle, newer)
    yield from _stretches(watch, older, middle)


def _border(watch: WatchClient, ago_seconds: float) -> _Border:
    """Ask the watch for a moment's border. Without a filter, the watch reads only one event."""
    at = time.monotonic() - ago_seconds
    page = watch.events(Query(until=ago_seconds, most=1))
    return _Border(at, page.events[0].number + 1 if page.events else page.oldest)
