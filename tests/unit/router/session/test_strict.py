"""Clients in strict order: what fails is tried again in its place, followers wait, others pass."""

import pytest
from msgspec import structs

from router import names
from router.amqp.reader import Confirm
from router.core.clients import Client, Ordering
from router.core.decisions import Rules
from router.core.outcomes import Outcome
from router.core.waiting import AGAIN_SECONDS, HELD_MAX_SECONDS
from tests.unit.router.core.making import FLAT, SAMU, SAMU2, SDIS, EasyPack, body, rules, when
from tests.unit.router.session.stage import Stage, identifiers, message

STRICT = structs.replace(SAMU, ordering=Ordering.STRICT)
FLAT_STRICT = structs.replace(FLAT, ordering=Ordering.STRICT)


def strict_rules(clients: tuple[Client, ...] = (STRICT, SAMU2, SDIS, FLAT_STRICT)) -> Rules:
    """All of them have one shard."""
    return rules(EasyPack(), clients=clients, shards=1)


@pytest.fixture
def stage() -> Stage:
    made = Stage(strict_rules())
    made.pipeline(0, prefetch=16)
    return made


def others(stage: Stage, *names_of: str) -> None:
    """Messages of a client in relaxed order, through the same shard."""
    payloads = (body(SAMU2, SDIS, distributionID=f"{SAMU2.id}_{name}") for name in names_of)
    stage.deliver(stage.pipelines[0], *payloads, key=SAMU2.publish_keys[0])


def nack(stage: Stage) -> None:
    stage.confirm(stage.last.number, stored=False)


def wait(stage: Stage, seconds: float) -> None:
    stage.now += seconds
    stage.wall += seconds
    stage.try_held()


def test_a_message_goes_out_when_the_one_before_it_is_settled(stage: Stage) -> None:
    stage.deliver(stage.pipelines[0], *(message(name) for name in "abc"))
    for number in (1, 2, 3):
        assert identifiers(stage.published) == list("abc"[:number])
        stage.confirm(number)
        assert stage.acked_tags() == list(range(1, number + 1))
    assert stage.shared.sizes.pending_bytes == 0 and stage.held_up == []


def test_a_message_with_a_new_key_waits_behind_one_with_the_former_key(stage: Stage) -> None:
    stage.deliver(stage.pipelines[0], message("a"))
    nack(stage)
    rekeyed = structs.replace(STRICT, key="fr.health.new")
    stage.replace_rules(strict_rules((rekeyed, SAMU2, SDIS)))
    stage.deliver(stage.pipelines[0], message("b"), key=rekeyed.publish_keys[0])
    assert identifiers(stage.published) == ["a"]
    wait(stage, AGAIN_SECONDS)
    stage.confirm(2)
    assert identifiers(stage.published) == ["a", "a", "b"]


def test_other_clients_do_not_wait_for_it(stage: Stage) -> None:
    stage.deliver(stage.pipelines[0], message("a"), message("b"))
    others(stage, "x", "y")
    assert identifiers(stage.published) == ["a", "x", "y"]


def test_what_fails_is_tried_again_in_front_of_its_followers(stage: Stage) -> None:
    stage.deliver(stage.pipelines[0], message("a"), message("b"))
    nack(stage)
    assert stage.kinds == ["forward"] and len(stage.held_up) == 1
    wait(stage, AGAIN_SECONDS / 2)
    assert identifiers(stage.published) == ["a"]
    wait(stage, AGAIN_SECONDS / 2)
    assert identifiers(stage.published) == ["a", "a"] and stage.last.possible_duplicate
    stage.confirm(2)
    assert identifiers(stage.published) == ["a", "a", "b"] and not stage.last.possible_duplicate
    stage.confirm(3)
    assert stage.acked_tags() == [1, 2]
    assert [delivery.tag for delivery in stage.received_from] == [1, 2]


def test_after_a_half_open_probe_the_followers_go_out(stage: Stage) -> None:
    """Its confirm comes by another connection: nothing else may happen in the queue for a long time."""
    stage.breaker.open.add(SDIS.inboxes[0])
    stage.deliver(stage.pipelines[0], message("a"), message("b"))
    stage.end_probe(stage.probes[0], Outcome.CONFIRMED)
    assert identifiers(stage.published) == ["b"]


def test_past_what_is_held_others_are_acknowledged_one_by_one(stage: Stage) -> None:
    stage.deliver(stage.pipelines[0], message("a"))
    others(stage, "x", "y")
    stage.answered([Confirm(1, 1, False, False)])
    stage.confirm(3, multiple=True)
    assert stage.acked == [(1, 2, False), (1, 3, False)]
    wait(stage, AGAIN_SECONDS)
    others(stage, "z")
    stage.answered([Confirm(1, 5, True, True)])
    assert stage.acked[2:] == [(1, 4, True)]


def test_after_a_minute_it_is_parked_with_its_followers_in_order(stage: Stage) -> None:
    stage.deliver(stage.pipelines[0], message("a"), message("b"))
    for _ in range(int(HELD_MAX_SECONDS / AGAIN_SECONDS)):
        assert stage.last.kind == "forward"
        nack(stage)
        wait(stage, AGAIN_SECONDS)
    stage.deliver(stage.pipelines[0], message("c"))
    nack(stage)
    seen = len(stage.published)
    stage.deliver(stage.pipelines[0], message("d"))
    stage.confirm_all()
    told = stage.published[seen - 1 :]
    assert [one.kind for one in told] == ["park", "report"] * 3 + ["forward"]
    assert identifiers(told) == ["a", "a", "b", "b", "c", "c", "d"]
    assert {one.headers["x-hub-reason"] for one in told if one.kind == "park"} == {names.REASON_STRICT_ORDER}
    assert stage.acked_tags()[-1] == 4 and stage.shared.sizes.pending_bytes == 0


def test_time_that_the_broker_blocks_does_not_count(stage: Stage) -> None:
    stage.deliver(stage.pipelines[0], message("a"))
    nack(stage)
    stage.block()
    wait(stage, HELD_MAX_SECONDS)
    assert len(stage.published) == 1
    stage.block(False)
    wait(stage, 0.0)
    nack(stage)
    assert stage.kinds == ["forward", "forward"]


def test_those_held_leave_half_of_the_prefetch_to_the_others(stage: Stage) -> None:
    stage.deliver(stage.pipelines[0], *(message(str(at)) for at in range(8)))
    nack(stage)
    assert stage.kinds == ["forward"]
    stage.deliver(stage.pipelines[0], message("one too many"))
    assert stage.kinds == ["forward", "park"]
    stage.confirm_all()
    assert [one.kind for one in stage.published].count("park") == 9
    assert stage.acked_tags()[-1] == 9


def test_a_refusal_whose_report_the_broker_fails_holds_too(stage: Stage) -> None:
    stage.not_running.add(SAMU.inbox("info"))
    stage.deliver(stage.pipelines[0], message("a", dateTimeExpires=when(-1)), message("b"))
    nack(stage)
    wait(stage, AGAIN_SECONDS)
    assert stage.kinds == ["report", "report"]
    stage.confirm(2)
    assert identifiers(stage.published) == ["a", "a", "b"]


def test_it_is_decided_anew_and_may_have_expired_meanwhile(stage: Stage) -> None:
    stage.deliver(stage.pipelines[0], message("a", dateTimeExpires=when(10)))
    nack(stage)
    wait(stage, 20.0)
    assert stage.kinds == ["forward", "report"] and stage.last.code == 400


def test_each_client_has_a_line_of_its_own(stage: Stage) -> None:
    stage.deliver(stage.pipelines[0], message("a"), message("b"))
    flat = (body(FLAT, SDIS, distributionID=f"{FLAT.id}_{name}") for name in ("x", "y"))
    stage.deliver(stage.pipelines[0], *flat, key=FLAT.publish_keys[0])
    stage.confirm(1, stored=False)
    stage.confirm(2)
    assert identifiers(stage.published) == ["a", "x", "y"]


@pytest.mark.parametrize("how", ("stop", "forget"))
def test_a_drain_waits_for_what_is_published_and_not_for_those_in_line(stage: Stage, how: str) -> None:
    stage.deliver(stage.pipelines[0], *(message(name) for name in "abc"))
    others(stage, "x")
    if how == "stop":
        stage.stop()
    else:
        stage.leave(stage.pipelines[0])
    assert len(stage.pipelines[0].inputs) == 2
    stage.confirm(2, multiple=True)
    assert len(stage.pipelines[0].inputs) == 0
    assert stage.acked == [(1, 1, False), (1, 4, False)]
    wait(stage, AGAIN_SECONDS)
    assert identifiers(stage.published) == ["a", "x"] and stage.shared.sizes.pending_bytes == 0


def test_a_head_that_fails_while_draining_is_left_to_the_broker(stage: Stage) -> None:
    stage.deliver(stage.pipelines[0], message("a"), message("b"))
    stage.leave(stage.pipelines[0])
    nack(stage)
    wait(stage, HELD_MAX_SECONDS)
    assert stage.kinds == ["forward"] and stage.acked == [] and len(stage.pipelines[0].inputs) == 0


def test_a_turn_that_came_while_blocked_is_left_to_the_broker_too(stage: Stage) -> None:
    stage.deliver(stage.pipelines[0], message("a"), message("b"))
    stage.flow.blocked_since = stage.now
    stage.confirm(1)
    assert identifiers(stage.published) == ["a"]
    stage.leave(stage.pipelines[0])
    assert len(stage.pipelines[0].inputs) == 0
    stage.flow.blocked_since = None
    stage.proceed()
    assert identifiers(stage.published) == ["a"]


def test_a_fresh_channel_begins_with_fresh_lines(stage: Stage) -> None:
    pipeline = stage.pipelines[0]
    stage.deliver(pipeline, message("a"), message("b"))
    nack(stage)
    stage.abandon(pipeline)
    stage.reopen(pipeline)
    stage.deliver(pipeline, message("a"), message("b"), redelivered=True)
    assert identifiers(stage.published) == ["a", "a"]
    stage.confirm(1, pipeline=pipeline)
    assert identifiers(stage.published) == ["a", "a", "b"]
    assert stage.shared.sizes.pending_bytes == 0


def test_a_pair_that_hands_over_owes_nothing_for_what_was_settled_behind_a_head_that_is_not_decided_on(
    stage: Stage,
) -> None:
    """Nothing is under way that could end the wait for it: hand-over and shard stood still for good."""
    (pipeline,) = stage.pipelines
    stage.deliver(pipeline, message("a"), message("b"))
    others(stage, "x")
    stage.confirm(2)
    stage.flow.writable = False  # as when a turn is over: b, whose turn it is, waits
    stage.confirm(1)
    assert identifiers(stage.published) == ["a", "x"] and len(pipeline.inputs) == 2
    stage.leave(pipeline)
    assert len(pipeline.inputs) == 0 and stage.acked_tags() == [1, 3]


def test_nor_for_what_was_settled_behind_a_head_that_fails_meanwhile(stage: Stage) -> None:
    (pipeline,) = stage.pipelines
    stage.deliver(pipeline, message("a"))
    others(stage, "x")
    stage.confirm(2)
    stage.leave(pipeline)
    assert len(pipeline.inputs) == 2 and stage.acked_tags() == []
    stage.confirm(1, stored=False)
    assert len(pipeline.inputs) == 0 and stage.acked_tags() == [2]


# ---- another ordering while messages are under way -------------------------------------------------


def relax(stage: Stage) -> None:
    stage.replace_rules(strict_rules((SAMU, SAMU2, SDIS, FLAT_STRICT)))


def story(stage: Stage) -> list[str]:
    """What was published for each, `+` where it is marked."""
    return [f"{one.kind} {identifiers([one])[0]}{'+' * one.possible_duplicate}" for one in stage.published]


def test_who_waits_in_line_goes_first_when_its_client_comes_into_relaxed_order(stage: Stage) -> None:
    stage.deliver(stage.pipelines[0], *(message(name) for name in "abc"))
    relax(stage)
    stage.deliver(stage.pipelines[0], message("d"))
    assert story(stage) == ["forward a", "forward b", "forward c", "forward d"]
    assert len(stage.pipelines[0].waiting.sequences) == 0 and stage.shared.sizes.pending_bytes == 0
    stage.confirm(1, stored=False)
    assert stage.last.kind == "retry", "from now on what fails leaves its place"
    stage.confirm_all()
    assert stage.acked_tags() == [4] and stage.shared.sizes.unsettled_bytes == 0


def test_so_it_does_behind_a_head_that_fails(stage: Stage) -> None:
    stage.deliver(stage.pipelines[0], *(message(name) for name in "abc"))
    nack(stage)
    relax(stage)
    stage.deliver(stage.pipelines[0], message("d"))
    assert story(stage) == ["forward a", "forward a+", "forward b", "forward c", "forward d"]
    stage.confirm(2, stored=False)
    assert stage.last.kind == "retry"
    stage.confirm_all()
    assert stage.acked_tags() == [4] and stage.pipelines[0].inputs.held == 0


def test_so_it_does_while_nothing_may_be_decided(stage: Stage) -> None:
    stage.deliver(stage.pipelines[0], *(message(name) for name in "abc"))
    nack(stage)
    stage.block()
    relax(stage)
    stage.deliver(stage.pipelines[0], message("d"))
    stage.block(False)
    assert story(stage) == ["forward a", "forward a+", "forward b", "forward c", "forward d"]


def test_so_it_does_behind_one_that_was_given_up(stage: Stage) -> None:
    """The one that is overtaken is parked, and marked when it is replayed."""
    stage.deliver(stage.pipelines[0], *(message(name) for name in "abc"))
    for _ in range(int(HELD_MAX_SECONDS / AGAIN_SECONDS)):
        nack(stage)
        wait(stage, AGAIN_SECONDS)
    nack(stage)
    assert stage.last.kind == "park"
    seen = len(stage.published)
    relax(stage)
    stage.deliver(stage.pipelines[0], message("d"))
    assert story(stage)[seen:] == ["forward b", "forward c", "forward d"]
    stage.confirm_all()
    assert stage.acked_tags() == [4] and stage.last.kind == "report"
    assert stage.shared.sizes.pending_bytes == stage.shared.sizes.unsettled_bytes == 0


def test_a_client_that_comes_into_strict_order_has_it_from_its_next_message_on(stage: Stage) -> None:
    (pipeline,) = stage.pipelines
    relax(stage)
    stage.deliver(pipeline, message("a"), message("b"))
    stage.replace_rules(strict_rules())
    stage.deliver(pipeline, message("c"), message("d"))
    assert story(stage) == ["forward a", "forward b", "forward c"]
    stage.confirm(1, stored=False)
    assert stage.last.kind == "retry"
    back = stage.last
    stage.confirm_all()
    stage.consumed([stage.from_hub(pipeline, back.body, headers=back.headers)])
    assert story(stage)[-2:] == ["forward d", "forward a+"], "what was overtaken is marked"


def test_nobody_is_parked_behind_a_head_that_could_not_be(stage: Stage) -> None:
    """Nothing took it, and its recipient takes it again before parking has room: they are delivered, all of them."""
    stage.not_running.add(SAMU.inbox("info"))
    stage.deliver(stage.pipelines[0], *(message(name) for name in "abc"))
    for _ in range(int(HELD_MAX_SECONDS / AGAIN_SECONDS)):
        nack(stage)
        wait(stage, AGAIN_SECONDS)
    nack(stage)
    for kind in ("park", "report"):
        assert stage.last.kind == kind
        nack(stage)
    assert stage.pipelines[0].inputs.held == 3
    seen = len(stage.published)
    wait(stage, AGAIN_SECONDS)
    stage.confirm_all()
    assert story(stage)[seen:] == ["forward a+", "forward b", "forward c"]
    assert stage.acked_tags() == [1, 2, 3]


def test_the_backlog_of_another_client_parks_no_held_message() -> None:
    stage = Stage(strict_rules(), pending_max_bytes=10 * len(message("a")))
    stage.deliver(stage.pipeline(0), message("a"))
    stage.flow.writable = False
    others(stage, *"stuvwxyz")
    nack(stage)
    stage.flow.writable = True
    stage.proceed()
    assert stage.kinds == ["forward"] * 9 and stage.pipelines[0].inputs.held == 1


def test_held_messages_leave_half_of_the_memory_to_the_others() -> None:
    stage = Stage(strict_rules(), pending_max_bytes=10 * len(message("a")))
    stage.deliver(stage.pipeline(0), *map(message, "abcde"))
    nack(stage)
    assert stage.kinds == ["forward"]
    stage.deliver(stage.pipelines[0], message("f"))
    assert stage.kinds == ["forward", "park"]


def test_a_follower_has_a_minute_of_its_own(stage: Stage) -> None:
    stage.deliver(stage.pipelines[0], message("a"), message("b"))
    nack(stage)
    wait(stage, HELD_MAX_SECONDS)
    stage.confirm(stage.last.number)
    nack(stage)
    assert identifiers(stage.published) == ["a", "a", "b"] and stage.pipelines[0].inputs.held == 1


def test_a_message_that_nothing_takes_is_tried_again_only_after_a_pause() -> None:
    stage = Stage(strict_rules())
    stage.not_running.add(SAMU.inbox("info"))
    stage.deliver(stage.pipeline(0, prefetch=1), message("a"))
    for _ in range(3):
        nack(stage)
    assert stage.kinds == ["forward", "park", "report"]


def test_a_message_that_fails_during_a_hand_over_is_left_to_the_broker(stage: Stage) -> None:
    stage.deliver(pipeline := stage.pipelines[0], message("a"))
    stage.leave(pipeline)
    nack(stage)
    assert (len(pipeline.inputs), pipeline.inputs.held, stage.shared.sizes.pending_bytes, stage.acked) == (0, 0, 0, [])
