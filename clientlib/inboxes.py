"""Consumes the three inboxes of a client: `message`, `ack` and `info`.

Invariant: an inbox is never read alongside another consumer. Quorum queues have no exclusive
consumers. So the consumers are counted before subscribing, after
subscribing, and then every second, and no message is returned before the second count.

Only `Inboxes.done` acknowledges a message. All other messages return to their queues when the
channel closes.
"""

import asyncio
import time
from collections.abc import Callable, Coroutine
from types import TracebackType
from typing import Any, Final, Self

from aiormq.abc import AbstractChannel, AbstractConnection, DeliveredMessage
from msgspec import Struct
from msgspec.structs import replace
from pamqp.commands import Basic

from clientlib.connect import (
    RPC_TIMEOUT_SECONDS,
    BrokerRefusal,
    ClientError,
    Login,
    close_quietly,
    refusals,
)
from clientlib.messages import Summary, summary
from router import names
from router.amqp.properties import parse
from router.broker.transport import raw_properties
from router.core.directory.clients import Client
from router.errors import MalformedProperties
from router.settings.sections import host_and_port
from router.tasks import TaskScope

PREFETCH: Final = 1
"""Fetch one message at a time: each message requeued unread comes again as `redelivered`."""
GUARD_SECONDS: Final = 1.0
"""How often to check that no other consumer has subscribed to the inboxes."""
QUIET_SECONDS: Final = 600.0
"""How long to wait for a message before subscribing again.

The broker can stop delivering to a consumer without notice (docs/protocol.md#reading-your-inboxes).
"""


class Received(Struct, frozen=True):
    """A received message that is not acknowledged to the broker yet.

    `kind` is the kind of its inbox, and `read` has the fields read from its body. `marked` is true
    if it carries the duplicate flag. `publisher` is the client that published it, or "" for the
    hub's own reports.
    """

    queue: str
    kind: str
    body: bytes
    read: Summary
    marked: bool
    redelivered: bool
    tag: int
    arrived_at: float = 0.0
    """When this process received the message, in seconds since the epoch."""
    publisher: str = ""
    is_notice: bool = False
    """Whether this is an error report about a message that is late, but may still arrive."""
    first_seen_at: float = 0.0
    """When the hub first received the message, in seconds since the epoch."""


class InboxInUse(ClientError):
    """An inbox has another consumer.

    Soon after a connection was lost, that may be this client's own previous consumer.
    """


class LongSilence(BrokerRefusal):
    """No message has arrived for `QUIET_SECONDS`.

    Usually nothing is wrong, but the caller should subscribe again to be sure.
    """


class Inboxes:
    """Consumes a client's three inboxes. Use it with `async with`.

    Entering raises ClientError if an inbox is missing or has another consumer, or if the client
    does not have `test = true` in the directory.
    """

    def __init__(
        self, connection: AbstractConnection, login: Login, client: Client, prefetch: int = PREFETCH
    ) -> None:
        self._connection = connection
        self._login = login
        self._client = client
        self._prefetch = prefetch
        self._kinds = {client.inbox(kind): kind for kind in names.KINDS}
        self._arrived: asyncio.Queue[Received | BaseException] = asyncio.Queue()
        self._channel: AbstractChannel | None = None
        self._tasks = TaskScope(self._arrived.put_nowait)

    async def __aenter__(self) -> Self:
        if not self._client.test:
            raise ClientError(
                f"client {self._client.id!r} is not marked `test = true` in the directory: its "
                "inboxes belong to its real software"
            )
        try:
            await self._open()
        except BaseException:
            await self._close()
            raise
        return self

    async def __aexit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        trace: TracebackType | None,
    ) -> None:
        await self._close()

    @property
    def arrived(self) -> int:
        """The number of messages and errors that `next` can return or raise without waiting."""
        return self._arrived.qsize()

    async def next(self) -> Received:
        """Wait for the next message of any inbox. Cancelling is safe.

        Raises ClientError if nothing more can be read, or LongSilence if the client should
        subscribe again. An unexpected error of the work in the background is raised here too.
        """
        try:
            async with asyncio.timeout(QUIET_SECONDS):
                item = await self._arrived.get()
        except TimeoutError:
            raise LongSilence("no message for ten minutes: subscribing again") from None
        if isinstance(item, BaseException):
            raise item
        return item

    async def done(self, received: Received) -> None:
        """Acknowledge a message to the broker.

        Raises BrokerRefusal, in which case the message will be redelivered.
        """
        assert self._channel is not None
        async with refusals(self._login):
            await self._channel.basic_ack(received.tag)

    # ---- inside ----------------------------------------------------------------------------------

    async def _open(self) -> None:
        async with refusals(self._login):
            count_channel = await self._connection.channel(
                timeout=RPC_TIMEOUT_SECONDS, publisher_confirms=False
            )
        await self._check(count_channel, allowed=0)
        async with refusals(self._login):
            self._channel = channel = await self._connection.channel(
                timeout=RPC_TIMEOUT_SECONDS, publisher_confirms=False
            )
            channel.on_consumer_cancel_callbacks.add(self._on_cancel)
            await channel.basic_qos(prefetch_count=self._prefetch, timeout=RPC_TIMEOUT_SECONDS)
            is_sole_consumer = asyncio.Event()
            for queue, kind in self._kinds.items():
                await channel.basic_consume(
                    queue,
                    self._consumer(queue, kind, is_sole_consumer),
                    timeout=RPC_TIMEOUT_SECONDS,
                )
        await self._check(count_channel, allowed=1)
        is_sole_consumer.set()
        self._tasks.spawn_forever(self._watch(count_channel))
        self._connection.closing.add_done_callback(self._on_closing)

    def _consumer(
        self, queue: str, kind: str, is_sole_consumer: asyncio.Event
    ) -> Callable[[DeliveredMessage], Coroutine[Any, Any, None]]:
        async def consume(message: DeliveredMessage) -> None:
            arrived_at = time.time()
            await is_sole_consumer.wait()
            try:
                self._arrived.put_nowait(_received(message, queue, kind, arrived_at))
            except Exception as error:
                # aiormq would drop the error, and the unsettled message would block the inbox.
                self._arrived.put_nowait(error)

        return consume

    async def _check(self, count_channel: AbstractChannel, allowed: int) -> None:
        """Raise InboxInUse if an inbox has more than `allowed` consumers."""
        for queue in self._kinds:
            async with refusals(self._login):
                declared = await count_channel.queue_declare(
                    queue, passive=True, timeout=RPC_TIMEOUT_SECONDS
                )
            if (declared.consumer_count or 0) > allowed:
                raise InboxInUse(
                    f"somebody else reads {queue}: "
                    "recv never reads beside another consumer (stop it, or use another"
                    " client)"
                )

    async def _watch(self, count_channel: AbstractChannel) -> None:
        """Keep counting the consumers, and make `next` raise if another consumer appears."""
        while True:
            await asyncio.sleep(GUARD_SECONDS)
            await self._check(count_channel, allowed=1)

    def _on_cancel(self, frame: Basic.Cancel) -> None:
        self._arrived.put_nowait(
            ClientError(f"an inbox of {self._client.id!r} was removed from the broker")
        )

    def _on_closing(self, _: object) -> None:
        where = host_and_port(self._login.host, self._login.port)
        self._arrived.put_nowait(BrokerRefusal(f"the connection to {where} was lost"))

    async def _close(self) -> None:
        """Close the channel without cancelling its consumers, to keep the messages' order."""
        await self._tasks.cancel_tasks()
        if self._channel is not None:
            await close_quietly(self._channel)


def _received(message: DeliveredMessage, queue: str, kind: str, arrived_at: float) -> Received:
    delivery = message.delivery
    assert isinstance(delivery, Basic.Deliver) and delivery.delivery_tag is not None
    received = Received(
        queue=queue,
        kind=kind,
        body=message.body,
        read=summary(message.body),
        marked=False,
        redelivered=bool(delivery.redelivered),
        tag=delivery.delivery_tag,
        arrived_at=arrived_at,
    )
    try:
        properties = parse(raw_properties(message))
    except MalformedProperties:
        return received
    return replace(
        received,
        marked=properties.value(names.HEADER_POSSIBLE_DUPLICATE) is True,
        publisher=properties.text(names.HEADER_CLIENT),
        is_notice=properties.value(names.HEADER_NOT_FINAL) is True,
        first_seen_at=properties.number(names.HEADER_FIRST_SEEN) / 1000,
    )
