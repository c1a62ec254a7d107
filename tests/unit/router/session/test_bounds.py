"""Tests of what pauses routing: missing confirms, resource alarms and memory limits."""

import pytest

from router.amqp.reader import Blocked
from router.core.routing.decisions import Forward
from router.session.flow import SLICE_DELIVERIES
from tests.unit.router.core.making import SAMU2, SDIS, when
from tests.unit.router.session.stage import Stage, identifiers, message

INBOX = SDIS.inboxes[0]


# ---- silence, alarms -----------------------------------------------------------------------------


def test_the_confirm_timeout_of_each_publish_runs_from_its_own_publish_time(stage: Stage) -> None:
    stage.deliver(stage.pipelines[0], message("a"))
    stage.now += 10
    stage.deliver(stage.pipelines[0], message("b"))
    assert stage.late() == []
    stage.now += 20.5
    (late,) = stage.late()
    assert late.queue == INBOX
    stage.confirm(1)
    assert stage.late() == []


def test_all_inboxes_with_a_confirm_timeout_are_detected_together(stage: Stage) -> None:
    """Otherwise each inbox would cost a reconnect, and each reconnect raises delivery counts."""
    stage.deliver(stage.pipelines[0], message("a"), message("b", recipient=SAMU2), message("c"))
    stage.now += 31
    assert {output.queue for output in stage.late()} == {INBOX, SAMU2.inboxes[0]}


def test_confirm_timeouts_pause_while_the_connection_is_blocked(stage: Stage) -> None:
    stage.deliver(stage.pipelines[0], message("a"))
    stage.now += 20
    stage.block()
    stage.now += 3600
    stage.block(False)
    assert stage.late() == []
    stage.now += 10.5
    assert len(stage.late()) == 1


def test_a_blocked_connection_stops_routing_but_still_handles_confirms(stage: Stage) -> None:
    stage.deliver(stage.pipelines[0], message("a"))
    stage.block()
    assert stage.blocks == [True]
    stage.deliver(stage.pipelines[0], message("b"))
    assert identifiers(stage.published) == ["a"]
    stage.confirm(1)
    assert stage.acked == [(1, 1, True)]
    stage.block(False)
    assert stage.blocks == [True, False]
    assert identifiers(stage.published) == ["a", "b"]


def test_the_last_blocked_or_unblocked_event_of_a_batch_decides_whether_routing_resumes(
    stage: Stage,
) -> None:
    stage.block()
    stage.deliver(stage.pipelines[0], message("a"))
    stage.answered([Blocked(False), Blocked(True)])
    assert stage.published == []
    stage.answered([Blocked(True), Blocked(False)])
    assert identifiers(stage.published) == ["a"]


@pytest.mark.parametrize("how", ("stopping", "not writable"))
def test_confirms_are_still_handled_while_routing_is_paused_for_shutdown_or_a_full_socket(
    stage: Stage, how: str
) -> None:
    stage.deliver(stage.pipelines[0], message("a"), message("b"))
    if how == "stopping":
        stage.shared.stopping = True
    else:
        stage.flow.writable = False
    stage.deliver(stage.pipelines[0], message("c"))
    stage.confirm(1)
    stage.confirm(2, stored=False)
    assert identifiers(stage.published) == ["a", "b", "b"]
    stage.confirm(3)
    assert stage.acked_tags() == [1, 2]
    stage.shared.stopping, stage.flow.writable = False, True
    stage.proceed()
    assert identifiers(stage.published)[-1] == "c"


# ---- bounds --------------------------------------------------------------------------------------


def test_socket_reading_pauses_while_unrouted_bytes_exceed_their_limit() -> None:
    size = len(message("00"))
    stage = Stage(pending_max_bytes=10 * size)
    pipeline = stage.pipeline()
    stage.block()
    stage.deliver(pipeline, *(message(f"{at:02d}") for at in range(10)))
    assert stage.pauses == [] and stage.shared.sizes.pending_bytes == 10 * size
    stage.deliver(pipeline, message("10"))
    assert stage.pauses == [True]
    stage.deliver(pipeline, message("11"))  # was on its way already
    assert stage.pauses == [True]
    stage.block(False)
    assert stage.pauses == [True, False] and stage.shared.sizes.pending_bytes == 0
    assert identifiers(stage.published) == [f"{at:02d}" for at in range(12)]


def test_routing_pauses_while_unconfirmed_bytes_exceed_their_limit() -> None:
    size = len(message("00"))
    stage = Stage(pending_max_bytes=5 * size, unsettled_max_bytes=3 * size)
    pipeline = stage.pipeline()
    for at in range(20):
        stage.deliver(pipeline, message(f"{at:02d}"))
    assert len(stage.published) == 3 and stage.shared.sizes.unsettled_bytes == 3 * size
    assert stage.pauses == [True]
    stage.confirm(1)
    assert (
        stage.shared.sizes.pending_bytes + stage.shared.sizes.unsettled_bytes
        <= 17 * size + SLICE_DELIVERIES * size
    )
    stage.confirm_all()
    assert stage.shared.sizes.unsettled_bytes == stage.shared.sizes.pending_bytes == 0
    assert len(stage.published) == 20 and stage.pauses[-1] is False
    assert stage.acked_tags()[-1] == 20


def test_each_message_and_report_counts_once_towards_the_memory_limit_until_it_is_acked(
    stage: Stage,
) -> None:
    """Inputs count whatever their decision; reports count too, as they have their own bodies."""
    pipeline = stage.pipelines[0]
    inputs = message("a"), message("b", dateTimeExpires=when(-1)), message("c"), message("d")
    stage.deliver(pipeline, *inputs[:3])
    stage.deliver(pipeline, inputs[3], redelivered=True, headers={"x-delivery-count": 8})
    stage.confirm(3, stored=False)
    assert stage.kinds == ["forward", "report", "forward", "park", "retry"]
    assert stage.shared.sizes.unsettled_bytes == sum(map(len, inputs)) + len(
        stage.published[1].body
    )
    stage.confirm(1, stored=False)
    assert stage.last.kind == "retry"
    stage.give_back(stage.published[1])
    stage.confirm_all()
    assert stage.shared.sizes.unsettled_bytes == 0


def in_hand(stage: Stage) -> int:
    """Return the total size of the distinct bodies that the flow still refers to."""
    deliveries = [
        one
        for pipeline in stage.pipelines
        for one in (*pipeline.inputs.pending, *pipeline.inputs._taken)
    ]
    outputs_of = [one for each in stage.pipelines for one in each.outputs._open.values()]
    decided = [one.decision.body for one in deliveries if isinstance(one.decision, Forward)]
    bodies = [one.body for one in (*deliveries, *outputs_of)] + decided
    return sum(len(body) for body in {id(body): body for body in bodies}.values())


def test_refused_messages_count_against_the_memory_limit_until_their_reports_are_confirmed() -> (
    None
):
    """The reports are small; the messages are what fills the memory."""
    size = 60_000
    stage = Stage(pending_max_bytes=10 * size, unsettled_max_bytes=10 * size)
    pipeline = stage.pipeline()
    for _ in range(256):
        stage.deliver(pipeline, b"x" * size)
        if stage.pauses[-1:] == [True]:
            break
    assert (
        in_hand(stage)
        == stage.shared.sizes.pending_bytes + stage.shared.sizes.unsettled_bytes
        <= 22 * size
    )
    stage.confirm_all()
    assert (
        in_hand(stage)
        == stage.shared.sizes.pending_bytes
        == stage.shared.sizes.unsettled_bytes
        == 0
    )
    assert stage.pauses == [True, False]


def test_a_confirmed_message_frees_its_body_even_while_its_ack_waits_for_an_earlier_one(
    stage: Stage,
) -> None:
    """The message cannot be acknowledged yet, but the acknowledgement does not need the body."""
    head = message("0")
    stage.deliver(
        stage.pipelines[0],
        head,
        *(message(str(at), dateTimeExpires=when(-at % 2)) for at in range(1, 256)),
    )
    for number in range(2, 257):
        stage.confirm(number)
    assert stage.acked == [] and len(stage.pipelines[0].inputs) == 256
    assert in_hand(stage) == stage.shared.sizes.unsettled_bytes == len(head)
    stage.confirm(1)
    assert stage.acked == [(1, 256, True)]


def test_raw_message_properties_are_freed_after_parsing(stage: Stage) -> None:
    """Raw properties may be as long as a frame, and no memory limit counts them."""
    stage.deliver(stage.pipelines[0], message("a"), headers={"own": "x" * 100_000})
    assert [one.raw_properties for one in stage.received_from] == [b""] and stage.last.code == 300


@pytest.mark.parametrize("how", ("abandon", "isolate"))
def test_socket_reading_resumes_when_the_channel_whose_backlog_paused_it_closes(how: str) -> None:
    """No later decision would resume reading, and even `channel.close-ok` would go unread."""
    size = len(message("0"))
    stage = Stage(pending_max_bytes=2 * size)
    pipeline = stage.pipeline()
    stage.block()
    stage.deliver(
        pipeline,
        *(message(str(at)) for at in range(4)),
        redelivered=True,
        headers={"x-delivery-count": 3},
    )
    assert stage.pauses == [True]
    if how == "abandon":
        stage.abandon(pipeline)
    else:
        stage.block(False)
    assert stage.shared.sizes.pending_bytes == 0
    assert stage.pauses == [True, False]
