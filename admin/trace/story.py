"""Turns a message's events into text: the message's state, and what happened where and when.

This module does no I/O.
"""

import textwrap
from collections.abc import Callable, Collection, Iterable
from datetime import UTC, datetime, timedelta
from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from clientlib.display import printable
from clientlib.language import translate_cause
from router import names
from router.conversions.context import own_id
from router.core.protocol.message_ids import ERROR_STEP, redact
from router.core.protocol.overdue import Reason
from router.core.routing.delivery import UndeliverableReason
from router.observe.events import Action, MessageEvent
from watch.api import ClientStatus
from watch.state import State, Status

IN_INBOX: Final = "put into its inbox; no acknowledgement"
IN_INBOX_BY_LOG: Final = "put into its inbox; an answer may be in another machine's log"
IN_INBOX_BY_GAP: Final = "put into its inbox; an answer may be among the events that are missing"
CLIENT_STATUS_TEXTS: Final[dict[str, str]] = {
    Reason.SERVED: "is served",
    Reason.BLOCKED: "is blocked by an operator",
    Reason.NOT_CONNECTED: "is not connected",
    Reason.LINK_DOWN: "has its link down",
    Reason.NOT_READING: "is connected and does not read",
    Reason.NOT_ACKNOWLEDGING: "does not acknowledge",
    Reason.BUSY: "is working through a backlog",
    Reason.REJECTING: "rejects its cases",
    Reason.UNKNOWN: "cause unknown, the broker cannot be asked",
}
"""The English words for each client status that the watch reports."""
_WITH_CAUSE: Final = (State.REFUSED, State.PARKED, State.LOST)
UNDELIVERABLE_TEXTS: Final[dict[str, str]] = {
    UndeliverableReason.INBOX_FULL: "its info inbox was full",
    UndeliverableReason.READS_NO_REPORTS: "it reads no reports",
    UndeliverableReason.NO_INBOX: "its info inbox was missing",
    UndeliverableReason.INBOX_SILENT: "the broker did not store the report",
    UndeliverableReason.NOBODY: "nobody gets a report about such a message",
    UndeliverableReason.BUG: "the hub failed to make the report",
}
"""The English words for each reason why an error report could not be delivered."""


class Stage(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """One step in the history of a message.

    `replica` is the host and worker that handled the step. `duration_ms` is the time from the
    broker's delivery to the worker until the last publisher confirm.
    """

    at: datetime
    what: str
    queue: str = ""
    replica: str = ""
    duration_ms: float | None = None
    detail: str = ""


class TracedMessage(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """Everything that a trace shows about one message.

    `state` is the message's state in words, and `outcome` is the same for programs. In an
    acknowledgement or an error, `about` is the id of the message that it answers.
    """

    distribution_id: str
    state: str
    outcome: State
    cause: str = ""
    """Why the message was refused, or the text of a report that could not be delivered.

    The text is in French, then in English after " / ".
    """
    unreported: str = ""
    """Which client did not get the last error report about this message, and why."""
    was_over_quota: bool = False
    """Whether the quota has refused the message, even if a later copy was delivered."""
    vhost: str = ""
    inbox_vhost: str = ""
    """The vhost of the recipient's inbox, if it differs from `vhost`."""
    sender: str = ""
    client: str = ""
    """The client that published the message; set only if the hub could not read the sender."""
    recipient: str = ""
    kind: str = ""
    use_case: str = ""
    is_exercise: bool = False
    message_id: str = ""
    case_id: str = ""
    about: str = ""
    stages: list[Stage] = []


def logged_forms(identifier: str) -> set[str]:
    """Return the forms in which an id may appear in events: unchanged, and redacted.

    The hub redacts an id that looks like free text.
    """
    return {identifier, redact(identifier)}


def find_related_events(
    find: Callable[[Collection[str]], list[MessageEvent]], identifier: str
) -> list[MessageEvent]:
    """Return the events of the messages with this id, of their answers, and of what they answer."""
    asked = logged_forms(identifier)
    events = find(asked)
    ids = {event.distribution_id for event in events} - {""}
    # If the id is a distributionID, its answers were found too, because they reference it. Only a
    # message that it answers is still missing.
    if asked & ids:
        own = (event for event in events if event.distribution_id in asked)
        missing = {each.references for event in own for each in event.per_reference()} - {""}
    else:  # the id is a messageId or caseId, which answers and undecoded copies lack
        missing = {*ids}
    # An answer to one part of a converted message references the id of the whole message.
    missing |= {*map(own_id, ids)} - ids
    if not missing:
        return events
    return [*events, *(event for event in find(ids | missing) if event.ids.isdisjoint(asked))]


def describe(status: Status) -> TracedMessage:
    """Build the description of one message from its status, which has all its events."""
    subject = status.subject
    last = status.last
    since_last = (*status.events[status.events.index(last) :], status.answer or last)
    undeliverable = next((event for event in reversed(since_last) if event.unreported), None)
    # Look at the last event, not at the state: another copy of the message may be acknowledged.
    is_refused = last.action == Action.REFUSED and not last.dead_in
    has_cause = (
        undeliverable
        or is_refused
        or last.action == Action.FORWARDED
        or status.state in _WITH_CAUSE
    )
    # Its sender gets a refusal (500), but an operator looks for it among the expired messages.
    has_expired_in_inbox = (
        status.state is State.REFUSED and bool(last.dead_in) and last.reason == "expired"
    )
    return TracedMessage(
        distribution_id=subject.distribution_id,
        state=_state_text(status),
        outcome=State.EXPIRED if has_expired_in_inbox else status.state,
        cause=(undeliverable or last).cause if has_cause else "",
        unreported=_undeliverable_text(undeliverable) if undeliverable else "",
        was_over_quota=any(event.over_quota for event in status.events),
        vhost=subject.vhost,
        inbox_vhost=subject.inbox_vhost,
        sender=subject.sender,
        client="" if subject.sender else subject.client,
        recipient=subject.recipient,
        kind=subject.kind,
        use_case=subject.use_case,
        is_exercise=status.is_exercise,
        message_id=subject.message_id,
        case_id=subject.case_id,
        about=subject.references,
        stages=[stage_of(step) for event in status.events for step in event.steps()],
    )


def with_unknown_answer(message: TracedMessage, in_inbox: str) -> TracedMessage:
    """Take back the claim that no answer has come, for a source that would not know of one."""
    if message.state == IN_INBOX:
        return replace(message, state=in_inbox)
    return replace(message, state=message.state.removeprefix("no acknowledgement, and "))


def _state_text(status: Status) -> str:
    """Return the state of a message as a phrase for the operator."""
    last = status.last
    if status.answer is not None:
        other = (
            ", but another copy was refused"
            if last.action == Action.REFUSED and not last.dead_in
            else ""
        )
        return f"{_answered(status.answer)} ({status.answer.distribution_id}){other}"
    if status.state is State.LOST:
        notification = "was not told" if last.unreported else "was told to send it again (500)"
        return f"no acknowledgement, and the broker has lost data: its sender {notification}"
    if last.action in _BY_OPERATOR:
        return _BY_OPERATOR[last.action]
    if last.dead_in:
        notification = "was told (500)" if last.queue else "was not told"
        return f"not delivered: {last.reason} in {last.dead_in}, its sender {notification}"
    return {
        State.SENT: "in the router's hands",
        # An acknowledgement or an error is never acknowledged, so do not say that none has come.
        State.DELIVERED: "put into its inbox" if status.subject.references else IN_INBOX,
        State.REFUSED: f"refused {last.status_code} {last.reason}",
        State.RETRIED: f"waits for another try ({last.reason})",
        State.PARKED: f"parked ({last.reason})",
        State.DISCARDED: "only recorded, put into no inbox"
        if last.unreported
        else f"discarded ({last.reason})",
        State.EXPIRED: "expired while it was parked",
    }.get(
        status.state,
        "overdue, and nothing else is known" if last.action in _NOTICES else last.action,
    )


def _undeliverable_text(event: MessageEvent) -> str:
    """Say which client did not get the error report of this event, and why."""
    subjects = {Action.UNREPORTED: " that it is overdue", Action.FORWARDED: " what was left out"}
    what = subjects.get(event.action, "")
    code = f" ({event.status_code})" if event.status_code else ""
    return (
        f"{event.unreported_to} was not told{what}{code}: "
        f"{UNDELIVERABLE_TEXTS.get(event.unreported, event.unreported)}"
    )


def _answered(answer: MessageEvent) -> str:
    if answer.kind != "Ack":
        # An error does not prove that the message was received: a partner hub may have written it.
        return "answered with an error"
    if answer.ack_refused:
        return "delivered and refused by its recipient"
    return "delivered and " + (
        "failed at its recipient" if answer.ack_step == ERROR_STEP else "acknowledged"
    )


_FROM: Final = {
    names.DEAD_INBOX: "came back from its inbox",
    names.DEAD_SHARD: "came back from its dispatch queue",
    names.DEAD_PARKED: "came to the end of its parking",
    names.UNKNOWN_QUEUE: "received with a key of no client",
}
"""The words for a message's arrival from each queue other than a client's dispatch queue."""
_BY_OPERATOR: Final[dict[str, str]] = {
    Action.DROPPED: "dropped by an operator",
    Action.REPLAYED: "replayed by an operator",
}
_BECAME: Final = {
    "forwarded": "forwarded and confirmed",
    "refused": "refused, report confirmed",
    "retried": "to be tried again",
    "parked": "parked",
    "discarded": "discarded",
    "expired": "expired",
    "unreported": "overdue, sender not told",
    "noticed": "overdue, sender told",
    "lost": "broker lost data, sender told",
    **_BY_OPERATOR,
}
"""The words for each action."""
_BECAME_WITHOUT_REPORT: Final = {
    "lost": "broker lost data, sender not told",
    "discarded": "only recorded",
}
"""The words that replace those of `_BECAME` if the error report could not be delivered."""
_NOTICES: Final = (Action.NOTICED, Action.UNREPORTED)


def stage_of(event: MessageEvent) -> Stage:
    """Describe one event as a step in its message's history."""
    replica = f"{event.host}/worker-{event.worker}" if event.worker is not None else event.host
    if event.action == Action.RECEIVED:
        return Stage(
            at=event.at,
            what=_received(event),
            queue=event.queue,
            replica=replica,
            detail=_received_how(event),
        )
    at = event.at + timedelta(microseconds=event.duration_ns // 1000)
    if event.action == Action.REFUSED and not event.queue:
        what = "refused, sender not told"
    elif event.unreported and event.action in _BECAME_WITHOUT_REPORT:
        what = _BECAME_WITHOUT_REPORT[event.action]
    else:
        what = _BECAME.get(event.action, event.action)
    return Stage(
        at=at,
        what=what,
        queue=event.queue,
        replica=replica,
        duration_ms=event.duration_ns / 1e6 if event.duration_ns else None,
        detail=_how(event),
    )


def _received(event: MessageEvent) -> str:
    # docs/delivery/failures.md#retries
    is_retry = event.attempt and event.queue == names.UNKNOWN_QUEUE
    if event.queue in _FROM and not is_retry:
        return _FROM[event.queue]
    if event.attempt:
        return "came back for another try"
    return "replayed and checked" if event.replayed else "received and checked"


def _received_how(event: MessageEvent) -> str:
    return ", ".join(
        word
        for word, holds in (
            (f"attempt {event.attempt + 1}", event.attempt),
            ("redelivered", event.redelivered),
        )
        if holds
    )


def _how(event: MessageEvent) -> str:
    """Return the details of an outcome: its code and reason, conversions, and flags."""
    code = str(event.status_code or "")
    is_reason_implied = (
        event.action in (*_NOTICES, Action.LOST) or event.reason == names.REASON_READS_NO_REPORTS
    )
    code_and_reason = (
        code,
        "" if is_reason_implied else event.reason,
        f"in {event.dead_in}" if event.dead_in else "",
    )
    has_client_status = event.action in _NOTICES and event.reason in CLIENT_STATUS_TEXTS.keys() - {
        Reason.UNKNOWN,
        Reason.SERVED,
    }
    client_status = (
        f"its recipient {CLIENT_STATUS_TEXTS[event.reason]}" if has_client_status else ""
    )
    if event.action in _NOTICES and event.reason == Reason.ACK_REFUSED:
        client_status = "the hub refused its recipient's acknowledgement"
    changes = (("converted to", event.converted), ("lost:", event.lost), ("filled:", event.filled))
    conversion_notes = [f"{label} {text}" for label, text in changes if text]
    ack_notes = (
        "says refused" if event.ack_refused else "",
        f"says {event.ack_step}" if event.ack_step else "",
    )
    duplicate_note = ("marked possible duplicate" if event.possible_duplicate else "",)
    undeliverable_note = f"report only recorded ({event.unreported})" if event.unreported else ""
    quota = "over quota: its recipient does not read" if event.over_quota else ""
    return ", ".join(
        filter(
            None,
            (
                " ".join(filter(None, code_and_reason)),
                client_status,
                quota,
                *conversion_notes,
                *ack_notes,
                *duplicate_note,
                undeliverable_note,
            ),
        )
    )


# ---- as text for people --------------------------------------------------------------------------

LIST_COLUMNS: Final = 80


def message_text(message: TracedMessage) -> str:
    """Format a message in full: its state, the cause of any error, its parties and its stages.

    Lines fit in 80 columns unless an id is longer.
    """
    heading = [
        printable(message.distribution_id) or "(no distributionID)",
        *_filled(message.state.split(), " ", "  "),
    ]
    parties = (
        f"{message.sender} → {message.recipient}" if message.sender or message.recipient else ""
    )
    facts = (
        ("", f"{message.kind} {message.use_case}".strip()),
        ("", "exercise" if message.is_exercise else ""),
        ("", parties),
        ("vhost", " > ".join(filter(None, (message.vhost, message.inbox_vhost)))),
        ("case", message.case_id),
        ("message", message.message_id),
        ("about", message.about),
    )
    known = _filled((f"{name} {value}".strip() for name, value in facts if value), "  ", "  ")
    cause = [*_indented(translate_cause(message.cause)), *_indented(message.unreported)]
    return "\n".join([*heading, *cause, *known, *map(stage_text, message.stages)])


def list_text(message: TracedMessage) -> str:
    """Format a message as a list entry: its time and id, its parties and state, and its case.

    Lines fit in 80 columns unless an id is longer.
    """
    state = message.state.partition(" (")[0]
    model = message.use_case or message.kind
    if message.is_exercise:
        model += " (exercise)"
    about = f"{message.sender} → {message.recipient}  {model}: {state}"
    # The message was refused before it was decoded, so only the cause says anything about it.
    if not (message.sender or message.recipient):
        about = f"{state}: {translate_cause(message.cause)}".removesuffix(": ")
    at = f"{message.stages[0].at:%Y-%m-%d %H:%M:%S}Z"
    heading = f"{at}  {printable(message.distribution_id)}"
    if len(heading) > LIST_COLUMNS:
        heading = f"{at}\n  {printable(message.distribution_id)}"
    case = _filled([f"case {message.case_id}"] if message.case_id else [], "", "  ")
    return "\n".join([heading, *_indented(about), *case, *_indented(message.unreported)])


def _indented(text: str) -> list[str]:
    return textwrap.wrap(
        printable(text),
        LIST_COLUMNS,
        initial_indent="  ",
        subsequent_indent="  ",
        break_on_hyphens=False,
    )


def _filled(pieces: Iterable[str], gap: str, indent: str) -> list[str]:
    """Join pieces into indented lines. No piece is broken, so that an id can be copied whole."""
    lines: list[str] = []
    for piece in map(printable, filter(None, pieces)):
        if lines and len(lines[-1] + gap + piece) <= LIST_COLUMNS:
            lines[-1] += gap + piece
        else:
            lines.append(indent + piece)
    return lines


def stage_text(stage: Stage) -> str:
    """Format a stage: its time (UTC) and action, then its queue and worker, then its details."""
    at = f"{stage.at:%Y-%m-%d %H:%M:%S}.{stage.at.microsecond // 1000:03d}Z"
    took = f"{stage.duration_ms:.1f} ms" if stage.duration_ms is not None else ""
    where = _filled((stage.queue, stage.replica), "  ", " " * 6)
    how = _filled(stage.detail.split(), " ", " " * 6)
    return "\n".join([*_filled((at, stage.what, took), "  ", "  "), *where, *how])


def client_status_text(status: ClientStatus) -> str:
    """Format a client's status: whether it is connected, reads and acknowledges.

    The text says what is wrong, where and since when, how many messages wait for the client, and
    whom to call.
    """
    who = (
        f"{status.client}{' (test client)' * status.is_test}:",
        CLIENT_STATUS_TEXTS[status.reason],
    )
    since = (
        status.since
        and f"at least since {datetime.fromtimestamp(status.since, UTC):%Y-%m-%d %H:%M:%S}Z"
    )
    where = (*(f"vhost {vhost}" for vhost in status.vhosts), since or "")
    counts = (
        (status.overdue, "{} message{} overdue"),
        (status.rejected, "{} case{} rejected"),
        (status.cases, "{} case{} not acknowledged"),
        (status.messages, "{} message{} in its inbox"),
    )
    waits = ", ".join(words.format(count, "s" * (count > 1)) for count, words in counts if count)
    if status.parties:
        waits += f"; those concerned include {', '.join(status.parties)}"
    phone = f"telephone {status.phone}" if status.phone else "no telephone number in the directory"
    return "\n".join(
        [*_filled(who, " ", ""), *_filled(where, "  ", "  "), *_indented(waits), *_indented(phone)]
    )
