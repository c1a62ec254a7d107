"""Sequences of messages that go out one at a time, while other messages pass (docs/delivery.md#order).

A sequence has the messages of a client in strict order, of a client that the directory does not know yet, or of one
case whose vehicles go to the other perimeter.

Law: the next message of a sequence is decided only when the one before it is settled, because a message that fails
after its successor went out could not go before it again. A message that fails stays unacknowledged in its dispatch
queue and is tried again by the clock. After a minute, or when waiting messages take half of the prefetch, it leaves
together with the followers that it has then, in their order.
"""

from router.core.decisions import Wait
from router.core.delivery import Delivery, MessageSequence
from router.core.directory import Directory
from router.core.ledger import UnsettledInputs


class StrictOrder:
    """The sequences of one consuming channel, by name. What waits in them is held in the channel's ledger."""

    def __init__(self, inputs: UnsettledInputs) -> None:
        self.sequences: dict[str, MessageSequence] = {}
        self._inputs = inputs

    def enter(self, name: str, delivery: Delivery, is_case: bool = False) -> bool:
        """Add a delivery to a sequence. Return whether it is the first, and so may be decided on."""
        sequence = self.sequences.get(name)
        if sequence is None:
            delivery.sequence = self.sequences[name] = MessageSequence(name, delivery, is_case)
            return True
        delivery.sequence = sequence
        sequence.followers.append(delivery)
        if sequence.held:
            self._inputs.hold(delivery)
        return False

    def hold(self, sequence: MessageSequence) -> None:
        """Hold a sequence's head and followers, so that other messages pass them."""
        for delivery in (sequence.head, *sequence.followers):
            self._inputs.hold(delivery)

    def settled(self, sequence: MessageSequence) -> Delivery | None:
        """Take the settled head off, and return the next head, if there is one."""
        sequence.failing_since = sequence.again_at = None
        if sequence.followers:
            sequence.head = sequence.followers.popleft()
            return sequence.head
        if self.sequences.get(sequence.name) is sequence:
            del self.sequences[sequence.name]
        return None

    def released(self, directory: Directory) -> list[Delivery]:
        """Return what a new directory releases, in order: everything that waits of a client in relaxed order, and
        the first message of a client in strict order that was unknown before."""
        found: list[Delivery] = []
        for sequence in [each for each in self.sequences.values() if each.name in directory.owners]:
            if sequence.name not in directory.strict_ids:
                del self.sequences[sequence.name]
                for each in (sequence.head, *sequence.followers):
                    each.sequence, each.given_up = None, False
                found += [sequence.head] * sequence.held
                found += sequence.followers
            elif sequence.held and isinstance(sequence.head.decision, Wait):
                sequence.failing_since = sequence.again_at = None
                found.append(sequence.head)
        return found

    def due(self, now: float) -> list[Delivery]:
        """Return the heads that are to be tried again now."""
        found = [each for each in self.sequences.values() if each.again_at is not None and each.again_at <= now]
        for sequence in found:
            sequence.again_at = None
        return [sequence.head for sequence in found]

    def shift(self, seconds: float) -> None:
        """Extend the sequences' deadlines by the time for which the broker blocked publishers."""
        for sequence in self.sequences.values():
            if sequence.failing_since is not None:
                sequence.failing_since += seconds

    def dissolve(self) -> list[Delivery]:
        """Forget every sequence, and return the waiting messages, which will not be decided on this channel."""
        left = [follower for sequence in self.sequences.values() for follower in sequence.followers]
        left += [sequence.head for sequence in self.sequences.values() if sequence.held]
        for sequence in self.sequences.values():
            sequence.followers.clear()
            sequence.again_at = None
        self.sequences.clear()
        for delivery in left:
            self._inputs.hold(delivery)
        return left
