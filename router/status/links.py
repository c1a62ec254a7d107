"""Checks whether the shovels of each link to a partner hub run (docs/how-to/link-hubs.md)."""

from collections.abc import Iterable, Sequence
from typing import Final

from msgspec import Struct

from router.broker.monitor import Monitor
from router.core.directory.links import LinkShovels
from router.core.directory.vhosts import PartnerLink

MOVING: Final = ("running", "flow")
"""The states in which a shovel moves messages. In `flow` it is only slowed down."""
BLOCKED: Final = "blocked"


class LinkState(Struct, frozen=True):
    """The state of a link. `why` explains why it is broken, and is "" if all its shovels run."""

    link: PartnerLink
    why: str
    is_sending: bool
    """Whether the link moves messages from the partner's inboxes here to the partner's broker."""


def link_states(links: Sequence[LinkShovels], monitor: Monitor) -> Iterable[LinkState]:
    """Return the state of each link, in order. Raises ManagementError."""
    vhosts = {each.link.vhost for each in links}
    shovel_states = {
        (vhost, shovel.name): shovel.state for vhost in vhosts for shovel in monitor.shovels(vhost)
    }
    for each in links:
        sending = [shovel_states.get((each.link.vhost, name)) for name in each.sending]
        fetching = [shovel_states.get((each.link.vhost, name)) for name in each.fetching]
        yield LinkState(
            each.link, _problem(sending + fetching), each.link.sends and not _problem(sending)
        )


def _problem(states: list[str | None]) -> str:
    """Explain why some shovels do not run, or return "" if all do. None means a missing shovel.

    RabbitMQ gives the exact cause only in the log of the node that runs the shovel.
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
    hint = "the broker's log says why (address, certificates, or the partner's rights and queues)"
    return (
        f"not connected: {hint}"
        if not running
        else f"{running} of {len(states)} shovels run: {hint}"
    )
