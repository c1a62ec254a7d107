"""Tests single conversion rules with values that the national converter's cases lack."""

from typing import Any

import pytest

from router.conversions.convert import PERIMETERS, Side
from router.conversions.refusals import NotConvertible
from tests.unit.router.conversions.making import SAMU_A, SDIS, conversion, use_case_in, whole

V1, V2, V3, FIRE = Side("v1"), Side("v2"), Side("v3"), Side("v3", PERIMETERS[1])
ERROR: dict[str, Any] = {
    "errorCode": {"statusCode": 300, "statusString": "INVALID_MESSAGE"},
    "errorCause": "unknown code",
    "referencedDistributionID": f"{SDIS}_7:hub-2",
}


@pytest.mark.parametrize(
    ("label", "becomes"),
    (
        ("Suspicion de viol", "C02.14.01"),
        ("Rixe ou bagarre", "C02.15.01"),
        ("rixe", "C02.00.00"),
        ("", "C02.00.00"),
    ),
)
def test_an_ambiguous_code_of_schema_version_1_is_converted_according_to_its_label(
    label: str, becomes: str
) -> None:
    fact = {"code": "C02.14.01", "label": label}
    (made,) = (
        conversion(V1, V2)
        .convert(whole({"createCaseHealth": {"qualification": {"whatsHappen": fact}}}))
        .messages
    )
    assert use_case_in(made)["createCaseHealth"]["qualification"]["whatsHappen"] == fact | {
        "code": becomes
    }


def test_notes_merged_by_conversion_keep_their_timestamps_as_text() -> None:
    notes = [{"creation": "2026-01-12T08:00:00+01:00", "freetext": text} for text in "ab"]
    found = conversion(FIRE, V3).convert(
        whole({"createCase": {"initialAlert": {"notes": notes}}}, SDIS, SAMU_A)
    )
    joined = "2026-01-12T08:00:00+01:00 : a\n2026-01-12T08:00:00+01:00 : b"
    assert use_case_in(found.messages[0])["createCaseHealth"]["initialAlert"]["notes"] == [
        {"freetext": joined}
    ]
    assert "initialAlert.notes.creation" in found.lost


def test_a_value_overwritten_by_conversion_is_reported_as_lost() -> None:
    vehicle = {
        "resourceId": f"{SDIS}.resource.1",
        "vehicleType": "SIS",
        "state": {"status": "DEPART"},
        "missionId": "m",
    }
    body = {
        "resourcesInfoCisu": {"caseId": f"{SDIS}.1", "resource": [vehicle | {"operationId": "o"}]}
    }
    found = conversion(FIRE, V3).convert(whole(body, SDIS, SAMU_A))
    assert use_case_in(found.messages[0])["resourcesInfo"]["resource"][0]["missionId"] == "o"
    assert found.lost == ("resource.missionId",)


def test_conversion_does_not_rewrite_ids_inside_custom_content() -> None:
    content = {"customContent": {"caseId": "fr.a.b.c.d-_-e"}}
    assert use_case_in(conversion(V2, V3).convert(whole(content)).messages[0]) == content


def test_conversion_refuses_a_message_that_is_nested_too_deeply() -> None:
    deep = b'{"a":' * 300 + b"0" + b"}" * 300
    body = whole({"error": ERROR}).replace(
        b'"errorCause"', b'"sourceMessage":%b,"errorCause"' % deep
    )
    with pytest.raises(NotConvertible) as refused:
        conversion(V3, V2).convert(body)
    assert "nested too deeply" in refused.value.cause
