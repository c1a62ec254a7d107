"""Consumes the inboxes of the test clients that are operated from a web page.

Invariant: this module never reads the inboxes of a client whose player is the vendor's software
(see `players`). It reads another test client's inboxes while one of that client's pages is open,
and for a minute longer. A message is stored before it is acknowledged to the broker.
"""

import asyncio
import sqlite3
import time
from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial
from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from clientlib.connect import ClientError, as_in_force, client_login, connected
from clientlib.inboxes import Inboxes, InboxInUse, LongSilence, Received
from router.settings.strict import SettingsError
from router.tasks import RestartedParts, TaskScope, cancel_all
from watch.state import State
from web.sandbox.connection.players import Player, Players
from web.sandbox.connection.software import PAGE_CONNECTION_NAME
from web.sandbox.messages.contents import message_of
from web.sandbox.messages.store import MessageStore
from web.shared.fairness import resting
from web.shared.parties import Parties, Party

LINGER_SECONDS: Final = 60.0
AGAIN_SECONDS: Final = 3.0
CHECK_SECONDS: Final = 0.5
"""How often to look up whether the web page or the software reads a client's inboxes.

Another process may change that choice in the database.
"""


class ReaderState(Struct, frozen=True):
    """Whether the page is consuming a client's inboxes now.

    If the page should consume and cannot, either the inboxes have another consumer (`is_in_use`),
    or `why` has the error.
    """

    is_on: bool = False
    is_in_use: bool = False
    why: str = ""


class Mailboxes:
    """Runs a consumer for each test client whose page is open, unless its software reads instead.

    It also stores which of the two, the page or the software, reads each client's inboxes.
    Use it only on the event loop's thread, and call `close` at the end.
    """

    def __init__(
        self, parties: Parties, message_store: MessageStore, players: Players, parts: RestartedParts
    ) -> None:
        self._parties = parties
        self._message_store = message_store
        self._players = players
        self._parts = parts
        self._tasks = TaskScope(partial(parts.failed, "mailboxes"))
        # These dictionaries are keyed by the party's name.
        self._open: dict[str, int] = {}
        self._attendants: dict[str, asyncio.Task[None]] = {}
        self._readers: dict[str, asyncio.Task[None]] = {}
        self._readings: dict[str, ReaderState] = {}
        self._stopping = asyncio.Lock()

    def player(self, party: Party) -> Player:
        """Return who reads a party's inboxes. For a real client, that is always its software."""
        return self._players.get(party.client.id) if party.playable else Player.SOFTWARE

    async def set_player(self, party: Party, player: Player) -> None:
        """Store whether the page or the software reads a client's inboxes, on all its vhosts.

        When the software takes over, return only after the page's consumers have stopped, so that
        their unacknowledged messages are back in the inboxes. Raises sqlite3.Error.
        """
        self._players.set(party.client.id, player)
        self._message_store.wake()
        if player == Player.SOFTWARE:
            for name in [
                name for name in self._readers if name.partition("@")[0] == party.client.id
            ]:
                await self._stop_reading(name)

    def reading(self, party: Party) -> ReaderState:
        """Return the state of the page's consumer for a party."""
        return self._readings.get(party.name, ReaderState())

    @contextmanager
    def looked_at(self, party: Party) -> Iterator[None]:
        """Count one of a client's web pages as open for the duration of the block.

        For a test client that the pages may act as, also start the task that consumes its inboxes.
        """
        name = party.name
        self._open[name] = self._open.get(name, 0) + 1
        if party.playable and (name not in self._attendants or self._attendants[name].done()):
            self._attendants[name] = self._tasks.spawn(self._attend(party))
        try:
            yield
        finally:
            self._open[name] -= 1

    async def close(self) -> None:
        await self._tasks.cancel_tasks()

    async def _attend(self, party: Party) -> None:
        """Start and stop the web page's consumer of a client's inboxes, as needed.

        The need changes when the client's pages open or close, and when the vendor's software takes
        over the inboxes or hands them back. Return once no page has been open for `LINGER_SECONDS`.
        An error is reported, and the next check tries again.
        """
        name = party.name
        seen_at = time.monotonic()
        while True:
            if self._open[name]:
                seen_at = time.monotonic()
            is_viewed = time.monotonic() - seen_at < LINGER_SECONDS
            try:
                if not is_viewed or self.player(party) == Player.SOFTWARE:
                    await self._stop_reading(name)
                elif name not in self._readers:
                    self._readers[name] = self._tasks.spawn_forever(
                        self._parts.run(f"mailbox: {name}", partial(self._read, party))
                    )
            except Exception as error:
                self._parts.failed(f"mailbox attendant: {name}", error)
            if not is_viewed and not self._open[name]:
                return
            await asyncio.sleep(CHECK_SECONDS)

    async def _stop_reading(self, name: str) -> None:
        # A second cancel would interrupt the reader while it closes its connection.
        async with self._stopping:
            if name in self._readers:
                await cancel_all(self._readers[name])
                del self._readers[name]
                self._set_state(name, ReaderState())

    async def _read(self, party: Party) -> None:
        """Store what reaches a party's inboxes until cancelled; reconnect after errors."""
        while True:
            try:
                login = client_login(
                    self._parties.config, party.client, party.vhost, PAGE_CONNECTION_NAME
                )
                async with (
                    connected(login) as connection,
                    Inboxes(
                        connection, login, await as_in_force(self._parties.config, party.client)
                    ) as inboxes,
                ):
                    self._set_state(party.name, ReaderState(is_on=True))
                    while True:
                        received = await inboxes.next()
                        if self.player(party) == Player.SOFTWARE:  # another process has just set it
                            break
                        async with resting():
                            self._keep(party, received)
                            await inboxes.done(received)
            except LongSilence:
                pass  # reconnect without showing an error
            except InboxInUse:
                self._set_state(party.name, ReaderState(is_in_use=True))
            except (ClientError, SettingsError, sqlite3.Error) as error:
                self._set_state(party.name, ReaderState(why=str(error)))
            except Exception as error:
                reason = f"internal error ({type(error).__name__})"
                self._set_state(party.name, ReaderState(why=reason))
                raise
            await asyncio.sleep(AGAIN_SECONDS)

    def _keep(self, party: Party, received: Received) -> None:
        message = message_of(
            received.body, self._parties.packs[party.vhost], party.vhost, received.publisher
        )
        if not received.publisher:  # the hub's own report, whose arrival no event will tell
            message = replace(message, state=State.DELIVERED)
        self._message_store.keep_body(message, party.client.id, received.body)

    def _set_state(self, name: str, reading: ReaderState) -> None:
        if self._readings.get(name) != reading:
            self._readings[name] = reading
            self._message_store.wake()
