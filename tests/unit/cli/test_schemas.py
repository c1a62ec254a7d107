"""`hubex schemas`: what it prints, what it writes, and how it ends."""

import json
import shutil
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest

from cli import app as command_line
from router.settings.config import load_config
from router.settings.pack_cache import PackCache, PacksError
from router.settings.pack_folders import pack_folder, shipped_packs
from tests.support.audit import actions_in
from tests.support.shell import exit_status
from tests.unit.validators.published_form import published, written, xsds
from tests.unit.validators.support import case_of, content_bytes, own_message, valid
from validators import load_pack

Shell = Callable[..., tuple[int, list[str], list[str]]]


@pytest.fixture
def shell(
    tmp_path: Path, capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> Shell:
    """Runs `hubex schemas …` in an empty folder: exit code, lines of output, lines of errors."""
    monkeypatch.chdir(tmp_path)

    def run(*arguments: str) -> tuple[int, list[str], list[str]]:
        with pytest.raises(SystemExit) as ended:
            command_line.assemble(["schemas"])(["schemas", *arguments])
        out, err = capsys.readouterr()
        code = ended.value.code
        return exit_status(code), out.splitlines(), err.splitlines()

    return run


@pytest.fixture
def models(tmp_path: Path) -> Path:
    """A folder of published models, with their XSDs."""
    return written(
        published(shipped_packs() / "v3") | xsds(shipped_packs() / "v3"), tmp_path / "Models-26.1"
    )


def release(folder: Path, like: str) -> Path:
    """Write a shipped pack as a release, in the folders of the national ones."""
    written(published(shipped_packs() / like), folder / "src/main/resources/json-schema")
    written(xsds(shipped_packs() / like), folder / "src/main/resources/xsd")
    return folder


def change(path: Path, how: Callable[[Any], object]) -> None:
    value = json.loads(path.read_text())
    how(value)
    path.write_text(json.dumps(value))


def test_schemas_list_shows_every_model_pack_with_its_version_and_message_types(
    shell: Shell,
) -> None:
    code, out, err = shell("list")
    assert (code, err) == (0, [])
    assert [line.split() for line in out if not line.startswith(" ")] == [
        ["v1", "version", "2.0+24.08.20", "16", "use", "cases", "shipped"],
        ["v2", "version", "2.0+24.10.16", "21", "use", "cases", "shipped"],
        ["v3", "version", "1.9", "23", "use", "cases", "shipped"],
    ]
    assert "    RC-EDA  createCase" in out and "    RS-ERROR  error  (no header)" in out


def test_schemas_check_validates_all_model_packs_or_only_the_named_ones(shell: Shell) -> None:
    assert shell("check") == (
        0,
        [f"v{n}: whole, {cases} use cases" for n, cases in ((1, 16), (2, 21), (3, 23))],
        [],
    )
    assert shell("check", "v2", str(shipped_packs() / "v1"))[:2] == (
        0,
        ["v2: whole, 21 use cases", f"{shipped_packs() / 'v1'}: whole, 16 use cases"],
    )


def test_schemas_check_lists_every_error_of_a_broken_model_pack(
    shell: Shell, tmp_path: Path
) -> None:
    folder = Path(shutil.copytree(shipped_packs() / "v3", tmp_path / "packs" / "broken"))
    (folder / "RC-REF.schema.json").unlink()
    change(
        folder / "RC-EDA.schema.json",
        lambda schema: schema["properties"]["caseId"].update(multipleOf=1),
    )
    code, out, err = shell("check", "broken", "v3")
    assert (code, err) == (1, [])
    assert sorted(out) == [
        "broken: RC-EDA.schema.json#/caseId: keyword 'multipleOf' is not supported here",
        "broken: RC-REF.schema.json: No such file or directory",
        "v3: whole, 23 use cases",
    ]
    code, out, _ = shell("list")
    assert (
        code == 1 and f"broken  broken, 2 faults: see `hubex schemas check broken`  {folder}" in out
    )


def test_schemas_import_creates_a_usable_model_pack(
    shell: Shell, models: Path, tmp_path: Path
) -> None:
    code, out, err = shell("import", str(models))
    target = tmp_path / "packs" / "models-26.1"
    assert (code, err) == (0, [])
    assert out == [
        f"{target}: version 1.9, 23 use cases, converted like v3",
        f"  24 JSON Schemas, from {models}",
        f"  24 XSDs, from {models}",
        "  base namespace urn:emergency:eda:1.9, from RC-DE.xsd",
        "  generation v3, from the namespace urn:emergency:eda:1.9",
        "  namespaces of 23 use cases, from the XSDs",
        "  61 nomenclatures, from the shipped pack v3: the release has none",
    ]
    assert valid(content_bytes(own_message()), load_pack(target)).models == ("RC-EDA",)
    assert sorted(path.name for path in target.parent.iterdir()) == ["models-26.1"]
    packs = PackCache(load_config(None, {}).packs.folder)
    assert [packs.load(name)[1].name for name in ("models-26.1", "v1")] == ["models-26.1", "v1"]
    assert shell("check", "models-26.1")[:2] == (0, ["models-26.1: whole, 23 use cases"])


def test_schemas_import_creates_no_model_pack_unless_it_can_be_audited(
    shell: Shell, models: Path, tmp_path: Path
) -> None:
    audit = tmp_path / "audit.log"
    audit.mkdir()
    code, _, err = shell("import", str(models))
    assert code == 2 and "audit file" in err[0] and list((tmp_path / "packs").iterdir()) == []
    audit.rmdir()
    assert shell("import", str(models))[0] == 0
    (line,) = actions_in(audit)
    assert [line[name] for name in ("action", "pack", "version")] == [
        "schemas import",
        "models-26.1",
        "1.9",
    ]
    assert line["folder"] == str(tmp_path / "packs")


def test_schemas_import_uses_the_configured_folder_and_the_given_name(
    shell: Shell, models: Path, tmp_path: Path
) -> None:
    (tmp_path / "hubex.toml").write_text('[packs]\nfolder = "elsewhere"')
    (models / "RC-SR.schema.json").write_text("{}")
    code, out, _ = shell("import", str(models), "--name", "v4")
    assert code == 0 and [out[0], out[-1]] == [
        f"{tmp_path / 'elsewhere' / 'v4'}: version 1.9, 23 use cases, converted like v3",
        "left out, since the envelope does not lead there: RC-SR.schema.json",
    ]
    assert load_pack(tmp_path / "elsewhere" / "v4").name == "v4"


@pytest.mark.parametrize(
    ("like", "inside"),
    [("v1", "."), ("v2", "src/main/resources"), ("v1", "src/main/resources/json-schema")],
)
def test_schemas_import_finds_the_xml_schemas_from_any_folder_of_a_release(
    shell: Shell, tmp_path: Path, like: str, inside: str
) -> None:
    folder = release(tmp_path / "V3-3.0.0", like)  # a name that misleads
    assert shell("import", str(folder / inside))[::2] == (0, [])
    ours, theirs = (
        load_pack(shipped_packs() / like).manifest,
        load_pack(tmp_path / "packs" / "v3-3.0.0").manifest,
    )
    assert (theirs.generation, theirs.base_namespace, theirs.use_cases) == (
        like,
        ours.base_namespace,
        ours.use_cases,
    )


def test_importing_old_schemas_without_xml_schemas_requires_their_major_version_to_be_named(
    shell: Shell, tmp_path: Path
) -> None:
    folder = written(published(shipped_packs() / "v1"), tmp_path / "published")
    code, out, (line,) = shell("import", str(folder))
    assert (code, out) == (1, []) and "--generation v1|v2|v3" in line
    assert not (tmp_path / "packs").exists()
    assert shell("import", str(folder), "--generation", "v1")[0] == 0
    manifest = load_pack(tmp_path / "packs" / "published").manifest
    assert (manifest.generation, manifest.base_namespace) == ("v1", "urn:emergency:cisu:2.0")


def test_schemas_import_takes_a_missing_xml_namespace_from_an_option(
    shell: Shell, models: Path, tmp_path: Path
) -> None:
    (models / "RS-ERROR.xsd").unlink()
    assert shell("import", str(models), "--namespace", "error=https://site.example/?v=1")[0] == 0
    assert (
        load_pack(tmp_path / "packs" / "models-26.1").manifest.use_cases[-1].namespace
        == "https://site.example/?v=1"
    )


def test_schemas_import_warns_about_a_model_pack_without_an_error_report_schema(
    shell: Shell, models: Path
) -> None:
    change(
        models / "EDXL-DE-full.schema.json",
        lambda it: it["definitions"]["EmbeddedJsonContent"]["oneOf"].pop(),
    )
    code, _, (line,) = shell("import", str(models))
    assert (
        code == 0 and "no vhost can use this pack: it cannot hold the hub's error reports" in line
    )


def test_an_imported_schema_release_converts_like_the_shipped_schemas_of_its_major_version(
    shell: Shell, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    assert shell("import", str(release(tmp_path / "old", "v1")))[0] == 0
    # It refuses a pack that cannot hold the hub's error reports.
    PackCache(tmp_path / "packs").load("old")
    (tmp_path / "case.json").write_text(json.dumps(own_message()))
    results = []
    for pack in ("old", "v1"):
        with pytest.raises(SystemExit):
            command_line.assemble(["convert"])(
                ["convert", "case.json", "--to", pack, "--to", "xml"]
            )
        results.append(capsys.readouterr().out)
    assert results[0] == results[1] and "<obsDatime>" in results[0]


def test_schemas_import_lists_all_errors_and_writes_nothing(
    shell: Shell, models: Path, tmp_path: Path
) -> None:
    (models / "RC-REF.schema.json").unlink()
    (models / "RS-SR.schema.json").write_text("{")
    code, out, err = shell("import", str(models))
    assert (code, out, len(err)) == (1, [], 3)
    assert err[1:] == [
        f"{models}: {name}.schema.json: EDXL-DE-full.schema.json needs it"
        for name in ("RC-REF", "RS-SR")
    ]
    shutil.copy(shipped_packs() / "v3" / "GEO-REQ.schema.json", models / "RC-REF.schema.json")
    change(models / "GEO-REQ.schema.json", lambda schema: schema.update(minProperties=1))
    shutil.copy(models / "GEO-REQ.schema.json", models / "RS-SR.schema.json")
    code, out, err = shell("import", str(models))
    assert (code, out) == (1, [])
    assert err == [
        f"{models}: {name}.schema.json#: keyword 'minProperties' is not supported here"
        for name in ("RS-SR", "GEO-REQ")
    ]
    assert not list((tmp_path / "packs").iterdir())


@pytest.mark.parametrize(
    ("arguments", "told"),
    [
        (["import", "nowhere"], "nowhere: is not a folder"),
        (["import", "."], "has no *.schema.json"),
        (["import", "Models-26.1", "--generation", "v9"], "'v9' is none of v1, v2, v3"),
        (["import", "Models-26.1", "--namespace", "error="], "'' is no URI"),
        (
            ["import", "Models-26.1", "--namespace", "urn:a", "--namespace", "urn:b"],
            "the base is given twice",
        ),
        (["import", "Models-26.1", "--name", "v3"], "pack 'v3' already exists"),
        (["import", "Models-26.1", "--name", "../x"], "'../x' is not a valid pack name"),
        (["check", "v9"], "v9: is neither a folder nor a pack"),
        (["list", "--config", "nowhere.toml"], "nowhere.toml"),
    ],
)
def test_schemas_commands_report_usage_errors_in_one_line_and_exit_with_the_usage_status(
    shell: Shell, models: Path, arguments: list[str], told: str
) -> None:
    code, out, err = shell(*arguments)
    assert (code, out, len(err)) == (2, [], 1) and err[0].startswith("hubex: ") and told in err[0]


def test_schemas_import_does_not_overwrite_an_existing_model_pack(
    shell: Shell, models: Path, tmp_path: Path
) -> None:
    assert shell("import", str(models))[0] == 0
    before = (tmp_path / "packs" / "models-26.1" / "manifest.json").stat().st_ino
    assert shell("import", str(models))[0] == 2
    assert (tmp_path / "packs" / "models-26.1" / "manifest.json").stat().st_ino == before


def test_loading_a_missing_model_pack_raises_an_error_that_names_it(tmp_path: Path) -> None:
    with pytest.raises(PacksError, match="'v9': manifest.json: No such file or directory"):
        PackCache(tmp_path).load("v9")


def test_a_local_folder_cannot_shadow_a_shipped_model_pack(tmp_path: Path) -> None:
    (tmp_path / "v3").mkdir()
    (tmp_path / "v3" / "manifest.json").touch()
    assert pack_folder("v3", tmp_path) == shipped_packs() / "v3"
    assert pack_folder("v4", tmp_path) == tmp_path / "v4"


LISTS = "nomenclature_parser/out/latest/csv"
RISKS = ",code,label_n1,label_n2,description\n0,R01,Feu,,x\n1,R98,,Fumée épaisse,\n"


@pytest.mark.parametrize(
    ("inside", "encoding"), [(".", "utf-8"), ("src/main/resources/json-schema", "cp1252")]
)
def test_schemas_import_takes_each_nomenclature_from_the_release_or_else_from_the_shipped_pack(
    shell: Shell, tmp_path: Path, inside: str, encoding: str
) -> None:
    folder = release(tmp_path / "next", "v3")
    written({"HubSante.risque.csv": RISKS.encode(encoding)}, folder / LISTS)
    code, out, _ = shell("import", str(folder / inside))
    assert code == 0 and out[-2] == "  1 nomenclatures, from the release"
    assert "from the shipped pack v3: the release lacks" in out[-1] and "HubSante.fait" in out[-1]
    made = load_pack(tmp_path / "packs" / "next")
    risks = [(each.code, each.label) for each in made.nomenclatures["HubSante.risque"]]
    assert risks == [("R01", "Feu"), ("R98", "Fumée épaisse")]
    case = case_of(own_message())
    case["qualification"]["riskThreat"] = [{"code": code, "label": ""} for code in ("R98", "R02")]
    (warning,) = made.use_cases["createCase"].validate(case).warnings
    assert warning.path == "$.qualification.riskThreat[1].code"


def test_schemas_import_names_a_nomenclature_that_it_cannot_read(
    shell: Shell, tmp_path: Path
) -> None:
    folder = release(tmp_path / "next", "v3")
    written({"HubSante.risque.csv": b"R01,Feu\n"}, folder / LISTS)
    code, _, (line,) = shell("import", str(folder))
    assert code == 1 and "risque.csv: has no line with the columns code and label_n1" in line


def test_schemas_check_names_the_nomenclatures_that_a_pack_lacks(
    shell: Shell, tmp_path: Path
) -> None:
    folder = Path(shutil.copytree(shipped_packs() / "v3", tmp_path / "packs" / "bare"))
    shutil.rmtree(folder / "nomenclatures")
    for path in folder.rglob("*.json"):
        path.write_text(path.read_text().replace("x-nomenclature", "x-gone"))
    code, (_, warning), _ = shell("check", "bare")
    assert code == 0 and "warning: lacks" in warning and "HubSante.fait" in warning
