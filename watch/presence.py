"""Notes which clients are connected: for how long in the last day, and since when each absent one is so.

It asks the broker every 5 s. Time in which the broker or the watch was away is not counted, because nothing is known.
"""

import asyncio
import sqlite3
import time
from collections.abc import Callable
from contextlib import suppress
from typing import Final

from router.broker.management import ManagementError
from router.broker.monitor import Monitor
from router.core.version import Content
from router.status.links import link_states
from watch.database import Transaction
from watch.store import Store

PERIOD_SECONDS: Final = 5.0
GAP_SECONDS: Final = 30.0
"""Two readings that are further apart tell nothing of the time between them."""
DIRECTORY_SECONDS: Final = 0.25


def find_connected(monitor: Monitor, content: Content) -> set[tuple[str, str]]:
    """Return (vhost, id) of each client of which a login is connected.

    A hub that a link sends to counts while the link sends. Raises ManagementError.
    """
    logged_in = {(each.vhost, each.user) for each in monitor.connections()}
    connected = {
        (vhost, client.id)
        for client in content.clients
        for vhost in client.vhosts
        if not client.blocked and any((vhost, login) in logged_in for login in client.users)
    }
    for state in link_states(content.shovels, monitor):
        if state.link.sends:
            (connected.add if state.is_sending else connected.discard)((state.link.vhost, state.link.client))
    return connected


class Presence:
    """Belongs to the event loop's thread. `content` returns the directory, or None until it was read."""

    def __init__(self, store: Store, monitor: Monitor | None, content: Callable[[], Content | None]) -> None:
        self._store, self._monitor, self._content = store, monitor, content
        self._read_at = float("-inf")

    async def run(self) -> None:
        """Keep the directory in the store and ask the broker, until cancelled."""
        while True:
            if (content := self._content()) is not None:
                # The notices ask the same broker and the listener writes the same file: they report these errors.
                with suppress(ManagementError, sqlite3.Error):
                    self._store.unanswered.keep_directory(content)
                    if self._monitor is not None:
                        self.note(content, await asyncio.to_thread(find_connected, self._monitor, content), time.time())
            await asyncio.sleep(DIRECTORY_SECONDS if content is None else PERIOD_SECONDS)

    def note(self, content: Content, connected: set[tuple[str, str]], now: float) -> None:
        """Store one reading. Raises sqlite3.Error."""
        places = {(vhost, client.id) for client in content.clients for vhost in client.vhosts}
        present = {client for _, client in places & connected}
        with Transaction(self._store.database):
            self._store.unanswered.set_absent(places - connected, now)
            if 0 < (seconds := now - self._read_at) <= GAP_SECONDS:
                self._store.daily.count_presence(
                    {each.id: each.id in present for each in content.clients}, now, seconds
                )
        self._read_at = now
