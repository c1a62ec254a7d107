"""Tests the checks across a run's messages: time order, surplus messages and contradictions."""

from copy import deepcopy
from datetime import UTC, datetime
from typing import Any

import pytest

from clientlib.compose import date_time
from clientlib.messages import USE_CASES
from tests.support.recette import (
    EDITOR,
    NOW,
    PACK,
    acknowledge,
    envelope_of,
    new_run,
    report_of,
    send,
    take,
    take_whole,
)
from web.sandbox.recette import report
from web.sandbox.recette.book import OWN_BOOK, RecetteCase, RecetteStep, find_files, read_book
from web.sandbox.recette.run import Run
from web.sandbox.recette.values import Mark, ValueOutcome
from web.sandbox.recette.verdicts import (
    RecetteVerdict,
    verdict_of,
    verdict_of_step,
    verdict_of_value,
)

Content = dict[str, Any]
BOOK = "fr.health.samu001"
YESTERDAY = -86_400


def at(seconds: float) -> str:
    return date_time(datetime.fromtimestamp(NOW + seconds, UTC))


def opening(who: str, **more: Any) -> Content:
    fields = {
        "caseId": f"{who}.D1",
        "creation": at(0),
        "qualification": {},
        "location": {},
        "owner": who,
    }
    return {"createCaseHealth": fields | more}


def update(who: str, **more: Any) -> Content:
    return {
        "createCaseHealthUpdate": {"caseId": f"{who}.D1", "freetext": "Massage en cours"} | more
    }


def status(who: str, name: str, seconds: float) -> Content:
    state = {"datetime": at(seconds), "status": name}
    return {
        "resourcesStatus": {
            "caseId": f"{who}.D1",
            "resourceId": f"{who}.resource.1",
            "state": state,
        }
    }


def response(request: Content, answer: str, seconds: float = 0) -> Content:
    asked = request["resourcesRequest"]
    ids = {"caseId": asked["caseId"], "requestId": asked["request"]["requestId"]}
    return {"resourcesResponse": ids | {"response": {"datetime": at(seconds), "answer": answer}}}


REQUEST = {
    "resourcesRequest": {
        "caseId": f"{BOOK}.D1",
        "request": {"requestId": "r", "datetime": at(YESTERDAY)},
    }
}


def run_of(*steps: tuple[Any, Content], is_attended: bool = False) -> Run:
    made = (
        RecetteStep(
            f"{number:02d}", side, "f", model=USE_CASES[next(iter(content))], content=content
        )
        for number, (side, content) in enumerate(steps, 1)
    )
    return new_run(RecetteCase("15-15", "Essai", "", tuple(made)), is_attended=is_attended)


def wrong_paths(run: Run) -> list[tuple[int, str]]:
    return [
        (number, value.path)
        for number, attempt in enumerate(run.attempts)
        for value in attempt.values
        if verdict_of_value(value, run.is_attended) is RecetteVerdict.WRONG
    ]


def answered(seconds: float = 0, *, is_attended: bool = False) -> tuple[Run, Content]:
    """Return a run in which the vendor has accepted the robot's request, and that request."""
    accepted = response(REQUEST, "ACCEPTEE", YESTERDAY + 60)
    run = run_of(
        ("receive", REQUEST), ("send", accepted), ("receive", opening(BOOK, creation=at(YESTERDAY)))
    )
    run.is_attended = is_attended
    request = send(run, 0)
    assert request is not None
    acknowledge(run, "robot_0")
    take(run, "accepted", response(request, "ACCEPTEE", seconds))
    send(run, 2)
    acknowledge(run, "robot_2")
    return run, request


def test_refusing_a_request_after_accepting_it_fails_the_acceptance_step() -> None:
    run, request = answered()
    assert verdict_of(run) is RecetteVerdict.UNSEEN
    for _copy in range(2):
        take(run, "refused", response(request, "REFUSEE"))
    assert wrong_paths(run) == [(1, "+1")] and verdict_of(run) is RecetteVerdict.WRONG
    summary = report_of(run)
    assert "aucune étape ne demande" in report.as_html(summary, "fr")
    assert "aucune étape ne demande" in report.as_junit(summary).decode()


def test_a_tester_can_accept_a_surplus_message_with_a_reason() -> None:
    run, request = answered(is_attended=True)
    run.attempts[-1].ended_at = 0.0  # after the last step, the message would not count
    take(run, "again", response(request, "ACCEPTEE"))
    (surplus,) = (value for value in run.attempts[1].values if value.kind is ValueOutcome.SURPLUS)
    surplus.mark, surplus.comment = Mark.CLOSE, "double clic"
    assert verdict_of_step(run.attempts[1], True) is RecetteVerdict.CLOSE


def test_an_acceptance_run_counts_a_message_sent_before_the_case_was_created_as_surplus() -> None:
    run = run_of(("send", opening(BOOK)))
    take(run, "elsewhere", status("fr.health.other", "DEPART", 0))
    take(run, "early", status(EDITOR, "DEPART", 0))
    take(run, "opening", opening(EDITOR))
    assert [
        value.received for value in run.attempts[0].values if value.kind is ValueOutcome.SURPLUS
    ] == ["early"]


@pytest.mark.parametrize(
    ("seconds", "is_right"), [(-7200, False), (-200, True), (0, True), (3600, False)]
)
def test_an_answer_dated_before_its_request_or_in_the_future_fails_its_acceptance_step(
    seconds: int, is_right: bool
) -> None:
    run, _ = answered(seconds)
    assert wrong_paths(run) == ([] if is_right else [(1, "$.resourcesResponse.response.datetime")])


@pytest.mark.parametrize(
    ("seconds", "is_right"), [(-7200, False), (-1, False), (0, True), (2, True)]
)
def test_a_vehicle_status_dated_before_the_previous_one_fails_its_acceptance_step(
    seconds: int, is_right: bool
) -> None:
    run = run_of(
        ("send", status(BOOK, "DEPART", YESTERDAY)),
        ("send", status(BOOK, "ARRIVEE", YESTERDAY + 600)),
    )
    take(run, "left", status(EDITOR, "DEPART", 0))
    take(run, "arrived", status(EDITOR, "ARRIVEE", seconds))
    assert wrong_paths(run) == ([] if is_right else [(1, "$.resourcesStatus.state.datetime")])


@pytest.mark.parametrize(("seconds", "is_right"), [(-7200, False), (-60, True)])
def test_a_note_dated_hours_before_the_case_in_the_same_message_fails_its_acceptance_step(
    seconds: int, is_right: bool
) -> None:
    def with_note(who: str, opened: float, noted: float) -> Content:
        return opening(
            who, creation=at(opened), medicalNote=[{"creation": at(noted), "freetext": "Conscient"}]
        )

    run = run_of(("send", with_note(BOOK, YESTERDAY, YESTERDAY + 120)))
    take(run, "opening", with_note(EDITOR, 0, seconds))
    assert wrong_paths(run) == (
        [] if is_right else [(0, "$.createCaseHealth.medicalNote[0].creation")]
    )


@pytest.mark.parametrize(
    ("extra", "wrong"),
    [
        (
            {"qualification": {"details": {"priority": "P3", "status": "CLOTURE"}}},
            ["qualification.details.priority", "qualification.details.status"],
        ),
        (
            {
                "qualification": {
                    "details": {"priority": "P0", "status": "ACTIF", "careLevel": "R1"}
                }
            },
            [],
        ),
        ({"patient": [{"patientId": "p1", "detail": {"age": "P7Y"}}]}, ["patient[0].detail.age"]),
        ({"patient": [{"patientId": "p1", "detail": {"age": "P70Y", "weight": 80}}]}, []),
        ({"patient": [{"patientId": "p2"}]}, ["patient"]),
        (
            {"medicalNote": [{"patientId": "p2", "freetext": "Allergie"}]},
            ["medicalNote[0].patientId"],
        ),
        ({"owner": "fr.health.samu999"}, ["owner"]),
        ({"owner": EDITOR, "senderCaseId": "D1"}, []),
    ],
)
def test_an_extra_field_fails_its_acceptance_step_only_if_it_contradicts_earlier_messages(
    extra: Content, wrong: list[str]
) -> None:
    facts = {
        "qualification": {"details": {"priority": "P0"}},
        "patient": [{"patientId": "p1", "detail": {"age": "P70Y"}}],
    }
    run = run_of(("send", opening(BOOK, **facts)), ("send", update(BOOK)))
    take(run, "opening", opening(EDITOR, **facts))
    take(run, "update", update(EDITOR, **extra), kind="Update")
    assert wrong_paths(run) == [(1, f"$.createCaseHealthUpdate.{path}") for path in wrong]


def test_an_extra_status_that_reverts_the_progress_of_a_vehicle_fails_its_acceptance_step() -> None:
    def vehicles(who: str, **more: Any) -> Content:
        return {
            "resourcesInfo": {
                "caseId": f"{who}.D1",
                "resource": [{"resourceId": f"{who}.resource.1"} | more],
            }
        }

    run = run_of(("send", status(BOOK, "ARRIVEE", YESTERDAY)), ("send", vehicles(BOOK)))
    take(run, "arrived", status(EDITOR, "ARRIVEE", 0))
    take(run, "vehicles", vehicles(EDITOR, state=[{"datetime": at(5), "status": "DECISION"}]))
    assert wrong_paths(run) == [(1, "$.resourcesInfo.resource")]


def test_an_emergency_case_that_becomes_a_drill_halfway_fails_that_acceptance_step() -> None:
    run = run_of(("send", opening(BOOK)), ("send", update(BOOK)))
    take(run, "opening", opening(EDITOR))
    take(run, "update", update(EDITOR), status="Exercise")
    assert wrong_paths(run) == [(1, "$.distributionStatus")]


@pytest.mark.parametrize(("lat", "is_right"), [(49.1829, True), (43.3, False)])
def test_an_extra_position_fails_its_acceptance_step_only_if_it_moves_the_emergency_location(
    lat: float, is_right: bool
) -> None:
    def placed(who: str, lat: float) -> Content:
        return opening(who, location={"geometry": {"point": {"coord": {"lat": lat, "lon": -0.37}}}})

    run = run_of(("send", placed(BOOK, 49.18)), ("send", opening(BOOK)))
    take(run, "opening", placed(EDITOR, 49.18))
    take(run, "again", placed(EDITOR, lat))
    assert wrong_paths(run) == (
        [] if is_right else [(1, "$.createCaseHealth.location.geometry.point.coord")]
    )


@pytest.mark.parametrize(
    ("text", "is_right"), [("Allergie  connue " * 30, True), ("Vu", True), ("RAS", False)]
)
def test_an_extra_note_fails_its_acceptance_step_only_if_it_rewrites_an_earlier_note(
    text: str, is_right: bool
) -> None:
    notes = [{"medicalNoteId": "n1", "freetext": each} for each in ("Allergie connue " * 30, "Vu")]
    run = run_of(("send", opening(BOOK, medicalNote=notes)), ("send", update(BOOK)))
    take(run, "opening", opening(EDITOR, medicalNote=notes))
    take(run, "update", update(EDITOR, medicalNote=[{"medicalNoteId": "n1", "freetext": text}]))
    assert wrong_paths(run) == (
        [] if is_right else [(1, "$.createCaseHealthUpdate.medicalNote[0].freetext")]
    )


@pytest.mark.parametrize(("request_id", "is_right"), [("r1", False), ("r2", True)])
def test_an_extra_deadline_fails_its_acceptance_step_only_if_it_changes_an_earlier_request(
    request_id: str, is_right: bool
) -> None:
    def request(who: str, request_id: str, **more: Any) -> Content:
        return {
            "resourcesRequest": {"caseId": f"{who}.D1", "request": {"requestId": request_id} | more}
        }

    run = run_of(
        ("send", request(BOOK, "r1", deadline="DEL0")), ("send", request(BOOK, request_id))
    )
    take(run, "first", request(EDITOR, "r1", deadline="DEL0"))
    take(run, "second", request(EDITOR, request_id, deadline="RDV"))
    assert wrong_paths(run) == ([] if is_right else [(1, "$.resourcesRequest.request.deadline")])


@pytest.mark.parametrize(("seconds", "is_right"), [(-200, True), (-3600, False)])
def test_an_envelope_dated_before_the_acceptance_run_began_fails_its_step(
    seconds: int, is_right: bool
) -> None:
    run = run_of(("send", opening(BOOK)))
    take_whole(run, envelope_of("opening", opening(EDITOR), NOW + seconds))
    assert wrong_paths(run) == ([] if is_right else [(0, "$.dateTimeSent")])


def test_a_second_message_content_in_one_envelope_fails_its_acceptance_step() -> None:
    run = run_of(("send", opening(BOOK)))
    envelope = envelope_of("opening", opening(EDITOR))
    envelope["content"] += envelope_of("opening", update(EDITOR))["content"]
    take_whole(run, envelope)
    assert wrong_paths(run) == [(0, "$.content[1]")]


@pytest.mark.parametrize(
    ("field", "value", "is_wrong"),
    [
        ("complete", "VAUDREY Gérard", False),
        ("complete", None, False),
        ("complete", "Mireille Vaudrey", True),
        ("age", "P65Y", False),
        ("age", "P65M", True),
    ],
)
def test_the_shipped_book_fails_a_patients_name_or_age_only_if_it_contradicts_the_scenario(
    field: str, value: str | None, is_wrong: bool
) -> None:
    book, _ = read_book(
        "ours", OWN_BOOK.read_bytes(), find_files(OWN_BOOK.read_bytes(), OWN_BOOK.parent), [PACK]
    )
    assert book is not None
    step = book.cases[0].steps[0]
    run = new_run(RecetteCase("15-15", "Test", "", (step,)))
    content = deepcopy(step.content)
    case = content["createCaseHealth"]
    case["owner"] = EDITOR
    patient = case["patient"][0]
    fields = patient["detail"] if field == "age" else patient["identity"]["nonStrictFeatures"]
    fields.pop(field, None)
    fields |= {field: value} if value else {}

    take(run, "opening", content)

    assert [path.rpartition(".")[2] for _, path in wrong_paths(run)] == [field] * is_wrong
