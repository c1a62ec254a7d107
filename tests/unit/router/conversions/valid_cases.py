"""Builds small valid cases, and converts a use case with a check of the input and the output."""

from typing import Any

from router.conversions.convert import FIRE_PERIMETER, Converted, Side
from tests.unit.router.conversions.making import (
    SAMU_A,
    SAMU_B,
    SDIS,
    conversion,
    pack,
    use_case_in,
    whole,
)

V1, V2, V3, FIRE = Side("v1"), Side("v2"), Side("v3"), Side("v3", FIRE_PERIMETER)
CASE, VEHICLE, REQUEST = f"{SAMU_A}.D1", f"{SAMU_A}.resource.V1", f"{SDIS}.request.R1"
CALLED, CREATED = "2026-03-02T10:01:00+01:00", "2026-03-02T10:05:00+01:00"
CALLER = {"callerContact": {"channel": "PERSONNE", "type": "TEL", "detail": "+33199001122"}}
ARREST = {
    "whatsHappen": {"code": "C02.00.00", "label": "Atteinte aux personnes"},
    "healthMotive": {"code": "M01.01", "label": "Arrêt cardiaque"},
}
Body = dict[str, Any]


def health_case(**more: Any) -> Body:
    fields = {
        "caseId": CASE,
        "creation": CREATED,
        "owner": SAMU_A,
        "qualification": ARREST,
        "location": {"name": "A"},
    }
    return {"createCaseHealth": fields | more}


def alert(**more: Any) -> Body:
    place, taker = {"locID": "L1", "country": "FR"}, {"organization": SDIS, "controlRoom": "CTA"}
    fields = {
        "id": "A1",
        "reception": CALLED,
        "reporting": "STANDARD",
        "caller": CALLER,
        "callTaker": taker,
    }
    return fields | {"location": place, "qualification": ARREST} | more


def fire_case(**more: Any) -> Body:
    fields = {
        "caseId": CASE,
        "creation": CREATED,
        "referenceVersion": "2.0",
        "qualification": ARREST,
    }
    return {
        "createCase": fields | {"location": alert()["location"], "initialAlert": alert()} | more
    }


def convert(source: Side, target: Side, use_case: Body) -> tuple[Body, Converted]:
    """Return the first converted body and the whole result. Input and output must be valid."""
    text = whole(use_case, SDIS if source.is_fire else SAMU_A, SDIS if target.is_fire else SAMU_B)
    assert pack(source.generation).validate_message(text).faults == ()
    made = conversion(source, target).convert(text)
    assert pack(target.generation).validate_message(made.messages[0]).faults == ()
    (body,) = use_case_in(made.messages[0]).values()
    return body, made


def notes_of(case: Body) -> str:
    (note,) = case["initialAlert"]["notes"]
    return str(note["freetext"])
