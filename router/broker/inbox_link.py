"""Asks the broker how many messages a queue holds.

The hub needs that for quotas (docs/delivery.md#quota), and to learn whether an inbox that nacked a
report is full (docs/delivery.md#reports). A nack does not say why: the broker also nacks at once
for a queue whose members are not running. Such a queue counts no messages, and a full one does.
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
    """Asks one question at a time in one vhost. Connects when it is first used."""

    def __init__(self, url: URL, tls: Callable[[], ssl.SSLContext | None]) -> None:
        self._url = url
        self._tls = tls
        self._link: Link | None = None
        self._channel: AbstractChannel | None = None
        self._asking = asyncio.Lock()

    async def depth(
        self, queue: str, timeout_seconds: float = RPC_TIMEOUT_SECONDS
    ) -> QueueMeasurement | None:
        """Return a queue's ready messages and its consumers, or None if the broker does not tell
        them in time."""
        try:
            async with broker_errors(), asyncio.timeout(timeout_seconds), self._asking:
                return await self._ask(queue)
        except BrokerError:
            return None

    async def _ask(self, queue: str) -> QueueMeasurement:
        try:
            if self._channel is None or self._channel.is_closed:
                self.abort()
                self._link = link = Link(self._url, 0, ignore, ignore, ignore, self._tls())
                await link.open()
                self._channel = await link.plain_channel()
            answer = await self._channel.queue_declare(queue, passive=True)
            return QueueMeasurement(answer.message_count or 0, answer.consumer_count or 0)
        except BaseException:
            self.abort()
            raise

    def abort(self) -> None:
        """Cut the connection; the next question makes another one."""
        if self._link is not None:
            self._link.abort()
        self._link = self._channel = None
