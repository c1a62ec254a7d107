"""Fill and read the file of acceptance runs, books and reports."""

from contextlib import closing
from pathlib import Path
from typing import Any

from msgspec.structs import asdict, replace

from tests.stored.databases import NOW, Database
from tests.stored.values import with_known_fields
from web.sandbox.recette.book import Book, Edition, RecetteCase, RecetteStep
from web.sandbox.recette.confirmation import Confirmation, confirmation_of
from web.sandbox.recette.run import Attempt, Cut, Remark, Run
from web.sandbox.recette.store import RunStore
from web.sandbox.recette.times import Time
from web.sandbox.recette.values import Mark, Value, ValueOutcome
from web.shared.database import RECETTE_STEPS

VENDOR = "fr.health.samu940"
ROBOT = "fr.health.robot"
REPORT = "7E57-7E57-7E57-7E57-7E57"

_CONTENT = {"createCaseHealth": {"caseId": "case-in-book", "patient": [{"age": "P42Y"}]}}
_STEP_WITH_EVERY_FIELD = with_known_fields(
    RecetteStep,
    id="01a",
    type="send",
    file="case.json",
    label="Création",
    description="L'éditeur crée un dossier.",
    model="RS-EDA",
    ignored=("$.createCaseHealth.caseId", None),
    overridden=("$.createCaseHealth.owner",),
    optional=("$.createCaseHealth.patient[0].age",),
    kind="Update",
    status="Exercise",
    copies=2,
    cut=True,
    checks=("Le dossier s'affiche",),
    content=_CONTENT,
    validity={"v3 1": True, "v2 1": False},
)
_STEP_WITH_NULLS = RecetteStep(
    2, "receive", "update.json", None, None, None, None, None, content=_CONTENT
)
_CASE = RecetteCase("15-15", "Essai", "Deux messages", (_STEP_WITH_EVERY_FIELD, _STEP_WITH_NULLS))
_SHORT_CASE = RecetteCase(
    "Robustesse", "Court", "", (RecetteStep("1", "send", "case.json", content=_CONTENT),)
)
_GUESTS_BOOK = Book(Edition("invité", "a" * 64, "b" * 64, "guest", "Zoé"), (_SHORT_CASE, _CASE))
_OPERATORS_BOOK = Book(Edition("national", "c" * 64, "d" * 64), (_SHORT_CASE,))


def open_store(file: Path) -> Any:
    return closing(RunStore(file.with_name("ihm.sqlite")))


def _attempt_with_every_field() -> Attempt:
    path = "$.createCaseHealth.patient[0].age"
    why = ("L'âge diffère.", "The age differs.")
    return with_known_fields(
        Attempt,
        began_at=NOW - 90,
        sent_at=NOW - 80.5,
        ended_at=NOW - 70.25,
        number=2,
        message_ids=["first-try", "second-try"],
        answer_id="the-answer",
        supplier="software",
        unconfirmed='{"distributionID": "second-try"}',
        wrong_reference="another-message",
        ids={"case": "case-in-run"},
        values=[
            *(Value(path, kind, "P42Y", "P24Y") for kind in ValueOutcome),
            *(
                Value(path, ValueOutcome.SHOWN, 1.5, [None], why, mark, "vu", "Marie")
                for mark in Mark
            ),
        ],
        remarks=[Remark(NOW - 85, ("Inattendu.", "Unexpected."), "surplus", "another-case")],
        content={"createCaseHealth": {"caseId": "case-in-run"}},
        times=[Time(("createCaseHealth", "decision", 0, "creation"), NOW - 86_400, NOW - 81)],
        status="Exercise",
        cut=Cut(NOW - 82.5, 4),
        answered=["first-try"],
    )


def fill(file: Path) -> None:
    paused = Run(
        id="paused",
        client=VENDOR,
        partner=ROBOT,
        vhost="15-15_v2.1",
        pack="v3",
        edition=_GUESTS_BOOK.edition,
        number=1,
        case=_CASE,
        attempts=[_attempt_with_every_field(), Attempt()],
        started_at=NOW - 100,
        timeout_seconds=60.0,
        is_attended=True,
        at=1,
        software="Régul 2.4",
        connected_as="regul-client",
        people=["Marie", "Zoé"],
        changed_at=NOW - 50,
        health_side=(VENDOR, ROBOT),
    )
    closed = replace(
        paused,
        id="closed",
        number=0,
        case=_SHORT_CASE,
        attempts=[Attempt(began_at=NOW - 200, ended_at=NOW - 190, supplier="software")],
        started_at=NOW - 200,
        is_attended=False,
        is_closed=True,
        at=0,
        changed_at=NOW - 190,
    )
    paused = with_known_fields(Run, **asdict(paused) | {"is_set_aside": True})
    closed = with_known_fields(Run, **asdict(closed) | {"ended_at": NOW - 190})
    report = confirmation_of([closed, paused], 2, "hub.example", NOW - 10)
    with open_store(file) as runs:
        runs.add_book(_OPERATORS_BOOK)
        runs.add_book(_GUESTS_BOOK, VENDOR)
        runs.save(closed)
        runs.save(paused)
        runs.issue(replace(report, id=REPORT))


def read(file: Path) -> dict[str, list[Any]]:
    with open_store(file) as runs:
        report = runs.confirmation(REPORT)
        return {
            "books": [
                Book(book.edition, tuple(map(book.case, range(len(book.cases)))))
                for book in runs.books(VENDOR)
            ],
            "runs": runs.latest(VENDOR, 9),
            "open runs": [run.id for run in runs.open_runs(VENDOR)],
            "last change": [runs.last_change(VENDOR, "current")],
            "last runs": list(runs.last_runs(VENDOR).items()),
            "reports": [report],
            "verdicts now": [runs.verdicts_now(report)],
        }


DATABASE = Database("ihm-recette.sqlite", RECETTE_STEPS, (Run, Book, Confirmation), fill, read)
write = DATABASE.write
