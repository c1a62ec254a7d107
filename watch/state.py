"""The state of messages, from their events. Pure.

`hubex trace` and the pages call `statuses`, whose result depends neither on the order of the events
nor on how often each is given. It shares the rule `ending_after` with the table of waiting
messages, which follows them as they arrive.
"""

from collections.abc import Iterable, Sequence
from datetime import datetime
from enum import StrEnum
from typing import Final

from msgspec import Struct
from msgspec.structs import astuple

from router.conversions.context import own_id
from router.core.protocol.message_ids import ERROR_STEP
from router.names import REASON_READS_NO_REPORTS
from router.observe.events import Action, MessageEvent


class State(StrEnum):
    """Where a message is. A page shows each with a word, a sign and a colour."""

    SENT = "sent"
    """The broker has it; a worker may have taken it."""
    DELIVERED = "delivered"
    """It was put into its recipient's inbox. Only an answer would prove that somebody has it."""
    ACKNOWLEDGED = "acknowledged"
    FAILED = "failed"
    """Its recipient answered that it could not use it."""
    RETRIED = "retried"
    PARKED = "parked"
    REFUSED = "refused"
    """Its sender got an error report, unless that was recorded."""
    EXPIRED = "expired"
    DISCARDED = "discarded"
    LOST = "lost"
    """The broker has lost data since it accepted it, and no answer is known."""
    UNKNOWN = "unknown"
    """No event about it is known."""


STATE_AFTER: Final[dict[str, State]] = {
    Action.RECEIVED: State.SENT,
    Action.FORWARDED: State.DELIVERED,
    Action.REFUSED: State.REFUSED,
    Action.RETRIED: State.RETRIED,
    Action.PARKED: State.PARKED,
    Action.DISCARDED: State.DISCARDED,
    Action.EXPIRED: State.EXPIRED,
    Action.LOST: State.LOST,
}
"""The state after each step, for a message without an answer. An overdue notice, sent or recorded,
is no step."""


class Status(Struct, frozen=True):
    """What is known of one message: one id, published by one client, for one recipient."""

    state: State
    events: tuple[MessageEvent, ...]
    """Its own events, oldest first, each once."""
    last: MessageEvent
    """Its last step; an overdue notice only if no step is known."""
    subject: MessageEvent
    """The event that describes it best. Those of parked and dead messages may lack fields."""
    answer: MessageEvent | None
    """The recipient's answer, if it decides the state."""
    delivered_at: datetime | None
    """Since when its recipient owes an answer; None if it never reached an inbox."""


def statuses(events: Iterable[MessageEvent]) -> list[Status]:
    """Return the status of each message that `events` are about, in the order of their first
    events."""
    # Anybody can write any id into a body, but the broker vouches for the publisher.
    published: dict[tuple[str, str], list[MessageEvent]] = {}
    answers: dict[str, list[MessageEvent]] = {}
    for _, event in sorted({_sort_key(event): event for event in events}.items()):
        published.setdefault((event.distribution_id, event.client), []).append(event)
        for answer in event.per_reference() if is_answer(event) else ():
            answers.setdefault(answer.references, []).append(answer)
    found = [
        _status(
            [each for each in own if each.recipient in ("", recipient)],
            answers.get(own_id(identifier), ()),
        )
        for (identifier, _), own in published.items()
        for recipient in dict.fromkeys(event.recipient for event in own if event.recipient) or ("",)
    ]
    return sorted(found, key=lambda status: status.events[0].at)


def is_answer(event: MessageEvent) -> bool:
    """Return whether an event says that an acknowledgement or an error report reached an inbox, or
    was only recorded. In that case the recipient has answered, but the sender does not know it.
    """
    return bool(event.references) and (
        event.action == Action.FORWARDED or event.reason == REASON_READS_NO_REPORTS
    )


def _sort_key(event: MessageEvent) -> tuple[datetime, bool, tuple[object, ...], int]:
    """Order by time; an outcome has the time of its `received`. All other fields break ties."""
    fields = astuple(event)
    worker = MessageEvent.__struct_fields__.index("worker")  # the only field that may be None
    return (
        event.at,
        event.action != Action.RECEIVED,
        fields[:worker] + fields[worker + 1 :],
        event.worker or 0,
    )


def _status(own: list[MessageEvent], answers: Sequence[MessageEvent]) -> Status:
    last = next((event for event in reversed(own) if event.action in STATE_AFTER), own[-1])
    subject = max(
        own,
        key=lambda each: tuple(
            map(bool, (each.recipient, each.inbox_vhost, each.kind, each.use_case))
        ),
    )
    steps = [
        event for event in own if event.action in (Action.FORWARDED, Action.LOST) or event.dead_in
    ]
    steps += [answer for answer in answers if _is_from_recipient(answer, subject)]
    ending = answer = delivered_at = None
    for event in sorted(steps, key=lambda each: each.at):
        is_answering = (
            event.distribution_id != subject.distribution_id or event.client != subject.client
        )
        if event.action == Action.FORWARDED and not is_answering and delivered_at is None:
            delivered_at = event.at  # what is before the first delivery is so by a wrong clock
        elif (after := ending_after(ending, event, is_answering=is_answering)) is not ending:
            ending = after
            answer = event if is_answering else None
            delivered_at = delivered_at if ending else event.at
    if ending and answer and _decides(answer, last, has_arrived=delivered_at is not None):
        return Status(ending, tuple(own), last, subject, answer, delivered_at)
    return Status(
        STATE_AFTER.get(last.action, State.UNKNOWN), tuple(own), last, subject, None, delivered_at
    )


def ending_after(
    before: State | None, event: MessageEvent, *, is_answering: bool = False
) -> State | None:
    """Return how a delivered message has ended after an answer, another copy or its death. None: it
    waits."""
    if is_answering:
        return State.FAILED if before == State.FAILED or _is_refusal(event) else State.ACKNOWLEDGED
    if event.action != Action.FORWARDED:
        return before or State.REFUSED
    # A copy that the broker redelivered to the hub does not take a refusal back.
    return (
        before
        if before == State.ACKNOWLEDGED or (before == State.FAILED and event.redelivered)
        else None
    )


def _decides(answer: MessageEvent, last: MessageEvent, *, has_arrived: bool) -> bool:
    """Return whether an answer decides the state. An acknowledgement proves reception, whatever
    became of another copy. A refusal leaves room for the fate of the next one.
    """
    if last.dead_in or STATE_AFTER.get(last.action) in (
        None,
        State.SENT,
        State.DELIVERED,
        State.LOST,
    ):
        return True
    # An inbox may have stored what the hub took for failed, but not what the hub has refused.
    return not _is_refusal(answer) and (
        has_arrived or last.action not in (Action.REFUSED, Action.DISCARDED)
    )


def _is_from_recipient(answer: MessageEvent, message: MessageEvent) -> bool:
    """Return whether an answer goes from the message's recipient to its sender. A partner hub may
    stand for either."""
    return message.recipient in (answer.sender, answer.client) and answer.recipient in (
        message.sender,
        message.client,
    )


def _is_refusal(answer: MessageEvent) -> bool:
    """Return whether an answer says that its author could not use the message."""
    return answer.kind != "Ack" or answer.ack_refused or answer.ack_step == ERROR_STEP
