"""Asks the broker how many messages a queue holds, with a passive `queue.declare`.

The hub needs the count for quotas (docs/delivery/limits.md#quota), and to learn whether an inbox
that nacked an error report is full (docs/delivery.md#reports). A nack gives no reason, and the
broker also nacks at once for a queue whose replicas are not running. Such a queue reports 0
messages, whereas a full queue reports more.
"""

import asyncio
import ssl
from collections.abc import Callable

from aiormq.abc import AbstractChannel
from yarl import URL

from router.broker.connection import RPC_TIMEOUT_SECONDS, Link, broker_errors, ignore
from router.core.limits.quota import QueueMeasurement
from router.errors import BrokerError


class InboxLink:
    """A connection that measures one queue at a time in one vhost. It is opened on first use."""

    def __init__(self, url: URL, tls: Callable[[], ssl.SSLContext | None]) -> None:
        self._url = url
        self._tls = tls
        self._link: Link | None = None
        self._channel: AbstractChannel | None = None
        self._asking = asyncio.Lock()

    async def depth(
        self, queue: str, timeout_seconds: float = RPC_TIMEOUT_SECONDS
    ) -> QueueMeasurement | None:
        """Return a queue's counts of ready messages and consumers, or None if the call fails."""
        try:
            async with broker_errors(), asyncio.timeout(timeout_seconds), self._asking:
                return await self._ask(queue)
        except BrokerError:
            return None

    async def _ask(self, queue: str) -> QueueMeasurement:
        try:
            if self._channel is None or self._channel.is_closed:
                self.abort()
                link = Link(self._url, 0, ignore, ignore, ignore, self._tls())
                self._link = link
                await link.open()
                self._channel = await link.plain_channel()
            answer = await self._channel.queue_declare(queue, passive=True)
            return QueueMeasurement(answer.message_count or 0, answer.consumer_count or 0)
        except BaseException:
            self.abort()
            raise

    def abort(self) -> None:
        """Abort the connection. The next call of `depth` opens a new connection."""
        if self._link is not None:
            self._link.abort()
        self._link = None
        self._channel = None
