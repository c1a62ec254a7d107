"""Reading the queue of parked messages, by `basic.get`, and deleting from it.

Messages that were read and not settled return to their places when the channel closes, also after a crash. A reading
ends after as many messages as there were at its start, so it does not meet those that are parked again during a replay.
"""

from collections.abc import AsyncGenerator, AsyncIterator, Callable
from contextlib import asynccontextmanager

from aiormq.abc import AbstractChannel
from pamqp.commands import Basic

from admin.parked.message import Parked, as_delivery, describe
from client.connect import (
    RPC_TIMEOUT_SECONDS,
    Login,
    close_quietly,
    connected,
    refusals,
    router_login,
)
from router import names
from router.broker.transport import raw_properties
from router.core.delivery import Delivery
from router.settings.config import Config


class Held:
    """A message that was read and is not settled. Nobody else can read it before the queue is closed."""

    __slots__ = ("delivery", "parked")

    def __init__(self, delivery: Delivery, parked: Parked) -> None:
        self.delivery, self.parked = delivery, parked


class ParkedQueue:
    """A channel on the queue of parked messages. Get one from `opened`."""

    def __init__(self, login: Login, channel: AbstractChannel) -> None:
        self._login, self._channel = login, channel

    async def look(self) -> AsyncGenerator[Held, None]:
        """Yield each parked message once, oldest first. Raises BrokerRefusal."""
        left = 1
        first = True
        while left > 0:
            async with refusals(self._login):
                message = await self._channel.basic_get(names.PARKED, timeout=RPC_TIMEOUT_SECONDS)
            got = message.delivery
            if not isinstance(got, Basic.GetOk) or got.delivery_tag is None:
                return
            left = (got.message_count or 0) if first else left - 1
            first = False
            delivery = as_delivery(got.delivery_tag, bool(got.redelivered), raw_properties(message), message.body)
            yield Held(delivery, describe(delivery, self._login.vhost))

    async def settle(self, held: Held) -> None:
        """Delete a message and wait until the broker has done so. Raises BrokerRefusal, in which case it may remain."""
        async with refusals(self._login):
            await self._channel.basic_ack(held.delivery.tag)
            # An acknowledgement has no answer. A channel works in order, so the answer to a later call serves.
            await self._channel.basic_qos(prefetch_count=0, timeout=RPC_TIMEOUT_SECONDS)


@asynccontextmanager
async def opened(config: Config, vhost: str) -> AsyncIterator[ParkedQueue]:
    """Open a vhost's parking queue as the router's user, on a new connection. Raises BrokerRefusal or SettingsError."""
    login = router_login(config, vhost, "hubex parked")
    async with connected(login) as connection:
        async with refusals(login):
            channel = await connection.channel(timeout=RPC_TIMEOUT_SECONDS, publisher_confirms=False)
        try:
            yield ParkedQueue(login, channel)
        finally:
            await close_quietly(channel)


async def drop(config: Config, vhost: str, wanted: Callable[[Parked], bool]) -> AsyncGenerator[Parked, None]:
    """Delete the wanted messages, yielding each after it is gone. Raises BrokerRefusal or SettingsError."""
    async with opened(config, vhost) as queue:
        async for held in queue.look():
            if wanted(held.parked):
                await queue.settle(held)
                yield held.parked
