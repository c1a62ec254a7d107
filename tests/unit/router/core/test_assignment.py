"""Tests that workers share queues evenly, agree with each other, and need few handovers.

The broker is simulated: each queue has a list of consumers, of which the first is active.
"""

from collections import Counter
from random import Random

import pytest
from hypothesis import given
from hypothesis import strategies as st

from router.core.assignment import (
    NOBODY,
    UNHURRIED,
    Move,
    QueueConsumers,
    Readers,
    consumer_tag,
    move,
    readers,
    worker_of,
)

QUEUES = tuple(f"dispatch.{number:02d}" for number in range(8))
workers_strategy = st.sets(
    st.integers(0, 10_000).map(lambda number: f"w{number}"), min_size=1, max_size=12
)
queues_strategy = st.integers(1, 24).map(
    lambda count: [f"dispatch.{number:02d}" for number in range(count)]
)


# ---- who ranks where -----------------------------------------------------------------------------


@given(queues_strategy, workers_strategy)
def test_queue_assignment_is_balanced_and_gives_every_queue_an_owner_and_a_standby(
    queues: list[str], workers: set[str]
) -> None:
    found = readers(queues, workers, "v")
    assert list(sorted(found)) == queues
    loads = Counter({worker: 0 for worker in workers})
    loads.update(rank.owner for rank in found.values())
    assert set(loads) == workers and max(loads.values()) - min(loads.values()) <= 1
    for rank in found.values():
        assert rank.standby != rank.owner
        assert (rank.standby is None) == (len(workers) == 1)
        assert rank.standby is None or rank.standby in workers


@given(queues_strategy, workers_strategy.filter(lambda workers: len(workers) > 1), st.randoms())
def test_the_standby_worker_gets_the_queue_when_its_owner_is_gone(
    queues: list[str], workers: set[str], chance: Random
) -> None:
    found = readers(queues, workers, "v")
    gone = chance.choice(sorted(workers))
    after = readers(queues, workers - {gone}, "v")
    for queue in queues:
        if found[queue].owner == gone:
            assert after[queue].owner == found[queue].standby


@given(queues_strategy, workers_strategy, st.randoms())
def test_queue_assignment_does_not_depend_on_the_order_of_the_workers(
    queues: list[str], workers: set[str], chance: Random
) -> None:
    shuffled = sorted(workers)
    chance.shuffle(shuffled)
    assert readers(queues, shuffled, "v") == readers(queues, sorted(workers), "v")


@given(st.sets(st.integers(0, 10_000).map(lambda number: f"w{number}"), min_size=9, max_size=30))
def test_removing_a_worker_without_queues_does_not_change_the_assignment(workers: set[str]) -> None:
    """A worker without queues has no subscription, so the other workers never see it."""
    found = readers(QUEUES, workers, "v")
    ranking = {each for rank in found.values() for each in (rank.owner, rank.standby) if each}
    assert readers(QUEUES, ranking, "v") == found


def test_adding_a_worker_moves_few_queues_between_the_existing_workers() -> None:
    """Equal loads cost some further changes of owner: a quarter of the queues at most here, on
    average."""
    further = []
    for run in range(200):
        workers = [f"{run}-{index}" for index in range(4)]
        before, after = readers(QUEUES, workers[:3], "v"), readers(QUEUES, workers, "v")
        changed = [queue for queue in QUEUES if before[queue].owner != after[queue].owner]
        further.append(len(changed) - 2)
    assert min(further) == 0 and sum(further) / len(further) < len(QUEUES) / 4


def test_queue_assignment_differs_between_vhosts() -> None:
    workers = [f"w{index}" for index in range(3)]
    assert readers(QUEUES, workers, "one") != readers(QUEUES, workers, "two")


# ---- tags ----------------------------------------------------------------------------------------


def test_a_consumer_tag_names_its_worker() -> None:
    assert worker_of(consumer_tag("a1b2-0", "hub.dead.inbox")) == "a1b2-0"


@pytest.mark.parametrize(
    "tag", ("", "hubex", "hubex.a", "ctag1.a.b", "amq.ctag-x.y.z", "hubex-x.a.b")
)
def test_a_foreign_consumer_tag_is_not_attributed_to_a_worker(tag: str) -> None:
    assert worker_of(tag) is None


# ---- what is to be done --------------------------------------------------------------------------

RANK = Readers("owner", "second")
CASES = (
    # who, subscribed, those seen, active, what to do
    ("owner", False, "", None, Move.OWN),
    ("owner", False, "second", "second", Move.OWN),
    ("owner", True, "owner second", "second", None),
    ("owner", True, "", None, None),  # not seen yet
    ("second", False, "", None, Move.STAND_IN),  # the owner does not come
    ("second", False, "other", "other", None),  # it would be before the owner in the line
    ("second", False, "owner", "owner", Move.STAND_BY),
    ("second", True, "owner second", "owner", None),
    ("second", True, "owner second", "second", Move.HAND_OVER),
    ("second", True, "second", "second", None),  # nobody to hand over to
    ("second", True, "", None, None),
    ("other", False, "", None, None),
    ("other", True, "other owner second", "other", Move.RELEASE),
    ("other", True, "other owner", "other", Move.RELEASE),
    ("other", True, "other second", "other", None),  # the owner has not come yet
    ("other", True, "other second owner", "second", Move.LEAVE),
    ("other", True, "other third owner", "third", None),  # the stand-by has not come yet
    ("other", True, "other owner second", None, None),  # whom it is delivered to is not known
)


@pytest.mark.parametrize(("who", "subscribed", "seen", "active", "expected"), CASES)
def test_a_worker_subscribes_or_unsubscribes_according_to_its_role_and_the_current_consumers(
    who: str, subscribed: bool, seen: str, active: str | None, expected: Move | None
) -> None:
    assert move(who, RANK, QueueConsumers(frozenset(seen.split()), active), subscribed) == expected


def test_an_unassigned_worker_leaves_a_queue_whose_owner_is_the_active_consumer() -> None:
    assert (
        move(
            "me", Readers("owner", None), QueueConsumers(frozenset(("me", "owner")), "owner"), True
        )
        is Move.LEAVE
    )


# ---- many workers and a broker -------------------------------------------------------------------


class Play:
    """Simulates the broker's consumer lists, and workers that poll them at different times.

    New consumers appear one turn late and removed ones vanish at once, as in the management API.
    """

    def __init__(self, chance: Random) -> None:
        self.chance = chance
        self.lines: dict[str, list[str]] = {queue: [] for queue in QUEUES}
        self.listed: dict[str, list[str]] = {queue: [] for queue in QUEUES}
        self.pending: dict[str, dict[str, Move]] = {}
        self.hand_overs = 0
        """Changes of whom a queue is delivered to; not those that a death makes."""

    def sample(self) -> None:
        self.listed = {queue: list(line) for queue, line in self.lines.items()}

    def join(self, worker: str) -> None:
        self.pending[worker] = {}

    def die(self, worker: str) -> None:
        del self.pending[worker]
        for line in self.lines.values():
            if worker in line:
                line.remove(worker)

    def turn(self) -> None:
        """Let every worker poll once, in any order. The API takes its sample in between."""
        order = sorted(self.pending)
        self.chance.shuffle(order)
        sample_at = self.chance.randrange(len(order) + 1)
        for index, worker in enumerate(order):
            if index == sample_at:
                self.sample()
            self.act(worker)
        if sample_at == len(order):
            self.sample()

    def reading(self) -> dict[str, QueueConsumers]:
        seen = {}
        for queue, line in self.listed.items():
            there = [worker for worker in line if worker in self.lines[queue]]
            seen[queue] = QueueConsumers(
                frozenset(there), there[0] if there and there[0] == line[0] else None
            )
        return seen

    def act(self, me: str) -> None:
        seen = self.reading()
        held = {queue for queue, line in self.lines.items() if me in line}
        wanted = readers(
            QUEUES, frozenset().union(*(each.workers for each in seen.values())) | {me}, "v"
        )
        found = {
            queue: asked
            for queue, each in wanted.items()
            if (asked := move(me, each, seen.get(queue, NOBODY), queue in held)) is not None
        }
        for queue, due in found.items():
            line = self.lines[queue]
            if due in UNHURRIED and self.pending[me].get(queue) is not due:
                continue
            if due in (Move.OWN, Move.STAND_BY, Move.STAND_IN):
                line.append(me)
                continue
            self.hand_overs += line[0] == me and len(line) > 1
            line.remove(me)
            assert line, f"{queue} has nobody"
            if due is Move.HAND_OVER:
                line.append(me)
        self.pending[me] = found

    def owners(self) -> dict[str, str]:
        return {queue: line[0] for queue, line in self.lines.items()}

    def settle(self) -> None:
        """Run turns until stable: usually 3 or 4, and at most 9 in 17 000 random changes."""
        for _ in range(16):
            self.turn()
        wanted = readers(QUEUES, self.pending, "v")
        assert {queue: line[:2] for queue, line in self.lines.items()} == {
            queue: [rank.owner, rank.standby] if rank.standby else [rank.owner]
            for queue, rank in wanted.items()
        }
        assert all(len(line) <= 2 for line in self.lines.values())


@given(
    st.integers(1, 5),
    st.lists(st.booleans(), min_size=1, max_size=4),
    st.randoms(use_true_random=False),
)
@pytest.mark.ci
def test_queue_assignment_converges_with_few_handovers_when_workers_join_or_leave(
    workers: int, changes: list[bool], chance: Random
) -> None:
    play = Play(chance)
    for number in range(workers):
        play.join(f"w{number}-{chance.randrange(1000)}")
        play.settle()
    for number, join in enumerate(changes):
        before, count = play.owners(), play.hand_overs
        if join or len(play.pending) == 1:
            play.join(f"n{number}-{chance.randrange(1000)}")
        else:
            play.die(chance.choice(sorted(play.pending)))
        play.settle()
        after = play.owners()
        changed = sum(before[queue] != after[queue] for queue in QUEUES)
        assert play.hand_overs - count <= 2 * changed
