"""Finds messages for `hubex trace` and the operators' page, by id or by parties, state and time."""

import time
from collections.abc import Callable
from contextlib import suppress
from math import inf
from pathlib import Path
from typing import Any, Final, TypeVar

from msgspec.structs import replace

from admin.trace.files import LocalLogs
from admin.trace.story import TracedMessage, describe_messages, find_related_events
from admin.trace.stretches import Search, search_in_stretches
from router.conversions.context import own_id
from router.observe.events import Action, MessageEvent
from router.observe.sink import STDOUT_TARGET
from router.settings.config import Config
from watch.api import (
    IDS_MAX,
    OVERDUE,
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
RESTARTS: Final = 2
"""How often a search starts again because another watch has taken over the address."""
_BY_STATE: Final[dict[str, dict[str, Any]]] = {
    **{state: {"outcome": action} for action, state in STATE_AFTER.items()},
    State.ACKNOWLEDGED: {"outcome": Action.FORWARDED},
    Action.UNREPORTED: {"outcome": Action.UNREPORTED},
    **{state: {"state": str(state)} for state in (OVERDUE, State.FAILED)},
}
"""For each state, the query filter with which the watch finds messages that may be in it."""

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

    `state` is a `State`, `OVERDUE`, "unreported" for messages whose error report could not be
    delivered and was only logged, or "" for any state. A search by party or use case reads no
    further back after `patience_seconds`. Raises EventsError.
    """
    query = replace(query, **_BY_STATE.get(state, {}))
    deadline = time.monotonic() + patience_seconds

    def search(watch: WatchClient, is_restart: bool) -> tuple[list[TracedMessage], str]:
        # The watch that has taken over may still be filling its file.
        is_behind = is_restart and not watch.summary().hears
        messages, cut = _list_messages(watch, query, state, deadline - time.monotonic())
        return messages, MAY_BE_MISSING if is_behind else cut

    return _on_one_watch(settings, search)


def _on_one_watch(settings: Config, search: Callable[[WatchClient, bool], _T]) -> _T:
    """Run a search, and start it again if another watch answers halfway. Raises EventsError.

    The second argument of `search` says whether it has been started again.
    """
    for restarts in range(RESTARTS):
        with suppress(WatchChanged):
            return search(SameWatchClient(settings.watch), restarts > 0)
    return search(SameWatchClient(settings.watch), True)


def _list_messages(
    watch: WatchClient, query: Query, state: str, patience_seconds: float
) -> tuple[list[TracedMessage], str]:
    """Return the result of `by_filters` from one watch."""
    events, covered_seconds = _search(watch, query, patience_seconds)
    ids = {event.distribution_id for event in events} - {""}
    # Ask again by id, because the filters miss the answers, whose sender and recipient are swapped.
    # A message that the hub could not read may have no id.
    found = describe_messages(watch.find({*ids, *map(own_id, ids)}))
    nameless = [
        describe_messages([event])[0]
        for event in events
        if not event.distribution_id and event.outcome
    ]
    wanted = {OVERDUE: State.DELIVERED, Action.UNREPORTED: ""}.get(state, state)
    messages = [message for message in found if message.distribution_id in ids] + nameless
    messages = [message for message in messages if wanted in ("", message.outcome)]
    if query.state:
        messages = [message for message in messages if not message.about]
        is_cut = len({event.distribution_id for event in events if not event.references}) >= IDS_MAX
    else:
        is_cut = len(events) == query.most
    cut = f"these are the last {len(events)} events only: ask for a shorter time" if is_cut else ""
    if covered_seconds is not None:
        hours, minutes = divmod(int(covered_seconds // 60), 60)
        cut = (
            f"the search ran out of time, and covers only the last {hours} h {minutes} min "
            "of the period: search again with an earlier end"
        )
    return sorted(messages, key=lambda message: message.stages[0].at), cut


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
