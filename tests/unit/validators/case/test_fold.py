"""Tests the state that is computed from a case's messages, and the warnings about them."""

from pathlib import Path

import msgspec
import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from examples import MESSAGES
from router.settings.pack_folders import shipped_packs
from tests.support import seeds
from tests.support.recette import EDITOR, NOW, PACK, envelope_of, header_of, story_content
from tests.unit.validators.case.contents import (
    Content,
    answer,
    at,
    history,
    opening,
    state,
    status,
    update,
)
from tests.unit.validators.support import REFERENCE, needs_reference
from validators import load_pack
from validators.case import Case, Position, fold_case
from validators.case.warnings import contradictions_in
from validators.documents import judge
from web.sandbox import stories
from web.sandbox.recette.values import changed, leaves

PACKS = (PACK, *(load_pack(shipped_packs() / name) for name in ("v2", "v1")))
IN_MESSAGE = "$.content[0].jsonContent.embeddedJsonContent.message."
ARREST = {"code": "M01.01", "label": "Suspicion d’arrêt cardiaque, mort subite"}


def fold(*contents: Content) -> Case:
    return fold_case(
        [envelope_of(f"m{at}", each, NOW + at) for at, each in enumerate(contents)], NOW, PACKS
    )


def found(case: Case) -> list[tuple[str, str, str]]:
    return [
        (each.message_id, each.rule, each.path.removeprefix(IN_MESSAGE))
        for each in case.contradictions
    ]


def test_the_state_of_a_medical_emergency_case_is_computed_from_its_messages() -> None:
    names = ("case", "request", "answer", "team", "engaged", "arrived", "findings", "update")
    case = fold(*(story_content(f"chest-{name}", EDITOR, f"{EDITOR}.D1") for name in names))
    (victim,), (vehicle,), (request,) = case.victims, case.vehicles, case.requests
    assert case.reason is not None and (case.reason.label, case.priority) == (
        "Douleur thoracique",
        "P0",
    )
    assert (
        victim.diagnosis is not None
        and victim.diagnosis.code == "I21.1"
        and victim.orientation == "REA-USI"
    )
    assert "Infarctus inférieur" in victim.notes[-1].text and case.place.city
    assert (vehicle.status, request.answers[-1].answer) == ("ARRIVEE", "ACCEPTEE")
    assert (case.is_opened, case.is_closed, case.contradictions) == (True, False, [])
    assert msgspec.json.decode(msgspec.json.encode(case), type=Case) == case


def test_the_reason_shown_for_a_case_is_its_medical_complaint_or_event_and_never_its_place() -> (
    None
):
    home, event = {"code": "L01.00.00", "label": "Domicile"}, {"code": "C0", "label": "Chute"}
    reasons = [
        fold({"createCase": {"qualification": {"locationKind": home} | more}}).reason
        for more in ({"whatsHappen": event, "healthMotive": ARREST}, {"whatsHappen": event}, {})
    ]
    assert [each and each.label for each in reasons] == [ARREST["label"], "Chute", None]


def test_the_state_of_an_emergency_case_is_also_read_from_the_fields_of_the_oldest_schemas() -> (
    None
):
    vehicle = {"resourceId": "v1", "vehiculeType": "VLM", "coord": {"lat": 49.2, "lon": -0.4}}
    case = fold(
        opening(
            patient=[{"idPat": "p1"}],
            medicalNote=[{"idPat": "p1", "idObs": "n1", "freetext": "Conscient"}],
        ),
        {"resourcesInfo": {"mobilizedResource": [vehicle]}},
        {"resourcesStatus": {"resourceId": "v1"} | state("DEPART", 0)},
    )
    assert [note.text for note in case.victims[0].notes] == ["Conscient"]
    assert [(each.type, each.status, each.position) for each in case.vehicles] == [
        ("VLM", "DEPART", Position(49.2, -0.4))
    ]


def test_an_emergency_case_is_closed_by_its_status_field_and_cancelled_by_its_envelope() -> None:
    assert fold(opening(), update(qualification={"details": {"status": "CLOTURE"}})).is_closed
    assert fold_case([envelope_of("m", opening(), kind="Cancel")], NOW, PACKS).is_cancelled
    request = {"resourcesRequest": {"request": {"requestId": "r1"}}}
    case = fold_case([envelope_of("m", request, kind="Cancel")], NOW, PACKS)
    assert case.requests[0].is_cancelled and not case.is_cancelled


def test_an_update_arriving_before_the_case_creation_keeps_its_priority_and_patient() -> None:
    early = update(
        qualification={"details": {"priority": "P0"}},
        medicalNote=[{"patientId": "p1", "freetext": "x"}],
    )
    late = opening(qualification={"details": {"priority": "P2"}}, patient=[{"patientId": "p1"}])
    case = fold_case([envelope_of("a", early), envelope_of("b", late)], NOW, PACKS)
    assert (case.priority, len(case.victims[0].notes), found(case)) == ("P0", 1, [])


def test_a_late_case_creation_does_not_overwrite_patient_data_from_an_update() -> None:
    early = update(patient=[{"patientId": "p1", "detail": {"careLevel": "R1"}}])
    late = opening(patient=[{"patientId": "p1", "detail": {"careLevel": "R4", "age": "P7Y"}}])
    arrived = [envelope_of("a", early), envelope_of("b", late, NOW - 60)]
    (victim,) = fold_case(arrived, NOW, PACKS).victims
    assert (victim.care_level, victim.age) == ("R1", "P7Y")


def test_a_position_that_comes_late_does_not_replace_a_newer_one() -> None:
    def position(seconds: float, lat: float) -> Content:
        report = {"resourceId": "v1", "datetime": at(seconds), "coord": [{"lat": lat, "lon": 2}]}
        return {"geoPositionsUpdate": {"position": [report]}}

    assert fold(position(-60, 46), position(0, 48), position(-30, 47)).vehicles[
        0
    ].position == Position(48, 2)


@pytest.mark.parametrize(("patient_id", "contradicts"), [("p1", False), ("p2", True)])
def test_a_vehicle_for_an_unknown_patient_gets_a_warning(
    patient_id: str, contradicts: bool
) -> None:
    vehicles = {"resourcesInfo": {"resource": [{"resourceId": "v1", "patientId": patient_id}]}}
    case = fold(opening(patient=[{"patientId": "p1"}]), vehicles)
    assert (
        found(case)
        == [("m1", "unknown_patient", "resourcesInfo.resource[0].patientId")] * contradicts
    )


def test_vehicle_statuses_listed_newest_first_get_no_warning_for_an_unusual_order() -> None:
    assert (
        found(fold(history(state("FINPEC", -60), state("RETOUR", -600), state("DEPART", -900))))
        == []
    )


def test_a_sorted_status_list_gets_a_warning_if_a_new_status_predates_the_known_one() -> None:
    left = state("DEPART", -60)
    assert found(fold(status("DEPART", -60), history(state("DECISION", -7200), left))) == []
    assert found(fold(status("DEPART", -60), history(state("ARRIVEE", -7200), left))) == [
        ("m1", "stale_status", "resourcesInfo.resource[0].state[0].datetime")
    ]


@pytest.mark.parametrize(("hours", "contradicts"), [(-24, False), (12, False), (48, True)])
def test_a_date_of_birth_gets_a_warning_if_it_is_in_the_future_in_every_time_zone(
    hours: int, contradicts: bool
) -> None:
    patient = {
        "patientId": "p1",
        "identity": {"strictFeatures": {"birthDate": at(3600 * hours)[:10]}},
    }
    path = "createCaseHealth.patient[0].identity.strictFeatures.birthDate"
    assert found(fold(opening(patient=[patient]))) == [("m0", "future_time", path)] * contradicts


@pytest.mark.parametrize(
    ("lat", "lon"), [(42.7, 9.45), (16.24, -61.53), (4.93, -52.33), (-20.88, 55.45)]
)
def test_a_position_in_corsica_or_overseas_gets_a_warning_only_if_lat_and_lon_are_swapped(
    lat: float, lon: float
) -> None:
    right, swapped = (
        opening(location={"geometry": {"point": {"coord": coord}}})
        for coord in ({"lat": lat, "lon": lon}, {"lat": lon, "lon": lat})
    )
    assert [(message_id, rule) for message_id, rule, _ in found(fold(right, swapped))] == [
        ("m1", "impossible_position")
    ]


@pytest.mark.parametrize("field", ["medicalNote", "decision"])
def test_a_note_about_an_unknown_patient_gets_a_warning_only_if_the_case_creation_is_known(
    field: str,
) -> None:
    one, about_two = {"patient": [{"patientId": "p1"}]}, {field: [{"patientId": "p2"}]}
    path = f"{field}[0].patientId"
    assert found(fold(opening(**one, **about_two))) == [
        ("m0", "unknown_patient", f"createCaseHealth.{path}")
    ]
    assert found(fold(opening(**one), update(**about_two))) == [
        ("m1", "unknown_patient", f"createCaseHealthUpdate.{path}")
    ]
    assert found(fold(update(**one, **about_two))) == []


def test_a_vehicle_status_older_than_the_previous_one_gets_a_warning_and_is_ignored() -> None:
    case = fold(status("DEPART", -60), status("ARRIVEE", -7200))
    assert found(case) == [("m1", "stale_status", "resourcesStatus.state.datetime")]
    assert case.vehicles[0].status == "DEPART"


def test_a_status_list_is_flagged_for_arrival_before_departure_not_for_repeats_or_order() -> None:
    left, arrived = state("DEPART", -600), state("ARRIVEE", -60)
    case = fold(history(arrived, left), status("PEC", 0), history(left, arrived))
    assert (found(case), case.vehicles[0].status) == ([], "PEC")
    assert found(fold(history(left, state("ARRIVEE", -7200)))) == [
        ("m0", "stale_status", "resourcesInfo.resource[0].state[1].datetime")
    ]


def test_an_answer_gets_a_warning_only_if_the_same_client_reverses_it_for_the_same_request() -> (
    None
):
    assert found(fold(answer("ACCEPTEE"), answer("REFUSEE"))) == [
        ("m1", "reversed_answer", "resourcesResponse.response.answer")
    ]
    assert found(fold(answer("DIFFEREE"), answer("PARTIELLE"), answer("ACCEPTEE"))) == []
    again = {"resourcesRequest": {"request": {"requestId": "r1"}}}
    assert found(fold(answer("REFUSEE"), again, answer("ACCEPTEE"))) == []
    others = [{"senderID": word} | answer(word) for word in ("REFUSEE", "ACCEPTEE")]
    assert found(fold_case(others, NOW, PACKS)) == []


@pytest.mark.parametrize(
    ("age", "contradicts"),
    [("P65Y", False), ("P64Y", False), ("P780M", False), ("P65M", True), ("P90Y", True)],
)
def test_an_age_gets_a_warning_only_if_the_date_of_birth_rules_it_out(
    age: str, contradicts: bool
) -> None:
    born = {"strictFeatures": {"birthDate": at(-65.2 * 365.25 * 86_400)[:10]}}
    case = fold(
        opening(creation=at(0), patient=[{"patientId": "p1", "identity": born}]),
        update(patient=[{"patientId": "p1", "detail": {"age": age}}]),
    )
    warning = ("m1", "age_of_another_birth", "createCaseHealthUpdate.patient[0].detail.age")
    assert found(case) == [warning] * contradicts


def test_a_duplicate_message_does_not_change_the_case_state() -> None:
    message = envelope_of("m", answer("ACCEPTEE"))
    assert fold_case([message, message], NOW, PACKS) == fold_case([message], NOW, PACKS)


@pytest.mark.parametrize(
    ("label", "contradicts"),
    [
        ("douleur  THORACIQUE", True),
        (ARREST["label"], False),
        ("ACR", False),
        ("Détresse vitale", False),
    ],
)
def test_a_label_gets_a_warning_only_if_it_belongs_to_an_unrelated_code(
    label: str, contradicts: bool
) -> None:
    case = fold(opening(qualification={"healthMotive": ARREST | {"label": label}}))
    path = "createCaseHealth.qualification.healthMotive.label"
    assert found(case) == [("m0", "label_of_another_code", path)] * contradicts


def test_a_future_date_gets_a_warning_for_a_past_event_but_not_for_an_appointment() -> None:
    assert found(fold(opening(creation=at(3600)))) == [
        ("m0", "future_time", "createCaseHealth.creation")
    ]
    assert found(fold(opening(creation=at(60)), {"appointment": {"start": at(3600)}})) == []


@pytest.mark.parametrize(
    ("lat", "lon", "contradicts"),
    [
        (91, 2, True),
        (48, 181, True),
        (0, 0, True),
        (2.35, 48.85, True),
        (48.85, 0, False),
        (-12.8, 45.2, False),
    ],
)
def test_an_out_of_range_zero_or_swapped_position_gets_a_warning(
    lat: float, lon: float, contradicts: bool
) -> None:
    case = fold(opening(location={"geometry": {"point": {"coord": {"lat": lat, "lon": lon}}}}))
    assert (
        found(case)
        == [("m0", "impossible_position", "createCaseHealth.location.geometry.point.coord")]
        * contradicts
    )


@pytest.mark.parametrize(
    ("changes", "paths"),
    [
        ({"messageId": "other"}, ["messageId"]),
        ({"sender": {"URI": "hubex:fr.health.other"}}, ["sender.URI"]),
        ({"recipient": [{"URI": "hubex:fr.health.other"}]}, ["recipient"]),
        (
            {"sentAt": at(-3600), "kind": "Cancel", "status": "Exercise"},
            ["sentAt", "kind", "status"],
        ),
        ({"sentAt": at(-2), "status": "System", "sender": {"URI": f"sge:{EDITOR}"}}, []),
    ],
)
def test_a_header_that_disagrees_with_its_envelope_gets_a_warning(
    changes: Content, paths: list[str]
) -> None:
    message = envelope_of("m", opening())
    header_of(message).update(changes)
    assert found(fold_case([message], NOW, PACKS)) == [
        ("m", "envelope_mismatch", path) for path in paths
    ]


@settings(max_examples=seeds.examples(200))
@given(st.sampled_from(sorted(stories.cards())), st.data())
def test_computing_the_case_state_never_raises_on_a_malformed_value(
    name: str, data: st.DataObject
) -> None:
    message = envelope_of("m", story_content(name, EDITOR))
    odd = st.sampled_from(
        [
            None,
            "",
            "0000-00-00T00:00:00Z",
            10**400,
            -1.5,
            True,
            [],
            [[]],
            {},
            {"code": 1, "lat": "x"},
        ]
    )
    places = st.sampled_from([place for place, _ in leaves(message)])
    fold_case(
        [changed(message, data.draw(st.dictionaries(places, odd))), data.draw(odd)], NOW, PACKS
    )


def warned_files(folder: Path) -> set[tuple[str, str]]:
    files = [file for file in folder.rglob("*") if file.suffix in (".json", ".xml")]
    return {
        (file.stem, warning["rule"])
        for file in files
        for pack in PACKS
        for warning in contradictions_in(judge(pack, file.read_bytes()), pack, NOW, "fr")
    }


def test_no_shipped_example_message_contradicts_itself() -> None:
    assert warned_files(MESSAGES) == set()


@needs_reference
def test_the_published_samples_get_warnings_only_for_their_three_real_mistakes() -> None:
    assert warned_files(REFERENCE / "samples") == {
        ("RC-EDA-DouleurThoracique-PierreLegrand", "label_of_another_code"),  # M02.01 is an injury
        ("RC-EDA", "envelope_mismatch"),  # its messageId is the word "messageId"
        # A child born in 2017 is said to be 21 months old in 2024.
        ("RS-EDA_partageDossier_EnfantsNguyen.01", "age_of_another_birth"),
    }


def test_the_warning_about_an_xml_file_has_an_xpath_and_quotes_no_value() -> None:
    content = story_content("chest-case", EDITOR)
    content["createCaseHealth"]["medicalNote"][0]["patientId"] += "9"
    document = judge(PACK, PACK.xml.write_case(content))
    (warning,) = contradictions_in(document, PACK, NOW, "en")
    assert (
        warning["path"] == "/createCaseHealth/medicalNote[1]/patientId"
        and EDITOR not in warning["message"]
    )
