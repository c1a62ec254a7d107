"""Turns a message's events into text: the message's state, and what happened where and when.

This module does no I/O.
"""

import textwrap
from collections.abc import Callable, Collection, Iterable, Iterator
from datetime import UTC, datetime, timedelta
from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from admin.trace.wording import (
    ClientState,
    DeadLetterReason,
    Detail,
    MessageState,
    StageWording,
    UndeliverableCause,
)
from clientlib.display import printable
from clientlib.language import translate_cause
from router import names
from router.conversions.context import own_id
from router.core.protocol.message_ids import ERROR_STEP, redact
from router.core.protocol.overdue import Reason
from router.observe.events import Action, MessageEvent
from router.phrases import NOTHING, Phrase, Plain, joined
from watch.api import ClientStatus
from watch.state import State, Status

_WITH_CAUSE: Final = (State.REFUSED, State.PARKED, State.LOST)


class Stage(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """One step in the history of a message.

    `replica` is the host and worker that handled the step. `duration_ms` is the time from the
    broker's delivery to the worker until the last publisher confirm.
    """

    at: datetime
    what: Phrase
    queue: str = ""
    replica: str = ""
    duration_ms: float | None = None
    detail: Phrase = NOTHING


class TracedMessage(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """Everything that a trace shows about one message.

    `state` is the message's state in words, and `outcome` is the same for programs. In an
    acknowledgement or an error, `about` is the id of the message that it answers.
    """

    distribution_id: str
    state: Phrase
    outcome: State
    cause: str = ""
    """Why the message was refused, or the text of a report that could not be delivered.

    The text is in French, then in English after " / ".
    """
    unreported: Phrase = NOTHING
    """Which client did not get the last error report about this message, and why."""
    was_over_quota: bool = False
    """Whether the quota has refused the message, even if a later copy was delivered."""
    was_rejected: bool = False
    """Whether the `outcome` is `refused` although the hub has put the message into an inbox."""
    status_code: int = 0
    """The code of the error report, if the `outcome` is `refused`."""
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
    is_dead = status.state is State.REFUSED and bool(last.dead_in)
    has_expired_in_inbox = is_dead and last.reason == "expired"
    outcome = State.EXPIRED if has_expired_in_inbox else status.state
    return TracedMessage(
        distribution_id=subject.distribution_id,
        state=_state_text(status),
        outcome=outcome,
        cause=(undeliverable or last).cause if has_cause else "",
        unreported=_undeliverable_text(undeliverable) if undeliverable else NOTHING,
        was_over_quota=any(event.over_quota for event in status.events),
        was_rejected=is_dead and not has_expired_in_inbox,
        status_code=last.status_code if outcome is State.REFUSED else 0,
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


def with_unknown_answer(message: TracedMessage, in_inbox: MessageState) -> TracedMessage:
    """Take back the claim that no answer has come, for a source that would not know of one."""
    state = message.state
    if state.code is MessageState.IN_INBOX:
        return replace(message, state=in_inbox())
    if state.code is MessageState.LOST:
        return replace(message, state=MessageState.PERHAPS_LOST(**state.arguments))
    return message


def _state_text(status: Status) -> Phrase:
    """Return the state of a message as a phrase for the operator."""
    last = status.last
    if status.answer is not None:
        answered = _answered(status.answer)(answer=status.answer.distribution_id)
        is_refused = last.action == Action.REFUSED and not last.dead_in
        return (
            joined(Plain.COMMA, (answered, MessageState.COPY_REFUSED())) if is_refused else answered
        )
    if status.state is State.LOST:
        return MessageState.LOST(
            told=MessageState.NOT_TOLD() if last.unreported else MessageState.TOLD_TO_RESEND()
        )
    if last.action in (Action.DROPPED, Action.REPLAYED):
        return StageWording.named(last.action)
    if last.dead_in:
        told = MessageState.TOLD() if last.queue else MessageState.NOT_TOLD()
        return MessageState.DEAD(reason=_reason(last), queue=last.dead_in, told=told)
    # An acknowledgement or an error is never acknowledged, so do not say that none has come.
    if status.state is State.DELIVERED and status.subject.references:
        return MessageState.ANSWER_IN_INBOX()
    if status.state is State.DISCARDED and last.unreported:
        return MessageState.ONLY_RECORDED()
    if wording := _STATE_WORDINGS.get(status.state):
        return wording(code=last.status_code, reason=last.reason)
    return MessageState.ONLY_OVERDUE() if last.action in _NOTICES else Plain.NAME(name=last.action)


def _reason(event: MessageEvent) -> str:
    return DeadLetterReason.named(event.reason) if event.dead_in and event.reason else event.reason


def _undeliverable_text(event: MessageEvent) -> Phrase:
    """Say which client did not get the error report of this event, and why."""
    subject = {Action.UNREPORTED: Detail.OF_DELAY, Action.FORWARDED: Detail.OF_OMISSION}
    words = (
        Detail.NOT_TOLD(client=event.unreported_to),
        subject.get(event.action, Plain.NOTHING)(),
        f"({event.status_code})" if event.status_code else "",
    )
    return joined(
        Plain.COLON, (joined(Plain.BLANK, words), UndeliverableCause.named(event.unreported))
    )


def _answered(answer: MessageEvent) -> MessageState:
    if answer.kind != "Ack":
        # An error does not prove that the message was received: a partner hub may have written it.
        return MessageState.ERROR_ANSWERED
    if answer.ack_refused:
        return MessageState.DECLINED
    return MessageState.FAILED if answer.ack_step == ERROR_STEP else MessageState.ACKNOWLEDGED


_STATE_WORDINGS: Final = {
    State.SENT: MessageState.IN_ROUTER,
    State.DELIVERED: MessageState.IN_INBOX,
    State.REFUSED: MessageState.REFUSED,
    State.RETRIED: MessageState.RETRIED,
    State.PARKED: MessageState.PARKED,
    State.DISCARDED: MessageState.DISCARDED,
    State.EXPIRED: MessageState.EXPIRED,
}
_FROM: Final = {
    names.DEAD_INBOX: StageWording.FROM_INBOX,
    names.DEAD_SHARD: StageWording.FROM_DISPATCH,
    names.DEAD_PARKED: StageWording.FROM_PARKING,
    names.UNKNOWN_QUEUE: StageWording.OF_NO_CLIENT,
}
"""The words for a message's arrival from each queue other than a client's dispatch queue."""
_WITHOUT_REPORT: Final = {
    Action.LOST: StageWording.LOST_UNREPORTED,
    Action.DISCARDED: StageWording.ONLY_RECORDED,
}
"""The words for an action whose error report could not be delivered."""
_NOTICES: Final = (Action.NOTICED, Action.UNREPORTED)
_TROUBLES: Final = {*Reason} - {Reason.UNKNOWN, Reason.SERVED, Reason.LOST}


def stage_of(event: MessageEvent) -> Stage:
    """Describe one event as a step in its message's history."""
    replica = f"{event.host}/worker-{event.worker}" if event.worker is not None else event.host
    if event.action == Action.RECEIVED:
        return Stage(
            at=event.at,
            what=_received(event)(),
            queue=event.queue,
            replica=replica,
            detail=_received_how(event),
        )
    at = event.at + timedelta(microseconds=event.duration_ns // 1000)
    if event.action == Action.REFUSED and not event.queue:
        what = StageWording.REFUSED_UNREPORTED()
    elif event.unreported and event.action in _WITHOUT_REPORT:
        what = _WITHOUT_REPORT[event.action]()
    else:
        what = StageWording.named(event.action)
    return Stage(
        at=at,
        what=what,
        queue=event.queue,
        replica=replica,
        duration_ms=event.duration_ns / 1e6 if event.duration_ns else None,
        detail=joined(Plain.COMMA, _details(event)),
    )


def _received(event: MessageEvent) -> StageWording:
    # docs/delivery/failures.md#retries
    is_retry = event.attempt and event.queue == names.UNKNOWN_QUEUE
    if event.queue in _FROM and not is_retry:
        return _FROM[event.queue]
    if event.attempt:
        return StageWording.RETRY_RECEIVED
    return StageWording.REPLAY_RECEIVED if event.replayed else StageWording.RECEIVED


def _received_how(event: MessageEvent) -> Phrase:
    details = (
        Detail.ATTEMPT(number=event.attempt + 1) if event.attempt else "",
        Detail.REDELIVERED() if event.redelivered else "",
    )
    return joined(Plain.COMMA, details)


def _details(event: MessageEvent) -> Iterator[Phrase]:
    """Yield the details of an outcome: its code and reason, conversions, and flags."""
    is_reason_implied = (
        event.action in (*_NOTICES, Action.LOST) or event.reason == names.REASON_READS_NO_REPORTS
    )
    code_and_reason = (
        str(event.status_code or ""),
        "" if is_reason_implied else _reason(event),
        Detail.IN_QUEUE(queue=event.dead_in) if event.dead_in else "",
    )
    yield joined(Plain.BLANK, code_and_reason)
    if event.action in _NOTICES and event.reason == Reason.ACK_REFUSED:
        yield Detail.ACK_REFUSED()
    elif event.action in _NOTICES and event.reason in _TROUBLES:
        yield Detail.RECIPIENT(status=ClientState.named(event.reason))
    if event.over_quota:
        yield Detail.OVER_QUOTA()
    if event.converted:
        yield Detail.CONVERTED(target=event.converted)
    if event.lost:
        yield Detail.LOST_FIELDS(fields=event.lost)
    if event.filled:
        yield Detail.FILLED_FIELDS(fields=event.filled)
    if event.ack_refused:
        yield Detail.SAYS_REFUSED()
    if event.ack_step:
        yield Detail.SAYS(step=event.ack_step)
    if event.possible_duplicate:
        yield Detail.DUPLICATE()
    if event.unreported:
        yield Detail.REPORT_RECORDED(why=event.unreported)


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
        ClientState.named(status.reason),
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
