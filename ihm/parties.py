"""As whom one can act, and what the hub's directory says of them."""

import asyncio
import time
from typing import Final

from msgspec import Struct

from client.connect import directory_in_force
from router.core.clients import Client
from router.core.directory import Directory
from router.core.version import Version
from router.settings.config import Config
from router.settings.packs import load_packs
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
        """As it stands in a page's address."""
        return f"{self.client.id}@{self.vhost}"


class Parties:
    """The clients of the hub's directory. Belongs to the event loop's thread."""

    def __init__(self, config: Config) -> None:
        """Raises PacksError."""
        self.config = config
        self.packs: dict[str, Pack] = load_packs(config)
        self._version: Version | None = None
        self._read_at = float("-inf")
        self._one = asyncio.Lock()

    async def directory(self, vhost: str) -> Directory:
        """That of a vhost, as it was at most five seconds ago. Raises ClientError, SettingsError."""
        async with self._one:
            if self._version is None or time.monotonic() - self._read_at > KEPT_SECONDS:
                self._version = await directory_in_force(self.config)
                self._read_at = time.monotonic()
            return self._version.directory(vhost, self.config.hub.id)

    async def of(self, client_id: str) -> list[Party]:
        """A client in each vhost that it is on, the ones where it can be played first."""
        found = []
        for vhost in self.config.vhosts:
            client = (await self.directory(vhost.name)).by_id.get(client_id)
            if client is not None:
                found.append(
                    Party(client, vhost.name, vhost.pack, client.test and vhost.name in self.config.ihm.vhosts)
                )
        return sorted(found, key=lambda party: not party.playable)

    async def named(self, name: str) -> Party | None:
        """By its name in an address: `CLIENT@VHOST`, or `CLIENT` for the first of `of`."""
        client_id, _, vhost = name.partition("@")
        return next((party for party in await self.of(client_id) if vhost in ("", party.vhost)), None)
