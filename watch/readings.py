"""Asks the broker who is connected, who reads, and what lies in each inbox for messages."""

import time
from typing import Final

from router import names
from router.broker.monitor import Monitor, QueueFlow
from router.core.directory.version import Content
from router.status.links import link_states
from watch.client_status import ClientKey, ClientObservation

GAP_SECONDS: Final = 30.0
"""Two readings that are further apart tell nothing of the time between them."""


def read_places(monitor: Monitor, content: Content) -> dict[ClientKey, ClientObservation]:
    """Return what the broker says of each client in each of its vhosts. Blocks. Raises
    ManagementError."""
    vhosts = [vhost.name for vhost in content.vhosts]
    inboxes = {(vhost, each.name): each for vhost in vhosts for each in monitor.inboxes(vhost)}
    # The API goes on listing the consumers of a deleted queue, without their channel.
    read = {
        (vhost, each.queue.name)
        for vhost in vhosts
        for each in monitor.consumers(vhost)
        if each.channel_details.user
    }
    logged_in = {(each.vhost, each.user) for each in monitor.connections()}
    links = [each for each in link_states(content.shovels, monitor) if each.link.sends]
    is_sending = {(each.link.vhost, each.link.client): each.is_sending for each in links}
    found = {}
    for place, client in (
        ((vhost, each.id), each) for each in content.clients for vhost in each.vhosts
    ):
        inbox = place[0], client.inbox(names.MESSAGE)
        flow = inboxes.get(inbox) or QueueFlow("")
        has_consumer = is_sending.get(place, inbox in read)
        has_login = any((place[0], login) in logged_in for login in client.users)
        is_connected = is_sending.get(place, has_consumer or has_login) and not client.blocked
        found[place] = ClientObservation(
            is_connected, has_consumer, flow.messages, flow.message_stats.ack
        )
    return found


class Readings:
    """The last reading, with how long each finding has lasted."""

    def __init__(self, monitor: Monitor) -> None:
        self._monitor = monitor
        self.read_at = float("-inf")
        self.seen: dict[ClientKey, ClientObservation] = {}
        self.clock_ahead_seconds = 0

    def renew(self, content: Content) -> float:
        """Ask the broker, and return the seconds since the last reading; 0 after a gap. Raises
        ManagementError."""
        if (
            abs((ahead_seconds := self._monitor.clock_ahead_seconds()) - self.clock_ahead_seconds)
            > 2
        ):
            # Less is the error of the measurement, and no new state.
            self.clock_ahead_seconds = ahead_seconds
        found = read_places(self._monitor, content)
        before = self.seen
        now = time.monotonic()
        if (seconds := now - self.read_at) > GAP_SECONDS:
            before = {}
            seconds = 0.0
        self.seen = {
            at: each.after(before[at], seconds) if at in before else each
            for at, each in found.items()
        }
        self.read_at = now
        return seconds
