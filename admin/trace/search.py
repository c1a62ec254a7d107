"""Finds messages for `hubex trace` and the operators' page, by id or by parties, state and time."""

import time
from collections.abc import Callable
from contextlib import suppress
from math import inf
from pathlib import Path
from typing import Any, Final, TypeVar

from msgspec.structs import replace

from admin.trace.files import LocalLogs
from admin.trace.nameless import ENDS_OF_PARKING, histories
from admin.trace.story import TracedMessage, describe, describe_messages, find_related_events
from admin.trace.stretches import Search, search_in_stretches
from router.conversions.context import own_id
from router.names import ABOUT_ANOTHER
from router.observe.events import Action, MessageEvent
from router.observe.sink import STDOUT_TARGET
from router.settings.config import Config
from watch.api import (
    IDS_MAX,
    OVERDUE,
    WAITING,
    EventsError,
    Query,
    SameWatchClient,
    WatchChanged,
    WatchClient,
)
from watch.state import STATE_AFTER, State, statuses

MOST_EVENTS: Final = 5000
"""The maximum number of events that a search by parties returns. Most messages have one event."""
NOT_IN_WATCH: Final = "`hubex watch` has no event of it, and keeps none for more than 24 hours"
NOT_HEARING: Final = "`hubex watch` runs, but is not up to date"
MAY_BE_MISSING: Final = f"{NOT_HEARING}: the last events may be missing"
OVER_QUOTA: Final = "over_quota"
"""The state of a search for the messages that the quota has refused, other than answers."""
UNREAD_ANSWERS: Final = "unread_answers"
"""The state of a search for the acknowledgements and error reports that the quota has refused."""
RESTARTS: Final = 2
"""How often a search starts again because another watch has taken over the address."""
_BY_STATE: Final[dict[str, list[dict[str, Any]]]] = {
    **{
        state: [{"outcome": action} for action in STATE_AFTER if STATE_AFTER[action] is state]
        for state in STATE_AFTER.values()
    },
    State.EXPIRED: [{"outcome": Action.EXPIRED}, {"outcome": Action.REFUSED}],
    State.ACKNOWLEDGED: [{"outcome": Action.FORWARDED}],
    Action.UNREPORTED: [{"outcome": Action.UNREPORTED}],
    **{state: [{"outcome": Action.REFUSED}] for state in (OVER_QUOTA, UNREAD_ANSWERS)},
    **{state: [{"state": str(state)}] for state in (OVERDUE, WAITING, State.FAILED)},
}
"""For each state, the query filters with which the watch finds messages that may be in it."""

_T = TypeVar("_T")


def by_id(
    settings: Config, identifier: str, tell: Callable[[str], None], log: Path | None = None
) -> list[TracedMessage]:
    """Return the messages with this id and their answers, oldest first. Raises EventsError."""
    return describe_messages(find_events(settings, identifier, tell, log))


def by_filters(
    settings: Config, query: Query, state: str = "", patience_seconds: float = inf
) -> tuple[list[TracedMessage], str]:
    """Return the messages that match the query, oldest first, and a warning if the list was cut.

    `state` is a `State`, `OVERDUE`, `WAITING`, `OVER_QUOTA`, `UNREAD_ANSWERS`, "unreported" for
    messages whose error report could not be delivered and was only logged, or "" for any state. A
    search by party or use case reads no further back after `patience_seconds`. Raises EventsError.
    """
    queries = [replace(query, **filters) for filters in _BY_STATE.get(state, [{}])]
    deadline = time.monotonic() + patience_seconds

    def search(watch: WatchClient, is_restart: bool) -> tuple[list[TracedMessage], str]:
        # The watch that has taken over may still be filling its file.
        is_behind = is_restart and not watch.summary().hears
        events: list[MessageEvent] = []
        cut = ""
        for each in queries:
            found = _search(watch, each, deadline - time.monotonic())
            events += found.events
            cut = cut or _why_cut(each, found)
        messages = _messages_of(watch, events)
        if state != Action.UNREPORTED:  # a report stays missed, whatever has happened since
            messages = [message for message in messages if has_state(message, state)]
        messages.sort(key=lambda message: message.stages[0].at)
        return messages, MAY_BE_MISSING if is_behind else cut

    return _on_one_watch(settings, search)


def has_state(message: TracedMessage, state: str) -> bool:
    """Return whether a message's events allow a `state` of `by_filters`.

    Only the watch knows which of the delivered messages are `OVERDUE` or `WAITING`.
    """
    if state == Action.UNREPORTED:
        return bool(message.unreported)
    if state in (OVER_QUOTA, UNREAD_ANSWERS):
        is_answer = message.kind in ABOUT_ANOTHER
        return message.was_over_quota and is_answer == (state == UNREAD_ANSWERS)
    if state in (OVERDUE, WAITING):
        return message.outcome is State.DELIVERED and not message.about
    return state in ("", message.outcome)


def _on_one_watch(settings: Config, search: Callable[[WatchClient, bool], _T]) -> _T:
    """Run a search, and start it again if another watch answers halfway. Raises EventsError.

    The second argument of `search` says whether it has been started again.
    """
    for restarts in range(RESTARTS):
        with suppress(WatchChanged):
            return search(SameWatchClient(settings.watch), restarts > 0)
    return search(SameWatchClient(settings.watch), True)


def _messages_of(watch: WatchClient, events: list[MessageEvent]) -> list[TracedMessage]:
    """Describe the messages that these events belong to, with all that is known of each."""
    keys = {_key(event) for event in events}
    ids = {event.distribution_id for event in events} - {""}
    # Ask again by id, because the filters miss the answers, whose sender and recipient are swapped.
    # That also brings the messages of other parties that have the same id.
    found = [
        describe(status)
        for status in statuses(watch.find({*ids, *map(own_id, ids)}))
        if status.subject.distribution_id and not keys.isdisjoint(map(_key, status.events))
    ]
    # A message that the hub could not read may have no id.
    nameless = [event for event in events if not event.distribution_id and event.outcome]
    endings: list[MessageEvent] = []
    if any(event.action == Action.PARKED for event in nameless):
        for action in ENDS_OF_PARKING:
            endings += (each.event for each in watch.events(Query(outcome=action)).events)
        nameless = [event for event in nameless if event not in endings]
    return found + [describe_messages(each)[0] for each in histories(nameless, endings)]


def _key(event: MessageEvent) -> tuple[str, str, str]:
    return event.distribution_id, event.client, event.recipient


def _why_cut(query: Query, found: Search) -> str:
    """Return a warning if the query has more events than were found, or else ""."""
    events = found.events
    if found.covered_seconds is not None:
        hours, minutes = divmod(int(found.covered_seconds // 60), 60)
        return (
            f"the search ran out of time, and covers only the last {hours} h {minutes} min "
            "of the period: search again with an earlier end"
        )
    if query.state:
        is_cut = len({_key(event) for event in events if not event.references}) >= IDS_MAX
    else:
        is_cut = len(events) == query.most
    return f"these are the last {len(events)} events only: ask for a shorter time" if is_cut else ""


def _search(watch: WatchClient, query: Query, patience_seconds: float) -> Search:
    """Ask the watch in stretches if it might have to read every event of the query's period."""
    has_unindexed_filter = any((query.sender, query.recipient, query.client, query.use_case))
    if has_unindexed_filter and not query.state:
        return search_in_stretches(watch, query, patience_seconds)
    return Search([each.event for each in watch.events(query).events])


def find_events(
    settings: Config, identifier: str, tell: Callable[[str], None], log: Path | None = None
) -> list[MessageEvent]:
    """Return the events related to an id, from the best available source.

    The source is `log` if it is given, else the watch, else this machine's log. The log is also
    searched if the watch has no event of the id, or no outcome for one of its messages. `tell` is
    called with a warning whenever the answer may be incomplete. Raises EventsError if no source can
    be read.
    """
    if log is not None:
        return find_related_events(LocalLogs(log.absolute(), tell).find, identifier)
    target = settings.log.target

    def search(watch: WatchClient, _is_restart: bool) -> list[MessageEvent]:
        hears = watch.summary().hears
        events = find_related_events(watch.find, identifier)
        if not hears:
            tell(MAY_BE_MISSING)
        return events

    try:
        events = _on_one_watch(settings, search)
    except EventsError as error:
        if target == STDOUT_TARGET:
            raise EventsError(
                f"{error}, and the log goes to standard output: use --log FILE"
            ) from None
        tell(f"this machine only: {error}")
    else:
        has_log = target != STDOUT_TARGET and Path(target).exists()
        if has_log and any(status.state is State.SENT for status in statuses(events)):
            # A killed worker may have written an event to the log without sending it to the watch
            # (docs/reference/logs.md#events).
            return events + find_related_events(LocalLogs(Path(target), tell).find, identifier)
        if events:
            return events
        if not has_log:
            tell(NOT_IN_WATCH)
            return []
        tell(f"this machine only: {NOT_IN_WATCH}")
    return find_related_events(LocalLogs(Path(target), tell).find, identifier)
