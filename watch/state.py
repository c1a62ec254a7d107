"""Derives the state of a message (delivered, acknowledged, parked …) from its events. No I/O.

`hubex trace` and the web pages call `statuses`, whose result depends neither on the order of the
events nor on duplicates. `watch.status.waiting`, which processes events as they arrive, uses the
same rule `ending_after`. An "answer" is the recipient's acknowledgement or error report.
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
    """The broker has accepted the message, and a worker may have taken it."""
    DELIVERED = "delivered"
    """The message was put into the recipient's inbox. Only an answer proves that it was read."""
    ACKNOWLEDGED = "acknowledged"
    FAILED = "failed"
    """The recipient answered that it could not use the message."""
    RETRIED = "retried"
    PARKED = "parked"
    REFUSED = "refused"
    """The hub refused the message. The sender got an error report, unless that was undeliverable.
    """
    EXPIRED = "expired"
    DISCARDED = "discarded"
    """The hub or an operator ended the message without a delivery."""
    LOST = "lost"
    """The broker lost its data after it accepted the message, and no answer is known."""
    UNKNOWN = "unknown"
    """No event about the message is known."""


STATE_AFTER: Final[dict[str, State]] = {
    Action.RECEIVED: State.SENT,
    Action.FORWARDED: State.DELIVERED,
    Action.REFUSED: State.REFUSED,
    Action.RETRIED: State.RETRIED,
    Action.PARKED: State.PARKED,
    Action.DISCARDED: State.DISCARDED,
    Action.EXPIRED: State.EXPIRED,
    Action.LOST: State.LOST,
    Action.DROPPED: State.DISCARDED,
    Action.REPLAYED: State.SENT,
}
"""The state of an unanswered message after each action. These actions are called steps.

An overdue notice, whether sent or undeliverable, does not change the state.
"""


class Status(Struct, frozen=True):
    """What is known of one message: one id, published by one client, for one recipient."""

    state: State
    events: tuple[MessageEvent, ...]
    """The message's own events, oldest first, without duplicates."""
    last: MessageEvent
    """The event of the message's last step, or of an overdue notice if no step is known."""
    subject: MessageEvent
    """The event with the most details. Events of parked or dead-lettered messages may lack some."""
    answer: MessageEvent | None
    """The recipient's answer, if it decides the state."""
    delivered_at: datetime | None
    """Since when the recipient owes an answer, or None if the message never reached an inbox."""
    is_with_recipient: bool
    """Whether the message reached the inbox, and neither came back nor was refused there.

    The hub's refusal of a later body with the same id changes `state`, but not this.
    """

    @property
    def is_exercise(self) -> bool:
        """Whether the message is an exercise. If its id was reused, the first delivery decides."""
        forwards = [event for event in self.events if event.action == Action.FORWARDED]
        return any(event.exercise for event in forwards[:1] or self.events)


def statuses(events: Iterable[MessageEvent]) -> list[Status]:
    """Return the status of each message in `events`, ordered by the time of its first event."""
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
    """Return whether an event is the outcome of an acknowledgement or of an error report.

    The answer must have reached an inbox, or have been logged as undeliverable because its
    addressee reads no reports. In the second case the recipient has answered, but the sender does
    not know it.
    """
    return bool(event.references) and (
        event.action == Action.FORWARDED or event.reason == REASON_READS_NO_REPORTS
    )


def _sort_key(event: MessageEvent) -> tuple[datetime, bool, tuple[object, ...], int]:
    """Return a key that orders events by time, with `received` before the outcome of equal time.

    All other fields break ties, so only duplicates have equal keys.
    """
    fields = astuple(event)
    worker = MessageEvent.__struct_fields__.index("worker")  # the only field that may be None
    return (
        event.at,
        event.action != Action.RECEIVED,
        fields[:worker] + fields[worker + 1 :],
        event.worker or 0,
    )


def _status(own: list[MessageEvent], answers: Sequence[MessageEvent]) -> Status:
    """Return a message's status, from its own events and the answers that reference its id."""
    last = _last_step(own)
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
            # An answer that is dated before the first delivery has a wrong clock, and still counts.
            delivered_at = event.at
        elif (after := ending_after(ending, event, is_answering=is_answering)) is not ending:
            ending = after
            answer = event if is_answering else None
            delivered_at = delivered_at if ending else event.at
    is_with_recipient = ending == State.ACKNOWLEDGED or (
        ending is None and delivered_at is not None
    )
    if ending and answer and _decides(answer, last, has_arrived=delivered_at is not None):
        return Status(ending, tuple(own), last, subject, answer, delivered_at, is_with_recipient)
    state = STATE_AFTER.get(last.action, State.UNKNOWN)
    return Status(state, tuple(own), last, subject, None, delivered_at, is_with_recipient)


def _last_step(own: list[MessageEvent]) -> MessageEvent:
    """Return the event that decides the state of an unanswered message.

    What an operator does to a parked copy does not count if a later copy has had another outcome.
    """
    last = None
    for event in own:
        is_by_operator = event.action in (Action.DROPPED, Action.REPLAYED)
        is_about_spare_copy = is_by_operator and last is not None and last.action != Action.PARKED
        if event.action in STATE_AFTER and not is_about_spare_copy:
            last = event
    return last or own[-1]


def ending_after(
    before: State | None, event: MessageEvent, *, is_answering: bool = False
) -> State | None:
    """Return how a delivered message has ended after one more event, or None if it still waits.

    `before` is the ending so far. The event is an answer (`is_answering`), the delivery of another
    copy, or the dead-lettering or loss of the message.
    """
    if is_answering:
        return State.FAILED if before == State.FAILED or _is_refusal(event) else State.ACKNOWLEDGED
    if event.action != Action.FORWARDED:
        return before or State.REFUSED
    # A new copy waits again, unless the message was acknowledged. A copy that the broker merely
    # redelivered to the hub does not undo the recipient's refusal either.
    return (
        before
        if before == State.ACKNOWLEDGED or (before == State.FAILED and event.redelivered)
        else None
    )


def _decides(answer: MessageEvent, last: MessageEvent, *, has_arrived: bool) -> bool:
    """Return whether the answer, rather than the message's last step, determines its state.

    An acknowledgement proves reception, whatever happened to another copy, unless the hub refused
    or discarded the message and no copy `has_arrived`. After a refusal by the recipient, the
    outcome of a later copy counts instead.
    """
    if last.dead_in or STATE_AFTER.get(last.action) in (
        None,
        State.SENT,
        State.DELIVERED,
        State.LOST,
    ):
        return True
    # A publish that the hub saw fail may still have reached the inbox. A message that the hub
    # refused or discarded cannot have.
    return not _is_refusal(answer) and (
        has_arrived or last.action not in (Action.REFUSED, Action.DISCARDED)
    )


def _is_from_recipient(answer: MessageEvent, message: MessageEvent) -> bool:
    """Return whether an answer goes from the message's recipient to its sender.

    A partner hub may act for either party.
    """
    return message.recipient in (answer.sender, answer.client) and answer.recipient in (
        message.sender,
        message.client,
    )


def _is_refusal(answer: MessageEvent) -> bool:
    """Return whether an answer says that its author could not use the message."""
    return answer.kind != "Ack" or answer.ack_refused or answer.ack_step == ERROR_STEP
