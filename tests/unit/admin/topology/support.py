"""A configuration, clients and versions of the directory for the topology's tests."""

from collections.abc import Sequence
from datetime import UTC, datetime, timedelta
from typing import Any, Final

from msgspec.structs import replace

from router.core.directory.clients import Client, Naming
from router.core.directory.version import Content, Version, next_version
from router.core.directory.vhosts import HEALTH, PartnerLink, Vhost
from router.settings.config import Config, load_config

VHOST: Final = "v"
A: Final = Client("fr.health.a")
B: Final = Client("fr.fire.b", naming=Naming.FLAT)
AT: Final = datetime(2026, 12, 1, 12, tzinfo=UTC)


def config_in(**topology: Any) -> Config:
    """Return the default configuration, with these keys set in the section `topology`."""
    config = load_config(None, {})
    return replace(config, topology=replace(config.topology, **topology))


def content(*clients: Client, vhosts: Sequence[str] = (VHOST,), **others: Any) -> Content:
    """Build a directory's content in one perimeter. A client without vhosts is put on all."""
    listed = tuple(
        client if client.vhosts else replace(client, vhosts=tuple(vhosts)) for client in clients
    )
    return Content(listed, vhosts=tuple(Vhost(name, "v3", HEALTH) for name in vhosts), **others)


def version(
    *clients: Client, after: Version | None = None, hours: float = 0, **others: Any
) -> Version:
    """Build the directory version that follows `after`, dated a given time after noon."""
    return next_version(
        after, content(*clients, **others), by="somebody@here", at=AT + timedelta(hours=hours)
    )


FIRE = Client("fr.fire.hub", speaks_for=("fr.fire",))
LINK = PartnerLink(
    client=FIRE.id,
    host="mq.fire.example",
    vhost=VHOST,
    ca_file="/ca.pem",
    certificate_file="/link.pem",
)
