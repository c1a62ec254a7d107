"""Copies the hub's events from `hubex watch` into the message store.

The watch numbers the events of all routers, and the message store keeps the last number copied.
After a restart, copying continues from that number, so no event is missed or copied twice.
"""

import asyncio
import sqlite3
from typing import Final

from clientlib.connect import ClientError
from router.phrases import NOTHING, Phrase, phrase_of
from router.settings.strict import SettingsError
from watch.api import EventsError, WatchClient
from web.sandbox.messages.store import MessageStore
from web.shared.access import Access
from web.shared.parties import Parties

AGAIN_SECONDS: Final = 2.0
SOURCE: Final = "watch"


class Following:
    """Polls the watch for new events. Use it only on the event loop's thread.

    `why` is the text of the last error, or "" while events arrive.
    """

    def __init__(self, parties: Parties, message_store: MessageStore, access: Access) -> None:
        self._parties = parties
        self._message_store = message_store
        self._access = access
        self._watch = WatchClient(parties.config.watch)
        self.why = NOTHING

    async def run(self) -> None:
        """Copy events into the message store until cancelled. Only an internal error is raised."""
        while True:
            try:
                await self._take_next()
                self._set_error(NOTHING)
            except (EventsError, ClientError, SettingsError, sqlite3.Error) as error:
                self._set_error(phrase_of(error))
                await asyncio.sleep(AGAIN_SECONDS)
            except Exception as error:
                self._set_error(phrase_of(f"internal error ({type(error).__name__})"))
                raise

    async def _take_next(self) -> None:
        after = self._message_store.heard(SOURCE)
        batch = await asyncio.to_thread(self._watch.following, after)
        if not batch.events and batch.last == after:
            return
        wanted = await self._wanted()
        events = [each.event for each in batch.events]
        kept = [
            event
            for event in events
            if not wanted.isdisjoint({event.sender, event.recipient, event.client})
        ]
        self._message_store.take(kept, SOURCE, batch.last)

    async def _wanted(self) -> set[str]:
        """Return the client ids whose events are stored: test clients and guests' clients."""
        clients = {client for guest in self._access.guests() for client in guest.clients}
        for vhost in self._parties.config.ihm.vhosts:
            directory = await self._parties.directory(vhost)
            clients |= {
                client.id
                for client in directory.by_id.values()
                if client.test and not client.is_bench
            }
        return clients

    def _set_error(self, reason: Phrase) -> None:
        if reason != self.why:
            self.why = reason
            self._message_store.wake()
