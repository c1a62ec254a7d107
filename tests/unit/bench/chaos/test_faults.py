"""Tests the schedule of faults, which depends only on the seed."""

from itertools import islice

import pytest

from bench.chaos.faults import (
    KINDS,
    FaultAction,
    FaultTarget,
    ScheduledFault,
    kinds_of,
    schedule,
    victims_among,
)


def test_the_chaos_fault_schedule_is_determined_by_its_seed() -> None:
    first, again, other = (list(islice(schedule(seed, KINDS), 40)) for seed in (1, 1, 2))
    assert first == again != other


def test_the_chaos_schedule_injects_each_kind_of_fault_once_per_round() -> None:
    found = list(islice(schedule(7, KINDS), 3 * len(KINDS)))
    rounds = [
        [fault.kind for fault in found[start : start + len(KINDS)]]
        for start in range(0, len(found), len(KINDS))
    ]
    assert all(sorted(kinds, key=KINDS.index) == list(KINDS) for kinds in rounds)
    assert rounds[0] != rounds[1], "the order is shuffled each time"


def test_every_chaos_target_that_can_be_killed_can_also_be_frozen() -> None:
    killed, frozen = (
        {kind.victim for kind in KINDS if kind.act is act}
        for act in (FaultAction.KILL, FaultAction.FREEZE)
    )
    assert (
        killed
        == frozen
        == set(FaultTarget)
        - {FaultTarget.NODES, FaultTarget.NODE_LINK, FaultTarget.LINK, FaultTarget.EVERYTHING}
    )


def test_chaos_node_freezes_and_partitions_last_longer_than_the_allowed_delivery_gap() -> None:
    assert {
        kind.name: kind.gap_limit_seconds
        for kind in kinds_of(victims_among(3))
        if kind.outlasts_limit
    } == {
        "SIGSTOP broker leader": 30,
        "SIGSTOP broker follower": 30,
        "partition one node from the others": 30,
        "partition one node from one other": 45,
    }
    assert not any(kind.outlasts_limit for kind in kinds_of(victims_among(1)))


def test_chaos_faults_follow_the_chosen_targets_and_durations() -> None:
    kinds = kinds_of({FaultTarget.WORKER, FaultTarget.LINK}, freeze_seconds=3.0, cut_seconds=4.0)
    assert [(kind.name, kind.seconds) for kind in kinds] == [
        ("kill -9 worker", 0.0),
        ("SIGSTOP worker", 3.0),
        ("partition router from broker", 4.0),
    ]
    with pytest.raises(ValueError, match="no kind of fault"):
        next(schedule(1, kinds_of(())))


def test_random_chaos_target_selection_covers_all_targets_and_stays_in_range() -> None:
    chosen = [ScheduledFault(KINDS[0], chance / 100).choose(3) for chance in range(101)]
    assert set(chosen) == {0, 1, 2}
    assert ScheduledFault(KINDS[0], 1.0).choose(1) == 0
