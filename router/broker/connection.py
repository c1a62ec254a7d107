"""One connection to the broker, and a base class for connections that reconnect by themselves.

aiormq connects, and opens and closes channels. The frames of each message are handled by the hub's
own reader and writer in `router/amqp`.
"""

import asyncio
import contextlib
import logging
import ssl
import time
import traceback
from collections.abc import AsyncIterator, Callable, Iterator
from typing import Final, NamedTuple

import aiormq
from aiormq.abc import AbstractChannel, DeliveredMessage
from aiormq.exceptions import (
    AMQPConnectionError,
    AMQPError,
    AuthenticationError,
    ChannelInvalidStateError,
    InvalidFrameError,
    ProbableAuthenticationError,
)
from pamqp.commands import Basic
from yarl import URL

from router.amqp.reader import OFFERED_FRAME_BYTES, Event, Inbound
from router.broker.backoff import Backoff
from router.broker.objects import series_of
from router.broker.transport import FrameTransport
from router.errors import BrokerError
from router.settings.sections import BrokerConfig, host_and_port
from router.tasks import is_cancelled, until_one_ends
from router.tls.contexts import handshake_failure

CONNECT_TIMEOUT_SECONDS: Final = 10.0
"""The time allowed for connecting and logging in.

A load balancer accepts connections even for a hung node; only this timeout ends such an attempt.
"""
CLOSE_TIMEOUT_SECONDS: Final = 2.0
"""The time allowed for a graceful close, which can hang when the cluster has no quorum."""
RPC_TIMEOUT_SECONDS: Final = 10.0
"""The time allowed for a call such as opening a channel. A healthy node needs milliseconds."""
STEADY_SECONDS: Final = 2.0
"""A connection that has failed counts as working again when it has stayed open for this long."""
VHOST_REFUSED: Final = "the broker refuses the vhost: not there, or the user may not enter it"
MAX_WHY_CHARACTERS: Final = 200
"""The length to which the description of a connection error is cut."""

# aiormq logs each lost connection with a traceback; the session logs it in one line.
logging.getLogger("aiormq").setLevel(logging.CRITICAL)


def amqp_url(
    host: str,
    port: int,
    vhost: str,
    user: str,
    password: str,
    *,
    tls: bool,
    heartbeat_seconds: int,
    name: str,
) -> URL:
    """Build the connection URL for aiormq. Operators see the connection as `name` on the broker.

    With TLS the login is by certificate (EXTERNAL), and the password is not used.
    """
    query = {"heartbeat": str(heartbeat_seconds), "name": name}
    return URL.build(
        scheme="amqps" if tls else "amqp",
        user=user,
        password=None if tls else password,
        host=host,
        port=port,
        path="/" + vhost.replace("/", "%2F"),
        query=query | {"auth": "external"} if tls else query,
    )


def own_url(broker: BrokerConfig, vhost: str, user: str, password: str, name: str) -> URL:
    """Build the URL with which one of the hub's own users connects."""
    tls = broker.has_tls
    heartbeat_seconds = broker.heartbeat_seconds
    return amqp_url(
        broker.host,
        broker.port,
        vhost,
        user,
        password,
        tls=tls,
        heartbeat_seconds=heartbeat_seconds,
        name=name,
    )


class Link:
    """One AMQP connection to the broker.

    `on_events` receives deliveries and confirms, and `on_writable` is called when the socket's
    write buffer fills or empties. `on_lost(reason)` is called once when the connection ends, even
    after `abort`.
    """

    def __init__(
        self,
        url: URL,
        max_body_bytes: int,
        on_events: Callable[[list[Event]], None],
        on_writable: Callable[[bool], None],
        on_lost: Callable[[str], None],
        tls: ssl.SSLContext | None = None,
    ) -> None:
        self.inbound = Inbound(OFFERED_FRAME_BYTES, max_body_bytes)
        self._paused = False
        self._transport = FrameTransport(self.inbound, on_events, on_writable, on_lost)
        self._url = url
        self._connection = aiormq.Connection(url, transport_factory=self._transport, context=tls)
        self._taken: dict[int, AbstractChannel] = {}
        """Channels whose deliveries and confirms come as events."""
        self._probing: AbstractChannel | None = None

    async def open(self) -> None:
        """Connect, log in, open the vhost. Raises BrokerError; a cancel leaves nothing open."""
        try:
            async with broker_errors(), asyncio.timeout(CONNECT_TIMEOUT_SECONDS):
                await self._connect()
        except BaseException:
            self.abort()
            raise
        negotiated = self._connection.connection_tune.frame_max
        if negotiated:
            self.inbound.max_frame_bytes = negotiated

    @property
    def max_frame_bytes(self) -> int:
        """The negotiated frame_max."""
        return self.inbound.max_frame_bytes

    @property
    def broker_series(self) -> tuple[int, ...]:
        """The major and minor version of RabbitMQ that the node runs, such as (4, 3)."""
        return series_of(str(self._connection.server_properties.get("version", "")))

    async def _connect(self) -> None:
        """Connect. Errors that an operator can fix become a BrokerError in plain words."""
        try:
            await self._connection.connect()
        except ProbableAuthenticationError as error:
            raise BrokerError(
                "the broker refuses the login: wrong password, or no such user"
            ) from error
        except AuthenticationError as error:
            how = "certificate" if self._url.scheme == "amqps" else "password"
            raise BrokerError(f"the broker takes no login by {how}") from error
        except InvalidFrameError as error:
            # While connecting, aiormq checks the type of the answer to `connection.open` only.
            raise BrokerError(VHOST_REFUSED) from error
        except AMQPConnectionError as error:
            where = host_and_port(self._url.host or "", self._url.port or 0)
            tls_failure = tls_reason(error)
            if tls_failure:
                raise BrokerError(f"no TLS with {where}: {tls_failure}") from error
            reason = error.args[-1] if error.args else type(error).__name__
            raise BrokerError(
                f"no broker answers at {where}: {reason}"[:MAX_WHY_CHARACTERS]
            ) from error

    async def channel(
        self,
        confirms: bool,
        timeout_seconds: float | None = RPC_TIMEOUT_SECONDS,
        number: int | None = None,
    ) -> AbstractChannel:
        """Open a channel whose deliveries and confirms go to `on_events` instead of aiormq.

        Raises BrokerError. If `timeout_seconds` is None, the caller must limit the wait.
        """
        async with broker_errors():
            channel = await self._connection.channel(
                number, publisher_confirms=confirms, timeout=timeout_seconds
            )
        self.inbound.take_channel(channel.number)
        self._taken[channel.number] = channel
        return channel

    async def store_probe(self, exchange: str) -> None:
        """Publish an empty persistent message and wait for its confirm, without a time limit.

        Raises BrokerError. The channel is kept for the next probe, because a broker that blocks
        publishers neither opens nor closes channels.
        """
        async with broker_errors():
            if self._probing is None:
                self._probing = await self.plain_channel()
            await self._probing.basic_publish(
                b"", exchange=exchange, mandatory=True, properties=Basic.Properties(delivery_mode=2)
            )

    async def close_channel(self, channel: AbstractChannel) -> None:
        """Close a channel without sending `basic.cancel`. Raises only CancelledError.

        A `basic.cancel` would break the order of the messages (docs/delivery/order.md#order).
        """
        with contextlib.suppress(BrokerError):
            async with broker_errors(), asyncio.timeout(CLOSE_TIMEOUT_SECONDS):
                await channel.close()
        # aiormq reuses the number of a closed channel: it may belong to a new channel by now.
        if self._taken.get(channel.number) is channel:
            self._leave(channel.number)

    async def plain_channel(self) -> AbstractChannel:
        """Open an ordinary aiormq channel, which produces no events. Raises BrokerError."""
        async with broker_errors():
            channel = await self._connection.channel()
        self._leave(channel.number)
        return channel

    def _leave(self, number: int) -> None:
        self._taken.pop(number, None)
        self.inbound.leave_channel(number)

    def write(self, data: bytes) -> None:
        """Queue whole frames for sending. Does nothing when the connection is gone."""
        transport = self._transport.transport
        if transport is not None and not transport.is_closing():
            transport.write(data)

    def pause_reading(self, paused: bool) -> None:
        """Stop reading from the socket, or read again."""
        transport = self._transport.transport
        if transport is None or transport.is_closing() or paused is self._paused:
            return
        self._paused = paused
        if paused:
            transport.pause_reading()
        else:
            transport.resume_reading()

    def heartbeat_missed(self, now: float) -> bool:
        """Return whether nothing has arrived for two heartbeat intervals.

        Call this periodically, with `now` in monotonic seconds. Time during which reading is paused
        does not count, because nothing can arrive then. During such a pause, this call also feeds
        aiormq artificial heartbeats, so that aiormq keeps the connection.
        """
        protocol = self._transport.protocol
        if protocol is None:
            return False
        if self._paused:
            protocol.received_at = now
            protocol.keep_alive()
            return False
        return now - protocol.received_at > 2 * self._connection.heartbeat_timeout > 0

    def abort(self) -> None:
        """Cut the socket now; the broker redelivers what was unsettled."""
        if self._transport.transport is not None:
            self._transport.transport.abort()

    async def close(self) -> None:
        """Close gracefully for at most 2 s, then cut the socket. A cancel cuts it at once."""
        try:
            with contextlib.suppress(BrokerError):
                async with broker_errors():
                    await asyncio.wait_for(self._connection.close(), CLOSE_TIMEOUT_SECONDS)
        finally:
            self.abort()


class Outage(NamedTuple):
    """Since when a connection has not worked, in monotonic seconds, and its latest failure."""

    began_at: float
    why: str


class PersistentLink:
    """A base class for a connection that is opened again whenever it is lost.

    Subclasses override `_opened` and the other hooks to use the connection. `tls` is called for
    each attempt, because certificates change. Use an instance only from the event loop's thread.
    """

    max_body_bytes = 0
    tick_seconds = 1.0

    def __init__(self, url: URL, tls: Callable[[], ssl.SSLContext | None]) -> None:
        self._url = url
        self._tls = tls
        self._lost = asyncio.Event()
        self._callback_error: Exception | None = None
        self.outage: Outage | None = None

    async def run(self) -> None:
        """Keep the connection open until cancelled; then close it.

        An error of the hub's own code, even in a callback, closes the connection and is raised.
        The method may then be called again.
        """
        backoff = Backoff()
        while True:
            self._lost.clear()
            self._callback_error = None
            link = Link(
                self._url,
                self.max_body_bytes,
                self._handle_events,
                ignore,
                lambda _: self._lost.set(),
                self._tls(),
            )
            try:
                await link.open()
                # `_opened` may wait for a delivery, which a lost connection never brings.
                await until_one_ends(self._use(link), self._wait_until_lost())
                self._record_failure("")
            except BrokerError as error:
                self._record_failure(error.what)
            finally:
                try:
                    self._closed()
                finally:
                    await link.close()
            # When the connection ends at the moment of a cancel, aiormq or asyncio.wait_for may
            # swallow the cancel.
            if is_cancelled():
                return
            await asyncio.sleep(backoff.seconds())

    async def _use(self, link: Link) -> None:
        """Open the channel, then do the periodic work until cancelled. Raises BrokerError."""
        channel = await self._opened(link)
        channel.closing.add_done_callback(lambda _: self._lost.set())
        opened_at = time.monotonic()
        while True:
            now = time.monotonic()
            if link.heartbeat_missed(now):
                link.abort()
            elif now - opened_at >= STEADY_SECONDS:
                self.outage = None
            self._tick(now)
            await asyncio.sleep(self.tick_seconds)

    async def _wait_until_lost(self) -> None:
        await self._lost.wait()
        if self._callback_error is not None:
            raise self._callback_error

    def _record_failure(self, reason: str) -> None:
        began_at = self.outage.began_at if self.outage else time.monotonic()
        self.outage = Outage(began_at, reason or "the connection was lost")
        self._failed(reason)

    @contextlib.contextmanager
    def _callback(self) -> Iterator[None]:
        """Make `run` raise the error of a block that runs outside its task, where none is seen."""
        try:
            yield
        except Exception as error:
            self._callback_error = error
            self._lost.set()

    def _handle_events(self, events: list[Event]) -> None:
        with self._callback():
            self._events(events)

    async def _opened(self, link: Link) -> AbstractChannel:
        """Open the channel and start using it. Raises BrokerError."""
        raise NotImplementedError

    def _events(self, events: list[Event]) -> None:
        """Handle the deliveries and confirms of a channel from `Link.channel`."""

    def _tick(self, now: float) -> None:
        """Do periodic work, every `tick_seconds` while the connection is open."""

    def _failed(self, reason: str) -> None:
        """Handle a failure. `reason` describes the error, and is empty for a lost connection."""

    def _closed(self) -> None:
        """Clean up after each connection attempt, even a cancelled one."""


async def acknowledge_entry(message: DeliveredMessage) -> None:
    """Acknowledge an entry of a stream, from the callback of its consumer.

    A lost connection is no error here, because the owner of the connection sees it too.
    """
    assert message.delivery_tag is not None
    with contextlib.suppress(BrokerError):
        async with broker_errors():
            await message.channel.basic_ack(message.delivery_tag)


def tls_reason(error: BaseException) -> str:
    """Explain a failed TLS handshake; return "" for any other error."""
    cause = error.__cause__
    return handshake_failure(cause) if isinstance(cause, ssl.SSLError) else ""


def ignore(_: object) -> None:
    """Do nothing. This is a callback for notifications that a connection does not need."""


def is_broker_failure(error: BaseException) -> bool:
    """Return whether aiormq raises this error for a failure of the broker or the network.

    Any other error is a bug of the caller.
    """
    if isinstance(error, AMQPError | OSError | ChannelInvalidStateError | StopAsyncIteration):
        return True
    if type(error) is Exception:
        # aiormq raises this, without a text, in calls that wait while the socket closes.
        return not error.args
    if isinstance(error, RuntimeError | AttributeError | asyncio.InvalidStateError):
        # These come from the use of a closed socket, but our own code may raise them too.
        frames = traceback.walk_tb(error.__traceback__)
        packages = [frame.f_globals.get("__name__", "").partition(".")[0] for frame, _ in frames]
        return "aiormq" in packages and packages[-1] in ("aiormq", "asyncio", "uvloop")
    return False


@contextlib.asynccontextmanager
async def broker_errors() -> AsyncIterator[None]:
    """Turn every error that aiormq raises when the broker or the network fails into BrokerError.

    aiormq cancels its own futures when a connection is lost, and that CancelledError becomes a
    BrokerError too. A cancel of the calling task is passed on unchanged.
    """
    try:
        yield
    except Exception as error:
        if not is_broker_failure(error):
            raise
        is_unexplained = type(error) in (Exception, StopAsyncIteration)
        why = "connection closed during a call" if is_unexplained else repr(error)
        raise BrokerError(why[:MAX_WHY_CHARACTERS]) from error
    except asyncio.CancelledError:
        if is_cancelled():
            raise
        raise BrokerError("connection closed during a call") from None
