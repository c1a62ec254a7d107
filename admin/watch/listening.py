"""Subscribing to the event stream of one vhost, with a queue of its own on `hub.events`.

Events are acknowledged only after they were stored. The queue of `hubex watch` stays for ten minutes after its last
consumer, so a restart misses nothing. After a longer absence the caller learns of the gap.
"""

import asyncio
import sqlite3
import time
from collections.abc import Callable, Coroutine
from typing import Any, Final

import msgspec
from aiormq.abc import AbstractChannel, AbstractConnection, DeliveredMessage
from msgspec import Struct
from pamqp.commands import Basic

from client.connect import RPC_TIMEOUT_SECONDS, BrokerRefusal, Login, connected, refusals
from router.broker.backoff import Backoff
from router.names import EVENTS
from router.observe.events import MessageEvent, decode_events

QUEUE_MAX_BYTES: Final = 64 * 1024 * 1024
"""Ten minutes of 150 messages/s. When it is full, workers count the events that they lose."""
QUEUE_EXPIRES_MS: Final = 600_000
PREFETCH: Final = 100
"""Batches of up to 100 events each: 4 MB."""
_NOT_FOUND: Final = 404
_REFUSED: Final = 403

_ARGUMENTS: Final[dict[str, Any]] = {
    "x-queue-type": "classic",
    "x-max-length-bytes": QUEUE_MAX_BYTES,
    "x-overflow": "reject-publish",
}


class ListeningQueue(Struct, frozen=True):
    """`keys`: the stages that it gets, and the workers' question. Without `outlives` it is deleted with its
    connection."""

    name: str
    keys: tuple[str, ...]
    outlives: bool

    @property
    def arguments(self) -> dict[str, Any]:
        """Arguments of its declaration."""
        return _ARGUMENTS | ({"x-expires": QUEUE_EXPIRES_MS} if self.outlives else {})


WATCH_QUEUE: Final = ListeningQueue(f"{EVENTS}.watch", ("#",), True)


class Batch(Struct, frozen=True):
    """Events as they came: `body` has a line for each. `again`: the broker gave it before; perhaps it was taken in."""

    events: list[MessageEvent]
    body: bytes
    again: bool


class Listener:
    """`take` gets the batches that have arrived. `gap` is called when events were missed because the queue did not
    exist. When one of them raises sqlite3.Error, the broker delivers the batches again. `why` says why no events
    arrive, "" when they do; `say` gets a line when that changes, and errors that it raises end `run`."""

    def __init__(
        self,
        login: Login,
        take: Callable[[list[Batch]], None],
        gap: Callable[[], None],
        say: Callable[[str], None],
        queue: ListeningQueue = WATCH_QUEUE,
    ) -> None:
        self._queue = queue
        self._login, self._take, self._gap, self._say = login, take, gap, say
        self.why = "is starting"
        self.heard_at: float | None = None
        """Monotonic time of the last event or question of a worker."""
        self.unreadable = 0
        """Batches that could not be decoded."""

    async def run(self) -> None:
        """Until cancelled, over as many connections as it takes."""
        backoff = Backoff()
        while True:
            try:
                async with connected(self._login) as connection:
                    await self._listen(connection)
            except BrokerRefusal as error:
                self._tell(str(error))
            except sqlite3.Error as error:
                self._tell(f"cannot store ({error})")
            await asyncio.sleep(backoff.seconds())

    def _tell(self, why: str) -> None:
        if why != self.why:
            self.why = why
            self._say(why or "listening")

    async def _listen(self, connection: AbstractConnection) -> None:
        was_there = await self._queue_is_there(connection)
        arrived: asyncio.Queue[DeliveredMessage | None] = asyncio.Queue()
        async with refusals(self._login):
            channel = await connection.channel(timeout=RPC_TIMEOUT_SECONDS, publisher_confirms=False)
            channel.closing.add_done_callback(lambda _: arrived.put_nowait(None))
            channel.on_consumer_cancel_callbacks.add(lambda _: arrived.put_nowait(None))
            await channel.queue_declare(
                self._queue.name,
                durable=self._queue.outlives,
                exclusive=not self._queue.outlives,
                arguments=self._queue.arguments,
                timeout=RPC_TIMEOUT_SECONDS,
            )
            for key in self._queue.keys:
                await channel.queue_bind(self._queue.name, EVENTS, key, timeout=RPC_TIMEOUT_SECONDS)
            await channel.basic_qos(prefetch_count=PREFETCH, timeout=RPC_TIMEOUT_SECONDS)
        if not was_there:  # only now: while its node is down, the queue can neither be found nor declared
            self._gap()
        await self._subscribe(channel, arrived)
        self._tell("")
        while True:
            messages = [await arrived.get()]
            while not arrived.empty():
                messages.append(arrived.get_nowait())
            await self._heard(channel, [message for message in messages if message is not None])
            if None in messages:
                raise BrokerRefusal("the broker ended the subscription")

    async def _subscribe(self, channel: AbstractChannel, arrived: "asyncio.Queue[DeliveredMessage | None]") -> None:
        """As the only consumer: two would get half of the events each."""
        try:
            async with refusals(self._login):
                consume, name = _into(arrived), self._queue.name
                await channel.basic_consume(name, consume, exclusive=True, timeout=RPC_TIMEOUT_SECONDS)
        except BrokerRefusal as error:
            if error.code == _REFUSED:
                raise BrokerRefusal("another `hubex watch` listens in this vhost", _REFUSED) from error
            raise

    async def _queue_is_there(self, connection: AbstractConnection) -> bool:
        """On a channel of its own, which the broker closes when the queue does not exist."""
        try:
            async with refusals(self._login):
                channel = await connection.channel(timeout=RPC_TIMEOUT_SECONDS, publisher_confirms=False)
                await channel.queue_declare(self._queue.name, passive=True, timeout=RPC_TIMEOUT_SECONDS)
                await channel.close()
        except BrokerRefusal as error:
            if error.code != _NOT_FOUND:
                raise
            return False
        return True

    async def _heard(self, channel: AbstractChannel, messages: list[DeliveredMessage]) -> None:
        self.heard_at = time.monotonic()
        batches, tag = [], 0
        for message in messages:
            delivery = message.delivery
            assert isinstance(delivery, Basic.Deliver) and delivery.delivery_tag is not None
            tag = delivery.delivery_tag
            try:
                if events := decode_events(message.body):
                    batches.append(Batch(events, message.body, bool(delivery.redelivered)))
            except msgspec.DecodeError:
                self.unreadable += 1
        if batches:
            self._take(batches)
        if messages:
            async with refusals(self._login):
                await channel.basic_ack(tag, multiple=True)


def _into(arrived: "asyncio.Queue[DeliveredMessage | None]") -> Callable[[DeliveredMessage], Coroutine[Any, Any, None]]:
    async def consume(message: DeliveredMessage) -> None:
        arrived.put_nowait(message)

    return consume
