"""A drained node holds a link's outgoing messages, and the hub says so.

See docs/how-to/restart-a-node.md.
"""

from deploy.local import LocalCluster
from router.broker.monitor import Monitor
from router.core.directory.version import Content
from tests.support import maintenance
from tests.support.hub import Hub
from tests.support.partner import (
    FIRE,
    VHOST,
    link_health,
    next_case_at_the_partner,
    send_case,
    wait_for_link,
)
from tests.support.waiting import wait_until
from watch.status.readings import observe_clients


def test_a_link_is_called_broken_while_its_node_is_drained_and_sends_once_that_node_stops(
    three: LocalCluster, hub_with_link: Hub
) -> None:
    hub = hub_with_link
    monitor = Monitor(hub.management)
    (shovel,) = (each for each in monitor.shovels(VHOST) if each.name.endswith("-message"))
    node = three.node(shovel.node)
    maintenance.drain(node, three.nodes)

    wait_until("health names the node", lambda: link_health(hub)[1].endswith(f"stop {node.name}"))
    assert link_health(hub)[0] == "DEGRADED"
    content = Content(hub.clients, vhosts=hub.vhosts, links=hub.links)
    seen = observe_clients(monitor, content)[VHOST, FIRE.id]
    assert seen.has_broken_link and not seen.is_connected
    assert "broken link" in hub.hubex("clients", "list", "--config", str(hub.config)).stdout

    case = send_case(hub)
    node.stop()
    assert next_case_at_the_partner(three) == case
    wait_for_link(hub, "UP")
