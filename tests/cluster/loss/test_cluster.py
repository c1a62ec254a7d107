"""Three nodes behind their balancer: each broken by each kind of fault, restarted in turn, and
without a majority."""

import time
from collections import Counter
from collections.abc import Callable, Iterator
from contextlib import ExitStack
from pathlib import Path

import pytest

from admin.topology.file import apply
from bench.chaos.faults import Victim, kinds_of
from bench.chaos.result import summary, timeline_row
from bench.chaos.run import TRIES_MAX, ChaosOptions, ChaosRun
from bench.chaos.victims import victims_of
from bench.hub import make_clients
from bench.journal import RecordKind, records
from deploy.local import LocalCluster, Shape, state_root, temporary_cluster
from router.directory.file import write_directory
from router.status.nodes import UNREACHED
from tests.support.hub import Hub
from tests.support.log_lines import plain
from tests.support.loss import wait_readiness
from tests.support.needs import HAPROXY, RABBITMQ, RABBITMQ_4, need, need_namespaces
from tests.support.scale import Scale
from tests.support.waiting import wait_until
from tests.support.watch import Watch, everything

CLIENTS = 12
RATE = 200.0
CUT_CLIENTS, CUT_RATE = 6, 30.0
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
    return make_hub(CLIENTS, on=trio)


@pytest.mark.long
def test_a_three_node_cluster_loses_no_message_under_each_kind_of_injected_fault(
    trio: LocalCluster,
    tmp_path: Path,
    nightly: bool,
    scale: Scale,
) -> None:
    """Each kind of fault once; by night for its whole time, for ten minutes, and each answered in
    time.

    By day the cuts between nodes are left to
    `test_the_hub_keeps_delivering_during_a_network_partition`.
    """
    kinds = kinds_of(victims_of(trio))
    if not nightly:
        victims = victims_of(trio) - {Victim.NODES, Victim.NODE_LINK}
        kinds = kinds_of(victims, freeze_seconds=5, cut_seconds=25)
    plan = ChaosOptions(seed=1, seconds=scale(1, 600), kinds=kinds, clients=CLIENTS)
    run = ChaosRun(trio, tmp_path, plan, lambda *_: None)
    found = run.run(lambda strike: print(*timeline_row(strike), sep="  "))
    told = "\n".join(summary(found))
    print(told)
    assert not found.faults, f"{told}\n{run.keep_evidence(trio.folder.parent)}"
    assert {strike.kind for strike in found.strikes} == set(kinds)
    for kind in kinds:
        strikes = [strike for strike in found.strikes if strike.kind == kind]
        repeated = len(strikes) >= TRIES_MAX
        assert repeated or any(strike.enough for strike in strikes), (
            f"{kind.name} met too little, once\n{told}"
        )
        if kind.gap_limit_seconds:
            print(
                f"{kind.name}: a client waited "
                f"{max(strike.client_gap_seconds for strike in strikes):.1f} s"
            )
    assert found.verdict.marked_duplicates > 0, "no fault struck between a confirm and its ack"
    if nightly:
        assert not found.unshown and not found.late, told
    elif found.unshown:
        # How much is in the hub's hands when it is struck is the machine's affair: a fault that met
        # too little, with all its repeats, is told and is no failure here. So is a wire that this
        # machine does not let us cut.
        print("; ".join(found.unshown))


@pytest.mark.needs(RABBITMQ_4)
@pytest.mark.parametrize(
    ("cut_from", "out"),
    [((2, 3), {1}), pytest.param((2,), {1, 2}, marks=pytest.mark.long)],
    ids=["one node", "one link"],
)
def test_the_hub_keeps_delivering_during_a_network_partition(
    trio: LocalCluster, make_hub: Callable[..., Hub], cut_from: tuple[int, ...], out: set[int]
) -> None:
    """The cut is mended only after the verdict, so a stall cannot pass, however slow or fast the
    machine is."""
    network, balancer = trio.network, trio.balancer
    assert network is not None and balancer is not None
    trio.up()
    hub = make_hub(CUT_CLIENTS, on=trio)
    with hub.run() as router, hub.load(rate=CUT_RATE) as load:
        router.wait_ready()
        load.start()
        load.wait_more(CUT_CLIENTS, 120.0)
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
        load.wait_more(int(CUT_RATE), 120.0)
        assert load.stop_sending(120.0), "every publish is confirmed"
        verdict = load.finish()
        assert verdict.ok, verdict.faults
        said = f"its link to {trio.nodes[1].name} is cut" if len(cut_from) == 1 else UNREACHED
        wait_until(
            "health names the cut",
            lambda: f"{trio.nodes[0].name}: {said}" in hub.get("/health")[1],
            120.0,
        )
        network.heal()
        wait_until("all nodes are in again", balancer.serves)
        wait_until("health names it no more", lambda: said not in hub.get("/health")[1], 120.0)


@pytest.mark.long
def test_rolling_restarts_of_nodes_and_routers_under_load_cause_no_loss_or_nack(
    hub: Hub, trio: LocalCluster
) -> None:
    """Nodes, replicas and the topology change one after the other; whoever waits for confirms and
    reconnects sees no error.
    """
    starts = (hub.run, lambda: hub.replica("second"))
    with ExitStack() as stack, hub.load(rate=RATE) as load:
        replicas = [stack.enter_context(start()) for start in starts]
        for replica in replicas:
            replica.wait_ready()
        load.start()
        load.wait_more(200, 120.0)
        for node in trio.nodes:
            trio.drain(node)
            node.stop()
            trio.up()
            load.wait_more(200, 120.0)
        for index, start in enumerate(starts):
            assert replicas[index].stop() == 0
            load.wait_more(200, 120.0)
            replicas[index] = stack.enter_context(start())
            replicas[index].wait_ready()
        clients = make_clients(CLIENTS + 1)
        write_directory(hub.bench.config.directory.file, clients)
        assert apply(hub.bench.config, hub.bench.api, say=lambda _: None).operations
        load.wait_more(200, 120.0)
        verdict = load.finish(hub.idle)
        assert [replica.stop() for replica in replicas] == [0, 0]
    assert verdict.ok, verdict.faults
    # What a node that was stopped did not confirm any more may have arrived all the same.
    assert verdict.delivered - verdict.delivered_unconfirmed == verdict.confirmed, verdict
    assert verdict.reported == verdict.parked == 0, verdict
    assert not any(record.kind == RecordKind.NACKED for record in records(load.journals[0]))


@pytest.mark.long
def test_the_delivery_watch_loses_no_event_while_it_restarts_and_each_node_is_killed(
    hub: Hub, trio: LocalCluster
) -> None:
    """One of the nodes leads the stream of events, and one has each worker's connection."""
    trio.up()
    watch = Watch(hub)
    with hub.run() as router, hub.load(rate=CUT_RATE) as load:
        router.wait_ready()
        try:
            load.start()
            for node in trio.nodes:
                watch.spawn()
                load.wait_more(100, 120.0)
                node.kill9()
                load.wait_more(100, 120.0)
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


@pytest.mark.long
def test_the_hub_is_unready_without_a_quorum_and_resumes_without_loss(
    hub: Hub, trio: LocalCluster, scale: Scale
) -> None:
    """Two nodes are away: not ready, nobody confirms; then all goes on, and no message was tried
    often meanwhile."""
    with hub.run() as router, hub.load(rate=RATE) as load:
        router.wait_ready()
        load.start()
        load.wait_more(200, 120.0)
        for node in trio.nodes[:2]:
            node.kill9()
        wait_readiness(hub, 503)
        time.sleep(scale(20, 900))
        assert not router.ready()
        trio.up()
        wait_readiness(hub, 200, 90.0)
        load.wait_more(200, 120.0)
        verdict = load.finish(hub.idle)
        assert router.stop() == 0
    assert verdict.ok, verdict.faults
    lines = [line for line in map(plain, hub.log_lines()) if "body_sha256" in line]
    deliveries = Counter(line["distribution_id"] for line in lines)
    assert max(deliveries.values()) <= 1 + REDELIVERIES_MAX
