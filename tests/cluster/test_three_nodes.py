"""Three nodes behind the balancer: what they are, and a hub and its clients that reconnect whatever
part dies."""

import json
import socket
import ssl
from collections.abc import Iterator
from itertools import permutations
from pathlib import Path
from typing import Any

import pytest

from deploy.local import LocalCluster, LocalClusterError, Shape
from deploy.local.balancer import Balancer
from deploy.local.node import Node
from router.settings.config import load_config
from tests.support import maintenance
from tests.support.amqp import Amqp, Closed, Lost, NoTls
from tests.support.hub import A2, CLIENTS, A, Hub, S, wait_until
from tests.support.listening import listeners
from tests.support.local_cluster import kill9_epmd, leader_of, sigstop
from tests.support.messages import encoded
from tests.support.party import Party
from tests.support.tls import context, secret_of

VHOST = "three"
MESSAGE_SECONDS = 60.0
"""A confirm that was asked of a dying leader comes when another leads; a router's session backs off
to 30 s."""


@pytest.fixture(scope="module")
def hub(three: LocalCluster, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Hub]:
    """A hub that runs through all of it, and all of it up."""
    three.up()
    clients = [client for client in CLIENTS if client.id in (A, A2, S)]
    with Hub(three, tmp_path_factory.mktemp("hub"), clients, vhost=VHOST) as running:
        running.apply()
        running.start()
        yield running
        three.up()
        assert running.stop() == 0
        running.remove()


@pytest.fixture
def balancer(three: LocalCluster) -> Balancer:
    three.up()
    assert three.balancer is not None
    return three.balancer


def confirmed(sender: Party, payload: bytes) -> bool:
    """Return whether a publish on a new connection is confirmed."""
    sender.close()
    try:
        sender.publish(payload)
        return sender.amqp.confirm()
    except OSError, Lost, Closed:
        return False


def flows(hub: Hub) -> None:
    """A message passes between clients that connect anew. Copies of what was sent before may come
    first."""
    sender, recipient = hub.party(A), hub.party(A2)
    payload = encoded(sender.message(recipient))
    wait_until("it is confirmed", lambda: confirmed(sender, payload), MESSAGE_SECONDS)
    arrives(recipient, payload)


def arrives(recipient: Party, payload: bytes) -> None:
    wait_until("it arrives", lambda: taken(recipient) == payload, MESSAGE_SECONDS)


def taken(recipient: Party) -> bytes | None:
    """What is next in its inbox, if anything, on a new connection."""
    recipient.close()
    try:
        arrived = recipient.amqp.take(recipient.inbox("message"), 1)
    except OSError, Lost, Closed:
        return None
    return arrived.body if arrived else None


def leaders(three: LocalCluster) -> dict[str, Node | None]:
    """Quorum queue -> its leader, None while it is electing one, of all of the hub's: shares are
    made over all."""
    queues = three.nodes[0].api(f"queues/{VHOST}")
    found = {queue["name"]: queue["leader"] for queue in queues if queue["type"] == "quorum"}
    return {queue: leader and three.node(leader) for queue, leader in found.items()}


def wait_out(balancer: Balancer, number: int) -> None:
    """Until the balancer has a node out on both sides."""
    wait_until(
        f"node {number} is out",
        lambda: all(
            balancer.servers().get(f"{side}/node{number}") == "DOWN" for side in ("amqp", "admin")
        ),
    )


def test_each_local_node_and_the_load_balancer_listen_only_on_their_own_loopback_address(
    three: LocalCluster, balancer: Balancer
) -> None:
    ports = three.ports
    wanted = {(balancer.address, ports.amqp), (balancer.admin_address, ports.management)}
    for node in three.nodes:
        served = (*node.ports.of_node, ports.epmd)
        wanted |= {(node.address, port) for port in served}
    assert listeners(three.pids()) - {("127.0.0.1", ports.epmd), ("::1", ports.epmd)} == wanted
    assert three.layout.addresses == tuple(f"127.0.0.{last}" for last in (11, 12, 13, 10, 9))


def test_the_generated_hub_configuration_points_at_the_load_balancer(
    three: LocalCluster, hub: Hub, balancer: Balancer
) -> None:
    config = load_config(hub.config, {})
    assert (config.broker.host, config.broker.port) == (balancer.address, three.amqp_port)
    assert config.management.url == f"https://{balancer.admin_address}:{three.ports.management}"


def test_the_load_balancer_passes_tls_through_to_the_nodes(
    three: LocalCluster, hub: Hub, balancer: Balancer
) -> None:
    """It is a node that shows its certificate, and sees those of clients and router."""
    assert three.certificates is not None
    secret = secret_of(three, A)
    assert isinstance(secret, ssl.SSLContext)
    with socket.create_connection((balancer.address, three.amqp_port), 5) as plain:
        with secret.wrap_socket(plain, server_hostname=balancer.address) as through:
            shown = through.getpeercert()
    assert shown is not None
    names = {value for part in shown["subject"] for name, value in part if name == "commonName"}
    assert names <= {node.short_name for node in three.nodes}
    with pytest.raises(NoTls):
        Amqp(
            three.address,
            three.amqp_port,
            VHOST,
            A,
            context(three.certificates.authority.bundle, None, ssl.TLSVersion.TLSv1_2),
        )
    sender, recipient = hub.party(A), hub.party(A2)
    recipient.receives(sender.send(sender.message(recipient)))
    users = {A, A2, three.router_user}
    connections = wait_until("the API knows all", lambda: _connections(hub, users))
    for each in connections:
        assert each["ssl"] and each["auth_mechanism"] == "EXTERNAL", each
        assert each["peer_cert_subject"] == f"CN={each['user']}"
        assert each["ssl_protocol"] in ("tlsv1.2", "tlsv1.3")
    lines = hub.hubex("clients", "list", "--config", str(hub.config)).stdout.splitlines()
    (row,) = (line for line in lines if line.startswith(f"{A} "))
    assert "Pika Python" in row and "tlsv1." in row and ("364 days" in row or "365 days" in row), (
        lines
    )


def _connections(hub: Hub, users: set[str]) -> list[dict[str, Any]] | None:
    """Those of these users, once each has one and the API knows all about it."""
    listed = hub.management.get("vhosts", VHOST, "connections")
    found = [each for each in listed if each.get("user") in users]
    return found if {each["user"] for each in found if "ssl_protocol" in each} == users else None


def test_every_queue_has_a_replica_on_each_node_and_the_net_tick_time_is_ten_seconds(
    three: LocalCluster, hub: Hub
) -> None:
    names = {node.name for node in three.nodes}
    assert leader_of(three, VHOST, "hub.parked") is leaders(three)["hub.parked"]
    assert three.leaders(VHOST)["hub.parked"] == leader_of(three, VHOST, "hub.parked").name
    for queue in (
        *three.nodes[0].api(f"queues/{VHOST}"),
        three.nodes[0].api(f"queues/{VHOST}-hub/hub.directory"),
    ):
        kind = "stream" if queue["name"] in ("hub.directory", "hub.cases") else "quorum"
        assert (queue["type"], set(queue["members"])) == (kind, names), queue["name"]
    assert three.nodes[2].tool("rabbitmqctl", "eval", "net_kernel:get_net_ticktime().").split() == [
        "10"
    ]


def test_messages_still_arrive_when_the_inbox_leader_dies_during_the_first_publish(
    three: LocalCluster, hub: Hub, balancer: Balancer, tmp_path: Path
) -> None:
    """The broker confirms after the election.
    Then a frozen node, no balancer and no epmd, and `up` mends it."""
    hub.stop()
    led_by = leaders(three)
    sender, recipient = next(
        (sender, recipient)
        for sender, recipient in permutations([hub.party(client.id) for client in hub.clients], 2)
        if led_by[sender.client.dispatch_queue] is not led_by[recipient.inbox("message")]
    )
    victim = led_by[recipient.inbox("message")]
    living = next(node for node in three.nodes if node is not victim)
    with Hub(three, tmp_path, hub.clients, vhost=VHOST, broker={"host": living.address}) as direct:
        direct.start()
        with Amqp(
            living.address, three.amqp_port, VHOST, sender.id, secret_of(three, sender.id)
        ) as sending:
            sender.publish(sender.message(recipient, expires_in_seconds=-1), amqp=sending)
            assert sending.confirm()
            victim.kill9()
            payloads = [encoded(sender.message(recipient)) for _ in range(2)]
            for payload in payloads:
                sender.publish(payload, amqp=sending)
                assert sending.confirm(MESSAGE_SECONDS)
                arrives(recipient, payload)
            assert direct.metric("hubex_messages_parked_total") == 0
        assert direct.stop() == 0
    sigstop(living)
    kill9_epmd(three)
    balancer.kill9()
    assert not three.status().serving
    hub.start(ready=False)
    three.up()
    assert three.status().serving
    flows(hub)
    hub.wait_ready(MESSAGE_SECONDS)


def health_of_balancer(hub: Hub) -> tuple[str, str]:
    (part,) = (
        part for part in json.loads(hub.get("/health")[1])["parts"] if part["kind"] == "balancer"
    )
    return part["health"], part["why"]


def test_the_health_check_reports_a_killed_or_frozen_load_balancer_and_the_hub_recovers(
    hub: Hub, balancer: Balancer
) -> None:
    wait_until(
        "all is well",
        lambda: hub.get("/health")[0] == 200 and health_of_balancer(hub) == ("UP", ""),
    )
    balancer.kill9()
    wait_until("the hub noticed", lambda: hub.get("/readyz")[0] == 503)
    assert hub.get("/health")[0] == 503
    wait_until(
        "it is said",
        lambda: health_of_balancer(hub) == ("DOWN", "no connection (Connection refused)"),
    )
    balancer.start()
    flows(hub)
    hub.wait_ready()
    sigstop(balancer)
    assert balancer.servers() == {}
    wait_until(
        "it is said",
        lambda: health_of_balancer(hub) == ("DOWN", "no connection (no answer in time)"),
    )
    balancer.sigcont()
    flows(hub)


def test_a_drained_node_has_no_clients_and_no_leaders_until_it_is_revived(
    three: LocalCluster, hub: Hub, balancer: Balancer
) -> None:
    """Meanwhile, draining a second node is refused: the queues would lose their majority."""
    node = three.node("2")
    maintenance.drain(node, three.nodes)
    wait_out(balancer, 2)
    flows(hub)
    assert not node.takes_amqp()
    wait_until("it leads nothing", lambda: not {node, None}.intersection(leaders(three).values()))
    with pytest.raises(LocalClusterError, match=f"lose their majority: start {node.name} first"):
        maintenance.drain(three.node("3"), three.nodes)
    assert three.node("3").takes_amqp()
    maintenance.revive(node)
    wait_until("it is in", balancer.serves)
    wait_until("it leads its share", lambda: node in leaders(three).values())
    flows(hub)


def test_a_local_cluster_cannot_be_reopened_with_another_number_of_nodes(
    three: LocalCluster,
) -> None:
    root, name = three.folder.parent, three.name
    assert LocalCluster.open(root, name).layout == three.layout
    with pytest.raises(LocalClusterError, match=f"{name} was made with --nodes 3 --lb"):
        LocalCluster.open(root, name, Shape(1))
    with pytest.raises(LocalClusterError, match="no node '4'"):
        three.node("4")
    assert three.node("hubex3") is three.node(three.nodes[2].name) is three.nodes[2]
