"""`hubex validate` and `hubex convert`: what they take, print and write, and how they end."""

import io
import json
import shlex
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest

from cli import app as command_line
from tests.support.shell import exit_status
from tests.unit.router.conversions.making import use_case_in
from tests.unit.validators.support import (
    OWN,
    REFERENCE,
    needs_reference,
    own_bodies,
    own_message,
    pack,
    wrapped,
)
from validators.documents import judge
from web.sandbox import stories

Shell = Callable[..., tuple[int, str, str]]
SAMPLES = REFERENCE / "samples"
BODIES = json.loads((OWN / "conversions.json").read_text("utf-8"))


@pytest.fixture
def shell(
    tmp_path: Path, capfdbinary: pytest.CaptureFixture[bytes], monkeypatch: pytest.MonkeyPatch
) -> Shell:
    """Runs `hubex …` in an empty folder: exit code, output, errors."""
    monkeypatch.chdir(tmp_path)

    def run(*arguments: str, stdin: bytes = b"") -> tuple[int, str, str]:
        monkeypatch.setattr(sys, "stdin", io.TextIOWrapper(io.BytesIO(stdin)))
        with pytest.raises(SystemExit) as ended:
            command_line.assemble(list(arguments))(list(arguments))
        sys.stdout.flush()
        out, err = capfdbinary.readouterr()
        code = ended.value.code
        return exit_status(code), out.decode(), err.decode()

    return run


def put(path: Path, value: Any) -> str:
    path.write_text(json.dumps(value))
    return str(path)


def objects(out: str) -> list[dict[str, Any]]:
    return [json.loads(line) for line in out.splitlines()]


# ---- validate ------------------------------------------------------------------------------------


def test_hubex_validate_accepts_a_full_message_and_message_content_without_an_envelope(
    shell: Shell, tmp_path: Path
) -> None:
    body = put(tmp_path / "body", {"reference": own_bodies()["reference"]})
    code, out, err = shell("validate", str(OWN / "rc-eda.json"), body)
    assert (code, err) == (0, "")
    assert out.splitlines() == [
        f"{OWN / 'rc-eda.json'}: valid, RC-EDA",
        f"{body}: valid, RC-REF",
    ]


def test_hubex_validate_prints_each_error_in_the_requested_language_and_format(
    shell: Shell, tmp_path: Path
) -> None:
    file = put(tmp_path / "bad", {"technicalNoreq": {"integerField": "x", "beside": 1}})
    code, out, _ = shell("validate", "--lang", "en", file)
    assert code == 1
    assert out.splitlines()[:2] == [
        f"{file}: refused, TECHNICAL_NOREQ",
        "    $.technicalNoreq.integerField: expected: a whole number, found: a text",
    ]
    assert len(out.splitlines()) == 3
    code, out, _ = shell("validate", "--format", "json", "--lang", "fr", file)
    (shown,) = objects(out)
    assert code == 1
    assert list(shown) == ["file", "valid", "model", "errors", "warnings"]
    assert (shown["file"], shown["valid"], shown["model"], shown["warnings"]) == (
        file,
        False,
        "TECHNICAL_NOREQ",
        [],
    )
    assert [(error["path"], error["rule"]) for error in shown["errors"]] == [
        ("$.technicalNoreq.integerField", "type"),
        ("$.technicalNoreq.beside", "unknown"),
    ]
    assert shown["errors"][0]["message"] == "attendu : un nombre entier, trouvé : un texte"


def test_hubex_validate_only_warns_about_a_code_outside_its_code_list(
    shell: Shell, tmp_path: Path
) -> None:
    message = own_message()
    qualification = message["content"][0]["jsonContent"]["embeddedJsonContent"]["message"][
        "createCase"
    ]["qualification"]
    qualification["whatsHappen"]["code"] = "C99.99.99"
    code, out, _ = shell("validate", "--format", "json", put(tmp_path / "w", message))
    (shown,) = objects(out)
    assert (code, shown["valid"], shown["errors"]) == (0, True, [])
    assert [warning["rule"] for warning in shown["warnings"]] == ["nomenclature"]
    assert "C99.99.99" not in out


def test_hubex_validate_warns_about_a_note_for_a_patient_who_is_not_in_the_case(
    shell: Shell, tmp_path: Path
) -> None:
    case = stories.content("chest-case", "fr.health.samu140")["createCaseHealth"]
    case["medicalNote"][0]["patientId"] += "9"
    code, out, _ = shell(
        "validate", "--lang", "fr", put(tmp_path / "whole", {"createCaseHealth": case})
    )
    assert (
        code == 0
        and "avertissement : $.createCaseHealth.medicalNote[0].patientId : ce patient" in out
    )
    code, out, _ = shell(
        "validate", "--format", "json", "--model", "RS-EDA", put(tmp_path / "bare", case)
    )
    (shown,) = objects(out)
    assert (code, shown["valid"]) == (0, True)
    assert [(each["rule"], each["path"]) for each in shown["warnings"]] == [
        ("unknown_patient", "$.medicalNote[0].patientId")
    ]


def test_hubex_validate_must_be_told_the_message_type_of_a_body_without_a_root_key(
    shell: Shell, tmp_path: Path
) -> None:
    good = put(tmp_path / "good", own_bodies()["reference"])
    bad = put(tmp_path / "bad", {**own_bodies()["reference"], "beside": 1})
    code, out, _ = shell("validate", "--format", "json", "--model", "RC-REF", good, bad)
    first, second = objects(out)
    assert code == 1 and first["valid"] and first["model"] == "RC-REF"
    assert [(error["path"], error["rule"]) for error in second["errors"]] == [
        ("$.beside", "unknown")
    ]
    assert shell("validate", good)[0] == 1


def test_hubex_validate_continues_after_an_unreadable_file(shell: Shell, tmp_path: Path) -> None:
    good = put(tmp_path / "good", {"reference": own_bodies()["reference"]})
    code, out, err = shell(
        "validate", "--format", "json", str(tmp_path / "none"), str(tmp_path), good
    )
    assert code == 2
    shown = objects(out)
    assert [each["valid"] for each in shown] == [False, False, True]
    assert [each["errors"][0]["rule"] for each in shown[:2]] == ["file", "file"]
    assert len(err.splitlines()) == 2


def test_validate_and_convert_read_standard_input_and_detect_the_format_from_content(
    shell: Shell, tmp_path: Path
) -> None:
    whole = json.dumps(own_message()).encode()
    code, xml, _ = shell("convert", "--to", "xml", "-", stdin=whole)
    assert code == 0 and xml.startswith("<")
    (tmp_path / "message.json").write_text("\n " + xml.partition("?>")[2])
    code, out, _ = shell("validate", "-", "message.json", stdin=whole)
    assert (code, out) == (0, "-: valid, RC-EDA\nmessage.json: valid, RC-EDA\n")


@pytest.mark.parametrize(
    ("body", "rule"),
    (
        (b"", "json"),
        (b"{", "json"),
        (b"\xff", "utf8"),
        (b"<", "xml"),
        (b"<a/>", "root"),
        (b"<!DOCTYPE a><edxlDistribution/>", "doctype"),
        (b'{"unknownCase": {}}', "use_case"),
        (b'{"createCase": []}', "type"),
        (b"{}", "required"),
        (b"[]", "type"),
        (b'{"content": []}', "required"),
        (b"[" * 5_000, "json"),
    ),
)
def test_validation_reports_an_error_instead_of_crashing_on_malformed_bytes(
    body: bytes, rule: str
) -> None:
    document = judge(pack(), body)
    assert rule in {fault.rule for fault in document.faults}
    assert document.warnings == ()


def test_validate_and_convert_report_usage_errors_in_one_line(shell: Shell, tmp_path: Path) -> None:
    for arguments in (
        ("validate", "--pack", "v0", "-"),
        ("validate", "--model", "RC-NONE", "-"),
        ("convert", "--to", "xml", "one", "two"),
        ("convert", "--to", "xml", "--out", "/dev/null/folder", "one"),
        ("convert", "--to", "xml", "--out", ".", "a/same.json", "b/same.json"),
        ("validate", "-", "-"),
    ):
        code, out, err = shell(*arguments)
        assert (code, out, len(err.splitlines())) == (2, "", 1), arguments
    for incomplete in (("validate",), ("validate", "--lang", "de", "-"), ("convert", "-")):
        assert shell(*incomplete)[0] == 2, incomplete


def test_closed_or_full_standard_streams_give_a_one_line_error(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.delenv("PYTHONUNBUFFERED", raising=False)
    valid = shlex.quote(str(OWN / "rc-eda.json"))
    hubex = shlex.join((sys.executable, "-c", "from cli.app import main; main()"))
    for command, told in (
        (f"{hubex} validate - <&-", b"hubex: -: Bad file descriptor"),
        (f"{hubex} validate {valid} >&-", b"hubex: standard output is closed"),
        (
            f"{hubex} validate {valid} > /dev/full",
            b"hubex: standard output: No space left on device",
        ),
        (
            f"{hubex} convert --to xml {valid} > /dev/full",
            b"hubex: standard output: No space left on device",
        ),
    ):
        ended = subprocess.run(["sh", "-c", command], capture_output=True, cwd=tmp_path)
        assert (ended.returncode, ended.stderr.splitlines()) == (2, [told]), command


def test_hubex_validate_uses_the_chosen_model_pack(shell: Shell) -> None:
    codes = [
        shell("validate", "--pack", name, str(OWN / "rc-eda.json"))[0] for name in ("v1", "v3")
    ]
    assert codes == [1, 0]


@pytest.mark.ci
def test_hubex_validate_handles_two_thousand_files_in_one_call(
    shell: Shell, tmp_path: Path
) -> None:
    files = [put(tmp_path / f"{number}.json", own_message()) for number in range(2_000)]
    files.append(put(tmp_path / "bad.json", {}))
    code, out, err = shell("validate", "--format", "json", *files)
    shown = objects(out)
    assert (code, err) == (1, "")
    assert [each["file"] for each in shown] == files
    assert [each["valid"] for each in shown] == [True] * 2_000 + [False]


# ---- convert -------------------------------------------------------------------------------------


def test_hubex_convert_to_xml_and_back_gives_the_original_json(
    shell: Shell, tmp_path: Path
) -> None:
    values = {root: {root: body} for root, body in own_bodies().items() if root != "customContent"}
    values["whole"] = own_message()
    files = [put(tmp_path / f"{name}.json", value) for name, value in values.items()]
    assert shell("convert", "--to", "xml", "--out", "xml", *files) == (0, "", "")
    written = [str(path) for path in sorted((tmp_path / "xml").iterdir())]
    assert shell("convert", "--to", "json", "--out", "json", *written) == (0, "", "")
    back = {path.stem: json.loads(path.read_text()) for path in (tmp_path / "json").iterdir()}
    assert back == values


def test_hubex_convert_round_trips_a_body_without_a_root_key(shell: Shell, tmp_path: Path) -> None:
    body = own_bodies()["reference"]
    code, xml, _ = shell("convert", "--to", "xml", "--model", "RC-REF", put(tmp_path / "r", body))
    assert code == 0
    code, out, _ = shell("convert", "--to", "json", "--model", "RC-REF", "-", stdin=xml.encode())
    assert (code, json.loads(out)) == (0, body)


def test_hubex_convert_leaves_a_file_already_in_the_target_format_unchanged(shell: Shell) -> None:
    text = (OWN / "rc-eda.json").read_bytes()
    assert shell("convert", "--to", "json", "-", stdin=text) == (0, text.decode(), "")


def test_hubex_convert_reports_unconvertible_files_and_converts_the_rest(
    shell: Shell, tmp_path: Path
) -> None:
    (tmp_path / "out").mkdir()
    refused = put(tmp_path / "refused.json", {"reference": {}})
    unwritable = put(tmp_path / "unwritable.json", {"customContent": {"no name": "x"}})
    good = put(tmp_path / "good.json", {"reference": own_bodies()["reference"]})
    code, out, err = shell("convert", "--to", "xml", "--out", "out", refused, unwritable, good)
    assert (code, out) == (1, "")
    assert [path.name for path in (tmp_path / "out").iterdir()] == ["good.xml"]
    assert "$.reference" in err and "$.customContent" in err


def test_hubex_convert_fails_when_it_cannot_write_an_output_file(
    shell: Shell, tmp_path: Path
) -> None:
    (tmp_path / "good.xml").mkdir()
    good = put(tmp_path / "good.json", {"reference": own_bodies()["reference"]})
    code, _, err = shell("convert", "--to", "xml", "--out", ".", good)
    assert code == 2 and "good.xml" in err


def test_hubex_convert_lists_the_fields_lost_for_another_version_or_emergency_service(
    shell: Shell, tmp_path: Path
) -> None:
    case = {"createCaseHealth": {**BODIES["RS-EDA"]["createCaseHealth"], "interventionType": "T4"}}
    code, older, err = shell(
        "convert", "--to", "v1", put(tmp_path / "case.json", wrapped(*next(iter(case.items()))))
    )
    assert code == 0 and "interventionType" in err
    (tmp_path / "older.json").write_text(older)
    assert shell("validate", "--pack", "v1", "older.json")[0] == 0
    code, xml, err = shell("convert", "--pack", "v1", "--to", "15-18", "--to", "xml", "older.json")
    assert code == 0 and "<createCase " in xml and "medicalNote" in err


def test_hubex_convert_converts_a_vehicle_status_for_the_fire_service_only_after_its_list(
    shell: Shell, tmp_path: Path
) -> None:
    """Converting the results back splits each of them into a vehicle list and a status."""
    (tmp_path / "out").mkdir()
    (tmp_path / "back").mkdir()
    state = {"datetime": "2024-05-18T18:20:00+02:00", "status": "DEPART"}
    vehicle = {
        **BODIES["RS-RI"]["resourcesInfo"]["resource"][0],
        "vehicleType": "SMUR.VLM",
        "state": [state],
    }
    listed = wrapped("resourcesInfo", {"caseId": "fr.health.samu440.C1", "resource": [vehicle]})
    changed = {"caseId": "fr.health.samu440.C1", "resourceId": vehicle["resourceId"]}
    status = wrapped("resourcesStatus", {**changed, "state": {**state, "status": "ARRIVEE"}})
    status["distributionID"] += "-2"
    files = [put(tmp_path / "all.json", listed), put(tmp_path / "one.json", status)]
    code, _, err = shell("convert", "--to", "15-18", files[1])
    assert code == 1 and "RS-RI" in err
    assert shell("convert", "--to", "15-18", "--out", "out", *files)[0] == 0
    made = [str(tmp_path / "out" / name) for name in ("all.json", "one.json")]
    assert '"ARRIVEE"' in Path(made[1]).read_text()
    assert shell("convert", "--to", "15-15", "--out", "back", *made)[0] == 0
    assert sorted(path.name for path in (tmp_path / "back").iterdir()) == [
        "all-2.json",
        "all.json",
        "one-2.json",
        "one.json",
    ]
    _, both, _ = shell("convert", "--to", "15-15", made[0])
    assert [list(use_case_in(line.encode())) for line in both.splitlines()] == [
        ["resourcesInfo"],
        ["resourcesStatus"],
    ]


def test_hubex_convert_reports_a_message_type_that_has_no_conversion(
    shell: Shell, tmp_path: Path
) -> None:
    engaged = put(tmp_path / "engaged.json", BODIES["RS-ER"])
    assert (
        "RS-ER has no conversion from v3 15-15 to v1 15-15"
        in shell("convert", "--to", "v1", engaged)[2]
    )
    assert shell("convert", "--to", "v1", "--to", "v2", engaged)[0] == 2


def test_hubex_convert_adds_no_envelope_to_message_content_that_has_none(
    shell: Shell, tmp_path: Path
) -> None:
    code, out, err = shell(
        "convert", "--to", "15-18", put(tmp_path / "case.json", BODIES["RS-EDA"])
    )
    assert (code, list(json.loads(out))) == (0, ["createCase"])
    assert "lost: " in err and "filled: " in err and "location.country" in err
    assert shell("validate", "-", stdin=out.encode())[0] == 0


def test_hubex_convert_replaces_and_reports_a_character_that_xml_cannot_carry(
    shell: Shell, tmp_path: Path
) -> None:
    bare = put(tmp_path / "bare.json", {"technicalNoreq": {"optionalStringField": "a\vb"}})
    code, out, err = shell("convert", "--to", "xml", bare)
    assert code == 0 and "a\nb" in out and "lost: optionalStringField" in err


@pytest.mark.parametrize("link", [None, Path.symlink_to, Path.hardlink_to])
def test_hubex_convert_never_replaces_its_input(
    shell: Shell, tmp_path: Path, link: Callable[[Path, Path], None] | None
) -> None:
    source = Path(put(tmp_path / "case.json", BODIES["RS-EDA"]))
    before = source.read_bytes()
    if link is not None:
        (tmp_path / "out").mkdir()
        link(tmp_path / "out" / "case.json", source)
    code, _, err = shell("convert", "--to", "v1", "--out", "out" if link else ".", "case.json")
    assert code == 2 and "would replace the input case.json" in err
    assert source.read_bytes() == before


def test_hubex_convert_replaces_neither_a_later_input_nor_a_result(
    shell: Shell, tmp_path: Path
) -> None:
    files = [put(tmp_path / f"{name}.json", own_message()) for name in "abc"]
    (tmp_path / "a.xml").symlink_to("b.json")
    (tmp_path / "c.xml").symlink_to("b.xml")
    code, _, err = shell("convert", "--to", "xml", "--out", ".", *files)
    assert code == 2 and "replace the input" in err and "replace a result" in err
    assert json.loads(Path(files[1]).read_text()) == own_message()


def test_hubex_convert_writes_another_format_beside_its_input_again_and_again(
    shell: Shell, tmp_path: Path
) -> None:
    file = put(tmp_path / "a.json", own_message())
    assert [shell("convert", "--to", "xml", "--out", ".", file)[0] for _ in range(2)] == [0, 0]


# ---- the published samples -----------------------------------------------------------------------


@needs_reference
def test_hubex_validate_accepts_every_valid_published_sample(shell: Shell) -> None:
    files = [
        path for folder in ("valid", "examples") for path in sorted((SAMPLES / folder).rglob("*.*"))
    ]
    rooted = [str(path) for path in files if path.parent.name != "TECHNICAL"]
    bare = [str(path) for path in files if path.parent.name == "TECHNICAL"]
    assert len(rooted) > 100 and len(bare) == 2
    for code, out, _ in (
        shell("validate", "--format", "json", *rooted),
        shell("validate", "--format", "json", "--model", "TECHNICAL", *bare),
    ):
        assert (code, [each["file"] for each in objects(out) if not each["valid"]]) == (0, [])


FAULTS_OF_SAMPLES = {
    "error-in-RC-DE": 1,
    "error-in-envelope-and-RC-DE": 3,
    "error-in-envelope-and-content": 3,
    "multiple-errors-in-RC-DE": 3,
    "multiple-errors-in-envelope": 6,
    "too-many-schemas-and-errors-in-content": 2,
    "too-many-schemas": 1,
    "unknown-property-at-root": 1,
    "doesnt-pass-regex-validation": 4,
    "expected-object": 2,
    "expected-smaller-array": 1,
    "wrong-type": 6,
}
"""How many things are wrong with each failing sample, by its stem."""


@needs_reference
def test_hubex_validate_finds_all_errors_in_each_invalid_published_sample(shell: Shell) -> None:
    found = {}
    for folder, model in (("EDXL-DE", ()), ("TECHNICAL_NOREQ", ("--model", "TECHNICAL_NOREQ"))):
        files = [str(path) for path in sorted((SAMPLES / "failing" / folder).glob("*.json"))]
        code, out, _ = shell("validate", "--format", "json", *model, *files)
        assert code == 1
        found.update({Path(each["file"]).stem: len(each["errors"]) for each in objects(out)})
    assert found == FAULTS_OF_SAMPLES
    xml = [str(path) for path in sorted((SAMPLES / "failing").rglob("*.xml"))]
    _, out, _ = shell("validate", "--format", "json", *xml)
    assert [each["valid"] for each in objects(out)] == [False] * len(xml)


def test_hubex_convert_makes_the_folder_of_its_results_with_its_parents(shell: Shell) -> None:
    assert shell("convert", "--to", "xml", "--out", "a/b", str(OWN / "rc-eda.json"))[0] == 0
    assert Path("a/b/rc-eda.xml").is_file()
