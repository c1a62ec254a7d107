"""Reads the parking queue, and deletes messages from it.

Messages that were read and not acknowledged return to the queue when the channel closes, also after
a crash. A quorum queue puts them behind those that were returned earlier and not read again. So a
reader waits until no other reader has any, and takes all messages in one step. Only a queue that is
too large for that (`limits.read_prefetch`) is taken in batches, each by one more consumer.

A pass over the queue ends after as many messages as the queue had at its start, so it does not see
messages that are parked again during a replay.

Each return counts as a delivery. So while `limits` finds a dangerous delivery limit, no pass is
started, and messages that were already read are not returned.
"""

import asyncio
from collections.abc import AsyncGenerator, AsyncIterator, Callable
from contextlib import asynccontextmanager, suppress
from functools import partial
from typing import Final

from aiormq.abc import AbstractChannel, DeliveredMessage
from pamqp.commands import Queue
from pamqp.common import FieldTable

from admin.parked.events import event_of, record
from admin.parked.limits import read_danger, read_prefetch
from admin.parked.message import Parked, as_delivery, describe
from clientlib.connect import (
    RPC_TIMEOUT_SECONDS,
    ClientError,
    Login,
    close_quietly,
    connected,
    refusals,
    router_login,
)
from router import names
from router.broker.management import ManagementError, management_of, monitor_api
from router.broker.transport import raw_properties
from router.core.routing.delivery import Delivery
from router.observe.events import Action
from router.settings.config import Config
from router.tls.contexts import Tell, nobody

ASK_AGAIN_SECONDS: Final = 1.0
"""How often to check whether a dangerous delivery limit has been lifted."""
OTHER_READER_SECONDS: Final = 60.0
"""How long to wait for another reader to give the messages back."""
POLL_SECONDS: Final = 0.1
SILENT_POLLS: Final = 20
"""A command that has just ended still counts as a reader for a moment. Nobody is told of that."""
QUIET_SECONDS: Final = 0.5
"""After this long without a delivery, the messages that are still awaited may have expired."""
CONSUMER_ARGUMENTS: Final[FieldTable] = {"x-consumer-timeout": names.KEPT_MAX_MS}
"""A reader holds its last message for the whole pass, so the broker's usual timeout is too short.

After a timeout, RabbitMQ 4.3 takes the messages back, and an ack no longer deletes one.
"""


class Held:
    """A parked message that was fetched and is not acknowledged.

    No other consumer can get the message until the channel closes.
    """

    __slots__ = ("delivery", "parked")

    def __init__(self, delivery: Delivery, parked: Parked) -> None:
        self.delivery = delivery
        self.parked = parked


class ParkedQueue:
    """An open channel on the parking queue. Create it with `opened`."""

    def __init__(self, login: Login, channel: AbstractChannel, prefetch: int, tell: Tell) -> None:
        self._login = login
        self._channel = channel
        self._prefetch = prefetch
        self._tell = tell
        self._name = f"{names.PARKED} of vhost {login.vhost!r}"
        self._arrived = asyncio.Queue[DeliveredMessage]()
        self._consumers = 0
        self._unsettled = 0

    async def look(self) -> AsyncGenerator[Held]:
        """Yield each parked message once, oldest first. Call it only once. Raises ClientError."""
        async with refusals(self._login):
            count = await self._begin()
        for number in range(count):
            async with refusals(self._login):
                message = await (self._next_message() if number else self._awaited_message())
            if message is None:
                return
            delivery = as_delivery(
                message.delivery_tag or 0,
                bool(message.redelivered),
                raw_properties(message),
                message.body,
            )
            yield Held(delivery, describe(delivery, self._login.vhost))

    async def _begin(self) -> int:
        """Subscribe to the queue, and return how many messages it had."""
        await self._set_prefetch()
        count = await self._count_when_alone()
        await self._subscribe()
        if count:
            return count
        # A queue without a leader is counted as empty too. It has one now, as it took a consumer.
        queue = await self._ask_queue()
        return self._arrived.qsize() + (queue.message_count or 0)

    async def _count_when_alone(self) -> int:
        """Wait until the queue has no reader, and return the number of its messages."""
        clock = asyncio.get_running_loop().time
        deadline = clock() + OTHER_READER_SECONDS
        polls = 0
        while (queue := await self._ask_queue()).consumer_count:
            if clock() > deadline:
                raise self._held_by_another()
            polls += 1
            if polls == SILENT_POLLS:
                self._tell(f"waiting for another reader of {self._name}")
            await asyncio.sleep(POLL_SECONDS)
        return queue.message_count or 0

    async def _next_message(self) -> DeliveredMessage | None:
        """Return the next message, or None if the broker has no more.

        The queue's count includes expired messages, unless they are at its head.
        """
        while self._arrived.empty():
            if self._unsettled >= self._consumers * self._prefetch:
                await self._subscribe()
                return await self._awaited_message()
            with suppress(TimeoutError):
                return await asyncio.wait_for(self._arrived.get(), QUIET_SECONDS)
            queue = await self._ask_queue()
            if self._arrived.empty() and not queue.message_count:
                if queue.consumer_count != self._consumers:
                    raise self._held_by_another()
                return None
        return self._arrived.get_nowait()

    async def _awaited_message(self) -> DeliveredMessage:
        """Wait for a consumer's first message. A reader that began just as this one may hold it."""
        with suppress(TimeoutError):
            return await asyncio.wait_for(self._arrived.get(), RPC_TIMEOUT_SECONDS)
        raise ClientError(f"{self._name} has not sent the messages that it counted: try again")

    def _held_by_another(self) -> ClientError:
        return ClientError(f"another reader holds {self._name}: try again when it has ended")

    async def _set_prefetch(self) -> None:
        await self._channel.basic_qos(prefetch_count=self._prefetch, timeout=RPC_TIMEOUT_SECONDS)

    async def _subscribe(self) -> None:
        async def take(message: DeliveredMessage) -> None:
            self._unsettled += 1
            self._arrived.put_nowait(message)

        await self._channel.basic_consume(
            names.PARKED, take, arguments=CONSUMER_ARGUMENTS, timeout=RPC_TIMEOUT_SECONDS
        )
        self._consumers += 1

    async def _ask_queue(self) -> Queue.DeclareOk:
        """Return the queue's counts. The answer follows the deliveries that are on their way."""
        return await self._channel.queue_declare(
            names.PARKED, passive=True, timeout=RPC_TIMEOUT_SECONDS
        )

    async def settle(self, held: Held) -> None:
        """Delete a message, and wait until the broker has done so.

        Raises BrokerRefusal, in which case the message may still be in the queue.
        """
        async with refusals(self._login):
            await self._channel.basic_ack(held.delivery.tag)
            # The broker does not answer an ack. A channel works in order, so the answer to the next
            # call proves that the ack was processed.
            await self._set_prefetch()
        self._unsettled -= 1

    async def hold_while(self, danger: Callable[[], str]) -> None:
        """Keep the fetched messages unacknowledged while returning them could lose a message.

        That happens if a delivery limit was set during the pass. `danger` returns the reason, or ""
        if returning is safe. Each new reason is told.
        """
        reason = ""
        while self._unsettled and not self._channel.is_closed:
            previous_reason = reason
            with suppress(ManagementError):  # keep the previous answer
                reason = await asyncio.to_thread(danger)
            if not reason:
                return
            if reason != previous_reason:
                self._tell(
                    f"waiting to put the messages back, as that could now lose one: {reason}"
                )
            await asyncio.sleep(ASK_AGAIN_SECONDS)


@asynccontextmanager
async def opened(config: Config, vhost: str, tell: Tell = nobody) -> AsyncIterator[ParkedQueue]:
    """Open a vhost's parking queue as the router's user, on a new connection.

    `tell` is called with the reason if reading or closing has to wait. Raises SettingsError,
    BrokerRefusal, or ClientError if reading the queue could lose a message.
    """
    login = router_login(config, vhost, "hubex parked")
    api = monitor_api(config) or management_of(config)
    danger = partial(read_danger, api, vhost)
    async with connected(login) as connection:
        try:
            reason = await asyncio.to_thread(danger)
        except ManagementError as error:
            reason = f"its delivery limit is unknown, because {error}"
        if reason:
            raise ClientError(
                f"{names.PARKED} of vhost {vhost!r} was not read, as that could lose a message: "
                f"{reason}"
            )
        prefetch = await asyncio.to_thread(
            read_prefetch, api, vhost, config.delivery.max_message_bytes
        )
        async with refusals(login):
            channel = await connection.channel(
                timeout=RPC_TIMEOUT_SECONDS, publisher_confirms=False
            )
        queue = ParkedQueue(login, channel, prefetch, tell)
        try:
            yield queue
        finally:
            await queue.hold_while(danger)
            await close_quietly(channel)


async def drop(
    config: Config, vhost: str, wanted: Callable[[Parked], bool], tell: Tell = nobody
) -> AsyncGenerator[Parked]:
    """Delete the parked messages that `wanted` selects, and yield each once it is deleted.

    A message gets the event `dropped` unless another copy of it stays parked. Raises the same
    errors as `opened`.
    """
    events = []
    staying = set[tuple[str, str]]()
    try:
        async with opened(config, vhost, tell) as queue:
            async for held in queue.look():
                event = event_of(Action.DROPPED, held.parked)
                if wanted(held.parked):
                    await queue.settle(held)
                    events.append(event)
                    yield held.parked
                elif event.distribution_id:
                    staying.add((event.client, event.distribution_id))
    finally:
        ended = [each for each in events if (each.client, each.distribution_id) not in staying]
        await record(config, ended, tell)
