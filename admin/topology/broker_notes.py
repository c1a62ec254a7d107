"""Keeps sets of names on the broker, beside the directory.

Each name is a global parameter of its own, so two commands never overwrite each other's notes.
Only the parameter's name counts.
"""

from enum import StrEnum
from urllib.parse import quote, unquote

from msgspec import Struct

from router.broker.management import Management
from router.settings.config import Config


class _Parameter(Struct, frozen=True):
    name: str


class Notes(StrEnum):
    """A kind of note. The methods raise ManagementError."""

    BEGUN_BLOCK = "hubex-block"
    """The id of a client whose block the directory may not have yet.

    The note is written before any right is taken, and needs no lock. It is deleted only once the
    directory has the block, or the id has proved to be no client. So the next plan completes the
    block of a command that has died (docs/how-to/block-a-client.md).
    """
    TEST_LOGIN = "hubex-test-login"
    """A login that a test client has had, and of which a guest may still have a key."""

    def add(self, config: Config, api: Management, name: str) -> None:
        api.put("global-parameters", self._parameter(config, name), body={"value": "noted"})

    def discard(self, config: Config, api: Management, name: str) -> None:
        api.delete_if_there("global-parameters", self._parameter(config, name))

    def read(self, config: Config, api: Management) -> frozenset[str]:
        prefix = self._parameter(config, "")
        names = (each.name for each in api.read(list[_Parameter], "global-parameters"))
        return frozenset(
            unquote(name.removeprefix(prefix)) for name in names if name.startswith(prefix)
        )

    def _parameter(self, config: Config, name: str) -> str:
        """Name the hub too, because two hubs may share a broker."""
        return f"{self}:{quote(config.hub.vhost, safe='')}:{quote(name, safe='')}"
