"""Tests that messages that crashed workers are parked, and that suspects are handled singly."""

from hashlib import sha256

import pytest

from router import names
from router.core.routing.crash_markers import MARKS_BYTES, CrashMarkers, seed_of
from router.core.routing.delivery import Role
from router.session.shared import PipelineState
from tests.unit.router.core.making import SAMU, SDIS, body, published_by
from tests.unit.router.session.stage import QUEUE, Stage, identifiers, message


def after_crashes(crashes: int, payload: bytes) -> Stage:
    """Return a worker whose predecessors died while they decided on `payload`."""
    stage, memory = Stage(), memoryview(bytearray(MARKS_BYTES))
    for _ in range(crashes):
        CrashMarkers(memory).mark(
            seed_of(stage.shared.rules.vhost, QUEUE), sha256(payload).hexdigest()
        )
    stage.shared.marks = CrashMarkers(memory)
    stage.pipeline()
    return stage


@pytest.mark.parametrize(
    "crashes, redelivered, first",
    ((1, True, "forward"), (2, True, "park"), (5, True, "park"), (2, False, "forward")),
)
def test_a_redelivered_message_is_parked_as_poison_after_crashing_a_worker_twice(
    crashes: int, redelivered: bool, first: str
) -> None:
    payload = message("a")
    stage = after_crashes(crashes, payload)
    stage.deliver(
        stage.pipelines[0], payload, redelivered=redelivered, headers={"x-delivery-count": 2}
    )
    assert stage.kinds == [first]


@pytest.mark.parametrize("count, first", ((7, "forward"), (8, "park")))
def test_a_message_is_parked_as_poison_after_one_crash_and_eight_deliveries(
    count: int, first: str
) -> None:
    payload = message("a")
    stage = after_crashes(1, payload)
    stage.shared.marks.note_kill()
    stage.deliver(
        stage.pipelines[0], payload, redelivered=True, headers={"x-delivery-count": count}
    )
    assert stage.kinds == [first]


def test_messages_redelivered_alongside_a_poison_message_are_still_forwarded() -> None:
    poison, neighbour = message("poison"), message("neighbour")
    stage = after_crashes(2, poison)
    stage.shared.marks.note_kill()
    stage.deliver(stage.pipelines[0], poison, redelivered=True, headers={"x-delivery-count": 2})
    for count in (2, 3, 8, 19):
        stage.deliver(
            stage.pipelines[0], neighbour, redelivered=True, headers={"x-delivery-count": count}
        )
    assert stage.kinds == ["park", *["forward"] * 4] and stage.isolated == []


@pytest.mark.parametrize("count", (3, 4, 7))
def test_a_suspected_poison_message_restarts_its_consumer_with_a_prefetch_of_one(
    stage: Stage, count: int
) -> None:
    pipeline = stage.pipelines[0]
    stage.consumed(
        [
            stage.content(pipeline, message("before")),
            stage.content(
                pipeline, message("poison"), redelivered=True, headers={"x-delivery-count": count}
            ),
            stage.content(pipeline, message("behind")),
        ]
    )
    assert stage.isolated == [pipeline]
    assert identifiers(stage.published) == ["before"]
    assert stage.shared.sizes.pending_bytes == 0 and pipeline.state is PipelineState.CLOSING
    stage.deliver(pipeline, message("later"))
    assert identifiers(stage.published) == ["before"]
    stage.confirm(1)
    assert stage.acked == [(1, 1, True)]


@pytest.mark.parametrize("count", (0, 1, 2))
def test_a_message_redelivered_twice_is_not_suspected_of_being_poison(
    stage: Stage, count: int
) -> None:
    stage.deliver(
        stage.pipelines[0], message("a"), redelivered=True, headers={"x-delivery-count": count}
    )
    assert stage.isolated == [] and stage.last.possible_duplicate


def test_a_suspected_poison_message_does_not_delay_another_queue(stage: Stage) -> None:
    poison, calm = stage.pipelines[0], stage.pipeline(SDIS.dispatch_queue)
    stage.block()
    stage.deliver(poison, message("poison"), redelivered=True, headers={"x-delivery-count": 3})
    stage.deliver(calm, body(SDIS, SAMU, distributionID="x_calm"), key=SDIS.publish_keys[0])
    stage.block(False)
    assert stage.isolated == [poison] and identifiers(stage.published) == ["calm"]


def test_the_prefetch_of_one_for_a_suspected_poison_message_ends_at_the_next_first_delivery() -> (
    None
):
    stage = Stage()
    pipeline = stage.pipeline(alone=True)
    stage.deliver(pipeline, message("poison"), redelivered=True, headers={"x-delivery-count": 5})
    assert stage.isolated == [] and stage.last.possible_duplicate
    stage.confirm(1)
    assert stage.past == [] and stage.acked == [(1, 1, True)]
    stage.deliver(pipeline, message("neighbour"), redelivered=True, headers={"x-delivery-count": 1})
    stage.confirm(2)
    assert stage.past == []
    stage.deliver(pipeline, message("fresh"))
    stage.confirm(3)
    assert stage.past == [pipeline]


def test_a_message_already_counted_as_poison_is_parked_without_reducing_the_prefetch(
    stage: Stage,
) -> None:
    stage.deliver(
        stage.pipelines[0], message("a"), redelivered=True, headers={"x-delivery-count": 8}
    )
    assert stage.isolated == [] and stage.kinds == ["park"]
    assert stage.published[0].headers["x-hub-reason"] == names.REASON_POISON


@pytest.mark.parametrize("inherited", (1, 3, 8, 21, 45))
def test_a_dead_letter_is_decoded_and_reported_at_once_whatever_its_inherited_delivery_count(
    inherited: int,
) -> None:
    stage = Stage()
    pipeline = stage.pipeline(role=Role.DEAD_INBOX, queue=names.DEAD_INBOX)
    headers = published_by() | {"x-delivery-count": inherited}
    stage.deliver(
        pipeline, message("a"), exchange=names.DEAD_INBOX, redelivered=True, headers=headers
    )
    assert stage.received_from[0].decision.facts.recipient == SDIS.id
    stage.confirm_all()
    assert (stage.kinds, stage.acked_tags(), stage.isolated) == (["report"], [1], [])


@pytest.mark.parametrize(
    "series, failed, acquired, first",
    (
        ((4, 3), 99, 1, "forward"),
        ((4, 3), 8, 9, "park"),
        ((4, 3), 1, 9, "forward"),
        ((4, 2), 8, 1, "park"),
    ),
)
def test_from_rabbitmq_4_3_a_message_is_poison_only_if_delivery_and_acquired_counts_are_both_high(
    series: tuple[int, int], failed: int, acquired: int, first: str
) -> None:
    """A client could forge `x-delivery-count` there. On 4.2 that header alone decides."""
    stage = Stage()
    stage.shared.broker_series = series
    headers = {"x-delivery-count": failed, "x-acquired-count": acquired}
    stage.deliver(stage.pipeline(), message("a"), redelivered=True, headers=headers)
    assert stage.kinds == [first]
