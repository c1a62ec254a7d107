"""Asks the management API which clients are connected and consuming, and how full inboxes are."""

import time
from collections.abc import Sequence
from typing import Final

from router import names
from router.broker.listings import Connection, QueueFlow
from router.broker.monitor import Monitor
from router.core.directory.version import Content
from router.http_client import reused_connections
from router.status.certificates import latest_ends
from router.status.links import link_states
from watch.status.client_status import ClientKey, ClientObservation

GAP_SECONDS: Final = 30.0
"""If two readings are further apart than this, all durations start again from zero."""


def observe_clients(
    monitor: Monitor, content: Content, connections: Sequence[Connection] | None = None
) -> dict[ClientKey, ClientObservation]:
    """Return what the broker reports about each client in each of its vhosts.

    Pass `connections` if they have just been listed. Blocks. Raises ManagementError.
    """
    vhosts = [vhost.name for vhost in content.vhosts]
    inboxes = {(vhost, each.name): each for vhost in vhosts for each in monitor.inboxes(vhost)}
    # The API goes on listing the consumers of a deleted queue, without their channel.
    consumed_queues = set()
    for vhost in vhosts:
        for consumer in monitor.consumers(vhost):
            if consumer.channel_details.user:
                consumed_queues.add((vhost, consumer.queue.name))
    if connections is None:
        connections = monitor.connections()
    logged_in = {(each.vhost, each.user) for each in connections}
    links = list(link_states(content.shovels, monitor))
    is_sending = {
        (each.link.vhost, each.link.client): each.is_sending for each in links if each.link.sends
    }
    broken_links = {(each.link.vhost, each.link.client) for each in links if each.why}
    observations = {}
    for client in content.clients:
        for vhost in client.vhosts:
            key = vhost, client.id
            inbox = vhost, client.inbox(names.MESSAGE)
            flow = inboxes.get(inbox) or QueueFlow("")
            has_consumer = is_sending.get(key, inbox in consumed_queues)
            has_login = any((vhost, login) in logged_in for login in client.users)
            is_connected = is_sending.get(key, has_consumer or has_login) and not client.blocked
            observations[key] = ClientObservation(
                is_connected,
                has_consumer,
                flow.messages,
                flow.message_stats.taken,
                redelivered=flow.message_stats.redeliver,
                ready_positions=flow.ready_positions,
                ready_others=flow.ready_others,
                has_broken_link=key in broken_links,
            )
    return observations


class Readings:
    """Keeps the latest observation of each client, and how long each condition has lasted."""

    def __init__(self, monitor: Monitor) -> None:
        self._monitor = monitor
        self.read_at = float("-inf")
        self.seen: dict[ClientKey, ClientObservation] = {}
        self.clock_ahead_seconds = 0
        self.certificate_ends: dict[str, float] = {}
        """The end of the certificate of each connected client; with several logins, the first."""

    @reused_connections()
    def renew(self, content: Content) -> float:
        """Ask the broker again, and return the seconds since the last reading, or 0 after a gap.

        Blocks. Raises ManagementError.
        """
        ahead_seconds = self._monitor.clock_ahead_seconds()
        # A smaller change is measurement error, and not worth announcing as a new state.
        if abs(ahead_seconds - self.clock_ahead_seconds) > 2:
            self.clock_ahead_seconds = ahead_seconds
        connections = self._monitor.connections()
        observations = observe_clients(self._monitor, content, connections)
        ends = latest_ends(connections)
        self.certificate_ends = {
            client.id: min(ends[login] for login in client.users if login in ends)
            for client in content.clients
            if ends.keys() & client.users
        }
        before = self.seen
        now = time.monotonic()
        if (seconds := now - self.read_at) > GAP_SECONDS:
            before = {}
            seconds = 0.0
        self.seen = {
            key: observation.after(before[key], seconds) if key in before else observation
            for key, observation in observations.items()
        }
        self.read_at = now
        return seconds
