"""Reading the queue of parked messages, by `basic.get`, and deleting from it.

Messages that were read and not settled return to their places when the channel closes, also after a
crash. A reading ends after as many messages as there were at its start, so it does not meet those
that are parked again during a replay.

Each return counts as a delivery, so the queue is neither read nor given back under a limit that
`limits` finds.
"""

import asyncio
from collections.abc import AsyncGenerator, AsyncIterator, Callable
from contextlib import asynccontextmanager, suppress
from functools import partial
from typing import Final

from aiormq.abc import AbstractChannel
from pamqp.commands import Basic

from admin.parked.limits import read_danger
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
from router.settings.config import Config
from router.settings.tls import Tell, nobody

ASK_AGAIN_SECONDS: Final = 1.0


class Held:
    """A message that was read and is not settled. Nobody else can read it before the queue is
    closed."""

    __slots__ = ("delivery", "parked")

    def __init__(self, delivery: Delivery, parked: Parked) -> None:
        self.delivery = delivery
        self.parked = parked


class ParkedQueue:
    """A channel on the queue of parked messages. Get one from `opened`."""

    def __init__(self, login: Login, channel: AbstractChannel) -> None:
        self._login = login
        self._channel = channel
        self._unsettled = 0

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
            self._unsettled += 1
            delivery = as_delivery(
                got.delivery_tag, bool(got.redelivered), raw_properties(message), message.body
            )
            yield Held(delivery, describe(delivery, self._login.vhost))

    async def settle(self, held: Held) -> None:
        """Delete a message and wait until the broker has done so. Raises BrokerRefusal, in which
        case it may remain."""
        async with refusals(self._login):
            await self._channel.basic_ack(held.delivery.tag)
            # An acknowledgement has no answer. A channel works in order, so the answer to a later
            # call serves.
            await self._channel.basic_qos(prefetch_count=0, timeout=RPC_TIMEOUT_SECONDS)
        self._unsettled -= 1

    async def hold_while(self, danger: Callable[[], str], tell: Tell) -> None:
        """Keep the unsettled messages for as long as a limit that came during the reading could
        lose one."""
        why = ""
        while self._unsettled and not self._channel.is_closed:
            before = why
            with suppress(ManagementError):  # the last answer stands
                why = await asyncio.to_thread(danger)
            if not why:
                return
            if why != before:
                tell(f"waiting to put the messages back, as that could now lose one: {why}")
            await asyncio.sleep(ASK_AGAIN_SECONDS)


@asynccontextmanager
async def opened(config: Config, vhost: str, tell: Tell = nobody) -> AsyncIterator[ParkedQueue]:
    """Open a vhost's parking queue as the router's user, on a new connection. `tell` says why
    closing has to wait.

    Raises SettingsError, BrokerRefusal, or ClientError if a reading could lose a message.
    """
    login = router_login(config, vhost, "hubex parked")
    danger = partial(read_danger, monitor_api(config) or management_of(config), vhost)
    async with connected(login) as connection:
        try:
            why = await asyncio.to_thread(danger)
        except ManagementError as error:
            why = f"its delivery limit is unknown, because {error}"
        if why:
            raise ClientError(
                f"{names.PARKED} of vhost {vhost!r} was not read, as that could lose a message: "
                f"{why}"
            )
        async with refusals(login):
            channel = await connection.channel(
                timeout=RPC_TIMEOUT_SECONDS, publisher_confirms=False
            )
        queue = ParkedQueue(login, channel)
        try:
            yield queue
        finally:
            await queue.hold_while(danger, tell)
            await close_quietly(channel)


async def drop(
    config: Config, vhost: str, wanted: Callable[[Parked], bool], tell: Tell = nobody
) -> AsyncGenerator[Parked, None]:
    """Delete the wanted messages, yielding each after it is gone. Raises like `opened`."""
    async with opened(config, vhost, tell) as queue:
        async for held in queue.look():
            if wanted(held.parked):
                await queue.settle(held)
                yield held.parked
