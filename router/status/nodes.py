"""Computes the health of each broker node: alarms, partitions, and its guard's reports. No I/O.

The guard is the hub's Erlang module on each node (deploy/rabbitmq/hubex). In this module, a link is
the Erlang connection between two nodes.
"""

from collections.abc import Iterable, Sequence
from itertools import combinations
from typing import Final

from router.broker.node_report import ListedNode
from router.phrases import Phrase, Plain, joined, phrase_of
from router.status.health import Health, Part, PartKind
from router.status.reasons import Why

CUT_SECONDS: Final = 12.0
"""A link must look cut for this long before it is reported.

A node's list of peers may be 10 s old, so a node that stops or starts looks like a cut link.
"""
APPROVED_TAG: Final = "hubex-approved"
"""The user tag by which an operator vouches for an administrator that is not the hub's."""
DEFAULT_ADMINISTRATOR: Final = "guest"

Link = frozenset[str]


class Nodes:
    """Computes the health of the nodes from successive readings. Times are monotonic seconds."""

    def __init__(self) -> None:
        self._cut_since: dict[Link, float] = {}
        self._starting_since: dict[str, float] = {}
        self._earlier: set[tuple[str, str, int]] | None = None

    def disconnected(self, nodes: Sequence[ListedNode]) -> list[tuple[str, str, int]]:
        """Return the node, user and time of each client that a guard has recently disconnected.

        Disconnections that the first reading shows are left out: they happened before this router
        ran, perhaps to another hub on the same broker.
        """
        guards = [(node.name, guard) for node in nodes if (guard := node.guard())]
        closed = {(name, user, at) for name, guard in guards for user, at in guard.closed.items()}
        if self._earlier is None:
            self._earlier = closed
        return sorted(closed - self._earlier)

    def parts(self, nodes: Sequence[ListedNode], now: float, modules: str = "") -> list[Part]:
        """Return the health of each broker node.

        `modules` is the digest that each node's Erlang modules must have, or "" if any will do.

        A node that has disconnected a client reports that, but stays UP. Otherwise any client could
        raise an alert that calls the on-call operator, and that alert could hide a real failure of
        the node.
        """
        self._cut_since = {link: self._cut_since.get(link, now) for link in _cut_links(nodes)}
        cut = [link for link, since in self._cut_since.items() if now - since >= CUT_SECONDS]
        self._starting_since = {
            name: self._starting_since.get(name, now) for name in _reached_by_all(nodes)
        }
        closed = self.disconnected(nodes)
        parts = []
        for node in nodes:
            own_links = [link for link in cut if node.name in link]
            ends = sorted(end for link in own_links for end in link - {node.name})
            faults = [Why.LINK_CUT(node=end) for end in ends]
            if node.running:
                faults += _faults(node, nodes, modules)
            if node.running or faults:
                users = (user for name, user, _ in closed if name == node.name)
                facts = (Why.DISCONNECTED(user=user) for user in users)
                health = Health.DEGRADED if faults else Health.UP
                why = joined(Plain.SEMICOLON, (*faults, *facts))
                parts.append(Part.of(PartKind.NODE, node.name, health, why))
            else:
                is_starting = now - self._starting_since.get(node.name, now) >= CUT_SECONDS
                why = Why.STARTING() if is_starting else Why.UNREACHED()
                parts.append(Part.of(PartKind.NODE, node.name, Health.DOWN, why))
        return parts


def administrator_parts(nodes: Sequence[ListedNode], own: str) -> Iterable[Part]:
    """Yield a part for each administrator of the broker other than `own`, the hub's.

    The part is DEGRADED unless the user has `APPROVED_TAG`. RabbitMQ's default user `guest` is
    always DEGRADED.
    """
    guards = (guard for node in nodes if node.running and (guard := node.guard()))
    tags = {name: user_tags for guard in guards for name, user_tags in guard.administrators.items()}
    for name in sorted(tags.keys() - {own}):
        is_approved = APPROVED_TAG in tags[name] and name != DEFAULT_ADMINISTRATOR
        yield Part.of(
            PartKind.ADMINISTRATOR,
            name,
            Health.UP if is_approved else Health.DEGRADED,
            Why.FOREIGN(),
        )


def _reached_by_all(nodes: Sequence[ListedNode]) -> list[str]:
    """Return the nodes that are not running but are connected to all running nodes.

    Such a node is probably starting: the broker reports a node as running only after it has
    recovered all its queues, which takes minutes with hundreds of clients.
    """
    peers = [guard.peers for node in nodes if node.running and (guard := node.guard())]
    return [
        node.name
        for node in nodes
        if not node.running and peers and all(node.name in each for each in peers)
    ]


def _cut_links(nodes: Sequence[ListedNode]) -> Iterable[Link]:
    """Yield the pairs of live nodes that are not connected to each other.

    A node counts as live if the node that answered the request, or any other, reaches it.
    """
    peers = {node.name: guard.peers for node in nodes if node.running and (guard := node.guard())}
    living = [
        node.name
        for node in nodes
        if node.running or any(node.name in each for each in peers.values())
    ]
    for pair in combinations(living, 2):
        if any(one in peers and other not in peers[one] for one, other in (pair, pair[::-1])):
            yield frozenset(pair)


def _faults(node: ListedNode, cluster: Sequence[ListedNode], modules: str) -> Iterable[Phrase]:
    """Yield what is wrong with a running node."""
    if len(cluster) > 1 and sum(each.running for each in cluster) == 1:
        yield Why.ALONE()
    if node.mem_alarm:
        yield Why.MEMORY_ALARM()
    if node.disk_free_alarm:
        yield Why.DISK_ALARM()
    if node.partitions:
        yield Why.APART(nodes=", ".join(node.partitions))
    guard = node.guard()
    if guard is None:
        yield Why.NO_GUARD() if node.applications else Why.NOT_KNOWN(error=Why.NO_FIGURES())
        return
    if modules and guard.modules != modules:
        yield Why.OTHER_RELEASE()
    if guard.accepts_amqp10:
        yield Why.ACCEPTS_AMQP10()
    if len(cluster) > 1 and not guard.has_cluster_tls:
        yield Why.IN_CLEAR()
    for module, reason in sorted(guard.broken.items()):
        yield Why.BROKEN_MODULE(module=module, error=phrase_of(reason))
