"""Notes on the broker each block that the directory does not have yet.

Invariant: the note is written before any right is taken, and needs no lock. It is deleted only
once the directory has the block, or the id has proved to be no client. So the next plan completes
the block of a command that has died (docs/how-to/block-a-client.md).
"""

from urllib.parse import quote, unquote

from msgspec import Struct

from router.broker.management import Management
from router.settings.config import Config


class _Parameter(Struct, frozen=True):
    name: str


def note_block(config: Config, api: Management, client_id: str) -> None:
    api.put("global-parameters", _name(config, client_id), body={"value": "begun"})


def forget_block(config: Config, api: Management, client_id: str) -> None:
    api.delete_if_there("global-parameters", _name(config, client_id))


def begun_blocks(config: Config, api: Management) -> frozenset[str]:
    """Return the ids that have a note. Raises ManagementError."""
    prefix = _name(config, "")
    names = (each.name for each in api.read(list[_Parameter], "global-parameters"))
    return frozenset(
        unquote(name.removeprefix(prefix)) for name in names if name.startswith(prefix)
    )


def _name(config: Config, client_id: str) -> str:
    """Name the hub too, because two hubs may share a broker."""
    return f"hubex-block:{quote(config.hub.vhost, safe='')}:{quote(client_id, safe='')}"
