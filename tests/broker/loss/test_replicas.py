"""Several replicas share the shards by themselves, in order."""

import time
from collections import Counter
from collections.abc import Callable

import pytest

from deploy.local.hubex_process import HubexProcess
from tests.support.hub import Hub
from tests.support.log_lines import plain
from tests.support.loss import kill_all
from tests.support.scale import Scale
from tests.support.waiting import wait_until

RATE = 300.0
PATIENCE_SECONDS = 60.0
"""On a machine that other work shares: 3 to 4 s otherwise, of which the management API takes one to show it."""


def settled_by_worker(hub: Hub, name: str) -> Counter[int]:
    lines = map(plain, hub.log_lines(name))
    return Counter(line["worker"] for line in lines if line["event"] in ("forwarded", "refused"))


def shares(hub: Hub) -> list[int]:
    """Shards of each worker that has any, the fewest first."""
    return sorted(Counter(hub.consumers().values()).values())


def wait_shared(hub: Hub) -> None:
    """Until four workers have two shards each."""
    began = time.monotonic()
    while shares(hub) != [2, 2, 2, 2]:
        assert time.monotonic() < began + PATIENCE_SECONDS, str(sorted(hub.consumers().items()))
        time.sleep(0.1)


def hand_overs(router: HubexProcess) -> float:
    return sum(
        float(line.rpartition(b" ")[2])
        for line in router.metrics().splitlines()
        if line.startswith(b"hubex_hand_overs_total{")
    )


def test_order_through_two_replicas_of_which_one_is_killed_and_one_added(
    make_hub: Callable[[int], Hub], scale: Scale
) -> None:
    hub = make_hub(scale(64, 200))
    count = scale(6_000, 200_000)
    with (
        hub.replica("killed") as killed,
        hub.replica("lasting") as lasting,
        hub.load(count=count, rate=RATE, invalid_share=0.05) as load,
    ):
        killed.wait_ready()
        lasting.wait_ready()
        wait_shared(hub)
        before, given = set(hub.consumers().values()), hand_overs(lasting) + hand_overs(killed)
        load.start()
        load.wait_confirmed(count * 2 // 5, count / RATE + 60)
        kill_all(killed)
        with hub.replica("added") as added:
            added.wait_ready()
            wait_shared(hub)
            assert len(before & set(hub.consumers().values())) == 2
            # Of what is sent from here on: how much that is depends on how long the machine took to start it.
            left = count - load.progress().confirmed
            load.wait_confirmed(count, count / RATE + 60)
            verdict = load.finish(hub.idle)
            assert hand_overs(lasting) + hand_overs(added) <= given + 2 * 8
            assert added.stop() == 0
        assert lasting.stop() == 0
    assert verdict.ok, verdict.faults
    assert verdict.disorder == 0 and verdict.confirmed == count
    killed_0, killed_1, *lasting_two, added_0, added_1 = (
        settled_by_worker(hub, name)[worker] for name in ("killed", "lasting", "added") for worker in (0, 1)
    )
    assert min(killed_0, killed_1) >= 0.05 * count
    assert min(lasting_two) >= 0.1 * count
    assert min(added_0, added_1) >= 0.1 * left, (added_0, added_1, left)


@pytest.mark.covers("router/session", "router/core/assignment.py")
def test_a_new_replica_takes_its_share_from_a_router_under_load_without_a_marked_disorder(
    make_hub: Callable[[int], Hub],
) -> None:
    """Nothing crashes here, so nothing may be out of order, marked or not."""
    hub = make_hub(20)
    with hub.run() as first, hub.load(rate=RATE) as load:
        first.wait_ready()
        load.start()
        load.wait_received(500)
        with hub.replica("second") as second:
            second.wait_ready()
            wait_shared(hub)
            owners = hub.consumers()
            load.wait_more(2000)
            assert hub.consumers() == owners  # and there is peace
            assert 4 <= hand_overs(first) <= 16
            assert second.stop() == 0
            wait_until("the first has all again", lambda: shares(hub) == [4, 4])
            load.wait_more(1000)
        verdict = load.finish(hub.idle)
        assert first.stop() == 0
    assert verdict.ok, verdict.faults
    assert verdict.in_order and verdict.marked_disorder == 0
