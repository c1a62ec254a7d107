"""Names the RabbitMQ shovels of each link to a partner hub (docs/how-to/link-hubs.md).

`hubex topology apply` creates these shovels, and the health checks expect them to run.
"""

from collections.abc import Iterable
from typing import Final

from msgspec import Struct

from router import names
from router.core.directory.clients import Client
from router.core.directory.vhosts import PartnerLink

_TO: Final = f"{names.LINK_PREFIX}to-"
_FROM: Final = f"{names.LINK_PREFIX}from-"


class LinkShovels(Struct, frozen=True):
    """A link to a partner hub, and the names of the shovels that carry its messages.

    A name ends in an inbox kind or a number. Neither contains a hyphen, so the shovels of two
    clients never get the same name.
    """

    link: PartnerLink
    sending: dict[str, str]
    """The shovels that send to the partner: each shovel's name, and the kind of inbox it empties.
    """
    fetching: tuple[str, ...]
    """The shovels that fetch from the partner, in the order of `far_queues` or of `names.KINDS`."""


def shovels_of(links: Iterable[PartnerLink], clients: Iterable[Client]) -> tuple[LinkShovels, ...]:
    """Return the shovels of all links, in their order."""
    by_id = {client.id: client for client in clients}
    return tuple(_shovels(link, by_id.get(link.client) or Client(link.client)) for link in links)


def partner_of(shovel_name: str) -> str:
    """Return the client id of the partner hub whose link has the shovel of this name."""
    prefix = _TO if shovel_name.startswith(_TO) else _FROM
    return shovel_name.removeprefix(prefix).rpartition("-")[0]


def _shovels(link: PartnerLink, client: Client) -> LinkShovels:
    kinds = (kind for kind in names.KINDS if link.sends and (client.reports or kind != names.INFO))
    sources = range(1, len(link.far_queues) + 1) or names.KINDS
    return LinkShovels(
        link,
        {f"{_TO}{client.id}-{kind}": kind for kind in kinds},
        tuple(f"{_FROM}{client.id}-{source}" for source in sources if link.fetches),
    )
