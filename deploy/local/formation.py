"""Starts the nodes of a cluster in the right order, whatever state each was left in.

In a new cluster, the first node starts alone and the others join it. Nodes with data start
together, because none serves before a majority runs. A node that was killed while it joined is
first removed from the cluster, and then starts again without data.
"""

import signal
import time
from collections.abc import Sequence
from typing import Final

from deploy.local import processes
from deploy.local.node import Node
from deploy.local.processes import LocalClusterError

JOIN_SECONDS: Final = 60.0
CONSOLE_CHARACTERS: Final = 600
"""How much of the console log an error quotes when a node does not start.

The quote is needed because a test deletes its cluster's logs.
"""


def begin(nodes: Sequence[Node]) -> None:
    """Start the nodes that need no other to be serving, and do not wait for them."""
    for node in _first(nodes):
        node.start()


def bring_up(nodes: Sequence[Node]) -> None:
    """Start the nodes and wait until each serves and sees the others. Raises LocalClusterError."""
    old = _first(nodes)
    _all_serve(old)
    old[0].mark_whole()
    new = [node for node in nodes if node not in old]
    _all_serve(new, old[0])
    if len(nodes) > 1:
        _wait_joined(nodes)
    for node in new:
        node.mark_whole()


def stop(nodes: Sequence[Node]) -> None:
    """Stop all nodes at once, so that none is left waiting in a minority."""
    for node in nodes:
        node.sigcont()
        node.signal(signal.SIGTERM)
    for node in nodes:
        node.stop()


def _first(nodes: Sequence[Node]) -> list[Node]:
    """Return the nodes with data, or else the one that begins a new cluster."""
    return [node for node in nodes if node.whole] or [nodes[0]]


def _all_serve(nodes: Sequence[Node], join: Node | None = None) -> None:
    """Start the nodes that are down and wait until all serve.

    Nodes without data join the node `join`. A node that does not come to serve is restarted once;
    after a second failure, LocalClusterError is raised.
    """
    for _ in range(2):
        for node in nodes:
            if join:  # also at the second try: the first may have joined, and its data are deleted
                _forget(node, join)
            node.start(join.name if join else "")
        late = [node for node in nodes if not node.wait_serving()]
        if not late:
            return
        for node in late:
            node.kill9()
    console = " ".join((late[0].folder / "log" / "console.log").read_text(errors="replace").split())
    raise LocalClusterError(
        f"{late[0].name} does not start: "
        f"see {late[0].folder / 'log'} (…{console[-CONSOLE_CHARACTERS:]})"
    )


def _forget(node: Node, member: Node) -> None:
    """Remove a node that lost its data from the cluster, which would otherwise refuse it."""
    if not node.processes() and node.name in {
        known["name"] for known in member.api("nodes?columns=name")
    }:
        member.tool("rabbitmqctl", "forget_cluster_node", node.name)


def _wait_joined(nodes: Sequence[Node]) -> None:
    deadline = time.monotonic() + JOIN_SECONDS
    names = {node.name for node in nodes}
    while alone := [node for node in nodes if node.running_peers() != names]:
        if time.monotonic() > deadline:
            raise LocalClusterError(
                f"{alone[0].name} does not see the other nodes: see {alone[0].folder / 'log'}"
            )
        time.sleep(2 * processes.POLL_SECONDS)
