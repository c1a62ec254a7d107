"""Several replicas share the dispatch queues by themselves, in order."""

from collections import Counter
from collections.abc import Callable

from bench.generator.load_run import LoadRun
from deploy.local.hubex_process import HubexProcess
from tests.support.bench_load import wait_more
from tests.support.hub import Hub
from tests.support.log_lines import plain
from tests.support.loss import kill_all, wait_even_shares
from tests.support.scale import Scale


def wait_each_worker(hub: Hub, load: LoadRun, count: int, *replicas: str) -> None:
    """Wait until both workers of each replica have settled `count` messages."""
    for name in replicas:
        for _ in range(100):
            lines = map(plain, hub.log_lines(name))
            settled = Counter(
                line["worker"] for line in lines if line["event"] in ("forwarded", "refused")
            )
            if min(settled[0], settled[1]) >= count:
                break
            wait_more(load, 2 * count)
        else:
            raise AssertionError(f"a worker of {name} gets no messages: {settled}")


def hand_overs(router: HubexProcess) -> float:
    return sum(
        float(line.rpartition(b" ")[2])
        for line in router.metrics().splitlines()
        if line.startswith(b"hubex_hand_overs_total{")
    )


def test_message_order_survives_killing_one_router_replica_and_adding_another(
    make_hub: Callable[[int], Hub], scale: Scale
) -> None:
    hub = make_hub(scale(12, 200))
    count = scale(20, 10_000)
    with (
        hub.replica("killed") as killed,
        hub.replica("lasting") as lasting,
        hub.load(rate=scale(50, 300), invalid_share=0.05) as load,
    ):
        killed.wait_ready()
        lasting.wait_ready()
        wait_even_shares(hub, 4)
        before, given = set(hub.consumers().values()), hand_overs(lasting) + hand_overs(killed)
        load.start()
        wait_each_worker(hub, load, count, "killed", "lasting")
        kill_all(killed)
        with hub.replica("added") as added:
            added.wait_ready()
            wait_even_shares(hub, 4)
            assert len(before & set(hub.consumers().values())) == 2
            wait_each_worker(hub, load, count, "added")
            verdict = load.finish(hub.idle)
            assert hand_overs(lasting) + hand_overs(added) <= given + 2 * len(hub.clients)
            assert added.stop() == 0
        assert lasting.stop() == 0
    assert verdict.ok, verdict.faults
    assert verdict.disorder == 0
