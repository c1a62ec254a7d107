"""The AMQP connections of the load generator: a publisher with confirms, and a consumer.

They use the hub's own AMQP reader and writer, because with a slower library the load generator
would be the bottleneck. The meaning of a confirm or a delivery is decided here and in `reading`,
not by the router's code.
"""

import asyncio
import random
import time
from collections.abc import Callable, Coroutine, Iterable, Iterator
from itertools import cycle
from typing import Any, Final

import aiormq
from msgspec import Struct
from msgspec.structs import replace
from pamqp.commands import Basic
from yarl import URL

from router.amqp import writer
from router.amqp.reader import Confirm, Event, ReceivedMessage
from router.broker.connection import RPC_TIMEOUT_SECONDS, Link, amqp_url, broker_errors
from router.errors import BrokerError
from router.tasks import until_one_ends

MAX_BODY_BYTES: Final = 16 * 1024 * 1024
OPEN_SECONDS: Final = 60.0
"""The time allowed for a whole opening, in case aiormq swallows the timeout of one step."""
EXPLAIN_SECONDS: Final = 0.5
"""The time that aiormq gets to say why an opening was cut, such as for a refused login."""
FAILOVER_QUERY: Final = {"heartbeat": "4"}
"""Lets a client leave a machine that was switched off (docs/protocol.md#when-a-machine-dies)."""
_CONTENT_TYPE = 0x8000
_DELIVERY_MODE = 0x1000
_MESSAGE_ID = 0x0080


class Address(Struct, frozen=True):
    """The broker address that the load generator connects to.

    With TLS, `certificates` is a folder of `<user>.pem` files, which are read at each connection.
    """

    host: str
    port: int
    vhost: str
    ca_file: str = ""
    certificates: str = ""
    certificate_file: str = ""
    """The one certificate of all users, in place of `certificates`."""
    key_file: str = ""
    alternatives: tuple[tuple[str, int], ...] = ()
    """More hosts and ports of the same hub."""
    fails_over: bool = False
    """Whether the machine at an address may vanish, which that of a private broker cannot."""

    @property
    def endpoints(self) -> tuple[tuple[str, int], ...]:
        return ((self.host, self.port), *self.alternatives)

    def urls_in_turn(self, user: str, password: str) -> Iterator[URL]:
        """Return a URL for each attempt to connect, without end.

        The endpoints take turns, so that a client leaves a dead one. The first is a random one,
        which spreads the clients.
        """
        addresses = [replace(self, host=host, port=port) for host, port in self.endpoints]
        random.shuffle(addresses)
        return cycle(address.url(user, password) for address in addresses)

    def url(self, user: str, password: str) -> URL:
        """Return the AMQP URL that logs in as this user at the first endpoint."""
        url = amqp_url(
            self.host,
            self.port,
            self.vhost,
            user,
            password,
            tls=bool(self.ca_file),
            heartbeat_seconds=30,
            name=f"hubex bench {user}",
        )
        if self.fails_over:
            url = url.update_query(FAILOVER_QUERY)
        if not self.ca_file:
            return url
        # aiormq reads the files.
        certificate_file = self.certificate_file or f"{self.certificates}/{user}.pem"
        url = url.update_query(cafile=self.ca_file, certfile=certificate_file)
        return url.update_query(keyfile=self.key_file) if self.key_file else url


def properties(content_type: str, delivery_mode: int, message_id: str) -> bytes:
    """Encode an AMQP property list, flags first."""
    kind = content_type.encode()
    identifier = message_id.encode()[:255]
    return b"".join(
        (
            (_CONTENT_TYPE | _DELIVERY_MODE | _MESSAGE_ID).to_bytes(2, "big"),
            bytes((len(kind),)),
            kind,
            bytes((delivery_mode, len(identifier))),
            identifier,
        )
    )


class _Connection:
    """One connection of the load generator.

    `on_lost` is called once with the reason if the connection ends other than by `close`.
    """

    def __init__(self, url: URL, on_lost: Callable[[str], None]) -> None:
        self._link = Link(url, MAX_BODY_BYTES, self._events, self._set_writable, self._lost)
        self._on_lost = on_lost
        self._is_lost = asyncio.Event()
        self.writable = True
        """False while the socket's buffer is full: publish nothing new."""

    async def _open(self, steps: Coroutine[Any, Any, None]) -> None:
        """Run the steps of an opening, and leave nothing open if they fail. Raises BrokerError."""
        try:
            await until_one_ends(steps, self._give_up_opening())
        except BaseException:
            self._link.abort()
            raise

    async def _give_up_opening(self) -> None:
        """Raise BrokerError soon after the connection is lost, or after `OPEN_SECONDS`."""
        try:
            async with asyncio.timeout(OPEN_SECONDS):
                await self._is_lost.wait()
        except TimeoutError:
            raise BrokerError(f"the connection did not open in {OPEN_SECONDS:.0f} s") from None
        await asyncio.sleep(EXPLAIN_SECONDS)
        raise BrokerError("the connection was lost while it opened")

    def _events(self, events: list[Event]) -> None:
        raise NotImplementedError

    def _set_writable(self, writable: bool) -> None:
        self.writable = writable

    def _lost(self, reason: str) -> None:
        self._is_lost.set()
        on_lost = self._on_lost
        self._on_lost = _ignore
        on_lost(reason)

    def cut(self, reason: str) -> None:
        """Abort the connection and report it as lost."""
        self._lost(reason)
        self._link.abort()

    async def close(self) -> None:
        self._on_lost = _ignore
        await self._link.close()


class Publisher[Note](_Connection):
    """A connection that publishes in confirm mode.

    `on_confirm(note, stored)` is called once for each publish that the broker confirms or nacks.
    `note` is the value that the caller passed to `publish`.
    """

    def __init__(
        self, url: URL, on_confirm: Callable[[Note, bool], None], on_lost: Callable[[str], None]
    ) -> None:
        super().__init__(url, on_lost)
        self._on_confirm = on_confirm
        self._channel = 0
        self._methods: dict[tuple[str, str], bytes] = {}
        self._frames: list[bytes] = []
        self._notes: dict[int, Note] = {}
        self._tag = 0
        self._confirmed_up_to = 0
        self._heard_at = 0.0
        self.returned: set[str] = set()
        """The routing keys of unroutable messages, which are returned before their confirm."""

    async def open(self) -> None:
        """Connect and be ready to publish. Raises BrokerError."""
        await self._open(self._connect())

    async def _connect(self) -> None:
        await self._link.open()
        channel = await self._link.channel(confirms=True)
        self._channel = channel.number
        # The broker closes a channel when a right is missing or a property is refused.
        channel.closing.add_done_callback(lambda _: self.cut("channel closed"))

    def publish(
        self, exchange: str, routing_key: str, raw_properties: bytes, body: bytes, note: Note
    ) -> None:
        """Prepare a publish, which the next `flush` writes."""
        method = self._methods.get((exchange, routing_key))
        if method is None:
            method = writer.publish_method(self._channel, exchange, routing_key)
            self._methods[exchange, routing_key] = method
        if not self._notes:
            self._heard_at = time.monotonic()
        self._tag += 1
        self._notes[self._tag] = note
        self._frames.append(method)
        writer.content(
            self._channel, raw_properties, body, self._link.max_frame_bytes, self._frames
        )

    def flush(self) -> None:
        """Write all prepared publishes at once."""
        if self._frames:
            self._link.write(b"".join(self._frames))
            self._frames.clear()

    @property
    def unconfirmed(self) -> list[Note]:
        """The notes of the publishes that the broker has not answered yet, oldest first."""
        return list(self._notes.values())

    @property
    def in_flight(self) -> int:
        return len(self._notes)

    @property
    def silent_seconds(self) -> float:
        """The seconds since the broker's last confirm, or 0 if no publish is unconfirmed.

        If the oldest unconfirmed publish is later than that confirm, the time counts from the
        publish.
        """
        return time.monotonic() - self._heard_at if self._notes else 0.0

    def _events(self, events: list[Event]) -> None:
        for event in events:
            if isinstance(event, ReceivedMessage):
                self.returned.add(event.routing_key)
            elif isinstance(event, Confirm):
                self._heard_at = time.monotonic()
                # Tags up to the last `multiple` have their answer.
                first = self._confirmed_up_to + 1 if event.multiple else event.number
                for tag in range(first, event.number + 1):
                    if tag in self._notes:
                        self._on_confirm(self._notes.pop(tag), event.stored)
                if event.multiple:
                    self._confirmed_up_to = event.number


Taken = Callable[[str, bytes, bytes, bool], None]
"""A callback for each delivery, in queue order: `(queue, raw properties, body, redelivered)`."""


class Reader(_Connection):
    """Consumes queues, one channel for each, and acknowledges deliveries after `on_delivery`."""

    def __init__(self, url: URL, on_delivery: Taken, on_lost: Callable[[str], None]) -> None:
        super().__init__(url, on_lost)
        self._on_delivery = on_delivery
        self._queues: dict[int, str] = {}

    async def open(self, queues: Iterable[str], prefetch: int) -> None:
        """Connect and consume. Raises BrokerError."""
        await self._open(self._connect(queues, prefetch))

    async def _connect(self, queues: Iterable[str], prefetch: int) -> None:
        await self._link.open()
        for queue in queues:
            await self._consume(queue, prefetch)

    async def _consume(self, queue: str, prefetch: int) -> None:
        channel = await self._link.channel(confirms=False)
        self._queues[channel.number] = queue
        channel.closing.add_done_callback(lambda _: self.cut(f"channel of {queue} closed"))
        async with broker_errors():
            await channel.basic_qos(prefetch_count=prefetch, timeout=RPC_TIMEOUT_SECONDS)
            await channel.basic_consume(queue, _never_called, timeout=RPC_TIMEOUT_SECONDS)

    def _events(self, events: list[Event]) -> None:
        newest: dict[int, int] = {}
        for event in events:
            if isinstance(event, ReceivedMessage) and event.tag:
                queue = self._queues[event.channel]
                self._on_delivery(queue, event.raw_properties, event.body, event.redelivered)
                newest[event.channel] = event.tag
        if newest:
            self._link.write(
                b"".join(writer.ack(channel, tag, True) for channel, tag in newest.items())
            )


async def peek(url: URL, queue: str, limit: int) -> list[bytes]:
    """Return up to `limit` bodies from the front of a queue, and requeue the messages.

    This raises their delivery count. Raises BrokerError.
    """
    bodies: list[bytes] = []
    async with broker_errors():
        connection = await aiormq.connect(url)
        try:
            channel = await connection.channel(timeout=RPC_TIMEOUT_SECONDS)
            while len(bodies) < limit:
                message = await channel.basic_get(queue, no_ack=False, timeout=RPC_TIMEOUT_SECONDS)
                if isinstance(message.delivery, Basic.GetEmpty):
                    break
                bodies.append(message.body)
        finally:
            await connection.close()
    return bodies


def _ignore(_: object) -> None: ...


async def _never_called(_: object) -> None:
    """Do nothing: aiormq requires a callback, but our AMQP reader takes the deliveries first."""
