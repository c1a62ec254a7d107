"""Three nodes behind their balancer: each broken by each kind of fault, restarted in turn, and
without a majority.

All of CI's tests on three nodes are in this file, so that CI boots three nodes only once.
"""

import time
from collections import Counter
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from bench.accounting.journal import RecordKind, records
from bench.chaos.faults import KINDS, kinds_of
from bench.chaos.result import summary, timeline_row
from bench.chaos.run import ChaosOptions, ChaosRun
from bench.chaos.victims import victims_of
from deploy.local import LocalCluster, Shape, state_root, temporary_cluster
from router.status.reasons import Why
from tests.support import maintenance
from tests.support.bench_load import wait_confirmed, wait_more
from tests.support.hub import Hub
from tests.support.local_cluster import leader_of, reload_balancer
from tests.support.log_lines import plain
from tests.support.loss import wait_readiness
from tests.support.needs import HAPROXY, RABBITMQ, need, need_namespaces
from tests.support.scale import Scale
from tests.support.waiting import FAILOVER_PATIENCE_SECONDS, wait_until
from tests.support.watch import Watch, everything

CLIENTS = 6
RATE = 30.0
MESSAGES = 30
"""So many messages pass between two steps of a test."""
BURST = 300
"""So many messages are published at once, so that a fault finds some in every stage."""
REDELIVERIES_MAX = 2


@pytest.fixture(scope="module")
def trio() -> Iterator[LocalCluster]:
    """Three nodes whose links can be cut. They are all up at the beginning of each test."""
    need(RABBITMQ)
    need(HAPROXY)
    need_namespaces()
    with temporary_cluster(state_root(), "trio", Shape(3, lb=True, netns=True)) as running:
        yield running


@pytest.fixture
def hub(trio: LocalCluster, make_hub: Callable[..., Hub]) -> Hub:
    trio.up()
    return make_hub(CLIENTS, on=trio)


@pytest.mark.ci
def test_killing_one_of_three_nodes_under_load_loses_and_reorders_no_message(
    hub: Hub, trio: LocalCluster
) -> None:
    """The node comes back only after the verdict, so the other two must have done all the work."""
    with hub.run() as router, hub.load(rate=RATE, burst=BURST) as load:
        router.wait_ready()
        load.start()
        wait_more(load, MESSAGES)
        # The balancer has spread the connections, so this node has some of them too.
        victim = leader_of(trio, hub.vhost, hub.clients[0].dispatch_queue)
        load.publish_burst()
        wait_confirmed(load, load.progress().confirmed + MESSAGES)
        victim.kill9()
        wait_confirmed(load, load.progress().published + MESSAGES, FAILOVER_PATIENCE_SECONDS)
        assert load.stop_sending(FAILOVER_PATIENCE_SECONDS), "every publish is confirmed"
        verdict = load.finish()
    assert verdict.ok and verdict.reported == 0, verdict


def test_a_three_node_cluster_loses_no_message_under_each_kind_of_injected_fault(
    trio: LocalCluster, tmp_path: Path, nightly: bool, scale: Scale, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Each fault ends before the limit on a client's wait does, so no wait is judged. The limits
    belong to `hubex bench chaos`."""
    if not nightly:
        # How many messages a fault hits depends on the machine. Only the bench insists on many.
        monkeypatch.setattr("bench.chaos.run.TRIES_MAX", 1)
        monkeypatch.setattr("bench.chaos.run.BURSTS_MAX", 1)
        monkeypatch.setattr("bench.chaos.run.BURST_MIN", BURST)
    trio.up()
    kinds = kinds_of(victims_of(trio), freeze_seconds=scale(5, 25), cut_seconds=25)
    plan = ChaosOptions(seed=1, seconds=scale(1, 600), kinds=kinds, clients=CLIENTS, rate=RATE)
    run = ChaosRun(trio, tmp_path, plan, lambda *_: None)
    found = run.run(lambda strike: print(*timeline_row(strike), sep="  "))
    told = "\n".join(summary(found))
    print(told)
    assert not found.faults, f"{told}\n{run.keep_evidence(trio.folder.parent)}"
    assert {strike.kind.name for strike in found.strikes} == {kind.name for kind in KINDS}
    assert found.verdict.marked_duplicates > 0, "no fault struck between a confirm and its ack"


@pytest.mark.parametrize(
    ("cut_from", "out"),
    [((2, 3), {1}), ((2,), {1, 2})],
    ids=["one node", "one link"],
)
def test_the_hub_keeps_delivering_during_a_network_partition_and_the_health_check_reports_the_cut(
    hub: Hub, trio: LocalCluster, cut_from: tuple[int, ...], out: set[int]
) -> None:
    """The cut is mended only after the verdict, so a stall cannot pass, however slow or fast the
    machine is."""
    network, balancer = trio.network, trio.balancer
    assert network is not None and balancer is not None
    with hub.run() as router, hub.load(rate=RATE) as load:
        router.wait_ready()
        load.start()
        wait_more(load, MESSAGES, FAILOVER_PATIENCE_SECONDS)
        for other in cut_from:
            network.partition(trio.nodes[0].address, trio.nodes[other - 1].address)
        wanted = {f"{side}/node{number}" for side in ("amqp", "admin") for number in out}
        wait_until(
            f"nodes {out} are out, and no other",
            lambda: (
                {name for name, state in balancer.servers().items() if state.startswith("DOWN")}
                == wanted
            ),
        )
        if len(out) == 2:
            third, asked = (
                trio.nodes[2],
                "lists:usort([Node || {_, {_, Node}, _} <- ra_leaderboard:overview()]).",
            )
            wait_until(
                "the third node leads every queue",
                lambda: third.tool("rabbitmqctl", "eval", asked).strip() == f"['{third.name}']",
            )
        wait_more(load, MESSAGES, FAILOVER_PATIENCE_SECONDS)
        assert load.stop_sending(FAILOVER_PATIENCE_SECONDS), "every publish is confirmed"
        verdict = load.finish()
        assert verdict.ok, verdict.faults
        said = f"its link to {trio.nodes[1].name} is cut" if len(cut_from) == 1 else Why.UNREACHED()
        wait_until(
            "health names the cut",
            lambda: f"{trio.nodes[0].name}: {said}" in hub.get("/health")[1],
            FAILOVER_PATIENCE_SECONDS,
        )
        network.heal()
        wait_until("all nodes are in again", balancer.serves)
        wait_until(
            "health names it no more",
            lambda: said not in hub.get("/health")[1],
            FAILOVER_PATIENCE_SECONDS,
        )


def test_a_reloaded_balancer_keeps_no_client_on_a_node_that_is_cut_off_later(
    hub: Hub, trio: LocalCluster
) -> None:
    """The old process checks no node, so its clients would stay on the lost one."""
    network, balancer = trio.network, trio.balancer
    assert network is not None and balancer is not None
    with hub.run() as router, hub.load(rate=RATE) as load:
        router.wait_ready()
        load.start()
        wait_more(load, MESSAGES, FAILOVER_PATIENCE_SECONDS)
        old = reload_balancer(balancer, network.enter(balancer.address))
        wait_until("the old process has ended", lambda: old not in balancer.processes())
        wait_more(load, MESSAGES, FAILOVER_PATIENCE_SECONDS)
        for other in trio.nodes[1:]:
            network.partition(trio.nodes[0].address, other.address)
        wait_confirmed(load, load.progress().published + MESSAGES, FAILOVER_PATIENCE_SECONDS)
        assert load.stop_sending(FAILOVER_PATIENCE_SECONDS), "every publish is confirmed"
        verdict = load.finish()
    assert verdict.ok, verdict.faults


def test_rolling_restarts_of_nodes_under_load_cause_no_loss_or_nack(
    hub: Hub, trio: LocalCluster
) -> None:
    """A client that waits for confirms and reconnects sees no error."""
    with hub.run() as router, hub.load(rate=RATE) as load:
        router.wait_ready()
        load.start()
        wait_more(load, MESSAGES)
        for node in trio.nodes:
            maintenance.drain(node, trio.nodes)
            node.stop()
            trio.up()
            wait_more(load, MESSAGES, FAILOVER_PATIENCE_SECONDS)
        verdict = load.finish(hub.idle)
        assert router.stop() == 0
    assert verdict.ok, verdict.faults
    # What a node that was stopped did not confirm any more may have arrived all the same.
    assert verdict.delivered - verdict.delivered_unconfirmed == verdict.confirmed, verdict
    assert verdict.reported == verdict.parked == 0, verdict
    assert not any(record.kind == RecordKind.NACKED for record in records(load.journals[0]))


def test_the_delivery_watch_loses_no_event_while_it_restarts_and_each_node_is_killed(
    hub: Hub, trio: LocalCluster
) -> None:
    """One of the nodes leads the stream of events, and one has each worker's connection."""
    watch = Watch(hub)
    with hub.run() as router, hub.load(rate=RATE) as load:
        router.wait_ready()
        try:
            load.start()
            for node in trio.nodes:
                watch.spawn()
                wait_more(load, MESSAGES, FAILOVER_PATIENCE_SECONDS)
                node.kill9()
                wait_more(load, MESSAGES, FAILOVER_PATIENCE_SECONDS)
                watch.kill()
                trio.up()
            watch.spawn()
            assert load.finish(hub.idle).ok
            assert router.stop() == 0
            logged = Counter(line["event"] for line in map(plain, hub.log_lines()))

            def counted() -> list[int]:
                stored = Counter(
                    each.event.action for each in (everything(watch.api) if watch.is_active else ())
                )
                return [stored["received"], stored["forwarded"]]

            wait_until(
                "it has each event once",
                lambda: counted() == [logged["received"], logged["forwarded"]],
            )
            assert "events were lost" not in hub.output.read_text()
        finally:
            watch.kill()


def test_the_hub_is_unready_without_a_quorum_and_resumes_without_loss(
    hub: Hub, trio: LocalCluster, scale: Scale
) -> None:
    """Two nodes are away: not ready, nobody confirms; then all goes on, and no message was tried
    often meanwhile."""
    with hub.run() as router, hub.load(rate=RATE) as load:
        router.wait_ready()
        load.start()
        wait_more(load, MESSAGES, FAILOVER_PATIENCE_SECONDS)
        for node in trio.nodes[:2]:
            node.kill9()
        wait_readiness(hub, 503)
        time.sleep(scale(20, 900))
        assert not router.ready()
        trio.up()
        wait_readiness(hub, 200, 90.0)
        wait_more(load, MESSAGES, FAILOVER_PATIENCE_SECONDS)
        verdict = load.finish(hub.idle)
        assert router.stop() == 0
    assert verdict.ok, verdict.faults
    lines = [line for line in map(plain, hub.log_lines()) if "body_sha256" in line]
    deliveries = Counter(line["distribution_id"] for line in lines)
    assert max(deliveries.values()) <= 1 + REDELIVERIES_MAX
