"""kill -9 of workers under load: nothing lost, every copy marked, order kept. And the
ledger's controls: the same run, with routers that are wrong, must fail."""

from collections.abc import Callable

import pytest

from bench.ledger import Verdict
from tests.support.hub import Hub
from tests.support.loss import kill9, workers_of
from tests.support.scale import Scale

CLIENTS = 8
RATE = 1000.0
KILLS = 2


def run(hub: Hub, sabotage: str, kills: int = KILLS) -> Verdict:
    with hub.run(sabotage) as router, hub.load(rate=RATE) as load:
        router.wait_ready()
        load.start()
        load.wait_received(500)
        for _ in range(kills):
            for pid in workers_of(router):
                kill9(pid)
            load.wait_more(1000)
        # What `early_ack` lost never comes, so waiting for it would only use up the time.
        return load.finish(hub.idle, settle_seconds=8.0 if sabotage == "early_ack" else 90.0)


def test_the_honest_router_passes(make_hub: Callable[[int], Hub], scale: Scale) -> None:
    kills = scale(3, 10)
    verdict = run(make_hub(CLIENTS), "", kills)
    assert verdict.ok, verdict.faults
    assert verdict.confirmed >= kills * 1000 and verdict.resent == 0
    assert verdict.marked_duplicates > 0, "no kill struck between a confirm and its ack: the controls prove nothing"


def test_a_router_that_acknowledges_before_the_confirm_loses(make_hub: Callable[[int], Hub]) -> None:
    assert run(make_hub(CLIENTS), "early_ack").lost > 0


@pytest.mark.covers("bench/ledger.py", "bench/load.py", "tests/support/sabotage")
def test_a_router_that_omits_the_mark_is_caught(make_hub: Callable[[int], Hub]) -> None:
    assert run(make_hub(CLIENTS), "unmarked").unmarked_duplicates > 0


@pytest.mark.covers("bench/ledger.py", "bench/load.py", "tests/support/sabotage")
def test_a_router_that_swaps_two_messages_is_caught(make_hub: Callable[[int], Hub]) -> None:
    assert run(make_hub(CLIENTS), "swapped").disorder > 0
