"""Three nodes whose disks fail or hang (docs/concepts/broker.md#a-failed-disk).

The rules that need only one node are in tests/broker/loss/test_storage.py.
"""

import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager

import pytest

from bench.generator.load_run import LoadRun
from deploy.local import LocalCluster, Shape, state_root, temporary_cluster
from deploy.local.node import Node
from router import names
from router.status.health import STREAMS_SILENT
from router.status.reasons import Why
from tests.support.bench_load import wait_more
from tests.support.disks import (
    UNOPENED_PROBE_FILE,
    Disk,
    own_disk,
    reasons_for_ends,
    unopened_probe_file,
)
from tests.support.hub import Hub
from tests.support.local_cluster import leader_of, sigstop
from tests.support.needs import DISK_TOOLS, HAPROXY, RABBITMQ, need, need_mounts
from tests.support.waiting import FAILOVER_PATIENCE_SECONDS, wait_until

CLIENTS = 6
RATE = 30.0
MESSAGES = 30
OVER_STALLED_ROUNDS_SECONDS = 30
"""A fault that must end no node lasts this long, which is more than the 20 rounds of rule 2."""


@pytest.fixture(scope="module")
def trio() -> Iterator[LocalCluster]:
    for wanted in (RABBITMQ, HAPROXY, DISK_TOOLS):
        need(wanted)
    need_mounts()
    with temporary_cluster(state_root(), "disks", Shape(3, lb=True)) as running:
        yield running


@pytest.fixture(scope="module")
def disks(trio: LocalCluster) -> Iterator[dict[Node, Disk]]:
    trio.down()
    with ExitStack() as stack:
        yield {node: stack.enter_context(own_disk(node)) for node in trio.nodes}


@pytest.fixture
def hub(trio: LocalCluster, disks: dict[Node, Disk], make_hub: Callable[..., Hub]) -> Hub:
    trio.up()
    for node in trio.nodes:
        (node.folder / "log" / "node.log").write_text("")
    return make_hub(CLIENTS, on=trio)


@contextmanager
def traffic(hub: Hub) -> Iterator[LoadRun]:
    with hub.run() as router, hub.load(rate=RATE) as load:
        router.wait_ready()
        load.start()
        wait_more(load, MESSAGES)
        yield load


def assert_all_is_delivered(load: LoadRun) -> None:
    wait_more(load, MESSAGES, FAILOVER_PATIENCE_SECONDS)
    assert load.stop_sending(FAILOVER_PATIENCE_SECONDS), "every publish is confirmed"
    verdict = load.finish()
    assert verdict.ok and verdict.reported == 0, verdict


def wait_ended(hub: Hub, victim: Node, why: str) -> None:
    """Wait until both other nodes have logged this reason, and health has lost the node."""
    others = [node for node in hub.cluster.nodes if node is not victim]
    words = f"{victim.name} ends itself, because {why}"
    wait_until(
        f"the other nodes log: {words}",
        lambda: all(any(words in line for line in reasons_for_ends(node)) for node in others),
    )
    wait_until(
        "health names the node",
        lambda: f"{victim.name}: {Why.UNREACHED()}" in hub.get("/health")[1],
        FAILOVER_PATIENCE_SECONDS,
    )


def assert_no_node_has_ended(trio: LocalCluster) -> None:
    assert not any(map(reasons_for_ends, trio.nodes))
    assert all(node.processes() for node in trio.nodes)


def test_a_node_whose_disk_has_errors_ends_and_the_other_two_deliver_every_message(
    hub: Hub, trio: LocalCluster, disks: dict[Node, Disk]
) -> None:
    victim = leader_of(trio, hub.vhost, hub.clients[0].dispatch_queue)
    with traffic(hub) as load, disks[victim].failing():
        wait_ended(hub, victim, "its write-ahead log")
        wait_until("the node has exited", lambda: not victim.processes())
        assert_all_is_delivered(load)


def test_a_node_whose_disk_hangs_ends_and_its_streams_get_another_leader(
    hub: Hub, trio: LocalCluster, disks: dict[Node, Disk]
) -> None:
    def leader_of_events() -> Node:
        return leader_of(trio, hub.bench.config.hub.vhost, names.EVENTS)

    victim = leader_of_events()
    with traffic(hub) as load, disks[victim].hanging():
        wait_ended(hub, victim, "its disk takes no write")
        wait_until("another node leads the events", lambda: leader_of_events() is not victim)
        wait_until("the streams confirm", lambda: STREAMS_SILENT not in hub.get("/health")[1])
        assert_all_is_delivered(load)
    wait_until("the node finishes its exit", lambda: not victim.processes())


def test_a_storage_that_hangs_for_all_nodes_ends_none_and_loses_no_message(
    hub: Hub, trio: LocalCluster, disks: dict[Node, Disk]
) -> None:
    with traffic(hub) as load:
        with ExitStack() as storage:
            for disk in disks.values():
                storage.enter_context(disk.hanging())
            time.sleep(OVER_STALLED_ROUNDS_SECONDS)
        assert_no_node_has_ended(trio)
        assert_all_is_delivered(load)
    assert_no_node_has_ended(trio)


def test_a_node_whose_probe_cannot_open_its_file_stays_while_its_peers_write(
    hub: Hub, trio: LocalCluster
) -> None:
    with traffic(hub) as load, unopened_probe_file(trio.nodes[0]):
        wait_until("health names the module", lambda: UNOPENED_PROBE_FILE in hub.get("/health")[1])
        time.sleep(OVER_STALLED_ROUNDS_SECONDS)
        assert_no_node_has_ended(trio)
        assert_all_is_delivered(load)


def test_a_paused_node_does_not_end_when_it_resumes(hub: Hub, trio: LocalCluster) -> None:
    paused = trio.nodes[0]
    with traffic(hub) as load:
        sigstop(paused)
        time.sleep(OVER_STALLED_ROUNDS_SECONDS)
        paused.sigcont()
        assert trio.balancer is not None
        wait_until("the node has clients again", trio.balancer.serves)
        assert_all_is_delivered(load)
    assert_no_node_has_ended(trio)
