"""Reading the three inboxes of a client.

It never reads beside another consumer. Quorum queues accept a second one in spite of `exclusive`
(measured on 3.10.8), so their number is checked before subscribing, after it, and then every
second; no message is returned before the second check. Only `done` acknowledges a message; all
others are back in their queues after the close.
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
from router.broker.connection import cancel_all
from router.broker.transport import raw_properties
from router.core.directory.clients import Client
from router.errors import MalformedProperties
from router.settings.sections import host_and_port

PREFETCH: Final = 1
"""One, because each message that is requeued unread counts towards the inbox's delivery limit."""
GUARD_SECONDS: Final = 1.0
QUIET_SECONDS: Final = 600.0
"""Subscribe again after this much silence: the broker can stop delivering without notice
(docs/protocol.md#reading-your-inboxes)."""


class Received(Struct, frozen=True):
    """A received message that is not acknowledged yet.

    `kind` is that of its inbox. `marked` means that it may be a duplicate. `publisher` is the
    client that published it, or "" for the hub's own reports.
    """

    queue: str
    kind: str
    body: bytes
    read: Summary
    marked: bool
    redelivered: bool
    tag: int
    arrived_at: float = 0.0
    """Epoch seconds."""
    publisher: str = ""
    is_notice: bool = False
    """Whether it is a report about a message that may still arrive."""
    first_seen_at: float = 0.0
    """When the hub first had it, in epoch seconds."""


class InboxInUse(ClientError):
    """An inbox has another consumer. Soon after a lost connection it may be our own old one."""


class LongSilence(BrokerRefusal):
    """Nothing has arrived for `QUIET_SECONDS`. Usually nothing is wrong; subscribe again to be
    sure."""


class Inboxes:
    """Consumes a client's three inboxes. Use it with `async with`.

    Entering raises ClientError if an inbox is missing or has another consumer, or if the client is
    not marked `test = true`.
    """

    def __init__(
        self, connection: AbstractConnection, login: Login, client: Client, prefetch: int = PREFETCH
    ) -> None:
        self._connection = connection
        self._login = login
        self._client = client
        self._prefetch = prefetch
        self._kinds = {client.inbox(kind): kind for kind in names.KINDS}
        self._arrived: asyncio.Queue[Received | ClientError] = asyncio.Queue()
        self._channel: AbstractChannel | None = None
        self._guard: asyncio.Task[None] | None = None

    async def __aenter__(self) -> Self:
        if not self._client.test:
            raise ClientError(
                f"client {self._client.id!r} is not marked `test = true` in the directory: "
                "its inboxes belong to"
                " its real software"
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
        """The number of messages and errors that `next` has ready."""
        return self._arrived.qsize()

    async def next(self) -> Received:
        """Wait for the next message of any inbox. Cancelling is safe.

        Raises ClientError if nothing more can be read, or LongSilence if the client should
        subscribe again.
        """
        try:
            async with asyncio.timeout(QUIET_SECONDS):
                item = await self._arrived.get()
        except TimeoutError:
            raise LongSilence("no message for ten minutes: subscribing again") from None
        if isinstance(item, ClientError):
            raise item
        return item

    async def done(self, received: Received) -> None:
        """Acknowledge the message to the broker. Raises BrokerRefusal, in which case it will be
        redelivered."""
        assert self._channel is not None
        async with refusals(self._login):
            await self._channel.basic_ack(received.tag)

    # ---- inside ----------------------------------------------------------------------------------

    async def _open(self) -> None:
        async with refusals(self._login):
            watch = await self._connection.channel(
                timeout=RPC_TIMEOUT_SECONDS, publisher_confirms=False
            )
        await self._check(watch, allowed=0)
        async with refusals(self._login):
            self._channel = channel = await self._connection.channel(
                timeout=RPC_TIMEOUT_SECONDS, publisher_confirms=False
            )
            channel.on_consumer_cancel_callbacks.add(self._on_cancel)
            await channel.basic_qos(prefetch_count=self._prefetch, timeout=RPC_TIMEOUT_SECONDS)
            held = asyncio.Event()
            for queue, kind in self._kinds.items():
                await channel.basic_consume(
                    queue,
                    self._consumer(queue, kind, held),
                    exclusive=True,
                    timeout=RPC_TIMEOUT_SECONDS,
                )
        await self._check(watch, allowed=1)
        held.set()
        self._guard = asyncio.create_task(self._watch(watch))
        self._connection.closing.add_done_callback(self._on_closing)

    def _consumer(
        self, queue: str, kind: str, held: asyncio.Event
    ) -> Callable[[DeliveredMessage], Coroutine[Any, Any, None]]:
        async def consume(message: DeliveredMessage) -> None:
            arrived_at = time.time()
            await held.wait()
            self._arrived.put_nowait(_received(message, queue, kind, arrived_at))

        return consume

    async def _check(self, watch: AbstractChannel, allowed: int) -> None:
        """Raise InboxInUse if an inbox has more than `allowed` consumers."""
        for queue in self._kinds:
            async with refusals(self._login):
                found = await watch.queue_declare(queue, passive=True, timeout=RPC_TIMEOUT_SECONDS)
            if (found.consumer_count or 0) > allowed:
                raise InboxInUse(
                    f"somebody else reads {queue}: "
                    "recv never reads beside another consumer (stop it, or use another"
                    " client)"
                )

    async def _watch(self, watch: AbstractChannel) -> None:
        try:
            while True:
                await asyncio.sleep(GUARD_SECONDS)
                await self._check(watch, allowed=1)
        except ClientError as error:
            self._arrived.put_nowait(error)

    def _on_cancel(self, frame: Basic.Cancel) -> None:
        self._arrived.put_nowait(
            ClientError(f"an inbox of {self._client.id!r} was removed from the broker")
        )

    def _on_closing(self, _: object) -> None:
        where = host_and_port(self._login.host, self._login.port)
        self._arrived.put_nowait(BrokerRefusal(f"the connection to {where} was lost"))

    async def _close(self) -> None:
        """Close the channel without cancelling its consumers, so that unacknowledged messages keep
        their order."""
        if self._guard is not None:
            await cancel_all(self._guard)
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
