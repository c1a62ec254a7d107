"""The watch's connection to the hub's own vhost: it reads the stream `hub.events`, and holds the
lock if it can.

A watch knows that it has read up to the present when a mark that it has written into the stream
comes back.
"""

import asyncio
import secrets
import time
from collections.abc import Awaitable, Callable
from datetime import UTC, datetime
from itertools import count
from math import inf
from typing import Final

from aiormq.abc import AbstractChannel, AbstractConnection, DeliveredMessage
from aiormq.exceptions import ChannelLockedResource
from msgspec import Struct
from msgspec.structs import replace

from clientlib.connect import RPC_TIMEOUT_SECONDS, BrokerRefusal
from router.amqp.properties import parse
from router.broker.transport import raw_properties
from router.directory.reader import version_in_force
from router.errors import BrokerError
from router.names import DIRECTORY, EVENTS, EVENTS_LOCK
from router.observe.stream import BATCH_MAX_BYTES
from router.status.watches import WatchState

PREFETCH: Final = 64
"""Batches of up to 512 KiB each. Most are heartbeats."""
PAUSE_SHARE: Final = 0.05
"""Storing blocks the event loop, and a notice needs some twenty turns of it. So in a flood the
listener stores one full batch at a time, and then pauses for this share of the time that it took.
"""
SILENT_SECONDS: Final = 15.0
"""A stream that brings nothing for so long after a mark is on a node that is cut off."""
TAKE_OVER_SECONDS: Final = 6.0
"""A stand-by asks for the lock only after so long without a mark of its holder: the broker logs
each refusal."""
CLOCK_MARGIN_SECONDS: Final = 300.0
"""The broker's clock may be so far behind. A batch that is read twice counts once, by its
number."""
ANNOUNCE_SECONDS: Final = 2.0
SHOWN_STATES: Final = 4
"""The broker lists a new consumer up to 5 s late, so the consumers of the last states stay."""
MARK: Final = "mark/"
_OF_ACTIVE: Final = f"{MARK}active/"
_OFFSET: Final = "x-stream-offset"
_ENDED: Final = "the broker ended the subscription"


class Entry(Struct, frozen=True, gc=False):
    """A message of the stream: a worker's batch, or a mark. `key` is its routing key."""

    offset: int
    key: str
    body: bytes


async def _subscribe(
    channel: AbstractChannel, offset: int | str | datetime
) -> Callable[[], Awaitable[list[Entry]]]:
    """Consume the stream. The result waits for an entry, and returns it with those behind it, up to
    a full batch."""
    arrived = asyncio.Queue[DeliveredMessage | None]()
    channel.closing.add_done_callback(lambda _: arrived.put_nowait(None))
    channel.on_consumer_cancel_callbacks.add(lambda _: arrived.put_nowait(None))
    await channel.basic_qos(prefetch_count=PREFETCH, timeout=RPC_TIMEOUT_SECONDS)
    await channel.basic_consume(
        EVENTS, arrived.put, arguments={_OFFSET: offset}, timeout=RPC_TIMEOUT_SECONDS
    )

    async def read() -> list[Entry]:
        entries = list[Entry]()
        size_bytes = 0
        tag = 0
        while not entries or (size_bytes < BATCH_MAX_BYTES and not arrived.empty()):
            if (message := await arrived.get()) is None:
                raise BrokerRefusal(_ENDED)
            entries.append(
                Entry(
                    parse(raw_properties(message)).number(_OFFSET),
                    message.routing_key or "",
                    message.body,
                )
            )
            size_bytes = size_bytes + len(message.body)
            tag = message.delivery_tag or 0
        await channel.basic_ack(tag, multiple=True)  # a stream keeps them: this only asks for more
        return entries

    return read


class Listener:
    """Lives as long as its connection. Methods raise what aiormq does, and BrokerRefusal."""

    def __init__(self, connection: AbstractConnection) -> None:
        self._connection = connection
        self._channel: AbstractChannel | None = None
        self.is_active = False
        """Whether it holds the lock, or stands in for a holder that writes no marks."""
        self._mark = ""
        self._has_mark = asyncio.Event()
        self._marked_at = time.monotonic()
        self._took_seconds = 0.0
        self._heard_at = -inf
        self._other_at = -inf
        self._refusals = 0

    @property
    def behind_seconds(self) -> float:
        """How long its last mark took to come back, or has been away."""
        return max(
            self._took_seconds,
            0.0 if self._has_mark.is_set() else time.monotonic() - self._marked_at,
        )

    async def _new_channel(self) -> AbstractChannel:
        return await self._connection.channel(timeout=RPC_TIMEOUT_SECONDS, on_return_raises=True)

    async def _own_channel(self) -> AbstractChannel:
        if self._channel is None or self._channel.is_closed:
            self._channel = await self._new_channel()
        return self._channel

    async def _write_mark(self) -> str:
        self._mark = f"{_OF_ACTIVE if self.is_active else MARK}{secrets.token_hex(8)}"
        await (await self._own_channel()).basic_publish(
            b"",
            exchange=EVENTS,
            routing_key=self._mark,
            mandatory=True,
            timeout=RPC_TIMEOUT_SECONDS,
        )
        return self._mark

    async def is_same_stream(self, offset: int, key: str) -> bool:
        """Return whether the stream is the one that had this key at this offset. It may have
        dropped that entry.

        Only a new mark shows where it ends: the replica of this node may be behind.
        """
        async with asyncio.timeout(SILENT_SECONDS):
            read = await _subscribe(channel := await self._new_channel(), "next")
            entries = list[Entry]()
            mark = await self._write_mark()
            while not (end := [entry for entry in entries if entry.key == mark]):
                entries = await read()
            await channel.close()
            if end[0].offset <= offset:
                return False
            # From the entry before: in another stream, the broker may have taken this offset for a
            # new segment.
            read = await _subscribe(channel := await self._new_channel(), max(offset - 1, 0))
            entries = []
            while not entries or entries[-1].offset < offset:
                entries += await read()
            await channel.close()
        return entries[0].offset > offset or any(
            (entry.offset, entry.key) == (offset, key) for entry in entries
        )

    async def directory_origin(self) -> int:
        """Return the `first_number` of the directory on this broker."""
        try:
            return (await version_in_force(self._new_channel)).first_number
        except BrokerError as error:
            raise BrokerRefusal(f"the directory: {error.what}") from None

    async def read(
        self, offset: int, take: Callable[[list[Entry]], None], stored_at: float = 0.0
    ) -> None:
        """Pass the entries after an offset to `take`, until cancelled. With an offset of -1, pass
        those that may be newer than the epoch time `stored_at`.
        """
        since = (
            datetime.fromtimestamp(stored_at - CLOCK_MARGIN_SECONDS, UTC) if stored_at else "first"
        )
        read = await _subscribe(await self._new_channel(), since if offset < 0 else offset)
        while True:
            entries = await read()
            self._heard_at = time.monotonic()
            # An entry that is stored already does not show that the file works.
            if entries[-1].offset > offset:
                take(entries)
            for entry in entries:
                if entry.key == self._mark:
                    self._took_seconds = time.monotonic() - self._marked_at
                    self._has_mark.set()
                elif entry.key.startswith(_OF_ACTIVE) and self._other_at > -inf:
                    self.is_active, self._other_at, self._refusals = False, self._heard_at, 0
            await asyncio.sleep(PAUSE_SHARE * (time.monotonic() - self._heard_at))

    async def catch_up(self) -> None:
        """Wait until `read` has passed on all that is in the stream now."""
        self._marked_at = time.monotonic()
        self._has_mark.clear()
        await self._write_mark()
        while not self._has_mark.is_set():
            try:
                await asyncio.wait_for(self._has_mark.wait(), SILENT_SECONDS)
            except TimeoutError:
                if time.monotonic() - self._heard_at >= SILENT_SECONDS:
                    raise BrokerRefusal(f"the stream {EVENTS} brings nothing") from None

    async def try_lock(self) -> None:
        """Take the lock if it is free, or make sure that it still holds it. The broker frees it
        with the connection."""
        if time.monotonic() - self._other_at < TAKE_OVER_SECONDS:
            return
        try:
            await (await self._own_channel()).queue_declare(
                EVENTS_LOCK, exclusive=True, timeout=RPC_TIMEOUT_SECONDS
            )
            self.is_active = True
            self._other_at = -inf
        except ChannelLockedResource:
            # A node that is down keeps its queues: see docs/delivery.md#several-watches.
            self._refusals += 1
            self.is_active = self._refusals >= 3
            self._other_at = time.monotonic()


async def announce(connection: AbstractConnection, read_state: Callable[[], WatchState]) -> None:
    """Show the watch's state to the routers' health whenever it has changed, until cancelled.
    Raises as `Listener`."""
    channel = await connection.channel(timeout=RPC_TIMEOUT_SECONDS)
    tags = list[str]()
    shown = None
    is_cancelled = asyncio.Event()
    channel.on_consumer_cancel_callbacks.add(lambda _: is_cancelled.set())
    await channel.basic_qos(prefetch_count=1, timeout=RPC_TIMEOUT_SECONDS)

    async def skip(message: DeliveredMessage) -> None:
        await channel.basic_ack(message.delivery_tag or 0)

    for number in count():
        if channel.is_closed or is_cancelled.is_set():
            raise BrokerRefusal(_ENDED)
        if (state := read_state()) != shown:
            shown = state
            tags.append(replace(state, number=number).tag())
            await channel.basic_consume(
                DIRECTORY, skip, consumer_tag=tags[-1], timeout=RPC_TIMEOUT_SECONDS
            )
        if len(tags) > SHOWN_STATES:
            await channel.basic_cancel(tags.pop(0), timeout=RPC_TIMEOUT_SECONDS)
        await asyncio.sleep(ANNOUNCE_SECONDS)
