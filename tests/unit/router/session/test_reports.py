"""Tests that an error report is delivered, retried, or logged as undeliverable.

It is retried if the broker failed. It never waits for a full inbox to have free space.
"""

from collections.abc import Callable

import msgspec
import pytest
from msgspec.structs import replace

from router import names
from router.core.directory.clients import Ordering
from router.core.protocol.overdue import Overdue, Reason
from router.core.publishing.outcomes import Outcome
from router.core.publishing.waiting import AGAIN_SECONDS, NOTICE_MAX_SECONDS
from router.core.routing.delivery import Role, UndeliverableReason
from router.session.pipeline import Pipeline
from tests.unit.router.core.making import SAMU, SAMU2, SDIS, EasyPack, error, rules, when
from tests.unit.router.session.stage import Stage, message

INFO = SAMU.inbox("info")
HEADERS = {names.HEADER_CLIENT: SAMU.id}


def refused(stage: Stage) -> Pipeline:
    stage.deliver(pipeline := stage.pipeline(), message("a", dateTimeExpires=when(-1)))
    return pipeline


def parked(stage: Stage, is_stored: bool = True) -> Pipeline:
    stage.deliver(
        pipeline := stage.pipeline(),
        message("a"),
        redelivered=True,
        headers={"x-delivery-count": 8},
    )
    stage.confirm(1, stored=is_stored)
    return pipeline


def not_parked(stage: Stage) -> Pipeline:
    return parked(stage, is_stored=False)


def dead(stage: Stage) -> Pipeline:
    pipeline = stage.pipeline(role=Role.DEAD_INBOX, queue=names.DEAD_INBOX)
    stage.deliver(
        pipeline, message("a"), key=SDIS.inboxes[0], exchange=names.DEAD_INBOX, headers=HEADERS
    )
    return pipeline


def ended(stage: Stage) -> Pipeline:
    pipeline = stage.pipeline(role=Role.DEAD_PARKED, queue=names.DEAD_PARKED)
    stage.deliver(
        pipeline, message("a"), key=names.PARKED, exchange=names.DEAD_PARKED, headers=HEADERS
    )
    return pipeline


def overdue(stage: Stage, reason: Reason = Reason.NOT_ACKNOWLEDGING) -> Pipeline:
    pipeline = stage.pipeline(role=Role.OVERDUE, queue=names.OVERDUE)
    request = msgspec.json.encode(Overdue(f"{SAMU.id}_a", SAMU.id, SDIS.id, reason))
    stage.deliver(pipeline, request, key="", exchange=names.OVERDUE, headers=HEADERS)
    return pipeline


def lost(stage: Stage) -> Pipeline:
    return overdue(stage, Reason.LOST)


FINAL, NOTICES = (refused, dead, ended, lost), (parked, overdue)
Begin = Callable[[Stage], Pipeline]


def nack_last(stage: Stage) -> None:
    stage.confirm(stage.last.number, stored=False)


@pytest.mark.parametrize("begin", (*FINAL, *NOTICES, not_parked))
def test_a_report_nacked_by_a_full_inbox_is_logged_and_its_message_is_acked(begin: Begin) -> None:
    begin(stage := Stage())
    published = len(stage.published)
    assert (stage.last.key, stage.acked) == (INFO, [])
    nack_last(stage)
    assert stage.unreported == [
        (SAMU.id, UndeliverableReason.INBOX_FULL)
    ] and stage.acked_tags() == [1]
    assert len(stage.published) == published and stage.shared.sizes.unsettled_bytes == 0


@pytest.mark.parametrize("begin", (*FINAL, *NOTICES, not_parked))
def test_a_report_for_a_client_with_reports_disabled_is_logged_instead_of_published(
    begin: Begin,
) -> None:
    begin(stage := Stage(rules(EasyPack(), (replace(SAMU, reports=False), SDIS))))
    assert stage.unreported == [
        (SAMU.id, UndeliverableReason.READS_NO_REPORTS)
    ] and stage.acked_tags() == [1]
    assert "report" not in stage.kinds


@pytest.mark.parametrize("begin", FINAL)
@pytest.mark.parametrize("is_late", (False, True))
def test_a_message_goes_to_a_retry_queue_when_a_broker_fault_loses_its_final_report(
    begin: Begin, is_late: bool
) -> None:
    """A late nack, or a nack from an empty inbox, does not mean that the inbox is full."""
    begin(stage := Stage())
    if is_late:
        stage.now += 15.0
    else:
        stage.not_running.add(INFO)
    nack_last(stage)
    assert (stage.last.exchange, stage.acked) == ("hub.retry.1s", [])
    stage.confirm_all()
    assert stage.acked_tags() == [1] and stage.unreported == []


def test_a_message_whose_report_keeps_failing_uses_the_60s_retry_queue_and_is_held_if_that_nacks(
    stage: Stage,
) -> None:
    stage.not_running.add(INFO)
    late = message("a", dateTimeExpires=when(-1))
    stage.consumed([stage.from_hub(stage.pipelines[0], late, headers={names.HEADER_ATTEMPT: 7})])
    nack_last(stage)
    assert (stage.last.exchange, stage.last.headers[names.HEADER_ATTEMPT]) == ("hub.retry.60s", 8)
    nack_last(stage)
    assert (
        stage.kinds == ["report", "retry"]
        and stage.pipelines[0].inputs.held == 1
        and stage.acked == []
    )


@pytest.mark.parametrize("begin", NOTICES)
def test_a_notice_nacked_by_a_broker_fault_is_resent_each_second_from_memory(
    begin: Begin,
) -> None:
    begin(stage := Stage())
    stage.not_running.add(INFO)
    before = stage.kinds
    for _ in range(100):
        nack_last(stage)
        stage.now += AGAIN_SECONDS
        stage.try_held()
    assert (
        stage.kinds == [*before, *["report"] * 100]
        and stage.last.possible_duplicate
        and stage.acked == []
    )
    stage.confirm_all()
    assert stage.acked_tags() == [1] and stage.unreported == []


def test_a_warning_that_keeps_failing_is_logged_as_undeliverable_before_the_consumer_timeout() -> (
    None
):
    parked(stage := Stage())
    stage.not_running.add(INFO)
    nack_last(stage)
    stage.now += NOTICE_MAX_SECONDS
    stage.try_held()
    nack_last(stage)
    assert stage.unreported == [
        (SAMU.id, UndeliverableReason.INBOX_SILENT)
    ] and stage.acked_tags() == [1]


def test_undeliverable_warnings_about_parked_messages_hold_at_most_half_the_prefetch() -> None:
    stage = Stage()
    pipeline = stage.pipeline(prefetch=8)
    stage.breaker.open.add(INFO)
    stage.breaker.probing = True
    stage.deliver(
        pipeline, *map(message, "abcdefgh"), redelivered=True, headers={"x-delivery-count": 8}
    )
    stage.confirm_all()
    assert (
        stage.kinds == ["park"] * 8 and pipeline.inputs.held == 4 and len(stage.acked_tags()) == 4
    )


def test_a_failing_warning_about_a_parked_message_does_not_block_the_next_in_strict_order() -> None:
    pipeline = parked(
        stage := Stage(rules(EasyPack(), (replace(SAMU, ordering=Ordering.STRICT), SDIS)))
    )
    stage.deliver(pipeline, message("b"))
    stage.not_running.add(INFO)
    nack_last(stage)
    assert stage.kinds == ["park", "report", "forward"] and pipeline.inputs.held == 1


def test_a_client_error_report_nacked_by_a_full_inbox_is_logged_under_its_recipient(
    stage: Stage,
) -> None:
    report = message("r", recipient=SAMU2, distributionKind="Error", content=[error()])
    stage.deliver(stage.pipelines[0], report, key=SAMU.publish_keys[2])
    nack_last(stage)
    assert stage.unreported == [(SAMU2.id, UndeliverableReason.INBOX_FULL)] and stage.kinds == [
        "forward"
    ]
    assert stage.acked_tags() == [1]


def test_a_report_whose_probe_is_nacked_by_a_full_inbox_is_logged_as_undeliverable(
    stage: Stage,
) -> None:
    stage.breaker.open.add(INFO)
    stage.deliver(stage.pipelines[0], message("a", dateTimeExpires=when(-1)))
    stage.end_probe(stage.probes[0], Outcome.NACKED)
    assert stage.unreported == [
        (SAMU.id, UndeliverableReason.INBOX_FULL)
    ] and stage.acked_tags() == [1]


def test_an_unknown_senders_message_that_cannot_be_parked_or_reported_is_logged_and_acked(
    stage: Stage,
) -> None:
    pipeline = stage.pipeline(names.UNKNOWN_QUEUE, Role.UNKNOWN)
    stage.deliver(pipeline, message("a"), key="who.knows")
    stage.confirm(1, pipeline=pipeline, stored=False)
    stage.give_back(stage.last)
    assert stage.unreported == [("who.knows", UndeliverableReason.NO_INBOX)] and stage.acked_tags(
        pipeline
    ) == [1]


def test_a_request_for_an_overdue_notice_without_a_valid_client_is_logged_and_not_parked() -> None:
    pipeline = (stage := Stage()).pipeline(role=Role.OVERDUE, queue=names.OVERDUE)
    request = msgspec.json.encode(Overdue("a", "", "", Reason.LOST))
    stage.deliver(
        pipeline,
        request,
        key="",
        exchange=names.OVERDUE,
        headers={names.HEADER_CLIENT: "no client"},
    )
    assert (stage.published, stage.unreported, stage.acked_tags()) == (
        [],
        [("no client", UndeliverableReason.NOBODY)],
        [1],
    )


def test_an_unreadable_request_for_an_overdue_notice_is_logged_and_not_parked() -> None:
    stage = Stage()
    pipeline = stage.pipeline(role=Role.OVERDUE, queue=names.OVERDUE)
    stage.deliver(pipeline, b"{}", key="", exchange=names.OVERDUE, headers=HEADERS)
    assert (stage.published, stage.unreported, stage.acked_tags()) == (
        [],
        [(SAMU.id, UndeliverableReason.BUG)],
        [1],
    )


def test_parking_is_attempted_again_for_a_held_message_that_raises_an_internal_error(
    stage: Stage, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("router.session.pipeline.decide", lambda *_: 1 / 0)
    stage.not_running.add(INFO)
    stage.deliver(stage.pipelines[0], message("a"))
    for _ in range(3):
        nack_last(stage)
    stage.now += AGAIN_SECONDS
    stage.try_held()
    assert stage.kinds == ["park", "report", "retry", "park"]
