"""Collects the events of one answer, within limits of number, size and time.

So no question takes much memory or time in the watch. An answer that ends early says where the
next one can go on, and which period it has read.
"""

import time
from collections.abc import Callable, Iterable
from typing import Final

import msgspec

from router.observe.events import MessageEvent
from watch.api import IndexedEvent, UnreadEvents
from watch.traces.chunks import Numbered
from watch.traces.dates import Dates, believed

ANSWER_BYTES: Final = 10 * 1024**2
"""An answer ends with the event at which it has this size. One event can name 1 200 ids."""
SEARCH_SECONDS: Final = 2.0
"""A search ends with the chunk at which it has taken so long, well before its caller gives up."""


class FoundEvents:
    """The events that have been found so far."""

    def __init__(self, most: int) -> None:
        self.events: list[IndexedEvent] = []
        self._most = most
        self._size = 0

    def add(self, number: int, event: MessageEvent) -> bool:
        """Add an event, and return whether the answer is now full."""
        self.events.append(IndexedEvent(number, event))
        self._size += len(msgspec.json.encode(event))
        return len(self.events) >= self._most or self._size >= ANSWER_BYTES

    def search(
        self,
        chunks: Iterable[tuple[Dates, list[Numbered]]],
        passes: Callable[[MessageEvent], bool],
        before: int,
    ) -> UnreadEvents | None:
        """Add the events of `chunks` that pass, newest first. Return any rest that is unread."""
        ends_at = time.perf_counter() + SEARCH_SECONDS
        for chunk, events in chunks:
            for number, event in events:
                if number < before and passes(event) and self.add(number, event):
                    return UnreadEvents(number, believed(event.at.timestamp(), chunk.heard_at))
            if time.perf_counter() > ends_at:
                return UnreadEvents(chunk.first, believed(chunk.first_at, chunk.heard_at))
        return None
