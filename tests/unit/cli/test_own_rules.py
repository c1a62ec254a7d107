"""Tests a pack's own rules, from an invented release to its conversions and refusals."""

import json
import shutil
from collections.abc import Callable
from pathlib import Path
from random import Random
from typing import Any

import pytest

from cli import app as command_line
from router.conversions.convert import FIRE_PERIMETER, Conversion, Side
from router.conversions.refusals import NotConvertible
from router.core.routing.decide import decide
from router.core.routing.decisions import Forward, Refuse
from router.settings.pack_cache import PackCache, PacksError, load_checked_pack, pack_digest
from tests.support.shell import exit_status
from tests.unit.router.conversions.making import SCHEMAS, rules, use_case_in, whole
from tests.unit.router.core import making as core
from tests.unit.validators.generate import value_of
from tests.unit.validators.published_form import published, run_import, written, xsds
from tests.unit.validators.support import pack
from validators import Pack, PackError

RULES = """
[createCaseHealth]
rules = [
  { move = "patient", to = "victim" },
  { each = "victim", rules = [{ move = "identity.strictFeatures.birthName", to = "identity.strictFeatures.nom" }] },
  { move = "location.name", to = "location.title" },
  { codes = "interventionType", by = "intervention" },
]

[resourcesInfo]
rules = [{ each = "resource", rules = [
  { move = "patientId", to = "victimId" },
  { move = "resourceId", to = "vehicleId" },
  { codes = "state.status", by = "status" },
] }]

[resourcesStatus]
rules = [{ codes = "state.status", by = "status" }]

[codes.intervention]
T1 = "PRIMARY"

[codes.status]
DEPART = "LEFT"
"""  # noqa: E501
RENAMED = {
    "RS-EDA": {"patient": "victim", "birthName": "nom", "T1": "PRIMARY"},
    "RS-RI": {"patientId": "victimId", "resourceId": "vehicleId", "DEPART": "LEFT"},
    "RS-SR": {"DEPART": "LEFT"},
}
HEALTH = Side("v3")
FIRE = Side("v3", FIRE_PERIMETER)
SIDES = [Side("v1"), Side("v2"), HEALTH, FIRE]


def renamed(value: Any, names: dict[str, str]) -> Any:
    """Replace whole keys and texts wherever they stand, and the references to such keys."""
    text = json.dumps(value)
    for old, new in names.items():
        text = text.replace(f'"{old}"', f'"{new}"').replace(f'/{old}"', f'/{new}"')
    return json.loads(text)


@pytest.fixture(scope="module")
def invented(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """The imported pack of a release that renames fields and codes, with its rules."""
    files = published(SCHEMAS / "v3")
    for model, names in RENAMED.items():
        files[f"{model}.schema.json"] = renamed(files[f"{model}.schema.json"], names)
    location = files["RS-EDA.schema.json"]["definitions"]["location"]["properties"]
    location["title"] = location.pop("name")
    folder = tmp_path_factory.mktemp("packs") / "next"
    written(run_import(files, xsds(SCHEMAS / "v3")).files, folder)
    (folder / "rules.toml").write_text(RULES)
    return folder


@pytest.fixture(scope="module")
def own(invented: Path) -> Pack:
    return load_checked_pack(invented)


@pytest.fixture
def folder(invented: Path, tmp_path: Path) -> Path:
    """A copy of the invented pack, in the default folder of packs."""
    return Path(shutil.copytree(invented, tmp_path / "packs" / "next"))


@pytest.fixture
def hubex(
    tmp_path: Path, capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> Callable[..., tuple[int, str]]:
    monkeypatch.chdir(tmp_path)

    def run(*words: str) -> tuple[int, str]:
        with pytest.raises(SystemExit) as ended:
            command_line.assemble([words[0]])(list(words))
        return exit_status(ended.value.code), "".join(capsys.readouterr())

    return run


def in_own_names(use_case: dict[str, Any]) -> dict[str, Any]:
    ((root, body),) = use_case.items()
    model = next(case.model for case in pack().manifest.use_cases if case.root == root)
    body = renamed(body, RENAMED.get(model, {}))
    if model == "RS-EDA" and "name" in body["location"]:
        body["location"]["title"] = body["location"].pop("name")
    return {root: body}


def result(way: Conversion, use_case: dict[str, Any]) -> Any:
    try:
        made = way.convert(whole(use_case))
    except NotConvertible as refused:
        return refused.cause
    return [use_case_in(each) for each in made.messages], sorted(made.lost), sorted(made.filled)


def case_of_type(code: str) -> dict[str, Any]:
    body = value_of(pack().classes()[2]["createCaseHealth"], Random(1))
    return {"createCaseHealth": body | {"interventionType": code}}


def samples(side: Side) -> list[dict[str, Any]]:
    roots = ("createCase", "resourcesInfoCisu") if side.is_fire else (
        "createCaseHealth", "resourcesInfo", "resourcesStatus"
    )  # fmt: skip
    models = pack(side.generation).classes()[2]
    made = [{root: value_of(models[root], Random(seed))} for root in roots for seed in range(30)]
    return [each for each in made if "beside" not in json.dumps(each)]


@pytest.mark.parametrize("side", SIDES, ids=str)
def test_a_pack_with_rules_sends_what_the_shipped_pack_sends(own: Pack, side: Side) -> None:
    target = pack(side.generation)
    shipped = Conversion(rules(), HEALTH, side, target, pack())
    ours = Conversion(rules(), HEALTH, side, target, own)
    sent = samples(HEALTH)
    assert all(name in json.dumps(sent) for name in ('"T1"', '"DEPART"', '"birthName"'))
    for use_case in sent:
        assert result(ours, in_own_names(use_case)) == result(shipped, use_case)


@pytest.mark.parametrize("side", SIDES, ids=str)
def test_a_pack_with_rules_gets_what_the_shipped_pack_gets_in_its_own_names(
    own: Pack, side: Side
) -> None:
    source = pack(side.generation)
    shipped = Conversion(rules(), side, HEALTH, pack(), source)
    ours = Conversion(rules(), side, HEALTH, own, source)
    for use_case in samples(side):
        expected = result(shipped, use_case)
        if not isinstance(expected, str):
            expected = ([*map(in_own_names, expected[0])], *expected[1:])
        assert result(ours, use_case) == expected


@pytest.mark.parametrize("has_rules", [True, False])
def test_two_packs_with_the_same_new_names_exchange_messages_unchanged(
    own: Pack, folder: Path, has_rules: bool
) -> None:
    if not has_rules:
        (folder / "rules.toml").unlink()
    other = load_checked_pack(folder)
    for packs in (own, other), (other, own):
        way = Conversion(rules(), HEALTH, HEALTH, *packs)
        for use_case in samples(HEALTH):
            text = whole(in_own_names(use_case))
            assert way.convert(text).messages == (text,)


def test_merged_codes_are_named_as_lost_and_not_made_exact_again(folder: Path) -> None:
    (codes,) = (path for path in folder.glob("codes/*") if "PRIMARY" in path.read_text())
    schema = json.loads(codes.read_text())
    schema["enum"].remove("T3")
    codes.write_text(json.dumps(schema))
    (folder / "rules.toml").write_text(RULES.replace("T1 =", 'T3 = "PRIMARY"\nT1 ='))
    merged = load_checked_pack(folder)
    case = case_of_type("T3")
    (there,), lost, _ = result(Conversion(rules(), HEALTH, HEALTH, merged, pack()), case)
    assert (there["createCaseHealth"]["interventionType"], lost) == (
        "PRIMARY",
        ["interventionType"],
    )
    (back,), lost, _ = result(Conversion(rules(), HEALTH, HEALTH, pack(), merged), there)
    assert "interventionType" not in back["createCaseHealth"] and "interventionType" in lost


def test_like_takes_over_the_rules_that_a_use_case_shows(folder: Path) -> None:
    file = folder / "RS-EDA-MAJ.schema.json"
    file.write_text(json.dumps(renamed(json.loads(file.read_text()), {"birthName": "nom"})))
    (folder / "rules.toml").write_text(
        f'{RULES}[createCaseHealthUpdate]\nlike = "createCaseHealth"'
    )
    update = load_checked_pack(folder).renames["createCaseHealthUpdate"]
    assert [each.name for _, each in update.walk()] == [
        "patient",
        "identity",
        "strictFeatures",
        "nom",
    ]


@pytest.mark.parametrize(
    ("root", "rule", "told"),
    [
        (
            "createCaseHealth",
            'move = "patient.identity.strictFeatures.birthName", to = "location.name"',
            "may leave the health force",
        ),
        ("createCaseHealth", 'move = "medicalNote", to = "newAlert"', "but newAlert may:"),
        ("createCaseHealth", 'move = "perimeter", to = "owner"', "but owner may:"),
        ("createCaseHealth", 'move = "senderCaseId", to = "birthName"', "but birthName may not"),
        ("createCaseHealth", 'move = "location", to = "decision"', "but decision may not"),
        ("resourcesInfo", 'move = "resource.patientId", to = "resource.name"', "but name may:"),
        ("createCase", 'move = "additionalInformation", to = "more"', "a release of hubex"),
        ("resourcesInfo", 'move = "caseId", to = "id"', "a release of hubex"),
        ("reference", 'move = "step", to = "stage"', "a release of hubex"),
        ("createCaseHealth", 'note = "patient", label = "P"', "only renames"),
        ("createCaseHealth", 'move = "patient", to = "victim", into = "freetext"', "only renames"),
        ("createCaseHealth", 'move = "location.name", to = "location.freetext"', "free text"),
        ("createCaseHealth", 'move = "victim", to = "patient"', "v3 has no such field"),
        ("createCaseHealth", 'move = "decision", to = "victim"', "still has this field"),
        ("createCaseHealth", 'move = "patient", to = "victime"', "has no field victime"),
        ("createCaseHealth", 'move = "patient", to = 5', "Expected `str`"),
        ("createCaseHealth", 'codes = "perimeter", by = "t"', "v3 has no code 'T1'"),
        ("createCaseHealth", 'codes = "senderCaseId", by = "t"', "has no list of codes"),
        ("createCaseHealth", 'codes = "perimeter", by = "none"', "no rows under [codes.none]"),
        ("createCaseHealth", 'codes = "interventionType", by = "u"', "still has the code 'T3'"),
        ("RS-EDA", 'move = "patient", to = "victim"', "not the root element"),
    ],
)
def test_a_rule_that_does_more_than_rename_is_refused(
    folder: Path, root: str, rule: str, told: str
) -> None:
    text = f'[{root}]\nrules = [{{ {rule} }}]\n[codes.t]\nT1 = "PRIMARY"\n[codes.u]\nT3 = "T4"'
    (folder / "rules.toml").write_text(text)
    with pytest.raises(PackError) as refused:
        load_checked_pack(folder)
    (fault,) = refused.value.faults
    assert fault.startswith(f"rules.toml: {root}") and told in fault


@pytest.mark.parametrize(
    ("file", "old", "new", "told"),
    [
        ("rules.toml", '"victimId"', '"centerName"', "may not leave the health force"),
        ("manifest.json", '"generation": "v3"', '"generation": "v4"', "needs a release of hubex"),
    ],
)
def test_a_leaking_rule_or_an_unknown_generation_loads_nowhere(
    hubex: Callable[..., tuple[int, str]], folder: Path, file: str, old: str, new: str, told: str
) -> None:
    (folder / file).write_text((folder / file).read_text().replace(old, new))
    code, printed = hubex("schemas", "check", "next")
    assert code == 1 and told in printed
    code, printed = hubex("convert", "--to", "next", "case.json")
    assert code == 2 and told in printed
    with pytest.raises(PacksError, match=told):
        PackCache(folder.parent).load("next")


def test_a_rule_is_refused_if_its_new_name_may_be_that_of_a_patients_field(folder: Path) -> None:
    rule = 'move = "resource.resourceId", to = "resource.victimId"'
    (folder / "rules.toml").write_text(f"[resourcesInfo]\nrules = [{{ {rule} }}]")
    with pytest.raises(PackError, match="victimId may be the new name of patientId"):
        load_checked_pack(folder)


def test_check_warns_of_a_patients_field_that_is_renamed_without_a_rule(
    hubex: Callable[..., tuple[int, str]], folder: Path
) -> None:
    assert "warning" not in hubex("schemas", "check", "next")[1]
    (folder / "rules.toml").write_text(
        '[createCaseHealth]\nrules = [{ move = "patient", to = "victim" }]'
    )
    code, printed = hubex("schemas", "check", "next")
    warnings = [line for line in printed.splitlines() if "warning" in line]
    assert code == 0 and len(warnings) == 2
    assert "createCaseHealth.patient.identity.strictFeatures.birthName" in warnings[0]
    assert "resourcesInfo.resource.patientId" in warnings[1] and "victimId" in warnings[1]


def test_hubex_convert_follows_rules_that_windows_has_saved(
    hubex: Callable[..., tuple[int, str]], folder: Path, tmp_path: Path
) -> None:
    (folder / "rules.toml").write_text(RULES, "utf-8-sig", newline="\r\n")
    case = case_of_type("T1")
    (tmp_path / "case.json").write_text(json.dumps(case))
    code, printed = hubex("convert", "--to", "next", "case.json")
    assert (code, json.loads(printed)) == (0, in_own_names(case))


def test_the_rules_count_in_the_digest_and_are_copied_with_the_pack(
    hubex: Callable[..., tuple[int, str]], folder: Path, tmp_path: Path
) -> None:
    table = tmp_path / "from_cisu_to_rs_whats_happen.csv"
    table.write_text("from,to,to_label\nC01.01.01,C01.01.02,Camion\n")
    assert hubex("schemas", "codes", table.name, "--pack", "next", "--name", "site")[0] == 0
    assert (folder.with_name("site") / "rules.toml").read_text() == RULES
    (folder / "rules.toml").rename(folder / "Rules.toml.txt")
    assert "Rules.toml.txt is not read" in hubex("schemas", "check", "next")[1]
    without = pack_digest(folder)
    (folder / "rules.toml").write_text(RULES)
    assert PackCache(folder.parent).load("next", without)[0] != without


@pytest.mark.parametrize(
    ("name", "decision"), [("nom", Refuse), ("victim", Refuse), ("x", Forward)]
)
def test_free_content_with_a_renamed_field_of_a_patient_does_not_leave_the_health_force(
    own: Pack, name: str, decision: type
) -> None:
    message = {"customContent": {name: "Verdurel"}}
    content = [{"jsonContent": {"embeddedJsonContent": {"message": message}}}]
    sent = core.delivery(core.body(core.SAMU, core.SDIS, content=content))
    assert isinstance(decide(sent, core.rules(own), core.NOW), decision)
