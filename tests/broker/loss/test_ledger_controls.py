"""kill -9 of workers under load: nothing lost, every copy marked, order kept. And the
ledger's controls: the same run, with routers that are wrong, must fail."""

from collections.abc import Callable

import pytest

from bench.journal import RecordKind, records
from bench.ledger import LedgerResult
from bench.load import LoadRun
from tests.support.hub import Hub
from tests.support.loss import kill9, workers_of
from tests.support.scale import Scale

CLIENTS = 8
RATE = 300.0
KILLS = 2
KILLS_MAX = 20


def has_a_copy(load: LoadRun) -> bool:
    arrived = [
        (each.client, each.number)
        for each in records(load.journals[1])
        if each.kind == RecordKind.RECEIVED
    ]
    return len(set(arrived)) < len(arrived)


def run(hub: Hub, sabotage: str, kills: int = KILLS) -> LedgerResult:
    """Kill the workers `kills` times; where copies are judged, go on until a kill has struck before
    an ack."""
    with hub.run(sabotage) as router, hub.load(rate=RATE) as load:
        router.wait_ready()
        load.start()
        load.wait_received(300)
        for done in range(1, KILLS_MAX + 1):
            for pid in workers_of(router):
                kill9(pid)
            load.wait_more(300)
            if done >= kills and (sabotage not in ("", "unmarked") or has_a_copy(load)):
                break
        # What `early_ack` lost never comes, so waiting for it would only use up the time.
        return load.finish(hub.idle, settle_seconds=8.0 if sabotage == "early_ack" else 90.0)


def test_killing_workers_under_load_loses_no_message_and_flags_every_duplicate(
    make_hub: Callable[[int], Hub], scale: Scale
) -> None:
    kills = scale(KILLS, 10)
    verdict = run(make_hub(CLIENTS), "", kills)
    assert verdict.ok, verdict.faults
    assert verdict.confirmed >= kills * 300 and verdict.resent == 0
    assert verdict.marked_duplicates > 0, (
        "no kill struck between a confirm and its ack: the controls prove nothing"
    )


def test_the_loss_check_catches_a_router_that_acks_before_the_confirm(
    make_hub: Callable[[int], Hub],
) -> None:
    assert run(make_hub(CLIENTS), "early_ack").lost > 0


@pytest.mark.long
def test_the_loss_check_catches_a_router_that_omits_the_possible_duplicate_header(
    make_hub: Callable[[int], Hub],
) -> None:
    assert run(make_hub(CLIENTS), "unmarked").unmarked_duplicates > 0


@pytest.mark.long
def test_the_loss_check_catches_a_router_that_reorders_two_messages(
    make_hub: Callable[[int], Hub],
) -> None:
    assert run(make_hub(CLIENTS), "swapped").disorder > 0
