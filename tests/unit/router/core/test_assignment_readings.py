"""Tests how one worker's assignment reacts to successive, stale or failed consumer listings."""

import pytest
from msgspec.structs import replace

from router.core.assignment import (
    AWAY_SECONDS,
    CALM_INTERVAL_SECONDS,
    EAGER_SECONDS,
    RESTLESS_INTERVAL_SECONDS,
    YOUNG_SECONDS,
    Assignment,
    Move,
    QueueConsumers,
    Readers,
    readers,
)

DISPATCH_QUEUES = [f"dispatch.{number:02d}" for number in range(8)]
OTHERS = ["dispatch.unknown", "hub.dead.inbox"]
EVERYTHING = {*DISPATCH_QUEUES, *OTHERS}
PAIR = frozenset(("a-0", "a-1"))


def share(me: str = "a-0", siblings: frozenset[str] = PAIR) -> Assignment:
    made = Assignment(me, siblings, (DISPATCH_QUEUES, OTHERS), "v")
    made.begin(100.0)
    return made


def wanted(*workers: str) -> dict[str, Readers]:
    return readers(DISPATCH_QUEUES, workers, "v") | readers(OTHERS, workers, "v")


def owned_by(worker: str, *workers: str) -> set[str]:
    return {queue for queue, rank in wanted(*workers).items() if rank.owner == worker}


def all_of(worker: str) -> dict[str, QueueConsumers]:
    return {queue: QueueConsumers(frozenset((worker,)), worker) for queue in EVERYTHING}


def test_workers_that_start_together_first_subscribe_only_to_their_own_queues() -> None:
    mine = share().moves({}, set(), 100.0)
    assert mine == dict.fromkeys(owned_by("a-0", *PAIR), Move.OWN)
    assert len(mine.keys() & set(DISPATCH_QUEUES)) == 4 and len(mine.keys() & set(OTHERS)) == 1
    made = share()
    made.moves({}, set(), 100.0)
    assert made.owned() == 5


def test_a_worker_subscribes_to_the_queues_of_a_sibling_worker_that_does_not_start() -> None:
    made, mine = share(), owned_by("a-0", *PAIR)
    made.moves({}, set(), 100.0)
    assert made.moves({}, mine, 101.0) == dict.fromkeys(EVERYTHING - mine, Move.STAND_IN)


def test_a_worker_takes_ownership_of_the_queues_of_a_sibling_absent_after_the_grace_period() -> (
    None
):
    made, mine = share(), owned_by("a-0", *PAIR)
    seen = {queue: QueueConsumers(frozenset(("a-0",)), "a-0") for queue in mine}
    assert not made.moves(seen, mine, 100.0 + YOUNG_SECONDS - 0.1)
    assert made.moves(seen, mine, 100.0 + YOUNG_SECONDS) == dict.fromkeys(
        EVERYTHING - mine, Move.OWN
    )


def test_a_new_worker_subscribes_at_once_and_the_old_one_hands_over_at_the_second_poll() -> None:
    new = share("b-0", frozenset(("b-0",)))
    theirs = owned_by("b-0", "a-0", "b-0")
    first = new.moves(all_of("a-0"), set(), 100.0)
    assert {queue for queue, move in first.items() if move is Move.OWN} == theirs
    assert {queue for queue, move in first.items() if move is Move.STAND_BY} == EVERYTHING - theirs
    old = share("a-0", frozenset(("a-0",)))
    seen = {queue: QueueConsumers(frozenset(("a-0", "b-0")), "a-0") for queue in EVERYTHING}
    assert old.moves(seen, EVERYTHING, 200.0) == {}
    assert old.moves(seen, EVERYTHING, 201.0) == dict.fromkeys(theirs, Move.HAND_OVER)


def test_a_pending_queue_handover_survives_failed_polls_of_the_consumer_list() -> None:
    """With an unhealthy node, every second poll may fail. The queues must still get shared."""
    old = share("a-0", frozenset(("a-0",)))
    seen = {queue: QueueConsumers(frozenset(("a-0", "b-0")), "a-0") for queue in EVERYTHING}
    for at, reading in enumerate((seen, None, None)):
        assert old.moves(reading, EVERYTHING, 200.0 + at) == {}
    assert old.moves(seen, EVERYTHING, 203.0) == dict.fromkeys(
        owned_by("b-0", "a-0", "b-0"), Move.HAND_OVER
    )


def test_a_queue_handover_is_dropped_when_the_next_poll_does_not_confirm_it() -> None:
    old = share("a-0", frozenset(("a-0",)))
    seen = {queue: QueueConsumers(frozenset(("a-0", "b-0")), "a-0") for queue in EVERYTHING}
    for at, reading in enumerate((seen, all_of("a-0"), seen)):
        assert old.moves(reading, EVERYTHING, 200.0 + at) == {}


def test_a_stale_consumer_list_does_not_repeat_a_queue_handover_at_every_poll() -> None:
    """Each handover pauses the queue briefly, and a busy broker's list may be 5 s old."""
    old = share("a-0", frozenset(("a-0",)))
    seen = {queue: QueueConsumers(frozenset(("a-0", "b-0")), "a-0") for queue in EVERYTHING}
    theirs = dict.fromkeys(owned_by("b-0", "a-0", "b-0"), Move.HAND_OVER)
    found = []
    for second in range(13):
        found.append(old.moves(seen, EVERYTHING, 200.0 + second))
        for queue in found[-1]:
            old.handed_over(queue, 200.0 + second)
    assert found == [{}, theirs, *[{}] * 9, theirs, {}]


def test_a_queue_that_falls_back_to_the_old_worker_is_handed_over_again() -> None:
    old = share("a-0", frozenset(("a-0",)))
    both, queue = frozenset(("a-0", "b-0")), min(owned_by("b-0", "a-0", "b-0"))
    mine, theirs = {queue: QueueConsumers(both, "a-0")}, {queue: QueueConsumers(both, "b-0")}
    old.moves(mine, EVERYTHING, 200.0)
    assert old.moves(mine, EVERYTHING, 201.0)[queue] is Move.HAND_OVER
    old.handed_over(queue, 201.0)
    assert queue not in old.moves(theirs, EVERYTHING, 202.0)
    assert queue not in old.moves(mine, EVERYTHING, 203.0)
    assert old.moves(mine, EVERYTHING, 204.0)[queue] is Move.HAND_OVER


def test_a_worker_subscribes_to_all_queues_when_the_consumer_list_stays_unavailable() -> None:
    made = share("a-0", frozenset(("a-0",)))
    held = EVERYTHING - {"dispatch.03"}
    there = all_of("a-0") | {"dispatch.03": QueueConsumers(frozenset(("b-0", "c-0")), "b-0")}
    made.moves(there, held, 200.0)
    made.moves(None, held, 201.0)
    kept = made.moves(None, held, 200.0 + AWAY_SECONDS - 0.1)
    assert kept == {} or set(kept) == {"dispatch.03"} and kept["dispatch.03"] is Move.OWN
    assert made.moves(None, held, 200.0 + AWAY_SECONDS) == {"dispatch.03": Move.STAND_IN}
    assert made.moves(None, EVERYTHING, 200.0 + AWAY_SECONDS + 1) == {}


def test_a_worker_without_a_consumer_list_starts_with_its_own_queues_and_later_takes_all() -> None:
    """Without a monitoring user, a worker cannot list consumers, so it takes all after 10 s."""
    made, mine = share(), owned_by("a-0", *PAIR)
    assert made.moves(None, set(), 100.0) == dict.fromkeys(mine, Move.OWN)
    assert made.moves(None, EVERYTHING, 101.0) == {}
    assert set(made.moves(None, mine, 100.0 + AWAY_SECONDS)) == EVERYTHING - mine


def test_a_new_broker_session_discards_pending_queue_handovers() -> None:
    made = share("a-0", frozenset(("a-0",)))
    seen = {queue: QueueConsumers(frozenset(("a-0", "b-0")), "a-0") for queue in EVERYTHING}
    made.moves(seen, EVERYTHING, 200.0)
    made.begin(201.0)
    assert made.moves(seen, EVERYTHING, 201.0) == {}
    assert set(made.moves(None, set(), 202.0).values()) <= {Move.OWN, Move.STAND_IN}


def test_no_queue_is_left_to_dead_workers_that_the_broker_still_lists() -> None:
    """Otherwise a queue goes unread while the broker lists its dead owner and stand-by."""
    ghosts = {"hub.dead.shard": QueueConsumers(frozenset(("z-0", "z-1")), "z-0")}
    held: dict[str, set[str]] = {worker: set() for worker in PAIR}
    shares = {worker: share(worker) for worker in PAIR}
    for second in range(15):
        seen = {
            queue: QueueConsumers(there, min(there))
            for queue in EVERYTHING
            if (there := frozenset(worker for worker, queues in held.items() if queue in queues))
        }
        for worker, made in shares.items():
            found = made.moves(seen | ghosts, held[worker], 100.0 + second)
            held[worker] |= {
                queue
                for queue, move in found.items()
                if move in (Move.OWN, Move.STAND_BY, Move.STAND_IN)
            }
            held[worker] -= {
                queue for queue, move in found.items() if move in (Move.RELEASE, Move.LEAVE)
            }
        if second == 5:
            assert EVERYTHING - held["a-0"] - held["a-1"], "there is a queue of theirs alone"
    assert held["a-0"] | held["a-1"] == EVERYTHING


def test_queue_assignment_is_complete_once_a_worker_is_the_active_consumer_of_all_its_queues() -> (
    None
):
    """Until then a handover may be due, which would cause messages to be redelivered."""
    new, theirs = share("b-0", frozenset(("b-0",))), owned_by("b-0", "a-0", "b-0")
    new.moves(all_of("a-0"), set(), 100.0)
    assert not new.settled
    both = frozenset(("a-0", "b-0"))
    for active, settled in (("a-0", False), ("b-0", True)):
        seen = {
            queue: QueueConsumers(both, active if queue in theirs else "a-0")
            for queue in EVERYTHING
        }
        new.moves(seen, EVERYTHING, 101.0)
        assert new.settled is settled


def test_queue_assignment_is_not_complete_while_a_handover_or_takeover_is_pending() -> None:
    old = share("a-0", frozenset(("a-0",)))
    old.moves(
        {queue: QueueConsumers(frozenset(("a-0", "b-0")), "a-0") for queue in EVERYTHING},
        EVERYTHING,
        101.0,
    )
    assert not old.settled
    made, mine = share(), owned_by("a-0", *PAIR)
    made.moves({queue: QueueConsumers(frozenset(("a-0",)), "a-0") for queue in mine}, mine, 101.0)
    assert not made.settled


def test_queue_assignment_is_complete_at_once_for_a_single_worker_or_without_a_consumer_list() -> (
    None
):
    for siblings, seen in ((frozenset(("a-0",)), {}), (PAIR, None)):
        made = share("a-0", siblings)
        made.moves(seen, set(), 100.0)
        assert made.settled


def test_workers_of_a_large_hub_list_consumers_less_often_unless_a_client_was_added() -> None:
    queues = [f"dispatch.client{number}" for number in range(1000)]
    assignment = Assignment("a-0", {f"a-{index}" for index in range(8)}, (queues,), "v")
    assignment.moves({}, set(), 1.0)
    assert not assignment.needs_listing(8.0)
    assert assignment.needs_listing(9.0)

    assignment.regroup(([*queues, "dispatch.new"],), 2.0)
    assert assignment.needs_listing(2.0)


def as_assigned() -> dict[str, QueueConsumers]:
    return {queue: QueueConsumers(PAIR, each.owner) for queue, each in wanted(*PAIR).items()}


@pytest.mark.parametrize(
    ("changed", "seconds"),
    [
        pytest.param({}, 2 * CALM_INTERVAL_SECONDS, id="as assigned"),
        pytest.param({"active": None}, RESTLESS_INTERVAL_SECONDS, id="no active consumer"),
        pytest.param({"workers": frozenset(["a-0"])}, RESTLESS_INTERVAL_SECONDS, id="no stand-by"),
    ],
)
def test_consumers_are_listed_seldom_only_while_every_queue_has_its_owner_and_stand_by(
    changed: dict, seconds: float
) -> None:
    made, seen, queue = share(), as_assigned(), min(owned_by("a-0", *PAIR))
    seen[queue] = replace(seen[queue], **changed)
    made.moves(seen, EVERYTHING, 200.0)
    assert [made.needs_listing(200.0 + seconds + more) for more in (-1, 0)] == [False, True]
    assert {each for each in EVERYTHING if made.owns(each)} == owned_by("a-0", *PAIR)


def test_consumers_are_listed_each_second_after_a_change_or_a_failed_listing() -> None:
    made = share()
    made.moves(as_assigned(), EVERYTHING, 200.0)
    made.note_change(200.0)
    assert [made.needs_listing(200.0 + EAGER_SECONDS + more) for more in (-1, 0)] == [True, False]
    made.moves(None, EVERYTHING, 250.0)
    assert made.needs_listing(251.0)


def test_assignment_is_complete_although_the_unknown_key_queue_lists_no_active_consumer() -> None:
    made = share(wanted(*PAIR)["dispatch.unknown"].owner)
    made.moves(as_assigned() | {"dispatch.unknown": QueueConsumers(PAIR)}, EVERYTHING, 200.0)
    assert made.settled and made.is_calm
