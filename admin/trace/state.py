"""How far a message is, by the last line about it and by its recipient's answer. Pure."""

from collections.abc import Iterable, Sequence
from enum import StrEnum

from router.core.message_ids import ERROR_STEP
from router.observe.log_reader import LogLine


class State(StrEnum):
    """Where a message is. A page shows each with a word, a sign and a colour."""

    SENT = "sent"
    """The broker has it; a worker may have taken it."""
    DELIVERED = "delivered"
    """In its recipient's inbox; nothing has shown yet that it was read."""
    ACKNOWLEDGED = "acknowledged"
    FAILED = "failed"
    """Its recipient answered that it could not use it."""
    RETRIED = "retried"
    PARKED = "parked"
    REFUSED = "refused"
    """Its sender got an error report."""
    EXPIRED = "expired"
    DISCARDED = "discarded"
    UNKNOWN = "unknown"
    """The hub's event stream cannot be heard."""


_AFTER = {
    "received": State.SENT,
    "forwarded": State.DELIVERED,
    "refused": State.REFUSED,
    "retried": State.RETRIED,
    "parked": State.PARKED,
    "discarded": State.DISCARDED,
    "expired": State.EXPIRED,
}


def state_of(last: LogLine, answer: LogLine | None) -> State:
    """The state after `last`, the newest line about the message; `answer` is its recipient's, if there is one."""
    # A message may be received once more after it was delivered: a redelivery takes no answer back.
    if answer is not None and last.action in ("forwarded", "received"):
        return State.FAILED if is_refusal(answer) else State.ACKNOWLEDGED
    return _AFTER.get(last.action, State.UNKNOWN)


def most_complete(lines: Sequence[LogLine]) -> LogLine:
    """Of the lines about one message. Those of parked and dead messages may lack fields."""
    best = max(lines, key=lambda line: (bool(line.recipient), bool(line.use_case)))
    # A sender may have used the id again, for somebody else.
    return next((line for line in lines if line.inbox_vhost and line.recipient == best.recipient), best)


def answer_to(message: LogLine, answers: Iterable[LogLine]) -> LogLine | None:
    """The answer that counts: from the message's recipient to its sender, for somebody else's proves nothing. (A
    partner hub speaks for others.) "Received" may come first, and an error afterwards."""
    own = [
        answer
        for answer in answers
        if answer.vhost == (message.inbox_vhost or message.vhost)
        and message.recipient in (answer.sender, answer.client)
        and answer.recipient in (message.sender, message.client)
    ]
    return next(filter(is_refusal, own), own[0] if own else None)


def is_refusal(answer: LogLine) -> bool:
    """Whether an answer says that the message was refused, or failed, at its recipient."""
    return answer.kind != "Ack" or answer.ack_refused or answer.ack_step == ERROR_STEP
