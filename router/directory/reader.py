"""Reads the directory of clients from the stream `hub.directory` in the hub's own vhost.

Each message of the stream is a whole version, and the last one is in force. It stays in force while
the broker is unreachable, and if a newer version cannot be decoded
(docs/delivery/workers.md#the-directory).

A power cut can remove the last versions from the stream. So the last confirmed version also has a
copy in a queue that is synced to disk. A reader looks at that copy first, and accepts no older
version (docs/delivery/failures.md#power-cuts).
"""

import asyncio
import contextlib
import ssl
from collections.abc import Awaitable, Callable
from typing import Any, Final

import msgspec
from aiormq.abc import AbstractChannel, DeliveredMessage
from aiormq.exceptions import ChannelAccessRefused, ChannelNotFoundEntity
from pamqp.commands import Basic
from pamqp.common import FieldValue
from yarl import URL

from router.broker.connection import (
    RPC_TIMEOUT_SECONDS,
    Link,
    PersistentLink,
    acknowledge_entry,
    broker_errors,
)
from router.core.directory.version import Version
from router.directory.release import own_release
from router.errors import BrokerError
from router.names import DIRECTORY, DIRECTORY_COPY

PREFETCH: Final = 16
"""The prefetch count. A stream delivers nothing to a consumer that sets none."""
MISSING: Final = "the broker has no directory: run `hubex topology apply`"
UNREADABLE: Final = (
    "its last version cannot be read: use the newer release of hubex that wrote it; if there is "
    "none, see docs/how-to/back-up.md"
)
TOO_OLD: Final = (
    "its last version is in the format with shared dispatch queues: "
    "see docs/how-to/upgrade.md#stored-data"
)
ANSWER_SECONDS: Final = 30.0
"""How long to wait for the stream, which is silent without a majority of its replicas.

A leader election takes less than a second.
"""
COPY_POLL_SECONDS: Final = 0.05
COPY_POLLS: Final = 60
"""The number of tries of the copy's queue, which looks empty while another reader holds it."""


class VersionTooOld(msgspec.DecodeError):
    """The version's clients share numbered dispatch queues, or those are not yet drained."""


def decode(body: bytes) -> Version:
    """Decode a version of the directory. Raises msgspec.DecodeError, which may be VersionTooOld."""
    fields = msgspec.json.decode(body, type=dict[str, Any])
    if "content" in fields and (not fields.get("has_client_queues") or fields.get("shared_queues")):
        raise VersionTooOld
    return msgspec.convert(fields, Version)


async def copied_version(channel: AbstractChannel) -> Version | None:
    """Read the copy of the last confirmed version, then close the channel.

    Return None if the broker has no copy.
    Raises aiormq's errors, TimeoutError, and BrokerError if the version is unreadable or another
    reader does not release it.
    """
    try:
        body = await _peek(channel)
    except ChannelNotFoundEntity, ChannelAccessRefused:
        return None
    await channel.close()  # the broker puts the message back
    return None if body is None else _decode_or_raise(body)


async def _peek(channel: AbstractChannel) -> bytes | None:
    for _ in range(COPY_POLLS):
        message = await channel.basic_get(DIRECTORY_COPY, timeout=ANSWER_SECONDS)
        if isinstance(message.delivery, Basic.GetOk):
            return message.body
        await asyncio.sleep(COPY_POLL_SECONDS)
    found = await channel.queue_declare(DIRECTORY_COPY, passive=True, timeout=RPC_TIMEOUT_SECONDS)
    if found.consumer_count or found.message_count:
        raise BrokerError(f"another reader holds {DIRECTORY_COPY}")
    return None


def newer_of(streamed: Version | None, copied: Version | None) -> Version | None:
    """Return the newer of the stream's last version and the copy; that version is in force."""
    if streamed is None or (copied is not None and copied.number > streamed.number):
        return copied
    return streamed


async def version_in_force(new_channel: Callable[[], Awaitable[AbstractChannel]]) -> Version:
    """Read the stream and the copy, and return the newer version.

    If the stream does not answer in time, return the copy, or raise TimeoutError if there is none.
    Also raises aiormq's errors, and BrokerError if a version cannot be read.
    """
    copied = await copied_version(await new_channel())
    try:
        streamed = await last_version(await new_channel())
    except TimeoutError:
        if copied is None:
            raise
        return copied  # the stream is empty, or has no majority
    return newer_of(streamed, copied) or streamed


def _decode_or_raise(body: bytes) -> Version:
    try:
        return decode(body)
    except msgspec.DecodeError as error:
        raise BrokerError(_why_unreadable(error)) from None


def _why_unreadable(error: msgspec.DecodeError) -> str:
    return TOO_OLD if isinstance(error, VersionTooOld) else UNREADABLE


async def subscribe(
    channel: AbstractChannel, take: Callable[[bytes], None], offset: str = "last"
) -> None:
    """Call `take` with the body of each version, starting at the offset "last" or "first".

    Raises aiormq's errors.
    """

    async def taken(message: DeliveredMessage) -> None:
        take(message.body)
        await acknowledge_entry(message)

    await channel.basic_qos(prefetch_count=PREFETCH, timeout=RPC_TIMEOUT_SECONDS)
    arguments: dict[str, FieldValue] = {"x-stream-offset": offset}
    await channel.basic_consume(
        DIRECTORY,
        taken,
        arguments=arguments,
        consumer_tag=own_release().tag(),
        timeout=RPC_TIMEOUT_SECONDS,
    )


async def last_version(channel: AbstractChannel) -> Version:
    """Read the last version in the stream, then close the channel.

    Raises aiormq's errors, TimeoutError if nothing arrives in 30 s, and BrokerError if the version
    is unreadable.
    """
    bodies: list[bytes] = []
    has_arrived = asyncio.Event()

    def take(body: bytes) -> None:
        bodies.append(body)
        has_arrived.set()

    await subscribe(channel, take)
    await asyncio.wait_for(has_arrived.wait(), ANSWER_SECONDS)
    # The offset "last" delivers a whole chunk of the stream. A channel works in order, so after the
    # reply to this call the newer versions of that chunk have arrived too.
    await channel.basic_qos(prefetch_count=1, timeout=RPC_TIMEOUT_SECONDS)
    await channel.close()
    return _decode_or_raise(bodies[-1])


async def earlier_version(channel: AbstractChannel, number: int, last: Version) -> Version | None:
    """Search the stream for the version with this number. Return None on reaching `last`.

    The stream keeps a few hundred versions. Raises aiormq's errors, and TimeoutError after 30 s.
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
    """A connection that follows the directory, and reconnects when it is lost.

    It calls `take` with the version in force and with each later one, and `failed` with the reason
    when newer versions cannot be read.
    """

    def __init__(
        self,
        url: URL,
        tls: Callable[[], ssl.SSLContext | None],
        take: Callable[[Version], None],
        failed: Callable[[str], None],
    ) -> None:
        super().__init__(url, tls)
        self._take = take
        self._report_failure = failed
        self._lowest_number = 0
        """The copy's version number. A lower one in the stream is left from a power cut."""
        self._stream_is_current = False
        """Whether this connection has had a version from the stream as new as the copy."""

    async def _opened(self, link: Link) -> AbstractChannel:
        async with broker_errors():
            copied = await copied_version(await link.plain_channel())
        self._lowest_number = copied.number if copied else 0
        self._stream_is_current = False
        channel = await link.plain_channel()
        channel.on_consumer_cancel_callbacks.add(lambda _: self._lost.set())
        async with broker_errors():
            try:
                await subscribe(channel, self._handle_delivery)
            except ChannelNotFoundEntity:
                raise BrokerError(MISSING) from None
        if copied is not None and not self._stream_is_current:
            self._take(copied)
        return channel

    def _failed(self, reason: str) -> None:
        self._report_failure(reason or "the connection to the directory was lost")

    def _handle_delivery(self, body: bytes) -> None:
        with self._callback():
            self._received(body)

    def _received(self, body: bytes) -> None:
        try:
            version = decode(body)
        except msgspec.DecodeError as error:
            # Falling back to the copy would hide the unreadable version.
            self._stream_is_current = True
            self._report_failure(_why_unreadable(error))
            return
        if version.number >= self._lowest_number:
            self._stream_is_current = True
            self._take(version)
