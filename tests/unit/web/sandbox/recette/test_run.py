"""Tests that acceptance steps end only on evidence, and that all reports give one verdict."""

from copy import deepcopy
from typing import Any

import msgspec
import pytest
from junitparser import JUnitXml
from msgspec.structs import replace

from router.names import KIND_OF_DISTRIBUTION
from tests.support.recette import (
    EDITOR,
    MODELS,
    NOW,
    PACK,
    ROBOT,
    acknowledge,
    case_of,
    new_run,
    report_of,
    send,
    take,
    without_cut,
)
from web.sandbox.recette import report, step_content, transitions, view
from web.sandbox.recette.book import RecetteCase, own_book
from web.sandbox.recette.play import mutate
from web.sandbox.recette.run import Run
from web.sandbox.recette.values import Mark, ValueOutcome, latest_moment
from web.sandbox.recette.values import case_of as case_id_of
from web.sandbox.recette.verdicts import (
    RecetteVerdict,
    verdict_of,
    verdict_of_step,
    verdict_of_value,
)

BOOK = own_book(PACK)
assert BOOK is not None


def wrong_paths(run: Run) -> dict[int, list[str]]:
    return {
        at: [
            value.path
            for value in attempt.values
            if verdict_of_value(value, False) is RecetteVerdict.WRONG
        ]
        for at, attempt in enumerate(run.attempts)
        if verdict_of_step(attempt, False) is not RecetteVerdict.RIGHT
    }


def play(case: RecetteCase, wrong_at: int = -1, seed: int = 0) -> tuple[Run, str]:
    """Play the vendor's side. Return the run, and the path that was made wrong."""
    run, path = new_run(case), ""
    for at, step in enumerate(case.steps):
        if (content := send(run, at)) is None:
            seen = view.describe(run, MODELS, "fr")["steps"][at]
            content = seen["awaited"]["example"]
            if at == wrong_at:
                content, path = mutate(seen, PACK, MODELS, seed) or (content, "")
            assert (
                take(run, f"editor_{at}", content, kind=step.distribution_kind, status=step.status)
                == at
            )
        elif not step.is_answer:
            acknowledge(run, f"robot_{at}" + "x" * (at == wrong_at))
            path = "$.reference.distributionID" if at == wrong_at else path
        assert PACK.use_cases[step.root].validate(content[step.root]).faults == ()
        transitions.expire(run, NOW + 61, 0)
    return run, path


@pytest.mark.parametrize("case", [*map(without_cut, BOOK.cases)], ids=lambda case: case.label)
def test_a_shipped_acceptance_case_passes_and_one_wrong_value_fails_only_its_step(
    case: RecetteCase,
) -> None:
    assert verdict_of(play(case)[0]) is RecetteVerdict.UNSEEN
    for at, step in enumerate(case.steps):
        for seed in range(2 if step.type == "send" else not step.is_answer):
            run, path = play(case, at, seed)
            assert wrong_paths(run) == {at: [path]}


def test_the_robot_partner_generates_fresh_ids_and_dates_and_reuses_the_ids_of_the_client() -> None:
    case = case_of(
        ("send", "chest-request"), ("receive", "chest-answer"), ("receive", "chest-engaged")
    )
    run, request = new_run(case), deepcopy(case.steps[0].content)
    request["resourcesRequest"]["caseId"] = "fr.health.samu940.D7"
    request["resourcesRequest"]["request"]["requestId"] = "fr.health.samu940.request.9"
    send(run, 0)
    take(run, "e", request)
    answer, vehicles = send(run, 1), send(run, 2)
    assert (
        answer
        and vehicles
        and {case_id_of(answer), case_id_of(vehicles)} == {"fr.health.samu940.D7"}
    )
    assert answer["resourcesResponse"]["requestId"] == "fr.health.samu940.request.9"
    made, book = (
        each["resourcesInfo"]["resource"][0]["resourceId"]
        for each in (vehicles, case.steps[2].content)
    )
    assert made != book and NOW - 600 < latest_moment(vehicles) <= NOW + 120


@pytest.mark.parametrize("side", ["send", "receive"])
def test_acceptance_test_values_marked_as_overridden_become_the_id_of_the_robot_partner(
    side: str,
) -> None:
    run = new_run(case := case_of((side, "chest-case"), overridden=("$.createCaseHealth.owner",)))
    if (content := send(run, 0)) is not None:
        assert content["createCaseHealth"]["owner"] == ROBOT
    else:
        take(run, "e", case.steps[0].content)
        assert wrong_paths(run) == {0: ["$.createCaseHealth.owner"]}


@pytest.mark.parametrize(
    ("answer", "path"),
    [
        (None, ""),
        ({"about": "robot_9"}, "$.reference.distributionID"),
        ({"about": "robot_0", "refused": True}, "$.reference.refused"),
        ({"about": "robot_0", "step": "ERREUR"}, "$.reference.step"),
        ({"about": "robot_0", "kind": "Report"}, "$.distributionKind"),
    ],
)
def test_a_missing_or_wrong_acknowledgement_fails_its_acceptance_step_until_the_step_is_replayed(
    answer: dict[str, Any] | None, path: str
) -> None:
    run = new_run(case_of(("receive", "chest-case")))
    send(run, 0)
    if answer is not None:
        acknowledge(run, **answer)
    assert not transitions.expire(run, NOW + 100, hub_back_at=NOW + 50)
    has_timed_out = transitions.expire(run, NOW + 110, hub_back_at=NOW + 50)
    assert any("outage" in each.text[1] for each in run.attempts[0].remarks) == has_timed_out
    acknowledge(run, "robot_0", step="INTEGRE")  # too late
    assert wrong_paths(run) == {0: [path]}
    transitions.reopen(run, 0, NOW + 200)
    acknowledge(run, "robot_0", step="CONSULTE")
    assert wrong_paths(run) == {}


def test_an_acceptance_step_still_times_out_after_the_tester_moves_on() -> None:
    run = new_run(case_of(("receive", "chest-request"), ("send", "chest-answer")), is_attended=True)
    send(run, 0)
    send(run, 1)
    assert [transitions.expire(run, NOW + seconds, 0) for seconds in (59, 61, 3600)] == [
        False,
        True,
        False,
    ]
    assert run.attempts[0].values[0].why[1] == "No acknowledgement within 60 s."
    assert verdict_of(run) is RecetteVerdict.WRONG and not run.attempts[1].ended_at


@pytest.mark.parametrize(
    ("label", "at", "changes", "right"),
    [
        ("Malaise", 0, {}, ["Report", "Update"]),
        ("Malaise", 0, {"kind": "Cancel"}, ["Cancel"]),
        ("Malaise", 3, {}, ["Ack"]),
        ("Dossier sans adresse", 1, {}, ["Error"]),
        # As a public book has it.
        ("Détresse", 5, {"kind": "", "type": "send"}, ["Report", "Update", "Cancel"]),
    ],
)
def test_a_message_whose_envelope_declares_the_wrong_kind_fails_its_acceptance_step(
    label: str, at: int, changes: dict[str, str], right: list[str]
) -> None:
    step = replace((case := own_case(label)).steps[at], **changes)
    for kind in KIND_OF_DISTRIBUTION:
        run = new_run(replace(case, steps=(step,)))
        take(run, "e", step_content.write(run, 0)[0], kind=kind)
        assert wrong_paths(run) == ({} if kind in right else {0: ["$.distributionKind"]})


@pytest.mark.parametrize(
    ("due", "sent", "wrong"),
    [("Exercise", "Actual", {0: ["$.distributionStatus"]}), ("Actual", "Exercise", {})],
)
def test_a_real_message_fails_an_exercise_step_but_an_exercise_message_passes_a_real_step(
    due: str, sent: str, wrong: dict[int, list[str]]
) -> None:
    run = new_run(case_of(("send", "chest-case"), status=due))
    take(run, "e", step_content.write(run, 0)[0], status=sent)
    assert wrong_paths(run) == wrong


def test_the_acceptance_step_for_a_mission_report_expects_the_case_number_as_event_id() -> None:
    case = own_case("Accident de la route · côté pompiers")
    run = new_run(replace(case, steps=(case.steps[0], case.steps[-1])))
    take(run, "e", {"createCase": case.steps[0].content["createCase"] | {"senderCaseId": "A7"}})
    send(run, 1)
    step = view.describe(run, MODELS, "fr")["steps"][1]
    assert {value["path"]: value["due"] for value in step["awaited"]["values"]}[
        "$.emsi.EVENT.ID"
    ] == "A7"
    assert "EVENT.ID" in step["description"] and "senderCaseId" in step["description"]


def test_a_duplicate_or_unrelated_message_does_not_complete_an_acceptance_step() -> None:
    case = case_of(("send", "chest-arrived"), ("send", "chest-arrived"))
    run, status = new_run(case), case.steps[0].content
    elsewhere = {"resourcesStatus": status["resourcesStatus"] | {"caseId": "fr.health.other.1"}}
    send(run, 0)
    for name, content in (
        ("a", case_of(("send", "chest-case")).steps[0].content),
        ("b", status),
        ("b", status),
    ):
        take(run, name, content)
    take(run, "c", elsewhere)
    assert [(each.message_ids, len(each.remarks)) for each in run.attempts] == [(["b"], 2), ([], 1)]


def test_an_acceptance_run_accepts_a_later_steps_message_unless_the_robot_must_send_first() -> None:
    case = case_of(
        ("receive", "chest-request"),
        ("send", "chest-answer"),
        ("receive", "chest-ecg"),
        ("send", "chest-team"),
    )
    run = new_run(case, is_attended=True)
    send(run, 0)
    taken = [take(run, f"e{at}", step_content.write(run, at)[0]) for at in (1, 3)]
    assert taken == [1, None] and run.at == 0


@pytest.mark.parametrize(
    ("is_attended", "mark", "comment", "verdict", "failures", "errors"),
    [
        (False, Mark.NONE, "", RecetteVerdict.UNSEEN, 0, 0),
        (True, Mark.NONE, "", RecetteVerdict.INCOMPLETE, 0, 1),
        (True, Mark.RIGHT, "", RecetteVerdict.RIGHT, 0, 0),
        (True, Mark.CLOSE, " ", RecetteVerdict.INCOMPLETE, 0, 1),
        (True, Mark.CLOSE, "sans <b>accent\x01\uffff", RecetteVerdict.CLOSE, 0, 0),
        (True, Mark.WRONG, "sans <b>accent\x01\uffff", RecetteVerdict.WRONG, 1, 0),
    ],
)
def test_html_json_and_junit_acceptance_reports_give_the_same_result(
    is_attended: bool, mark: Mark, comment: str, verdict: RecetteVerdict, failures: int, errors: int
) -> None:
    run = new_run(case_of(("receive", "chest-case")), is_attended=is_attended)
    send(run, 0)
    acknowledge(run, "robot_0")
    acknowledge(run, "other\uffff")
    first, *others = run.attempts[0].values
    first.mark, first.comment = mark, comment
    for value in others if is_attended else ():
        value.mark = Mark.RIGHT
    summary = report_of(run)
    html, junit = report.as_html(summary, "fr"), JUnitXml.fromstring(report.as_junit(summary))
    assert summary["verdict"] is verdict and summary["values_unseen"] == (mark is Mark.NONE) + len(
        others
    ) * (not is_attended)
    assert f'">{verdict}</b></p>' in html and "<b>accent" not in html and EDITOR in html
    assert (junit.tests, junit.failures, junit.errors) == (
        1,
        failures,
        errors,
    ) and junit.name.endswith(f": {verdict}")
    assert report.title_of(summary).endswith(" SAMU 94 Essai")


def test_a_tester_can_accept_a_differing_value_only_by_giving_a_reason() -> None:
    case = case_of(("send", "chest-answer"))
    run, content = new_run(case, is_attended=True), deepcopy(case.steps[0].content)
    content["resourcesResponse"]["response"]["freetext"] = "autre"
    take(run, "e", content)
    (value,) = (value for value in run.attempts[0].values if value.kind is ValueOutcome.DIFFERENT)
    value.mark = Mark.CLOSE
    assert verdict_of(run) is RecetteVerdict.WRONG
    value.comment = "texte libre de l'opérateur"
    assert verdict_of(run) is RecetteVerdict.CLOSE


def own_case(label: str) -> RecetteCase:
    assert BOOK is not None
    return next(case for case in BOOK.cases if case.label.startswith(label))


@pytest.mark.parametrize(
    ("answers", "paths"),
    [
        ([{"step": "CONSULTE"}, {"step": "INTEGRE"}], []),
        ([{"step": "INTEGRE"}, {"step": "CONSULTE"}], []),
        ([{"step": "CONSULTE"}], ["$.reference.step"]),
        ([{"step": "ERREUR"}, {"step": "INTEGRE"}], ["$.reference.step"]),
        ([{"step": "INTEGRE", "refused": True}], ["$.reference.refused"]),
    ],
)
def test_an_acceptance_step_needs_its_own_acknowledgement_and_allows_others_unless_negative(
    answers: list[dict[str, Any]], paths: list[str]
) -> None:
    run = new_run(replace(case := own_case("Malaise"), steps=case.steps[2:4]))
    send(run, 0)
    for answer in answers:
        acknowledge(run, "robot_0", **answer)
    assert wrong_paths(run) == ({1: paths} if paths else {})


def test_an_acceptance_step_that_expects_an_error_also_allows_a_negative_acknowledgement() -> None:
    run = new_run(replace(case := own_case("Dossier sans adresse"), steps=case.steps[:2]))
    send(run, 0)
    acknowledge(run, "robot_0", step="ERREUR", refused=True)
    take(run, "e", step_content.write(run, 1)[0])
    assert wrong_paths(run) == {}


def test_vehicle_statuses_of_the_robot_partner_are_dated_after_those_of_the_client() -> None:
    run = new_run(own_case("AVC"))
    for at in range(3):
        take(run, f"e{at}", step_content.write(run, at)[0], NOW + 600)
    first, second = (latest_moment(step_content.write(run, at)[0]) for at in (3, 4))
    assert NOW + 600 < first < second <= NOW + 720


@pytest.mark.parametrize("ignored", [(), ("$.createCaseHealth.owner",)])
def test_acceptance_runs_require_the_sender_of_a_new_case_to_be_its_owner(
    ignored: tuple[str, ...],
) -> None:
    for owner, wrong in ((EDITOR, {}), ("fr.health.samu999", {0: ["$.createCaseHealth.owner"]})):
        run = new_run(case := case_of(("send", "chest-case"), ignored=ignored))
        take(
            run,
            "e",
            {"createCaseHealth": case.steps[0].content["createCaseHealth"] | {"owner": owner}},
        )
        assert wrong_paths(run) == wrong
    robots = send(new_run(case_of(("receive", "chest-case"), ignored=ignored)), 0)
    assert robots and robots["createCaseHealth"]["owner"] == ROBOT


@pytest.mark.parametrize(
    ("owner", "is_right"), [(ROBOT, True), ("fr.health.samu760", True), ("fr.health.x.y", False)]
)
def test_handing_a_case_to_an_unrelated_owner_fails_the_acceptance_step(
    owner: str, is_right: bool
) -> None:
    run = new_run(case := case_of(("send", "chest-update")))
    (update := case.steps[0].content["createCaseHealthUpdate"])["owner"] = "fr.health.samu760"
    take(run, "e", {"createCaseHealthUpdate": update | {"owner": owner}})
    assert (not wrong_paths(run)) == is_right


def test_reports_of_a_strict_acceptance_test_highlight_the_character_that_differs() -> None:
    run = new_run(replace(case := own_case("Accents"), steps=case.steps[3:4]))
    content = step_content.write(run, 0)[0]
    content["createCaseHealthUpdate"]["freetext"] += " "
    take(run, "e", content)
    summary = report_of(run)
    html, junit = report.as_html(summary, "fr"), report.as_junit(summary).decode()
    assert (
        "<mark>␣</mark>" in html
        and "[␣]" in junit
        and all("Comparaison stricte" in each for each in (html, junit))
    )


@pytest.mark.parametrize(
    "surplus", [{"owner": "x" * 900_000}, {"patient": [{"a": 1}] * 3000}, {"a": [0] * 30_000}]
)
def test_a_huge_message_fails_its_acceptance_step_without_bloating_the_stored_run(
    surplus: dict[str, Any],
) -> None:
    run = new_run(case_of(("send", "chest-case")))
    take(
        run, "e", {"createCaseHealth": step_content.write(run, 0)[0]["createCaseHealth"] | surplus}
    )
    assert verdict_of(run) is RecetteVerdict.WRONG and len(msgspec.json.encode(run)) < 30_000


def test_a_failed_step_gives_the_whole_cause_in_each_language_even_if_it_quotes_a_slash() -> None:
    run = new_run(case_of(("receive", "chest-case")))
    send(run, 0)
    error = {
        "referencedDistributionID": "robot_0",
        "errorCode": {"statusCode": 300},
        "errorCause": "« a / b » est inconnu / 'a / b' is unknown",
    }
    transitions.take_report(run, error, NOW)
    assert run.attempts[0].values[0].why == (
        "Le hub ne l'a pas remis : « a / b » est inconnu",
        "The hub has not delivered it: 'a / b' is unknown",
    )
