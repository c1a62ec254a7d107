"""Tests that a vhost's code maps apply in both directions and preserve what the sender wrote."""

from collections.abc import Mapping
from pathlib import Path
from typing import Any

import pytest

from router.conversions.convert import Conversion, Converted, Side
from tests.support.conversions import SAMPLES, copy_with_maps
from tests.unit.router.conversions import making
from validators import Pack, load_pack
from validators.code_maps import Rows

FIRE, HEALTH = Side("v3", "15-18"), Side("v3")
MAPS: Mapping[str, Rows] = {
    "from_cisu_to_rs_whats_happen": {
        "C10.02.01": ("C02.17.01", "Cadavre"),
        "C10.02.02": ("C02.17.01", "Cadavre"),
        "C04.09.00": ("C04.09.00", "Alarme"),
        "C02.16.00": ("C02.16.00", "Autre atteinte"),
    },
    "from_rs_to_cisu_whats_happen": {
        "C02.17.01": ("C10.02.01", "Mort suspecte"),
        "C02.16.00": ("", ""),
    },
    "from_cisu_to_rs_risk_threat": {
        "R36": ("", ""),
        "R01": ("R03", "Arme"),
        "R02": ("R03", "Arme"),
    },
}
OTHER_MAPS: Mapping[str, Rows] = {
    "from_rs_to_cisu_whats_happen": {"C02.17.01": ("C10.02.00", "Décès")}
}
OLD_MAPS: Mapping[str, Rows] = {
    name: {"M01.01": ("M01.02", "Autre"), "M02.01": ("", "")}
    for name in ("from_cisu_to_rs_health_motive", "from_rs_to_cisu_health_motive")
}
NATURAL = {"code": "C10.02.02", "label": "Mort naturelle (a priori)"}
CORPSE = {
    "code": "C02.17.01",
    "label": "Cadavre (code d'origine C10.02.02 : Mort naturelle (a priori))",
}
CROWD = {"code": "R36", "label": "Foule"}
Body = dict[str, Any]
Vhost = tuple[Side, Pack]


@pytest.fixture(scope="module")
def packs(tmp_path_factory: pytest.TempPathFactory) -> dict[str, Pack]:
    folder = tmp_path_factory.mktemp("packs")
    sites = {
        "site": ("v3", MAPS),
        "twin": ("v3", MAPS),
        "other": ("v3", OTHER_MAPS),
        "old": ("v1", OLD_MAPS),
    }
    made = {
        name: load_pack(copy_with_maps(pack, folder / name, maps))
        for name, (pack, maps) in sites.items()
    }
    return {**made, "v1": making.pack("v1"), "v3": making.pack("v3")}


def send(root: str, body: Body, source: Vhost, target: Vhost) -> tuple[Body, Converted]:
    """Convert a use case; return the resulting body, checked as valid, and the whole result."""
    message = making.whole({root: body})
    assert source[1].validate_message(message).faults == ()
    made = Conversion(making.rules(), source[0], target[0], target[1], source[1]).convert(message)
    assert target[1].validate_message(made.messages[0]).faults == ()
    (result,) = making.use_case_in(made.messages[0]).values()
    return result, made


def rc_eda(**qualification: Any) -> Body:
    """Return a case whose first call and later call repeat its qualification."""
    case = SAMPLES["RC-EDA"]["createCase"]
    call = {**case["initialAlert"], "qualification": qualification}
    return {
        **case,
        "freetext": [],
        "qualification": qualification,
        "initialAlert": call,
        "newAlert": [call],
    }


def rs_eda(**qualification: Any) -> Body:
    sample = SAMPLES["RS-EDA"]["createCaseHealth"]
    return {**{name: sample[name] for name in ("caseId", "creation", "owner")}, "location": {}} | {
        "qualification": qualification
    }


def test_code_translation_changes_a_case_and_its_calls_and_reports_the_old_code_as_lost(
    packs: dict[str, Pack],
) -> None:
    case, made = send(
        "createCase", rc_eda(whatsHappen=NATURAL), (FIRE, packs["site"]), (FIRE, packs["v3"])
    )
    holders = (case, case["initialAlert"], *case["newAlert"])
    assert [each["qualification"] for each in holders] == [{"whatsHappen": CORPSE}] * 3
    assert made.lost == tuple(
        f"{call}qualification.whatsHappen" for call in ("", "initialAlert.", "newAlert.")
    )


@pytest.mark.parametrize("pack", ["v3", "other"])
@pytest.mark.parametrize(("side", "root"), [(FIRE, "createCase"), (HEALTH, "createCaseHealth")])
def test_a_translated_incident_code_is_restored_when_the_case_returns_to_its_first_vhost(
    packs: dict[str, Pack], side: Side, root: str, pack: str
) -> None:
    site, other = (FIRE, packs["site"]), (side, packs[pack])
    there, _ = send("createCase", rc_eda(whatsHappen=NATURAL), site, other)
    assert (
        there["qualification"]["whatsHappen"]["code"]
        == {"v3": "C02.17.01", "other": "C10.02.00"}[pack]
    )
    back, made = send(root, there, other, site)
    assert (
        back["qualification"]["whatsHappen"] == NATURAL and "qualification.whatsHappen" in made.lost
    )


@pytest.mark.parametrize(
    "label", ["Corps", f"Non : {CORPSE['label']}", "Cadavre (code d'origine C01.00.00 : Accident)"]
)
def test_a_translated_code_is_not_restored_from_a_label_that_the_hub_did_not_write(
    packs: dict[str, Pack], label: str
) -> None:
    sent = rc_eda(whatsHappen={**CORPSE, "label": label})
    case, _ = send("createCase", sent, (FIRE, packs["v3"]), (FIRE, packs["site"]))
    expected = {"code": "C10.02.01", "label": f"Mort suspecte (code d'origine C02.17.01 : {label})"}
    assert case["qualification"]["whatsHappen"] == expected


def test_a_code_that_the_reverse_code_map_would_drop_still_survives_a_round_trip(
    packs: dict[str, Pack],
) -> None:
    sent, site, other = (
        {"code": "C02.16.00", "label": "Atteinte"},
        (FIRE, packs["site"]),
        (FIRE, packs["v3"]),
    )
    there, _ = send("createCase", rc_eda(whatsHappen=sent), site, other)
    assert send("createCase", there, other, site)[0]["qualification"]["whatsHappen"] == sent


def test_a_translated_code_that_the_recipient_changed_is_not_restored_on_the_way_back(
    packs: dict[str, Pack],
) -> None:
    changed = {**CORPSE, "code": "C01.00.00"}
    case, _ = send(
        "createCase", rc_eda(whatsHappen=changed), (FIRE, packs["v3"]), (FIRE, packs["site"])
    )
    assert case["qualification"]["whatsHappen"] == changed


@pytest.mark.parametrize(
    ("target", "code"), [("twin", "C10.02.02"), ("v3", "C04.09.00"), ("v3", "C01.00.00")]
)
def test_a_message_is_unchanged_when_no_translation_table_applies_to_its_incident_codes(
    packs: dict[str, Pack], target: str, code: str
) -> None:
    sent = rc_eda(whatsHappen={"code": code, "label": "Fait"})
    _, made = send("createCase", sent, (FIRE, packs["site"]), (FIRE, packs[target]))
    assert (made.messages, made.lost) == ((making.whole({"createCase": sent}),), ())


def test_code_translation_keeps_a_dropped_risk_code_as_text_and_may_merge_two_risk_codes(
    packs: dict[str, Pack],
) -> None:
    risks = [{"code": "R01", "label": "Couteau"}, CROWD, {"code": "R02", "label": "Arme"}]
    sent = rc_eda(whatsHappen=NATURAL, riskThreat=risks)
    case, made = send("createCase", sent, (FIRE, packs["site"]), (FIRE, packs["v3"]))
    labels = ["Arme (code d'origine R01 : Couteau)", "Arme (code d'origine R02)"]
    assert case["qualification"]["riskThreat"] == [
        {"code": "R03", "label": label} for label in labels
    ]
    assert case["freetext"] == ["Risque : Foule (R36)"] and "qualification.riskThreat" in made.lost


def test_an_incident_code_that_translation_drops_becomes_text_and_a_default_code_is_set(
    packs: dict[str, Pack],
) -> None:
    sent = rs_eda(whatsHappen={"code": "C02.16.00", "label": "Atteinte"})
    case, made = send("createCaseHealth", sent, (HEALTH, packs["v3"]), (FIRE, packs["site"]))
    assert case["qualification"]["whatsHappen"]["code"] == "C11.06.00"
    assert "Nature de fait : Atteinte (C02.16.00)" in case["freetext"]
    assert "qualification.whatsHappen" in set(made.lost) & set(made.filled)


@pytest.mark.parametrize("target", [FIRE, HEALTH, Side("v1")], ids=str)
@pytest.mark.parametrize(("side", "root"), [(FIRE, "createCase"), (HEALTH, "createCaseHealth")])
def test_a_risk_code_that_translation_drops_reaches_each_kind_of_recipient_as_text(
    packs: dict[str, Pack], side: Side, root: str, target: Side
) -> None:
    sent = (rc_eda if side.is_fire else rs_eda)(whatsHappen=NATURAL, riskThreat=[CROWD])
    case, _ = send(root, sent, (side, packs["site"]), (target, packs[target.generation]))
    assert (
        "riskThreat" not in case["qualification"] and str(case).count("Risque : Foule (R36)") == 1
    )


def test_translation_tables_for_incident_codes_also_apply_to_updates_of_a_case(
    packs: dict[str, Pack],
) -> None:
    sent = {
        "caseId": rs_eda()["caseId"],
        "qualification": {"riskThreat": [{"code": "R02", "label": "Arme"}, CROWD]},
    }
    update, _ = send("createCaseHealthUpdate", sent, (HEALTH, packs["site"]), (HEALTH, packs["v3"]))
    assert [risk["code"] for risk in update["qualification"]["riskThreat"]] == ["R03"]
    assert "Risque : Foule (R36)" in str(update)


def patients() -> Body:
    motives = enumerate(
        ({"code": "M01.01", "label": "Secret"}, {"code": "M02.01", "label": "Intime"})
    )
    records = [
        {"idPat": f"fr.health.samuA.patient.P{number}", "healthMotive": motive}
        for number, motive in motives
    ]
    return {**rs_eda(), "patient": records}


@pytest.mark.parametrize(("source", "target"), [("old", "v1"), ("v1", "old")])
def test_a_medical_reason_code_is_translated_or_becomes_a_medical_note_with_the_patient_id(
    packs: dict[str, Pack], source: str, target: str
) -> None:
    case, made = send(
        "createCaseHealth", patients(), (Side("v1"), packs[source]), (Side("v1"), packs[target])
    )
    assert [each.get("healthMotive", {}).get("code") for each in case["patient"]] == [
        "M01.02",
        None,
    ]
    (note,) = case["medicalNote"]
    assert (note["idPat"], note["freetext"]) == (
        case["patient"][1]["idPat"],
        "Motif de recours : Intime (M02.01)",
    )
    assert "patient.healthMotive" in made.lost


def test_code_translation_does_not_leak_the_medical_reason_of_a_patient_to_the_fire_service(
    packs: dict[str, Pack],
) -> None:
    sent = {**patients(), "qualification": {"healthMotive": {"code": "M02.01", "label": "Malaise"}}}
    case, _ = send("createCaseHealth", sent, (Side("v1"), packs["old"]), (FIRE, packs["site"]))
    assert "Secret" not in str(case) and "Intime" not in str(case)
    assert "Motif de recours : Malaise (M02.01)" in case["freetext"]


OLDER_LISTS: Mapping[str, Rows] = {
    "from_cisu_to_rs_whats_happen": {"C02.05.03": ("C02.18.00", "Problème psychiatrique")},
    "from_cisu_to_rs_health_motive": {"M22.11": ("M08.02.00", "Arrêt cardio-respiratoire")},
}


@pytest.mark.parametrize("generation", ("v1", "v2"))
def test_a_service_with_older_code_lists_gets_codes_it_knows_and_replies_get_the_originals(
    generation: str, tmp_path: Path
) -> None:
    fire = FIRE, load_pack(copy_with_maps("v3", tmp_path / "site", OLDER_LISTS))
    samu = Side(generation), making.pack(generation)
    sent = {
        "whatsHappen": {"code": "C02.05.03", "label": "Psy"},
        "healthMotive": {"code": "M22.11", "label": "ACR"},
    }
    case, _ = send("createCase", rc_eda(**sent), fire, samu)
    told = case["qualification"]
    assert (told["whatsHappen"], told["healthMotive"]["code"]) == (sent["whatsHappen"], "M06.04")
    assert send("createCaseHealth", case, samu, fire)[0]["qualification"] == sent
    told["healthMotive"]["code"] = "M01.01"
    assert (
        send("createCaseHealth", case, samu, fire)[0]["qualification"]["healthMotive"]["code"]
        == "M01.01"
    )
