"""Takes a node out of service and back, so that its clients only have to reconnect.

A node is drained only if each of its queues keeps a majority without it. Draining closes the node's
listeners (so the balancer stops using it), moves its queue leaders to other nodes, and closes its
connections.
"""

from collections.abc import Sequence
from typing import Final

from deploy.local.node import Node
from deploy.local.processes import LocalClusterError

REFUSING_SECONDS: Final = 3.0
"""A node that refuses connections for this long counts as out of service."""
CATCH_UP_SECONDS: Final = 30
"""How long queue members on a restarted node may take to catch up; usually a second or two."""
DRAIN_TRIES: Final = 3
"""How often `rabbitmq-upgrade drain` is tried.

The command can stop half-way if a connection closes while it runs (`noproc`).
Another call finishes the job.
"""


def drain(node: Node, nodes: Sequence[Node]) -> None:
    """Take a node of the cluster `nodes` out of service, and wait until it has no clients.

    Raises LocalClusterError if the node is out of service already, or if draining fails. If a queue
    would lose its majority, the error is raised and the node stays in service.
    """
    away = [each for each in nodes if not each.wait_serving(REFUSING_SECONDS)]
    if node in away:
        raise LocalClusterError(
            f"{node.name} is out of service already (hubex local up brings it back)"
        )
    if away:
        _check_spare(node, away)
    else:
        node.tool(
            "rabbitmq-upgrade", "await_online_quorum_plus_one", "--timeout", str(CATCH_UP_SECONDS)
        )
    for tries_left in reversed(range(DRAIN_TRIES)):
        try:
            node.tool("rabbitmq-upgrade", "drain")
            return
        except LocalClusterError:
            if not tries_left:
                raise


def revive(node: Node) -> None:
    """Take a node back into service and give it its share of queue leaders.

    Raises LocalClusterError.
    """
    # `rabbitmq-upgrade revive` needs no restart, but under load it can leave queues without a
    # running member.
    node.stop()
    node.start()
    if not node.wait_serving():
        raise LocalClusterError(
            f"{node.name} does not serve after its maintenance: see {node.folder / 'log'}"
        )
    rebalance(node)


def rebalance(node: Node) -> None:
    """Spread the leaders of the quorum queues over all nodes; a restarted node leads none."""
    node.tool("rabbitmq-queues", "rebalance", "quorum")


def _check_spare(node: Node, away: Sequence[Node]) -> None:
    """Raise LocalClusterError if a queue needs this node for its majority."""
    try:
        node.tool("rabbitmq-queues", "check_if_node_is_quorum_critical")
    except LocalClusterError as error:
        names = ", ".join(each.name for each in away)
        raise LocalClusterError(
            f"{node.name} was not drained, as queues would lose their majority: "
            f"start {names} first (hubex local up). "
            f"{error}"
        ) from None
