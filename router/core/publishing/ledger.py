"""Tracks the unacknowledged deliveries of a consuming channel and the unconfirmed publishes of a
publishing one.

Law (docs/delivery.md#settlement): an input is acknowledged only when every output derived from it
is confirmed and none was returned. Nothing here awaits, so no cancel can strike between a read and
a write.
"""

from collections import deque
from typing import Final

from router.amqp import writer
from router.amqp.properties import pack_number
from router.core.publishing.outputs import Output
from router.core.routing.delivery import Delivery, DeliveryState
from router.errors import FrameError

_PENDING = DeliveryState.PENDING
_HELD = DeliveryState.HELD
_UNSETTLED = DeliveryState.UNSETTLED
_SETTLED = DeliveryState.SETTLED
_BROKER = DeliveryState.BROKER


class Sizes:
    """The bytes in each place, for all channels of a vhost (docs/delivery.md#memory)."""

    def __init__(self) -> None:
        self.by_place = [0] * len(DeliveryState)

    @property
    def pending_bytes(self) -> int:
        """The inputs that wait for a decision, for another attempt, or behind such a message."""
        return self.by_place[_PENDING] + self.by_place[_HELD]

    @property
    def held_bytes(self) -> int:
        """Those of them that others pass."""
        return self.by_place[_HELD]

    @property
    def unsettled_bytes(self) -> int:
        """The inputs that are decided on but not settled, and their outputs that have a body of
        their own."""
        return self.by_place[_UNSETTLED]


class Inputs:
    """The deliveries of one consuming channel, from their arrival until they are acknowledged."""

    def __init__(self, sizes: Sizes) -> None:
        self.sizes = sizes
        self.pending: deque[Delivery] = deque()
        """Those that nobody has looked at yet, in the order of their tags."""
        self._taken: deque[Delivery] = deque()
        """All others, in the same order."""
        self.held = 0
        self._left = 0
        """How many of the taken ones were left to the broker."""
        self.to_requeue: list[int] = []
        """Tags to requeue before any acknowledgement: a cumulative one would settle them."""

    def __len__(self) -> int:
        """Count the inputs that are under way, without the pending and the held ones."""
        return len(self._taken) - self.held - self._left

    def move(self, delivery: Delivery, place: DeliveryState, more_bytes: int = 0) -> None:
        """Put a delivery in a place, and count it there. With `more_bytes`, those of an output, it
        stays and grows."""
        by_place = self.sizes.by_place
        before = delivery.place
        by_place[before] -= delivery.counted_bytes
        if place is _SETTLED or place is _BROKER:
            delivery.counted_bytes = 0
        else:
            delivery.counted_bytes = (
                delivery.counted_bytes + more_bytes if more_bytes else len(delivery.body)
            )
            by_place[place] += delivery.counted_bytes
        if place is _HELD or before is _HELD:
            self.held += (place is _HELD) - (before is _HELD)
        delivery.place = place

    def arrive(self, delivery: Delivery) -> None:
        """Add the channel's next delivery."""
        delivery.ledger = self
        self.pending.append(delivery)
        self.move(delivery, _PENDING)

    def take(self) -> Delivery:
        """Return the first pending delivery, which is under way from now on."""
        delivery = self.pending.popleft()
        self._taken.append(delivery)
        return delivery

    def unsettled(self) -> list[Delivery]:
        """Return the deliveries that are decided on, and whose outputs are not all confirmed."""
        return [delivery for delivery in self._taken if delivery.place is _UNSETTLED]

    def requeue(self) -> None:
        """Give the first pending delivery back to the broker."""
        delivery = self.pending.popleft()
        self.move(delivery, _BROKER)
        self.to_requeue.append(delivery.tag)

    def leave_to_broker(self, *places: DeliveryState) -> None:
        """Give up all deliveries in these places, and the pending ones. The broker redelivers
        them."""
        for delivery in (*self.pending, *(each for each in self._taken if each.place in places)):
            self.move(delivery, _BROKER)
        self.pending.clear()
        self._left = sum(delivery.place is _BROKER for delivery in self._taken)

    def take_acks(self) -> list[tuple[int, bool]]:
        """Remove the settled inputs and return their acknowledgements as `(tag, multiple)`.

        Normally one cumulative tag covers the settled prefix. While others pass an input, each gets
        its own.
        """
        taken = self._taken
        tag = 0
        if self.held or self._left:
            tags = [(delivery.tag, False) for delivery in taken if delivery.place is _SETTLED]
            self._taken = deque(delivery for delivery in taken if delivery.place is not _SETTLED)
            return tags
        while taken and taken[0].place is _SETTLED:
            tag = taken.popleft().tag
        return [(tag, True)] if tag else []


TARGETS_KEPT: Final = 2048
"""The number of `basic.publish` frames to cache, about 300 bytes each: more than one dispatch queue
has recipients."""


class UnconfirmedOutputs:
    """Publishes of one channel in confirm mode, numbered from 1 as the broker numbers them."""

    def __init__(self, channel: int) -> None:
        self.channel = channel
        self.last_number = 0
        self._open: dict[int, Output] = {}
        """By number, in the order of their publishing."""
        self._methods: dict[tuple[str, str], bytes] = {}
        """The frame of `basic.publish` for each exchange and queue."""

    def __len__(self) -> int:
        return len(self._open)

    def publish(
        self, output: Output, now: float, max_frame_bytes: int, frames: list[bytes]
    ) -> None:
        """Append the frames of a publish and number it. An exception leaves the numbering in step
        with the broker's."""
        method = self._methods.get((output.exchange, output.queue)) or self._new_method(output)
        output.published_at = now
        self.last_number = number = self.last_number + 1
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
        """Note the `basic.return` of a publish, whose confirm will follow. Raises FrameError for an
        unknown number."""
        if number not in self._open:
            raise FrameError("a return of a publish that is not open")
        self._open[number].returned = True

    def take(self, number: int, multiple: bool) -> list[Output]:
        """Remove and return the outputs that an ack or nack covers, oldest first. Raises FrameError
        if there are none.
        """
        numbers = [number] if number in self._open else []
        if multiple and number <= self.last_number:
            numbers.clear()
            for each in self._open:
                if each > number:
                    break
                numbers.append(each)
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
