"""Computes the answer of /health in the national hub's format. No I/O.

The inputs are a router's health report and the broker's figures. Every value in the answer is one
status word, so no reason, address or figure is published. An unknown status is never shown as UP.
The keys are the national hub's: a "dispatcher" is a vhost, the routers are the "converter", and the
broker is the "persistence".
"""

from collections.abc import Iterable, Mapping
from enum import StrEnum
from typing import Any, Final

from msgspec import Struct

from router import names
from router.core.directory.clients import Client, force_of
from router.core.directory.version import Content
from router.core.directory.vhosts import FIRE, HEALTH
from router.phrases import NOTHING
from router.status.health import Health, HealthReport, PartKind
from web.shared.causes import ALARM, BROKER, MANAGEMENT, BrokerView, Passing, RootCause, find_causes

WATCHED_KINDS: Final = (names.MESSAGE, names.ACK)
"""The inboxes that the fire service's hub must read."""
OF_THE_BROKER: Final = frozenset(
    {
        MANAGEMENT,
        PartKind.NODE,
        PartKind.MEMBERS,
        PartKind.BALANCER,
        PartKind.REVOCATION_LIST,
        PartKind.POLICIES,
    }
)
OF_THE_ROUTERS: Final = frozenset({PartKind.HUB, PartKind.REPLICA, PartKind.DIRECTORY})
"""The kinds of causes that degrade the routers' public status.

Causes that are in neither set, such as a late log, concern only the operators.
"""


class HealthStatus(StrEnum):
    UP = "UP"
    DEGRADED = "DEGRADED"
    DOWN = "DOWN"
    UNKNOWN = "UNKNOWN"


class HealthSnapshot(Struct, frozen=True):
    """Everything that /health is computed from, collected at one time.

    Of `broker.queues`, only the consumer counts are used. `shovels` holds the vhost and the name of
    each shovel that moves messages.
    """

    content: Content
    report: HealthReport
    broker: BrokerView
    shovels: frozenset[tuple[str, str]] = frozenset()


def fire_partners(content: Content) -> list[Client]:
    """Return the partner hubs that serve the fire service and are not test clients."""
    return [
        client
        for client in content.clients
        if client.speaks_for and not client.test
        if names.FIRE_PREFIXES & {*map(force_of, (client.force or client.id, *client.speaks_for))}
    ]


def queues_to_be_read(content: Content, vhost: str) -> list[str]:
    """Return the dispatch queues that must have a consumer for a vhost to be UP.

    In a vhost without real clients, the queue for unknown keys shows whether a worker is there.
    """
    own = [
        client.dispatch_queue
        for client in content.clients
        if client.is_on(vhost) and not client.test
    ]
    return own or [names.UNKNOWN_QUEUE]


def national_health(snapshot: HealthSnapshot) -> dict[str, Any]:
    """Return the answer of /health."""
    statuses = _ComponentStatuses(snapshot)
    vhosts = snapshot.content.vhosts
    dispatchers = {vhost.name: statuses.vhost(vhost.name) for vhost in vhosts}
    health, fire = (
        _joined(dispatchers[v.name] for v in vhosts if v.perimeter == name)
        for name in (HEALTH, FIRE)
    )
    # Cases for the fire service are also sent on 15-15.
    routing = (
        HealthStatus.DEGRADED
        if fire is HealthStatus.UP and health in (HealthStatus.DOWN, HealthStatus.DEGRADED)
        else fire
    )
    broker = statuses.broker
    routers = statuses.routers(dispatchers.values())
    connections, of_connections = statuses.fire_connections()
    return {
        "status": _overall(broker, routers, (health, routing)),
        "components": _leaves(
            {
                "rabbitmq_server": broker,
                **{f"dispatcher-{vhost}": status for vhost, status in dispatchers.items()},
                "dispatchers": routers,
                "converter": routers,
                **of_connections,
                "mongodb": broker,
            }
        ),
        "perimeters": {
            HEALTH: {"status": health},
            FIRE: {"routing": {"status": routing}}
            | ({"fire_connections": _leaves(connections)} if connections else {}),
        },
        "technical": _leaves(
            {"rabbitmq": broker, "dispatcher": routers, "converter": routers, "persistence": broker}
        ),
    }


def _overall(
    broker: HealthStatus, routers: HealthStatus, perimeters: tuple[HealthStatus, ...]
) -> HealthStatus:
    # A perimeter without a vhost is UNKNOWN. If a vhost's status is unknown, so is the routers'.
    known = {*perimeters} - {HealthStatus.UNKNOWN}
    if HealthStatus.DOWN in (broker, routers, _joined(known)):
        return HealthStatus.DOWN
    return (
        HealthStatus.UP if {broker, routers, *known} == {HealthStatus.UP} else HealthStatus.DEGRADED
    )


def _joined(statuses: Iterable[HealthStatus]) -> HealthStatus:
    """Combine statuses: their common value, DEGRADED if they differ, UNKNOWN if there are none."""
    found = set(statuses) or {HealthStatus.UNKNOWN}
    return found.pop() if len(found) == 1 else HealthStatus.DEGRADED


def _leaves(statuses: Mapping[str, HealthStatus]) -> dict[str, Any]:
    return {name: {"status": status} for name, status in statuses.items()}


def _broker_status(
    passing: Passing, causes: Iterable[RootCause], broker: BrokerView
) -> HealthStatus:
    kinds = {cause.kind for cause in causes}
    # Without a router, only the management API can show that the broker is down.
    if kinds & {BROKER, ALARM} or (broker.is_unreachable and passing is Passing.NONE):
        return HealthStatus.DOWN
    return HealthStatus.DEGRADED if kinds & OF_THE_BROKER else HealthStatus.UP


class _ComponentStatuses:
    """Computes each component's status from a snapshot, using the overview page's causes."""

    def __init__(self, snapshot: HealthSnapshot) -> None:
        self._snapshot = snapshot
        self._passing, self._causes = find_causes(snapshot.report, snapshot.broker, NOTHING)
        self._read = {
            (queue.vhost, queue.name) for queue in snapshot.broker.queues if queue.consumers
        }
        self.broker = _broker_status(self._passing, self._causes, snapshot.broker)

    def vhost(self, name: str) -> HealthStatus:
        """Return whether messages pass in a vhost."""
        content = self._snapshot.content
        report = self._snapshot.report
        if self.broker is HealthStatus.DOWN or self._snapshot.broker.error:
            return HealthStatus.DOWN if self._passing is Passing.NONE else HealthStatus.UNKNOWN
        consumed = {queue for vhost, queue in self._read if vhost == name}
        read = _joined(self._seen(queue in consumed) for queue in queues_to_be_read(content, name))
        is_held_up = any(
            cause.kind == PartKind.QUEUES and name in cause.names for cause in self._causes
        )
        # A frozen router is still a consumer, and only a router's report shows a stalled queue. So
        # without a working router's report, UP is not certain.
        is_unsure = any(
            part.kind is PartKind.HUB and part.health is Health.DOWN for part in report.parts
        )
        return (
            HealthStatus.DEGRADED if read is HealthStatus.UP and (is_held_up or is_unsure) else read
        )

    def routers(self, vhosts: Iterable[HealthStatus]) -> HealthStatus:
        """Return the status of all routers, given that of each vhost."""
        combined = _joined(vhosts)
        if combined is HealthStatus.UNKNOWN and self._passing is Passing.NONE:
            return HealthStatus.DOWN
        has_problem = any(cause.kind in OF_THE_ROUTERS for cause in self._causes)
        return HealthStatus.DEGRADED if combined is HealthStatus.UP and has_problem else combined

    def fire_connections(self) -> tuple[dict[str, HealthStatus], dict[str, HealthStatus]]:
        """Return the status of the traffic to and from the fire service, and of its components.

        Both results are empty if the directory has no partner hub of the fire service.
        """
        partners = fire_partners(self._snapshot.content)
        if not partners:
            return {}, {}
        components: dict[str, HealthStatus] = {}
        inward = _joined([self._from(partner, components) for partner in partners])
        return {
            "fire_to_health": inward,
            "health_to_fire": self._to(partners, components),
        }, components

    def _to(self, partners: list[Client], components: dict[str, HealthStatus]) -> HealthStatus:
        """Return whether the partners consume their inboxes; add each inbox to `components`."""
        statuses: list[HealthStatus] = []
        for vhost in (each.name for each in self._snapshot.content.vhosts):
            readers = [each for each in partners if each.receives_on(vhost)]
            inboxes = [each.inbox(kind) for each in readers for kind in WATCHED_KINDS]
            read = {
                f"{vhost}-{inbox}-consumers": self._seen((vhost, inbox) in self._read)
                for inbox in inboxes
            }
            if read:
                components |= read | {f"{vhost}-consumers": _joined(read.values())}
                statuses += read.values()
        return _joined(statuses)

    def _from(self, partner: Client, components: dict[str, HealthStatus]) -> HealthStatus:
        """Return whether messages can come from a partner hub; add its shovels to `components`.

        If a link fetches from the partner, the link's shovels must be running. Otherwise the
        partner publishes by itself, and must be connected.
        """
        content = self._snapshot.content
        statuses = []
        for shovels in content.shovels:
            if shovels.link.client == partner.id and shovels.fetching:
                vhost = shovels.link.vhost
                moving = [
                    self._seen((vhost, name) in self._snapshot.shovels) for name in shovels.fetching
                ]
                components |= dict(
                    zip(
                        (f"{vhost}-{queue}" for queue in shovels.link.far_queues),
                        moving,
                        strict=False,
                    )
                )
                of_vhost = f"{vhost}-shovels"  # another partner may have a link there too
                components[of_vhost] = _joined([*moving, components.get(of_vhost, moving[0])])
                statuses += moving
        if statuses:
            return _joined(statuses)
        own_vhosts = [vhost.name for vhost in content.vhosts if partner.is_on(vhost.name)]
        places = {(vhost, user) for vhost in own_vhosts for user in partner.users}
        return self._seen(not places.isdisjoint(self._snapshot.broker.connected))

    def _seen(self, is_there: bool) -> HealthStatus:
        """Return UP or DOWN for a consumer, shovel or connection that the broker should list.

        While the management API fails, return UNKNOWN, or DOWN if the broker is known to be down.
        """
        if self._snapshot.broker.error:
            return HealthStatus.DOWN if self.broker is HealthStatus.DOWN else HealthStatus.UNKNOWN
        return HealthStatus.UP if is_there else HealthStatus.DOWN
