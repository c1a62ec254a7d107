"""Finds messages for `hubex trace` and the operators' page, by id or by parties, state and time.

Each answer says which period it has read. It claims that a message has no acknowledgement only if
its source would know of one.
"""

import time
from collections.abc import Callable, Collection, Sequence
from contextlib import suppress
from math import inf
from pathlib import Path
from typing import Any, Final

import msgspec
from msgspec import Struct
from msgspec.structs import replace

from admin.trace.files import ALWAYS
from admin.trace.nameless import ENDS_OF_PARKING, histories
from admin.trace.period import DAY_SECONDS, Searched, gap_texts
from admin.trace.sources import LogSource, Source, WatchSource
from admin.trace.story import (
    IN_INBOX_BY_GAP,
    IN_INBOX_BY_LOG,
    TracedMessage,
    describe,
    find_related_events,
    logged_forms,
    with_unknown_answer,
)
from router.conversions.context import own_id
from router.names import ABOUT_ANOTHER
from router.observe.events import Action, MessageEvent
from router.observe.sink import STDOUT_TARGET
from router.settings.config import Config
from watch.api import IDS_MAX, OVERDUE, WAITING, Coverage, EventsError, Query, WatchChanged
from watch.state import STATE_AFTER, State, Status, statuses
from watch.traces.filters import period_of

MOST_EVENTS: Final = 5000
"""The maximum number of events that a search by parties returns. Most messages have one event."""
NOT_IN_WATCH: Final = "some of these events are in its log, and not in `hubex watch`"
FILTERED_OUT: Final = "messages with this id that the filters hide: {}"
TOO_MANY: Final = "there are more events than one answer holds: the oldest are missing"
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

_ANY_PARTY: Final = Query()
_Find = Callable[[Collection[str]], list[MessageEvent]]


class Traces(Struct):
    """The answer of a search: its messages, oldest first, and what it has read.

    `warnings` say why it may be incomplete. Only a search by id has `events`.
    """

    messages: list[TracedMessage] = []
    searched: list[Searched] = []
    warnings: list[str] = []
    is_cut: bool = False
    events: list[MessageEvent] = []


def by_filters(
    settings: Config, query: Query, state: str = "", logs: Sequence[Path] = ()
) -> Traces:
    """Return the messages that match the query, from `logs` or else from the watch.

    `state` is a `State`, `OVERDUE`, `WAITING`, `OVER_QUOTA`, `UNREAD_ANSWERS`, "unreported" for
    messages whose error report could not be delivered and was only logged, or "" for any state.
    Raises EventsError.
    """
    if logs:
        damages: list[str] = []
        traces = _list(LogSource(logs, damages.append), query, state, _describe_from_log)
        traces.warnings += damages
        return traces

    def search(watch: WatchSource) -> Traces:
        traces = _list(watch, query, state, lambda each: _describe(each, watch.coverage))
        (searched,) = traces.searched
        traces.warnings += _warnings(watch, searched.wanted_since, searched.wanted_until)
        return traces

    return _on_one_watch(settings, search)


def _list(
    source: Source, query: Query, state: str, describe_one: Callable[[Status], TracedMessage]
) -> Traces:
    since, until = period_of(query, time.time())
    traces = Traces()
    events: list[MessageEvent] = []
    for filters in _BY_STATE.get(state, [{}]):
        own_query = replace(query, **filters)
        found = source.newest(own_query)
        events += found
        if _is_cut(own_query, found):
            since = max(since, min(event.at for event in found).timestamp())
            traces.is_cut = True
            traces.warnings = [
                f"these are the last {len(found)} events only: ask for a shorter time"
            ]
    messages = [describe_one(status) for status in _statuses_of(source, events)]
    if state != Action.UNREPORTED:  # a report stays missed, whatever has happened since
        messages = [message for message in messages if has_state(message, state)]
    traces.messages = sorted(messages, key=lambda message: message.stages[0].at)
    traces.searched = source.searched(since, until)
    return traces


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


def _on_one_watch[T](settings: Config, search: Callable[[WatchSource], T]) -> T:
    """Run a search, and start it again if another watch answers halfway. Raises EventsError."""
    for _ in range(RESTARTS):
        with suppress(WatchChanged):
            return search(WatchSource(settings.watch))
    return search(WatchSource(settings.watch))


def _statuses_of(source: Source, events: list[MessageEvent]) -> list[Status]:
    """Return all that is known of each message that these events belong to."""
    keys = {_key(event) for event in events}
    # Ask again by id, because the filters miss the answers, whose sender and recipient are swapped.
    # That also brings the messages of other parties that have the same id.
    found = [
        status
        for status in statuses(_with_answers(source.find, events))
        if status.subject.distribution_id and not keys.isdisjoint(map(_key, status.events))
    ]
    # A message that the hub could not read may have no id. Two logs may be copies of each other.
    lines = {msgspec.json.encode(each): each for each in events if not each.distribution_id}
    nameless = [event for event in lines.values() if event.outcome]
    endings: list[MessageEvent] = []
    if any(event.action == Action.PARKED for event in nameless):
        for action in ENDS_OF_PARKING:
            endings += source.newest(Query(outcome=action))
        nameless = [event for event in nameless if event not in endings]
    return found + [statuses(each)[0] for each in histories(nameless, endings)]


def _with_answers(find: _Find, events: list[MessageEvent]) -> list[MessageEvent]:
    ids = {event.distribution_id for event in events} - {""}
    return find({*ids, *map(own_id, ids)}) if ids else []


def _key(event: MessageEvent) -> tuple[str, str, str]:
    return event.distribution_id, event.client, event.recipient


def _is_cut(query: Query, events: list[MessageEvent]) -> bool:
    if query.state:
        return len({_key(event) for event in events if not event.references}) >= IDS_MAX
    return len(events) == query.most


def _warnings(watch: WatchSource, since: float, until: float) -> list[str]:
    """Return why the watch's answers about a period may be incomplete."""
    return [
        *([] if watch.coverage.is_up_to_date else [MAY_BE_MISSING]),
        *([TOO_MANY] if watch.was_cut else []),
        *gap_texts(watch.coverage.gaps, since, until),
    ]


def _describe_from_log(status: Status) -> TracedMessage:
    """Describe a message from a log. Another machine may have routed its answer."""
    return with_unknown_answer(describe(status), IN_INBOX_BY_LOG)


def _describe(status: Status, coverage: Coverage) -> TracedMessage:
    """Describe a message from the watch. Its answer may have come in a gap of the next day."""
    subject = status.subject
    at = status.events[0].at.timestamp()
    may_lack_answer = any(
        gap.client in ("", subject.sender, subject.client, subject.recipient)
        or subject.queue.startswith(f"{gap.client}.")
        for gap in coverage.gaps
        if at <= gap.until and gap.since <= at + DAY_SECONDS
    )
    message = describe(status)
    # The watch decides by itself that a message is lost, and it does so because of a gap.
    if may_lack_answer and status.state is State.DELIVERED:
        return with_unknown_answer(message, IN_INBOX_BY_GAP)
    return message


# ---- by id ---------------------------------------------------------------------------------------


def by_id(
    settings: Config,
    identifier: str,
    logs: Sequence[Path] = (),
    within: Query = _ANY_PARTY,
    may_read_log: bool = True,
) -> Traces:
    """Return the messages with this id and their answers. Raises EventsError.

    With a sender or recipient in `within`, the id must be one of theirs, and may be the end of a
    case's id. The source is `logs`, or else the watch, and this machine's log for what it lacks.
    """
    if logs:
        return _from_logs(logs, identifier, within)
    target = settings.log.target
    has_log = may_read_log and target != STDOUT_TARGET and Path(target).exists()

    def search(watch: WatchSource) -> Traces:
        traces = Traces(events=_related(watch, watch.find, identifier, within))
        known = {event.distribution_id for event in traces.events}
        days = settings.watch.trace_days
        periods = _left_to_the_log(traces.events, identifier, watch.coverage, days)
        if has_log and periods:
            log = LogSource([Path(target)], traces.warnings.append, periods)

            def find_in_both(ids: Collection[str]) -> list[MessageEvent]:
                return log.find(ids) + watch.find(ids)

            try:
                traces.events += _related(log, find_in_both, identifier, within)
            except WatchChanged:
                raise
            except EventsError as error:  # the watch's answer is still worth showing
                traces.warnings.append(str(error))
            else:
                traces.searched = log.searched(-inf, inf)
        traces.messages = [
            _describe(each, watch.coverage)
            if each.subject.distribution_id in known
            else _describe_from_log(each)
            for each in statuses(traces.events)
        ]
        if not known.issuperset(event.distribution_id for event in traces.events):
            traces.warnings.append(f"this machine only: {NOT_IN_WATCH}")
        traces.searched[:0] = watch.searched(-inf, inf)
        traces.warnings += _warnings(watch, *_around(traces.events))
        return traces

    try:
        return _on_one_watch(settings, search)
    except EventsError as error:
        if not has_log:
            where = "goes to standard output" if target == STDOUT_TARGET else f"is not at {target}"
            raise EventsError(f"{error}, and the log {where}: use --log FILE") from None
        traces = _from_logs([Path(target)], identifier, within)
        traces.warnings.insert(0, f"this machine only: {error}")
        return traces


def during(traces: Traces, query: Query) -> Traces:
    """Return the part of an answer by id that lies in the query's period."""
    since, until = period_of(query, time.time())
    messages = [
        message
        for message in traces.messages
        if any(since <= stage.at.timestamp() <= until for stage in message.stages)
    ]
    hidden = len(traces.messages) - len(messages)
    return replace(
        traces,
        messages=messages,
        searched=[
            replace(each, wanted_since=since, wanted_until=until) for each in traces.searched
        ],
        warnings=traces.warnings + ([FILTERED_OUT.format(hidden)] if hidden else []),
    )


def _from_logs(logs: Sequence[Path], identifier: str, within: Query) -> Traces:
    traces = Traces()
    source = LogSource(logs, traces.warnings.append)
    traces.events = _related(source, source.find, identifier, within)
    traces.messages = [_describe_from_log(each) for each in statuses(traces.events)]
    traces.searched = source.searched(-inf, inf)
    return traces


def _related(source: Source, find: _Find, identifier: str, within: Query) -> list[MessageEvent]:
    if not (within.sender or within.recipient):
        return find_related_events(find, identifier)
    forms = logged_forms(identifier)
    query = Query(sender=within.sender, recipient=within.recipient, most=MOST_EVENTS)
    found = [each for form in forms for each in source.newest(replace(query, ending=form))]
    events = []
    if cases := {event.case_id for event in found if forms.isdisjoint(event.ids)}:
        events += _with_answers(find, find(cases))
    if any(not forms.isdisjoint(event.ids) for event in found):
        events += find_related_events(find, identifier)
    return events


def _left_to_the_log(
    events: list[MessageEvent], identifier: str, coverage: Coverage, days: int
) -> Sequence[tuple[float, float]]:
    """Return the periods in which a log may have more than the watch's `events` of an id."""
    # A killed worker may have written an event to the log without sending it to the watch
    # (docs/reference/logs.md#events).
    if not events or any(status.state is State.SENT for status in statuses(events)):
        return ALWAYS
    since, until = _around(events)
    periods = [
        (gap.since, gap.until) for gap in coverage.gaps if gap.until >= since and gap.since <= until
    ]
    is_case = logged_forms(identifier).isdisjoint(event.distribution_id for event in events)
    has_all_days = coverage.until - coverage.since >= (days - 1) * DAY_SECONDS > 0
    if is_case and (since < coverage.since or not has_all_days):
        periods.append((-inf, coverage.since))
    return periods


def _around(events: list[MessageEvent]) -> tuple[float, float]:
    """Return the period of some events with a day on each side, or all time if there are none."""
    times = [event.at.timestamp() for event in events]
    return min(times, default=-inf) - DAY_SECONDS, max(times, default=inf) + DAY_SECONDS
