"""Collects the events of one answer, within limits of number, size and time.

So no question takes much memory or time in the watch. An answer that ends early says where the
next one can go on, and which period it has read.
"""

import time
from collections.abc import Callable, Iterable
from typing import Final

import msgspec

from router.observe.events import MessageEvent
from watch.api import IndexedEvent, Unread
from watch.traces.dates import Dates, believed
from watch.traces.packs import Numbered

ANSWER_BYTES: Final = 10 * 1024**2
"""An answer ends with the event at which it has this size. One event can name 1 200 ids."""
SEARCH_SECONDS: Final = 2.0
"""A search ends with the pack at which it has taken so long, well before its caller gives up."""


class Answer:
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
        packs: Iterable[tuple[Dates, list[Numbered]]],
        passes: Callable[[MessageEvent], bool],
        before: int,
    ) -> Unread | None:
        """Add the events of `packs` that pass, newest first. Return what is left unread, if any."""
        ends_at = time.perf_counter() + SEARCH_SECONDS
        for pack, events in packs:
            for number, event in events:
                if number < before and passes(event) and self.add(number, event):
                    return Unread(number, believed(event.at.timestamp(), pack.heard_at))
            if time.perf_counter() > ends_at:
                return Unread(pack.first, believed(pack.first_at, pack.heard_at))
        return None
