"""Holds messages unacknowledged in a worker until their next attempt
(docs/delivery/order.md#waiting).

Messages that must keep their order form a *sequence*. There is one for each client in strict order,
for each client that is not in the directory yet, and for each case whose vehicles cross between the
health and fire perimeters. Any other held message forms a sequence of its own. The first message of
a sequence is its *head*.

Invariant: only the head of a sequence is processed, because a message that fails after its
successor was published could not be put back in front. A head that fails is held, and tried again
each second. When the worker stops retrying the head, the messages that wait behind it at that
moment get the same fallback (usually parking), in order.
"""

from collections import deque
from typing import Final

from router import names
from router.core.directory.vhost_view import Directory
from router.core.publishing.ledger import Inputs
from router.core.routing.decisions import Convert, Relay, Wait
from router.core.routing.delivery import Delivery, DeliveryState, Fallback, FallbackAction, Role
from router.core.routing.relay import is_about_vehicles, needs_fleet

AGAIN_SECONDS: Final = 1.0
"""The pause between two attempts of a held message, equal to the first retry delay."""
HELD_MAX_SECONDS: Final = 60.0
"""A head that has failed for this long is parked, so that it stops blocking its sequence.

This does not apply to a notice, or to a message that is held alone.
"""
AWAY_SECONDS: Final = 10.0
"""A message for another vhost is held this long even at the hold limit, unless its inbox is full.

The broker node that serves the other vhost may be failing over.
"""
NOTICE_MAX_SECONDS: Final = 600.0
"""A notice that has failed for this long is logged as undeliverable.

The broker would close a channel that left a delivery unacknowledged for half an hour.
"""


class _Sequence:
    """Messages that keep their order. The first one is the head."""

    __slots__ = ("again_at", "failing_since", "is_case", "messages", "name", "reason")

    def __init__(self, name: str, is_case: bool) -> None:
        self.name = name
        self.is_case = is_case
        self.messages: deque[Delivery] = deque()
        self.reason = ""
        """The reason for the head's latest failure."""
        self.failing_since: float | None = None
        self.again_at: float | None = None
        """The time of the head's next attempt, or None if the head is not held."""

    @property
    def is_whole_queue(self) -> bool:
        """Whether all messages of the dispatch queue join this sequence, so none could pass it."""
        return self.messages[0].queue == names.dispatch_queue(self.name)


class HeldMessages:
    """The held messages and the sequences of one consuming channel. Times are monotonic seconds.

    The *hold limit* has two parts. Held messages may use half of `pending_max_bytes`, which all
    queues of the vhost share. If other messages of the queue could pass them, they may also use
    only half of `prefetch`, so that the broker can still deliver those others.
    """

    def __init__(self, inputs: Inputs, prefetch: int, pending_max_bytes: int) -> None:
        self._inputs = inputs
        self._prefetch = prefetch
        self._pending_max_bytes = pending_max_bytes
        self.sequences: dict[str, _Sequence] = {}
        """The sequences by name: a client's id, a case, or the tag of a message that is held alone.
        """
        self.ready: deque[Delivery] = deque()
        """The messages that are due for another attempt. They go before the pending deliveries."""
        self.knows_vehicles = False
        """Whether this worker has read the vehicle states that the queue's last consumer wrote."""
        self.for_vehicles: list[Delivery] = []
        """The messages that wait until `knows_vehicles` is true."""

    # ---- admitting a message ---------------------------------------------------------------------

    def admit(self, delivery: Delivery, directory: Directory, now: float) -> bool:
        """Return whether a new delivery may be processed now.

        If not, the delivery has been queued behind the earlier messages of its client.
        """
        if not (directory.strict_ids or self.sequences) or delivery.role is not Role.DISPATCH:
            return True
        name = delivery.publisher
        # A client has one sequence, whichever key it used. The sequence of a client that was
        # unknown is named after its key.
        if name not in self.sequences and (owner := directory.owners.get(name)):
            name = owner.client.id
        if name in directory.strict_ids or name in self.sequences:
            return self._enter(name, delivery, now)
        return True

    def admit_converted(self, delivery: Delivery, convert: Convert, now: float) -> bool:
        """Return whether a message for another vhost may be converted now.

        If not, the message has been queued behind an earlier message about the vehicles of its
        case, or in `for_vehicles`.
        """
        facts = convert.facts
        starts_sequence = is_about_vehicles(convert)
        if not delivery.sequence and (starts_sequence or (facts.case_id and self.sequences)):
            name = f"{convert.client_id} {facts.sender} {facts.recipient} {facts.case_id}"
            is_in_sequence = starts_sequence or name in self.sequences
            if is_in_sequence and not self._enter(name, delivery, now, is_case=True):
                return False
        if self.knows_vehicles or not needs_fleet(convert):
            return True
        self.for_vehicles.append(delivery)
        self._inputs.move(delivery, DeliveryState.HELD)
        return False

    def _enter(self, name: str, delivery: Delivery, now: float, is_case: bool = False) -> bool:
        """Add a delivery to a sequence, and return whether it is the head."""
        sequence = self.sequences.get(name)
        if sequence is None:
            sequence = _Sequence(name, is_case)
            self.sequences[name] = sequence
        sequence.messages.append(delivery)
        delivery.sequence = name
        if len(sequence.messages) == 1:
            return True
        self._inputs.move(
            delivery, DeliveryState.PENDING if sequence.again_at is None else DeliveryState.HELD
        )
        self._fall_back_if_due(sequence, now)
        return False

    # ---- after a failure -------------------------------------------------------------------------

    def keeps_order(self, delivery: Delivery, reason: str, directory: Directory) -> bool:
        """Return whether a failed message must be held instead of going to a retry queue.

        That is so for a client in strict order and for a case's sequence, because later messages
        would overtake a retried one. A case's message is not held once it has a fallback, or if
        only the error report about its refusal has failed.
        """
        sequence = self.sequences.get(delivery.sequence)
        if sequence is None or not sequence.is_case:
            return delivery.sequence in directory.strict_ids
        return delivery.fallback is None and reason != names.REASON_REPORT_FAILED

    def hold(self, delivery: Delivery, reason: str, now: float) -> bool:
        """Hold a failed message, and the rest of its sequence, until the next attempt.

        If only the notice about a stored message failed, the message leaves its sequence and is
        held alone. If the sequence's fallback is due, it starts now, unless it has just failed too.

        Return whether this is the message's first failure. Return False too if the message only
        joins a sequence behind another message.
        """
        if reason == names.REASON_NOTICE_FAILED and delivery.sequence != _alone(delivery):
            self.leave(delivery)  # the message itself is stored, so its followers may go
        name = delivery.publisher if isinstance(delivery.decision, Wait) else _alone(delivery)
        if not delivery.sequence and not self._enter(name, delivery, now):
            return False
        sequence = self.sequences[delivery.sequence]
        fallback_failed = delivery.fallback is not None
        is_first = sequence.failing_since is None
        if is_first:
            sequence.failing_since = now
        sequence.reason = reason
        sequence.again_at = now + AGAIN_SECONDS
        for message in sequence.messages:
            message.fallback = None
            self._inputs.move(message, DeliveryState.HELD)
        # If the fallback has just failed too, trying it again at once would loop for ever.
        if not fallback_failed:
            self._fall_back_if_due(sequence, now)
        return is_first

    def _fall_back_if_due(self, sequence: _Sequence, now: float) -> None:
        """Stop retrying a failing sequence if its time is up or too many messages are held.

        Its messages then get their fallback, which is usually parking.
        """
        if sequence.again_at is None or sequence.failing_since is None:
            return
        inputs = self._inputs
        is_at_hold_limit = 2 * inputs.sizes.held_bytes > self._pending_max_bytes
        if not sequence.is_whole_queue:
            is_at_hold_limit |= 2 * inputs.held > self._prefetch
        fallback = _choose_fallback(sequence, now - sequence.failing_since, is_at_hold_limit)
        if fallback is not None:
            for message in sequence.messages:
                message.fallback = fallback
            self._wake(sequence, is_failing=False)

    # ---- releasing messages ----------------------------------------------------------------------

    def leave(self, delivery: Delivery) -> None:
        """Remove a finished message from its sequence, if any, and make the next message ready."""
        sequence = self.sequences.get(delivery.sequence)
        delivery.sequence = ""
        delivery.fallback = None
        if sequence is None:
            return
        sequence.messages.popleft()
        if sequence.messages:
            self._wake(sequence, is_failing=False)
        else:
            del self.sequences[sequence.name]

    def wake_due(self, now: float) -> None:
        """Move each held head to `ready` if the time for its next attempt has come."""
        for sequence in self.sequences.values():
            if sequence.again_at is not None and sequence.again_at <= now:
                self._wake(sequence, is_failing=True)

    def wake_released(self, directory: Directory) -> None:
        """Move to `ready` the messages that a new version of the directory unblocks, in order.

        These are all waiting messages of a client in relaxed order, and the first message of a
        client in strict order that was unknown before.
        """
        for sequence in [each for each in self.sequences.values() if each.name in directory.owners]:
            is_held = sequence.again_at is not None
            if sequence.name not in directory.strict_ids:
                del self.sequences[sequence.name]
                for each in sequence.messages:
                    each.sequence = ""
                    each.fallback = None
                self.ready += list(sequence.messages)[0 if is_held else 1 :]
            elif is_held and isinstance(sequence.messages[0].decision, Wait):
                self._wake(sequence, is_failing=False)

    def _wake(self, sequence: _Sequence, is_failing: bool) -> None:
        sequence.again_at = None
        if not is_failing:
            sequence.failing_since = None
        self.ready.append(sequence.messages[0])

    def holds_notice(self, delivery: Delivery) -> bool:
        """Return whether all that remains for a ready message is to send the notice about it."""
        sequence = self.sequences.get(delivery.sequence)
        return sequence is not None and sequence.reason == names.REASON_NOTICE_FAILED

    def shift(self, seconds: float) -> None:
        """Extend the deadlines by the time for which the broker blocked publishers."""
        for sequence in self.sequences.values():
            if sequence.failing_since is not None:
                sequence.failing_since += seconds

    def dissolve(self) -> None:
        """Forget all waiting messages, because this channel will not process them any more.

        Each sequence keeps its head, which may still be waiting for a confirm.
        """
        for sequence in self.sequences.values():
            sequence.messages = deque((sequence.messages[0],))
            sequence.again_at = None
        self.ready.clear()
        self.for_vehicles.clear()


def _alone(delivery: Delivery) -> str:
    """Return the sequence name for a message that is held alone. No client id can equal it."""
    return f"message {delivery.tag}"


def _choose_fallback(
    sequence: _Sequence, failing_seconds: float, is_at_hold_limit: bool
) -> Fallback | None:
    """Return the fallback for a failing sequence, or None if the sequence stays held."""
    head = sequence.messages[0]
    reason = sequence.reason
    if reason == names.REASON_NOTICE_FAILED:
        if is_at_hold_limit or failing_seconds >= NOTICE_MAX_SECONDS:
            return Fallback(FallbackAction.LOG_UNDELIVERABLE, reason)
        return None

    if isinstance(head.decision, Wait):
        fallback = Fallback(FallbackAction.PARK, names.REASON_UNKNOWN_KEY)
    elif sequence.name == _alone(head):
        return None  # neither a retry queue nor the parking queue accepts this message
    else:
        fallback = Fallback(
            FallbackAction.PARK, reason if sequence.is_case else names.REASON_STRICT_ORDER
        )

    if failing_seconds >= HELD_MAX_SECONDS:
        return fallback
    may_be_failing_over = (
        isinstance(head.decision, Convert | Relay) and reason != names.REASON_NACKED
    )
    if not is_at_hold_limit or (may_be_failing_over and failing_seconds < AWAY_SECONDS):
        return None
    return Fallback(FallbackAction.RETRY, reason) if sequence.is_case else fallback
