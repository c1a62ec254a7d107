"""Puts together the events of messages in which the hub could not find an id. No I/O."""

from collections import defaultdict, deque
from collections.abc import Iterable
from typing import Final

from msgspec.structs import replace

from router.names import NO_REFERENCE
from router.observe.events import Action, MessageEvent

ENDS_OF_PARKING: Final = (Action.DROPPED, Action.REPLAYED, Action.EXPIRED)


def histories(
    outcomes: Iterable[MessageEvent], endings: Iterable[MessageEvent]
) -> list[list[MessageEvent]]:
    """Return the events of each message: its outcome, and the end of its parking if that has come.

    An ending belongs to the oldest message of its client and size that is still parked.
    """
    found = []
    parked = defaultdict[tuple[str, str, int], deque[list[MessageEvent]]](deque)
    nameless_endings = [each for each in endings if each.distribution_id in ("", NO_REFERENCE)]
    steps = [(each, False) for each in outcomes] + [(each, True) for each in nameless_endings]
    for event, is_ending in sorted(steps, key=lambda step: step[0].at):
        alike = parked[event.vhost, event.client, event.body_bytes]
        if not is_ending:
            found.append([event])
            if event.action == Action.PARKED:
                alike.append(found[-1])
        elif alike:
            alike.popleft().append(replace(event, distribution_id=""))
    return found
