"""A baseline forwarder that has only the hub's AMQP reader and writer.

The difference between the router and this forwarder is the cost of the hub's own work. Properties
and bodies are forwarded unchanged. Each acknowledgement uses `multiple`, up to the last delivery
before which everything is confirmed.
"""

import asyncio
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager

from yarl import URL

from bench.generator.amqp import Publisher, Reader
from bench.generator.jobs import ForwardJob
from bench.rivals.serving import main, url_of
from router.amqp import writer
from router.amqp.reader import Event, ReceivedMessage
from router.names import INBOX_EXCHANGE

Delivery = tuple[int, int]
"""The channel number and the delivery tag of a delivery."""


class UnacknowledgingReader(Reader):
    """A consumer that passes on whole deliveries, and leaves acknowledging them to its caller."""

    def __init__(
        self,
        url: URL,
        on_contents: Callable[[list[ReceivedMessage]], None],
        on_lost: Callable[[str], None],
    ) -> None:
        super().__init__(url, lambda *_: None, on_lost)
        self._on_contents = on_contents

    def _events(self, events: list[Event]) -> None:
        self._on_contents(
            [event for event in events if isinstance(event, ReceivedMessage) and event.tag]
        )

    def acknowledge(self, channel: int, tag: int) -> None:
        """Acknowledge all deliveries up to `tag`."""
        self._link.write(writer.ack(channel, tag, True))


class Settled:
    """Tracks the settled deliveries of one channel, which may be settled in any order.

    `through` is the highest tag up to which all deliveries are settled.
    """

    def __init__(self) -> None:
        self.through = 0
        self._beyond: set[int] = set()

    def settle(self, tag: int) -> None:
        self._beyond.add(tag)
        while self.through + 1 in self._beyond:
            self.through += 1
            self._beyond.remove(self.through)


class NullForwarder:
    """Forwards all queues of a job, with one connection to consume and one to publish."""

    def __init__(self, job: ForwardJob) -> None:
        self._job = job
        self.lost = ""
        url = URL(url_of(job), encoded=True)
        self._source = UnacknowledgingReader(url, self._take, self._broken)
        self._publisher: Publisher[Delivery] = Publisher(url, self._confirmed, self._broken)
        self._settled: dict[int, Settled] = {}
        self._acknowledged: dict[int, int] = {}
        self._ack_planned = False

    async def open(self) -> None:
        """Open both connections and start consuming. Raises BrokerError."""
        await self._publisher.open()
        await self._source.open(self._job.queues, self._job.prefetch)

    async def close(self) -> None:
        await self._source.close()
        await self._publisher.close()

    def _broken(self, reason: str) -> None:
        self.lost = reason

    def _take(self, contents: list[ReceivedMessage]) -> None:
        for each in contents:
            inbox = self._job.inboxes[each.routing_key]
            self._publisher.publish(
                INBOX_EXCHANGE, inbox, each.raw_properties, each.body, (each.channel, each.tag)
            )
        self._publisher.flush()

    def _confirmed(self, delivery: Delivery, stored: bool) -> None:
        if not stored:
            self.lost = "a publish was refused"
            return
        channel, tag = delivery
        self._settled.setdefault(channel, Settled()).settle(tag)
        if not self._ack_planned:
            self._ack_planned = True
            asyncio.get_running_loop().call_soon(self._acknowledge)

    def _acknowledge(self) -> None:
        self._ack_planned = False
        for channel, settled in self._settled.items():
            if settled.through > self._acknowledged.get(channel, 0):
                self._acknowledged[channel] = settled.through
                self._source.acknowledge(channel, settled.through)


@asynccontextmanager
async def forwarding(job: ForwardJob) -> AsyncIterator[Callable[[], str]]:
    """Forward the job's queues while the context is open."""
    forwarder = NullForwarder(job)
    await forwarder.open()
    try:
        yield lambda: forwarder.lost
    finally:
        await forwarder.close()


if __name__ == "__main__":
    main(forwarding)
