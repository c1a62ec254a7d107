"""The links to partner hubs: whether their shovels move messages (docs/how-to/link-hubs.md)."""

from collections.abc import Iterable, Sequence
from typing import Final

from msgspec import Struct

from router.broker.monitor import Monitor
from router.core.directory.links import LinkShovels
from router.core.directory.vhosts import PartnerLink

MOVING: Final = ("running", "flow")
"""A shovel in `flow` is only slowed down."""
BLOCKED: Final = "blocked"


class LinkState(Struct, frozen=True):
    """A link; `why` it is broken, "" when all its shovels run."""

    link: PartnerLink
    why: str
    is_sending: bool
    """Whether it empties the partner's inboxes. A link that only fetches never does."""


def link_states(links: Sequence[LinkShovels], monitor: Monitor) -> Iterable[LinkState]:
    """Return the state of each link, in order. Raises ManagementError."""
    vhosts = {each.link.vhost for each in links}
    found = {
        (vhost, shovel.name): shovel.state for vhost in vhosts for shovel in monitor.shovels(vhost)
    }
    for each in links:
        sending = [found.get((each.link.vhost, name)) for name in each.sending]
        fetching = [found.get((each.link.vhost, name)) for name in each.fetching]
        yield LinkState(each.link, _why(sending + fetching), each.link.sends and not _why(sending))


def _why(states: list[str | None]) -> str:
    """Explain why shovels do not all run, or return "". None is a missing one. RabbitMQ gives the
    cause only in the connecting node's log.
    """
    if all(state is None for state in states):
        return "it has no shovels: `hubex topology apply`, or the client is blocked"
    if BLOCKED in states:
        return (
            "blocked by a disk or memory alarm: of the partner's broker, "
            "unless this one has an alarm"
        )
    running = sum(state in MOVING for state in states)
    if running == len(states):
        return ""
    told = "the broker's log says why (address, certificates, or the partner's rights and queues)"
    return (
        f"not connected: {told}"
        if not running
        else f"{running} of {len(states)} shovels run: {told}"
    )
