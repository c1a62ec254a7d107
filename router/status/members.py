"""Checks that every quorum queue and stream has a member (replica) on each node. No I/O.

Each node reports the queues that have no member on it (hubex_members.erl). A node that does not run
gets no part here, because it is already reported as DOWN.
"""

from collections.abc import Collection, Iterable, Sequence

from router.broker.node_report import ListedNode
from router.phrases import NOTHING, Phrase
from router.status.health import Health, Part, PartKind
from router.status.reasons import Why


def member_parts(nodes: Sequence[ListedNode], vhosts: Collection[str]) -> Iterable[Part]:
    """Yield a part for each running node of a cluster, about the queues of `vhosts`.

    A single node gets no part. A cluster of two nodes gets an extra DEGRADED part, because it
    cannot survive the loss of either.
    """
    if len(nodes) == 2:
        yield Part.of(PartKind.MEMBERS, "all", Health.DEGRADED, Why.TWO_NODES())
    for node in nodes if len(nodes) > 1 else ():
        if node.running:
            problem = _problem(node, vhosts)
            yield Part.of(
                PartKind.MEMBERS, node.name, Health.DEGRADED if problem else Health.UP, problem
            )


def _problem(node: ListedNode, vhosts: Collection[str]) -> Phrase:
    if node.being_drained:
        return Why.DRAINED()
    guard = node.guard()
    if guard is None or guard.lacks is None:
        return Why.NOT_REPORTED()
    lacks = {vhost: guard.lacks[vhost] for vhost in sorted(guard.lacks) if vhost in vhosts}
    if not lacks:
        return NOTHING
    vhost = next(iter(lacks))
    count = sum(each.count for each in lacks.values())
    return Why.LACKS_MEMBERS(count=count, queue=lacks[vhost].first, vhost=vhost)
