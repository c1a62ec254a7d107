"""Reads the parking queue with `basic.get`, and deletes messages from it.

Messages that were read and not acknowledged return to their positions when the channel closes, also
after a crash. A pass over the queue ends after as many messages as the queue had at its start, so
it does not see messages that are parked again during a replay.

Each return counts as a delivery. So while `limits` finds a dangerous delivery limit, no pass is
started, and messages that were already read are not returned.
"""

import asyncio
from collections.abc import AsyncGenerator, AsyncIterator, Callable
from contextlib import asynccontextmanager, suppress
from functools import partial
from typing import Final

from aiormq.abc import AbstractChannel
from pamqp.commands import Basic

from admin.parked.events import event_of, record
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
from router.observe.events import Action
from router.settings.config import Config
from router.tls.contexts import Tell, nobody

ASK_AGAIN_SECONDS: Final = 1.0
"""How often to check whether a dangerous delivery limit has been lifted."""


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

    def __init__(self, login: Login, channel: AbstractChannel) -> None:
        self._login = login
        self._channel = channel
        self._unsettled = 0

    async def look(self) -> AsyncGenerator[Held]:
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
        """Delete a message, and wait until the broker has done so.

        Raises BrokerRefusal, in which case the message may still be in the queue.
        """
        async with refusals(self._login):
            await self._channel.basic_ack(held.delivery.tag)
            # The broker does not answer an ack. A channel works in order, so the answer to the next
            # call proves that the ack was processed.
            await self._channel.basic_qos(prefetch_count=0, timeout=RPC_TIMEOUT_SECONDS)
        self._unsettled -= 1

    async def hold_while(self, danger: Callable[[], str], tell: Tell) -> None:
        """Keep the fetched messages unacknowledged while returning them could lose a message.

        That happens if a delivery limit was set during the pass. `danger` returns the reason, or ""
        if returning is safe; `tell` is called with each new reason.
        """
        reason = ""
        while self._unsettled and not self._channel.is_closed:
            previous_reason = reason
            with suppress(ManagementError):  # keep the previous answer
                reason = await asyncio.to_thread(danger)
            if not reason:
                return
            if reason != previous_reason:
                tell(f"waiting to put the messages back, as that could now lose one: {reason}")
            await asyncio.sleep(ASK_AGAIN_SECONDS)


@asynccontextmanager
async def opened(config: Config, vhost: str, tell: Tell = nobody) -> AsyncIterator[ParkedQueue]:
    """Open a vhost's parking queue as the router's user, on a new connection.

    `tell` is called with the reason if closing has to wait. Raises SettingsError, BrokerRefusal, or
    ClientError if reading the queue could lose a message.
    """
    login = router_login(config, vhost, "hubex parked")
    danger = partial(read_danger, monitor_api(config) or management_of(config), vhost)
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
