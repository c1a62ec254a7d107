"""Tracks the unacknowledged deliveries of a consuming channel and the unconfirmed publishes of a publishing one.

Law (docs/delivery.md#settlement): an input is acknowledged only when every output derived from it is confirmed and none
was returned. Nothing here awaits, so no cancel can strike between a read and a write.
"""

from collections import deque
from collections.abc import Callable
from typing import Final

from router.amqp import writer
from router.amqp.properties import pack_number
from router.core.delivery import Delivery
from router.core.outputs import Output
from router.errors import FrameError


class UnsettledInputs:
    """Deliveries of one consuming channel, in the order of their tags."""

    def __init__(self) -> None:
        self._waiting: deque[Delivery] = deque()
        self.add: Callable[[Delivery], None] = self._waiting.append
        """Adds the next delivery. Tags only grow within a channel."""
        self.held = 0
        """How many wait for another attempt or behind such a message: nothing is published for them."""
        self.to_requeue: list[int] = []
        """Tags of deliveries that were never added. Reject them before any acknowledgement: a cumulative one would
        settle them."""

    def __len__(self) -> int:
        """Count the inputs that are being decided on or published, without the held ones."""
        return len(self._waiting) - self.held

    def hold(self, delivery: Delivery) -> None:
        """Mark a delivery as held, so that later ones can be acknowledged before it."""
        self.held += not delivery.held
        delivery.held = True

    def release(self, delivery: Delivery) -> None:
        """Mark a held delivery as active again."""
        self.held -= delivery.held
        delivery.held = False

    def open_bytes(self) -> int:
        """Return the size of the inputs that are not held, including their converted copies for other vhosts."""
        return sum(len(delivery.body) + delivery.relayed_bytes for delivery in self._waiting if not delivery.held)

    def take_acks(self) -> list[tuple[int, bool]]:
        """Remove the settled inputs and return their acknowledgements as `(tag, multiple)`.

        Normally one cumulative tag covers the settled prefix. While any input is held, each gets its own.
        """
        waiting, tag = self._waiting, 0
        while not self.held and waiting and waiting[0].settled:
            tag = waiting.popleft().tag
        tags = [(tag, True)] if tag else []
        if self.held:
            tags += [(delivery.tag, False) for delivery in waiting if delivery.settled]
            left = [delivery for delivery in waiting if not delivery.settled]
            waiting.clear()
            waiting.extend(left)
        return tags


TARGETS_KEPT: Final = 2048
"""The number of `basic.publish` frames to cache, about 300 bytes each: more than one dispatch queue has recipients."""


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

    def publish(self, output: Output, now: float, max_frame_bytes: int, frames: list[bytes]) -> None:
        """Append the frames of a publish and number it. An exception leaves the numbering in step with the broker's."""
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
        """Note the `basic.return` of a publish, whose confirm will follow. Raises FrameError for an unknown number."""
        if number not in self._open:
            raise FrameError("a return of a publish that is not open")
        self._open[number].returned = True

    def take(self, number: int, multiple: bool) -> list[Output]:
        """Remove and return the outputs that an ack or nack covers, oldest first. Raises FrameError if there are
        none."""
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
