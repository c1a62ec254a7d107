"""Publishes a worker's events to `hub.events` in the hub's own vhost, on a connection of its own.

The broker slows a publisher down by not reading its socket. With a separate connection that stops
only the events, never a message. The routing key of a batch is
`<stream>:<number>:<complete>:<sent>`. The stream's name is the worker's id, a dot, and a part that
is new for each process. The other two are milliseconds of the worker's monotonic clock: up to when
this batch completes its events (0: not known; negative: the worker has stopped), and when it was
sent.
"""

import asyncio
import secrets
import ssl
import time
from collections.abc import Callable
from typing import Final

from aiormq.abc import AbstractChannel
from yarl import URL

from router.amqp import writer
from router.amqp.reader import Confirm, Content, Event
from router.broker.connection import Link, PersistentLink
from router.names import EVENTS
from router.observe.stream import BATCH_MAX_BYTES, EventStream

DRAIN_SECONDS: Final = 2.0
_PROPERTIES: Final = b"\x90\x00\x14application/x-ndjson\x02"
"""An AMQP property list: the content type, and persistent."""


class EventLink(PersistentLink):
    """The connection of a stream. It does not log that the broker is away, because the sessions
    do."""

    max_body_bytes = 2 * BATCH_MAX_BYTES
    """A batch comes back if the stream is missing."""
    tick_seconds = 0.25
    pause_max_seconds = 2.0

    def __init__(
        self, url: URL, stream: EventStream, worker: str, tls: Callable[[], ssl.SSLContext | None]
    ) -> None:
        super().__init__(url, tls)
        self._stream = stream
        self._name = f"{worker}.{secrets.token_hex(8)}"
        self._was_returned = False
        self._written_at = 0.0

    @property
    def unanswered_seconds(self) -> float:
        """For how long the broker has been silent about a batch, on a connection that is still
        open."""
        return time.monotonic() - self._written_at if self._stream.is_sending else 0.0

    async def drain(self) -> None:
        """Wait until the broker has confirmed the events so far and the stream's end, but at most
        `DRAIN_SECONDS`."""
        deadline = time.monotonic() + DRAIN_SECONDS
        await self._wait_for_confirms(deadline)
        self._stream.end()
        await self._wait_for_confirms(deadline)

    async def _wait_for_confirms(self, deadline: float) -> None:
        while self._stream.is_sending and time.monotonic() < deadline:  # noqa: ASYNC110
            await asyncio.sleep(0.01)

    async def _opened(self, link: Link) -> AbstractChannel:
        channel = await link.channel(confirms=True)

        def write(number: int, body: bytes) -> None:
            self._was_returned = False
            self._written_at = time.monotonic()
            key = f"{self._name}:{number}:{int(self._stream.complete_until * 1000)}:{int(time.monotonic() * 1000)}"
            pieces = [writer.publish_method(channel.number, EVENTS, key, mandatory=True)]
            writer.content(channel.number, _PROPERTIES, body, link.max_frame_bytes, pieces)
            link.write(b"".join(pieces))

        self._stream.opened(write)
        return channel

    def _tick(self, now: float) -> None:
        self._stream.tick(now)

    def _closed(self) -> None:
        self._stream.closed()

    def _events(self, events: list[Event]) -> None:
        for event in events:
            if isinstance(event, Confirm):
                self._stream.answered(event.stored and not self._was_returned)
            elif isinstance(event, Content):
                self._was_returned = True
