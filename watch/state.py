"""The state of messages, from their events. Pure.

`hubex trace` and the pages both call `statuses`. Its result does not depend on the order of the events, nor on how
often each one is given. Their times are wall clocks, which may step: so a time decides only what no other fact does.
"""

from collections.abc import Iterable, Sequence
from datetime import datetime
from enum import StrEnum
from typing import Final

from msgspec import Struct
from msgspec.structs import astuple

from router.core.message_ids import ERROR_STEP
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
"""The state after each step, for a message without an answer. An overdue notice, sent or recorded, is no step."""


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
    """Return the status of each message that `events` are about, in the order of their first events."""
    # Anybody can write any id into a body, but the broker vouches for the publisher.
    published: dict[tuple[str, str], list[MessageEvent]] = {}
    answers: dict[str, list[MessageEvent]] = {}
    for _, event in sorted({_sort_key(event): event for event in events}.items()):
        published.setdefault((event.distribution_id, event.client), []).append(event)
        if is_answer(event):
            answers.setdefault(event.references, []).append(event)
    found = [
        _status([event for event in own if event.recipient in ("", recipient)], answers.get(identifier, ()))
        for (identifier, _), own in published.items()
        for recipient in dict.fromkeys(event.recipient for event in own if event.recipient) or ("",)
    ]
    return sorted(found, key=lambda status: status.events[0].at)


def is_answer(event: MessageEvent) -> bool:
    """Return whether an event says that an acknowledgement or an error report reached an inbox, or was only recorded.
    In that case the recipient has answered, but the sender does not know it."""
    return bool(event.references) and (event.action == Action.FORWARDED or event.reason == REASON_READS_NO_REPORTS)


def _sort_key(event: MessageEvent) -> tuple[datetime, bool, tuple[object, ...], int]:
    """Order by time; an outcome has the time of its `received`. All other fields break ties."""
    fields = astuple(event)
    worker = MessageEvent.__struct_fields__.index("worker")  # the only field that may be None
    return event.at, event.action != Action.RECEIVED, fields[:worker] + fields[worker + 1 :], event.worker or 0


def _status(own: list[MessageEvent], answers: Sequence[MessageEvent]) -> Status:
    last = _last_step(own)
    subject = max(own, key=lambda each: tuple(map(bool, (each.recipient, each.inbox_vhost, each.kind, each.use_case))))
    answers = [answer for answer in answers if _is_from_recipient(answer, subject)]
    delivered_at = _delivered_at(own, answers)
    if delivered_at is not None and any(event.action == Action.FORWARDED and event.at < delivered_at for event in own):
        # It was sent again. Earlier answers are void if they end in a refusal.
        if any(is_refusal(answer) and answer.at < delivered_at for answer in answers):
            answers = [answer for answer in answers if answer.at >= delivered_at]
    answer = next(filter(is_refusal, answers), answers[0] if answers else None)
    if answer is not None and _decides(answer, last, has_arrived=delivered_at is not None):
        state = State.FAILED if is_refusal(answer) else State.ACKNOWLEDGED
        return Status(state, tuple(own), last, subject, answer, delivered_at)
    return Status(STATE_AFTER.get(last.action, State.UNKNOWN), tuple(own), last, subject, None, delivered_at)


def _last_step(own: list[MessageEvent]) -> MessageEvent:
    """Return the latest step, except those that the message is known to have left behind."""
    steps = [event for event in own if event.action in STATE_AFTER] or own
    received = [event for event in steps if event.action == Action.RECEIVED]
    first_time = [event for event in steps if not event.redelivered]
    ended_at = {event.at for event in steps if event.action != Action.RECEIVED}
    # Each kind of step, and what follows it. If each step of a kind has its sequel, none of them is the last.
    sequels = (
        (
            [event for event in steps if event.action == Action.RETRIED],
            [event for event in first_time if event.action == Action.RECEIVED and event.attempt],
        ),
        (
            [event for event in steps if event.action == Action.PARKED],
            [event for event in first_time if event.replayed and not event.attempt],
        ),
        (
            [event for event in received if event.at not in ended_at],
            [event for event in received if event.at in ended_at and event.redelivered],
        ),
    )
    passed_at = {event.at for earlier, later in sequels if len(earlier) <= len(later) for event in earlier}
    return next((event for event in reversed(steps) if event.at not in passed_at), steps[-1])


def _decides(answer: MessageEvent, last: MessageEvent, *, has_arrived: bool) -> bool:
    """Return whether an answer decides the state. An acknowledgement proves reception, whatever became of another copy.
    A refusal leaves room for the fate of the next one."""
    if (
        last.dead_in
        or last.action in (Action.RECEIVED, Action.FORWARDED, Action.LOST)
        or last.action not in STATE_AFTER
    ):
        return True
    # An inbox may have stored what the hub took for failed, but not what the hub has refused.
    return not is_refusal(answer) and (has_arrived or last.action not in (Action.REFUSED, Action.DISCARDED))


def _delivered_at(own: list[MessageEvent], answers: Sequence[MessageEvent]) -> datetime | None:
    """Return the time of the first delivery, or of the first one after a death, a loss or a refusal."""
    deliveries = [event for event in own if event.action == Action.FORWARDED]
    if not deliveries:
        return None
    since = deliveries[0].at
    deaths = [event.at for event in own if event.dead_in or event.action == Action.LOST]
    refusals = [answer.at for answer in answers if is_refusal(answer)]
    for event in deliveries[1:]:
        # A copy that the broker redelivered to the hub does not take a refusal back.
        failures = deaths if event.redelivered else deaths + refusals
        if any(since <= at < event.at for at in failures):
            since = event.at
    return since


def _is_from_recipient(answer: MessageEvent, message: MessageEvent) -> bool:
    """Return whether an answer goes from the message's recipient to its sender. A partner hub may stand for either."""
    return message.recipient in (answer.sender, answer.client) and answer.recipient in (message.sender, message.client)


def is_refusal(answer: MessageEvent) -> bool:
    """Return whether an answer says that its author could not use the message."""
    return answer.kind != "Ack" or answer.ack_refused or answer.ack_step == ERROR_STEP
