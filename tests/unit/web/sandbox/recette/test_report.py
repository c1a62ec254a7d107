"""What a report says on its first page, what it leaves out, and how the hub confirms it."""

from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

import pytest
from junitparser import JUnitXml
from msgspec.structs import replace

from tests.support.recette import EDITOR, NOW, acknowledge, case_of, new_run, report_of, send
from web.sandbox.recette import report, store
from web.sandbox.recette.confirmation import Confirmation, confirmation_of, report_id_in
from web.sandbox.recette.run import Run
from web.sandbox.recette.store import RunStore
from web.sandbox.recette.values import Mark
from web.sandbox.recette.verdicts import LATE_SECONDS

CHECK = "Le dossier ne figure qu’une fois."
CONFIRMED = "Ce hub a émis ce rapport."


def acknowledged(*, is_attended: bool = False) -> Run:
    run = new_run(
        case_of(("receive", "chest-case"), copies=2, checks=(CHECK,)), is_attended=is_attended
    )
    send(run, 0)
    acknowledge(run, "robot_0")
    for value in run.attempts[0].values if is_attended else ():
        value.mark = Mark.RIGHT
    return run


def test_an_unattended_acceptance_run_gets_a_distinct_verdict_and_lists_skipped_checks() -> None:
    unseen, seen = acknowledged(), acknowledged(is_attended=True)
    assert [report_of(*runs)["verdict"] for runs in ([unseen], [seen], [seen, unseen])] == [
        "sans contrôle visuel",
        "conforme",
        "sans contrôle visuel",
    ]
    assert CHECK in report.as_html(report_of(unseen), "fr") and CHECK not in report.as_html(
        report_of(seen), "fr"
    )


def test_the_html_acceptance_report_has_its_date_hub_and_id_and_only_the_values_that_differ() -> (
    None
):
    run = acknowledged(is_attended=True)
    wrong, right = [value for value in run.attempts[0].values if "EXERCICE" in str(value.due)][:2]
    wrong.mark, wrong.comment = Mark.WRONG, "tronqué"
    summary = report_of(run)
    html = report.as_html(summary, "fr")
    first_page = html.partition("Signature")[0]
    assert all(
        each in first_page
        for each in ("2026-10-03", "fr.health.hub", f"hub.example/rapport/{summary['id']}")
    )
    assert (
        wrong.path in html
        and "tronqué" in html
        and right.path not in html
        and right.due[:30] not in html
    )


def test_an_acceptance_report_keeps_its_id_until_the_result_of_a_run_changes() -> None:
    run = acknowledged()
    before = report_of(run)["id"]
    later = replace(run, changed_at=NOW + 5, is_closed=True, ended_at=NOW, is_set_aside=True)
    assert report_of(later)["id"] == before
    acknowledge(run, "robot_0", step="ERREUR")
    assert report_of(run)["id"] != before


@pytest.fixture
def kept(tmp_path: Path) -> Iterator[RunStore]:
    with closing(RunStore(tmp_path / "ihm.sqlite")) as opened:
        yield opened


def issue(kept: RunStore, run: Run) -> Confirmation:
    kept.save(run)
    return kept.issue(confirmation_of([run], 1, "fr.health.hub", NOW))


def page_at(kept: RunStore, issued: Confirmation, seconds: float) -> str:
    return report.as_confirmation(issued, kept.standing(issued, NOW + seconds), "fr")


def test_the_hub_confirms_an_issued_acceptance_report_once_its_verdict_is_fixed(
    kept: RunStore,
) -> None:
    issued = issue(kept, replace(acknowledged(), ended_at=NOW))
    assert kept.issue(replace(issued, issued_at=NOW + 99)) == kept.confirmation(issued.id) == issued
    early, fixed = (page_at(kept, issued, LATE_SECONDS + more) for more in (-1, 0))
    assert "Pas encore confirmé" in early and CONFIRMED not in early
    assert CONFIRMED in fixed and "changé" not in fixed
    assert "Marie" not in fixed and "EXERCICE" not in fixed
    kept.forget({EDITOR: NOW + 1})
    assert kept.confirmation(issued.id) is None


def test_the_report_of_an_unfinished_run_is_confirmed_only_once_the_run_is_given_up(
    kept: RunStore,
) -> None:
    run = new_run(case_of(("send", "chest-case")), is_attended=True)
    issued = issue(kept, run)
    assert "Rapport provisoire" in report.as_html(report_of(run), "fr")
    assert "encore en cours" in page_at(kept, issued, 100 * LATE_SECONDS)
    kept.save(replace(run, is_closed=True))
    assert CONFIRMED in page_at(kept, issued, 0)


def test_a_report_whose_verdict_did_not_hold_is_never_confirmed_even_if_its_run_is_deleted(
    kept: RunStore, monkeypatch: pytest.MonkeyPatch
) -> None:
    run = replace(acknowledged(), ended_at=NOW)
    overturned = issue(kept, run)
    acknowledge(run, "robot_0", step="ERREUR")
    final = issue(kept, run)
    page = page_at(kept, overturned, LATE_SECONDS)
    assert "Non confirmé" in page and "non conforme" in page and CONFIRMED not in page
    monkeypatch.setattr(store, "CLIENT_MAX_RUNS", 0)
    monkeypatch.setattr("time.time", lambda: NOW + LATE_SECONDS)
    kept.trim(EDITOR)
    assert kept.latest(EDITOR, 1) == [] and kept.confirmation(overturned.id) is None
    assert kept.confirmation(final.id) == final and CONFIRMED in page_at(kept, final, LATE_SECONDS)


@pytest.mark.parametrize(
    "typed",
    [
        "7e577e577e577e577e57",
        " 7E57 7E57 7E57 7E57 7E57 ",
        "https://hub.example/rapport/7E57-7E57-7E57-7E57-7E57?lang=en",
    ],
)
def test_the_id_of_a_report_is_found_however_it_is_typed(typed: str) -> None:
    assert report_id_in(typed) == "7E57-7E57-7E57-7E57-7E57"


def test_junit_says_what_an_incomplete_step_lacks() -> None:
    run = new_run(case_of(*[("receive", "chest-case")] * 3), is_attended=True)
    for at in range(2):
        send(run, at)
        acknowledge(run, f"robot_{at}")
    run.attempts[1].supplier = "page"
    (suite,) = JUnitXml.fromstring(report.as_junit(report_of(run)))
    assert [test.result[0].message for test in suite] == [
        "the software has done this step, but the tester's ratings or comments are missing",
        "the page has done this step, not the software",
        "the software has not done this step",
    ]


def test_only_the_newest_acceptance_reports_of_each_client_are_kept(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(store, "CLIENT_MAX_REPORTS", 2)
    issued = confirmation_of([acknowledged()], 1, "fr.health.hub", NOW)
    with closing(RunStore(tmp_path / "ihm.sqlite")) as kept:
        kept.issue(replace(issued, id="other", client="fr.health.other"))
        for number in range(3):
            kept.issue(replace(issued, id=str(number), issued_at=NOW + number))
        assert [name for name in ("other", "0", "1", "2") if kept.confirmation(name)] == [
            "other",
            "1",
            "2",
        ]
