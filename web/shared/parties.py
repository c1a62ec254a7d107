"""The clients that guests can view or act as, read from the hub's directory."""

import asyncio
import sqlite3
import time
from collections.abc import Callable, Iterable
from contextlib import suppress
from typing import Final

from msgspec import Struct

from clientlib.connect import ClientError, directory_in_force
from clientlib.messages import short_name
from router.core.directory.clients import Client
from router.core.directory.version import Content, Version, completed
from router.core.directory.vhost_view import Directory
from router.core.directory.vhosts import Vhost
from router.core.routing.decisions import Rules
from router.directory.file import listed_content
from router.directory.rules import rules_of
from router.settings.config import Config
from router.settings.packs import Packs
from router.settings.strict import SettingsError
from validators import Pack

KEPT_SECONDS: Final = 5.0
PATIENCE_SECONDS: Final = 3.0
"""A page waits so long for a newer directory than the one that it has."""


class Party(Struct, frozen=True):
    """A client in one vhost. Where it is `playable`, its inboxes are read and messages are sent as
    it; of all others only states are shown.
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
    """The clients of the hub's directory. Belongs to the event loop's thread."""

    def __init__(self, config: Config) -> None:
        """Start with this machine's file. Raises DirectoryFileError."""
        self.config = config
        self.content = completed(listed_content(config), None)
        """The directory as it was last read; before that, this machine's file. Nobody is played by
        the file."""
        self.packs: dict[str, Pack] = {}
        """By vhost, of all that were read."""
        self.removed_at: dict[str, float] = {}
        self.before_use: Callable[[Version], None] = lambda _: None
        """Gets each new version first. After an sqlite3.Error, the version is not used and is read
        again."""
        self._files = Packs(config.packs.folder)
        self._version: Version | None = None
        self._directories: dict[str, Directory] = {}
        self._rules: dict[str, Rules] = {}
        self._read_at = self._patient_until = float("-inf")
        self._reading: asyncio.Task[None] | None = None
        self._error: ClientError | SettingsError | None = None

    @property
    def vhosts(self) -> tuple[Vhost, ...]:
        return self.content.vhosts

    async def directories(self) -> dict[str, Directory]:
        """Return the directory of each vhost: at most five seconds old, or the last one while the
        broker is away.

        Raises ClientError or SettingsError if none was ever read.
        """
        is_due = self._version is None or time.monotonic() - self._read_at > KEPT_SECONDS
        if self._reading is None or (self._reading.done() and is_due):
            self._reading = asyncio.create_task(self._read())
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

    async def _read(self) -> None:
        try:
            version = await directory_in_force(self.config)
            if version != self._version:
                for vhost in version.content.vhosts:
                    _, self.packs[vhost.name] = await asyncio.to_thread(
                        self._files.load, vhost.pack
                    )
                self.before_use(version)
                self._rules = await asyncio.to_thread(rules_of, self.config, version, self.packs)
                self._version, self._directories = version, version.directories(self.config.hub.id)
                self.content = version.content
                self.removed_at = version.removed_at
        except (ClientError, SettingsError) as error:
            self._error = error
        except sqlite3.Error as error:
            self._error = ClientError(f"ihm.file cannot be written: {error}")
        self._read_at = time.monotonic()

    async def newest_content(self) -> Content:
        """Return `content`, read again if the broker answers."""
        with suppress(ClientError, SettingsError):
            await self.directories()
        return self.content

    async def content_in_force(self) -> Content | None:
        """Return what the broker last had in force, never this machine's file; None if it was never
        read."""
        content = await self.newest_content()
        return None if self._version is None else content

    def names(self, ids: Iterable[str]) -> dict[str, str]:
        """Return the name that the pages show for each id: the directory's, or else the one that
        the id gives."""
        listed = {listing.id: listing.name for listing in self.content.listings}
        return {party_id: listed.get(party_id) or short_name(party_id) for party_id in ids}

    async def directory(self, vhost: str) -> Directory:
        """Return the directory of a vhost; an empty one if the hub has none of this name. Raises as
        `directories`."""
        return (await self.directories()).get(vhost) or Directory((), vhost)

    async def rules(self, vhost: str) -> Rules | None:
        """Return the rules that the router follows in a vhost. Raises as `directories`."""
        await self.directories()
        return self._rules.get(vhost)

    async def of(self, client_id: str) -> list[Party]:
        """Return a party for each of a client's vhosts: playable ones first, and among them those
        where it receives.

        They are those of `content`, so a page can name them while the broker is away.
        """
        content = await self.newest_content()
        # A robot is not playable, because its inboxes hold the messages of all guests.
        ihm = self.config.ihm
        found = [
            Party(
                client,
                vhost.name,
                vhost.pack,
                client.test and vhost.name in ihm.vhosts and client_id not in ihm.robots,
            )
            for client in content.clients
            for vhost in content.vhosts
            if client.id == client_id and client.is_on(vhost.name)
        ]
        return sorted(
            found, key=lambda party: (not party.playable, not party.client.receives_on(party.vhost))
        )

    async def named(self, name: str) -> Party | None:
        """Find a party by its name in a URL: `CLIENT@VHOST`, or `CLIENT` for the first that `of`
        returns.

        Raises as `directories`.
        """
        await self.directories()
        client_id, _, vhost = name.partition("@")
        return next(
            (party for party in await self.of(client_id) if vhost in ("", party.vhost)), None
        )
