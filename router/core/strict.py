"""Clients whose messages go out one at a time, while those of other clients pass (docs/delivery.md#order).

These are the clients in strict order, those that the directory does not know yet, and those that have a message about
vehicles under way to another vhost: what the next one becomes there depends on it.

Law: the next message of such a client is decided only when the one before it is settled, because a message that fails
after its successor went out could not go before it again. A message that fails stays unacknowledged in its dispatch
queue and is tried again by the clock. After a minute, or when waiting messages take half of the prefetch, it is parked
together with the followers that it has then, in their order.
"""

from collections import deque
from typing import Final

from router.core.decisions import Convert, Discard, Relay, Wait
from router.core.delivery import Delivery
from router.core.directory import Directory
from router.core.ledger import UnsettledInputs
from router.names import REASON_NOTHING_NEW

AGAIN_SECONDS: Final = 1.0
"""Between two attempts: the first retry delay."""
HELD_MAX_SECONDS: Final = 60.0
"""After this the message is parked, so that its followers do not wait longer."""
AWAY_SECONDS: Final = 10.0
"""A message for another vhost is not parked earlier to make room: a node may be down, and the vhost with it."""


class ClientSequence:
    """One client's messages in one dispatch queue. `head` is the one that is decided on; the followers wait."""

    __slots__ = ("again_at", "client_id", "failing_since", "followers", "head")

    def __init__(self, client_id: str, head: Delivery) -> None:
        self.client_id, self.head = client_id, head
        self.followers: deque[Delivery] = deque()
        self.failing_since: float | None = None
        """The first failure of the head; None while nothing failed."""
        self.again_at: float | None = None
        """When the head is tried again; None while it is being tried."""

    @property
    def held(self) -> bool:
        """Whether the head waits for another attempt."""
        return self.again_at is not None

    @property
    def is_relayed(self) -> bool:
        """Whether the head is for another vhost, also when it became a record alone."""
        decision = self.head.decision
        if isinstance(decision, Discard):
            return decision.reason == REASON_NOTHING_NEW
        return isinstance(decision, Convert | Relay)

    def fail(self, now: float) -> bool:
        """The head could not be delivered. False when it has been tried for long enough."""
        if self.failing_since is None:
            self.failing_since = now
        self.again_at = now + AGAIN_SECONDS
        for each in (self.head, *self.followers):
            each.to_park = False  # there was no room to park
        return now - self.failing_since < HELD_MAX_SECONDS

    def may_be_parked(self, now: float) -> bool:
        """Whether the first message may be parked to make room for other clients."""
        if not self.is_relayed:
            return True
        return self.failing_since is not None and now - self.failing_since >= AWAY_SECONDS

    def give_up(self) -> None:
        """Park the head, and after it whoever follows now."""
        self.failing_since = self.again_at = None
        for follower in self.followers:
            follower.to_park = True


class StrictOrder:
    """The sequences of one consuming channel, by client. What waits in them is held in the channel's ledger."""

    def __init__(self, inputs: UnsettledInputs) -> None:
        self.clients: dict[str, ClientSequence] = {}
        self._inputs = inputs

    def enter(self, client_id: str, delivery: Delivery) -> bool:
        """Whether the delivery is the first of its client, and may be decided on. Otherwise it waits behind them."""
        sequence = self.clients.get(client_id)
        if sequence is None:
            delivery.sequence = self.clients[client_id] = ClientSequence(client_id, delivery)
            return True
        delivery.sequence = sequence
        sequence.followers.append(delivery)
        if sequence.held:
            self._inputs.hold(delivery)
        return False

    def hold(self, sequence: ClientSequence) -> None:
        """Let others pass its head and its followers."""
        for delivery in (sequence.head, *sequence.followers):
            self._inputs.hold(delivery)

    def settled(self, sequence: ClientSequence) -> Delivery | None:
        """The head is settled: its first follower, which is the head now, if there is one."""
        sequence.failing_since = sequence.again_at = None
        if sequence.followers:
            sequence.head = sequence.followers.popleft()
            return sequence.head
        if self.clients.get(sequence.client_id) is sequence:
            del self.clients[sequence.client_id]
        return None

    def released(self, directory: Directory) -> list[Delivery]:
        """What may be decided on by a new directory, in order: everything that waits of a client in relaxed order, and
        the first message of a client in strict order that was unknown before."""
        found: list[Delivery] = []
        for sequence in [each for each in self.clients.values() if each.client_id in directory.owners]:
            if sequence.is_relayed:
                continue
            if sequence.client_id not in directory.strict_ids:
                del self.clients[sequence.client_id]
                for each in (sequence.head, *sequence.followers):
                    each.sequence, each.to_park = None, False
                found += [sequence.head] * sequence.held
                found += sequence.followers
            elif sequence.held and isinstance(sequence.head.decision, Wait):
                sequence.failing_since = sequence.again_at = None
                found.append(sequence.head)
        return found

    def due(self, now: float) -> list[Delivery]:
        """Heads that are to be tried again now."""
        found = [each for each in self.clients.values() if each.again_at is not None and each.again_at <= now]
        for sequence in found:
            sequence.again_at = None
        return [sequence.head for sequence in found]

    def shift(self, seconds: float) -> None:
        """Do not count this time: the broker was blocked."""
        for sequence in self.clients.values():
            if sequence.failing_since is not None:
                sequence.failing_since += seconds

    def dissolve(self) -> list[Delivery]:
        """Forget every sequence. Returns the messages that waited: nobody will decide on them any more."""
        left = [follower for sequence in self.clients.values() for follower in sequence.followers]
        left += [sequence.head for sequence in self.clients.values() if sequence.held]
        for sequence in self.clients.values():
            sequence.followers.clear()
            sequence.again_at = None
        self.clients.clear()
        for delivery in left:
            self._inputs.hold(delivery)
        return left
