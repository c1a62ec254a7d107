"""Reads a client's inboxes while somebody views its page.

A client's inboxes are read while one of its pages is open, and a minute longer. A message is stored first and then
acknowledged to the broker. Where other software reads them nothing is taken, and the page says which software it is.
"""

import asyncio
import sqlite3
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from typing import Final

from msgspec import Struct

from client.connect import ClientError, client_login, connected
from client.inboxes import Inboxes, InboxInUse, LongSilence, Received
from ihm.contents import message_of
from ihm.history import History
from ihm.parties import Parties, Party
from router.broker.connection import cancel_all
from router.broker.management import ManagementError, monitor_api
from router.settings.strict import SettingsError

LINGER_SECONDS: Final = 60.0
AGAIN_SECONDS: Final = 3.0


class Reading(Struct, frozen=True):
    """Who reads a client's inboxes: `state` is `here`, `elsewhere` (another program: `by`, since `since`, epoch
    seconds, where the broker tells) or `nobody`; `why` says what stands in the way."""

    state: str
    by: str = ""
    since: float | None = None
    why: str = ""


class Mailboxes:
    """The readers of the viewed clients' inboxes. Use it on the event loop's thread, and `close` it at the end."""

    def __init__(self, parties: Parties, history: History) -> None:
        self._parties, self._history = parties, history
        self._open: dict[str, int] = {}
        self._readers: dict[str, asyncio.Task[None]] = {}
        self.readings: dict[str, Reading] = {}
        """By the party's name."""

    @contextmanager
    def looked_at(self, party: Party) -> Iterator[None]:
        """Read a party's inboxes for the duration of the block, while one of its pages is open."""
        name = party.name
        self._open[name] = self._open.get(name, 0) + 1
        if party.playable and (name not in self._readers or self._readers[name].done()):
            self._readers[name] = asyncio.create_task(self._read(party))
        try:
            yield
        finally:
            self._open[name] -= 1

    async def close(self) -> None:
        await cancel_all(*self._readers.values())

    async def _read(self, party: Party) -> None:
        reading = asyncio.create_task(self._keep_reading(party))
        try:
            closed_at = None
            while closed_at is None or time.monotonic() - closed_at < LINGER_SECONDS:
                await asyncio.sleep(1.0)
                closed_at = None if self._open[party.name] else closed_at or time.monotonic()
        finally:
            await cancel_all(reading)
            self._tell(party, Reading("nobody"))

    async def _keep_reading(self, party: Party) -> None:
        while True:
            try:
                login = client_login(self._parties.config, party.client.id, party.vhost)
                async with connected(login) as connection, Inboxes(connection, login, party.client) as inboxes:
                    self._tell(party, Reading("here"))
                    while True:
                        received = await inboxes.next()
                        self._keep(party, received)
                        await inboxes.done(received)
            except LongSilence:
                pass  # no fault to show
            except InboxInUse:
                self._tell(party, await asyncio.to_thread(self._who_reads, party))
            except (ClientError, SettingsError, sqlite3.Error) as error:
                self._tell(party, Reading("nobody", why=str(error)))
            await asyncio.sleep(AGAIN_SECONDS)

    def _keep(self, party: Party, received: Received) -> None:
        message = message_of(received.body, self._parties.packs[party.vhost], party.vhost, received.publisher)
        self._history.keep_body(message, party.client.id, received.body)

    def _tell(self, party: Party, reading: Reading) -> None:
        if self.readings.get(party.name) != reading:
            self.readings[party.name] = reading
            self._history.wake()

    def _who_reads(self, party: Party) -> Reading:
        """Identify the other consumer of a party's inboxes through the management API, if possible."""
        api = monitor_api(self._parties.config)
        with suppress(ManagementError, KeyError, TypeError):
            for inbox in party.client.inboxes if api is not None else ():
                assert api is not None
                for consumer in api.get("queues", party.vhost, inbox)["consumer_details"]:
                    connection = api.get("connections", consumer["channel_details"]["connection_name"])
                    properties = connection.get("client_properties") or {}
                    words = (properties.get("connection_name"), properties.get("product"), properties.get("version"))
                    return Reading("elsewhere", " ".join(filter(None, words)), connection["connected_at"] / 1000)
        return Reading("elsewhere")
