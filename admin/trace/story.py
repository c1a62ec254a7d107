"""Describes messages for people: their state in words, and what happened to them, where and when.
Pure."""

import textwrap
from collections.abc import Callable, Collection, Iterable
from datetime import UTC, datetime, timedelta
from typing import Final

from msgspec import Struct

from clientlib.messages import printable
from router import names
from router.conversions.context import own_id
from router.core.protocol.message_ids import ERROR_STEP, redact
from router.core.protocol.overdue import Reason
from router.core.routing.delivery import UndeliverableReason
from router.observe.events import Action, MessageEvent
from watch.api import ClientStatus
from watch.state import State, Status, statuses

IN_INBOX: Final = "put into its inbox; no acknowledgement"
VERDICTS: Final[dict[str, str]] = {
    Reason.SERVED: "is served",
    Reason.BLOCKED: "is blocked by an operator",
    Reason.NOT_CONNECTED: "is not connected",
    Reason.LINK_DOWN: "has its link down",
    Reason.NOT_READING: "is connected and does not read",
    Reason.NOT_ACKNOWLEDGING: "does not acknowledge",
    Reason.UNKNOWN: "cause unknown, the broker cannot be asked",
}
_WITH_CAUSE: Final = (State.REFUSED, State.PARKED, State.LOST)
WHY_UNTOLD: Final[dict[str, str]] = {
    UndeliverableReason.INBOX_FULL: "its info inbox was full",
    UndeliverableReason.READS_NO_REPORTS: "it reads no reports",
    UndeliverableReason.NO_INBOX: "its info inbox was missing",
    UndeliverableReason.INBOX_SILENT: "the broker did not store the report",
    UndeliverableReason.NOBODY: "nobody gets a report about such a message",
    UndeliverableReason.BUG: "the hub failed to make the report",
}


class Stage(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """One thing that happened. `replica` is host/worker; `duration_ms` runs from the delivery to
    the last confirm."""

    at: datetime
    what: str
    queue: str = ""
    replica: str = ""
    duration_ms: float | None = None
    detail: str = ""


class TracedMessage(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """One message. `state` is in words, `outcome` for programs; `about` is the id that an
    acknowledgement or an error refers to.
    """

    distribution_id: str
    state: str
    outcome: State
    cause: str = ""
    """Why it was refused, or what a recorded report says: French, then English after " / "."""
    unreported: str = ""
    """Who did not get the last error report about it, and why."""
    vhost: str = ""
    inbox_vhost: str = ""
    """Its recipient's, if that is another one."""
    sender: str = ""
    client: str = ""
    """Its publisher, if the hub could not read a sender."""
    recipient: str = ""
    kind: str = ""
    use_case: str = ""
    message_id: str = ""
    case_id: str = ""
    about: str = ""
    stages: list[Stage] = []


def logged_forms(identifier: str) -> set[str]:
    """Return the forms that an id may have in an event: as it is, or redacted if it does not look
    like an id."""
    return {identifier, redact(identifier)}


def find_related_events(
    find: Callable[[Collection[str]], list[MessageEvent]], identifier: str
) -> list[MessageEvent]:
    """Return the events of the messages with this id, of their answers, and of the messages that
    they answer."""
    asked = logged_forms(identifier)
    events = find(asked)
    ids = {event.distribution_id for event in events} - {""}
    # A distributionID: its answers name it, so only a message that it answers is missing.
    if asked & ids:
        own = (event for event in events if event.distribution_id in asked)
        missing = {each.references for event in own for each in event.per_reference()} - {""}
    else:  # a messageId or caseId: answers and undecoded copies do not have it
        missing = {*ids}
    # An answer to a part of a converted message names the whole.
    missing |= {*map(own_id, ids)} - ids
    if not missing:
        return events
    return [*events, *(event for event in find(ids | missing) if event.ids.isdisjoint(asked))]


def describe_messages(events: Iterable[MessageEvent]) -> list[TracedMessage]:
    """Describe each message that the events are about, oldest first."""
    return [describe(status) for status in statuses(events)]


def describe(status: Status) -> TracedMessage:
    subject = status.subject
    last = status.last
    since_last = (*status.events[status.events.index(last) :], status.answer or last)
    recorded = next((event for event in reversed(since_last) if event.unreported), None)
    # Another copy may be acknowledged.
    is_refused = last.action == Action.REFUSED and not last.dead_in
    has_cause = (
        recorded or is_refused or last.action == Action.FORWARDED or status.state in _WITH_CAUSE
    )
    return TracedMessage(
        distribution_id=subject.distribution_id,
        state=_state_text(status),
        outcome=status.state,
        cause=(recorded or last).cause if has_cause else "",
        unreported=_untold(recorded) if recorded else "",
        vhost=subject.vhost,
        inbox_vhost=subject.inbox_vhost,
        sender=subject.sender,
        client="" if subject.sender else subject.client,
        recipient=subject.recipient,
        kind=subject.kind,
        use_case=subject.use_case,
        message_id=subject.message_id,
        case_id=subject.case_id,
        about=subject.references,
        stages=[stage_of(step) for event in status.events for step in event.steps()],
    )


def _state_text(status: Status) -> str:
    last = status.last
    if status.answer is not None:
        other = (
            ", but another copy was refused"
            if last.action == Action.REFUSED and not last.dead_in
            else ""
        )
        return f"{_answered(status.answer)} ({status.answer.distribution_id}){other}"
    if status.state is State.LOST:
        told = "was not told" if last.unreported else "was told to send it again (500)"
        return f"no acknowledgement, and the broker has lost data: its sender {told}"
    if last.dead_in:
        told = "was told (500)" if last.queue else "was not told"
        return f"not delivered: {last.reason} in {last.dead_in}, its sender {told}"
    return {
        State.SENT: "in the router's hands",
        # Nobody answers an answer.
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


def _untold(event: MessageEvent) -> str:
    what = {Action.UNREPORTED: " that it is overdue", Action.FORWARDED: " what was left out"}.get(
        event.action, ""
    )
    code = f" ({event.status_code})" if event.status_code else ""
    return (
        f"{event.unreported_to} was not told{what}{code}: "
        f"{WHY_UNTOLD.get(event.unreported, event.unreported)}"
    )


def _answered(answer: MessageEvent) -> str:
    if answer.kind != "Ack":
        # Which proves no reception: a partner hub may have written it.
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
}
_UNTOLD: Final = {"lost": "broker lost data, sender not told", "discarded": "only recorded"}
_NOTICES: Final = (Action.NOTICED, Action.UNREPORTED)


def stage_of(event: MessageEvent) -> Stage:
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
    what = (_UNTOLD.get(event.action) if event.unreported else None) or _BECAME.get(
        event.action, event.action
    )
    return Stage(
        at=at,
        what="refused, sender not told"
        if event.action == Action.REFUSED and not event.queue
        else what,
        queue=event.queue,
        replica=replica,
        duration_ms=event.duration_ns / 1e6 if event.duration_ns else None,
        detail=_how(event),
    )


def _received(event: MessageEvent) -> str:
    is_retry = event.attempt and event.queue == names.UNKNOWN_QUEUE  # docs/delivery.md#retries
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
    code = str(event.status_code or "")
    is_said = (
        event.action in (*_NOTICES, Action.LOST) or event.reason == names.REASON_READS_NO_REPORTS
    )
    said = (code, "" if is_said else event.reason, f"in {event.dead_in}" if event.dead_in else "")
    has_verdict = event.action in _NOTICES and event.reason in VERDICTS.keys() - {
        Reason.UNKNOWN,
        Reason.SERVED,
    }
    verdict = f"its recipient {VERDICTS[event.reason]}" if has_verdict else ""
    if event.action in _NOTICES and event.reason == Reason.ACK_REFUSED:
        verdict = "the hub refused its recipient's acknowledgement"
    changes = (("converted to", event.converted), ("lost:", event.lost), ("filled:", event.filled))
    marks = [f"{label} {text}" for label, text in changes if text]
    says = (
        "says refused" if event.ack_refused else "",
        f"says {event.ack_step}" if event.ack_step else "",
    )
    marked = ("marked possible duplicate" if event.possible_duplicate else "",)
    recorded = f"report only recorded ({event.unreported})" if event.unreported else ""
    quota = "over quota: its recipient does not read" if event.over_quota else ""
    return ", ".join(
        filter(
            None, (" ".join(filter(None, said)), verdict, quota, *marks, *says, *marked, recorded)
        )
    )


# ---- as text for people --------------------------------------------------------------------------

LIST_COLUMNS: Final = 80


def message_text(message: TracedMessage) -> str:
    """Format a message: its state, the cause of a report, its parties, then its stages. Only a long
    id exceeds 80 columns.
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
        ("", parties),
        ("vhost", " > ".join(filter(None, (message.vhost, message.inbox_vhost)))),
        ("case", message.case_id),
        ("message", message.message_id),
        ("about", message.about),
    )
    known = _filled((f"{name} {value}".strip() for name, value in facts if value), "  ", "  ")
    cause = [*_indented(message.cause.partition(" / ")[2]), *_indented(message.unreported)]
    return "\n".join([*heading, *cause, *known, *map(stage_text, message.stages)])


def list_text(message: TracedMessage) -> str:
    """Format a message for a list: its time and id, then its parties and state. Only a long id
    exceeds 80 columns."""
    state = message.state.partition(" (")[0]
    about = f"{message.sender} → {message.recipient}  {message.use_case or message.kind}: {state}"
    # It was refused undecoded, so only its cause says something.
    if not (message.sender or message.recipient):
        about = f"{state}: {message.cause.partition(' / ')[2]}".removesuffix(": ")
    heading = f"{message.stages[0].at:%d %H:%M:%S}  {printable(message.distribution_id)}"
    return "\n".join([heading, *_indented(about), *_indented(message.unreported)])


def _indented(text: str) -> list[str]:
    return textwrap.wrap(
        printable(text),
        LIST_COLUMNS,
        initial_indent="  ",
        subsequent_indent="  ",
        break_on_hyphens=False,
    )


def _filled(pieces: Iterable[str], gap: str, indent: str) -> list[str]:
    """Fill indented lines with pieces, none of which is broken: an id must stay whole, to be
    copied."""
    lines: list[str] = []
    for piece in map(printable, filter(None, pieces)):
        if lines and len(lines[-1] + gap + piece) <= LIST_COLUMNS:
            lines[-1] += gap + piece
        else:
            lines.append(indent + piece)
    return lines


def stage_text(stage: Stage) -> str:
    """Format a stage: when (UTC) and what, then where, then how."""
    at = f"{stage.at:%Y-%m-%d %H:%M:%S}.{stage.at.microsecond // 1000:03d}Z"
    took = f"{stage.duration_ms:.1f} ms" if stage.duration_ms is not None else ""
    where = _filled((stage.queue, stage.replica), "  ", " " * 6)
    how = _filled(stage.detail.split(), " ", " " * 6)
    return "\n".join([*_filled((at, stage.what, took), "  ", "  "), *where, *how])


def verdict_text(verdict: ClientStatus) -> str:
    """Format a verdict: who and why, where and since when, what waits, and whom to call."""
    who = (f"{verdict.client}{' (test client)' * verdict.is_test}:", VERDICTS[verdict.reason])
    since = (
        verdict.since
        and f"at least since {datetime.fromtimestamp(verdict.since, UTC):%Y-%m-%d %H:%M:%S}Z"
    )
    where = (*(f"vhost {vhost}" for vhost in verdict.vhosts), since or "")
    counts = (
        (verdict.overdue, "{} message{} overdue"),
        (verdict.cases, "{} case{} not acknowledged"),
        (verdict.messages, "{} message{} in its inbox"),
    )
    waits = ", ".join(words.format(count, "s" * (count > 1)) for count, words in counts if count)
    phone = (
        f"telephone {verdict.phone}" if verdict.phone else "no telephone number in the directory"
    )
    return "\n".join(
        [*_filled(who, " ", ""), *_filled(where, "  ", "  "), *_indented(waits), *_indented(phone)]
    )
