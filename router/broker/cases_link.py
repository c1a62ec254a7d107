"""Read the records about vehicles from the stream `hub.cases` of one vhost (`router.core.fleets`)."""

import asyncio
import ssl
import uuid
from collections.abc import Callable
from contextlib import suppress
from typing import Final

import msgspec
from aiormq.abc import AbstractChannel, DeliveredMessage
from aiormq.exceptions import ChannelNotFoundEntity
from pamqp.commands import Basic
from pamqp.common import FieldTable
from yarl import URL

from router.broker.connection import RPC_TIMEOUT_SECONDS, Link, PersistentLink, broker_errors
from router.core.fleets import Fleets
from router.errors import BrokerError
from router.names import CASES

PREFETCH: Final = 256
MISSING: Final = f"the broker has no stream {CASES} yet: run `hubex topology apply`"


class CasesLink(PersistentLink):
    """Keeps `fleets` up to date. Each connection reads from the first record: after a restore the stream is a new
    one, in which an old offset means nothing."""

    def __init__(
        self,
        url: URL,
        tls: Callable[[], ssl.SSLContext | None],
        fleets: Fleets,
        failed: Callable[[str], None],
    ) -> None:
        super().__init__(url, tls)
        self._fleets, self._tell_failure = fleets, failed
        self._channel: AbstractChannel | None = None
        self._open = asyncio.Event()
        self._marks: dict[bytes, asyncio.Event] = {}

    async def catch_up(self, timeout_seconds: float) -> bool:
        """Write a mark into the stream and read up to it. Return whether that was possible in time."""
        mark = uuid.uuid4().hex.encode()
        read = self._marks[mark] = asyncio.Event()
        try:
            async with asyncio.timeout(timeout_seconds):
                await self._open.wait()
                if self._channel is None:
                    return False  # the connection closed right after it opened
                async with broker_errors():
                    await self._channel.basic_publish(
                        mark,
                        exchange=CASES,
                        mandatory=True,
                        properties=Basic.Properties(delivery_mode=2),
                    )
                await read.wait()
        except (TimeoutError, BrokerError):
            return False
        finally:
            del self._marks[mark]
        return True

    async def _opened(self, link: Link) -> AbstractChannel:
        channel = await link.plain_channel()
        channel.on_consumer_cancel_callbacks.add(lambda _: self._lost.set())
        async with broker_errors():
            try:
                await channel.basic_qos(prefetch_count=PREFETCH, timeout=RPC_TIMEOUT_SECONDS)
                arguments: FieldTable = {"x-stream-offset": "first"}
                await channel.basic_consume(CASES, self._taken, arguments=arguments, timeout=RPC_TIMEOUT_SECONDS)
            except ChannelNotFoundEntity:
                raise BrokerError(MISSING) from None
        self._channel = channel
        self._open.set()
        return channel

    async def _taken(self, message: DeliveredMessage) -> None:
        if message.body in self._marks:
            self._marks[message.body].set()
        with suppress(msgspec.DecodeError):  # marks are not records
            self._fleets.take(message.body)
        assert message.delivery_tag is not None
        await message.channel.basic_ack(message.delivery_tag)

    def _failed(self, why: str) -> None:
        self._tell_failure(why or "the connection to the stream of cases was lost")

    def _closed(self) -> None:
        self._channel = None
        self._open.clear()
