"""The schedule: the same for a seed, each kind once a round, and victims chosen by it alone."""

from itertools import islice

import pytest

from bench.chaos.faults import KINDS, Act, Fault, Victim, kinds_of, schedule, victims_among


def test_a_seed_gives_the_same_faults_and_another_gives_others() -> None:
    first, again, other = (list(islice(schedule(seed, KINDS), 40)) for seed in (1, 1, 2))
    assert first == again != other


def test_each_kind_strikes_once_a_round() -> None:
    found = list(islice(schedule(7, KINDS), 3 * len(KINDS)))
    rounds = [[fault.kind for fault in found[start : start + len(KINDS)]] for start in range(0, len(found), len(KINDS))]
    assert all(sorted(kinds, key=KINDS.index) == list(KINDS) for kinds in rounds)
    assert rounds[0] != rounds[1], "the order is shuffled each time"


def test_everybody_who_can_be_killed_can_be_frozen() -> None:
    killed, frozen = ({kind.victim for kind in KINDS if kind.act is act} for act in (Act.KILL, Act.FREEZE))
    assert killed == frozen == set(Victim) - {Victim.NODES, Victim.NODE_LINK, Victim.LINK}


def test_frozen_nodes_and_cuts_between_nodes_outlast_their_limits_unless_there_is_one_node() -> None:
    assert {kind.name: kind.gap_limit_seconds for kind in kinds_of(victims_among(3)) if kind.outlasts_limit} == {
        "SIGSTOP broker leader": 30,
        "SIGSTOP broker follower": 30,
        "partition one node from the others": 30,
        "partition one node from one other": 45,
    }
    assert not any(kind.outlasts_limit for kind in kinds_of(victims_among(1)))


def test_a_ground_has_the_kinds_of_its_victims_as_long_as_is_asked() -> None:
    kinds = kinds_of({Victim.WORKER, Victim.LINK}, freeze_seconds=3.0, cut_seconds=4.0)
    assert [(kind.name, kind.seconds) for kind in kinds] == [
        ("kill -9 worker", 0.0),
        ("SIGSTOP worker", 3.0),
        ("partition router from broker", 4.0),
    ]
    with pytest.raises(ValueError, match="no kind of fault"):
        next(schedule(1, kinds_of(())))


def test_chance_chooses_every_victim_and_none_that_is_not_there() -> None:
    chosen = [Fault(KINDS[0], chance / 100).choose(3) for chance in range(101)]
    assert set(chosen) == {0, 1, 2}
    assert Fault(KINDS[0], 1.0).choose(1) == 0
