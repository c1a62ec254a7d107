"""The watch's connection to the hub's own vhost, on which it reads the stream `hub.events`.

To know that it has caught up, a watch publishes a barrier: an empty entry with a random routing
key. When it reads that barrier back, it has read everything that was in the stream before.

Several watches may run. The active one, which sends the notices, holds a lock: an exclusive queue.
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
from router.broker.connection import acknowledge_entry
from router.broker.transport import raw_properties
from router.directory.reader import version_in_force
from router.errors import BrokerError
from router.names import BATCH_CLOCK_HEADER, BATCH_ROUTING_HEADER, DIRECTORY, EVENTS, EVENTS_LOCK
from router.observe.stream import BATCH_MAX_BYTES
from router.status.watches import WatchState

PREFETCH: Final = 64
"""The prefetch count on the stream. A batch has up to 512 KiB, but most are empty heartbeats."""
PAUSE_SHARE: Final = 0.05
"""After storing entries, the listener pauses for this share of the time that storing took.

Storing blocks the event loop, and sending a notice needs about twenty iterations of the loop.
Without the pause, a flood of events would delay the notices.
"""
SILENT_SECONDS: Final = 15.0
"""If the stream delivers nothing for this long after a barrier, its node is taken as cut off."""
TAKE_OVER_SECONDS: Final = 6.0
"""A standby asks for the lock only after this long without a barrier from the active watch.

It does not ask more often, because the broker logs each refusal.
"""
CLOCK_MARGIN_SECONDS: Final = 300.0
"""When resuming by timestamp, start this much earlier, in case the broker's clock is behind.

A batch that is read twice is recognised by its number, and counts once.
"""
ANNOUNCE_SECONDS: Final = 2.0
QUICK_LOOKS: Final = 20
"""How many of a connection's first looks at the state come after a tenth of `ANNOUNCE_SECONDS`.

A watch takes the lock just after it has connected. Until it says so, the hub's health is DEGRADED.
"""
SHOWN_STATES: Final = 4
"""How many of the consumers that `announce` creates are kept.

The management API lists a new consumer up to 5 s late, so its predecessors must stay a while.
"""
BARRIER_PREFIX: Final = "mark/"
_ACTIVE_BARRIER_PREFIX: Final = f"{BARRIER_PREFIX}active/"
_OFFSET: Final = "x-stream-offset"
_ENDED: Final = "the broker ended the subscription"


class StreamEntry(Struct, frozen=True, gc=False):
    """A message of the stream, with its routing `key`: a batch of events, or a barrier.

    The last two fields are the headers of a worker's batch, or None if it has none.
    """

    offset: int
    key: str
    body: bytes
    clock_at: float | None = None
    routing_seconds: float | None = None


def _entry_of(message: DeliveredMessage) -> StreamEntry:
    properties = parse(raw_properties(message))
    offset, key = properties.number(_OFFSET), message.routing_key or ""
    if clock_ms := properties.number(BATCH_CLOCK_HEADER):
        routing_ms = properties.number(BATCH_ROUTING_HEADER)
        return StreamEntry(offset, key, message.body, clock_ms / 1000, routing_ms / 1000)
    return StreamEntry(offset, key, message.body)


async def subscribe(
    channel: AbstractChannel, offset: int | str | datetime, stream: str = EVENTS
) -> Callable[[], Awaitable[list[StreamEntry]]]:
    """Start consuming a stream at an offset, and return a function that reads entries.

    That function waits for one entry, and returns it together with the entries that have already
    arrived, up to about `BATCH_MAX_BYTES`.
    """
    arrived = asyncio.Queue[DeliveredMessage | None]()
    channel.closing.add_done_callback(lambda _: arrived.put_nowait(None))
    channel.on_consumer_cancel_callbacks.add(lambda _: arrived.put_nowait(None))
    await channel.basic_qos(prefetch_count=PREFETCH, timeout=RPC_TIMEOUT_SECONDS)
    await channel.basic_consume(
        stream, arrived.put, arguments={_OFFSET: offset}, timeout=RPC_TIMEOUT_SECONDS
    )

    async def read() -> list[StreamEntry]:
        entries = list[StreamEntry]()
        size_bytes = 0
        tag = 0
        while not entries or (size_bytes < BATCH_MAX_BYTES and not arrived.empty()):
            if (message := await arrived.get()) is None:
                raise BrokerRefusal(_ENDED)
            entries.append(_entry_of(message))
            size_bytes = size_bytes + len(message.body)
            tag = message.delivery_tag or 0
        # A stream keeps acknowledged entries: the ack only asks the broker for more.
        await channel.basic_ack(tag, multiple=True)
        return entries

    return read


class Listener:
    """Reads the stream and competes for the lock, for the lifetime of one connection.

    The methods raise aiormq's errors and BrokerRefusal.
    """

    def __init__(self, connection: AbstractConnection) -> None:
        self._connection = connection
        self._channel: AbstractChannel | None = None
        self.is_active = False
        """Whether this watch holds the lock, or replaces a holder that writes no barriers."""
        self._barrier = ""
        self._barrier_returned = asyncio.Event()
        self._barrier_sent_at = time.monotonic()
        self._round_trip_seconds = 0.0
        self._heard_at = -inf
        self._other_active_at = -inf
        self._refusals = 0

    @property
    def behind_seconds(self) -> float:
        """The lag of this watch: the last barrier's round trip, or the age of a pending one."""
        return max(
            self._round_trip_seconds,
            0.0 if self._barrier_returned.is_set() else time.monotonic() - self._barrier_sent_at,
        )

    async def _new_channel(self) -> AbstractChannel:
        return await self._connection.channel(timeout=RPC_TIMEOUT_SECONDS, on_return_raises=True)

    async def _own_channel(self) -> AbstractChannel:
        if self._channel is None or self._channel.is_closed:
            self._channel = await self._new_channel()
        return self._channel

    async def _write_barrier(self) -> str:
        self._barrier = (
            f"{_ACTIVE_BARRIER_PREFIX if self.is_active else BARRIER_PREFIX}{secrets.token_hex(8)}"
        )
        await (await self._own_channel()).basic_publish(
            b"",
            exchange=EVENTS,
            routing_key=self._barrier,
            mandatory=True,
            timeout=RPC_TIMEOUT_SECONDS,
        )
        return self._barrier

    async def is_same_stream(self, offset: int, key: str) -> bool:
        """Return whether the stream is still the one that had this routing key at this offset.

        If retention has removed that entry, the stream counts as the same. The end of the stream is
        found with a new barrier, because the replica on this node may be behind.
        """
        async with asyncio.timeout(SILENT_SECONDS):
            read = await subscribe(channel := await self._new_channel(), "next")
            entries = list[StreamEntry]()
            barrier = await self._write_barrier()
            while not (end := [entry for entry in entries if entry.key == barrier]):
                entries = await read()
            await channel.close()
            if end[0].offset <= offset:
                return False
            # Start one entry earlier: if this is another stream, the broker may have used this very
            # offset to begin a new segment.
            read = await subscribe(channel := await self._new_channel(), max(offset - 1, 0))
            entries = []
            while not entries or entries[-1].offset < offset:
                entries += await read()
            await channel.close()
        return entries[0].offset > offset or any(
            (entry.offset, entry.key) == (offset, key) for entry in entries
        )

    async def directory_origin(self) -> int:
        """Return the number of the first version of the directory on this broker.

        A different number shows that the directory was created anew.
        """
        try:
            return (await version_in_force(self._new_channel)).first_number
        except BrokerError as error:
            raise BrokerRefusal(f"the directory: {error.what}") from None

    async def read(
        self, offset: int, take: Callable[[list[StreamEntry]], None], stored_at: float = 0.0
    ) -> None:
        """Pass the entries after an offset to `take`, until cancelled.

        `take` may also get the entry at the offset itself. If the offset is -1, pass the entries
        that may be newer than the epoch time `stored_at`, or all entries if `stored_at` is 0.
        """
        since = (
            datetime.fromtimestamp(stored_at - CLOCK_MARGIN_SECONDS, UTC) if stored_at else "first"
        )
        read = await subscribe(await self._new_channel(), since if offset < 0 else offset)
        while True:
            entries = await read()
            self._heard_at = time.monotonic()
            # Skip entries that are already stored: `take` would succeed without proving that the
            # file works.
            if entries[-1].offset > offset:
                take(entries)
            for entry in entries:
                if entry.key == self._barrier:
                    self._round_trip_seconds = time.monotonic() - self._barrier_sent_at
                    self._barrier_returned.set()
                elif entry.key.startswith(_ACTIVE_BARRIER_PREFIX) and self._other_active_at > -inf:
                    # Another watch is active, so this one stands by.
                    self.is_active = False
                    self._other_active_at = self._heard_at
                    self._refusals = 0
            await asyncio.sleep(PAUSE_SHARE * (time.monotonic() - self._heard_at))

    async def catch_up(self) -> None:
        """Write a barrier, and wait until `read` has passed on every entry before it.

        Raises BrokerRefusal if the stream delivers nothing for `SILENT_SECONDS`.
        """
        self._barrier_sent_at = time.monotonic()
        self._barrier_returned.clear()
        await self._write_barrier()
        while not self._barrier_returned.is_set():
            try:
                await asyncio.wait_for(self._barrier_returned.wait(), SILENT_SECONDS)
            except TimeoutError:
                if time.monotonic() - self._heard_at >= SILENT_SECONDS:
                    raise BrokerRefusal(f"the stream {EVENTS} brings nothing") from None

    async def try_lock(self) -> None:
        """Take the lock if it is free, or check that this watch still holds it.

        The lock is an exclusive queue, so the broker releases it when the connection closes.
        Nothing is tried within `TAKE_OVER_SECONDS` of a refusal or of the holder's last barrier.
        After three refusals without such a barrier, this watch becomes active without the lock.
        """
        if time.monotonic() - self._other_active_at < TAKE_OVER_SECONDS:
            return
        try:
            await (await self._own_channel()).queue_declare(
                EVENTS_LOCK, exclusive=True, timeout=RPC_TIMEOUT_SECONDS
            )
            self.is_active = True
            self._other_active_at = -inf
        except ChannelLockedResource:
            # A node that is down keeps its exclusive queues. So after three refusals without a
            # barrier from the holder, become active anyway
            # (docs/delivery/watch.md#several-watches).
            self._refusals += 1
            self.is_active = self._refusals >= 3
            self._other_active_at = time.monotonic()


async def announce(connection: AbstractConnection, read_state: Callable[[], WatchState]) -> None:
    """Publish the watch's state for the routers' health checks, until cancelled.

    Each new state becomes the tag of a new consumer on the directory's stream, which the routers
    read through the management API. Raises the same errors as `Listener`.
    """
    channel = await connection.channel(timeout=RPC_TIMEOUT_SECONDS)
    tags = list[str]()
    shown = None
    is_cancelled = asyncio.Event()
    channel.on_consumer_cancel_callbacks.add(lambda _: is_cancelled.set())
    await channel.basic_qos(prefetch_count=1, timeout=RPC_TIMEOUT_SECONDS)

    for number in count():
        if channel.is_closed or is_cancelled.is_set():
            raise BrokerRefusal(_ENDED)
        if (state := read_state()) != shown:
            shown = state
            tags.append(replace(state, number=number).tag())
            await channel.basic_consume(
                DIRECTORY, acknowledge_entry, consumer_tag=tags[-1], timeout=RPC_TIMEOUT_SECONDS
            )
        if len(tags) > SHOWN_STATES:
            await channel.basic_cancel(tags.pop(0), timeout=RPC_TIMEOUT_SECONDS)
        await asyncio.sleep(ANNOUNCE_SECONDS / 10 if number < QUICK_LOOKS else ANNOUNCE_SECONDS)
