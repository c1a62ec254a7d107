"""The two sources of events, behind the same questions: a watch, and the logs of some machines."""

import time
from collections.abc import Callable, Collection, Iterator, Sequence
from heapq import nlargest
from math import inf
from operator import itemgetter
from pathlib import Path
from typing import Final, NamedTuple, Protocol

import msgspec
from msgspec.structs import replace

from admin.trace.files import ALWAYS, LocalLogs
from admin.trace.period import DAY_SECONDS, WATCH, Searched
from router.core.directory.version import Content
from router.observe.events import MESSAGES, Action, MessageEvent
from router.phrases import Phrase
from router.settings.sections import WatchConfig
from watch.api import Coverage, Query, SameWatchClient
from watch.traces.dates import SKEW_SECONDS
from watch.traces.filters import event_test

PAGE_EVENTS: Final = 5000
"""The size of each page but the first. Whoever reads on has found few events in that one."""

_Place = tuple[float, bytes]
"""Orders the events of logs: by time, and then by line."""


class Page(NamedTuple):
    """Some events of a search. Unless it is the last page, older ones end at `unread_until`."""

    events: list[MessageEvent]
    unread_until: float | None


class EventSource(Protocol):
    """Each method raises EventsError if the source cannot be read."""

    def find(self, ids: Collection[str]) -> list[MessageEvent]:
        """Return the events that have or reference one of `ids`."""

    def pages(self, query: Query) -> Iterator[Page]:
        """Yield the events that pass the query's filters, newest first: at first `query.most`."""

    def searched(self, since: float, until: float) -> list[Searched]:
        """Return how much of a period the questions so far have covered."""


class WatchSource(SameWatchClient):
    """One watch, for one search."""

    def __init__(self, watch: WatchConfig) -> None:
        super().__init__(watch)
        now = time.time()
        # Assume one day until an answer says what the watch covers.
        self.coverage = Coverage(now - DAY_SECONDS, now, is_up_to_date=True)

    def pages(self, query: Query) -> Iterator[Page]:
        answer = self.events(query)
        ahead_seconds = answer.now - time.time() if answer.now else 0.0
        if abs(ahead_seconds) > SKEW_SECONDS and (query.since or query.until):
            # The watch counts the period back from its own clock, and so has read another one.
            query = replace(
                query,
                since=query.since and query.since + ahead_seconds,
                until=query.until and query.until + ahead_seconds,
            )
            answer = self.events(query)
        while True:
            events = sorted(answer.events, key=lambda each: each.number, reverse=True)
            yield Page(
                [each.event for each in events], answer.unread.until if answer.unread else None
            )
            if not answer.unread:
                return
            answer = self.events(replace(query, before=answer.unread.before, most=PAGE_EVENTS))

    def searched(self, since: float, until: float) -> list[Searched]:
        return [Searched(WATCH, self.coverage.since, self.coverage.until, since, until)]


class LogSource:
    """Some logs with their rotated files. Only files that reach into `periods` are read."""

    def __init__(
        self,
        logs: Sequence[Path],
        tell: Callable[[Phrase], None],
        periods: Sequence[tuple[float, float]] = ALWAYS,
    ) -> None:
        self._logs = {log.absolute(): LocalLogs(log.absolute(), tell, periods) for log in logs}

    def find(self, ids: Collection[str]) -> list[MessageEvent]:
        return [event for log in self._logs.values() for event in log.find(ids)]

    def pages(self, query: Query) -> Iterator[Page]:
        passes = filter_without_directory(query)
        wanted = [msgspec.json.encode(query.ending)[1:]] if query.ending else None

        def older_than(end: _Place) -> Iterator[tuple[_Place, MessageEvent]]:
            for log in self._logs.values():
                for event in log.select(passes, wanted):
                    place = event.at.timestamp(), msgspec.json.encode(event)
                    if place < end:
                        yield place, event

        most = query.most
        before: _Place = inf, b""
        while True:
            found = nlargest(most, older_than(before), key=itemgetter(0))
            # Two logs may be copies of each other.
            page = list(dict(found).values())
            if len(found) < most:
                yield Page(page, None)
                return
            before = found[-1][0]
            yield Page(page, before[0])
            most = PAGE_EVENTS

    def searched(self, since: float, until: float) -> list[Searched]:
        return [
            Searched(str(path), *log.period, since, until)
            for path, log in self._logs.items()
            if log.period
        ]


def filter_without_directory(query: Query) -> Callable[[MessageEvent], bool]:
    """Return a test of whether an event is about a message, and passes the query's filters."""
    passes = event_test(query, Content(()), time.time())
    # No directory says who is behind a partner hub, but the inbox has the hub's name.
    inboxes = f"{query.recipient}."

    def is_wanted(event: MessageEvent) -> bool:
        if event.action == Action.FORWARDED and event.queue.startswith(inboxes):
            event = replace(event, recipient=query.recipient)
        return event.dataset == MESSAGES and passes(event)

    return is_wanted
