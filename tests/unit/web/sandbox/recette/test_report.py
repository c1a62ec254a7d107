"""What a report says on its first page, what it leaves out, and how the hub confirms it."""

from contextlib import closing
from pathlib import Path

import pytest
from msgspec.structs import replace

from tests.support.recette import EDITOR, NOW, acknowledge, case_of, new_run, report_of, send
from web.sandbox.recette import report, store
from web.sandbox.recette.confirmation import confirmation_of
from web.sandbox.recette.run import Run
from web.sandbox.recette.store import RunStore
from web.sandbox.recette.values import Mark
from web.sandbox.recette.verdicts import Verdict

CHECK = "Le dossier ne figure qu’une fois."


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
    assert report_of(replace(run, changed_at=NOW + 5, is_closed=True))["id"] == before
    acknowledge(run, "robot_0", step="ERREUR")
    assert report_of(run)["id"] != before


def test_the_hub_authenticates_an_issued_acceptance_report_and_says_if_its_verdict_changed(
    tmp_path: Path,
) -> None:
    run = acknowledged()
    with closing(RunStore(tmp_path / "ihm.sqlite")) as kept:
        kept.save(run)
        issued = kept.issue(confirmation_of([run], 1, "fr.health.hub", NOW))
        assert (
            kept.issue(replace(issued, issued_at=NOW + 99))
            == kept.confirmation(issued.id)
            == issued
        )
        assert "changé" not in report.as_confirmation(issued, kept.verdicts_now(issued), "fr")
        acknowledge(run, "robot_0", step="ERREUR")
        kept.save(run)
        page = report.as_confirmation(issued, kept.verdicts_now(issued), "fr")
        assert issued.verdict is Verdict.UNSEEN and "changé" in page and "non conforme" in page
        assert "Marie" not in page and "EXERCICE" not in page
        kept.forget({EDITOR: NOW + 1})
        assert kept.confirmation(issued.id) is None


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
