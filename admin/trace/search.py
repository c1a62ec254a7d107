"""Finds messages for `hubex trace` and the operators' page, by id or by parties, state and time.

Each answer says which period it has read. It claims that a message has no acknowledgement only if
its source would know of one.
"""

import time
from collections.abc import Callable, Collection, Sequence
from contextlib import suppress
from math import ceil, inf
from pathlib import Path
from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from admin.trace.files import ALWAYS
from admin.trace.listing import (
    READING_SECONDS,
    Describe,
    Find,
    key_of,
    list_messages,
    pages_until,
    with_answers,
)
from admin.trace.period import DAY_SECONDS, Searched, gap_texts, time_text
from admin.trace.sources import EventSource, LogSource, WatchSource
from admin.trace.story import (
    TracedMessage,
    describe,
    find_related_events,
    logged_forms,
    with_unknown_answer,
)
from admin.trace.wording import MessageState, SearchNote
from router.conversions.context import own_id
from router.observe.events import MessageEvent
from router.observe.sink import STDOUT_TARGET
from router.phrases import Phrase, Plain, joined, phrase_of
from router.settings.config import Config
from watch.api import MOST_FOUND, Coverage, EventsError, Query, WatchChanged
from watch.asking import Unanswered
from watch.state import State, Status, statuses
from watch.traces.filters import period_of

MOST_EVENTS: Final = 5000
"""The maximum number of events that a search by parties returns. Most messages have one event."""
RESTARTS: Final = 2
"""How often a search starts again because another watch has taken over the address."""

_ANY_PARTY: Final = Query()


class Traces(Struct):
    """The answer of a search: its messages, oldest first, and what it has read.

    `warnings` say why it may be incomplete. Only a search by id has `events`, and counts the
    messages that its filters have `hidden`.
    """

    messages: list[TracedMessage] = []
    searched: list[Searched] = []
    warnings: list[Phrase] = []
    is_cut: bool = False
    events: list[MessageEvent] = []
    hidden: int = 0


def by_filters(
    settings: Config, query: Query, state: str = "", logs: Sequence[Path] = ()
) -> Traces:
    """Return the messages that match the query, from `logs` or else from the watch.

    `state` is a `State`, `OVERDUE`, `WAITING`, `OVER_QUOTA`, `UNREAD_ANSWERS`, `REJECTED`,
    "unreported" for messages whose error report could not be delivered and was only logged, or ""
    for any state. Raises EventsError.
    """
    if logs:
        damages: list[Phrase] = []
        traces = _list(LogSource(logs, damages.append), query, state, _describe_from_log)
        traces.warnings += damages
        return traces

    def search(watch: WatchSource) -> Traces:
        traces = _list(watch, query, state, lambda each: _describe(each, watch.coverage))
        (searched,) = traces.searched
        traces.warnings += _warnings(watch, searched.wanted_since, searched.wanted_until)
        return traces

    return _on_one_watch(settings, search)


def _list(source: EventSource, query: Query, state: str, describe_one: Describe) -> Traces:
    since, until = period_of(query, time.time())
    listed = list_messages(source, query, state, describe_one)
    traces = Traces(listed.messages)
    if listed.unread_until is not None and listed.unread_until >= since:
        since = min(listed.unread_until, until, time.time())
        traces.is_cut = True
        traces.warnings = [SearchNote.STOPPED(until=time_text(ceil(since)))]
    traces.searched = source.searched(since, until)
    return traces


def _on_one_watch[T](settings: Config, search: Callable[[WatchSource], T]) -> T:
    """Run a search, and start it again if another watch answers halfway. Raises EventsError."""
    for _ in range(RESTARTS):
        with suppress(WatchChanged):
            return search(WatchSource(settings.watch))
    return search(WatchSource(settings.watch))


def _warnings(watch: WatchSource, since: float, until: float) -> list[Phrase]:
    """Return why the watch's answers about a period may be incomplete."""
    warnings = []
    if not watch.coverage.is_up_to_date:
        warnings.append(joined(Plain.COLON, (Unanswered.NOT_HEARING(), SearchNote.LAST_MISSING())))
    if watch.was_cut:
        warnings.append(SearchNote.TOO_MANY())
    return [*warnings, *gap_texts(watch.coverage.gaps, since, until)]


def _describe_from_log(status: Status) -> TracedMessage:
    """Describe a message from a log. Another machine may have routed its answer."""
    return with_unknown_answer(describe(status), MessageState.IN_INBOX_BY_LOG)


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
        return with_unknown_answer(message, MessageState.IN_INBOX_BY_GAP)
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

    With a sender or recipient in `within`, only their messages are returned, with the answers to
    them. The id may then be the end of a case's id, and the sender says whose case that is. The
    source is `logs`, or else the watch, and this machine's log for what it lacks.
    """
    if logs:
        return _from_logs(logs, identifier, within)
    target = settings.log.target
    has_log = may_read_log and target != STDOUT_TARGET and Path(target).exists()

    def search(watch: WatchSource) -> Traces:
        traces = _related(watch, watch.find, identifier, within)
        known = {event.distribution_id for event in traces.events}
        days = settings.watch.trace_days
        periods = _left_to_the_log(traces.events, identifier, watch.coverage, days)
        if has_log and periods:
            log = LogSource([Path(target)], traces.warnings.append, periods)

            def find_in_both(ids: Collection[str]) -> list[MessageEvent]:
                return log.find(ids) + watch.find(ids)

            try:
                logged = _related(log, find_in_both, identifier, within)
            except WatchChanged:
                raise
            except EventsError as error:  # the watch's answer is still worth showing
                traces.warnings.append(phrase_of(error))
            else:
                traces.events += logged.events
                traces.hidden = max(traces.hidden, logged.hidden)
                traces.searched = log.searched(-inf, inf)
        traces.messages = [
            _describe(each, watch.coverage)
            if each.subject.distribution_id in known
            else _describe_from_log(each)
            for each in statuses(traces.events)
        ]
        if not known.issuperset(event.distribution_id for event in traces.events):
            traces.warnings.append(SearchNote.THIS_MACHINE(why=SearchNote.NOT_IN_WATCH()))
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
        traces.warnings.insert(0, SearchNote.THIS_MACHINE(why=phrase_of(error)))
        return traces


def during(traces: Traces, query: Query) -> Traces:
    """Return the part of an answer by id that lies in the query's period."""
    since, until = period_of(query, time.time())
    messages = [
        message
        for message in traces.messages
        if any(since <= stage.at.timestamp() <= until for stage in message.stages)
    ]
    hidden = traces.hidden + len(traces.messages) - len(messages)
    return replace(
        traces,
        messages=messages,
        searched=[
            replace(each, wanted_since=since, wanted_until=until) for each in traces.searched
        ],
        warnings=traces.warnings + ([SearchNote.FILTERED_OUT(count=hidden)] if hidden else []),
    )


def _from_logs(logs: Sequence[Path], identifier: str, within: Query) -> Traces:
    damages: list[Phrase] = []
    source = LogSource(logs, damages.append)
    traces = _related(source, source.find, identifier, within)
    traces.warnings += damages
    traces.messages = [_describe_from_log(each) for each in statuses(traces.events)]
    traces.searched = source.searched(-inf, inf)
    return traces


def _related(source: EventSource, find: Find, identifier: str, within: Query) -> Traces:
    """Return the events of the messages with an id, of their answers, and of what they answer."""
    if not (within.sender or within.recipient):
        return Traces(events=find_related_events(find, identifier))
    traces = Traces()
    ends_at = time.perf_counter() + READING_SECONDS

    def ending_with(endings: Collection[str], sender: str) -> list[MessageEvent]:
        found: list[MessageEvent] = []
        for ending in endings:
            query = Query(
                sender=sender, recipient=within.recipient, ending=ending, most=MOST_EVENTS
            )
            own: list[MessageEvent] = []
            for page in pages_until(ends_at, source, query):
                own += page.events
                if len(own) >= MOST_FOUND:
                    break
            if page.unread_until is not None:
                traces.warnings = [SearchNote.TOO_MANY()]
            found += own
        return found

    forms = logged_forms(identifier)
    found = ending_with(forms, within.sender)
    wanted = [event for event in found if not forms.isdisjoint(event.ids)]
    events = find_related_events(find, identifier) if wanted else []
    if cases := {event.case_id for event in found if forms.isdisjoint(event.ids)}:
        of_cases = find(cases)
        wanted += ending_with(cases, "") if within.recipient else of_cases
        events += with_answers(find, of_cases)
    traces.events = _with_their_answers(wanted, events)
    traces.hidden = len(statuses(events)) - len(statuses(traces.events))
    return traces


def _with_their_answers(
    wanted: list[MessageEvent], events: list[MessageEvent]
) -> list[MessageEvent]:
    """Return those of `events` that are about the messages of `wanted`, or about their answers."""
    answerers = {(own_id(event.distribution_id), event.recipient) for event in wanted}
    answers = [
        event
        for event in events
        if any(
            (answer.references, party) in answerers
            for answer in event.per_reference()
            for party in (answer.sender, answer.client)
        )
    ]
    keys = set(map(key_of, wanted + answers))
    # The event of a copy that the hub has not decoded names no recipient.
    keys |= {(identifier, client, "") for identifier, client, _ in keys}
    return [event for event in events if key_of(event) in keys]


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
