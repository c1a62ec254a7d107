"""Messages that wait in a worker, unacknowledged, while others pass them
(docs/delivery.md#waiting).

Messages that must keep their order form a sequence: those of a client in strict order, of a client
that the directory does not know yet, or of one case whose vehicles go to the other perimeter. Any
other message waits alone.

Law: only the head of a sequence is decided on, because a message that fails after its successor
went out could not go before it again. A head that fails is held, and tried again each second. When
it is given up, it leaves together with the followers that it has then, in their order.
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
"""After this a head is parked, so that its followers do not wait longer."""
AWAY_SECONDS: Final = 10.0
"""A message for another vhost is held at least this long, even when room is short: that vhost's
node may be failing over.
"""
NOTICE_MAX_SECONDS: Final = 600.0
"""After this a notice is recorded. The broker would close a channel that held its message for half
an hour."""
_DISPATCH: Final = Role.DISPATCH  # looked up once, as in `delivery`


class _Sequence:
    """Messages that keep their order. The first one is the head."""

    __slots__ = ("again_at", "failing_since", "is_case", "messages", "name", "reason")

    def __init__(self, name: str, is_case: bool) -> None:
        self.name = name
        self.is_case = is_case
        self.messages: deque[Delivery] = deque()
        self.reason = ""
        """Why the head failed last."""
        self.failing_since: float | None = None
        self.again_at: float | None = None
        """When the head is tried again; None unless it is held."""

    @property
    def is_whole_queue(self) -> bool:
        """Whether it takes in all messages of a client's own dispatch queue, so that nothing could
        pass it."""
        return self.messages[0].queue == names.dispatch_queue(self.name)


class HeldMessages:
    """What waits on one consuming channel. Times are monotonic seconds.

    Held messages may take half of `pending_max_bytes`, which all queues of the vhost share. Those
    that other messages may pass may take half of `prefetch`, so that the others can still come.
    """

    def __init__(self, inputs: Inputs, prefetch: int, pending_max_bytes: int) -> None:
        self._inputs = inputs
        self._prefetch = prefetch
        self._pending_max_bytes = pending_max_bytes
        self.sequences: dict[str, _Sequence] = {}
        """By the client's id, by the case, or by the tag of a message that waits alone."""
        self.ready: deque[Delivery] = deque()
        """Messages whose turn it is again. They go before the pending ones."""
        self.knows_vehicles = False
        """Whether this worker has read the records about vehicles that the queue's last consumer
        wrote."""
        self.for_vehicles: list[Delivery] = []
        """Messages that wait until it has."""

    # ---- may it go now? --------------------------------------------------------------------------

    def admit(self, delivery: Delivery, directory: Directory, now: float) -> bool:
        """Return whether a new delivery may be decided on. If not, it waits behind its client's
        earlier ones."""
        if not (directory.strict_ids or self.sequences) or delivery.role is not _DISPATCH:
            return True
        name = delivery.publisher
        # A client has one sequence, whichever key it used. One that was unknown waits under its
        # key.
        if name not in self.sequences and (owner := directory.owners.get(name)):
            name = owner.client.id
        return (
            self._enter(name, delivery, now)
            if name in directory.strict_ids or name in self.sequences
            else True
        )

    def admit_converted(self, delivery: Delivery, convert: Convert, now: float) -> bool:
        """Return whether a message may be converted. If not, it waits behind a message about the
        vehicles of its case, or in `for_vehicles`.
        """
        facts = convert.facts
        begins = is_about_vehicles(convert)
        if not delivery.sequence and (begins or (facts.case_id and self.sequences)):
            name = f"{convert.client_id} {facts.sender} {facts.recipient} {facts.case_id}"
            if (begins or name in self.sequences) and not self._enter(
                name, delivery, now, is_case=True
            ):
                return False
        if self.knows_vehicles or not needs_fleet(convert):
            return True
        self.for_vehicles.append(delivery)
        self._inputs.move(delivery, DeliveryState.HELD)
        return False

    def _enter(self, name: str, delivery: Delivery, now: float, is_case: bool = False) -> bool:
        """Add a delivery to a sequence, and return whether it is the head."""
        sequence = self.sequences.get(name) or self.sequences.setdefault(
            name, _Sequence(name, is_case)
        )
        sequence.messages.append(delivery)
        delivery.sequence = name
        if len(sequence.messages) == 1:
            return True
        self._inputs.move(
            delivery, DeliveryState.PENDING if sequence.again_at is None else DeliveryState.HELD
        )
        self._give_up_if_due(sequence, now)
        return False

    # ---- it has failed ---------------------------------------------------------------------------

    def keeps_order(self, delivery: Delivery, reason: str, directory: Directory) -> bool:
        """Return whether a message that failed must be held, because others would pass it in a
        retry queue. A case does not wait for the report about a refused message.
        """
        sequence = self.sequences.get(delivery.sequence)
        if sequence is None or not sequence.is_case:
            return delivery.sequence in directory.strict_ids
        return delivery.exit is None and reason != names.REASON_REPORT_FAILED

    def hold(self, delivery: Delivery, reason: str, now: float) -> bool:
        """Hold a message and its followers until its next attempt. Return whether this is its first
        failure."""
        if reason == names.REASON_NOTICE_FAILED and delivery.sequence != _alone(delivery):
            self.leave(delivery)  # the message itself is stored, so its followers may go
        name = delivery.publisher if isinstance(delivery.decision, Wait) else _alone(delivery)
        if not delivery.sequence and not self._enter(name, delivery, now):
            return False
        sequence = self.sequences[delivery.sequence]
        came_back = delivery.exit is not None
        is_first = sequence.failing_since is None
        if is_first:
            sequence.failing_since = now
        sequence.reason = reason
        sequence.again_at = now + AGAIN_SECONDS
        for each in sequence.messages:
            each.exit = None
            self._inputs.move(each, DeliveryState.HELD)
        if not came_back:  # its exit has no room either: trying that again at once would never end
            self._give_up_if_due(sequence, now)
        return is_first

    def _give_up_if_due(self, sequence: _Sequence, now: float) -> None:
        if sequence.again_at is None or sequence.failing_since is None:
            return
        inputs = self._inputs
        is_crowded = 2 * inputs.sizes.held_bytes > self._pending_max_bytes
        if not sequence.is_whole_queue:
            is_crowded |= 2 * inputs.held > self._prefetch
        if (way_out := _exit_of(sequence, now - sequence.failing_since, is_crowded)) is not None:
            for each in sequence.messages:
                each.exit = way_out
            self._wake(sequence, is_failing=False)

    # ---- it may go on ----------------------------------------------------------------------------

    def leave(self, delivery: Delivery) -> None:
        """Take the head off its sequence, if it has one, and make the next message ready."""
        sequence = self.sequences.get(delivery.sequence)
        delivery.sequence = ""
        delivery.exit = None
        if sequence is None:
            return
        sequence.messages.popleft()
        if sequence.messages:
            self._wake(sequence, is_failing=False)
        else:
            del self.sequences[sequence.name]

    def wake_due(self, now: float) -> None:
        """Make the heads ready whose next attempt is due."""
        for sequence in self.sequences.values():
            if sequence.again_at is not None and sequence.again_at <= now:
                self._wake(sequence, is_failing=True)

    def wake_released(self, directory: Directory) -> None:
        """Make ready what a new directory releases, in order: everything that waits of a client in
        relaxed order, and the first message of a client in strict order that was unknown before.
        """
        for sequence in [each for each in self.sequences.values() if each.name in directory.owners]:
            is_held = sequence.again_at is not None
            if sequence.name not in directory.strict_ids:
                del self.sequences[sequence.name]
                for each in sequence.messages:
                    each.sequence = ""
                    each.exit = None
                self.ready += list(sequence.messages)[0 if is_held else 1 :]
            elif is_held and isinstance(sequence.messages[0].decision, Wait):
                self._wake(sequence, is_failing=False)

    def _wake(self, sequence: _Sequence, is_failing: bool) -> None:
        sequence.again_at = None
        if not is_failing:
            sequence.failing_since = None
        self.ready.append(sequence.messages[0])

    def holds_notice(self, delivery: Delivery) -> bool:
        """Return whether all that is left to do for a ready message is to send its notice."""
        sequence = self.sequences.get(delivery.sequence)
        return sequence is not None and sequence.reason == names.REASON_NOTICE_FAILED

    def shift(self, seconds: float) -> None:
        """Extend the deadlines by the time for which the broker blocked publishers."""
        for sequence in self.sequences.values():
            if sequence.failing_since is not None:
                sequence.failing_since += seconds

    def dissolve(self) -> None:
        """Forget all that waits: it will not be decided on this channel. A head that is under way
        stays one."""
        for sequence in self.sequences.values():
            sequence.messages = deque((sequence.messages[0],))
            sequence.again_at = None
        self.ready.clear()
        self.for_vehicles.clear()


def _alone(delivery: Delivery) -> str:
    """Return the name of a message's own sequence, which no client can have."""
    return f"message {delivery.tag}"


def _exit_of(sequence: _Sequence, failing_seconds: float, is_crowded: bool) -> Fallback | None:
    """Return how a held head and its followers leave now, or None if they stay."""
    head = sequence.messages[0]
    reason = sequence.reason
    if reason == names.REASON_NOTICE_FAILED:
        return (
            Fallback(FallbackAction.RECORD, reason)
            if is_crowded or failing_seconds >= NOTICE_MAX_SECONDS
            else None
        )
    if isinstance(head.decision, Wait):
        way_out = Fallback(FallbackAction.PARK, names.REASON_UNKNOWN_KEY)
    elif sequence.name == _alone(head):
        return None  # it waits alone because no queue takes it
    else:
        way_out = Fallback(
            FallbackAction.PARK, reason if sequence.is_case else names.REASON_STRICT_ORDER
        )
    if failing_seconds >= HELD_MAX_SECONDS:
        return way_out
    may_be_away = isinstance(head.decision, Convert | Relay) and reason != names.REASON_NACKED
    if not is_crowded or (may_be_away and failing_seconds < AWAY_SECONDS):
        return None
    return Fallback(FallbackAction.RETRY, reason) if sequence.is_case else way_out
