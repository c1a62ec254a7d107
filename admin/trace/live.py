"""Implements `hubex trace --follow`: streams a message's new events from `hubex watch`."""

import time
from collections.abc import Callable, Iterator
from typing import Final

from admin.trace.story import logged_forms
from router.observe.events import MessageEvent
from watch.api import EventsError, WatchClient

RETRY_SECONDS: Final = 1.0


class EventFilter:
    """Selects, from a stream of events, those of the followed messages and of their answers."""

    def __init__(self, identifier: str, history: list[MessageEvent]) -> None:
        self._ids = (logged_forms(identifier) | {event.distribution_id for event in history}) - {""}
        self._history = history

    def accept(self, event: MessageEvent) -> bool:
        """Return whether to show an event. If so, the event's message is followed from now on."""
        if self._ids.isdisjoint(event.ids) or event in self._history:
            return False
        self._ids |= {event.distribution_id} - {""}
        return True


def events_after(
    watch: WatchClient, number: int, tell: Callable[[str], None]
) -> Iterator[MessageEvent]:
    """Yield every event after the event numbered `number`, and keep waiting for more.

    `tell` is called with a line when the watch stops or resumes answering, or has lost events.
    """
    is_away = False
    while True:
        try:
            page = watch.following(number, 0.0) if is_away else watch.following(number)
        except EventsError as error:
            if not is_away:
                tell(f"{error}: trying again")
            is_away = True
            time.sleep(RETRY_SECONDS)
            continue
        if is_away:
            tell("`hubex watch` answers again")
        if page.events and page.oldest > number + 1:
            tell("`hubex watch` has lost some events: they are in the log only")
        is_away = False
        number = page.last
        yield from (each.event for each in page.events)
