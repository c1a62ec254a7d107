"""Tests of messages to clients in another vhost, of the vehicle state, and of their failures."""

import gc
import json
from typing import Any

import pytest
from msgspec.structs import replace

from router import names
from router.amqp.properties import parse
from router.conversions.convert import Side
from router.core.directory.clients import Client, Ordering
from router.core.directory.sharing import Sharing, SharingPolicy, SharingRule
from router.core.directory.vhost_view import Directory
from router.core.publishing.outcomes import TABLE, BrokerFailure, Outcome, OutputKind, Step
from router.core.publishing.outputs import Output
from router.core.publishing.waiting import AGAIN_SECONDS, AWAY_SECONDS, HELD_MAX_SECONDS
from router.core.routing.decisions import Relay
from router.core.routing.delivery import Role
from tests.support.conversions import SAMPLES
from tests.unit.router.conversions.making import use_case_in, whole
from tests.unit.router.core.making import FIRE, FLAT, SAMU, SAMU2
from tests.unit.router.session.stage import Stage
from tests.unit.router.session.two_vhosts import (
    AMBULANCE,
    CASE,
    HERE,
    THERE,
    a_case,
    changed,
    engine_leaves,
    listed,
    rules_between,
    vehicle,
)

KINDS = (OutputKind.RELAY, OutputKind.RECORD)


@pytest.fixture
def stage() -> Stage:
    made = Stage(rules_between(HERE, THERE))
    made.pipeline()
    return made


def statuses(output: Output) -> list[str]:
    return [
        each["state"]["status"]
        for each in use_case_in(output.body)["resourcesInfoCisu"]["resource"]
    ]


def settled(stage: Stage) -> bool:
    """Check that every input is acknowledged, and that no bytes count against the limits."""
    return (
        stage.shared.sizes.unsettled_bytes == stage.shared.sizes.pending_bytes == 0
        and not stage.bugs
    )


def test_a_message_relayed_to_another_vhost_is_acked_only_after_that_vhost_confirms(
    stage: Stage,
) -> None:
    stage.deliver(stage.pipelines[0], a_case())
    (output,) = stage.relayed
    assert (output.vhost, output.queue, list(use_case_in(output.body))) == (
        "there",
        FIRE.inboxes[0],
        ["createCase"],
    )
    assert stage.acked == [] and stage.published == []
    stage.answer(output, Outcome.CONFIRMED)
    assert stage.acked == [(1, 1, True)] and settled(stage)


@pytest.mark.parametrize("speaks_for", ((), ("fr.health",)))
def test_the_possible_duplicate_header_is_relayed_across_vhosts_only_for_a_partner_hub(
    speaks_for: tuple[str, ...],
) -> None:
    stage = Stage(rules_between(HERE, THERE, replace(SAMU, speaks_for=speaks_for), SAMU2))
    stage.deliver(stage.pipeline(), a_case(), headers={names.HEADER_POSSIBLE_DUPLICATE: True})
    (output,) = stage.relayed
    marked = parse(output.properties(1)).value(names.HEADER_POSSIBLE_DUPLICATE)
    assert marked is (True if speaks_for else None)


@pytest.mark.parametrize("there, recipient", ((THERE, FIRE), (HERE, FLAT)))
def test_client_headers_and_properties_are_not_relayed_to_another_emergency_service(
    there: Side, recipient: Client
) -> None:
    stage = Stage(rules_between(HERE, there))
    body = whole(SAMPLES["RS-EDA"], SAMU.id, recipient.id, f"{SAMU.id}_1")
    stage.deliver(stage.pipeline(), body, headers={"tracestate": "CANARY"}, message_id="CANARY")
    assert stage.relayed[0].properties(1).count(b"CANARY") == (0 if there is THERE else 2)


@pytest.mark.parametrize("use_case", ("RS-EDA", "RC-EDA"))
def test_the_sharing_policy_checks_the_message_type_both_before_and_after_conversion(
    use_case: str,
) -> None:
    no = SharingPolicy(rule=(SharingRule("no", False, use_cases=(use_case,)),))
    stage = Stage(replace(rules_between(HERE, THERE), sharing=Sharing(no, (SAMU, FIRE))))
    stage.deliver(stage.pipeline(), a_case())
    assert (
        stage.relayed == []
        and stage.last.code == 501
        and use_case in stage.last.error["errorCause"]
    )


def test_strict_order_is_kept_for_messages_relayed_to_another_vhost() -> None:
    stage = Stage(rules_between(HERE, THERE, replace(SAMU, ordering=Ordering.STRICT), SAMU2))
    stage.deliver(stage.pipeline(), a_case("1"), a_case("2"))
    stage.answer(stage.relayed[0], Outcome.NACKED)
    assert len(stage.relayed) == 1, "the second waits for the first"
    stage.now += AGAIN_SECONDS
    stage.try_held()
    stage.answer(stage.relayed[1], Outcome.CONFIRMED)
    stage.answer(stage.relayed[2], Outcome.CONFIRMED)
    ids = [json.loads(output.body)["distributionID"][-1] for output in stage.relayed]
    assert ids == ["1", "1", "2"] and stage.acked_tags() == [1, 2]


@pytest.mark.parametrize("kind, outcome", [cell for cell in TABLE if cell[0] in KINDS])
def test_each_outcome_of_a_cross_vhost_publish_triggers_the_action_in_the_outcome_table(
    stage: Stage, kind: OutputKind, outcome: Outcome
) -> None:
    pipeline = stage.pipelines[0]
    if kind is OutputKind.RELAY:
        stage.deliver(pipeline, a_case())
        stage.answer(stage.relayed[0], outcome)
    else:
        stage.deliver(pipeline, listed("1", vehicle("a", "DEPART")))
        stage.catch_up()
        stage.answer(stage.relayed[0], Outcome.CONFIRMED)
        (record,) = pipeline.outputs._open.values()
        assert (record.kind, record.exchange) == (OutputKind.RECORD, names.CASES)
        stage.finish(record, outcome)
    step = TABLE[kind, outcome]
    assert stage.acked == ([(1, 1, True)] if outcome is Outcome.CONFIRMED else [])
    assert stage.broken == ([BrokerFailure.NOT_STORED] if step is Step.RECONNECT else [])
    if step is Step.REFUSE:
        assert stage.last.code == 501
    if step is Step.RETRY and kind is OutputKind.RELAY:
        assert stage.last.kind == "retry"
    elif step is Step.RETRY:  # in its place: its client's next messages wait behind it
        stage.now += AGAIN_SECONDS
        stage.try_held()
        assert len(stage.relayed) == 2 and stage.relayed[0].body == stage.relayed[1].body


def test_a_vehicle_status_waits_until_the_previous_vehicle_state_is_confirmed(
    stage: Stage,
) -> None:
    pipeline, first = stage.pipelines[0], vehicle("a", "DEPART")
    stage.deliver(pipeline, listed("1", first), changed("2", first, "ARRIVEE", 1))
    assert stage.relayed == [] and stage.behind == [pipeline]
    stage.catch_up()
    stage.answer(stage.relayed[0], Outcome.CONFIRMED)
    assert len(stage.relayed) == 1, "the record is not confirmed"
    stage.confirm(1)
    assert [statuses(output) for output in stage.relayed] == [["DEPART"], ["ARRIVEE"]]
    stage.answer(stage.relayed[1], Outcome.CONFIRMED)
    stage.confirm(2)
    assert stage.acked_tags() == [1, 2] and settled(stage)


def test_vehicle_messages_held_for_an_unknown_client_are_relayed_in_order_once_it_is_added() -> (
    None
):
    """The directory version that adds the client releases all its messages at once."""
    known, first = rules_between(HERE, THERE), vehicle("a", "DEPART")
    stage = Stage(replace(known, directory=Directory((SAMU2,), "v")))
    stage.deliver(
        stage.pipeline(),
        listed("1", first),
        changed("2", first, "ARRIVEE", 1),
        changed("3", first, "PEC", 2),
    )
    stage.replace_rules(known)
    stage.catch_up()
    for number in (1, 2, 3):
        assert len(stage.relayed) == number
        stage.answer(stage.relayed[-1], Outcome.CONFIRMED)
        stage.confirm_all()
    assert [statuses(output) for output in stage.relayed] == [["DEPART"], ["ARRIVEE"], ["PEC"]]
    assert stage.acked_tags() == [1, 2, 3] and settled(stage)


def test_a_vehicle_status_redelivered_after_being_stored_converts_to_the_same_bytes(
    stage: Stage,
) -> None:
    """This happens after a crash between the vehicle state's confirm and the acknowledgement."""
    first = vehicle("a", "DEPART")
    messages = [listed("1", first), changed("2", first, "ARRIVEE", 1)]
    for body in (*messages, messages[-1]):
        stage.deliver(stage.pipelines[0], body)
        stage.catch_up()
        stage.answer(stage.relayed[-1], Outcome.CONFIRMED)
        stage.confirm_all()
    assert stage.relayed[1].body == stage.relayed[2].body and settled(stage)


def sent(stage: Stage, body: bytes, outcome: Outcome = Outcome.CONFIRMED) -> list[Output]:
    """Return what a message became in the other vhost, where each publish gets `outcome`."""
    before = len(stage.relayed)
    stage.deliver(stage.pipelines[0] if stage.pipelines else stage.pipeline(), body)
    stage.catch_up()
    made = stage.relayed[before:]
    for output in made:
        stage.answer(output, outcome)
    return made


@pytest.mark.parametrize("nacked", KINDS)
def test_a_retried_vehicle_list_is_acked_only_after_its_vehicle_state_is_confirmed(
    stage: Stage, nacked: OutputKind
) -> None:
    body = listed("1", vehicle("a", "DEPART"))
    first = sent(stage, body, Outcome.NACKED if nacked is OutputKind.RELAY else Outcome.CONFIRMED)
    for record in stage.pipelines[0].outputs.drain():
        stage.finish(record, Outcome.NACKED)
    stage.now += AGAIN_SECONDS
    stage.try_held()
    for output in stage.relayed[len(first) :]:
        stage.answer(output, Outcome.CONFIRMED)
    assert stage.acked == [] and stage.last.exchange == names.CASES
    stage.confirm(len(stage.published))
    assert stage.acked_tags() == [1]


def test_a_repeated_vehicle_list_is_relayed_each_time() -> None:
    stage = Stage(rules_between(THERE, HERE))
    assert [len(sent(stage, engine_leaves(number))) for number in "112"] == [2, 2, 2]
    assert stage.acked_tags() == [1, 2, 3] and settled(stage)


@pytest.mark.parametrize(
    "said, other", ((b".C1", b".C2"), (b'"Actual"', b'"Exercise"')), ids=("case", "exercise")
)
def test_vehicle_state_is_stored_separately_for_each_case_and_for_training_exercises(
    stage: Stage, said: bytes, other: bytes
) -> None:
    first = vehicle("a", "DEPART")
    for body in (listed("1", first), listed("2", vehicle("b", "PEC")).replace(said, other)):
        assert len(sent(stage, body)) == 1
        stage.confirm_all()
    assert statuses(sent(stage, changed("3", first, "ARRIVEE", 1))[0]) == ["ARRIVEE"]


@pytest.mark.parametrize("others", ((), (vehicle("a", "DEPART"),)), ids=("whole", "part"))
def test_a_list_with_an_omitted_vehicle_is_acked_only_after_its_report_is_confirmed(
    stage: Stage, others: tuple[dict[str, Any], ...]
) -> None:
    assert len(sent(stage, listed("1", AMBULANCE, *others))) == len(others)
    assert stage.last.exchange == names.CASES
    stage.confirm(1)
    assert (stage.last.code, stage.last.about, stage.acked) == (600, f"{SAMU.id}_1", [])
    assert AMBULANCE["resourceId"] in stage.last.error["errorCause"]
    stage.confirm(2)
    assert stage.acked_tags() == [1] and settled(stage)


@pytest.mark.parametrize("is_full", (True, False))
def test_a_nacked_report_about_omitted_vehicles_does_not_block_later_statuses_of_the_case(
    stage: Stage, is_full: bool
) -> None:
    first = vehicle("a", "DEPART")
    stage.not_running = set() if is_full else {SAMU.inbox("info")}
    sent(stage, listed("1", AMBULANCE, first))
    stage.confirm(1)
    stage.confirm(2, stored=False)
    assert (len(stage.unreported), stage.pipelines[0].inputs.held) == (
        (1, 0) if is_full else (0, 1)
    )
    assert len(sent(stage, changed("2", first, "ARRIVEE", 1))) == 1


@pytest.mark.parametrize("last", (Outcome.CONFIRMED, Outcome.NACKED))
def test_converted_copies_count_towards_the_memory_limit_until_the_broker_answers_for_all(
    last: Outcome,
) -> None:
    stage = Stage(rules_between(THERE, HERE))
    stage.deliver(stage.pipeline(), payload := engine_leaves("1"))
    first, second = stage.relayed
    sizes, all_bytes = stage.shared.sizes, len(payload) + len(first.body) + len(second.body)
    assert sizes.unsettled_bytes == all_bytes
    stage.answer(first, Outcome.CONFIRMED)
    assert sizes.unsettled_bytes == all_bytes
    stage.answer(second, last)
    assert (sizes.unsettled_bytes, sizes.pending_bytes) == (
        0,
        0 if last is Outcome.CONFIRMED else len(payload),
    )


def ids(outputs: list[Output]) -> list[str]:
    """Return the end of each distributionID, with a star if the duplicate flag is set."""
    marks = [
        parse(output.properties(1)).value(names.HEADER_POSSIBLE_DUPLICATE) for output in outputs
    ]
    own = [json.loads(output.body)["distributionID"].rpartition("_")[2] for output in outputs]
    return [name + "*" * bool(mark) for name, mark in zip(own, marks, strict=True)]


def test_a_vehicle_list_nacked_by_a_full_inbox_blocks_only_its_own_case_and_recipient(
    stage: Stage,
) -> None:
    first, its_case = (
        vehicle("a", "DEPART"),
        SAMPLES["RS-EDA"]["createCaseHealth"] | {"caseId": CASE},
    )
    update = whole({"createCaseHealth": its_case}, SAMU.id, FIRE.id, f"{SAMU.id}_update")
    sent(stage, listed("full", first), Outcome.NACKED)
    elsewhere = listed("elsewhere", first).replace(FIRE.id.encode(), b"fr.fire.sdis99")
    for body in (changed("status", first, "ARRIVEE", 1), update, a_case("other"), elsewhere):
        sent(stage, body)
        stage.confirm_all()
    assert ids(stage.relayed) == ["full", "other", "elsewhere"]
    stage.now += AGAIN_SECONDS
    stage.try_held()
    for _ in range(3):
        stage.answer(stage.relayed[-1], Outcome.CONFIRMED)
        stage.confirm_all()
    assert ids(stage.relayed[3:]) == ["full*", "status*", "update*"], "overtaken, so marked"
    assert settled(stage)


def test_an_emsi_waits_behind_the_vehicles_of_the_case_that_is_its_main_event(stage: Stage) -> None:
    def emsi(name: str, main_event: str) -> bytes:
        content = {
            "CONTEXT": {"ID": name, "MODE": "ACTUAL", "MSGTYPE": "UPDATE"},
            "EVENT": {"ID": name, "MAIN_EVENT_ID": main_event},
        }
        return whole({"emsi": content}, SAMU.id, FIRE.id, f"{SAMU.id}_{name}")

    sent(stage, listed("full", vehicle("a", "DEPART")), Outcome.NACKED)
    for body in (emsi("same", CASE), emsi("other", f"{CASE}2")):
        sent(stage, body)
    assert ids(stage.relayed) == ["full", "other"]
    stage.now += AGAIN_SECONDS
    stage.try_held()
    for _ in range(2):
        stage.answer(stage.relayed[-1], Outcome.CONFIRMED)
        stage.confirm_all()
    assert ids(stage.relayed[2:]) == ["full*", "same*"] and settled(stage)


def test_vehicle_messages_held_for_a_minute_are_parked_in_order_with_the_original_reason(
    stage: Stage,
) -> None:
    first = vehicle("a", "DEPART")
    sent(stage, listed("1", first), Outcome.NACKED)
    stage.deliver(stage.pipelines[0], changed("2", first, "ARRIVEE", 1))
    stage.now += HELD_MAX_SECONDS
    stage.try_held()
    stage.answer(stage.relayed[-1], Outcome.NACKED)
    stage.confirm_all()
    reports = [each for each in stage.published if each.kind != "park"]
    assert [(each.about[-1], "publish_nacked" in each.error["errorCause"]) for each in reports] == [
        ("1", True),
        ("2", True),
    ]
    assert settled(stage)


def test_vehicle_messages_held_for_a_full_inbox_use_at_most_half_the_prefetch() -> None:
    stage, first = Stage(rules_between(HERE, THERE)), vehicle("a", "DEPART")
    pipeline = stage.pipeline(prefetch=8)
    for number in range(20):
        for body in (listed(f"{number}", first), changed(f"{number}s", first, "ARRIVEE", 1)):
            sent(stage, body.replace(b".C1", b".C%d" % number), Outcome.NACKED)
            stage.confirm_all()
            assert pipeline.inputs.held <= 4
    assert stage.kinds == ["retry"] * 36 and not stage.bugs


def test_a_new_vehicle_status_under_a_reused_message_id_is_still_relayed(stage: Stage) -> None:
    first = vehicle("a", "DEPART")
    for body in (
        listed("1", first),
        changed("2", first, "ARRIVEE", 1),
        changed("2", first, "PEC", 2),
    ):
        sent(stage, body)
        stage.confirm_all()
    assert [statuses(output) for output in stage.relayed] == [["DEPART"], ["ARRIVEE"], ["PEC"]]


def test_a_vehicle_list_whose_vehicle_state_would_exceed_the_max_message_size_is_refused() -> None:
    stage = Stage(replace(rules_between(HERE, THERE), max_message_bytes=8192))
    for number, case in enumerate((b".C1", b".C2", b".C2")):
        vehicles = [vehicle(f"{number}{letter}" * 450, "DEPART") for letter in "abcd"]
        sent(stage, listed(f"{number}", *vehicles).replace(b".C1", case))
        stage.confirm_all()
    assert [len(each.body) < 8192 for each in stage.published if each.exchange == names.CASES] == [
        True,
        True,
    ]
    assert "too many vehicles" in stage.last.error["errorCause"]


def test_vehicle_messages_with_an_unknown_routing_key_are_relayed_one_at_a_time(
    stage: Stage,
) -> None:
    """Messages arrive in that queue while their client's dispatch queue is missing."""
    pipeline, first = stage.pipeline(names.UNKNOWN_QUEUE, Role.UNKNOWN), vehicle("a", "DEPART")
    stage.deliver(pipeline, listed("1", first), changed("2", first, "ARRIVEE", 1))
    stage.catch_up()
    for number in (1, 2):
        assert len(stage.relayed) == number
        stage.answer(stage.relayed[-1], Outcome.CONFIRMED)
        stage.confirm_all()
    assert (
        statuses(stage.relayed[1]) == ["ARRIVEE"]
        and stage.acked_tags(pipeline) == [1, 2]
        and settled(stage)
    )


def test_vehicle_messages_are_held_while_the_vehicle_stream_cannot_be_read(stage: Stage) -> None:
    stage.deliver(stage.pipelines[0], listed("1", vehicle("a", "DEPART")))
    stage.catch_up(done=False)
    assert [reason for _, reason in stage.held_up] == ["cases_unread"] and stage.relayed == []
    body = whole(SAMPLES["RS-EDA"], SAMU2.id, FIRE.id)
    stage.deliver(stage.pipelines[0], body, key=SAMU2.publish_keys[0])
    assert len(stage.relayed) == 1, "another client's case does not wait for the stream"
    stage.now += AGAIN_SECONDS
    stage.try_held()
    stage.catch_up()
    assert statuses(stage.relayed[-1]) == ["DEPART"]


def test_a_status_of_an_unlisted_vehicle_is_refused_without_blocking_later_messages(
    stage: Stage,
) -> None:
    stage.deliver(
        stage.pipelines[0], changed("1", vehicle("a", "DEPART"), "ARRIVEE", 1), a_case("2")
    )
    stage.catch_up()
    assert (stage.last.code, stage.last.about) == (600, f"{SAMU.id}_1")
    stage.confirm_all()
    assert len(stage.relayed) == 1


def test_a_message_converted_into_several_is_acked_only_after_all_are_confirmed() -> None:
    stage = Stage(rules_between(THERE, HERE))
    stage.pipeline()
    stage.deliver(stage.pipelines[0], engine_leaves("1"), engine_leaves("1"))
    stage.catch_up()
    first, second = stage.relayed
    assert [list(use_case_in(output.body)) for output in stage.relayed] == [
        ["resourcesInfo"],
        ["resourcesStatus"],
    ]
    stage.answer(second, Outcome.CONFIRMED)
    assert stage.acked == []
    stage.answer(first, Outcome.CONFIRMED)
    assert stage.acked_tags() == [1] and stage.published == [], (
        "nothing is recorded of the fire service's vehicles"
    )


def test_finished_cross_vhost_messages_are_freed_without_the_garbage_collector() -> None:
    """Collections are so rare that a worker would keep 100 MB of settled messages."""
    gc.collect()
    gc.disable()
    try:
        for source, target, body, count in (
            (HERE, THERE, a_case(), 1),
            (THERE, HERE, engine_leaves("1"), 2),
        ):
            stage = Stage(rules_between(source, target))
            stage.deliver(stage.pipeline(), body)
            stage.catch_up()
            assert len(stage.relayed) == count
            while stage.relayed:
                stage.answer(stage.relayed.pop(), Outcome.CONFIRMED)
            assert [
                made
                for made in gc.get_objects()
                if type(made) is Output and made.kind is OutputKind.RELAY
            ] == []
    finally:
        gc.enable()


def test_a_recipient_behind_a_partner_hub_on_another_vhost_is_reached_through_that_hub(
    stage: Stage,
) -> None:
    stage.deliver(
        stage.pipelines[0], whole(SAMPLES["RS-EDA"], SAMU.id, "fr.fire.sdis99", f"{SAMU.id}_1")
    )
    (output,) = stage.relayed
    assert (output.vhost, output.queue, list(use_case_in(output.body))) == (
        "there",
        FIRE.inboxes[0],
        ["createCase"],
    )


def test_a_partner_hub_cannot_send_as_a_client_of_another_vhost() -> None:
    partner = replace(FIRE, id="fr.fire.partner", speaks_for=("fr.fire.hub",))
    between = rules_between(HERE, HERE, partner, SAMU)
    stage = Stage(between)
    body = whole(SAMPLES["RC-EDA"], FIRE.id, SAMU.id, f"{FIRE.id}_1")
    stage.deliver(stage.pipeline(partner.dispatch_queue), body, key=partner.publish_keys[0])
    assert stage.last.code == 200 and FIRE.id in stage.last.error["errorCause"]


def test_a_case_relayed_to_the_fire_service_has_no_medical_notes_or_birth_date(
    stage: Stage,
) -> None:
    stage.deliver(stage.pipelines[0], a_case())
    assert isinstance(stage.received_from[0].decision, Relay)
    assert b"medicalNote" not in stage.relayed[0].body and b"birthDate" not in stage.relayed[0].body


def test_vehicle_messages_are_held_during_a_target_vhost_outage_until_the_first_goes_to_retry() -> (
    None
):
    stage, first = Stage(rules_between(HERE, THERE)), vehicle("a", "DEPART")
    pipeline = stage.pipeline(prefetch=4)
    stage.deliver(
        pipeline,
        listed("0", first),
        *(changed(str(turn), first, "ARRIVEE", turn) for turn in (1, 2, 3)),
    )
    stage.catch_up()
    for turn in range(int(AWAY_SECONDS / AGAIN_SECONDS) + 1):
        assert stage.published == [], turn
        stage.answer(stage.relayed[-1], Outcome.FAILED)
        stage.now += AGAIN_SECONDS
        stage.try_held()
    assert [each.kind for each in stage.published] == ["retry"]


def test_a_vehicle_list_whose_vehicle_state_is_nacked_is_held_ahead_of_newer_lists(
    stage: Stage,
) -> None:
    """From a retry queue it would come back behind a newer list, and replace that one's
    vehicles."""
    sent(stage, listed("1", AMBULANCE))
    stage.confirm(1, stored=False)
    assert sent(stage, listed("2", vehicle("a", "DEPART"))) == []
    assert [each.exchange for each in stage.published] == [names.CASES] and stage.pipelines[
        0
    ].inputs.held == 2


def test_a_message_waiting_for_the_vehicle_stream_is_not_relayed_after_its_consumer_stops(
    stage: Stage,
) -> None:
    stage.deliver(stage.pipelines[0], listed("1", vehicle("a", "DEPART")))
    stage.leave(stage.pipelines[0])
    stage.catch_up()
    assert stage.relayed == [] and settled(stage)


def test_a_message_retried_for_an_unreadable_vehicle_stream_no_longer_counts_as_held() -> None:
    """The client has meanwhile left strict order, so the message belongs to no sequence."""
    stage = Stage(rules_between(HERE, THERE, replace(SAMU, ordering=Ordering.STRICT), SAMU2))
    stage.deliver(pipeline := stage.pipeline(), listed("1", vehicle("a", "DEPART")))
    stage.replace_rules(rules_between(HERE, THERE))
    stage.catch_up(done=False)
    assert (stage.kinds, pipeline.inputs.held, len(pipeline.inputs)) == (["retry"], 0, 1)


def test_a_refused_vehicle_status_whose_report_is_nacked_is_retried_instead_of_held(
    stage: Stage,
) -> None:
    stage.not_running.add(SAMU.inbox("info"))
    sent(stage, changed("1", vehicle("a", "DEPART"), "ARRIVEE", 1))
    stage.confirm(1, stored=False)
    assert stage.kinds == ["report", "retry"]


@pytest.mark.parametrize("speaks_for", ((), ("fr.fire",)))
def test_the_overdue_notice_header_crosses_vhosts_only_if_a_partner_hub_set_it(
    speaks_for: tuple[str, ...],
) -> None:
    stage = Stage(rules_between(HERE, THERE, replace(SAMU, speaks_for=speaks_for), SAMU2))
    stage.deliver(stage.pipeline(), a_case(), headers={names.HEADER_NOT_FINAL: True})
    assert parse(stage.relayed[0].properties(1)).value(names.HEADER_NOT_FINAL) is (
        True if speaks_for else None
    )
