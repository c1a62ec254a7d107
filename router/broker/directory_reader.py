"""Reads the directory: the stream `hub.directory` in the hub's own vhost (docs/delivery.md#the-directory).

The last version is in force. It stays in force while the broker is away, and when a newer one cannot be read.
"""

import asyncio
import contextlib
import ssl
from collections.abc import Callable
from typing import Any, Final

import msgspec
from aiormq.abc import AbstractChannel, DeliveredMessage
from aiormq.exceptions import ChannelNotFoundEntity
from pamqp.common import FieldValue
from yarl import URL

from router.broker.connection import RPC_TIMEOUT_SECONDS, Link, PersistentLink, broker_errors
from router.core.release_2_0 import upgraded_version
from router.core.version import Version
from router.errors import BrokerError
from router.names import DIRECTORY

PREFETCH: Final = 16
"""A stream delivers nothing to a consumer without a prefetch limit."""
MISSING: Final = "the broker has no directory: run `hubex topology apply`"
UNREADABLE: Final = (
    "its last version cannot be read: use the newer release of hubex that wrote it; if there is none, see"
    " docs/how-to/back-up.md"
)
ANSWER_SECONDS: Final = 30.0
"""A stream without a majority of its replicas answers nothing; an election takes less than a second."""


def decode(body: bytes) -> Version:
    """Decode a version of the directory, which release 2.0 may have written. Raises msgspec.DecodeError."""
    return msgspec.convert(upgraded_version(msgspec.json.decode(body, type=dict[str, Any])), Version)


async def subscribe(channel: AbstractChannel, take: Callable[[bytes], None], offset: str = "last") -> None:
    """Call `take` with each version from the "last" or "first" one on, as they come. Raises what aiormq does."""

    async def taken(message: DeliveredMessage) -> None:
        take(message.body)
        assert message.delivery_tag is not None
        await channel.basic_ack(message.delivery_tag)

    await channel.basic_qos(prefetch_count=PREFETCH, timeout=RPC_TIMEOUT_SECONDS)
    arguments: dict[str, FieldValue] = {"x-stream-offset": offset}
    await channel.basic_consume(DIRECTORY, taken, arguments=arguments, timeout=RPC_TIMEOUT_SECONDS)


async def last_version(channel: AbstractChannel) -> Version:
    """Read the current version of the directory, then close the channel.

    Raises aiormq's errors, TimeoutError if nothing arrives in 30 s, and BrokerError if the version is unreadable.
    """
    bodies: list[bytes] = []
    came = asyncio.Event()

    def take(body: bytes) -> None:
        bodies.append(body)
        came.set()

    await subscribe(channel, take)
    await asyncio.wait_for(came.wait(), ANSWER_SECONDS)
    # A channel works in order: after this answer, newer versions of the same batch have arrived too.
    await channel.basic_qos(prefetch_count=1, timeout=RPC_TIMEOUT_SECONDS)
    await channel.close()
    try:
        return decode(bodies[-1])
    except msgspec.DecodeError:
        raise BrokerError(UNREADABLE) from None


async def earlier_version(channel: AbstractChannel, number: int, last: Version) -> Version | None:
    """Find a version in the stream, which keeps some hundred. Return None if `last` comes first.

    Raises aiormq's errors, and TimeoutError after 30 s.
    """
    found: asyncio.Future[Version] = asyncio.get_running_loop().create_future()

    def take(body: bytes) -> None:
        with contextlib.suppress(msgspec.DecodeError):
            if not found.done() and ((version := decode(body)).number == number or version == last):
                found.set_result(version)

    await subscribe(channel, take, "first")
    version = await asyncio.wait_for(found, ANSWER_SECONDS)
    return version if version.number == number else None


class DirectoryLink(PersistentLink):
    """Calls `take` with each version, beginning with the last one, and `failed` with the reason when newer ones cannot
    be read."""

    pause_max_seconds = 2.0
    """Short, because messages are routed by an older version meanwhile."""

    def __init__(
        self,
        url: URL,
        tls: Callable[[], ssl.SSLContext | None],
        take: Callable[[Version], None],
        failed: Callable[[str], None],
    ) -> None:
        super().__init__(url, tls)
        self._take, self._tell_failure = take, failed

    async def _opened(self, link: Link) -> AbstractChannel:
        channel = await link.plain_channel()
        channel.on_consumer_cancel_callbacks.add(lambda _: self._lost.set())
        async with broker_errors():
            try:
                await subscribe(channel, self._received)
            except ChannelNotFoundEntity:
                raise BrokerError(MISSING) from None
        return channel

    def _failed(self, why: str) -> None:
        self._tell_failure(why or "the connection to the directory was lost")

    def _received(self, body: bytes) -> None:
        try:
            version = decode(body)
        except msgspec.DecodeError:
            self._tell_failure(UNREADABLE)
        else:
            self._take(version)
