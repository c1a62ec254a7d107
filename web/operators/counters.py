"""The counters of the operators' overview page.

Invariant: a counter that is not cut is the length of the list that it opens, because both come
from one search.
"""

import threading
import time
from collections.abc import Sequence
from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from admin.trace.listing import OVER_QUOTA, UNREAD_ANSWERS
from admin.trace.search import by_filters
from router.settings.config import Config
from watch.api import EventsError, Query
from watch.history import daily
from web.operators.overview import REST_FACTOR
from web.shared import causes

COUNTED_EVENTS: Final = 1000
"""Where a counter stops. It is counted again and again, so it reads less than a list."""
_DAY_SECONDS: Final = 86_400
_PERIOD_SECONDS: Final = {
    "overdue": _DAY_SECONDS,
    "refused": 3600,
    "parked": _DAY_SECONDS,
    "unreported": _DAY_SECONDS,
}
_SEARCH_OF_CALL: Final = {
    causes.OVER_QUOTA: (OVER_QUOTA, "from"),
    daily.UNREAD_ANSWERS: (UNREAD_ANSWERS, "to"),
    causes.NOT_LISTENING: ("unreported", "id"),
}
"""For each reason to call a sender: the state to search, and the filter that names the client."""


class Counter(Struct, frozen=True):
    """The number of messages in `state` from the last `since` seconds.

    `count` is None if the watch does not answer. `is_cut` says that there may be more. The counter
    of a sender's row has the row's `reason`, and the search's filter by its client as `party`.
    """

    state: str
    since: int
    count: int | None = None
    is_cut: bool = False
    reason: str = ""
    party: dict[str, str] = {}


class SharedCounters:
    """Counts for all open pages together, and rests in between to spare the watch. Thread-safe."""

    def __init__(self, config: Config) -> None:
        self._config = config
        self._lock = threading.Lock()
        self._kept: list[Counter] = []
        self._due_at = float("-inf")

    def read(self, calls: Sequence[causes.SenderCall]) -> list[Counter]:
        """Return the counters, and count again if the rest is over. Blocks meanwhile."""
        with self._lock:
            began = time.monotonic()
            if began >= self._due_at:
                wanted = [Counter(*each) for each in _PERIOD_SECONDS.items()]
                wanted += map(_counter_of, calls)
                try:
                    self._kept = [self._counted(each) for each in wanted]
                except EventsError:
                    self._kept = wanted
                self._due_at = began + REST_FACTOR * (time.monotonic() - began)
            return self._kept

    def _counted(self, counter: Counter) -> Counter:
        query = Query(
            sender=counter.party.get("from", ""),
            recipient=counter.party.get("to", ""),
            client=counter.party.get("id", ""),
            since=counter.since,
            most=COUNTED_EVENTS,
        )
        traces = by_filters(self._config, query, counter.state)
        return replace(counter, count=len(traces.messages), is_cut=traces.is_cut)


def _counter_of(call: causes.SenderCall) -> Counter:
    state, side = _SEARCH_OF_CALL[call.reason]
    return Counter(state, _DAY_SECONDS, reason=call.reason, party={side: call.client})
