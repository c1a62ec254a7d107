"""A configuration, clients and versions of the directory for the topology's tests."""

from datetime import UTC, datetime, timedelta
from typing import Any, Final

from msgspec.structs import replace

from router.core.clients import Client, Naming
from router.core.sharing import Policy
from router.core.version import Content, Version, next_version
from router.settings.config import Config, load_config
from router.settings.sections import LinkConfig, VhostConfig

VHOST: Final = "v"
SHARDS: Final = 8
A: Final = Client("fr.health.a")
B: Final = Client("fr.fire.b", naming=Naming.FLAT)
AT: Final = datetime(2026, 12, 1, 12, tzinfo=UTC)


def config_in(*vhosts: str, **topology: Any) -> Config:
    """The defaults, with these vhosts (`v` when none is named) and keys of `topology`."""
    config = load_config(None, {})
    return replace(
        config,
        vhosts=tuple(VhostConfig(name=name, pack="v3") for name in vhosts or (VHOST,)),
        topology=replace(config.topology, **topology),
    )


def version(*clients: Client, after: Version | None = None, hours: float = 0, shards: int = SHARDS) -> Version:
    """The version with these clients that follows `after`, written so many hours after noon."""
    at = AT + timedelta(hours=hours)
    return next_version(after, Content(clients, Policy()), shards=shards, by="somebody@here", at=at)


FIRE = Client("fr.fire.hub", speaks_for=("fr.fire",))
LINK = LinkConfig(client=FIRE.id, host="mq.fire.example", vhost=VHOST, ca_file="/ca.pem", certificate_file="/link.pem")
