"""What single rules make of values that the national converter's cases do not have."""

from typing import Any

import pytest

from router.conversions.convert import PERIMETERS, Side
from router.conversions.refusals import NotConvertible
from router.core.envelope import Reading, read_json
from tests.unit.router.conversions.making import SAMU_A, SDIS, SENT, conversion, pack, use_case_in, whole

V1, V2, V3, FIRE = Side("v1"), Side("v2"), Side("v3"), Side("v3", PERIMETERS[1])
ERROR: dict[str, Any] = {
    "errorCode": {"statusCode": 300, "statusString": "INVALID_MESSAGE"},
    "errorCause": "unknown code",
    "referencedDistributionID": f"{SDIS}_7:hub-2",
}


@pytest.mark.parametrize("sent", ("2026-01-12T08:42:10Z", "2026-01-12T08:42:10.250+00:00"))
def test_a_note_of_the_hub_has_a_time_as_the_models_write_it(sent: str) -> None:
    body = whole({"createCaseHealth": {"caseId": "c", "initialAlert": {"caller": {"language": "ar"}}}})
    (made,) = conversion(V3, V1).convert(body.replace(SENT.encode(), sent.encode())).messages
    assert use_case_in(made)["createCaseHealth"]["initialAlert"]["notes"][0]["creation"] == SENT


@pytest.mark.parametrize(
    ("label", "becomes"),
    (("Suspicion de viol", "C02.14.01"), ("Rixe ou bagarre", "C02.15.01"), (None, "C02.14.01")),
)
def test_of_a_code_that_stands_for_two_things_the_label_decides(label: str | None, becomes: str) -> None:
    fact = {"code": "C02.14.01"} | ({} if label is None else {"label": label})
    (made,) = conversion(V1, V2).convert(whole({"createCaseHealth": {"qualification": {"whatsHappen": fact}}})).messages
    assert use_case_in(made)["createCaseHealth"]["qualification"]["whatsHappen"] == fact | {"code": becomes}


@pytest.mark.parametrize(
    ("cause", "arrives"),
    (("unknown code", True), ("'medicalNote' : champ inconnu", False), ('{"patient": [{"lastName": "N"}]}', False)),
)
def test_an_error_report_reaches_the_fire_service_without_what_it_quotes(cause: str, arrives: bool) -> None:
    quoted = {"sourceMessage": {"patient": [{"lastName": "N"}], "complaint": "N"}, "errorCause": cause}
    found = conversion(V3, FIRE).convert(whole({"error": ERROR | quoted}, SAMU_A, SDIS))
    assert isinstance(read_json(found.messages[0], pack("v3")), Reading)
    error = use_case_in(found.messages[0])["error"]
    assert error["referencedDistributionID"] == f"{SDIS}_7" and error.keys() == ERROR.keys()
    assert (error["errorCause"] == cause) is arrives is ("errorCause" not in found.lost)


def test_the_times_of_notes_that_become_one_are_told_as_lost() -> None:
    notes = [{"creation": "2026-01-12T08:00:00+01:00", "freetext": text} for text in "ab"]
    found = conversion(FIRE, V3).convert(whole({"createCase": {"initialAlert": {"notes": notes}}}, SDIS, SAMU_A))
    assert use_case_in(found.messages[0])["createCaseHealth"]["initialAlert"]["notes"] == [{"freetext": "a; b"}]
    assert "initialAlert.notes.creation" in found.lost


def test_a_value_that_another_one_replaces_is_told_as_lost() -> None:
    vehicle = {"resourceId": "r", "vehicleType": "SIS", "state": {"status": "DEPART"}, "missionId": "m"}
    body = {"resourcesInfoCisu": {"caseId": "c", "resource": [vehicle | {"operationId": "o"}]}}
    found = conversion(FIRE, V3).convert(whole(body, SDIS, SAMU_A))
    assert use_case_in(found.messages[0])["resourcesInfo"]["resource"][0]["missionId"] == "o"
    assert found.lost == ("resource.missionId",)


def test_what_is_nested_too_deeply_to_be_written_is_refused() -> None:
    deep = b'{"a":' * 300 + b"0" + b"}" * 300
    body = whole({"error": ERROR}).replace(b'"errorCause"', b'"sourceMessage":%b,"errorCause"' % deep)
    with pytest.raises(NotConvertible) as refused:
        conversion(V3, V2).convert(body)
    assert "nested too deeply" in refused.value.cause
