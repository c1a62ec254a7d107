"""One connection to the broker, and a base class for connections that reconnect by themselves.

aiormq connects, and opens and closes channels. The frames of each message are handled by the hub's
own reader and writer in `router/amqp`.
"""

import asyncio
import contextlib
import logging
import ssl
import time
from collections.abc import AsyncIterator, Callable
from typing import Any, Final

import aiormq
from aiormq.abc import AbstractChannel
from aiormq.exceptions import (
    AMQPConnectionError,
    AMQPError,
    AuthenticationError,
    InvalidFrameError,
    ProbableAuthenticationError,
)
from pamqp.commands import Basic
from yarl import URL

from router.amqp.reader import OFFERED_FRAME_BYTES, Event, Inbound
from router.broker.backoff import Backoff
from router.broker.objects import series_of
from router.broker.transport import FrameTransport, cut
from router.errors import BrokerError
from router.settings.sections import BrokerConfig, host_and_port
from router.settings.tls import handshake_failure

CANCEL_AGAIN_SECONDS: Final = 0.1
"""How long `cancel_all` waits before it cancels a task again."""
CONNECT_TIMEOUT_SECONDS: Final = 10.0
"""The time allowed for connecting and logging in.

A load balancer accepts connections even for a hung node; only this timeout ends such an attempt.
"""
CLOSE_TIMEOUT_SECONDS: Final = 2.0
"""The time allowed for a graceful close, which was seen to hang when the cluster has no quorum."""
RPC_TIMEOUT_SECONDS: Final = 10.0
"""The time allowed for a call such as opening a channel. A healthy node needs milliseconds."""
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
            raise BrokerError(
                "the broker refuses the vhost: not there, or the user may not enter it"
            ) from error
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

        A `basic.cancel` would break the order of the messages (docs/delivery.md#order).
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
            cut(self._transport.transport)

    async def close(self) -> None:
        """Close gracefully for at most 2 s, then cut the socket. A cancel cuts it at once."""
        try:
            with contextlib.suppress(BrokerError):
                async with broker_errors():
                    await asyncio.wait_for(self._connection.close(), CLOSE_TIMEOUT_SECONDS)
        finally:
            self.abort()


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

    async def run(self) -> None:
        """Keep the connection open until cancelled; then close it."""
        backoff = Backoff()
        while True:
            self._lost.clear()
            link = Link(
                self._url,
                self.max_body_bytes,
                self._events,
                ignore,
                lambda _: self._lost.set(),
                self._tls(),
            )
            try:
                await self._use(link)
                self._failed("")
            except BrokerError as error:
                self._failed(error.what)
            finally:
                self._closed()
                await link.close()
            # When the connection ends at the moment of a cancel, aiormq or asyncio.wait_for may
            # swallow the cancel.
            if is_cancelled():
                return
            await asyncio.sleep(backoff.seconds())

    async def _use(self, link: Link) -> None:
        """Open the link and wait until the connection is lost. Raises BrokerError."""
        await link.open()
        channel = await self._opened(link)
        channel.closing.add_done_callback(lambda _: self._lost.set())
        while not self._lost.is_set():
            now = time.monotonic()
            if link.heartbeat_missed(now):
                link.abort()
            self._tick(now)
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(self.tick_seconds):
                    await self._lost.wait()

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


def tls_reason(error: BaseException) -> str:
    """Explain a failed TLS handshake; return "" for any other error."""
    cause = error.__cause__
    return handshake_failure(cause) if isinstance(cause, ssl.SSLError) else ""


def ignore(_: object) -> None:
    """Do nothing. This is a callback for notifications that a connection does not need."""


def is_cancelled() -> bool:
    """Return whether the current task was cancelled, even if a library swallowed the exception."""
    task = asyncio.current_task()
    return task is not None and task.cancelling() > 0


async def cancel_all(*tasks: "asyncio.Task[Any]") -> None:
    """Cancel the tasks and wait for them to end, ignoring their errors.

    The cancel is repeated, because aiormq may swallow it.
    """
    left = set(tasks)
    while left:
        for task in left:
            task.cancel()
        _, left = await asyncio.wait(left, timeout=CANCEL_AGAIN_SECONDS)
    for task in tasks:
        if not task.cancelled():
            task.exception()


@contextlib.asynccontextmanager
async def broker_errors() -> AsyncIterator[None]:
    """Turn every error that aiormq raises when the broker or the network fails into BrokerError.

    aiormq cancels its own futures when a connection is lost, and that CancelledError becomes a
    BrokerError too. A cancel of the calling task is passed on unchanged.
    """
    try:
        yield
    except StopAsyncIteration as error:
        raise BrokerError("connection closed while it was being opened") from error
    except (AMQPError, OSError, TimeoutError, RuntimeError) as error:
        raise BrokerError(repr(error)[:MAX_WHY_CHARACTERS]) from error
    except asyncio.CancelledError:
        if is_cancelled():
            raise
        raise BrokerError("connection closed during a call") from None
