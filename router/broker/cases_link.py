"""Reads the stream `hub.cases` of one vhost: what recipients know of vehicles (`router.core.fleets`)."""

import asyncio
import ssl
import time
from collections.abc import Callable
from itertools import count
from typing import Final

import msgspec
from aiormq.abc import AbstractChannel, DeliveredMessage
from aiormq.exceptions import ChannelNotFoundEntity
from pamqp.commands import Basic
from pamqp.common import FieldValue
from yarl import URL

from router.amqp.properties import parse
from router.broker.connection import RPC_TIMEOUT_SECONDS, Link, PersistentLink, broker_errors
from router.broker.transport import raw_properties
from router.core.fleets import Fleets
from router.errors import BrokerError
from router.names import CASES

PREFETCH: Final = 256
MISSING: Final = f"the broker has no stream {CASES} yet: run `hubex topology apply`"


class CasesLink(PersistentLink):
    """Keeps `fleets` up to date. After a lost connection it goes on where it was: older records of other
    workers, read again, would replace this worker's own."""

    def __init__(
        self,
        url: URL,
        tls: Callable[[], ssl.SSLContext | None],
        fleets: Fleets,
        failed: Callable[[str], None],
    ) -> None:
        super().__init__(url, tls)
        self._fleets, self._tell_failure = fleets, failed
        self._next_offset: int | None = None
        self._channel: AbstractChannel | None = None
        self._open = asyncio.Event()
        self._marks: dict[str, asyncio.Event] = {}
        self._numbers = count(1)

    async def catch_up(self, timeout_seconds: float) -> bool:
        """Read all that was in the stream when this was called. False when that was not possible in time."""
        name = f"mark {next(self._numbers)}"
        read = self._marks[name] = asyncio.Event()
        try:
            async with asyncio.timeout(timeout_seconds):
                await self._open.wait()
                if self._channel is None:
                    return False  # it ended as soon as it was open
                async with broker_errors():
                    await self._channel.basic_publish(
                        self._fleets.mark(name, time.time()),
                        exchange=CASES,
                        mandatory=True,
                        properties=Basic.Properties(delivery_mode=2),
                    )
                await read.wait()
        except (TimeoutError, BrokerError):
            return False
        finally:
            del self._marks[name]
        return True

    async def _opened(self, link: Link) -> AbstractChannel:
        channel = await link.plain_channel()
        channel.on_consumer_cancel_callbacks.add(lambda _: self._lost.set())
        offset: FieldValue = "first" if self._next_offset is None else self._next_offset
        async with broker_errors():
            try:
                await channel.basic_qos(prefetch_count=PREFETCH, timeout=RPC_TIMEOUT_SECONDS)
                arguments = {"x-stream-offset": offset}
                await channel.basic_consume(CASES, self._taken, arguments=arguments, timeout=RPC_TIMEOUT_SECONDS)
            except ChannelNotFoundEntity:
                raise BrokerError(MISSING) from None
        self._channel = channel
        self._open.set()
        return channel

    async def _taken(self, message: DeliveredMessage) -> None:
        offset = parse(raw_properties(message)).value("x-stream-offset")
        if isinstance(offset, int):
            self._next_offset = offset + 1
        try:
            mark = self._fleets.take(message.body)
        except msgspec.DecodeError:  # by another release
            mark = ""
        if mark in self._marks:
            self._marks[mark].set()
        assert message.delivery_tag is not None
        await message.channel.basic_ack(message.delivery_tag)

    def _failed(self, why: str) -> None:
        self._tell_failure(why or "the connection to the stream of cases was lost")

    def _closed(self) -> None:
        self._channel = None
        self._open.clear()
