"""The counters of the operators' overview page.

Invariant: a counter is the length of the list that it opens, because both come from one search.
"""

import threading
import time
from typing import Final

from msgspec import Struct

from admin.trace.search import by_filters
from router.settings.config import Config
from watch.api import EventsError, Query
from web.operators.overview import REST_FACTOR

LISTED_EVENTS: Final = 1000
"""How many events the search page reads for one list."""
_PERIOD_SECONDS: Final = {
    "overdue": 86_400,
    "refused": 3600,
    "parked": 86_400,
    "unreported": 86_400,
}


class Counter(Struct, frozen=True):
    """The number of messages in `state` from the last `since` seconds.

    `count` is None if the watch does not answer. `is_cut` says that there may be more.
    """

    state: str
    since: int
    count: int | None = None
    is_cut: bool = False


class Counters:
    """Counts for all open pages together, and rests in between to spare the watch. Thread-safe."""

    def __init__(self, config: Config) -> None:
        self._config = config
        self._lock = threading.Lock()
        self._kept: list[Counter] = []
        self._due_at = float("-inf")

    def read(self) -> list[Counter]:
        """Return the counters, and count again if the rest is over. Blocks meanwhile."""
        with self._lock:
            began = time.monotonic()
            if began >= self._due_at:
                try:
                    self._kept = [self._count(*each) for each in _PERIOD_SECONDS.items()]
                except EventsError:
                    self._kept = [Counter(*each) for each in _PERIOD_SECONDS.items()]
                self._due_at = began + REST_FACTOR * (time.monotonic() - began)
            return self._kept

    def _count(self, state: str, since: int) -> Counter:
        messages, cut = by_filters(self._config, Query(since=since, most=LISTED_EVENTS), state)
        return Counter(state, since, len(messages), is_cut=bool(cut))
