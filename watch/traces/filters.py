"""Applies the filters of a query to events: those of the watch, and those of a log. No I/O."""

from collections.abc import Callable
from functools import cache
from math import inf

from router.core.directory.version import Content
from router.observe.events import Action, MessageEvent
from watch.api import Query
from watch.traces.parties import PARTIES, party_test


def period_of(query: Query, now: float) -> tuple[float, float]:
    """Return the start and the end of a query's period, in epoch seconds or infinite."""
    return now - query.since if query.since else -inf, now - query.until if query.until else inf


def party_filters(
    query: Query, content: Content
) -> list[tuple[Callable[[str], bool], tuple[str, ...]]]:
    """Return a test of ids for each party that a query names, and the fields that it applies to."""
    return [
        (cache(party_test(getattr(query, key), content)), fields)
        for key, fields in PARTIES.items()
        if getattr(query, key)
    ]


def event_test(query: Query, content: Content, now: float) -> Callable[[MessageEvent], bool]:
    """Return a test of whether an event passes the filters by party, time, model and so on."""
    since, until = period_of(query, now)
    parties = party_filters(query, content)

    def passes(event: MessageEvent) -> bool:
        if query.outcome == Action.UNREPORTED:
            has_outcome = bool(event.unreported)
        else:
            has_outcome = query.outcome in ("", event.action)
        if not has_outcome or query.use_case not in ("", event.use_case):
            return False
        if query.vhost and (event.inbox_vhost or event.vhost) not in query.vhost:
            return False
        for means, fields in parties:
            if not any(means(getattr(event, field)) for field in fields):
                return False
        has_ending = event.case_id.endswith(query.ending) or query.ending in event.ids
        return has_ending and since <= event.at.timestamp() <= until

    return passes
