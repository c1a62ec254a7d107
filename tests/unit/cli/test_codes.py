"""`hubex schemas codes` makes a pack with code maps, and `hubex convert` applies them."""

import json
import shutil
from pathlib import Path
from typing import Any

import pytest

from router.settings.pack_folders import shipped_packs
from tests.support.conversions import SAMPLES
from tests.support.shell import Shell
from validators import load_pack

NATIONAL = "\r\n".join(
    (
        "\ufeffChamp;Balise;Version code reçu;Code reçu;Libellé reçu;Version code "
        "transmis;Code;Libellé;Avis;;;",
        "Motif;$.qualification.healthMotive;1.10;M11.00.00;Respiration;1.9;M31.11 ;Gêne ;OK;;;",
        ";;;;;;;;;;;",
        'Motif;$.qualification.healthMotive;1.9;M31.11;MotifGêne;1.10;M11.02.00;"Gêne; toux";OK;;;',
        "Risque;$.qualification.riskThreat;1.9;R36;Foule;1.10;;;OK;;;",
        "Risque;$.qualification.riskThreat;1.9;R35;Chien;1.10;R34;;OK;;;",
        "Lieu;$.qualification.locationKind;1.9;L01.01.01;Maison;1.10;L01.01.02;Villa;OK;;;",
        "Lieu;$.qualification.locationKind;1.9;L01.01.01;Maison;1.10;L01.01.03;Pavillon",
        "Lieu;$.qualification.locationKind;1.8;L01.01.01;Maison;1.10;L01.01.04;Logis;OK;;;",
        "Origine;$.qualification.origin;1.9;15;SAMU;1.10;18;SDIS;OK;;;",
        "Lieu;$.qualification.locationKind;1.9;;Maison",
    )
)
"""Has the form of the national file, its oddities and some more."""
ONE_MAP = "from,to,to_label\n"


def convert(shell: Shell, use_case: dict[str, Any], *options: str) -> tuple[dict[str, Any], str]:
    Path("case.json").write_text(json.dumps(use_case))
    code, out, err = shell("convert", "case.json", *options)
    assert code == 0, err
    (body,) = json.loads("".join(out)).values()
    return body, err


def rc_eda(**qualification: Any) -> dict[str, Any]:
    return {"createCase": {**SAMPLES["RC-EDA"]["createCase"], "qualification": qualification}}


@pytest.mark.parametrize("given", ["maps", "maps/Export 2026.CSV"])
def test_schemas_codes_builds_code_maps_from_the_national_table_and_reports_each_odd_line(
    shell: Shell, given: str
) -> None:
    Path("maps").mkdir()
    Path("maps/Export 2026.CSV").write_bytes(NATIONAL.encode())
    code, out, _ = shell("schemas", "codes", given, "--name", "site")
    assert code == 0 and load_pack(Path("packs/site")).code_maps == {
        "from_rs_to_cisu_health_motive": {"M11.00.00": ("M31.11", "Gêne")},
        "from_cisu_to_rs_health_motive": {"M31.11": ("M11.02.00", "Gêne; toux")},
        "from_cisu_to_rs_risk_threat": {"R36": ("", ""), "R35": ("", "")},
        "from_cisu_to_rs_location_kind": {"L01.01.01": ("L01.01.03", "Pavillon")},
    }
    assert [line.strip().removeprefix("Export 2026.CSV: ") for line in out[1:8]] == [
        "the vhost has the code lists 1.9, the others have 1.10",
        "line 5 has no new code: R36 becomes text",
        "line 6 has no new label: R35 becomes text",
        "line 8 replaces an earlier line for L01.01.01",
        "line 9 is left out: it has other versions",
        "line 10 is left out: it has another field",
        "line 11 is left out: it has no code",
    ]


@pytest.mark.parametrize(("new_code", "warns"), (("C02.18.00", True), ("C02.10.00", False)))
@pytest.mark.parametrize("has_open_lists", (True, False), ids=("shipped", "imported"))
def test_schemas_codes_warns_of_a_new_code_that_is_not_in_the_published_list(
    shell: Shell, new_code: str, warns: bool, has_open_lists: bool
) -> None:
    source = shutil.copytree(shipped_packs() / "v3", Path("packs/source"))
    for schema in () if has_open_lists else source.glob("*.schema.json"):
        schema.write_text(schema.read_text().replace('"x-nomenclature"', '"$comment"'))
    Path("from_cisu_to_rs_whats_happen.csv").write_text(f"{ONE_MAP}C02.05.03,{new_code},Autre\n")
    code, out, err = shell("schemas", "codes", ".", "--pack", "source", "--name", "site")
    said = " ".join(out)
    assert (code, err) == (0, "")
    assert (f"such as {new_code}" in said, "Ask which lists" in said) == (warns, warns)


def test_hubex_convert_applies_the_code_translation_tables_of_the_target_schemas(
    shell: Shell,
) -> None:
    Path("from_rs_to_cisu_whats_happen.csv").write_text(
        '"from","to","to_label"\n"C02.10.01","C02.10.00","Noyade"\n'
    )
    assert shell("schemas", "codes", ".", "--name", "site")[0] == 0
    sent = rc_eda(whatsHappen={"code": "C02.10.01", "label": "Noyade"})
    for perimeter in ((), ("--to", "15-18")):
        case, err = convert(shell, sent, "--pack", "v3", "--to", "site", *perimeter)
        assert case["qualification"]["whatsHappen"] == {
            "code": "C02.10.00",
            "label": "Noyade (code d'origine C02.10.01)",
        }
        assert "lost: " in err and "qualification.whatsHappen" in err


@pytest.mark.parametrize("to", ["v3", "15-15"])
def test_hubex_convert_applies_the_code_translation_tables_of_the_source_schemas(
    shell: Shell, to: str
) -> None:
    Path("from_cisu_to_rs_whats_happen.csv").write_text(
        "\ufefffrom;to;to_label\nC04.07.00;C04.08.00;Incendie\n"
    )
    assert shell("schemas", "codes", "from_cisu_to_rs_whats_happen.csv", "--name", "site")[0] == 0
    case, _ = convert(
        shell,
        rc_eda(whatsHappen={"code": "C04.07.00", "label": "Feu"}),
        "--pack",
        "site",
        "--to",
        to,
    )
    assert case["qualification"]["whatsHappen"]["code"] == "C04.08.00"


@pytest.mark.parametrize(
    ("files", "pack", "fault"),
    [
        (
            {"from_cisu_to_rs_risk_threat": "code,new\n"},
            "v3",
            "the columns from,to,to_label",
        ),
        (
            {"from_cisu_to_rs_risk_threat": f"{ONE_MAP}R01,R02,a\nR01,R03,b"},
            "v3",
            "line 3 gives R01 a second new code",
        ),
        (
            {"from_cisu_to_rs_risk_threat": f"{ONE_MAP}R01,2,a"},
            "v3",
            "R01 becomes 2, which the models refuse",
        ),
        ({"risks": ONE_MAP}, "v3", "risks is none of from_cisu_to_rs_whats_happen"),
        ({"all": NATIONAL}, "v2", "M11.00.00 becomes M31.11, which the models refuse"),
        (
            {"all": NATIONAL, "from_cisu_to_rs_risk_threat": ONE_MAP},
            "v3",
            "another file has the map",
        ),
        ({"all": NATIONAL.partition("\n")[0]}, "v3", "no line has two versions"),
        ({"all": NATIONAL.replace("$.qualification.", "x")}, "v3", "no line has a code"),
    ],
)
def test_importing_invalid_code_translation_tables_creates_no_model_pack(
    shell: Shell, files: dict[str, str], pack: str, fault: str
) -> None:
    for name, text in files.items():
        Path(f"{name}.csv").write_text(text)
    code, _, err = shell("schemas", "codes", ".", "--name", "site", "--pack", pack)
    assert code == 1 and fault in err and not Path("packs/site").exists()
