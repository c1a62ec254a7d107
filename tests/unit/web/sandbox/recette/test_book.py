"""Tests that importing an acceptance book reports all errors, and checks hubex's own book."""

import json
from hashlib import sha256
from pathlib import Path

import pytest
from typer.testing import CliRunner

from cli.app import assemble
from tests.support.recette import PACK, write_public_book
from web.sandbox.recette.book import OWN_BOOK, find_files, own_book, read_book


def imported(book: Path, *more: str) -> tuple[int, str]:
    done = CliRunner().invoke(assemble(["recette"]), ["recette", "import", str(book), *more])
    return done.exit_code, done.output


def test_the_shipped_acceptance_book_covers_each_message_type_in_both_directions() -> None:
    text = OWN_BOOK.read_bytes()
    book, findings = read_book("hubex", text, find_files(text, OWN_BOOK.parent), [PACK])
    assert book is not None and (book, findings) == (own_book(PACK), [])
    played = {(step.model, step.type) for case in book.cases for step in case.steps}
    assert played == {
        (each.model, side) for each in PACK.manifest.use_cases for side in ("send", "receive")
    }
    assert {case.category for case in book.cases} == {"15-15", "15-18", "15-SMUR", "Robustesse"}


@pytest.mark.ci
def test_a_published_acceptance_book_imports_with_warnings_for_unused_paths(
    tmp_path: Path,
) -> None:
    book = write_public_book(tmp_path)
    code, said = imported(book, "--files", str(tmp_path / "examples"), "--pack", "v3")
    assert code == 0 and "0 errors, 14 warnings\n14 cases, 126 steps" in said
    assert (
        "warning: 15-SMUR, Histoire 14, step 01a: "
        "the ignored path $.createCaseHealth.patient[0].idPat" in said
    )
    assert sha256(book.read_bytes()).hexdigest() in said


def test_errors_in_an_acceptance_book_are_listed_by_test_case_and_step(
    tmp_path: Path,
) -> None:
    book = write_public_book(tmp_path / "in")
    written = json.loads(book.read_text())
    steps = written[0]["testCases"][1]["steps"]
    (tmp_path / "secret.json").write_text(next(tmp_path.rglob("RS-SR_*")).read_text())
    next(tmp_path.rglob(steps[0]["file"])).unlink()
    next(tmp_path.rglob(steps[1]["file"])).write_text('{"resourcesRequest": {"caseId": 4}}')
    next(tmp_path.rglob(steps[2]["file"])).write_text("{")
    steps[3]["type"], steps[4]["file"] = None, "../secret.json"
    steps[5]["ignoredProperties"] = ["$..[?match(@, '(a+)+$')]", "$[", None]
    book.write_text(json.dumps(written))
    code, said = imported(book)
    lines = [
        line.replace("15-15, Histoire 02, step ", "")
        for line in said.splitlines()
        if "Histoire 02" in line
    ]
    assert code == 1
    assert [line.split(": ")[:2] for line in lines] == [
        *(["error", f"0{number}a"] for number in (1, 2, 2, 3, 4, 5)),
        *[["warning", "06a"]] * 2,
    ]
    assert (
        "is missing" in lines[0]
        and "$.resourcesRequest.caseId" in said
        and "is missing" in lines[5]
    )


@pytest.mark.parametrize(
    "content",
    [
        b"",
        b"{}",
        b"[]",
        b"[1]",
        b'[{"categoryLabel": "a", "testCases": [{}]}]',
        pytest.param(b"[" * 9999, id="deeply nested"),
        pytest.param('[{"categoryLabel": "é", "testCases": []}]'.encode("latin-1"), id="Latin-1"),
    ],
)
def test_importing_a_file_that_is_not_an_acceptance_book_gives_one_error(
    tmp_path: Path, content: bytes
) -> None:
    (tmp_path / "book.json").write_bytes(content)
    code, said = imported(tmp_path / "book.json")
    assert code == 1 and said.endswith("1 error, 0 warnings\n")


@pytest.mark.parametrize(
    "free", [str([0] * 6000), f'{{"{"k" * 400}": 1}}', "[" * 300 + "]" * 300], ids=len
)
def test_an_acceptance_book_with_an_excessively_costly_message_is_rejected(free: str) -> None:
    case = {"label": "b", "steps": [{"id": 1, "type": "receive", "file": "f"}]}
    text = json.dumps([{"categoryLabel": "a", "testCases": [case]}]).encode()
    book, (finding,) = read_book(
        "x", text, {"f": f'{{"customContent": {{"a": {free}}}}}'.encode()}, [PACK]
    )
    assert book is None and finding.place.startswith("a, b")


def test_a_loaded_acceptance_book_is_not_validated_a_second_time(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    book = own_book(PACK)
    monkeypatch.delattr("web.sandbox.recette.book.judge")
    assert book is not None and book.cases[0].steps[0].is_valid_in(PACK)
