"""Health goes by each shovel's newest row, although a former node keeps a stale one."""

import pytest

from deploy.local import LocalCluster
from deploy.local.node import Node
from router.broker.management import Management, management_of
from router.broker.monitor import Monitor
from router.core.directory.version import Content
from router.settings.config import load_config
from router.status.links import link_states
from tests.support.hub import Hub
from tests.support.listening import free_port
from tests.support.modules import evaluate
from tests.support.partner import (
    FAR_USER,
    VHOST,
    edit_link,
    next_case_at_the_partner,
    send_case,
    wait_for_link,
)
from tests.support.waiting import wait_until

pytestmark = pytest.mark.long


def through(node: Node) -> dict[str, str]:
    """Return the environment with which a command asks this node, and not the balancer."""
    return {"HUBEX_MANAGEMENT__URL": node.management_url}


def api_of(hub: Hub, node: Node) -> Management:
    return management_of(load_config(hub.config, through(node)))


def states_on(hub: Hub, node: Node) -> list[str]:
    rows = hub.management.get("shovels", VHOST)
    return [row["state"] for row in rows if row["node"] == node.name]


def is_up_for_each_node(hub: Hub) -> list[bool]:
    """Return whether the link is up, by each node's list, whose order depends on the node."""
    links = Content(hub.clients, vhosts=hub.vhosts, links=hub.links).shovels
    monitors = (Monitor(api_of(hub, node)) for node in hub.cluster.nodes)
    return [not state.why for monitor in monitors for state in link_states(links, monitor)]


def test_a_link_that_is_changed_through_another_node_while_it_is_down_is_called_up(
    three: LocalCluster, hub_with_link: Hub
) -> None:
    hub = hub_with_link
    new_node, _, old_node = three.nodes
    edit_link(hub, host="127.0.0.1", port=free_port())
    # A changed shovel starts on the node that got the request.
    hub.apply(**through(old_node))
    wait_for_link(hub, "DEGRADED")
    case = send_case(hub)

    edit_link(hub, host=three.address, port=three.amqp_port)
    hub.apply(**through(new_node))
    assert next_case_at_the_partner(three) == case
    wait_until("each node calls the link up", lambda: all(is_up_for_each_node(hub)))
    assert states_on(hub, old_node), "the former node has kept stale rows"
    wait_for_link(hub, "UP")


def test_a_link_that_breaks_is_called_broken_although_stale_rows_say_running(
    three: LocalCluster, hub_with_link: Hub
) -> None:
    hub = hub_with_link
    shovels = Monitor(hub.management).shovels(VHOST)
    other_node = next(node for node in three.nodes if node.name != shovels[0].node)
    for shovel in shovels:
        name = f'{{<<"{VHOST}">>, <<"{shovel.name}">>}}'
        evaluate(other_node, f"rabbit_shovel_status:report({name}, dynamic, {{running, []}})")

    # The broker closes the connections of a deleted user.
    hub.management.delete("users", FAR_USER)
    wait_until("each node calls the link broken", lambda: not any(is_up_for_each_node(hub)))
    assert states_on(hub, other_node) == ["running"] * len(shovels)
    wait_for_link(hub, "DEGRADED")
