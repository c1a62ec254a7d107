"""Polls the broker's management API in the background, for the health report and the metrics.

Health and metrics show the last result, and never wait for the broker. A slow or failed request
changes nothing while the last good result is younger than `STALE_SECONDS`. After that, the health
report says "not known".
"""

import re
import socket
import threading
import time
from collections.abc import Callable, Iterable
from functools import partial
from typing import Final

from msgspec import Struct

from router.broker.foreign_policies import find_overruling_policies
from router.broker.management import ManagementError
from router.broker.monitor import Monitor
from router.broker.node_report import Revocations
from router.broker.objects import Queue
from router.broker.queue_consumers import group_by_queue
from router.broker.queues import (
    DISPATCH_PATTERN,
    INBOX_PATTERN,
    has_nack_delay,
    hub_policies,
    hub_queues,
)
from router.directory.release import releases_of_routers
from router.http_client import reused_connections
from router.names import PROBE, UNREADABLE, client_of_dispatch_queue
from router.phrases import Phrase, Plain, joined, phrase_of
from router.settings.config import Config
from router.settings.sections import host_and_port
from router.status.certificates import CertificateExpiry, own_authority
from router.status.health import DirectorySummary, Health, Part, PartKind
from router.status.links import link_states
from router.status.members import member_parts
from router.status.movement import Movement, holder
from router.status.nodes import Nodes, administrator_parts
from router.status.reasons import Why
from router.status.replicas import Replicas
from router.status.revocation import revocation_parts, revocations_of
from router.status.watches import NAME, clock_part, watch_parts

PERIOD_SECONDS: Final = 3.0
TIMEOUT_SECONDS: Final = 15.0
"""The timeout of one request. It exceeds Erlang's net tick, the wait for a silent node."""
STALE_SECONDS: Final = 45.0
STARTING_SECONDS: Final = 4.0
"""How long after the first directory the broker may take to list the workers and the watch."""
INBOXES_SECONDS: Final = 60.0
"""The interval at which the names of all inboxes are read."""
PAUSE_SECONDS_PER_CLIENT: Final = 0.02
PAUSE_MAX_SECONDS: Final = 20.0
"""The longest pause between two requests about all queues of a vhost.

The statistics of one client's queue cost the broker 1.4 ms. So the pause grows with the number of
clients, and a router uses at most a tenth of a broker's core (docs/how-to/scale.md#limits).
"""
STANDSTILLS_NAMED: Final = 8
"""The most stalled queues that the report names.

Each name costs a request, and a hung worker may hold the queues of a hundred clients.
"""
_CLIENT_QUEUE: Final = re.compile(f"{INBOX_PATTERN}|{DISPATCH_PATTERN}")


class _Source(Struct):
    """One periodic query to the broker, with its last result.

    If the result is stale, a single "not known" part with this `kind` and `name` replaces it.
    """

    kind: PartKind
    name: str
    read: Callable[[], list[Part]]
    last: list[Part] = []
    read_at: float = float("-inf")
    error: Phrase = Why.NOT_ANSWERED_YET()


class BrokerReader:
    """Queries the broker, and caches the results as parts of the health report.

    One thread calls `check` and `is_starting`; any thread may call `parts`. `replica` is the name
    of this supervisor. `monitor` is None if no monitoring user is configured.
    """

    def __init__(
        self,
        config: Config,
        monitor: Monitor | None,
        replica: str,
        layout: Callable[[], DirectorySummary],
        clock: Callable[[], float] = time.monotonic,
    ) -> None:
        self._config = config
        self._monitor = monitor
        self._replica = replica
        self._layout = layout
        self._clock = clock
        self._nodes = Nodes()
        self._replicas = Replicas()
        self._wanted_modules = ""
        """The digest of the routers' Erlang modules; "" while they are of several releases."""
        self._inboxes: dict[str, tuple[float, set[str]]] = {}
        self.certificates = CertificateExpiry(config, monitor, clock)
        self.revocations: dict[str, Revocations] = {}
        """The last known revocation lists of each node, kept so that alerts outlast an outage."""
        self.disconnected: list[tuple[str, str, int]] = []
        """Node, client and time of each disconnection by a guard in the last five minutes."""
        self._started_at = float("inf")
        self._lock = threading.Lock()
        self._kept: dict[tuple[PartKind, str], _Source] = {}

    @property
    def _sources(self) -> list[_Source]:
        """The queries that the current directory needs, each with its last result."""
        with self._lock:
            queries = [] if self._monitor is None else self._queries(self._monitor)
            self._kept = {
                (each.kind, each.name): self._kept.get((each.kind, each.name), each)
                for each in queries
            }
            return list(self._kept.values())

    def is_starting(self) -> bool:
        """Return whether the workers wait for their first directory, or have only just got it.

        Health is DEGRADED until a `check` has seen the started hub, so checks are then frequent.
        """
        if self._layout().number:
            self._started_at = min(self._started_at, self._clock())
        return self._clock() < self._started_at + STARTING_SECONDS

    @reused_connections()
    def check(self) -> None:
        """Run each query that is due, and keep its result or its error."""
        for source in self._sources:
            if self._clock() - source.read_at < self._pause_seconds(source):
                continue
            try:
                source.last = source.read()
                source.read_at = self._clock()
                source.error = Why.NOT_ANSWERED_FOR(seconds=STALE_SECONDS)
            except ManagementError as error:
                source.error = phrase_of(error)

    def parts(self) -> list[Part]:
        """Return the parts of the health report that are about the broker.

        A query without a recent result gives one DEGRADED part that says "not known". Without a
        monitoring user, one such part is the whole result.
        """
        if not self._sources:
            why = Why.NOT_KNOWN(error=Why.NO_MONITOR())
            return [Part.of(PartKind.NODE, "all", Health.DEGRADED, why)]
        now = self._clock()
        parts = []
        for source in self._sources:
            if now - source.read_at < self._pause_seconds(source) + STALE_SECONDS:
                parts += source.last
            else:
                why = Why.NOT_KNOWN(error=source.error)
                parts.append(Part.of(source.kind, source.name, Health.DEGRADED, why))
        return parts

    def _pause_seconds(self, source: _Source) -> float:
        """Return how long after its last result a query is due again."""
        if source.kind not in (PartKind.QUEUES, PartKind.POLICIES):
            return 0.0
        clients = sum(count for _, count in self._layout().dispatch_queues)
        return min(clients * PAUSE_SECONDS_PER_CLIENT, PAUSE_MAX_SECONDS)

    def _queries(self, monitor: Monitor) -> Iterable[_Source]:
        yield _Source(PartKind.REPLICA, "elsewhere", partial(self._read_replicas, monitor))
        yield _Source(PartKind.NODE, "all", partial(self._read_nodes, monitor))
        for vhost in (each.name for each in self._layout().vhosts):
            yield _Source(
                PartKind.QUEUES, vhost, partial(self._read_queues, monitor, vhost, Movement())
            )
            yield _Source(PartKind.POLICIES, vhost, partial(self._read_policies, monitor, vhost))
        yield _Source(PartKind.WATCH, NAME, partial(self._read_watch, monitor))
        host = socket.gethostname()
        yield _Source(
            PartKind.CLOCK,
            host,
            lambda: [clock_part(host, Why.OF_ROUTER(), monitor.clock_ahead_seconds())],
        )
        if self._layout().links:
            yield _Source(PartKind.LINK, "all", partial(self._read_links, monitor))

    def _read_replicas(self, monitor: Monitor) -> list[Part]:
        listed = (
            each
            for vhost in self._layout().vhosts
            for each in monitor.consumers_of(vhost.name, PROBE)
        )
        # After a restore the API still lists the consumers of the deleted vhosts for a while,
        # without a channel.
        seen = group_by_queue(
            (each for each in listed if each.channel_details.user), self._config.broker.user
        )
        workers = {worker for queue in seen.values() for worker in queue.workers}
        return self._replicas.parts(workers, self._replica, self._clock())

    def _read_watch(self, monitor: Monitor) -> list[Part]:
        consumers = monitor.consumers(self._config.hub.vhost)
        self.certificates.take_watches(consumers)
        modules = {
            each.modules for each in releases_of_routers(consumers, self._config.broker.user)
        }
        self._wanted_modules = modules.pop() if len(modules) == 1 else ""
        return watch_parts(consumers, is_needed=self._layout().needs_watch)

    def _read_nodes(self, monitor: Monitor) -> list[Part]:
        nodes = monitor.nodes()
        vhosts = {self._config.hub.vhost, *(vhost.name for vhost in self._layout().vhosts)}
        self.revocations = revocations_of(nodes)
        self.disconnected = self._nodes.disconnected(nodes)
        self.certificates.take_nodes(nodes)
        own = own_authority(self._config.broker) if self._config.broker.has_tls else ""
        lists = revocation_parts(self.revocations, own)
        queues = tuple(member_parts(nodes, vhosts))
        administrators = administrator_parts(nodes, self._config.management.user)
        return [
            *self._nodes.parts(nodes, self._clock(), self._wanted_modules),
            *administrators,
            *queues,
            *lists,
        ]

    def _read_queues(self, monitor: Monitor, vhost: str, movement: Movement) -> list[Part]:
        """Check a vhost for stalled queues, unreadable messages and missing dispatch queues."""
        queues = monitor.hub_queues(vhost)
        faults = []
        standstills = movement.standstills(queues, self._clock())
        for still in standstills[:STANDSTILLS_NAMED]:
            who = holder(monitor.consumers_of(vhost, still.queue), self._config.broker.user)
            faults.append(
                Why.STANDS_STILL(
                    queue=still.queue, messages=still.messages, seconds=still.seconds, holder=who
                )
            )
        if len(standstills) > STANDSTILLS_NAMED:
            faults.append(Why.MORE_STAND_STILL(count=len(standstills) - STANDSTILLS_NAMED))
        if unreadable := sum(queue.messages_ready for queue in queues if queue.name == UNREADABLE):
            faults.append(Why.UNREADABLE_MESSAGES(queue=UNREADABLE, count=unreadable))
        layout = self._layout()
        found = sum(client_of_dispatch_queue(queue.name) is not None for queue in queues)
        missing = dict(layout.dispatch_queues).get(vhost, 0) - found
        if missing > 0:
            faults.append(Why.NO_DISPATCH_QUEUE(count=missing))
        parts = [Part.of(PartKind.QUEUES, vhost, Health.DEGRADED, fault) for fault in faults]
        return parts or [Part.of(PartKind.QUEUES, vhost, Health.UP)]

    def _read_policies(self, monitor: Monitor, vhost: str) -> list[Part]:
        """Check that the hub's policies are as configured, and no other endangers messages."""
        layout = self._layout()
        existing, operators = (
            monitor.policies(vhost, which) for which in ("policies", "operator-policies")
        )
        ours = tuple(hub_policies(self._config, len(layout.vhosts), has_nack_delay(existing)))
        faults = [Why.OTHER_POLICY(name=policy.name) for policy in ours if policy not in existing]
        queues = (*hub_queues(()), *map(Queue, sorted(self._known_client_queues(monitor, vhost))))
        for fault in find_overruling_policies(vhost, ours, existing, operators, queues):
            faults.append(phrase_of(f"{fault.path.partition('] ')[2]} {fault.problem}"))
        return [
            Part.of(
                PartKind.POLICIES,
                vhost,
                Health.DEGRADED if faults else Health.UP,
                joined(Plain.SEMICOLON, faults),
            )
        ]

    def _known_client_queues(self, monitor: Monitor, vhost: str) -> set[str]:
        """Return the name of every inbox and dispatch queue seen since this router started.

        Old names are kept because a foreign policy may have deleted the queue. (`hubex topology
        plan` knows all names, from the directory.)
        """
        read_at, inboxes = self._inboxes.get(vhost, (float("-inf"), set()))
        if self._clock() - read_at >= INBOXES_SECONDS:
            inboxes.update(
                name for name in monitor.queue_names(vhost) if _CLIENT_QUEUE.search(name)
            )
            self._inboxes[vhost] = self._clock(), inboxes
        return inboxes

    def _read_links(self, monitor: Monitor) -> list[Part]:
        parts = []
        for state in link_states(self._layout().links, monitor):
            link = state.link
            health = Health.DEGRADED if state.why else Health.UP
            # A shovel stays connected to a partner's node that is cut off, and takes nothing.
            detail = state.why or Why.CONNECTED_TO(address=host_and_port(link.host, link.port))
            parts.append(Part.of(PartKind.LINK, link.name, health, detail))
        return parts
