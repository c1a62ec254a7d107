"""Pipelines whose channels are gone: nothing more is written, settled or remembered."""

import pytest
from msgspec.structs import replace

from router.amqp.reader import Blocked, Closed, Confirm
from router.core.publishing.duplicates import DuplicateWindow
from router.core.publishing.outcomes import Outcome
from tests.unit.router.core.making import NOW, SAMU, SAMU2, SDIS, body, when
from tests.unit.router.session.stage import Stage, identifiers, message

# ---- pipelines that go ---------------------------------------------------------------------------


def test_confirms_on_an_abandoned_channel_acknowledge_nothing(stage: Stage) -> None:
    pipeline = stage.pipelines[0]
    stage.deliver(pipeline, message("a"), message("b"))
    stage.abandon(pipeline)
    assert stage.shared.sizes.unsettled_bytes == 0
    stage.answered([Confirm(1, 2, True, True)])
    stage.answered([stage.return_of(stage.published[0])])
    assert stage.acked == [] and stage.failures == [] and stage.settlements == []


def test_a_reopened_channel_numbers_publishes_from_one_and_ignores_old_confirms(
    stage: Stage,
) -> None:
    pipeline = stage.pipelines[0]
    stage.deliver(pipeline, message("a"), message("b"))
    stage.confirm(1)
    assert stage.acked == [(1, 1, True)]
    stage.abandon(pipeline)
    stage.reopen(pipeline)
    stage.deliver(pipeline, message("b"), redelivered=True)
    assert (stage.last.channel, stage.last.number, stage.last.possible_duplicate) == (2, 1, True)
    stage.answered([Confirm(1, 2, False, True)])
    assert stage.acked == [(1, 1, True)]
    stage.confirm(1)
    assert stage.acked == [(1, 1, True), (2, 1, True)]


def test_a_publish_outcome_arriving_after_its_channel_was_replaced_is_ignored(stage: Stage) -> None:
    pipeline = stage.pipelines[0]
    stage.deliver(pipeline, message("a"))
    output = pipeline.outputs.older_than(float("inf"))[0]
    assert output is not None
    stage.abandon(pipeline)
    stage.reopen(pipeline)
    for outcome in Outcome:
        stage.finish(output, outcome)
    stage.proceed()
    assert stage.acked == [] and len(stage.published) == 1 and stage.broken == []


def test_deliveries_on_a_closing_or_closed_channel_are_ignored(stage: Stage) -> None:
    pipeline = stage.pipelines[0]
    late = stage.content(pipeline, message("late"))
    stage.leave(pipeline)
    stage.consumed([late])
    stage.abandon(pipeline)
    stage.consumed([late, replace(late, channel=99)])
    assert stage.published == [] and stage.shared.sizes.pending_bytes == 0


def test_confirms_and_blocked_events_on_the_consuming_connection_are_ignored(stage: Stage) -> None:
    stage.consumed(
        [Blocked(True), Confirm(1, 1, False, True), stage.content(stage.pipelines[0], message("a"))]
    )
    assert identifiers(stage.published) == ["a"] and stage.blocks == [] and stage.failures == []


def test_unrouted_deliveries_are_dropped_from_memory_when_their_channel_is_abandoned(
    stage: Stage,
) -> None:
    pipeline, other = stage.pipelines[0], stage.pipeline(SDIS.dispatch_queue)
    stage.block()
    stage.deliver(pipeline, message("a"))
    stage.deliver(other, body(SDIS, SAMU, distributionID="x_b"), key=SDIS.publish_keys[0])
    stage.abandon(pipeline)
    stage.reopen(pipeline)
    stage.block(False)
    assert identifiers(stage.published) == ["b"]
    stage.deliver(pipeline, message("a"), redelivered=True)
    assert identifiers(stage.published) == ["b", "a"]


def test_abandoning_the_channels_of_one_queue_does_not_affect_another_queue(stage: Stage) -> None:
    pipeline, other = stage.pipelines[0], stage.pipeline(SDIS.dispatch_queue)
    stage.deliver(pipeline, message("a"))
    stage.deliver(other, body(SDIS, SAMU, distributionID="x_b"), key=SDIS.publish_keys[0])
    stage.abandon(pipeline)
    stage.confirm(1, pipeline=other)
    assert stage.acked == [(2, 1, True)]


# ---- a channel closed by the broker --------------------------------------------------------------


@pytest.mark.parametrize("side", ("consuming", "publishing"))
def test_no_frame_is_written_on_a_channel_that_the_broker_closed(stage: Stage, side: str) -> None:
    """This holds before aiormq reports the close too: such a frame would end the connection."""
    pipeline, other = stage.pipelines[0], stage.pipeline(SAMU2.dispatch_queue)
    stage.deliver(pipeline, message("a"), message("b"))
    assert stage.kinds == ["forward", "forward"]
    if side == "consuming":
        stage.consumed([stage.content(pipeline, message("c")), Closed(pipeline.consume_number)])
    else:
        stage.answered([Closed(pipeline.outputs.channel)])
    stage.confirm(1)
    stage.give_back(stage.published[1])
    stage.deliver(pipeline, message("d"))
    assert stage.kinds == ["forward", "forward"] and stage.acked == []
    assert len(pipeline.inputs) == 0 and stage.shared.sizes.pending_bytes == 0
    stage.deliver(other, body(SAMU2, SDIS), key=SAMU2.publish_keys[0])
    assert len(stage.published) == 3, "the others go on"


def test_a_message_sent_while_the_worker_was_unsubscribed_is_flagged_as_a_possible_duplicate(
    stage: Stage,
) -> None:
    pipeline = stage.pipelines[0]
    pipeline.window = DuplicateWindow(started_at=NOW - 1)
    stage.deliver(pipeline, message("a", dateTimeSent=when(0)))
    stage.abandon(pipeline)
    stage.wall += 60
    stage.deliver(stage.reopen(pipeline), message("b", dateTimeSent=when(30)))
    assert [publish.possible_duplicate for publish in stage.published] == [False, True]
