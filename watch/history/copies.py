"""The history's copy on the broker: its format, and reading and writing its stream.

`hub.history` has a copy of each closed day: compressed JSON, in as many entries as the broker's
size limit needs. A watch of release 5 leaves its open days in `hub.history.today`, as a checkpoint.
"""

import asyncio
import secrets
import time
import zlib
from collections.abc import AsyncIterator, Awaitable, Callable, Iterable
from datetime import date
from typing import Final, Self

import msgspec
from aiormq.abc import AbstractChannel
from msgspec import Struct
from pamqp.commands import Basic

from clientlib.connect import RPC_TIMEOUT_SECONDS
from watch.history.days import Day, Weight
from watch.history.tables import DayKey
from watch.stream.listening import BARRIER_PREFIX, StreamEntry, subscribe

PIECE_BYTES: Final = 64 * 1024
UNPACKED_MAX_BYTES: Final = 64 * 1024**2
SILENT_SECONDS: Final = 60.0
"""A stream that brings nothing for this long before its end does not work."""


class _Checkpoint(Struct):
    days: list[Day]


class Copy(Struct, frozen=True):
    """A packed day or checkpoint. A day's `label` lets a reader skip it without unpacking it."""

    label: str
    packed: bytes

    @classmethod
    def of_day(cls, day: Day) -> Self:
        messages, seen_seconds = day.weight
        # Sorted keys share their beginnings, so they compress better.
        packed = zlib.compress(msgspec.json.encode(day, order="deterministic"))
        return cls(f"{day.day}/{day.origin}/{messages}/{seen_seconds}", packed)

    def about(self) -> tuple[DayKey, Weight]:
        """Return which day this is, and its weight. Raises ValueError."""
        day, origin, messages, seen_seconds = self.label.split("/")
        return (date.fromisoformat(day), int(origin)), (int(messages), int(seen_seconds))

    def day(self) -> Day:
        """Unpack a day. Raises ValueError."""
        return msgspec.json.decode(self._unpacked(), type=Day)

    def days_of_checkpoint(self) -> list[Day]:
        """Unpack a checkpoint. Raises ValueError."""
        return msgspec.json.decode(self._unpacked(), type=_Checkpoint).days

    def _unpacked(self) -> bytes:
        unpacker = zlib.decompressobj()
        try:
            unpacked = unpacker.decompress(self.packed, UNPACKED_MAX_BYTES)
        except zlib.error as error:
            raise ValueError(str(error)) from None
        if not unpacker.eof:
            raise ValueError("it is cut short, or too large")
        return unpacked

    def pieces(self) -> list[tuple[str, bytes]]:
        """Return the routing keys and the bodies of the copy's entries."""
        starts = range(0, len(self.packed), PIECE_BYTES)
        mark = secrets.token_hex(4)  # two watches may write the same day at once
        return [
            (f"{self.label} {mark} {len(starts)}", self.packed[start : start + PIECE_BYTES])
            for start in starts
        ]


class Assembler:
    """Joins entries into copies. A copy whose writer died before its last piece is left out."""

    def __init__(self) -> None:
        self._pieces: dict[str, list[bytes]] = {}

    def take(self, entries: Iterable[StreamEntry]) -> list[Copy]:
        copies = []
        for entry in entries:
            label, _, rest = entry.key.partition(" ")
            if rest:  # a barrier has none
                pieces = self._pieces.setdefault(entry.key, [])
                pieces.append(entry.body)
                if rest.endswith(f" {len(pieces)}"):
                    copies.append(Copy(label, b"".join(self._pieces.pop(entry.key))))
        return copies


class CopyStream:
    """One of the two streams, on a channel with confirms. The methods raise aiormq's errors."""

    def __init__(self, channel: AbstractChannel, name: str) -> None:
        self._channel = channel
        self._name = name
        self._assembler = Assembler()
        self._read: Callable[[], Awaitable[list[StreamEntry]]] | None = None
        self.has_dropped = False
        """Whether `read_all` has found that the stream's oldest entries are gone."""
        self.ended_at = 0.0
        """The monotonic time before which all copies of `read_all` were written."""

    async def read_all(self) -> AsyncIterator[Copy]:
        """Yield all that the stream has, which may not fit into memory. Raises TimeoutError too.

        A barrier shows where the stream ends, even if it is empty.
        """
        self._read = await subscribe(self._channel, "first", self._name)
        barrier = f"{BARRIER_PREFIX}{secrets.token_hex(8)}"
        await self._publish(barrier, b"")
        self.ended_at = time.monotonic()
        entries = await asyncio.wait_for(self._read(), SILENT_SECONDS)
        # The broker may use the first offset for itself.
        self.has_dropped = entries[0].offset > 1
        while True:
            for copy in self._assembler.take(entries):
                yield copy
            if any(entry.key == barrier for entry in entries):
                return
            entries = await asyncio.wait_for(self._read(), SILENT_SECONDS)

    async def last_open_days(self) -> list[Copy]:
        """Return the days of the last checkpoint in `hub.history.today`, if it can be read."""
        last = None
        async for last in self.read_all():  # noqa: B007
            pass
        try:
            return list(map(Copy.of_day, last.days_of_checkpoint())) if last else []
        except ValueError:
            return []

    async def read_on(self) -> list[Copy]:
        """Wait for further entries after `read_all`, and return the copies that they complete."""
        assert self._read is not None
        return self._assembler.take(await self._read())

    async def write(self, copy: Copy) -> None:
        for key, body in copy.pieces():
            await self._publish(key, body)

    async def _publish(self, key: str, body: bytes) -> None:
        await self._channel.basic_publish(
            body,
            exchange=self._name,
            routing_key=key,
            mandatory=True,
            properties=Basic.Properties(delivery_mode=2),
            timeout=RPC_TIMEOUT_SECONDS,
        )


class Weights(dict[DayKey, Weight]):
    """The weight of the fullest copy of each day that some place has."""

    def lacks(self, key: DayKey, weight: Weight) -> bool:
        """Return whether a copy of this weight knows more.

        A minute more does not count, or two watches would write each day twice.
        """
        messages, seconds = self.get(key, (-1, 0))
        return weight > (messages, seconds + 60)

    def note(self, copy: Copy) -> bool:
        """Note a copy, and return whether it is the fullest so far. What is no day is skipped."""
        try:
            key, weight = copy.about()
        except ValueError:
            return False
        if is_fullest := self.lacks(key, weight):
            self[key] = weight
        return is_fullest
