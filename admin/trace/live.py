"""`hubex trace --follow`: show what is known of a message, then each new event that `hubex watch`
has of it."""

import time
from collections.abc import Callable, Iterator
from typing import Final

from admin.trace.story import logged_forms
from router.observe.events import MessageEvent
from watch.api import EventsError, WatchClient

RETRY_SECONDS: Final = 1.0


class Following:
    """Selects the new events of the followed messages and of their answers. Pure."""

    def __init__(self, identifier: str, history: list[MessageEvent]) -> None:
        self._ids = (logged_forms(identifier) | {event.distribution_id for event in history}) - {""}
        self._history = history

    def accept(self, event: MessageEvent) -> bool:
        """Return whether to show an event. If so, its message is followed from now on."""
        if self._ids.isdisjoint(event.ids) or event in self._history:
            return False
        self._ids |= {event.distribution_id} - {""}
        return True


def events_after(
    watch: WatchClient, number: int, tell: Callable[[str], None]
) -> Iterator[MessageEvent]:
    """Yield the events after a number, without end. `tell` gets a line when the watch goes away or
    comes back."""
    is_away = False
    while True:
        try:
            found = watch.following(number, 0.0) if is_away else watch.following(number)
        except EventsError as error:
            if not is_away:
                tell(f"{error}: trying again")
            is_away = True
            time.sleep(RETRY_SECONDS)
            continue
        if is_away:
            tell("`hubex watch` answers again")
        if found.events and found.oldest > number + 1:
            tell("`hubex watch` has lost some events: they are in the log only")
        is_away = False
        number = found.last
        yield from (each.event for each in found.events)
