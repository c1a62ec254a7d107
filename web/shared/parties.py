"""The clients that guests can view or act as, read from the hub's directory."""

import asyncio
import sqlite3
import time
from collections.abc import Callable, Iterable
from contextlib import suppress
from functools import partial
from typing import Final

from msgspec import Struct

from clientlib.connect import ClientError, directory_in_force
from clientlib.display import short_name
from router.core.directory.clients import Client, client_finder
from router.core.directory.version import Content, Version, completed
from router.core.directory.vhost_view import Directory
from router.core.directory.vhosts import Vhost
from router.core.routing.decisions import Rules
from router.directory.file import listed_content
from router.directory.rules import rules_of
from router.settings.config import Config
from router.settings.pack_cache import PackCache
from router.settings.strict import SettingsError
from router.tasks import RestartedParts, TaskScope
from validators import Pack

KEPT_SECONDS: Final = 5.0
PATIENCE_SECONDS: Final = 3.0
"""How long a request waits for the broker's directory before it uses the cached directory."""


class Party(Struct, frozen=True):
    """One client in one vhost, as the pages show it.

    A party is `playable` if it is a test client of the sandbox and not a robot: the pages may then
    read its inboxes and send messages in its name. For any other party, the pages show only the
    states of messages.
    """

    client: Client
    vhost: str
    pack: str
    playable: bool

    @property
    def name(self) -> str:
        """The party's name in a page's URL."""
        return f"{self.client.id}@{self.vhost}"


class Parties:
    """Caches the hub's directory, and finds clients in it. Use it on the event loop's thread."""

    def __init__(self, config: Config, parts: RestartedParts) -> None:
        """Start from this machine's directory file. Raises DirectoryFileError."""
        self.config = config
        self.content = completed(listed_content(config), None)
        """The directory as last read from the broker, or this machine's file before that.

        The pages never act as a client on the strength of the file alone.
        """
        self.packs: dict[str, Pack] = {}
        """The pack of message models of each vhost seen so far, by the vhost's name."""
        self.removed_at: dict[str, float] = {}
        self.changed_at: dict[str, float] = {}
        self.before_use: Callable[[Version], None] = lambda _: None
        """A callback that gets each new version of the directory before the version is used.

        If the callback raises sqlite3.Error, the version is not used, and is read again later.
        """
        self.pack_files = PackCache(config.packs.folder)
        """The loaded packs. Once the event loop runs, only this class may use them."""
        self._version: Version | None = None
        self._directories: dict[str, Directory] = {}
        self._rules: dict[str, Rules] = {}
        self._read_at = self._patient_until = float("-inf")
        self._tasks = TaskScope(partial(parts.failed, "directory"))
        self._reading: asyncio.Task[None] | None = None
        self._error: ClientError | SettingsError | None = None

    @property
    def vhosts(self) -> tuple[Vhost, ...]:
        return self.content.vhosts

    async def directories(self) -> dict[str, Directory]:
        """Return the directory of each vhost, by the vhost's name.

        A result older than five seconds is read again. If the broker is unreachable or takes longer
        than `PATIENCE_SECONDS`, the result is the last one read. Raises ClientError or
        SettingsError if no directory was ever read.
        """
        is_due = self._version is None or time.monotonic() - self._read_at > KEPT_SECONDS
        if self._reading is None or (self._reading.done() and is_due):
            self._reading = self._tasks.spawn(self._read())
            self._patient_until = time.monotonic() + PATIENCE_SECONDS
        reading = self._reading
        left_seconds = max(0.0, self._patient_until - time.monotonic())
        await asyncio.wait(
            [reading], timeout=left_seconds if self._version or self._error else None
        )
        if reading.done():
            reading.result()
        if self._version is None and self._error is not None:
            raise self._error.with_traceback(None)
        return self._directories

    async def close(self) -> None:
        """Stop a read of the directory that is still running."""
        await self._tasks.cancel_tasks()

    async def _read(self) -> None:
        try:
            version = await directory_in_force(self.config)
            if version != self._version:
                for vhost in version.content.vhosts:
                    _, self.packs[vhost.name] = await asyncio.to_thread(
                        self.pack_files.load, vhost.pack
                    )
                self.before_use(version)
                self._rules = await asyncio.to_thread(rules_of, self.config, version, self.packs)
                self._directories = version.directories(self.config.hub.id)
                self._version = version
                self.content = version.content
                self.removed_at = version.removed_at
                self.changed_at = version.changed_at
        except (ClientError, SettingsError) as error:
            self._error = error
        except sqlite3.Error as error:
            self._error = ClientError(f"ihm.file cannot be written: {error}")
        self._read_at = time.monotonic()

    async def newest_content(self) -> Content:
        """Return the directory's content, after refreshing it if the broker answers."""
        with suppress(ClientError, SettingsError):
            await self.directories()
        return self.content

    async def content_in_force(self) -> Content | None:
        """Return the directory as last read from the broker, or None if it was never read.

        Unlike `newest_content`, this method never falls back to this machine's file.
        """
        content = await self.newest_content()
        return None if self._version is None else content

    def names(self, ids: Iterable[str]) -> dict[str, str]:
        """Return the display name of each id: its listing's, or else one derived from the id.

        An id that the directory lacks stays as it is: a mistyped one would get a real room's name.
        """
        listed = {listing.id: listing.name for listing in self.content.listings}
        client_of = client_finder(self.content.clients)

        def derived(party_id: str) -> str:
            is_known = client_of(party_id) or party_id == self.config.hub.id
            return short_name(party_id) if is_known else party_id

        return {party_id: listed.get(party_id) or derived(party_id) for party_id in ids}

    async def directory(self, vhost: str) -> Directory:
        """Return the directory of a vhost, which is empty if the hub has no such vhost.

        Raises the same errors as `directories`.
        """
        return (await self.directories()).get(vhost) or Directory((), vhost)

    async def rules(self, vhost: str) -> Rules | None:
        """Return the router's rules for a vhost, or None if the hub has no such vhost.

        Raises the same errors as `directories`.
        """
        await self.directories()
        return self._rules.get(vhost)

    async def of(self, client_id: str) -> list[Party]:
        """Return a party for each vhost of a client.

        Playable parties come first, and among them those on whose vhost the client receives. The
        result comes from the cached `content`, so it is available while the broker is down.
        """
        content = await self.newest_content()
        # A robot is not playable, because its inboxes hold the messages of all guests.
        ihm = self.config.ihm
        found = []
        for client in content.clients:
            if client.id != client_id:
                continue
            is_guest = client.test and not client.is_bench and client_id not in ihm.robots
            for vhost in content.vhosts:
                if client.is_on(vhost.name):
                    is_playable = is_guest and vhost.name in ihm.vhosts
                    found.append(Party(client, vhost.name, vhost.pack, is_playable))
        return sorted(
            found, key=lambda party: (not party.playable, not party.client.receives_on(party.vhost))
        )

    async def named(self, name: str) -> Party | None:
        """Find a party by its name in a URL. Raises the same errors as `directories`.

        The name is `CLIENT@VHOST`, or just `CLIENT` for the first party that `of` returns. Return
        None if there is no such party.
        """
        await self.directories()
        client_id, _, vhost = name.partition("@")
        return next(
            (party for party in await self.of(client_id) if vhost in ("", party.vhost)), None
        )
