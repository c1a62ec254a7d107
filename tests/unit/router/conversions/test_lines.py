"""Tests the hub's own lines in a free text that comes back (docs/concepts/conversions.md#text)."""

from typing import Any

import pytest

from docs.tables.conversions.pack_building import Schema, alter_pack
from router.conversions.convert import Conversion, Side
from router.conversions.crossing import VEHICLE_FIELDS, VEHICLE_ROOTS
from tests.unit.router.conversions.altering import without_field
from tests.unit.router.conversions.making import SAMU_A, pack, rules, use_case_in, whole
from tests.unit.router.conversions.valid_cases import (
    CASE,
    CREATED,
    FIRE,
    V1,
    V2,
    V3,
    VEHICLE,
    Body,
    alert,
    convert,
    fire_case,
    health_case,
)
from validators.model import list_field_names

PATIENT = f"{SAMU_A}.patient.1"
ID_LINE = f"Identifiant du patient : {PATIENT}"
MANY_BLANKS = " " * 200_000
VEHICLE_LISTS = {V1: "mobilizedResource", V2: "resource"}

with_each_line_end = pytest.mark.parametrize(
    "line_end", ["\n", "\r\n", "\r", " \n", "\t \r\n", "  \r"]
)
with_each_older_version = pytest.mark.parametrize("older", [V1, V2], ids=str)


def stored_with(line_end: str, value: Any, field: str = "") -> Any:
    """Return a copy in which each line of each free text has this end, also the last line."""
    if isinstance(value, dict):
        return {name: stored_with(line_end, inner, name) for name, inner in value.items()}
    if isinstance(value, list):
        return [stored_with(line_end, item, field) for item in value]
    return f"{value}\n".replace("\n", line_end) if field == "freetext" else value


def vehicle(**fields: Any) -> Body:
    state = [{"datetime": CREATED, "status": "DEPART"}]
    return {"resourceId": VEHICLE, "datetime": CREATED, "state": state, **fields}


def vehicle_list(**fields: Any) -> Body:
    """Return an RS-RI of v2 or v3 whose only vehicle has these further fields."""
    return {"resourcesInfo": {"caseId": CASE, "resource": [vehicle(vehicleType="SMUR", **fields)]}}


def read_country(text: str) -> tuple[str, str | None]:
    """Return the country and the text that the fire service gets for a location with this text."""
    case, _ = convert(V3, FIRE, health_case(location={"name": "A", "freetext": text}))
    return case["location"]["country"], case["location"].get("freetext")


# ---- the rule `read` -----------------------------------------------------------------------------


@with_each_line_end
@pytest.mark.parametrize("samu", [V1, V2, V3], ids=str)
def test_a_returned_fire_case_keeps_its_flag_and_its_countries(samu: Side, line_end: str) -> None:
    sent = fire_case(
        location={"locID": "L1", "country": "CH", "freetext": "Chalet"},
        initialAlert=alert(reporting="ATTENTION", location={"locID": "L1", "country": "IT"}),
    )
    received, _ = convert(FIRE, samu, sent)
    back, _ = convert(samu, FIRE, {"createCaseHealth": stored_with(line_end, received)})
    assert back["initialAlert"]["reporting"] == "ATTENTION"
    assert back["initialAlert"]["location"]["country"] == "IT"
    assert back["location"]["country"] == "CH"
    assert back["location"]["freetext"] == f"Chalet{line_end}"


@with_each_line_end
def test_a_returned_case_that_was_handed_over_keeps_its_owner(line_end: str) -> None:
    owner = "fr.health.samu740"
    received, _ = convert(V3, FIRE, health_case(owner=owner))
    back, _ = convert(FIRE, V3, {"createCase": stored_with(line_end, received)})
    assert back["owner"] == owner


@with_each_line_end
@pytest.mark.parametrize("code", ["HOSPIT", "LIB", "TSU "])
def test_a_returned_v1_resource_keeps_its_exact_type(code: str, line_end: str) -> None:
    """The hub writes `HOSPIT` in brackets after its French name, and the other two codes alone."""
    sent = {"caseId": CASE, "mobilizedResource": [vehicle(resourceType=code, vehiculeType="VLM")]}
    received, _ = convert(V1, V2, {"resourcesInfo": sent})
    back, _ = convert(V2, V1, {"resourcesInfo": stored_with(line_end, received)})
    assert back == sent


@with_each_line_end
@pytest.mark.parametrize("value", ["VSAV", "TSU\t"])
def test_a_line_without_an_exact_v1_type_stays_text(value: str, line_end: str) -> None:
    texts = [f"Type de ressource : {value}{line_end}"]
    received, _ = convert(V2, V1, vehicle_list(freetext=texts))
    (resource,) = received["mobilizedResource"]
    assert resource["resourceType"] == "SMUR"
    assert resource["freetext"][:1] == texts


@pytest.mark.parametrize("code", ["LIB", "TSU "])
def test_a_v1_pack_without_a_list_of_types_gets_the_exact_type(code: str) -> None:
    def accept_any_type(root: str, schema: Schema) -> None:
        if root == "resourcesInfo":
            schema["definitions"]["resource"]["properties"]["resourceType"] = {"type": "string"}

    target = alter_pack("v1", "site", accept_any_type)
    sent = whole(vehicle_list(freetext=[f"Type de ressource : {code} \r\n"]))
    (made,) = Conversion(rules(), V2, V1, target, pack("v2")).convert(sent).messages
    assert use_case_in(made)["resourcesInfo"]["mobilizedResource"][0]["resourceType"] == code


@pytest.mark.parametrize(
    ("text", "rest"),
    [
        ("Pays : CH \t", None),
        ("Pays : Suisse (CH) \r\n", None),
        ("a \r\nPays : CH", "a "),
        ("a\rPays : CH\t", "a"),
        ("a\n\nPays : CH", "a\n"),
        ("a\r\nPays : CH\r\n", "a\r\n"),
        ("Pays : CH\r\n\r\n a\n", "\r\n a\n"),
        ("a\t\rb\nPays : CH \r\nc\r", "a\t\rb\nc\r"),
        ("Pays : IT\nPays : CH\rPays : SUISSE", "Pays : IT\nPays : SUISSE"),
    ],
)
def test_the_last_matching_line_is_read_and_leaves_with_one_line_end(
    text: str, rest: str | None
) -> None:
    assert read_country(text) == ("CH", rest)


@pytest.mark.parametrize(
    "text",
    [
        " Pays : CH",
        "a\r\n\tPays : CH",
        "a Pays : CH",
        "a\u2028Pays : CH",
        "pays : CH",
        "Pays: CH",
        "Pays :  CH",
        "Pays : ch",
        "Pays : CH ?\r\n",
        "Pays : CH\xa0",
        "Pays : \rCH",
        "Pays : inconnu\rHôpital (CH)",
        "Pays : Suisse (CH\r)",
        "Pays : Suisse (CH )",
    ],
)
def test_a_line_that_was_rewritten_in_another_way_stays_text(text: str) -> None:
    assert read_country(text) == ("FR", text)


@with_each_line_end
def test_a_persons_line_with_the_hubs_label_does_not_change_a_returned_country(
    line_end: str,
) -> None:
    location = {"locID": "L1", "country": "FR", "freetext": f"Pays : IT{line_end}à vérifier"}
    received, _ = convert(FIRE, V3, fire_case(location=location))
    assert read_country(received["location"]["freetext"]) == ("FR", location["freetext"])


@pytest.mark.parametrize("value", ["CH", "Suisse (CH)", f"a{' (' * 39}CH)"])
def test_a_line_with_200_000_blanks_is_read_only_if_they_end_it(value: str) -> None:
    line = f"Pays : {value}{MANY_BLANKS}"
    assert read_country(line) == ("CH", None)
    assert read_country(f"{line}?") == ("FR", f"{line}?")


# ---- the rule `erase` ----------------------------------------------------------------------------


@with_each_line_end
@with_each_older_version
@pytest.mark.parametrize("place", [0, 1, 2])
def test_a_patients_id_in_joined_texts_stays_behind_and_the_other_lines_arrive(
    older: Side, place: int, line_end: str
) -> None:
    received, _ = convert(V3, older, vehicle_list(freetext=[ID_LINE]))
    (resource,) = received[VEHICLE_LISTS[older]]
    own = ["Par la rocade", "Portail vert"]
    resource["freetext"] = ["\n".join([*own[:place], *resource["freetext"], *own[place:]])]
    passed_on, made = convert(older, FIRE, {"resourcesInfo": stored_with(line_end, received)})
    assert passed_on["resource"][0]["freetext"][0] == line_end.join([*own, ""])
    assert PATIENT not in str(passed_on)
    assert "resource.freetext" in made.lost


@pytest.mark.parametrize(
    ("texts", "kept"),
    [
        ([f"{ID_LINE}\r\n{ID_LINE}"], None),
        ([ID_LINE, "", "a\n", f"{ID_LINE} \r"], ["", "a\n"]),
        ([f"a\r\n{ID_LINE}\n{ID_LINE}"], ["a"]),
        ([f"{ID_LINE}\ra \r\n{ID_LINE}\nb\n"], ["a \r\nb\n"]),
        ([f"a\r{ID_LINE}\n\n{ID_LINE}"], ["a\r"]),
        ([f"{ID_LINE}{MANY_BLANKS}2\na"], ["2\na"]),
        ([f"Par la cour {ID_LINE}"], ["Par la cour"]),
        ([f"{ID_LINE} 2 blessés"], ["2 blessés"]),
        ([f"Par la cour; {ID_LINE}; portail vert."], ["Par la cour;; portail vert."]),
        ([f"Par la cour {ID_LINE}.\nPortail vert"], ["Par la cour.\nPortail vert"]),
        ([f"a {ID_LINE} b {ID_LINE}\nc"], ["a b\nc"]),
        (["a\n" + ID_LINE.replace(" : ", " : \r\n") + "\nb"], ["a\nb"]),
        (["a " + ID_LINE.replace(" du ", " du\n").replace(" :", "\xa0:")], ["a"]),
        (["a " + ID_LINE.replace(".patient.", ".\npatient.\n") + " b"], ["a b"]),
        ([f"{ID_LINE}{ID_LINE} a"], [" a"]),
        ([f"{ID_LINE}/2024:35 a"], ["a"]),
        ([f"{ID_LINE}.2.Portail vert"], [".Portail vert"]),
        (["a " + ID_LINE.replace("health", "hea\r\nlth") + " b"], ["a b"]),
        (["a Identifiant du patient : AB 123456 b"], ["a b"]),
        (["a Identifiant du patient : P-12 2 blessés"], ["a 2 blessés"]),
        (["Identifiant du patient : \n2 blessés"], ["Identifiant du patient : \n2 blessés"]),
        (["Identifiant du patient : DUPONT Jean\na"], ["a"]),
        (["a Identifiant du patient : 1 85 05 44, b"], ["a, b"]),
        (["Identifiant du patient : \nP-12\nb"], ["\nb"]),
        ([f"a{MANY_BLANKS}b"], [f"a{MANY_BLANKS}b"]),
        (["Voir Identifiant du patient : au dos"], ["Voir Identifiant du patient : au dos"]),
    ],
)
def test_a_patients_id_and_its_label_are_removed_wherever_they_stand_and_nothing_else(
    texts: list[str], kept: list[str] | None
) -> None:
    passed_on, _ = convert(V2, FIRE, vehicle_list(freetext=texts))
    assert passed_on["resource"][0].get("freetext") == kept


# ---- a vehicle's `patientId` ---------------------------------------------------------------------


@with_each_older_version
def test_a_vehicles_patient_id_is_named_as_lost_and_is_not_written_as_text(older: Side) -> None:
    received, made = convert(V3, older, vehicle_list(patientId=PATIENT, freetext=["Par la cour"]))
    assert received[VEHICLE_LISTS[older]][0]["freetext"] == ["Par la cour"]
    assert PATIENT not in str(received)
    assert "resource.patientId" in made.lost


def test_a_sites_pack_without_the_patient_id_gets_no_text_for_it() -> None:
    target = without_field("v3", "resourcesInfo", "resource", "patientId").pack
    sent = whole(vehicle_list(patientId=PATIENT))
    (made,) = Conversion(rules(), V3, V3, target, pack("v3")).convert(sent).messages
    assert use_case_in(made) == vehicle_list()


def test_a_patient_id_that_a_pack_has_renamed_without_a_rule_is_not_written_as_text() -> None:
    def add_victim(root: str, schema: Schema) -> None:
        if root == "resourcesInfo":
            schema["definitions"]["resource"]["properties"]["victimId"] = {"type": "string"}

    source = alter_pack("v3", "site", add_victim)
    sent = whole(vehicle_list(victimId="12345"))
    made = Conversion(rules(), V3, V3, pack("v3"), source).convert(sent)
    assert [*map(use_case_in, made.messages)] == [vehicle_list()]
    assert made.lost == ("resource.victimId",)


def test_every_other_field_of_a_shipped_vehicle_may_become_text() -> None:
    models = [pack(name).class_of(root) for name in ("v1", "v2", "v3") for root in VEHICLE_ROOTS]
    assert set(list_field_names(filter(None, models))) == VEHICLE_FIELDS | {"patientId"}


def test_a_whole_vehicle_becomes_text_without_its_patient_id() -> None:
    def allow_one_vehicle(root: str, schema: Schema) -> None:
        if root == "resourcesInfo":
            schema["properties"]["resource"]["maxItems"] = 1
            schema["properties"]["freetext"] = {"type": "string"}

    target = alter_pack("v3", "site", allow_one_vehicle)
    sent = vehicle_list()
    sent["resourcesInfo"]["resource"].append(vehicle(vehicleType="SIS", patientId=PATIENT))
    (made,) = Conversion(rules(), V3, V3, target, pack("v3")).convert(whole(sent)).messages
    text = use_case_in(made)["resourcesInfo"]["freetext"]
    assert VEHICLE in text and PATIENT not in text


def test_another_value_that_becomes_text_keeps_its_line_breaks() -> None:
    target = without_field("v3", "resourcesInfo", "resource", "centerName").pack
    sent = whole(vehicle_list(centerName="CHU\r\nNord"))
    (made,) = Conversion(rules(), V3, V3, target, pack("v3")).convert(sent).messages
    assert use_case_in(made) == vehicle_list(freetext=["Centre : CHU\r\nNord"])


@pytest.mark.parametrize(
    ("organization", "room", "lines"),
    [("INCONNU", "INCONNU", 0), ("fr.fire.sdis-50", "INCONNU", 1), ("INCONNU", "CTA 50", 1)],
)
def test_a_call_taker_gets_a_line_only_if_it_is_known_and_an_echo_adds_none(
    organization, room, lines
):
    taker = {"organization": organization, "controlRoom": room}
    (case,) = fire_case(initialAlert=alert(callTaker=taker)).values()
    for _ in range(3):
        health, _ = convert(FIRE, V3, {"createCase": case})
        assert str(health).count("Opérateur des pompiers") == lines
        case, _ = convert(V3, FIRE, {"createCaseHealth": health})
