"""Publishes a worker's events to the stream `hub.events`, on a connection of their own.

The broker throttles a publisher by not reading its socket. On a separate connection, that delays
only the events and never a message.

The routing key of a batch is `<stream>:<number>:<complete>:<sent>`:

- `stream` is the worker's id, a dot, and a random part that is new for each process.
- `number` counts the batches of that process.
- `complete` is the time up to which all events are in this batch or earlier ones. It is 0 if that
  is not known, and negative if the worker has stopped.
- `sent` is when the batch was sent. Both times are milliseconds of the worker's monotonic clock.

From its two headers, the watch dates the outages of the hub (docs/delivery/history.md).
"""

import asyncio
import secrets
import ssl
import time
from collections.abc import Callable
from typing import Final

from aiormq.abc import AbstractChannel
from yarl import URL

from router.amqp import headers, writer
from router.amqp.reader import Confirm, Event, ReceivedMessage
from router.broker.connection import Link, PersistentLink
from router.names import BATCH_CLOCK_HEADER, BATCH_ROUTING_HEADER, EVENTS
from router.observe.stream import BATCH_MAX_BYTES, EventStream

DRAIN_SECONDS: Final = 2.0
_CONTENT_TYPE: Final = b"\xb0\x00\x14application/x-ndjson"
"""How a batch's encoded AMQP properties begin. The flags announce headers and a delivery mode."""
_PERSISTENT: Final = b"\x02"


class EventLink(PersistentLink):
    """The connection that publishes the batches of an `EventStream`.

    It does not log that the broker is unreachable, because the worker's sessions already do.
    """

    max_body_bytes = 2 * BATCH_MAX_BYTES
    """The largest body to receive: the broker returns a batch if the stream does not exist."""
    tick_seconds = 0.25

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
        """How long the batch in flight has waited for its confirm; 0 if none is in flight."""
        return time.monotonic() - self._written_at if self._stream.is_sending else 0.0

    async def drain(self) -> None:
        """Send the remaining events and a final batch, waiting at most `DRAIN_SECONDS`."""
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
            complete_ms = int(self._stream.complete_until * 1000)
            sent_ms = int(self._written_at * 1000)
            key = f"{self._name}:{number}:{complete_ms}:{sent_ms}"
            pieces = [writer.publish_method(channel.number, EVENTS, key, mandatory=True)]
            properties = _properties(self._stream.progress.routing_seconds(self._written_at))
            writer.content(channel.number, properties, body, link.max_frame_bytes, pieces)
            link.write(b"".join(pieces))

        def write_or_reopen(number: int, body: bytes) -> None:
            # Otherwise the stream would wait for the confirm of a batch that was never sent.
            with self._callback():
                write(number, body)

        self._stream.opened(write_or_reopen)
        return channel

    def _tick(self, now: float) -> None:
        self._stream.tick(now)

    def _closed(self) -> None:
        self._stream.closed()

    def _events(self, events: list[Event]) -> None:
        for event in events:
            if isinstance(event, Confirm):
                self._stream.answered(event.stored and not self._was_returned)
            elif isinstance(event, ReceivedMessage):
                self._was_returned = True


def _properties(routing_seconds: float) -> bytes:
    table = headers.entry(BATCH_CLOCK_HEADER, int(time.time() * 1000))
    table += headers.entry(BATCH_ROUTING_HEADER, int(routing_seconds * 1000))
    return b"".join((_CONTENT_TYPE, len(table).to_bytes(4), table, _PERSISTENT))
