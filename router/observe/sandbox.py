"""Copies the messages of test clients to `hub.sandbox`, from which `hubex ihm` displays them.

Invariant: only the messages of test clients are copied, and routing never depends on a copy. The
copies have a connection of their own, and are dropped when they cannot be sent
(docs/concepts/data-protection.md#copies-for-the-pages).

A second binding of the clients' routing keys would be simpler. But the broker would then confirm a
message that only the copy's queue has taken, for example after its dispatch queue was deleted.
"""

import asyncio
import ssl
from collections import deque
from collections.abc import Callable
from typing import Final

import msgspec
from aiormq.abc import AbstractChannel
from yarl import URL

from router.amqp import writer
from router.broker.connection import Link, PersistentLink
from router.names import SANDBOX
from router.settings.sections import MIB

WINDOW_SECONDS: Final = 60.0
WINDOW_MAX_BYTES: Final = 4 * MIB
"""The most bytes copied for one client in a window, so that its flood cannot evict others."""
COPY_MIN_BYTES: Final = 4096
"""A smaller copy counts as this size, which limits a window to 1 024 copies."""
COPY_MAX_BYTES: Final = MIB
"""The largest copy. Every hub's broker accepts this size; a larger one may close the channel."""
BUFFER_MAX_BYTES: Final = 8 * MIB
_PROPERTIES: Final = b"\x10\x00\x02"
"""The encoded AMQP properties of a copy: persistent delivery."""


class SandboxCopy(msgspec.Struct, frozen=True, array_like=True):
    """A message as a test client published it. `at` is the epoch time when the hub received it."""

    vhost: str
    client_id: str
    at: float
    body: bytes


decode_copy: Final = msgspec.msgpack.Decoder(SandboxCopy).decode
"""Decodes a message of `hub.sandbox`. Raises msgspec.DecodeError."""


class CopyBuffer:
    """The encoded copies that wait to be published.

    The oldest copies are dropped when the buffer exceeds `BUFFER_MAX_BYTES`.
    """

    def __init__(self) -> None:
        self._waiting: deque[bytes] = deque()
        self._waiting_bytes = 0
        self._window_started_at = 0.0
        self._window_bytes: dict[str, int] = {}

    def add(self, copy: SandboxCopy) -> None:
        """Keep a copy, unless it is too large or its client has used up the current window."""
        if abs(copy.at - self._window_started_at) >= WINDOW_SECONDS:
            self._window_started_at = copy.at
            self._window_bytes.clear()
        used_bytes = self._window_bytes.get(copy.client_id, 0) + max(len(copy.body), COPY_MIN_BYTES)
        if used_bytes > WINDOW_MAX_BYTES:
            return
        encoded = msgspec.msgpack.encode(copy)
        if len(encoded) > COPY_MAX_BYTES:
            return
        self._window_bytes[copy.client_id] = used_bytes
        self._waiting.append(encoded)
        self._waiting_bytes += len(encoded)
        while self._waiting_bytes > BUFFER_MAX_BYTES:
            self._waiting_bytes -= len(self._waiting.popleft())

    def take_all(self) -> deque[bytes]:
        """Remove and return the waiting copies."""
        waiting = self._waiting
        self._waiting = deque()
        self._waiting_bytes = 0
        return waiting


class SandboxLink(PersistentLink):
    """The connection that publishes the copies. It is opened only when there is a first copy."""

    tick_seconds = 0.1

    def __init__(self, url: URL, tls: Callable[[], ssl.SSLContext | None]) -> None:
        super().__init__(url, tls)
        self._buffer = CopyBuffer()
        self._is_needed = asyncio.Event()
        self._link: Link | None = None
        self._channel_number = 0

    def offer(self, copy: SandboxCopy) -> None:
        """Queue a copy for the next tick. Never blocks."""
        self._buffer.add(copy)
        self._is_needed.set()

    async def run(self) -> None:
        """Wait for the first copy, then keep the connection open until cancelled."""
        await self._is_needed.wait()
        await super().run()

    async def _opened(self, link: Link) -> AbstractChannel:
        channel = await link.channel(confirms=False)
        self._link = link
        self._channel_number = channel.number
        return channel

    def _tick(self, now: float) -> None:
        assert self._link is not None
        frames: list[bytes] = []
        for encoded in self._buffer.take_all():
            frames.append(writer.publish_method(self._channel_number, SANDBOX, "", mandatory=False))
            writer.content(
                self._channel_number, _PROPERTIES, encoded, self._link.max_frame_bytes, frames
            )
        if frames:
            self._link.write(b"".join(frames))
