"""Implements `hubex trace --follow`: streams a message's new events from `hubex watch`."""

import time
from collections.abc import Callable, Iterator
from typing import Final

from admin.trace.sources import filter_without_directory
from admin.trace.story import logged_forms
from router.conversions.context import own_id
from router.observe.events import MessageEvent
from watch.api import Events, EventsError, Query, WatchClient

RETRY_SECONDS: Final = 1.0


class EventFilter:
    """Selects, from a stream of events, those of the followed messages and of their answers."""

    def __init__(
        self, identifier: str, history: list[MessageEvent], within: Query | None = None
    ) -> None:
        """Follow the messages of `history`, and new ones with the id that pass `within`."""
        self._passes = filter_without_directory(within) if within else lambda _: True
        followed = {event.distribution_id for event in history} - {""}
        self._followed = {*followed, *map(own_id, followed)}
        self._ids = (logged_forms(identifier) | {event.distribution_id for event in history}) - {""}
        self._shown = list(history)

    def accept(self, event: MessageEvent) -> bool:
        """Return whether to show an event. If so, the event's message is followed from now on."""
        if self._ids.isdisjoint(event.ids) or event in self._shown:
            return False
        answered = (each.references for each in event.per_reference())
        is_followed = not self._followed.isdisjoint((event.distribution_id, *answered))
        if not (is_followed or self._passes(event)):
            return False
        self._shown.append(event)
        self._followed |= {event.distribution_id, own_id(event.distribution_id)} - {""}
        self._ids |= {event.distribution_id} - {""}
        return True


def events_after(
    watch: WatchClient, start: Events, tell: Callable[[str], None]
) -> Iterator[MessageEvent]:
    """Yield every event that is newer than the response `start`, and keep waiting for more.

    If another watch takes over, yield all its events, from the oldest. `tell` is called with a line
    when that happens, and when the watch stops or resumes answering, or has lost events.
    """
    number = start.last
    numbering = start.numbering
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
        is_away = False
        if page.numbering != numbering:
            tell("another `hubex watch` has taken over: reading its events from the start")
            numbering = page.numbering
            number = page.oldest - 1
            continue
        if page.events and page.oldest > number + 1:
            tell("`hubex watch` has lost some events: they are in the log only")
        number = page.last
        yield from (each.event for each in page.events)
