"""Tests that a converted message says nothing false and omits nothing that responders need."""

from typing import Any

import orjson
import pytest

from router.conversions.convert import FIRE_PERIMETER, Side
from router.conversions.crossing import NO_CAUSE, STATUS_NAMES
from router.conversions.refusals import NotConvertible
from tests.unit.router.conversions.making import (
    SAMU_A,
    SAMU_B,
    SDIS,
    conversion,
    use_case_in,
    whole,
)
from tests.unit.router.conversions.valid_cases import (
    ARREST,
    CALLED,
    CALLER,
    CASE,
    CREATED,
    FIRE,
    REQUEST,
    V1,
    V2,
    V3,
    VEHICLE,
    Body,
    alert,
    convert,
    fire_case,
    health_case,
    notes_of,
)
from web.sandbox.specs.error_codes import ERROR_CODES

# ---- nothing is invented -------------------------------------------------------------------------


@pytest.mark.parametrize("flag", ("STANDARD", "ATTENTION"))
@pytest.mark.parametrize("target", (V1, V2, V3), ids=str)
def test_the_urgency_flag_of_the_fire_service_is_converted_to_a_note_and_not_to_a_priority(
    flag: str, target: Side
) -> None:
    case, made = convert(FIRE, target, fire_case(initialAlert=alert(reporting=flag)))
    assert "details" not in case["qualification"] and "initialAlert.reporting" in made.lost
    assert notes_of(case).startswith(f"Signalement des pompiers : {flag} [#SIG={flag}]\n")


@pytest.mark.parametrize("records", (0, 1, 2))
def test_conversion_does_not_derive_a_victim_count_from_the_number_of_patient_records(
    records: int,
) -> None:
    patients = [{"patientId": f"{SAMU_A}.patient.P{number}"} for number in range(records)]
    case, _ = convert(V3, FIRE, health_case(**({"patient": patients} if patients else {})))
    assert "victims" not in case["qualification"]


@pytest.mark.parametrize("samu", (V1, V2, V3), ids=str)
def test_a_fire_case_sent_to_an_ambulance_service_and_back_keeps_its_urgency_and_country(
    samu: Side,
) -> None:
    what, where = (
        ARREST | {"victims": {"count": "BEAUCOUP"}},
        {"locID": "L1", "country": "CH", "freetext": "au col"},
    )
    first = alert(reporting="ATTENTION", location=where, qualification=what)
    sent = fire_case(qualification=what, location=where, initialAlert=first)
    for _ in range(2):  # the hub's lines do not pile up
        opened, _ = convert(FIRE, samu, sent)
        opened["patient"] = [{"idPat" if samu == V1 else "patientId": f"{SAMU_A}.patient.1"}]
        back, made = convert(samu, FIRE, {"createCaseHealth": opened})
        assert back["qualification"] == ARREST
        assert (back["location"]["country"], back["location"]["freetext"]) == ("CH", "au col")
        assert back["initialAlert"]["reporting"] == "ATTENTION" and "Signalement" not in notes_of(
            back
        )
        assert back["initialAlert"]["callTaker"] == {
            "organization": "INCONNU",
            "controlRoom": "INCONNU",
        }
        assert {"location.country", "initialAlert.reporting", "initialAlert.callTaker"} <= set(
            made.filled
        )
        sent = {"createCase": back}


def test_a_round_trip_does_not_give_the_first_call_the_place_and_incident_code_of_its_case() -> (
    None
):
    first = alert(
        location={"locID": "L0", "country": "BE", "name": "Mairie"},
        qualification=ARREST | {"riskThreat": [{"code": "R01", "label": "Risque"}]},
    )
    opened, _ = convert(
        FIRE, V3, fire_case(location=alert()["location"] | {"name": "Gare"}, initialAlert=first)
    )
    call = convert(V3, FIRE, {"createCaseHealth": opened})[0]["initialAlert"]
    assert call["location"].keys() == {"locID", "country"} and call["location"]["country"] == "BE"
    assert call["qualification"] == {
        "whatsHappen": {"code": "C11.06.00", "label": "Autre nature de fait"}
    }


def test_conversion_generates_the_same_location_and_call_ids_for_all_messages_of_a_case() -> None:
    case = health_case(initialAlert={"reception": CALLED, "caller": CALLER})
    texts = (whole(case, SAMU_A, SDIS, f"{SAMU_A}_{number}") for number in (1, 2))
    first, second = (use_case_in(conversion(V3, FIRE).convert(text).messages[0]) for text in texts)
    other, _ = convert(
        V3, FIRE, {"createCaseHealth": case["createCaseHealth"] | {"caseId": f"{CASE}2"}}
    )
    assert (
        first == second and first["createCase"]["initialAlert"]["id"] != other["initialAlert"]["id"]
    )


@pytest.mark.parametrize("samu", (V1, V2, V3), ids=str)
@pytest.mark.parametrize(
    ("priority", "is_urgent"), (("P0", True), ("P1", True), ("P2", False), ("NR", False))
)
def test_an_urgent_health_case_is_flagged_for_the_fire_service_with_or_without_a_call(
    samu: Side, priority: str, is_urgent: bool
) -> None:
    what = ARREST | {"details": {"priority": priority}}
    bare, _ = convert(samu, FIRE, health_case(qualification=what))
    assert bare.get("freetext") == (["Signalement du SAMU : ATTENTION"] if is_urgent else None)
    called = {
        "reception": CALLED,
        "caller": CALLER,
        "notes": [{"freetext": "Signalement des pompiers : STANDARD"}],
    }
    case, _ = convert(samu, FIRE, health_case(qualification=what, initialAlert=called))
    assert case["initialAlert"]["reporting"] == ("ATTENTION" if is_urgent else "STANDARD")


@pytest.mark.parametrize("target", (V1, V2, Side("v2", FIRE_PERIMETER)), ids=str)
@pytest.mark.parametrize(
    ("said", "refused"),
    (
        ({"step": "ERREUR"}, True),
        ({"step": "ERREUR", "refused": False}, True),
        ({"step": "INTEGRE"}, None),
    ),
)
def test_an_acknowledgement_of_failure_becomes_a_refusal_in_schemas_without_a_progress_field(
    target: Side, said: Body, refused: Any
) -> None:
    answer, made = convert(V3, target, {"reference": {"distributionID": f"{SAMU_B}_1", **said}})
    assert (answer.get("refused"), set(made.lost), made.filled) == (refused, said.keys(), ())


def test_the_vehicle_status_orientat_is_converted_to_bilan_for_older_schemas() -> None:
    state = {"datetime": CREATED, "status": "ORIENTAT"}
    status, made = convert(
        V3, V2, {"resourcesStatus": {"caseId": CASE, "resourceId": VEHICLE, "state": state}}
    )
    assert (status["state"]["status"], made.lost) == ("BILAN", ("state.status",))
    vehicle = {"datetime": CALLED, "resourceId": VEHICLE, "vehicleType": "SMUR", "state": [state]}
    listed, _ = convert(V3, V1, {"resourcesInfo": {"caseId": CASE, "resource": [vehicle]}})
    (older,) = listed["mobilizedResource"]
    assert (older["state"][0]["status"], older["resourceType"]) == ("BILAN", "SMUR")
    assert older["freetext"] == ["Statut : Transmission de la destination (ORIENTAT)"]


def test_conversion_for_the_fire_service_keeps_the_call_and_creation_times() -> None:
    case, _ = convert(V3, FIRE, health_case(initialAlert={"reception": CALLED, "caller": CALLER}))
    assert (case["initialAlert"]["reception"], case["creation"]) == (CALLED, CREATED)


def test_conversion_turns_a_code_into_text_instead_of_guessing_a_more_specific_one() -> None:
    case, _ = convert(
        V2, V3, health_case(interventionType="SECONDAIRE", qualification={"origin": "18"})
    )
    assert "interventionType" not in case and case["qualification"] == {}
    texts = [note["freetext"] for note in case["medicalNote"]]
    assert texts == ["Type d'intervention : SECONDAIRE", "Origine de l'appel : 18"]


# ---- nothing that rescuers need is dropped -------------------------------------------------------


def test_a_motorway_address_reaches_the_fire_service_as_free_text() -> None:
    address = {
        "complete": "Autoroute",
        "highway": {"name": "A40", "pk": "142.7", "direction": "vers Mâcon"},
    }
    case, _ = convert(
        V3, FIRE, health_case(location={"detailedAddress": address, "freetext": "BAU"})
    )
    assert (
        case["location"]["freetext"]
        == "BAU\nAutoroute : nom A40, point kilométrique 142.7, sens vers Mâcon"
    )


def test_a_location_label_and_a_foreign_country_reach_the_ambulance_service_as_free_text() -> None:
    place = {"locID": "L1", "locLabel": "Chalet du col", "country": "CH"}
    case, _ = convert(FIRE, V3, fire_case(location=place, initialAlert=alert(location=place)))
    assert case["location"] == {"freetext": "Pays : CH [#PAYS=CH]\nLibellé du lieu : Chalet du col"}


def test_later_emergency_calls_reach_the_ambulance_service_as_notes_with_position_and_phone() -> (
    None
):
    point = {"coord": {"lat": 46.2051, "lon": 5.2255, "precision": "EXACTE"}}
    place = {"locID": "L2", "country": "FR", "geometry": {"datetime": CREATED, "point": point}}
    first = alert(location={"locID": "L0", "country": "FR", "name": "Mairie"})
    notes = notes_of(
        convert(FIRE, V3, fire_case(initialAlert=first, newAlert=[alert(location=place)]))[0]
    )
    assert "\nLieu donné au premier appel : nom Mairie\nNouvel appel :\n" in notes
    assert "latitude 46.2051, longitude 5.2255" in notes and "+33199001122" in notes


@pytest.mark.parametrize("target", (V1, V2), ids=str)
def test_a_code_missing_from_the_target_schema_is_replaced_but_keeps_its_label(
    target: Side,
) -> None:
    motive = {"code": "M08.02.00", "label": "Personne en arrêt cardio-respiratoire"}
    risk = {"code": "R60", "label": "Fuite de gaz"}
    case, made = convert(
        V3, target, health_case(qualification={"healthMotive": motive, "riskThreat": [risk]})
    )
    assert case["qualification"] == {
        "healthMotive": motive | {"code": "M06.04"},
        "riskThreat": [risk | {"code": "R37"}],
    }
    assert (
        case["medicalNote"][0]["freetext"]
        == "Motif de recours : Personne en arrêt cardio-respiratoire (M08.02.00)"
    )
    assert "qualification.healthMotive.code" in made.filled


def test_conversion_gives_a_default_type_to_a_dispatched_vehicle_that_has_no_type() -> None:
    engaged, made = convert(
        V2, V3, {"resourcesEngagement": {"caseId": CASE, "resource": [{"name": "VL 2"}]}}
    )
    assert (engaged["resource"][0]["vehicleType"], made.filled) == (
        "AUTREVEC",
        ("resource.vehicleType",),
    )


def test_a_mobile_intensive_care_team_reaches_the_fire_service_with_that_as_its_vehicle_type() -> (
    None
):
    state = {"datetime": CREATED, "status": "DEPART"}
    vehicle = {"datetime": CALLED, "resourceId": VEHICLE, "resourceType": "SMUR", "state": [state]}
    listed, _ = convert(
        V1, FIRE, {"resourcesInfo": {"caseId": CASE, "mobilizedResource": [vehicle]}}
    )
    assert listed["resource"][0]["vehicleType"] == "SMUR"


@pytest.mark.parametrize("samu", (V1, V2), ids=str)
@pytest.mark.parametrize(
    "case_id", ("fr.fire.nexsis.sdis01.cta1.A17", "AF-2026-17", "fr.fire.a.b.c-_-d")
)
def test_long_case_and_request_ids_are_restored_in_the_converted_response(
    samu: Side, case_id: str
) -> None:
    request_id = "fr.fire.nexsis.sdis01.cta1.request.R1"
    request = {"requestId": request_id, "datetime": CALLED, "purpose": "SMUR"}
    case, _ = convert(FIRE, samu, fire_case(caseId=case_id))
    asked, _ = convert(FIRE, samu, {"resourcesRequest": {"caseId": case_id, "request": request}})
    assert asked["caseId"] == case["caseId"]
    response = {"datetime": CREATED, "answer": "ACCEPTEE"}
    answer = {
        "caseId": case["caseId"],
        "requestId": asked["request"]["requestId"],
        "response": response,
    }
    back, _ = convert(samu, FIRE, {"resourcesResponse": answer})
    assert back == {"caseId": case_id, "requestId": request_id, "response": response}


# ---- what crosses between the forces -------------------------------------------------------------


@pytest.mark.parametrize("samu", (V1, V2, V3), ids=str)
def test_requests_missions_and_positions_convert_between_ambulance_and_fire_without_loss(
    samu: Side,
) -> None:
    request = {
        "requestId": REQUEST,
        "datetime": CALLED,
        "purpose": "SMUR",
        "deadline": "30M",
        "freetext": "enfant",
    }
    position = {"resourceId": VEHICLE, "datetime": CALLED, "coord": {"lat": 46.2, "lon": 5.2}}
    for use_case in (
        {"resourcesRequest": {"caseId": CASE, "request": request}},
        {
            "emsi": {
                "CONTEXT": {"ID": "C1", "MODE": "ACTUAL", "MSGTYPE": "ALERT"},
                "EVENT": {"ID": "E1"},
            }
        },
        {"geoPositionsUpdate": {"position": [position]}},
        {"geoResourcesRequest": {"resourceId": [VEHICLE]}},
        {
            "geoResourcesDetails": {
                "resource": [{"resourceId": VEHICLE, "orgId": SDIS, "resourceType": "SDIS"}]
            }
        },
    ):
        ((root, body),) = use_case.items()
        there, _ = convert(FIRE, samu, use_case)
        back, made = convert(samu, FIRE, {root: there})
        assert (back, made.lost, made.filled) == (body, (), ())


@pytest.mark.parametrize("samu", (V1, V2, V3), ids=str)
def test_a_partial_case_update_for_the_fire_service_is_refused_with_advice_to_send_it_whole(
    samu: Side,
) -> None:
    with pytest.raises(NotConvertible) as refused:
        conversion(samu, FIRE).convert(whole({"createCaseHealthUpdate": {"caseId": CASE}}))
    assert "send the whole RS-EDA, with distributionKind Update" in refused.value.cause


def test_an_error_report_to_the_fire_service_keeps_only_its_code_and_referenced_id() -> None:
    report = {
        "errorCode": {"statusCode": 300, "statusString": "VERDUREL"},
        "errorCause": "doublon: Patient(birthName=Verdurel)",
        "sourceMessage": {"nom": "Verdurel"},
        "referencedDistributionID": f"{SDIS}_7:hub-2",
    }
    made = conversion(V3, FIRE).convert(whole({"error": report}, SAMU_A, SDIS))
    assert use_case_in(made.messages[0])["error"] == {
        "errorCode": {"statusCode": 300, "statusString": "INVALID_MESSAGE"},
        "errorCause": NO_CAUSE,
        "referencedDistributionID": f"{SDIS}_7",
    }
    assert set(made.lost) == {"errorCode.statusString", "errorCause", "sourceMessage"}
    assert {each.code: each.name for each in ERROR_CODES} == STATUS_NAMES


@pytest.mark.parametrize("samu", (V1, V2), ids=str)
def test_a_vehicle_that_an_older_samu_passes_on_has_its_words_and_no_patient_id(
    samu: Side,
) -> None:
    state = {"datetime": "2026-01-01T10:00:00+01:00", "status": "DEPART"}
    vehicle = {
        "datetime": CALLED,
        "resourceId": VEHICLE,
        "vehicleType": "SMUR",
        "state": [state],
        "freetext": ["nuit"],
    }
    listed, _ = convert(
        V3,
        samu,
        {"resourcesInfo": {"caseId": CASE, "resource": [vehicle | {"patientId": "Verdurel"}]}},
    )
    assert b"Verdurel" not in orjson.dumps(listed)
    passed, made = convert(samu, FIRE, {"resourcesInfo": listed})
    assert passed["resource"][0]["freetext"] == ["nuit"] and made.filled == ()


def test_conversion_for_the_fire_service_drops_the_custom_key_value_pairs_of_a_case() -> None:
    custom = {"additionalInformation": {"customMap": [{"key": "nom", "value": "Verdurel"}]}}
    for use_case in (health_case(**custom), fire_case(**custom)):
        case, made = convert(V3, FIRE, use_case)
        assert b"Verdurel" not in orjson.dumps(case) and "additionalInformation" in made.lost
