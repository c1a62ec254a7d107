"""The links to partner hubs: whether their shovels move messages (docs/mesh.md)."""

from collections.abc import Iterable, Sequence
from typing import Final

from msgspec import Struct

from router import names
from router.broker.monitor import Monitor
from router.core.vhosts import PartnerLink

SHOVELS: Final = len(names.KINDS) * len(names.LINK_WAYS)
MOVING: Final = ("running", "flow")
"""A shovel in `flow` is only slowed down."""
BLOCKED: Final = "blocked"


class LinkState(Struct, frozen=True):
    """A link; `why` it is broken, "" when all its shovels run."""

    link: PartnerLink
    why: str


def link_states(links: Sequence[PartnerLink], monitor: Monitor) -> Iterable[LinkState]:
    """Return the state of each link, in order. Raises ManagementError."""
    shovels = {vhost: monitor.shovels(vhost) for vhost in {link.vhost for link in links}}
    for link in links:
        found = [each.state for each in shovels[link.vhost] if _belongs(each.name, link.client)]
        yield LinkState(link, _why(found))


def _belongs(name: str, client: str) -> bool:
    return name in {f"{names.LINK_PREFIX}{way}-{client}-{kind}" for way in names.LINK_WAYS for kind in names.KINDS}


def _why(states: list[str]) -> str:
    """Explain why a link is broken, or return "". RabbitMQ gives the cause only in the connecting node's log."""
    if not states:
        return "it has no shovels: `hubex topology apply`, or the client is blocked"
    if BLOCKED in states:
        return "blocked by a disk or memory alarm: of the partner's broker, unless this one has an alarm"
    running = sum(state in MOVING for state in states)
    if running == SHOVELS:
        return ""
    told = "the broker's log says why (address, certificates, or the partner's rights)"
    return f"not connected: {told}" if not running else f"{running} of {SHOVELS} shovels run: {told}"
