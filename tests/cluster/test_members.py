"""Queues and streams that lack a member: health says so, a node that starts makes its own,
`topology apply` all."""

import json
from collections.abc import Iterator
from pathlib import Path

import pytest

from deploy.local import LocalCluster
from router import names
from router.core.directory.clients import Client
from tests.support.hub import Hub, wait_until

VHOST = "members"
CLIENTS = [Client(f"fr.health.samu{number}") for number in range(3)]
PATIENCE_SECONDS = 120


@pytest.fixture
def hub(three: LocalCluster, tmp_path: Path) -> Iterator[Hub]:
    three.up()
    with Hub(three, tmp_path, CLIENTS, vhost=VHOST, workers={"count": 1}) as made:
        made.apply()
        made.start()
        wait_health(made, "")
        yield made
        made.kill()
        three.up()
        made.remove()


def wait_health(hub: Hub, why: str) -> None:
    """Wait until one of health's reasons has `why`; for "" until it has none."""

    def says() -> bool:
        reasons = json.loads(hub.get("/health")[1])["why"]
        return any(why in reason for reason in reasons) if why else not reasons

    try:
        wait_until(f"health says {why or 'UP'}", says, PATIENCE_SECONDS)
    except AssertionError as error:
        raise AssertionError(f"{error}: {json.loads(hub.get('/health')[1])['why']}") from None


def assert_whole(three: LocalCluster, hub: Hub) -> None:
    """RabbitMQ's own tools find a spare member everywhere, and the directory can be changed through
    each node."""
    # Not the management API, whose figures are some seconds old.
    listed = three.ctl("list_queues", "-p", VHOST, "name", "members", "--formatter", "json")
    assert [queue for queue in json.loads(listed) if len(queue["members"]) != 3] == []
    for number, node in enumerate(three.nodes):
        node.tool("rabbitmq-queues", "check_if_node_is_quorum_critical")
        through = {"HUBEX_BROKER__HOST": node.address, "HUBEX_BROKER__PORT": str(node.ports.amqp)}
        add = (
            "clients",
            "add",
            f"fr.health.new{number}",
            "--vhost",
            VHOST,
            "--config",
            str(hub.config),
        )
        done = hub.hubex(*add, **through)
        assert done.returncode == 0, done.stderr


def test_a_node_that_rejoins_with_an_empty_disk_recreates_its_queue_replicas(
    three: LocalCluster, hub: Hub
) -> None:
    node = three.nodes[2]
    node.kill9()
    wait_health(hub, f"broker node {node.name}: it is stopped")
    node.delete_data()
    three.ctl("forget_cluster_node", node.name)
    wait_health(hub, "the cluster has two nodes")
    three.up()
    wait_health(hub, "")
    assert_whole(three, hub)


def test_topology_apply_recreates_deleted_stopped_or_lost_queue_replicas(
    three: LocalCluster, hub: Hub
) -> None:
    node, own = three.nodes[2], hub.bench.config.hub.vhost
    deleted, stopped, lost = (client.dispatch_queue for client in CLIENTS)
    node.tool("rabbitmq-queues", "delete_member", "-p", VHOST, deleted, node.name)
    node.tool("rabbitmq-streams", "delete_replica", "-p", own, names.DIRECTORY, node.name)
    node.tool(
        "rabbitmqctl",
        "eval",
        f"ok = ra:stop_server(quorum_queues, {{'{VHOST}_{stopped}', node()}}),"
        f"ok = ra:force_delete_server(quorum_queues, {{'{VHOST}_{lost}', node()}}),"
        "ok = ra:force_delete_server(coordination, {rabbit_stream_coordinator, node()}).",
    )
    # Three queues, and without their coordinator all five streams: cases, directory, events, and
    # the history's two.
    wait_health(
        hub,
        f"members {node.name}: queues and streams without their member here: 8, such as {deleted}",
    )
    line = f"+ [{VHOST}] members on {node.name}: 4, such as that of {deleted}"
    assert line in hub.hubex("topology", "plan", "--config", str(hub.config)).stdout
    assert line in hub.apply()
    assert_whole(three, hub)
    wait_health(hub, "")
