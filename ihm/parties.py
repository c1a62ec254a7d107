"""The clients that guests can view or act as, read from the hub's directory."""

import asyncio
import time
from typing import Final

from msgspec import Struct

from client.connect import directory_in_force
from router.core.clients import Client
from router.core.decisions import Rules
from router.core.directory import Directory
from router.core.version import Version
from router.process.rules import rules_of
from router.settings.config import Config
from router.settings.directory_file import listed_content
from router.settings.packs import Packs
from validators import Pack

KEPT_SECONDS: Final = 5.0


class Party(Struct, frozen=True):
    """A client in one vhost. Where it is `playable`, its inboxes are read and messages are sent as it; of all others
    only states are shown."""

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
        """Start with the vhosts of this machine's file. Raises DirectoryFileError."""
        self.config = config
        self.vhosts = listed_content(config).vhosts
        """As they were when the directory was last read; before that, those of this machine's file."""
        self.packs: dict[str, Pack] = {}
        """By vhost, of all that were read."""
        self._files = Packs(config.packs.folder)
        self._version: Version | None = None
        self._directories: dict[str, Directory] = {}
        self._rules: dict[str, Rules] = {}
        self._read_at = float("-inf")
        self._one = asyncio.Lock()

    async def directories(self) -> dict[str, Directory]:
        """Return the directory of each vhost, at most five seconds old. Raises ClientError, SettingsError."""
        async with self._one:
            if time.monotonic() - self._read_at > KEPT_SECONDS:
                version = await directory_in_force(self.config)
                if version != self._version:
                    for vhost in version.content.vhosts:
                        _, self.packs[vhost.name] = await asyncio.to_thread(self._files.load, vhost.pack)
                    self._rules = await asyncio.to_thread(rules_of, self.config, version, self.packs)
                    self._version, self._directories = version, version.directories(self.config.hub.id)
                    self.vhosts = version.content.vhosts
                self._read_at = time.monotonic()
            return self._directories

    async def directory(self, vhost: str) -> Directory:
        """Return the directory of a vhost; an empty one if the hub has none of this name. Raises as `directories`."""
        return (await self.directories()).get(vhost) or Directory((), vhost)

    async def rules(self, vhost: str) -> Rules | None:
        """Return the rules that the router follows in a vhost. Raises as `directories`."""
        await self.directories()
        return self._rules.get(vhost)

    async def of(self, client_id: str) -> list[Party]:
        """Return a party for each of a client's vhosts: playable ones first, and among them those where it receives."""
        ihm = self.config.ihm  # a robot is not playable, because its inboxes hold the messages of all guests
        found = [
            Party(client, vhost, directory.pack, client.test and vhost in ihm.vhosts and client_id not in ihm.robots)
            for vhost, directory in (await self.directories()).items()
            if (client := directory.by_id.get(client_id)) is not None
        ]
        return sorted(found, key=lambda party: (not party.playable, not party.client.receives_on(party.vhost)))

    async def named(self, name: str) -> Party | None:
        """Find a party by its name in a URL: `CLIENT@VHOST`, or `CLIENT` for the first that `of` returns."""
        client_id, _, vhost = name.partition("@")
        return next((party for party in await self.of(client_id) if vhost in ("", party.vhost)), None)
