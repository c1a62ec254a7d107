"""Tests that a converted message is fitted to the schema that its recipient really has."""

from collections.abc import Callable
from typing import Any

import orjson
import pytest

from docs.tables.conversions.pack_building import Schema, alter_pack, like_release
from router.conversions.convert import FIRE_PERIMETER, HEALTH_PERIMETER, Conversion, Converted, Side
from router.conversions.refusals import NotConvertible
from tests.unit.router.conversions.making import (
    SAMU_A,
    SAMU_B,
    SDIS,
    SENT,
    pack,
    rules,
    use_case_in,
    whole,
)
from validators import Pack

Body = dict[str, Any]
HEALTH, FIRE = HEALTH_PERIMETER, FIRE_PERIMETER
CASE, STATE = f"{SAMU_A}.D1", {"datetime": SENT, "status": "DEPART"}
WHAT = {"whatsHappen": {"code": "C02.00.00", "label": "Atteinte aux personnes"}}
HEALTH_CASE: Body = {
    "caseId": CASE,
    "creation": SENT,
    "owner": SAMU_A,
    "qualification": WHAT,
    "location": {},
}
FIRE_CASE: Body = {
    "caseId": CASE,
    "creation": SENT,
    "referenceVersion": "2.0",
    "qualification": WHAT,
    "location": {"locID": "L1", "country": "FR"},
}


def change(root: str, field: str, how: Callable[[Schema], object], generation: str = "v3") -> Pack:
    """Return a shipped pack after applying `how` to each class of `root` that has the field."""

    def alter(own_root: str, schema: Schema) -> None:
        for holder in (schema, *schema.get("definitions", {}).values()):
            if own_root == root and field in holder.get("properties", {}):
                how(holder)

    return alter_pack(generation, "site", alter)


def without(root: str, field: str, generation: str = "v3") -> Pack:
    return change(root, field, lambda holder: holder["properties"].pop(field), generation)


def convert(
    use_case: Body, source: Pack, target: Pack, start: str = HEALTH, end: str = HEALTH
) -> Converted:
    """Convert a valid message; each result must be valid."""
    text = whole(use_case, SDIS if start == FIRE else SAMU_A, SDIS if end == FIRE else SAMU_B)
    assert source.validate_message(text).faults == ()
    sides = Side(source.manifest.generation, start), Side(target.manifest.generation, end)
    made = Conversion(rules(), *sides, target, source).convert(text)
    assert [
        fault for message in made.messages for fault in target.validate_message(message).faults
    ] == []
    return made


def body_of(made: Converted) -> Body:
    (body,) = use_case_in(made.messages[0]).values()
    return dict(body)


def alert(reporting: str) -> Body:
    return {
        "id": "A1",
        "reception": SENT,
        "reporting": reporting,
        "caller": {
            "callerContact": {"channel": "PERSONNE", "type": "TEL", "detail": "+33199001122"}
        },
        "callTaker": {"organization": SDIS, "controlRoom": "CTA"},
        "location": FIRE_CASE["location"],
        "qualification": WHAT,
    }


def vehicle(name: str, kind: str, **more: Any) -> Body:
    return {
        "datetime": SENT,
        "resourceId": f"{SAMU_A}.resource.{name}",
        "vehicleType": kind,
        "state": STATE,
        **more,
    }


def test_a_vehicle_keeps_its_mission_id_when_the_target_schema_has_no_operation_id() -> None:
    smur = vehicle("V1", "SMUR", missionId="M1")
    listed = {"resourcesInfo": {"caseId": CASE, "resource": [smur | {"state": [STATE]}]}}
    made = convert(listed, pack("v3"), like_release("3.3.2"), end=FIRE)
    assert (body_of(made)["resource"], made.lost) == ([smur], ())


@pytest.mark.parametrize(
    ("name", "types"),
    (("3.3.2", ["SIS", "SMUR", "AUTRE"]), ("3.4.1", ["SIS", "VECTEUR_SANTE", "VECTEUR_SANTE"])),
)
def test_a_converted_vehicle_gets_the_most_specific_type_in_the_fire_service_schema(
    name: str, types: list[str]
) -> None:
    own = [
        vehicle(f"V{at}", kind, state=[STATE])
        for at, kind in enumerate(("SIS.VSAV", "SMUR.VLM", "TSU.AMB"))
    ]
    made = convert(
        {"resourcesInfo": {"caseId": CASE, "resource": own}},
        pack("v3"),
        like_release(name),
        end=FIRE,
    )
    told = body_of(made)["resource"]
    assert [each["vehicleType"] for each in told] == types and not made.left_out
    assert told[1]["freetext"] == ["Type de vecteur : Véhicule Léger Médicalisé (SMUR.VLM)"]


@pytest.mark.parametrize("generation", ("v1", "v2", "v3"))
def test_a_medical_vehicle_listed_by_the_fire_service_converts_to_each_health_schema_version(
    generation: str,
) -> None:
    listed = {
        "resourcesInfoCisu": {
            "caseId": CASE,
            "resource": [vehicle("V1", "SIS"), vehicle("V2", "VECTEUR_SANTE")],
        }
    }
    made = convert(listed, like_release("3.4.1"), pack(generation), start=FIRE)
    assert len(made.messages) == 3 and b"Type de vecteur : VECTEUR_SANTE" in made.messages[0]
    assert "resource.vehicleType" in made.lost


def test_a_field_missing_from_the_target_schema_release_becomes_free_text() -> None:
    position = {"datetime": SENT, "coord": {"lat": 46.2, "lon": 5.2}}
    sent = vehicle("V1", "VECTEUR_SANTE", operationId="O1", position=position)
    made = convert(
        {"resourcesInfoCisu": {"caseId": CASE, "resource": [sent]}},
        *map(like_release, ("3.4.1", "3.3.2")),
        FIRE,
        FIRE,
    )
    (told,) = body_of(made)["resource"]
    assert told["vehicleType"] == "AUTRE" and made.filled == ("resource.vehicleType",)
    assert (
        told["freetext"][1] == "Identifiant d'opération : O1"
        and "latitude 46.2" in told["freetext"][2]
    )
    assert made.lost == ("resource.vehicleType", "resource.operationId", "resource.position")


def test_a_vehicle_whose_type_the_target_schema_lacks_is_left_out_and_reported() -> None:
    engine, health = vehicle("V1", "SIS"), vehicle("V2", "VECTEUR_SANTE")
    both, alone = (
        convert(
            {"resourcesInfoCisu": {"caseId": CASE, "resource": own}},
            like_release("3.4.1"),
            pack("v3"),
            FIRE,
            FIRE,
        )
        for own in ([engine, health], [health])
    )
    assert body_of(both)["resource"] == [engine] and "delivered, but without" in both.left_out
    assert alone.messages == () and "not delivered" in alone.left_out


def test_a_message_already_valid_in_the_schemas_of_its_recipient_is_not_rewritten() -> None:
    envelope = orjson.loads(whole({"createCase": FIRE_CASE}))
    text = orjson.dumps(envelope | {"content": envelope["content"] * 2}, option=orjson.OPT_INDENT_2)
    side = Side("v3", FIRE)
    assert Conversion(rules(), side, side, like_release("3.3.2"), pack("v3")).convert(
        text
    ) == Converted((text,), ())


@pytest.mark.parametrize("generation", ("v1", "v2", "v3"))
def test_a_patient_field_missing_from_the_target_schema_becomes_a_medical_note(
    generation: str,
) -> None:
    patient = {"patientId": f"{SAMU_A}.patient.1", "detail": {"weight": 72}}
    target = without("createCaseHealth", "weight", generation)
    made = convert({"createCaseHealth": HEALTH_CASE | {"patient": [patient]}}, pack("v3"), target)
    (note,) = body_of(made)["medicalNote"]
    assert note["freetext"] == "Poids : 72" and patient["patientId"] in note.values()
    assert "patient.detail.weight" in made.lost


def test_conversion_fills_a_missing_field_only_if_the_target_schema_requires_it() -> None:
    optional = change("createCase", "country", lambda holder: holder["required"].remove("country"))
    required = change(
        "createCase", "locLabel", lambda holder: holder["required"].append("locLabel")
    )
    case = {"createCaseHealth": HEALTH_CASE | {"location": {"name": "Gare"}}}
    assert body_of(convert(case, pack("v3"), optional, end=FIRE))["location"].keys() == {
        "name",
        "locID",
    }
    made = convert(case, pack("v3"), required, end=FIRE)
    assert body_of(made)["location"]["locLabel"] == "INCONNU" and "location.locLabel" in made.filled


def test_cancelling_a_request_becomes_free_text_if_the_target_schema_has_no_status_field() -> None:
    request = {"requestId": f"{SAMU_A}.request.1", "datetime": SENT, "purpose": "SMUR"}
    asked = {"resourcesRequest": {"caseId": CASE, "request": request, "status": "ANNULEE"}}
    made = convert(asked, pack("v3"), without("resourcesRequest", "status"))
    assert "ANNULEE" in body_of(made)["request"]["freetext"] and made.lost == ("status",)


@pytest.mark.parametrize("said", ({"refused": True}, {"step": "ERREUR"}))
def test_a_negative_acknowledgement_is_not_convertible_to_a_schema_that_cannot_express_it(
    said: Body,
) -> None:
    answer = {"reference": {"distributionID": f"{SAMU_B}_1", **said}}
    with pytest.raises(NotConvertible) as refused:
        convert(answer, pack("v3"), without("reference", "refused", "v2"))
    assert "would change its meaning" in refused.value.cause


@pytest.mark.parametrize("generation", ("v2", "v3"))
def test_a_field_from_a_newer_schema_release_does_not_leak_to_the_fire_service_as_text(
    generation: str,
) -> None:
    def add(holder: Schema) -> None:
        holder["properties"]["occupant"] = {"type": "string"}

    for root, case, start in (
        ("createCaseHealth", HEALTH_CASE, HEALTH),
        ("createCase", FIRE_CASE, FIRE),
    ):
        sent = {root: case | {"location": case["location"] | {"occupant": "Verdurel"}}}
        made = convert(sent, change(root, "geometry", add, generation), pack("v3"), start, FIRE)
        assert b"Verdurel" not in made.messages[0] and "location.occupant" in made.lost


def test_custom_key_value_pairs_that_the_target_schema_lacks_are_dropped_and_not_made_text() -> (
    None
):
    custom = {"additionalInformation": {"customMap": [{"key": "nom", "value": "Verdurel"}]}}
    target = without("createCase", "additionalInformation")
    made = convert({"createCase": FIRE_CASE | custom}, pack("v3"), target, FIRE, FIRE)
    assert body_of(made) == FIRE_CASE and made.lost == ("additionalInformation",)


def test_conversion_to_a_recursive_target_schema_loses_nothing() -> None:
    def nest(holder: Schema) -> None:
        holder["properties"]["inner"] = {"$ref": "#/definitions/location"}

    target = change("createCaseHealth", "geometry", nest)
    assert (
        convert(
            {"createCaseHealth": HEALTH_CASE | {"location": {"name": "A"}}}, pack("v3"), target
        ).lost
        == ()
    )


def test_conversion_is_refused_when_the_target_schema_cannot_express_that_a_call_is_urgent() -> (
    None
):
    def narrow(holder: Schema) -> None:
        for field in {"initialAlert", "freetext"} - set(holder.get("required", ())):
            holder["properties"].pop(field, None)

    sent = {"createCase": FIRE_CASE | {"initialAlert": alert("ATTENTION")}}
    target = change("createCase", "freetext", narrow)
    with pytest.raises(NotConvertible) as refused:
        convert(sent, pack("v3"), target, FIRE, FIRE)
    assert "would change its meaning" in refused.value.cause


def test_an_urgency_flag_that_the_target_schema_lacks_is_kept_as_text_and_not_made_standard() -> (
    None
):
    def narrow(holder: Schema) -> None:
        holder["properties"]["reporting"] = {"type": "string", "enum": ["STANDARD"]}

    sent = {"createCase": FIRE_CASE | {"initialAlert": alert("ATTENTION")}}
    (message,) = convert(
        sent, pack("v3"), change("createCase", "reporting", narrow), FIRE, FIRE
    ).messages
    assert b"ATTENTION" in message and b"STANDARD" not in message


def test_conversion_leaves_free_text_that_names_a_country_unchanged() -> None:
    sent = {"createCaseHealth": HEALTH_CASE | {"location": {"freetext": "Pays : SUISSE"}}}
    assert (
        body_of(convert(sent, pack("v3"), pack("v3"), end=FIRE))["location"]["freetext"]
        == "Pays : SUISSE"
    )


def test_a_medical_note_added_by_conversion_has_a_valid_id_for_any_case_owner() -> None:
    sent = {"createCaseHealth": HEALTH_CASE | {"owner": "samu74", "perimeter": "PSY"}}
    (note,) = body_of(convert(sent, pack("v3"), without("createCaseHealth", "perimeter")))[
        "medicalNote"
    ]
    assert note["medicalNoteId"].startswith(f"{SAMU_A}.medicalNote.")


def test_a_vehicle_status_for_a_schema_without_vehicle_lists_is_refused_as_not_convertible() -> (
    None
):
    sent = {
        "resourcesStatus": {"caseId": CASE, "resourceId": f"{SAMU_A}.resource.V1", "state": STATE}
    }
    with pytest.raises(NotConvertible) as refused:
        convert(sent, pack("v3"), pack("v2"), end=FIRE)
    assert "RS-SR has no conversion" in refused.value.cause


def test_without_medical_notes_in_the_target_schema_notes_are_dropped_but_fire_text_is_kept() -> (
    None
):
    """The free text of a fire service's case then goes to the free text of the location."""
    note = {
        "medicalNoteId": f"{SAMU_A}.medicalNote.1",
        "operator": {"role": "MEDECIN"},
        "freetext": "VIH",
    }
    target = without("createCaseHealth", "medicalNote")
    made = convert({"createCaseHealth": HEALTH_CASE | {"medicalNote": [note]}}, pack("v3"), target)
    assert (body_of(made), made.lost) == (HEALTH_CASE, ("medicalNote",))
    made = convert(
        {"createCase": FIRE_CASE | {"freetext": ["Chien méchant"]}}, pack("v3"), target, start=FIRE
    )
    assert "Chien méchant" in body_of(made)["location"]["freetext"]


@pytest.mark.parametrize("extra", ({"Patient": "Durand"}, {"more": [{"birthName": "Durand"}]}))
def test_patient_data_in_extra_fields_of_a_mission_message_does_not_reach_the_fire_service(
    extra: Body,
) -> None:
    source = change("emsi", "MAIN_EVENT_ID", lambda holder: holder.pop("additionalProperties"))
    context = {"ID": "1", "MODE": "ACTUAL", "MSGTYPE": "ALERT"}
    sent = {"emsi": {"CONTEXT": context, "EVENT": {"ID": "1", "weather": "neige", **extra}}}
    (message,) = convert(sent, source, pack("v3"), end=FIRE).messages
    assert b"neige" in message and b"Durand" not in message


def test_free_text_naming_a_country_does_not_change_the_country_in_a_round_trip() -> None:
    where = {"locID": "L1", "country": "FR", "freetext": "Pays : IT"}
    case = body_of(
        convert({"createCase": FIRE_CASE | {"location": where}}, pack("v3"), pack("v3"), start=FIRE)
    )
    back = body_of(convert({"createCaseHealth": case}, pack("v3"), pack("v3"), end=FIRE))
    assert back["location"] | {"locID": "L1"} == where


def test_conversion_sets_patient_sex_to_unknown_when_the_target_schema_requires_it() -> None:
    target = change("createCaseHealth", "sex", lambda holder: holder.update(required=["sex"]))
    patient = {
        "patientId": f"{SAMU_A}.patient.1",
        "identity": {"strictFeatures": {"birthName": "Durand"}},
    }
    made = convert({"createCaseHealth": HEALTH_CASE | {"patient": [patient]}}, pack("v3"), target)
    assert body_of(made)["patient"][0]["identity"]["strictFeatures"]["sex"] == "UN"
    assert made.filled == ("patient.identity.strictFeatures.sex",)
