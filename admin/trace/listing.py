"""Lists the newest messages that pass all filters of a search.

A source filters events, but only all its events tell a message's state and vhost. So the list reads
page after page, and only what passes counts towards its limit. A list that stops early says up to
which time it has left events unread.
"""

import time
from collections.abc import Callable, Collection, Iterable, Iterator
from typing import Any, Final

from msgspec import Struct
from msgspec.structs import replace

from admin.trace.nameless import ENDS_OF_PARKING, histories
from admin.trace.period import DAY_SECONDS
from admin.trace.sources import PAGE_EVENTS, EventSource, Page
from admin.trace.story import TracedMessage
from router.conversions.context import own_id
from router.names import ABOUT_ANOTHER, NO_REFERENCE
from router.observe.events import Action, MessageEvent
from watch.api import IDS_MAX, OVERDUE, WAITING, Query
from watch.state import STATE_AFTER, State, Status, statuses

OVER_QUOTA: Final = "over_quota"
"""The state of a search for the messages that the quota has refused, other than answers."""
UNREAD_ANSWERS: Final = "unread_answers"
"""The state of a search for the acknowledgements and error reports that the quota has refused."""
REJECTED: Final = "rejected"
"""The state of a search for the messages that were rejected in their inbox."""
READING_SECONDS: Final = 10.0
"""A search asks for no further page after this time."""
_BY_STATE: Final[dict[str, list[dict[str, Any]]]] = {
    **{
        state: [{"outcome": action} for action in STATE_AFTER if STATE_AFTER[action] is state]
        for state in STATE_AFTER.values()
    },
    State.EXPIRED: [{"outcome": Action.EXPIRED}, {"outcome": Action.REFUSED}],
    State.ACKNOWLEDGED: [{"outcome": Action.FORWARDED}],
    Action.UNREPORTED: [{"outcome": Action.UNREPORTED}],
    **{state: [{"outcome": Action.REFUSED}] for state in (OVER_QUOTA, UNREAD_ANSWERS, REJECTED)},
    **{state: [{"state": str(state)}] for state in (OVERDUE, WAITING, State.FAILED)},
}
"""For each state, the query filters with which the watch finds messages that may be in it."""

Find = Callable[[Collection[str]], list[MessageEvent]]
Describe = Callable[[Status], TracedMessage]
Key = tuple[str, str, str]


class MessageListing(Struct):
    """The messages of a list, oldest first. If it is cut, others may lie up to `unread_until`."""

    messages: list[TracedMessage] = []
    unread_until: float | None = None


def list_messages(
    source: EventSource, query: Query, state: str, describe: Describe
) -> MessageListing:
    """Return the newest messages that pass the query's filters and are in `state`."""

    def passes(message: TracedMessage) -> bool:
        # A report stays missed, whatever has happened since.
        is_in_state = state == Action.UNREPORTED or has_state(message, state)
        return is_in_state and is_on_vhost(message, query.vhost)

    reading = _Reading(source, describe, passes)
    ends = [reading.read(each) for each in _queries(query, state)]
    messages = [*reversed(reading.messages.values()), *reading.nameless_messages()]
    messages.sort(key=lambda message: message.stages[0].at)
    return MessageListing(messages, max((end for end in ends if end is not None), default=None))


def has_state(message: TracedMessage, state: str) -> bool:
    """Return whether a message's events allow a `state` of a search.

    Only the watch knows which of the delivered messages are `OVERDUE` or `WAITING`.
    """
    if state == Action.UNREPORTED:
        return bool(message.unreported)
    if state in (OVER_QUOTA, UNREAD_ANSWERS):
        is_answer = message.kind in ABOUT_ANOTHER
        return message.was_over_quota and is_answer == (state == UNREAD_ANSWERS)
    if state in (OVERDUE, WAITING):
        return message.outcome is State.DELIVERED and not message.about
    return state in ("", REJECTED if message.was_rejected else message.outcome)


def is_on_vhost(message: TracedMessage, vhosts: Collection[str]) -> bool:
    """Return whether the recipient's inbox is on one of `vhosts`, or whether none is given.

    A message that reached no inbox is on its sender's vhost.
    """
    return not vhosts or (message.inbox_vhost or message.vhost) in vhosts


def pages_until(ends_at: float, source: EventSource, query: Query) -> Iterator[Page]:
    """Yield a query's first page, and the others until `time.perf_counter` is at `ends_at`."""
    for page in source.pages(query):
        yield page
        if time.perf_counter() > ends_at:
            return


def with_answers(find: Find, events: Iterable[MessageEvent]) -> list[MessageEvent]:
    """Return all events of the messages of `events`, and those of their answers."""
    ids = {event.distribution_id for event in events} - {""}
    return find({*ids, *map(own_id, ids)}) if ids else []


def key_of(event: MessageEvent) -> Key:
    """Return what tells an event's message from others that have the same id."""
    return event.distribution_id, event.client, event.recipient


def _queries(query: Query, state: str) -> list[Query]:
    """Return the queries that together find an event of each message of the list."""
    queries = [replace(query, **filters) for filters in _BY_STATE.get(state, [{}])]
    if state == State.FAILED and not 0 < query.since <= DAY_SECONDS:
        # The watch has a list of the last day's failures only.
        queries.append(
            replace(query, outcome=Action.FORWARDED, until=max(query.until, DAY_SECONDS))
        )
    # Other events, such as a notice, may not name the vhost of their message's inbox.
    return [
        each if each.outcome in ("", Action.FORWARDED) else replace(each, vhost=[])
        for each in queries
    ]


class _Reading:
    """Collects the messages that pass, from the pages of some queries."""

    def __init__(
        self, source: EventSource, describe: Describe, passes: Callable[[TracedMessage], bool]
    ) -> None:
        self._source = source
        self._describe = describe
        self._passes = passes
        self._ends_at = time.perf_counter() + READING_SECONDS
        self._nameless: list[MessageEvent] = []
        self.messages: dict[Key, TracedMessage] = {}

    def read(self, query: Query) -> float | None:
        """Read until the query's limit is reached. Return up to when events are unread, if any."""
        room = query.most
        unread_until = None
        for page in pages_until(self._ends_at, self._source, query):
            events, unread_until = page
            passing = self._passing(events)
            for place, event in enumerate(events):
                found = passing.get(key_of(event), [])
                is_nameless = not event.distribution_id and bool(event.outcome)
                if not (found or is_nameless):
                    continue
                if room <= 0 and not query.state:
                    return max(each.at for each in events[place:]).timestamp()
                if is_nameless:
                    self._nameless.append(event)
                self.messages.update(found)
                room -= bool(found) or self._passes(self._describe(statuses([event])[0]))
            # The watch limits a query by state to a number of messages, and not of events.
            is_full = len(self.messages) >= IDS_MAX if query.state else room <= 0
            if is_full:
                break
        return unread_until

    def _passing(self, events: list[MessageEvent]) -> dict[Key, list[tuple[Key, TracedMessage]]]:
        """Return the messages of these events that pass, under the key of each of their events."""
        keys = set(map(key_of, events))
        passing: dict[Key, list[tuple[Key, TracedMessage]]] = {}
        # Ask again by id, because the filters miss the answers, whose sender and recipient are
        # swapped. That also brings the messages of other parties that have the same id.
        for status in statuses(with_answers(self._source.find, events)):
            own = keys.intersection(map(key_of, status.events))
            if own and status.subject.distribution_id:
                message = self._describe(status)
                for key in own if self._passes(message) else ():
                    passing.setdefault(key, []).append((key_of(status.subject), message))
        return passing

    def nameless_messages(self) -> list[TracedMessage]:
        """Return the messages that pass and have no id, because the hub could not read them."""
        nameless = self._nameless
        endings: list[MessageEvent] = []
        if parked := [each.at.timestamp() for each in nameless if each.action == Action.PARKED]:
            since = max(0.0, time.time() - min(parked)) + DAY_SECONDS
            for action in ENDS_OF_PARKING:
                query = Query(outcome=action, since=since, most=PAGE_EVENTS)
                for events, _ in pages_until(self._ends_at, self._source, query):
                    endings += [
                        each for each in events if each.distribution_id in ("", NO_REFERENCE)
                    ]
            nameless = [event for event in nameless if event not in endings]
        messages = (self._describe(statuses(each)[0]) for each in histories(nameless, endings))
        return list(filter(self._passes, messages))
