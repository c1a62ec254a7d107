"""Stores the copies that the router makes of test clients' messages.

Without these copies, the pages could not show a message that a client's own software sent and that
the hub refused or converted (docs/concepts/data-protection.md#copies-for-the-pages).
"""

import asyncio
import sqlite3
from contextlib import suppress
from typing import Final

import msgspec
from aiormq.abc import DeliveredMessage

from clientlib.connect import ClientError, connected, refusals, router_login
from router.names import SANDBOX
from router.observe.sandbox import SandboxCopy, decode_copy
from router.settings.strict import SettingsError
from web.sandbox.messages.contents import published_message
from web.sandbox.messages.store import MessageStore
from web.shared.fairness import resting
from web.shared.parties import Parties

RETRY_SECONDS: Final = 3.0
PREFETCH: Final = 16


class SentCopies:
    """Consumes the queue `hub.sandbox` into the message store, on the event loop's thread."""

    def __init__(self, parties: Parties, message_store: MessageStore) -> None:
        self._parties = parties
        self._message_store = message_store

    async def run(self) -> None:
        """Store copies until cancelled, and reconnect after an error."""
        while True:
            # The pages already say when the broker is away, and that a body is missing.
            with suppress(ClientError, SettingsError, sqlite3.Error):
                await self._consume()
            await asyncio.sleep(RETRY_SECONDS)

    async def _consume(self) -> None:
        """Store copies until the broker closes the channel or cancels the consumer."""
        config = self._parties.config
        login = router_login(config, config.hub.vhost, "hubex ihm copies")
        deliveries: asyncio.Queue[DeliveredMessage | None] = asyncio.Queue()
        async with connected(login) as connection, refusals(login):
            channel = await connection.channel()
            channel.closing.add_done_callback(lambda _: deliveries.put_nowait(None))
            channel.on_consumer_cancel_callbacks.add(lambda _: deliveries.put_nowait(None))
            await channel.basic_qos(prefetch_count=PREFETCH)
            await channel.basic_consume(SANDBOX, deliveries.put)
            while (delivery := await deliveries.get()) is not None:
                with suppress(msgspec.DecodeError):
                    await self._store(decode_copy(delivery.body))
                assert delivery.delivery_tag is not None
                await channel.basic_ack(delivery.delivery_tag)

    async def _store(self, copy: SandboxCopy) -> None:
        """Store a copy, if the web pages may act as its client.

        A copy from before the client's removal is dropped, because the id may have a new holder.
        """
        party = await self._parties.named(f"{copy.client_id}@{copy.vhost}")
        is_of_former_holder = copy.at <= self._parties.removed_at.get(copy.client_id, 0.0)
        if party is None or not party.playable or is_of_former_holder:
            return
        async with resting():
            message = published_message(
                copy.body, self._parties.packs[copy.vhost], copy.vhost, copy.client_id
            )
            self._message_store.keep_sent_copy(message, copy.body)
