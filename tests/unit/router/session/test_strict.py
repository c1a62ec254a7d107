"""Tests of strict order: a failed message is retried in place while the client's others wait."""

import pytest
from msgspec import structs

from router import names
from router.amqp.reader import Confirm
from router.core.directory.clients import Client, Ordering
from router.core.publishing.outcomes import Outcome
from router.core.publishing.waiting import AGAIN_SECONDS, HELD_MAX_SECONDS
from router.core.routing.decisions import Rules
from tests.unit.router.core.making import FLAT, SAMU, SAMU2, SDIS, EasyPack, body, rules, when
from tests.unit.router.session.stage import QUEUE, SHARED_QUEUE, Stage, identifiers, message

STRICT = structs.replace(SAMU, ordering=Ordering.STRICT)
FLAT_STRICT = structs.replace(FLAT, ordering=Ordering.STRICT)


def strict_rules(clients: tuple[Client, ...] = (STRICT, SAMU2, SDIS, FLAT_STRICT)) -> Rules:
    return rules(EasyPack(), clients=clients)


@pytest.fixture(params=(QUEUE, SHARED_QUEUE))
def stage(request: pytest.FixtureRequest) -> Stage:
    """The same rules hold in a client's own queue, and in one that several clients share."""
    made = Stage(strict_rules())
    made.pipeline(request.param, prefetch=16)
    return made


def others(stage: Stage, *names_of: str) -> None:
    """Messages of a client in relaxed order, through the same queue."""
    payloads = (body(SAMU2, SDIS, distributionID=f"{SAMU2.id}_{name}") for name in names_of)
    stage.deliver(stage.pipelines[0], *payloads, key=SAMU2.publish_keys[0])


def nack(stage: Stage) -> None:
    stage.confirm(stage.last.number, stored=False)


def wait(stage: Stage, seconds: float) -> None:
    stage.now += seconds
    stage.wall += seconds
    stage.try_held()


def test_in_strict_order_a_message_is_published_only_after_the_previous_one_is_confirmed(
    stage: Stage,
) -> None:
    stage.deliver(stage.pipelines[0], *(message(name) for name in "abc"))
    for number in (1, 2, 3):
        assert identifiers(stage.published) == list("abc"[:number])
        stage.confirm(number)
        assert stage.acked_tags() == list(range(1, number + 1))
    assert stage.shared.sizes.pending_bytes == 0 and stage.held_up == []


def test_strict_order_is_kept_when_a_client_changes_its_routing_key(stage: Stage) -> None:
    stage.deliver(stage.pipelines[0], message("a"))
    nack(stage)
    rekeyed = structs.replace(STRICT, key="fr.health.new")
    stage.replace_rules(strict_rules((rekeyed, SAMU2, SDIS)))
    stage.deliver(stage.pipelines[0], message("b"), key=rekeyed.publish_keys[0])
    assert identifiers(stage.published) == ["a"]
    wait(stage, AGAIN_SECONDS)
    stage.confirm(2)
    assert identifiers(stage.published) == ["a", "a", "b"]


def test_a_strict_order_client_does_not_delay_other_clients(stage: Stage) -> None:
    stage.deliver(stage.pipelines[0], message("a"), message("b"))
    others(stage, "x", "y")
    assert identifiers(stage.published) == ["a", "x", "y"]


def test_in_strict_order_a_nacked_message_is_republished_before_later_ones(stage: Stage) -> None:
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


def test_in_strict_order_the_next_message_is_published_after_a_confirmed_half_open_probe(
    stage: Stage,
) -> None:
    """The confirm comes on another connection, and no other event may wake the queue."""
    stage.breaker.open.add(SDIS.inboxes[0])
    stage.deliver(stage.pipelines[0], message("a"), message("b"))
    stage.end_probe(stage.probes[0], Outcome.CONFIRMED)
    assert identifiers(stage.published) == ["b"]


def test_deliveries_behind_a_held_message_are_acked_individually(stage: Stage) -> None:
    stage.deliver(stage.pipelines[0], message("a"))
    others(stage, "x", "y")
    stage.answered([Confirm(1, 1, False, False)])
    stage.confirm(3, multiple=True)
    assert stage.acked == [(1, 2, False), (1, 3, False)]
    wait(stage, AGAIN_SECONDS)
    others(stage, "z")
    stage.answered([Confirm(1, 5, True, True)])
    assert stage.acked[2:] == [(1, 4, True)]


def test_a_strict_order_message_failing_for_a_minute_is_parked_in_order_with_later_ones(
    stage: Stage,
) -> None:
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
    assert {one.headers["x-hub-reason"] for one in told if one.kind == "park"} == {
        names.REASON_STRICT_ORDER
    }
    assert stage.acked_tags()[-1] == 4 and stage.shared.sizes.pending_bytes == 0


def test_a_broker_alarm_does_not_count_towards_the_hold_time_of_a_strict_order_message(
    stage: Stage,
) -> None:
    stage.deliver(stage.pipelines[0], message("a"))
    nack(stage)
    stage.block()
    wait(stage, HELD_MAX_SECONDS)
    assert len(stage.published) == 1
    stage.block(False)
    wait(stage, 0.0)
    nack(stage)
    assert stage.kinds == ["forward", "forward"]


def test_held_strict_order_messages_may_fill_the_prefetch_of_their_clients_own_queue() -> None:
    stage = Stage(strict_rules())
    stage.deliver(stage.pipeline(prefetch=16), *(message(str(at)) for at in range(16)))
    nack(stage)
    assert stage.kinds == ["forward"] and stage.pipelines[0].inputs.held == 16


def test_held_strict_order_messages_are_parked_above_half_the_prefetch_of_a_shared_queue() -> None:
    stage = Stage(strict_rules())
    stage.pipeline(SHARED_QUEUE, prefetch=16)
    stage.deliver(stage.pipelines[0], *(message(str(at)) for at in range(8)))
    nack(stage)
    assert stage.kinds == ["forward"]
    stage.deliver(stage.pipelines[0], message("one too many"))
    assert stage.kinds == ["forward", "park"]
    stage.confirm_all()
    assert [one.kind for one in stage.published].count("park") == 9
    assert stage.acked_tags()[-1] == 9


def test_in_strict_order_later_messages_wait_until_a_failed_error_report_is_confirmed(
    stage: Stage,
) -> None:
    stage.not_running.add(SAMU.inbox("info"))
    stage.deliver(stage.pipelines[0], message("a", dateTimeExpires=when(-1)), message("b"))
    nack(stage)
    wait(stage, AGAIN_SECONDS)
    assert stage.kinds == ["report", "report"]
    stage.confirm(2)
    assert identifiers(stage.published) == ["a", "a", "b"]


def test_a_strict_order_message_that_expires_while_held_is_refused_as_expired(stage: Stage) -> None:
    stage.deliver(stage.pipelines[0], message("a", dateTimeExpires=when(10)))
    nack(stage)
    wait(stage, 20.0)
    assert stage.kinds == ["forward", "report"] and stage.last.code == 400


def test_a_held_strict_order_message_does_not_block_another_strict_order_client(
    stage: Stage,
) -> None:
    stage.deliver(stage.pipelines[0], message("a"), message("b"))
    flat = (body(FLAT, SDIS, distributionID=f"{FLAT.id}_{name}") for name in ("x", "y"))
    stage.deliver(stage.pipelines[0], *flat, key=FLAT.publish_keys[0])
    stage.confirm(1, stored=False)
    stage.confirm(2)
    assert identifiers(stage.published) == ["a", "x", "y"]


@pytest.mark.parametrize("how", ("stop", "forget"))
def test_a_drain_waits_for_published_messages_but_not_for_those_queued_in_strict_order(
    stage: Stage, how: str
) -> None:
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


def test_a_strict_order_message_nacked_during_a_drain_is_left_unacked_for_redelivery(
    stage: Stage,
) -> None:
    stage.deliver(stage.pipelines[0], message("a"), message("b"))
    stage.leave(stage.pipelines[0])
    nack(stage)
    wait(stage, HELD_MAX_SECONDS)
    assert stage.kinds == ["forward"] and stage.acked == [] and len(stage.pipelines[0].inputs) == 0


def test_a_message_delayed_by_a_broker_alarm_is_not_published_after_its_queue_is_handed_over(
    stage: Stage,
) -> None:
    stage.deliver(stage.pipelines[0], message("a"), message("b"))
    stage.flow.blocked_since = stage.now
    stage.confirm(1)
    assert identifiers(stage.published) == ["a"]
    stage.leave(stage.pipelines[0])
    assert len(stage.pipelines[0].inputs) == 0
    stage.flow.blocked_since = None
    stage.proceed()
    assert identifiers(stage.published) == ["a"]


def test_strict_order_restarts_from_the_redeliveries_after_a_channel_is_reopened(
    stage: Stage,
) -> None:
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


def test_a_handover_acks_confirmed_messages_behind_an_unpublished_strict_order_message(
    stage: Stage,
) -> None:
    """No outstanding confirm could end the wait, so the hand-over would otherwise hang."""
    (pipeline,) = stage.pipelines
    stage.deliver(pipeline, message("a"), message("b"))
    others(stage, "x")
    stage.confirm(2)
    stage.flow.writable = False  # as when a turn is over: b, whose turn it is, waits
    stage.confirm(1)
    assert identifiers(stage.published) == ["a", "x"] and len(pipeline.inputs) == 2
    stage.leave(pipeline)
    assert len(pipeline.inputs) == 0 and stage.acked_tags() == [1, 3]


def test_a_handover_acks_confirmed_messages_behind_a_nacked_strict_order_message(
    stage: Stage,
) -> None:
    (pipeline,) = stage.pipelines
    stage.deliver(pipeline, message("a"))
    others(stage, "x")
    stage.confirm(2)
    stage.leave(pipeline)
    assert len(pipeline.inputs) == 2 and stage.acked_tags() == []
    stage.confirm(1, stored=False)
    assert len(pipeline.inputs) == 0 and stage.acked_tags() == [2]


# ---- another ordering while messages are under way -----------------------------------------------


def relax(stage: Stage) -> None:
    stage.replace_rules(strict_rules((SAMU, SAMU2, SDIS, FLAT_STRICT)))


def story(stage: Stage) -> list[str]:
    """Return what was published for each message, with `+` if the duplicate flag is set."""
    return [
        f"{one.kind} {identifiers([one])[0]}{'+' * one.possible_duplicate}"
        for one in stage.published
    ]


def test_turning_off_strict_order_publishes_waiting_messages_before_new_ones(
    stage: Stage,
) -> None:
    stage.deliver(stage.pipelines[0], *(message(name) for name in "abc"))
    relax(stage)
    stage.deliver(stage.pipelines[0], message("d"))
    assert story(stage) == ["forward a", "forward b", "forward c", "forward d"]
    assert len(stage.pipelines[0].waiting.sequences) == 0 and stage.shared.sizes.pending_bytes == 0
    stage.confirm(1, stored=False)
    assert stage.last.kind == "retry", "from now on what fails leaves its place"
    stage.confirm_all()
    assert stage.acked_tags() == [4] and stage.shared.sizes.unsettled_bytes == 0


def test_turning_off_strict_order_republishes_a_nacked_message_first(stage: Stage) -> None:
    stage.deliver(stage.pipelines[0], *(message(name) for name in "abc"))
    nack(stage)
    relax(stage)
    stage.deliver(stage.pipelines[0], message("d"))
    assert story(stage) == ["forward a", "forward a+", "forward b", "forward c", "forward d"]
    stage.confirm(2, stored=False)
    assert stage.last.kind == "retry"
    stage.confirm_all()
    assert stage.acked_tags() == [4] and stage.pipelines[0].inputs.held == 0


def test_turning_off_strict_order_during_a_broker_alarm_keeps_waiting_messages_in_order(
    stage: Stage,
) -> None:
    stage.deliver(stage.pipelines[0], *(message(name) for name in "abc"))
    nack(stage)
    stage.block()
    relax(stage)
    stage.deliver(stage.pipelines[0], message("d"))
    stage.block(False)
    assert story(stage) == ["forward a", "forward a+", "forward b", "forward c", "forward d"]


def test_turning_off_strict_order_forwards_the_messages_behind_a_parked_one_in_order(
    stage: Stage,
) -> None:
    """The overtaken message is parked, and gets the duplicate flag when it is replayed."""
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


def test_switching_to_strict_order_takes_effect_from_the_next_message(stage: Stage) -> None:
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


def test_strict_order_messages_stay_held_when_parking_fails_and_are_later_delivered_in_order(
    stage: Stage,
) -> None:
    """The inbox recovers before the parking queue does, so all the messages are delivered."""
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


def test_the_backlog_of_another_client_does_not_cause_a_held_message_to_be_parked() -> None:
    stage = Stage(strict_rules(), pending_max_bytes=10 * len(message("a")))
    stage.deliver(stage.pipeline(), message("a"))
    stage.flow.writable = False
    others(stage, *"stuvwxyz")
    nack(stage)
    stage.flow.writable = True
    stage.proceed()
    assert stage.kinds == ["forward"] * 9 and stage.pipelines[0].inputs.held == 1


def test_held_strict_order_messages_are_parked_once_they_exceed_half_the_memory_limit() -> None:
    stage = Stage(strict_rules(), pending_max_bytes=10 * len(message("a")))
    stage.deliver(stage.pipeline(), *map(message, "abcde"))
    nack(stage)
    assert stage.kinds == ["forward"]
    stage.deliver(stage.pipelines[0], message("f"))
    assert stage.kinds == ["forward", "park"]


def test_the_hold_timeout_restarts_for_each_message_of_a_strict_order_client(stage: Stage) -> None:
    stage.deliver(stage.pipelines[0], message("a"), message("b"))
    nack(stage)
    wait(stage, HELD_MAX_SECONDS)
    stage.confirm(stage.last.number)
    nack(stage)
    assert identifiers(stage.published) == ["a", "a", "b"] and stage.pipelines[0].inputs.held == 1


def test_a_strict_order_message_that_every_queue_nacks_is_not_retried_immediately() -> None:
    stage = Stage(strict_rules())
    stage.not_running.add(SAMU.inbox("info"))
    stage.deliver(stage.pipeline(SHARED_QUEUE, prefetch=1), message("a"))
    for _ in range(3):
        nack(stage)
    assert stage.kinds == ["forward", "park", "report"]


def test_a_strict_order_message_nacked_during_a_handover_is_freed_from_memory_without_an_ack(
    stage: Stage,
) -> None:
    stage.deliver(pipeline := stage.pipelines[0], message("a"))
    stage.leave(pipeline)
    nack(stage)
    assert (
        len(pipeline.inputs),
        pipeline.inputs.held,
        stage.shared.sizes.pending_bytes,
        stage.acked,
    ) == (0, 0, 0, [])
