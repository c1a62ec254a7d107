"""The two sources of events, behind the same questions: a watch, and the logs of some machines."""

import time
from collections.abc import Callable, Collection, Sequence
from heapq import nlargest
from operator import attrgetter
from pathlib import Path
from typing import Protocol

import msgspec
from msgspec.structs import replace

from admin.trace.files import ALWAYS, LocalLogs
from admin.trace.period import DAY_SECONDS, WATCH, Searched
from router.core.directory.version import Content
from router.observe.events import MESSAGES, Action, MessageEvent
from router.settings.sections import WatchConfig
from watch.api import Coverage, Query, SameWatchClient
from watch.traces.filters import event_test


class Source(Protocol):
    """Each method raises EventsError if the source cannot be read."""

    def find(self, ids: Collection[str]) -> list[MessageEvent]:
        """Return the events that have or reference one of `ids`."""

    def newest(self, query: Query) -> list[MessageEvent]:
        """Return up to `query.most` events that pass the query's filters, newest first."""

    def searched(self, since: float, until: float) -> list[Searched]:
        """Return how much of a period the questions so far have covered."""


class WatchSource(SameWatchClient):
    """One watch, for one search."""

    def __init__(self, watch: WatchConfig) -> None:
        super().__init__(watch)
        now = time.time()
        # Assume one day until an answer says what the watch covers.
        self.coverage = Coverage(now - DAY_SECONDS, now, is_up_to_date=True)

    def newest(self, query: Query) -> list[MessageEvent]:
        return [each.event for each in self.events(query).events]

    def searched(self, since: float, until: float) -> list[Searched]:
        return [Searched(WATCH, self.coverage.since, self.coverage.until, since, until)]


class LogSource:
    """Some logs with their rotated files. Only files that reach into `periods` are read."""

    def __init__(
        self,
        logs: Sequence[Path],
        tell: Callable[[str], None],
        periods: Sequence[tuple[float, float]] = ALWAYS,
    ) -> None:
        self._logs = {log.absolute(): LocalLogs(log.absolute(), tell, periods) for log in logs}

    def find(self, ids: Collection[str]) -> list[MessageEvent]:
        return [event for log in self._logs.values() for event in log.find(ids)]

    def newest(self, query: Query) -> list[MessageEvent]:
        passes = event_test(query, Content(()), time.time())
        # No directory says who is behind a partner hub, but the inbox has the hub's name.
        inboxes = f"{query.recipient}."

        def is_wanted(event: MessageEvent) -> bool:
            if event.action == Action.FORWARDED and event.queue.startswith(inboxes):
                event = replace(event, recipient=query.recipient)
            return event.dataset == MESSAGES and passes(event)

        wanted = [msgspec.json.encode(query.ending)[1:]] if query.ending else None
        lines = (each for log in self._logs.values() for each in log.select(is_wanted, wanted))
        return nlargest(query.most, lines, key=attrgetter("at"))

    def searched(self, since: float, until: float) -> list[Searched]:
        return [
            Searched(str(path), *log.period, since, until)
            for path, log in self._logs.items()
            if log.period
        ]
