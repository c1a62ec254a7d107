"""Reads the vehicle state of one vhost from the stream `hub.cases`.

The module `router.core.routing.fleets` keeps that state in memory.

A power cut can lose the stream's newest entries. So each connection also reads their copy in a
quorum queue, and publishes the missing entries again (docs/delivery/failures.md#power-cuts).
"""

import asyncio
import contextlib
import ssl
import uuid
from collections.abc import AsyncIterator, Callable
from typing import Final

import msgspec
from aiormq.abc import AbstractChannel, DeliveredMessage
from aiormq.exceptions import ChannelAccessRefused, ChannelNotFoundEntity
from pamqp.commands import Basic
from pamqp.common import FieldTable
from yarl import URL

from router.broker.connection import (
    RPC_TIMEOUT_SECONDS,
    Link,
    PersistentLink,
    acknowledge_entry,
    broker_errors,
)
from router.core.routing.fleets import Fleets
from router.errors import BrokerError
from router.names import CASES, CASES_COPY

PREFETCH: Final = 256
COPY_PREFETCH: Final = 65_535
"""The prefetch for reading the copy, which is the highest that AMQP allows.

The whole copy is read without acknowledging, so that it is still there for the next worker.
"""
COPY_SECONDS: Final = 30.0
"""The time allowed for reading the copy. It is long because workers read it one at a time."""
_PERSISTENT: Final = Basic.Properties(delivery_mode=2)
MISSING: Final = f"the broker has no stream {CASES} yet: run `hubex topology apply`"


class CasesLink(PersistentLink):
    """A connection that keeps `fleets` up to date from the stream `hub.cases`.

    After each reconnect the stream is read from its start: a restore creates a new stream, in which
    an old offset means nothing.
    """

    def __init__(
        self,
        url: URL,
        tls: Callable[[], ssl.SSLContext | None],
        fleets: Fleets,
        failed: Callable[[str], None],
    ) -> None:
        super().__init__(url, tls)
        self._fleets = fleets
        self._report_failure = failed
        self._channel: AbstractChannel | None = None
        self._open = asyncio.Event()
        self._barriers: dict[bytes, asyncio.Event] = {}
        self._streamed: set[int] | None = None
        """The hashes of the stream's messages, until they have been compared with the copy."""

    async def catch_up(self, timeout_seconds: float) -> bool:
        """Wait until everything now in the stream has been read. Return False on timeout or error.

        This publishes a barrier (a unique entry) to the stream, and waits until it is read back.
        """
        try:
            async with asyncio.timeout(timeout_seconds):
                await self._open.wait()
                if self._channel is None:
                    return False  # the connection closed right after it opened
                async with broker_errors(), self._published(self._channel, _new_barrier()) as read:
                    await read.wait()
        except TimeoutError, BrokerError:
            return False
        return True

    @contextlib.asynccontextmanager
    async def _published(
        self, channel: AbstractChannel, barrier: bytes
    ) -> AsyncIterator[asyncio.Event]:
        """Publish a barrier, and give an event that is set when the stream has delivered it."""
        read = asyncio.Event()
        self._barriers[barrier] = read
        try:
            await _publish(channel, barrier)
            yield read
        finally:
            del self._barriers[barrier]

    async def _opened(self, link: Link) -> AbstractChannel:
        channel = await link.plain_channel()
        channel.on_consumer_cancel_callbacks.add(lambda _: self._lost.set())
        streamed: set[int] = set()
        self._streamed = streamed
        async with broker_errors():
            try:
                await channel.basic_qos(prefetch_count=PREFETCH, timeout=RPC_TIMEOUT_SECONDS)
                arguments: FieldTable = {"x-stream-offset": "first"}
                await channel.basic_consume(
                    CASES, self._taken, arguments=arguments, timeout=RPC_TIMEOUT_SECONDS
                )
            except ChannelNotFoundEntity:
                raise BrokerError(MISSING) from None
        async with broker_errors(), asyncio.timeout(COPY_SECONDS):
            for body in await self._read_copy(await link.plain_channel(), channel):
                if hash(body) not in streamed and self._take(body):
                    await _publish(channel, body)
        self._channel = channel
        self._streamed = None
        self._open.set()
        return channel

    async def _read_copy(
        self, copy_channel: AbstractChannel, stream_channel: AbstractChannel
    ) -> list[bytes]:
        """Read the stream and its copy up to one barrier, and return the copy's messages.

        Return [] at once if the copy's queue does not exist or may not be read.
        """
        bodies = list[bytes]()
        barrier = _new_barrier()
        has_barrier = asyncio.Event()

        async def collect(message: DeliveredMessage) -> None:
            if message.body == barrier:
                has_barrier.set()
            elif not has_barrier.is_set():
                bodies.append(message.body)

        try:
            await copy_channel.basic_qos(prefetch_count=COPY_PREFETCH, timeout=RPC_TIMEOUT_SECONDS)
            await copy_channel.basic_consume(CASES_COPY, collect, timeout=RPC_TIMEOUT_SECONDS)
        except ChannelNotFoundEntity, ChannelAccessRefused:
            return []  # `hubex topology apply` has not made the copy's queue yet

        async with self._published(stream_channel, barrier) as read:
            await has_barrier.wait()
            # The next worker need not wait until the stream is read.
            await copy_channel.close()
            await read.wait()
        return bodies

    def _take(self, body: bytes) -> bool:
        """Pass a stream entry to `fleets`. Return False if it cannot be decoded, like a barrier."""
        try:
            self._fleets.take(body)
        except msgspec.DecodeError:
            return False
        return True

    async def _taken(self, message: DeliveredMessage) -> None:
        if self._lost.is_set():
            return  # an entry may have been skipped, so a barrier would prove nothing
        with self._callback():
            if message.body in self._barriers:
                self._barriers[message.body].set()
            if self._streamed is not None:
                self._streamed.add(hash(message.body))
            self._take(message.body)
        await acknowledge_entry(message)

    def _failed(self, reason: str) -> None:
        self._report_failure(reason or "the connection to the stream of cases was lost")

    def _closed(self) -> None:
        self._channel = None
        self._streamed = None
        self._open.clear()


def _new_barrier() -> bytes:
    """Return a unique body. A consumer that reads it back has read every earlier entry."""
    return uuid.uuid4().hex.encode()


async def _publish(channel: AbstractChannel, body: bytes) -> None:
    await channel.basic_publish(body, exchange=CASES, mandatory=True, properties=_PERSISTENT)
