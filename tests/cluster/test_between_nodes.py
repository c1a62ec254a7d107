"""What the nodes do among themselves: TLS, and the consumers of one that is lost
(docs/concepts/broker.md)."""

import signal
import socket
import ssl
import subprocess
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path

import msgspec
import pytest

from deploy.local import LocalCluster
from deploy.local.credentials import CLUSTER_SCRIPT
from deploy.local.node import Node
from router.broker.node_report import ListedNode
from router.core.directory.clients import Client
from router.names import dispatch_queue
from router.settings.sections import Config
from router.status.certificates import CertificateExpiry
from router.tls.contexts import read_certificates
from tests.support.amqp import Amqp, Closed, Lost, Properties
from tests.support.hub import A, Hub, wait_until
from tests.support.needs import RABBITMQ_4_3
from tests.support.tester import log_in_as_tester
from tests.support.tls import context
from tests.support.waiting import PATIENCE_SECONDS

QUEUE = dispatch_queue(A)
INBOX = f"{A}.in.message"
MINUTE_MILLISECONDS = 60_000
HOUR_MILLISECONDS = 60 * MINUTE_MILLISECONDS
ERLANG_HELLO = b"N" + bytes(12) + b"\0\x0estranger@local"
"""A node's name without any capabilities. The other node answers with a status, and hangs up."""


def test_inter_node_tls_trusts_only_the_cluster_certificate_in_both_directions(
    three: LocalCluster, tmp_path: Path
) -> None:
    three.up()
    assert three.certificates
    node, secret, foreign = three.nodes[0], three.certificates.cluster, tmp_path / "cluster.pem"
    foreign.write_bytes(subprocess.check_output(["sh", CLUSTER_SCRIPT]))

    def gets_in(certificate: Path | None) -> bool:
        """Return whether the node answers the first message of Erlang's handshake."""
        address = (node.address, node.ports.distribution)
        with socket.create_connection(address, PATIENCE_SECONDS) as plain:
            with context(secret, certificate).wrap_socket(
                plain, server_hostname="nodes.invalid"
            ) as tls:
                try:
                    tls.sendall(len(ERLANG_HELLO).to_bytes(4) + ERLANG_HELLO)
                    return bool(tls.recv(1))
                except ssl.SSLError, ConnectionError:
                    return False

    shown = (secret, None, three.certificates.client(A), foreign)
    assert [gets_in(each) for each in shown] == [True, False, False, False]

    # The clients' listener stands in for a false peer: its certificate is of another authority.
    options = "application:get_env(osiris, replication_client_ssl_options, [])"
    assert "unknown_ca" in three.ctl(
        "eval", f'ssl:connect("{node.address}", {node.ports.amqp}, {options}).'
    )


def test_any_node_reports_the_certificate_expiry_dates_of_all_nodes(
    three: LocalCluster,
) -> None:
    three.up()
    assert three.certificates
    files, nodes = three.certificates, three.nodes
    files.authority.renew(nodes[-1].short_name)
    issued = {each.name: each.expires.timestamp() for each in files.authority.issued()}
    shared = min(each.not_valid_after_utc for each in read_certificates(files.cluster)).timestamp()
    wanted = {("server", n.name): issued[n.short_name] for n in nodes} | {
        ("cluster", n.name): shared for n in nodes
    }

    def is_shown(answer: object) -> bool:
        watch = CertificateExpiry(Config(), None)
        watch.take_nodes(msgspec.convert(answer, list[ListedNode]))
        return wanted.items() <= watch.expiries().items()

    wait_until(
        "all say the same",
        lambda: all(is_shown(each.api("nodes?columns=name,applications")) for each in nodes),
    )


@pytest.fixture
def hub(three: LocalCluster, make_hub: Callable[..., Hub]) -> Iterator[Hub]:
    """A hub whose queues would keep a lost consumer for an hour, and not RabbitMQ's usual minute.

    So only the hub's own module can remove that consumer before the test's patience ends.
    """

    def set_timeout(milliseconds: int) -> None:
        setting = f"[rabbit, consumer_disconnected_timeout, {milliseconds}]"
        three.up()
        three.ctl("eval", f"{{_, []}} = rpc:multicall(application, set_env, {setting}).")

    set_timeout(HOUR_MILLISECONDS)
    yield make_hub([Client(A)], on=three)
    set_timeout(MINUTE_MILLISECONDS)


@pytest.mark.needs(RABBITMQ_4_3)
def test_an_unacked_message_on_a_frozen_node_is_redelivered_to_another_consumer(
    hub: Hub,
) -> None:
    first, _, third = hub.cluster.nodes
    with subscribed(hub, third) as holder, subscribed(hub, first) as heir:
        heir.publish("", QUEUE, b"held", Properties(delivery_mode=2))
        assert holder.next()
        third.signal(signal.SIGSTOP)
        arrived = heir.next(PATIENCE_SECONDS)
        assert arrived and arrived.body == b"held"
        third.sigcont()
        with pytest.raises((Closed, Lost)):
            holder.next(PATIENCE_SECONDS)
        heir.ack(arrived)
        assert heir.depth(QUEUE) == 0, "the consumers of the other nodes stay"


@pytest.mark.needs(RABBITMQ_4_3)
def test_a_case_that_a_reader_held_on_a_lost_node_returns_to_the_head_of_its_inbox(
    hub: Hub,
) -> None:
    """If the inbox took the case for nacked, it would delay it for an hour here."""
    first, _, third = hub.cluster.nodes
    long_delay = dict.fromkeys(("delayed-retry-min", "delayed-retry-max"), HOUR_MILLISECONDS)
    # The policy keeps its name, by which the broker's module knows the hub's queues.
    policy = hub.management.get("policies", hub.vhost, "hub-inbox")
    policy["definition"] |= long_delay
    hub.management.put("policies", hub.vhost, "hub-inbox", body=policy)
    lead(hub, first, INBOX)
    with subscribed(hub, third, INBOX) as holder, connected(hub, first) as heir:
        for body in (b"report", b"cancel"):
            heir.publish("", INBOX, body, Properties(delivery_mode=2))
            assert heir.confirm()
        assert holder.next()
        third.kill9()
        wait_until("the held case is ready again", lambda: heir.depth(INBOX) == 2)
        heir.consume(INBOX)
        arrived = heir.next(PATIENCE_SECONDS)
        assert arrived and arrived.body == b"report"


@pytest.mark.needs(RABBITMQ_4_3)
def test_a_dead_consumer_left_after_two_leader_changes_stalls_its_queue_until_failover_removes_it(
    hub: Hub,
) -> None:
    first, second, third = hub.cluster.nodes
    lead(hub, first)
    with subscribed(hub, first) as active, subscribed(hub, third), subscribed(hub, second) as heir:
        with failover_paused(first), failover_paused(second):
            third.kill9()
            lead(hub, second)
            hub.cluster.up()
            active.close()
            heir.publish("", QUEUE, b"waits", Properties(delivery_mode=2))
            assert heir.confirm()
            assert heir.next(5) is None, (
                "RabbitMQ has mended this: see whether hubex_failover.erl is still needed"
            )
        arrived = heir.next(PATIENCE_SECONDS)
        assert arrived and arrived.body == b"waits"


def connected(hub: Hub, node: Node) -> Amqp:
    """Return a connection to one node, past the balancer."""
    return log_in_as_tester(hub.cluster, hub.management, (node.address, node.ports.amqp, hub.vhost))


def subscribed(hub: Hub, node: Node, queue: str = QUEUE) -> Amqp:
    amqp = connected(hub, node)
    amqp.consume(queue)
    return amqp


def lead(hub: Hub, node: Node, queue: str = QUEUE) -> None:
    member = f"{{'{hub.vhost}_{queue}', node()}}"
    ask = f"ra:transfer_leadership({member}, {member})."
    wait_until("the node leads", lambda: "already_leader" in node.tool("rabbitmqctl", "eval", ask))


@contextmanager
def failover_paused(node: Node) -> Iterator[None]:
    pause = "erlang:suspend_process(whereis(hubex_failover)), receive go -> ok end"
    node.tool("rabbitmqctl", "eval", f"register(pause, spawn(fun() -> {pause} end)).")
    try:
        yield
    finally:
        node.tool("rabbitmqctl", "eval", "pause ! go.")
