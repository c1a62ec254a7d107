"""The history's copy on the broker: its format, and reading and writing its two streams.

`hub.history` has a copy of each closed day, and `hub.history.today` a series of checkpoints of the
open days. Both are compressed JSON, in as many entries as the broker's size limit needs.
"""

import secrets
import zlib
from collections.abc import Awaitable, Callable, Iterable
from datetime import date
from typing import Final, Self

import msgspec
from aiormq.abc import AbstractChannel
from msgspec import Struct
from pamqp.commands import Basic

from clientlib.connect import RPC_TIMEOUT_SECONDS
from watch.history.days import Day, Weight
from watch.history.tables import Checkpoint, DayKey
from watch.stream.listening import BARRIER_PREFIX, StreamEntry, subscribe

PIECE_BYTES: Final = 64 * 1024
UNPACKED_MAX_BYTES: Final = 64 * 1024**2
CHECKPOINT: Final = "checkpoint"


class Copy(Struct, frozen=True):
    """A packed day or checkpoint. A day's `label` lets a reader skip it without unpacking it."""

    label: str
    packed: bytes

    @classmethod
    def of_day(cls, day: Day) -> Self:
        messages, seen_seconds = day.weight
        return cls(f"{day.day}/{day.origin}/{messages}/{seen_seconds}", _pack(day))

    @classmethod
    def of_checkpoint(cls, checkpoint: Checkpoint) -> Self:
        return cls(CHECKPOINT, _pack(checkpoint))

    def about(self) -> tuple[DayKey, Weight]:
        """Return which day this is, and its weight. Raises ValueError."""
        day, origin, messages, seen_seconds = self.label.split("/")
        return (date.fromisoformat(day), int(origin)), (int(messages), int(seen_seconds))

    def day(self) -> Day:
        """Unpack a day. Raises ValueError."""
        return msgspec.json.decode(self._unpacked(), type=Day)

    def checkpoint(self) -> Checkpoint:
        """Unpack a checkpoint. Raises ValueError."""
        return msgspec.json.decode(self._unpacked(), type=Checkpoint)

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


def _pack(value: Day | Checkpoint) -> bytes:
    # Sorted keys share their beginnings, so they compress better.
    return zlib.compress(msgspec.json.encode(value, order="deterministic"))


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

    async def read_all(self) -> list[Copy]:
        """Return all that the stream has. A barrier shows where it ends, even if it is empty."""
        self._read = await subscribe(self._channel, "first", self._name)
        barrier = f"{BARRIER_PREFIX}{secrets.token_hex(8)}"
        await self._publish(barrier, b"")
        copies = []
        while True:
            entries = await self._read()
            copies += self._assembler.take(entries)
            if any(entry.key == barrier for entry in entries):
                return copies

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


def heaviest(copies: Iterable[Copy]) -> dict[DayKey, Copy]:
    """Return the copy of each day that knows most, and skip what is no day."""
    best: dict[DayKey, Copy] = {}
    for copy in copies:
        try:
            key, weight = copy.about()
        except ValueError:
            continue
        if key not in best or weight >= best[key].about()[1]:
            best[key] = copy
    return best
