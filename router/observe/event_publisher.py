"""Publishes the event streams of a worker, one for each vhost, on connections of their own.

The broker slows a publisher down by not reading its socket. With a connection of its own only the event stream stops
then, never a message. Events are published transient; `EventStream` limits and counts what is not confirmed.
"""

import asyncio
import ssl
from collections.abc import Callable, Sequence
from typing import Final

from aiormq.abc import AbstractChannel
from yarl import URL

from router.amqp import writer
from router.amqp.reader import Confirm, Content, Event
from router.broker.connection import Link, PersistentLink, cancelled
from router.names import EVENTS
from router.observe.events import Event as LogEvent
from router.observe.events import MessageEvent
from router.observe.metrics import Counts
from router.observe.stream import CONTENT_TYPE, EventStream

_CONTENT_TYPE: Final = CONTENT_TYPE.encode("ascii")
_TRANSIENT: Final = b"\x90\x00" + bytes((len(_CONTENT_TYPE),)) + _CONTENT_TYPE + b"\x01"
"""The property list: content type, and delivery mode 1."""


class EventLink(PersistentLink):
    """The connection of one vhost's stream. The vhost's session logs that the broker is away, so this one does not."""

    max_body_bytes = 64
    """Only the empty questions for listeners are returned."""
    tick_seconds = 0.25

    def __init__(self, url: URL, stream: EventStream, tls: Callable[[], ssl.SSLContext | None]) -> None:
        super().__init__(url, tls)
        self._stream = stream
        self._link: Link | None = None
        self._channel: AbstractChannel | None = None
        self._methods: dict[tuple[str, bool], bytes] = {}

    async def _opened(self, link: Link) -> AbstractChannel:
        self._link, self._channel = link, await link.channel(confirms=True)
        self._methods.clear()
        self._stream.opened(self._write)
        return self._channel

    def _tick(self, now: float) -> None:
        self._stream.ask(now)

    def _closed(self) -> None:
        self._stream.closed()

    def _write(self, key: str, body: bytes, mandatory: bool) -> None:
        assert self._link is not None and self._channel is not None
        method = self._methods.get((key, mandatory))
        if method is None:
            method = writer.publish_method(self._channel.number, EVENTS, key, mandatory)
            self._methods[key, mandatory] = method
        pieces = [method]
        writer.content(self._channel.number, _TRANSIENT, body, self._link.max_frame_bytes, pieces)
        self._link.write(b"".join(pieces))

    def _events(self, events: list[Event]) -> None:
        for event in events:
            if isinstance(event, Confirm):
                self._stream.confirmed(event.number, event.multiple, event.stored)
            elif isinstance(event, Content):
                self._stream.returned()


class EventStreams:
    """The streams of all vhosts. Belongs to the event loop's thread. Before `start` it does nothing."""

    def __init__(self, worker: int) -> None:
        self._worker = worker
        self._streams: dict[str, EventStream] = {}
        self._tasks: list[asyncio.Task[None]] = []

    def start(self, vhost: str, url: URL, tls: Callable[[], ssl.SSLContext | None]) -> None:
        """Open the stream of a vhost on the running loop, and keep it open."""
        stream = self._streams[vhost] = EventStream(self._worker)
        self._tasks.append(asyncio.get_running_loop().create_task(EventLink(url, stream, tls).run()))

    def take(self, events: Sequence[LogEvent]) -> None:
        """Publish the events that the log is about to write. Never blocks, never raises."""
        if all(stream.listened is False for stream in self._streams.values()):
            return
        by_vhost: dict[str, list[MessageEvent]] = {}
        for event in events:
            if isinstance(event, MessageEvent):
                by_vhost.setdefault(event.vhost, []).append(event)
        for vhost, batch in by_vhost.items():
            self._streams[vhost].offer(batch)

    def count(self, counts: Counts) -> None:
        """Set the metrics of the streams."""
        for vhost, stream in self._streams.items():
            counts.cell("hubex_events_published_total", vhost).n = stream.published
            counts.cell("hubex_events_dropped_total", vhost).n = stream.dropped
            counts.cell("hubex_events_listened", vhost).n = int(stream.listened or 0)

    async def stop(self) -> None:
        """Send what was written, for 2 s at most, and close the connections."""
        await cancelled(*self._tasks)
