"""Health finds a shovel's true row, although another node keeps a stale one.

See docs/concepts/broker.md#the-state-of-a-shovel.
"""

from contextlib import closing

from deploy.local import LocalCluster
from deploy.local.node import Node
from router.broker.management import Management, UnusableAnswer, monitor_api
from router.broker.monitor import Monitor
from router.core.directory.version import Content
from router.settings.config import load_config
from router.status.links import link_states
from tests.support.amqp import Amqp
from tests.support.hub import Hub
from tests.support.listening import free_port
from tests.support.modules import evaluate
from tests.support.partner import (
    FAR_USER,
    SAMU,
    VHOST,
    edit_link,
    next_case_at_the_partner,
    send_case,
    wait_for_link,
)
from tests.support.tls import secret_of
from tests.support.waiting import PATIENCE_SECONDS, wait_until

SHOVELS = 3
"""The link only sends: messages, acknowledgements and error reports."""


def through(node: Node) -> dict[str, str]:
    """Return the environment with which a command asks this node, and not the balancer."""
    return {"HUBEX_MANAGEMENT__URL": node.management_url}


def api_of(hub: Hub, node: Node) -> Management:
    """Return this node's API for the monitoring user, as whom the routers ask."""
    api = monitor_api(load_config(hub.config, through(node)), PATIENCE_SECONDS)
    assert api is not None
    return api


def states_on(hub: Hub, node: Node) -> list[str]:
    rows = hub.management.get("shovels", VHOST)
    return [row["state"] for row in rows if row["node"] == node.name]


def is_up_for_each_node(hub: Hub) -> list[bool]:
    """Return whether the link is up, by each node's list, whose order depends on the node."""
    links = Content(hub.clients, vhosts=hub.vhosts, links=hub.links).shovels
    monitors = (Monitor(api_of(hub, node)) for node in hub.cluster.nodes)
    return [not state.why for monitor in monitors for state in link_states(links, monitor)]


def write_stale_rows(hub: Hub, state: str) -> Node:
    """Let a node that runs no shovel report this state, an Erlang term, for each. Return it."""
    shovels = Monitor(hub.management).shovels(VHOST)
    busy_nodes = {shovel.node for shovel in shovels}
    idle_node = next(node for node in hub.cluster.nodes if node.name not in busy_nodes)
    for shovel in shovels:
        name = f'{{<<"{VHOST}">>, <<"{shovel.name}">>}}'
        evaluate(idle_node, f"rabbit_shovel_status:report({name}, dynamic, {state})")
    return idle_node


def names_cannot_be_listed(hub: Hub) -> bool:
    try:
        columns = "client_properties.connection_name"
        hub.management.get("vhosts", VHOST, "connections", columns=columns)
    except UnusableAnswer:
        return True
    return False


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
    idle_node = write_stale_rows(hub, "{running, []}")

    # The broker closes the connections of a deleted user.
    hub.management.delete("users", FAR_USER)
    wait_until("each node calls the link broken", lambda: not any(is_up_for_each_node(hub)))
    assert states_on(hub, idle_node) == ["running"] * SHOVELS
    wait_for_link(hub, "DEGRADED")


def test_neither_newer_stale_rows_nor_an_odd_connection_name_hide_a_working_link(
    three: LocalCluster, hub_with_link: Hub
) -> None:
    hub = hub_with_link
    # A node whose network was cut goes on trying after another node has taken its shovels.
    idle_node = write_stale_rows(hub, "starting")
    address = (three.address, three.amqp_port, VHOST)
    odd = {"connection_name": {"Régulation".encode("latin-1"): "x"}}
    with closing(Amqp(*address, SAMU.id, secret_of(three, SAMU.id), client_properties=odd)):
        wait_until("the odd name spoils a list of all names", lambda: names_cannot_be_listed(hub))
        assert states_on(hub, idle_node) == ["starting"] * SHOVELS
        assert all(is_up_for_each_node(hub))
        case = send_case(hub)
        assert next_case_at_the_partner(three) == case
        listed = hub.hubex("clients", "list", "--config", str(hub.config))
        assert listed.returncode == 0 and "broken link" not in listed.stdout, listed
