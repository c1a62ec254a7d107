"""Asks the broker whether an inbox that nacked a report is full (docs/delivery.md#reports).

A nack does not say why. The broker also nacks at once for a queue whose members are not running; such a queue counts no
messages, and a full one does.
"""

import asyncio
import ssl
from collections.abc import Callable

from aiormq.abc import AbstractChannel
from yarl import URL

from router.broker.connection import RPC_TIMEOUT_SECONDS, Link, broker_errors, ignore
from router.errors import BrokerError


class InboxLink:
    """Asks one question at a time in one vhost. Connects when it is first used."""

    def __init__(self, url: URL, tls: Callable[[], ssl.SSLContext | None]) -> None:
        self._url, self._tls = url, tls
        self._link: Link | None = None
        self._channel: AbstractChannel | None = None
        self._asking = asyncio.Lock()

    async def has_messages(self, inbox: str) -> bool:
        """Return whether an inbox counts ready messages; False if the broker does not say so in time."""
        try:
            async with broker_errors(), asyncio.timeout(RPC_TIMEOUT_SECONDS), self._asking:
                return await self._count(inbox) > 0
        except BrokerError:
            return False

    async def _count(self, inbox: str) -> int:
        try:
            if self._channel is None or self._channel.is_closed:
                self.abort()
                self._link = link = Link(self._url, 0, ignore, ignore, ignore, self._tls())
                await link.open()
                self._channel = await link.plain_channel()
            return (await self._channel.queue_declare(inbox, passive=True)).message_count or 0
        except BaseException:
            self.abort()
            raise

    def abort(self) -> None:
        """Cut the connection; the next question makes another one."""
        if self._link is not None:
            self._link.abort()
        self._link = self._channel = None
