"""A transport for aiormq that passes incoming bytes through the hub's own AMQP reader first.

Deliveries and confirms become events, and all other frames go on to aiormq. The events are handled
in the same call that received their bytes, before the event loop does anything else.
"""

import asyncio
import os
import socket
import ssl as tls
import time
from collections.abc import Callable
from typing import Any, Final, cast

from aiohappyeyeballs import start_connection
from aiormq.abc import DeliveredMessage
from aiormq.connection import TransportFactory
from aiormq.exceptions import AMQPConnectionError
from yarl import URL

from router.amqp.properties import has_priority
from router.amqp.reader import HEARTBEAT_FRAME, RAW_HEADER, Event, Inbound
from router.errors import FrameError
from router.tasks import is_cancelled

KEEPALIVE_SECONDS: Final = 1.0
"""The interval between the artificial heartbeats that are fed to aiormq.

Without them aiormq would consider a busy connection dead: it does not see the deliveries and
confirms, and a broker that is sending those sends no heartbeats.
"""
NEXT_ADDRESS_SECONDS: Final = 0.25
"""If an address of the broker's name is silent for this long, the next one is tried beside it.

The first to answer is used (RFC 8305). So a machine that is switched off does not use up an attempt
to connect, and a slow address still has the attempt's whole time.
"""


def is_position(message: DeliveredMessage) -> bool:
    """Return whether a message of an inbox ranks as a position: only those have a priority."""
    return has_priority(raw_properties(message))


def raw_properties(message: DeliveredMessage) -> bytes:
    """Return the undecoded AMQP properties of a message that aiormq read on a `FrameTransport`."""
    value = (message.header.properties.headers or {})[RAW_HEADER]
    assert isinstance(value, bytes)
    return value


class FrameProtocol(asyncio.StreamReaderProtocol):
    """Splits incoming bytes into events for the hub and frames for aiormq.

    `on_events` only receives non-empty lists, and `on_lost` is called once. Neither may raise.
    """

    def __init__(
        self,
        reader: asyncio.StreamReader,
        inbound: Inbound,
        on_events: Callable[[list[Event]], None],
        on_writable: Callable[[bool], None],
        on_lost: Callable[[str], None],
    ) -> None:
        super().__init__(reader)
        self._clock = time.monotonic
        self._inbound = inbound
        self._on_events = on_events
        self._on_writable = on_writable
        self._on_lost = on_lost
        self.received_at = self._clock()
        self._fed_at = self.received_at
        self._socket_transport: asyncio.Transport | None = None

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        # uvloop's transport behaves like an asyncio.Transport, but does not inherit from it.
        self._socket_transport = cast(asyncio.Transport, transport)
        super().connection_made(transport)

    def data_received(self, data: bytes) -> None:
        self.received_at = self._clock()
        events: list[Event] = []
        try:
            others = self._inbound.feed(data, events)
        except FrameError as error:
            self._inbound.undeliverable = True
            self.fail(error.what)
            return
        if others:
            self._fed_at = self._clock()
            super().data_received(others)
        else:
            self.keep_alive()
        if events:
            self._on_events(events)

    def keep_alive(self) -> None:
        """Feed aiormq an artificial heartbeat, if one is due.

        This is called when bytes arrive that aiormq does not see, and periodically while reading is
        paused.
        """
        now = self.received_at
        if now - self._fed_at >= KEEPALIVE_SECONDS:
            self._fed_at = now
            super().data_received(HEARTBEAT_FRAME)

    def pause_writing(self) -> None:
        super().pause_writing()
        self._on_writable(False)

    def resume_writing(self) -> None:
        super().resume_writing()
        self._on_writable(True)

    def connection_lost(self, exc: Exception | None) -> None:
        super().connection_lost(exc)
        on_lost = self._on_lost
        self._on_lost = _nothing
        on_lost("connection lost" if exc is None else type(exc).__name__)

    def fail(self, reason: str) -> None:
        """Abort the connection and call `on_lost(reason)`."""
        on_lost = self._on_lost
        self._on_lost = _nothing
        if self._socket_transport is not None:
            self._socket_transport.abort()
        on_lost(reason)


def _nothing(_: str) -> None: ...


class FrameTransport(TransportFactory):
    """The factory that aiormq calls once to connect. That sets `protocol` and `transport`."""

    def __init__(
        self,
        inbound: Inbound,
        on_events: Callable[[list[Event]], None],
        on_writable: Callable[[bool], None],
        on_lost: Callable[[str], None],
    ) -> None:
        self._arguments = (inbound, on_events, on_writable, on_lost)
        self.protocol: FrameProtocol | None = None
        self.transport: asyncio.Transport | None = None

    async def create(
        self, url: URL, **kwargs: Any
    ) -> tuple[asyncio.StreamReader, asyncio.StreamWriter]:
        """Connect. Raises AMQPConnectionError; a cancel closes the socket."""
        loop = asyncio.get_running_loop()
        provider = kwargs.pop("ssl_context_provider", None)
        context: tls.SSLContext | None = None
        if url.scheme == "amqps" and provider is not None:
            context = await provider.get_context()
        assert url.host is not None and url.port is not None  # built by the worker with both
        reader = asyncio.StreamReader()
        try:
            connected = await _connect_to_any_address(url.host, url.port)
            transport, protocol = await loop.create_connection(
                lambda: FrameProtocol(reader, *self._arguments),
                sock=connected,
                ssl=context,
                server_hostname=url.host if context else None,
            )
        except OSError as error:
            raise AMQPConnectionError(*error.args) from error
        self.transport = transport
        self.protocol = protocol
        return reader, asyncio.StreamWriter(transport, protocol, reader, loop)


async def _connect_to_any_address(host: str, port: int) -> socket.socket:
    """Return a socket to the first address of a name that answers. Raises OSError."""
    addresses = await asyncio.get_running_loop().getaddrinfo(host, port, type=socket.SOCK_STREAM)
    try:
        connected = await start_connection(addresses, happy_eyeballs_delay=NEXT_ADDRESS_SECONDS)
    except OSError as error:
        if error.errno is None:
            raise
        # The event loop says only "Connect call failed", and an operator needs the reason.
        raise OSError(error.errno, os.strerror(error.errno)) from None
    # aiohappyeyeballs swallows a cancel that comes while it ends the attempts that have lost.
    if is_cancelled():
        connected.close()
        raise asyncio.CancelledError
    return connected
