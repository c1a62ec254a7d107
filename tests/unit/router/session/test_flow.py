"""Tests of the message path: decisions are published, and only confirmed inputs are acked."""

from typing import Any

import pytest
from msgspec.structs import replace

from router import names
from router.amqp.reader import Confirm
from router.core.protocol.error_codes import cause
from router.core.publishing import outputs
from router.core.publishing.ledger import UnconfirmedOutputs
from router.core.publishing.outcomes import TABLE, BrokerFailure, Outcome, OutputKind, Step
from router.core.publishing.outputs import Output
from router.core.routing.delivery import Role, UndeliverableReason
from tests.unit.router.core.making import SAMU, SDIS, XML, EasyPack, body, error, rules, when
from tests.unit.router.session.stage import Stage, identifiers, message
from validators import Verdict

INBOX = SDIS.inboxes[0]
OF_OTHER_VHOSTS = (OutputKind.RELAY, OutputKind.RECORD)
"""Their cells are walked in test_relaying."""
INFO = SAMU.inbox("info")


# ---- one message ---------------------------------------------------------------------------------


def test_a_delivery_is_acked_only_after_its_forwarded_copy_is_confirmed(stage: Stage) -> None:
    payload = message("a")
    stage.deliver(stage.pipelines[0], payload)
    (publish,) = stage.published
    assert (publish.exchange, publish.key, publish.body) == (names.INBOX_EXCHANGE, INBOX, payload)
    assert publish.mandatory and publish.number == 1 and not publish.possible_duplicate
    assert stage.acked == []
    stage.now += 0.25
    stage.confirm(1)
    assert stage.acked == [(1, 1, True)]
    ((delivery, latency),) = stage.settlements
    assert delivery.tag == 1 and latency == 0.25
    assert stage.outcomes == [(OutputKind.FORWARD, Outcome.CONFIRMED, 0.25)]


def test_a_batch_of_deliveries_takes_one_socket_write_to_publish_and_one_to_ack(
    stage: Stage,
) -> None:
    stage.deliver(stage.pipelines[0], *(message(str(at)) for at in range(10)))
    assert [what for what, _ in stage.writes] == ["publish"]
    stage.confirm(10, multiple=True)
    assert [what for what, _ in stage.writes] == ["publish", "ack"]
    assert stage.acked == [(1, 10, True)]


def test_publishes_keep_delivery_order_and_are_numbered_consecutively_per_channel(
    stage: Stage,
) -> None:
    other = stage.pipeline(SDIS.dispatch_queue)
    for at in range(5):
        stage.deliver(
            stage.pipelines[0], message(f"a{at}"), message(f"b{at}", dateTimeExpires=when(-1))
        )
        stage.deliver(other, body(SDIS, SAMU, distributionID=f"x_{at}"), key=SDIS.publish_keys[0])
    for pipeline in (stage.pipelines[0], other):
        mine = [
            publish for publish in stage.published if publish.channel == pipeline.outputs.channel
        ]
        assert [publish.number for publish in mine] == list(range(1, len(mine) + 1))
    mine = [publish for publish in stage.published if publish.channel == 1]
    assert identifiers(mine) == [name for at in range(5) for name in (f"a{at}", f"b{at}")]


def test_a_body_larger_than_frame_max_is_published_intact(stage: Stage) -> None:
    stage.shared.max_frame_bytes = 4096
    payload = message("a").ljust(20_000)
    stage.deliver(stage.pipelines[0], payload)
    assert stage.last.body == payload


# ---- cumulative acknowledgements -----------------------------------------------------------------


def test_a_multiple_ack_covers_only_the_contiguous_run_of_confirmed_deliveries(
    stage: Stage,
) -> None:
    stage.deliver(stage.pipelines[0], *(message(str(at)) for at in range(6)))
    stage.confirm(2)
    stage.confirm(3)
    assert stage.acked == []
    stage.confirm(1)
    assert stage.acked == [(1, 3, True)]
    stage.confirm(5)
    assert stage.acked == [(1, 3, True)]
    stage.confirm(6, multiple=True)
    assert stage.acked == [(1, 3, True), (1, 6, True)]


def test_deliveries_of_each_queue_are_acknowledged_on_their_own_channel(stage: Stage) -> None:
    other = stage.pipeline(SDIS.dispatch_queue)
    stage.deliver(stage.pipelines[0], message("a"))
    stage.deliver(other, body(SDIS, SAMU), key=SDIS.publish_keys[0])
    stage.answered([Confirm(2, 1, False, True), Confirm(1, 1, False, True)])
    assert sorted(stage.acked) == [(1, 1, True), (2, 1, True)]
    assert [what for what, _ in stage.writes].count("ack") == 1


def test_a_delivery_that_needs_no_publish_is_acked_once_all_earlier_ones_are_confirmed(
    stage: Stage,
) -> None:
    stage.replace_rules(rules(EasyPack(), (replace(SAMU, reports=False), SDIS)))
    pipeline, late = stage.pipelines[0], message("r", dateTimeExpires=when(-1))
    stage.deliver(pipeline, late)
    assert stage.published == [] and stage.acked == [(1, 1, True)]
    stage.consumed([stage.content(pipeline, message("a")), stage.content(pipeline, late)])
    assert stage.acked == [(1, 1, True)]
    stage.confirm(1)
    assert stage.acked == [(1, 1, True), (1, 3, True)]


# ---- refusals, returns ---------------------------------------------------------------------------


def test_a_refused_message_is_acked_only_after_its_error_report_is_confirmed(stage: Stage) -> None:
    stage.deliver(stage.pipelines[0], message("a", dateTimeExpires=when(-1)))
    (report,) = stage.published
    assert (report.kind, report.key, report.code) == ("report", INFO, 400)
    assert report.error["referencedDistributionID"] == f"{SAMU.id}_a"
    assert stage.acked == []
    stage.confirm(1)
    assert stage.acked == [(1, 1, True)]


def test_a_returned_message_is_acked_only_after_its_unroutable_error_report_is_confirmed(
    stage: Stage,
) -> None:
    stage.deliver(stage.pipelines[0], message("a", recipient="fr.health.nowhere"))
    stage.give_back(stage.last)
    assert stage.kinds == ["forward", "report"] and stage.acked == []
    assert (stage.last.key, stage.last.code) == (INFO, 501)
    assert stage.last.error["errorCause"] == cause("no_inbox", queue="fr.health.nowhere.in.message")
    stage.confirm(2)
    assert stage.acked == [(1, 1, True)]


def test_an_undeliverable_error_report_is_parked_without_a_further_report(stage: Stage) -> None:
    pipeline, key = stage.pipelines[0], SAMU.publish_keys[2]
    report = {"distributionKind": "Error", "content": [error()]}
    stage.deliver(pipeline, message("returned", recipient="fr.health.nowhere", **report), key=key)
    stage.give_back(stage.last)
    stage.deliver(pipeline, message("late", dateTimeExpires=when(-1), **report), key=key)
    stage.deliver(
        pipeline,
        message("poison", **report),
        key=key,
        redelivered=True,
        headers={"x-delivery-count": 8},
    )
    stage.confirm_all()
    assert stage.kinds == ["forward", "park", "park", "park"] and stage.acked_tags()[-1] == 3


def test_a_refused_error_report_is_parked_without_an_amqp_expiration_before_it_is_acked(
    stage: Stage,
) -> None:
    late = message("r", distributionKind="Error", content=[error()], dateTimeExpires=when(-1))
    stage.deliver(stage.pipelines[0], late, key=SAMU.publish_keys[2])
    parked = stage.last
    assert (parked.kind, parked.body, stage.acked) == ("park", late, [])
    assert (
        parked.headers[names.HEADER_REASON] == "report_refused" and not parked.properties.expiration
    )
    stage.confirm(1)
    assert stage.kinds == ["park"] and stage.acked_tags() == [1]


def test_a_refused_error_report_is_acked_even_when_the_parking_queue_is_full(stage: Stage) -> None:
    late = message("r", distributionKind="Error", content=[error()], dateTimeExpires=when(-1))
    stage.deliver(stage.pipelines[0], late, key=SAMU.publish_keys[2])
    stage.confirm(1, stored=False)
    assert stage.kinds == ["park"] and stage.acked_tags() == [1]


def test_a_return_is_matched_to_the_right_publish_when_two_share_a_message_id(stage: Stage) -> None:
    """One is delivered and one gets error 501: only the publish number identifies a return."""
    pipeline = stage.pipelines[0]
    stage.consumed(
        [
            stage.content(
                pipeline, message("there", recipient="fr.health.samu76"), message_id="the-same"
            ),
            stage.content(
                pipeline, message("nowhere", recipient="fr.health.nowhere"), message_id="the-same"
            ),
        ]
    )
    there, nowhere = stage.published
    assert there.properties.message_id == nowhere.properties.message_id == "the-same"
    stage.answered([stage.return_of(nowhere), Confirm(1, 2, True, True)])
    assert identifiers(stage.published) == ["there", "nowhere", "nowhere"]
    assert (stage.last.code, stage.last.about) == (501, f"{SAMU.id}_nowhere")
    assert stage.acked == [(1, 1, True)]
    stage.confirm(3)
    assert stage.acked == [(1, 1, True), (1, 2, True)]
    assert stage.failures == []


def test_several_returns_before_one_multiple_confirm_each_get_their_own_report(
    stage: Stage,
) -> None:
    recipients = [SDIS.id if at % 3 else "fr.health.nowhere" for at in range(12)]
    stage.deliver(
        stage.pipelines[0],
        *(message(str(at), recipient=name) for at, name in enumerate(recipients)),
    )
    lost = [publish for publish in stage.published if "nowhere" in publish.key]
    stage.answered([*(stage.return_of(publish) for publish in lost), Confirm(1, 12, True, True)])
    reports = [publish for publish in stage.published if publish.kind == "report"]
    assert identifiers(reports) == ["0", "3", "6", "9"]


@pytest.mark.parametrize(
    "events",
    (
        [Confirm(1, 2, False, True)],
        [Confirm(1, 0, True, True)],
        [Confirm(1, 1, False, True), Confirm(1, 1, False, True)],
    ),
)
def test_inconsistent_publisher_confirms_close_the_connection(
    stage: Stage, events: list[Any]
) -> None:
    stage.deliver(stage.pipelines[0], message("a"))
    stage.answered(events)
    assert len(stage.failures) == 1


def test_a_return_without_a_publish_sequence_header_closes_the_connection(stage: Stage) -> None:
    stage.deliver(stage.pipelines[0], message("a"))
    stage.answered([replace(stage.return_of(stage.last), raw_properties=b"\x00\x00")])
    assert len(stage.failures) == 1 and stage.acked == []


# ---- the outcome table, cell by cell -------------------------------------------------------------


def open_output(stage: Stage, kind: OutputKind) -> Output:
    """Return an unconfirmed output of this kind, produced in the simplest way."""
    pipeline = stage.pipelines[0]
    if kind is OutputKind.FORWARD:
        stage.deliver(pipeline, message("a"))
    elif kind is OutputKind.REPORT:
        stage.deliver(pipeline, message("a", dateTimeExpires=when(-1)))
    elif kind is OutputKind.RETRY:
        stage.deliver(pipeline, message("a"))
        stage.confirm(1, stored=False)
    else:
        stage.deliver(pipeline, message("a"), redelivered=True, headers={"x-delivery-count": 8})
        if kind is not OutputKind.PARK:
            stage.confirm(1)
            stage.outcomes.clear()
    found = [output for output in pipeline.outputs._open.values() if output.kind is kind]
    return found[0]


def finish(stage: Stage, output: Output, outcome: Outcome) -> None:
    """Give an output an outcome in the way that the broker or the session would."""
    number = stage.last.number if stage.published else 0
    if outcome in (Outcome.SILENT, Outcome.FAILED):
        stage.finish(output, outcome)
        stage.proceed()
    elif outcome is Outcome.RETURNED:
        stage.give_back(stage.published[number - 1])
    else:
        stage.confirm(number, stored=outcome is Outcome.CONFIRMED)


@pytest.mark.parametrize(
    "kind, outcome", [cell for cell in TABLE if cell[0] not in OF_OTHER_VHOSTS]
)
def test_each_publish_outcome_triggers_the_action_listed_in_the_outcome_table(
    stage: Stage, kind: OutputKind, outcome: Outcome
) -> None:
    output = open_output(stage, kind)
    stage.now += 2.0
    before = len(stage.published)
    finish(stage, output, outcome)
    step = TABLE[kind, outcome]
    new = stage.published[before:]
    assert (kind, outcome, 2.0) in stage.outcomes
    recorded = {
        Step.LOG_FULL: UndeliverableReason.INBOX_FULL,
        Step.LOG_MISSING: UndeliverableReason.NO_INBOX,
    }
    assert stage.acked == ([(1, 1, True)] if step is Step.DONE or step in recorded else [])
    assert stage.unreported == ([(SAMU.id, recorded[step])] if step in recorded else [])
    assert (len(stage.held_up), len(stage.without_parking)) == (
        step is Step.HOLD,
        step is Step.RETURN_TO_SENDER,
    )
    expected = {Step.RETRY: "retry", Step.PARK: "park"} | dict.fromkeys(
        (Step.REFUSE, Step.PUBLISH_NEXT, Step.RETURN_TO_SENDER), "report"
    )
    assert [publish.kind for publish in new] == ([expected[step]] if step in expected else [])
    failures = {
        Step.OPEN_BREAKER: [BrokerFailure.SILENT],
        Step.RECONNECT: [BrokerFailure.NOT_STORED],
    }
    assert stage.broken == failures.get(step, [])
    assert (output.queue in stage.breaker.open) == (step is Step.OPEN_BREAKER)
    if new:
        stage.confirm_all()
        assert stage.acked == [(1, 1, True)]


# ---- the mark ------------------------------------------------------------------------------------


def test_the_possible_duplicate_header_is_set_only_on_messages_that_may_be_copies(
    stage: Stage,
) -> None:
    pipeline = stage.pipelines[0]
    forged = {"x-hub-possible-duplicate": True, "x-hub-origin": "replay"}
    stage.consumed(
        [
            stage.content(pipeline, message("fresh")),
            stage.content(pipeline, message("forged"), headers=forged),
            stage.content(pipeline, message("redelivered"), redelivered=True),
            stage.from_hub(pipeline, message("retried"), headers={"x-hub-attempt": 1}),
            stage.from_hub(pipeline, message("replay"), headers={"x-hub-origin": "replay"}),
            stage.content(pipeline, message("fresh")),
        ]
    )
    assert [publish.possible_duplicate for publish in stage.published] == [
        False,
        False,
        True,
        True,
        True,
        True,
    ]


def test_a_repeated_message_id_is_flagged_as_a_possible_duplicate_for_ten_minutes(
    stage: Stage,
) -> None:
    pipeline = stage.pipelines[0]
    stage.deliver(pipeline, message("a"))
    stage.now += 599
    stage.deliver(pipeline, message("a"))
    stage.now += 601
    stage.deliver(pipeline, message("a"))
    assert [publish.possible_duplicate for publish in stage.published] == [False, True, False]


def test_an_out_of_order_message_is_flagged_as_a_possible_duplicate_in_any_time_zone(
    stage: Stage,
) -> None:
    dates = (
        "12:00:40+02:00",
        "12:00:01+02:00",
        "13:00:02+03:00",
        "10:00:40+00:00",
        "09:00:41-01:00",
    )
    stage.deliver(
        stage.pipelines[0], *(message(date, dateTimeSent=f"2025-01-01T{date}") for date in dates)
    )
    assert [publish.possible_duplicate for publish in stage.published] == [
        False,
        True,
        True,
        False,
        False,
    ]


def test_a_message_resent_after_a_refusal_is_not_flagged_as_a_duplicate(stage: Stage) -> None:
    stage.deliver(stage.pipelines[0], message("a", dateTimeExpires=when(-1)), message("a"))
    assert stage.kinds == ["report", "forward"] and not stage.last.possible_duplicate


def test_the_report_about_a_refused_redelivery_is_flagged_as_a_possible_duplicate(
    stage: Stage,
) -> None:
    stage.deliver(stage.pipelines[0], message("a", dateTimeExpires=when(-1)), redelivered=True)
    assert stage.last.possible_duplicate


# ---- our own faults ------------------------------------------------------------------------------


class BrokenPack(EasyPack):
    def validate_content(self, content: Any) -> Verdict:
        if b"broken" in bytes(content):
            raise ZeroDivisionError
        return super().validate_content(content)


def broken(name: str) -> bytes:
    return message(name, content=["broken"])


def test_an_exception_during_routing_parks_the_message_and_the_worker_continues() -> None:
    stage = Stage(rules(BrokenPack()))
    stage.deliver(stage.pipeline(), message("a"), broken("b"), message("c"))
    assert [type(bug) for bug in stage.bugs] == [ZeroDivisionError]
    assert stage.kinds == ["forward", "park", "forward"]
    assert identifiers(stage.published) == ["a", "b", "c"]
    assert stage.published[1].headers["x-hub-reason"] == "internal_error"
    assert stage.published[1].body == broken("b")
    stage.confirm(1)
    stage.confirm(2)
    assert stage.acked_tags() == [1] and stage.last.code == 500
    stage.confirm(4, multiple=True)
    assert stage.acked_tags() == [1, 3]


def test_a_message_is_parked_without_a_report_when_building_the_report_raises(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(outputs, "report", lambda *_: 1 / 0)
    stage = Stage(rules(BrokenPack()))
    stage.deliver(stage.pipeline(), message("a"), broken("b"), message("c"))
    assert stage.kinds == ["forward", "park", "forward"]
    stage.confirm_all()
    assert stage.acked_tags() == [3] and stage.published[1].body == broken("b")
    assert stage.unreported == [(SAMU.id, UndeliverableReason.BUG)]


@pytest.mark.parametrize("levels", (600, 900, 20_000))
def test_a_deeply_nested_body_is_refused_or_parked_without_stopping_the_worker(levels: int) -> None:
    from tests.unit.router.core.making import pack

    stage = Stage(rules(pack()))
    nested = body(content=None)[:-1] + b',"content":' + b"[" * levels + b"]" * levels + b"}"
    stage.deliver(stage.pipeline(), nested, message("b"))
    assert stage.kinds[-1] == "forward" and stage.kinds[0] in ("report", "park")
    stage.confirm_all()
    assert stage.acked_tags() == [2]


def test_an_exception_while_building_a_publish_does_not_skip_a_sequence_number(
    stage: Stage, monkeypatch: pytest.MonkeyPatch
) -> None:
    """A number that is taken and not written would shift every later confirm to the wrong
    message."""
    pipeline = stage.pipelines[0]
    usual = UnconfirmedOutputs._new_method

    def failing(channel: UnconfirmedOutputs, output: Output) -> bytes:
        if output.queue == XML.inboxes[0]:
            raise ZeroDivisionError
        return usual(channel, output)

    monkeypatch.setattr(UnconfirmedOutputs, "_new_method", failing)
    stage.deliver(pipeline, message("a"), message("b", recipient=XML), message("c"))
    assert identifiers(stage.published) == ["a", "b", "c"]
    assert [publish.number for publish in stage.published] == [1, 2, 3]
    assert stage.shared.sizes.unsettled_bytes >= sum(
        len(publish.body) for publish in stage.published
    )
    stage.confirm_all()
    assert stage.shared.sizes.unsettled_bytes == 0
    assert stage.acked_tags() == [1, 3] and stage.failures == []


# ---- the hub's own queues ------------------------------------------------------------------------


def test_a_dead_letter_whose_report_fails_goes_to_a_retry_queue_bound_for_the_dead_letter_queue(
    stage: Stage,
) -> None:
    pipeline = stage.pipeline(names.DEAD_INBOX, Role.DEAD_INBOX)
    headers = {"x-hub-client": SAMU.id, "x-death": [{"reason": "expired", "queue": INBOX}]}
    stage.deliver(pipeline, message("a"), key=INBOX, exchange=names.DEAD_INBOX, headers=headers)
    assert (stage.last.kind, stage.last.key, stage.last.code) == ("report", INFO, 500)
    stage.not_running.add(INFO)
    stage.confirm(1, pipeline=pipeline, stored=False)
    assert (stage.last.kind, stage.last.exchange, stage.last.key) == (
        "retry",
        "hub.retry.1s",
        names.DEAD_INBOX,
    )
    stage.confirm(2, pipeline=pipeline)
    assert stage.acked_tags(pipeline) == [1]


def test_the_expiry_report_of_a_parked_message_is_retried_until_the_inbox_accepts_it(
    stage: Stage,
) -> None:
    stage.not_running.add(INFO)
    pipeline = stage.pipeline(names.DEAD_PARKED, Role.DEAD_PARKED)
    stage.deliver(
        pipeline,
        message("a"),
        key=names.PARKED,
        exchange=names.DEAD_PARKED,
        headers={"x-hub-client": SAMU.id},
    )
    for delay in (*names.RETRY_QUEUES, names.RETRY_QUEUES[-1]):
        assert (stage.last.key, stage.last.code, stage.last.about) == (INFO, 500, f"{SAMU.id}_a")
        stage.confirm(stage.last.number, pipeline=pipeline, stored=False)
        assert (stage.last.exchange, stage.last.key) == (delay.name, names.DEAD_PARKED)
        stage.confirm(stage.last.number, pipeline=pipeline)
        stage.consumed([stage.from_hub(pipeline, stage.last.body, headers=stage.last.headers)])
    assert len(stage.acked_tags(pipeline)) == 4
    stage.confirm(stage.last.number, pipeline=pipeline)
    assert len(stage.acked_tags(pipeline)) == 5 and "park" not in stage.kinds


def test_an_expired_parked_message_is_acked_when_building_its_report_raises(
    stage: Stage, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(outputs, "report", lambda *_: 1 / 0)
    pipeline = stage.pipeline(names.DEAD_PARKED, Role.DEAD_PARKED)
    stage.deliver(
        pipeline,
        message("a"),
        key=names.PARKED,
        exchange=names.DEAD_PARKED,
        headers={"x-hub-client": SAMU.id},
    )
    assert len(stage.bugs) == 1 and stage.published == [] and stage.acked_tags(pipeline) == [1]


def test_a_message_with_an_unknown_routing_key_is_parked(stage: Stage) -> None:
    pipeline = stage.pipeline(names.UNKNOWN_QUEUE, Role.UNKNOWN)
    stage.deliver(pipeline, message("a"), key="who.knows")
    assert stage.kinds == ["park"] and stage.last.headers["x-hub-reason"] == "unknown_key"


def test_the_log_recorder_is_notified_when_each_delivery_is_received_and_when_it_is_finished(
    stage: Stage,
) -> None:
    stage.deliver(
        stage.pipelines[0], message("a"), message("b", dateTimeExpires=when(-1)), b"", message("c")
    )
    assert [type(delivery.decision).__name__ for delivery in stage.received_from] == [
        "Forward",
        "Refuse",
        "Refuse",
        "Forward",
    ]
    stage.confirm_all()
    assert [delivery.tag for delivery, _ in stage.settlements] == [1, 2, 3, 4]
