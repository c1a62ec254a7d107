"""Tests of messages that an inbox nacks: retries, parking, and what happens if both fail."""

import pytest
from msgspec.structs import replace

from router import names
from router.conversions.convert import Side
from router.core.publishing.waiting import AGAIN_SECONDS
from router.core.routing import decide as decide_module
from tests.unit.router.core.making import SAMU, SAMU2, SDIS, rules_between
from tests.unit.router.session.stage import Stage, identifiers, message

INBOX = SDIS.inboxes[0]


# ---- retry queues and parking --------------------------------------------------------------------


def test_a_nacked_message_is_acked_only_after_the_retry_queue_confirms_its_copy(
    stage: Stage,
) -> None:
    payload = message("a")
    stage.consumed(
        [stage.content(stage.pipelines[0], payload, headers={"own": "1"}, correlation_id="c")]
    )
    stage.confirm(1, stored=False)
    retried = stage.last
    assert (retried.kind, retried.exchange, retried.key) == (
        "retry",
        "hub.retry.1s",
        names.UNKNOWN_QUEUE,
    )
    assert (
        retried.body == payload
        and retried.headers["own"] == "1"
        and retried.properties.correlation_id == "c"
    )
    assert (retried.headers["x-hub-attempt"], retried.headers["x-hub-client"]) == (1, SAMU.id)
    assert retried.headers["x-hub-history"].endswith(" publish_nacked;")
    assert stage.acked == []
    stage.confirm(2)
    assert stage.acked == [(1, 1, True)]


def test_a_message_passes_each_retry_queue_and_is_parked_after_the_last(stage: Stage) -> None:
    pipeline = stage.pipelines[0]
    stage.deliver(pipeline, message("a"))
    for attempt, delay in enumerate(names.RETRY_QUEUES, start=1):
        stage.confirm(stage.last.number, stored=False)
        assert (stage.last.exchange, stage.last.headers["x-hub-attempt"]) == (delay.name, attempt)
        stage.confirm(stage.last.number)
        assert stage.acked_tags()[-1] == attempt
        stage.consumed([stage.from_hub(pipeline, stage.last.body, headers=stage.last.headers)])
        assert stage.last.kind == "forward" and stage.last.possible_duplicate
    stage.confirm(stage.last.number, stored=False)
    copy = stage.last
    assert copy.kind == "park"
    assert (
        copy.headers["x-hub-reason"] == "publish_nacked"
        and copy.headers["x-hub-history"].count(";") == 4
    )
    stage.confirm(copy.number)
    report = stage.last
    assert (report.kind, report.code) == ("report", 500) and "publish_nacked" in report.error[
        "errorCause"
    ]
    assert stage.acked_tags()[-1] == 3
    stage.confirm(report.number)
    assert stage.acked_tags()[-1] == 4


def test_the_parking_report_is_sent_only_after_the_parking_queue_confirms(stage: Stage) -> None:
    stage.deliver(stage.pipelines[0], redelivered=True, headers={"x-delivery-count": 8})
    assert stage.kinds == ["park"]
    stage.confirm(1)
    assert stage.kinds == ["park", "report"] and stage.acked == []
    stage.confirm(2)
    assert stage.acked == [(1, 1, True)]


def test_a_message_for_a_vhost_whose_schema_files_are_missing_goes_to_a_retry_queue(
    stage: Stage,
) -> None:
    """This worker lacks the pack of the recipient's vhost."""
    stage.replace_rules(
        replace(rules_between(Side("v3"), Side("v3"), (SAMU,), (SAMU2,)), other_vhosts={})
    )
    stage.deliver(stage.pipelines[0], message("a", recipient=SAMU2))
    assert (stage.last.exchange, stage.acked) == ("hub.retry.1s", [])
    assert stage.last.headers["x-hub-history"].endswith(" pack_missing;")
    stage.confirm(1)
    assert stage.acked_tags() == [1]


# ---- no room to park -----------------------------------------------------------------------------


def without_room(stage: Stage, *names_of: str) -> None:
    """Set up messages after their last retry, which both the inbox and parking will nack.

    A nack from the sender's `info` inbox counts as a failure of the broker.
    """
    pipeline = stage.pipelines[0]
    stage.not_running.add(SAMU.inbox("info"))
    stage.consumed(
        [stage.from_hub(pipeline, message(name), headers={"x-hub-attempt": 3}) for name in names_of]
    )
    refuse_all(stage, "forward", "park")


def refuse_all(stage: Stage, *kinds: str) -> None:
    """Nack every outstanding publish of these kinds, and those that follow from the nacks."""
    pipeline = stage.pipelines[0]
    while numbers := [at for at in pipeline.outputs._open if stage.published[at - 1].kind in kinds]:
        stage.confirm(numbers[0], stored=False)


def test_a_message_that_cannot_be_parked_is_reported_as_undeliverable_and_blocks_no_other(
    stage: Stage,
) -> None:
    without_room(stage, "a")
    assert stage.kinds == ["forward", "park", "report"] and stage.broken == [] and stage.acked == []
    assert (stage.last.code, stage.last.about) == (500, f"{SAMU.id}_a")
    assert "will not be delivered" in stage.last.error["errorCause"]
    stage.deliver(stage.pipelines[0], message("b", recipient=SAMU2))
    assert stage.last.kind == "forward"
    stage.confirm(4)
    assert stage.acked == []
    stage.confirm(3)
    assert stage.acked == [(1, 2, True)]


def test_a_message_that_can_be_neither_parked_nor_reported_goes_to_the_60s_retry_queue(
    stage: Stage,
) -> None:
    without_room(stage, "a")
    stage.confirm(3, stored=False)
    assert (stage.last.kind, stage.last.exchange, stage.last.headers["x-hub-attempt"]) == (
        "retry",
        "hub.retry.60s",
        4,
    )
    assert stage.acked == []
    stage.confirm(4)
    assert stage.acked == [(1, 1, True)]
    stage.consumed(
        [stage.from_hub(stage.pipelines[0], stage.last.body, headers=stage.last.headers)]
    )
    assert stage.last.kind == "forward"
    stage.confirm(5)
    assert stage.acked_tags() == [1, 2]


def test_a_message_that_every_queue_nacks_stays_unacked_while_later_ones_are_delivered(
    stage: Stage,
) -> None:
    pipeline = stage.pipelines[0]
    without_room(stage, "a")
    refuse_all(stage, "report", "retry")
    published = len(stage.published)
    assert pipeline.inputs.held == 1 and stage.acked == [] and len(stage.held_up) == 1
    stage.deliver(pipeline, message("b", recipient=SAMU2), message("c", recipient=SAMU2))
    stage.confirm(published + 2, multiple=True)
    assert stage.acked == [(1, 2, False), (1, 3, False)]
    stage.now += AGAIN_SECONDS
    stage.try_held()
    assert stage.last.kind == "forward" and identifiers([stage.last]) == ["a"]
    stage.confirm(stage.last.number)
    assert stage.acked[2:] == [(1, 1, True)] and pipeline.inputs.held == 0


def test_a_held_message_moves_to_a_retry_queue_as_soon_as_that_queue_has_capacity(
    stage: Stage,
) -> None:
    without_room(stage, "a")
    refuse_all(stage, "report", "retry")
    stage.now += AGAIN_SECONDS
    stage.try_held()
    refuse_all(stage, "forward", "park", "report")
    assert stage.last.kind == "retry" and stage.pipelines[0].inputs.held == 0
    stage.confirm(stage.last.number)
    assert stage.acked == [(1, 1, True)]


def test_a_poison_message_that_cannot_be_parked_or_reported_stays_unacked_and_unparsed(
    stage: Stage, monkeypatch: pytest.MonkeyPatch
) -> None:
    """A retry queue would reset the delivery count, and the message would crash workers again."""
    monkeypatch.setattr(decide_module, "read_json", lambda *_: pytest.fail("decoded"))
    stage.not_running.add(SAMU.inbox("info"))
    stage.deliver(
        stage.pipelines[0], message("a"), redelivered=True, headers={"x-delivery-count": 8}
    )
    for _ in range(100):
        refuse_all(stage, "park", "report")
        stage.now += AGAIN_SECONDS
        stage.try_held()
    assert (
        set(stage.kinds) == {"park", "report"}
        and stage.kinds.count("park") == 101
        and stage.acked == []
    )
    stage.confirm_all()
    assert stage.acked == [(1, 1, True)]


def test_messages_that_every_queue_nacks_stay_unacked_even_when_they_fill_the_prefetch() -> None:
    stage = Stage()
    stage.pipeline(prefetch=4)
    without_room(stage, *"abcd")
    refuse_all(stage, "report", "retry")
    assert stage.pipelines[0].inputs.held == 4 and stage.acked == []
