"""Tracks a channel's unacknowledged deliveries (inputs) and unconfirmed publishes (outputs).

Invariant (docs/delivery.md#settlement): an input is acknowledged only when the broker has confirmed
every output derived from it, and has returned none. Nothing here awaits, so a cancelled task cannot
leave this state half updated.
"""

from collections import deque
from typing import Final

from router.amqp import writer
from router.amqp.properties import pack_number
from router.core.publishing.outputs import Output
from router.core.routing.delivery import Delivery, DeliveryState
from router.errors import FrameError

_ENDS: Final = (DeliveryState.SETTLED, DeliveryState.BROKER)
"""The states in which a delivery no longer counts for the worker's memory."""


class Sizes:
    """The bytes per `DeliveryState`, for all channels of a vhost
    (docs/delivery/workers.md#memory)."""

    def __init__(self) -> None:
        self.by_state = [0] * len(DeliveryState)

    @property
    def pending_bytes(self) -> int:
        """The size of the inputs that wait for a decision or are held for another attempt."""
        return self.by_state[DeliveryState.PENDING] + self.by_state[DeliveryState.HELD]

    @property
    def held_bytes(self) -> int:
        """The size of the held inputs alone. It is included in `pending_bytes`."""
        return self.by_state[DeliveryState.HELD]

    @property
    def unsettled_bytes(self) -> int:
        """The size of the inputs that wait for confirms, plus any new bodies in their outputs."""
        return self.by_state[DeliveryState.UNSETTLED]


class Inputs:
    """The deliveries of one consuming channel, from their arrival until they are acknowledged."""

    def __init__(self, sizes: Sizes) -> None:
        self.sizes = sizes
        self.pending: deque[Delivery] = deque()
        """The deliveries that the worker has not begun to process, in the order of their tags."""
        self._taken: deque[Delivery] = deque()
        """The deliveries that have left `pending` and are not yet acknowledged, in tag order."""
        self.held = 0
        """The number of deliveries in the state HELD."""
        self._left = 0
        """How many of the deliveries in `_taken` were left for the broker to redeliver."""

    def __len__(self) -> int:
        """Count the inputs in progress: taken, and not acknowledged, held or left to the broker."""
        return len(self._taken) - self.held - self._left

    def move(self, delivery: Delivery, state: DeliveryState, more_bytes: int = 0) -> None:
        """Change the state of a delivery, and update the byte counts of the old and the new state.

        `more_bytes` is the size of a new output's body, which is added to the delivery's count.
        Without it, the delivery counts for its own body alone.
        """
        by_state = self.sizes.by_state
        before = delivery.state
        if delivery.counted_bytes:
            by_state[before] -= delivery.counted_bytes
        if state in _ENDS:
            delivery.counted_bytes = 0
        else:
            counted = delivery.counted_bytes + more_bytes if more_bytes else len(delivery.body)
            delivery.counted_bytes = counted
            by_state[state] += counted
        if DeliveryState.HELD in (before, state):
            self.held += (state is DeliveryState.HELD) - (before is DeliveryState.HELD)
        delivery.state = state

    def arrive(self, delivery: Delivery) -> None:
        """Add the channel's next delivery."""
        delivery.ledger = self
        self.pending.append(delivery)
        self.move(delivery, DeliveryState.PENDING)

    def take(self) -> Delivery:
        """Remove and return the oldest pending delivery, so that the caller can process it."""
        delivery = self.pending.popleft()
        self._taken.append(delivery)
        return delivery

    def unsettled(self) -> list[Delivery]:
        """Return the deliveries that are waiting for the broker to confirm their outputs."""
        return [delivery for delivery in self._taken if delivery.state is DeliveryState.UNSETTLED]

    def leave_to_broker(self, *states: DeliveryState) -> None:
        """Stop processing the pending deliveries and all deliveries in the given states.

        They are never acknowledged, so the broker redelivers them when the channel closes.
        """
        for delivery in (*self.pending, *(each for each in self._taken if each.state in states)):
            self.move(delivery, DeliveryState.BROKER)
        self.pending.clear()
        self._left = sum(delivery.state is DeliveryState.BROKER for delivery in self._taken)

    def take_acks(self) -> list[tuple[int, bool]]:
        """Remove the settled inputs, and return the acks to send as `(tag, multiple)`.

        Normally one cumulative ack covers all settled inputs at the front, and those behind an
        unsettled input wait. While any input is held or left to the broker, each settled input gets
        its own ack, because a cumulative ack would cover that input too.
        """
        taken = self._taken
        tag = 0
        if self.held or self._left:
            tags = [
                (delivery.tag, False)
                for delivery in taken
                if delivery.state is DeliveryState.SETTLED
            ]
            self._taken = deque(
                delivery for delivery in taken if delivery.state is not DeliveryState.SETTLED
            )
            return tags
        while taken and taken[0].state is DeliveryState.SETTLED:
            tag = taken.popleft().tag
        return [(tag, True)] if tag else []


TARGETS_KEPT: Final = 2048
"""The number of `basic.publish` frames to cache, at about 300 bytes each.

This is more than the number of recipients that one dispatch queue sends to.
"""


class UnconfirmedOutputs:
    """The unconfirmed publishes of one channel, numbered from 1 as the broker numbers them."""

    def __init__(self, channel: int) -> None:
        self.channel = channel
        self.last_number = 0
        self._open: dict[int, Output] = {}
        """The unconfirmed outputs by publish number, oldest first."""
        self._methods: dict[tuple[str, str], bytes] = {}
        """The frame of `basic.publish` for each exchange and queue."""

    def __len__(self) -> int:
        return len(self._open)

    def publish(
        self, output: Output, now: float, max_frame_bytes: int, frames: list[bytes]
    ) -> None:
        """Give an output the next publish number, and append its AMQP frames to `frames`.

        If this raises, the numbering still matches the broker's.
        """
        method = self._methods.get((output.exchange, output.queue)) or self._new_method(output)
        output.published_at = now
        number = self.last_number + 1
        self.last_number = number
        self._open[number] = output
        frames.append(method)
        properties = b"".join((output.first, pack_number(number), output.last))
        writer.content(self.channel, properties, output.body, max_frame_bytes, frames)

    def _new_method(self, output: Output) -> bytes:
        if len(self._methods) >= TARGETS_KEPT:
            self._methods.clear()
        method = writer.publish_method(self.channel, output.exchange, output.queue)
        self._methods[output.exchange, output.queue] = method
        return method

    def returned(self, number: int) -> None:
        """Note that the broker returned a publish (`basic.return`). Its confirm will follow.

        Raises FrameError if no unconfirmed publish has this number.
        """
        if number not in self._open:
            raise FrameError("a return of a publish that is not open")
        self._open[number].returned = True

    def take(self, number: int, multiple: bool) -> list[Output]:
        """Remove and return the outputs that a confirm or nack covers, oldest first.

        Raises FrameError if it covers none.
        """
        numbers = [number] if number in self._open else []
        if multiple and number <= self.last_number:
            numbers.clear()
            for open_number in self._open:
                if open_number > number:
                    break
                numbers.append(open_number)
        if not numbers:
            raise FrameError("a confirm of a publish that is not open")
        return list(map(self._open.pop, numbers))

    def older_than(self, moment: float) -> list[Output]:
        """Return the unconfirmed outputs published before `moment`, oldest first."""
        late: list[Output] = []
        for output in self._open.values():
            if output.published_at >= moment:
                break
            late.append(output)
        return late

    def shift(self, seconds: float) -> None:
        """Extend the confirm timers by the time for which the broker blocked publishers."""
        for output in self._open.values():
            output.published_at += seconds

    def drain(self) -> list[Output]:
        """Remove and return all unconfirmed outputs, after their channel has closed."""
        left = list(self._open.values())
        self._open.clear()
        return left
