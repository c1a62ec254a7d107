"""Tests that a value moved to free text still names its patient, decision or vehicle.

See docs/concepts/conversions.md#text.
"""

import re
from collections.abc import Iterator
from itertools import permutations
from typing import Any

import orjson
import pytest

from docs.tables.conversions.messages import FIRE, address, read_use_case
from docs.tables.conversions.paths import find_leaves
from router.conversions.convert import Conversion, Side
from router.conversions.refusals import NotConvertible
from tests.unit.router.conversions.generating import Generator
from tests.unit.router.conversions.making import SAMU_A, conversion, pack, use_case_in, whole
from validators.model import Array, Object

SIDES = (Side("v1"), Side("v2"), Side("v3"), FIRE)
KEYS = {
    "patient": ("patientId", "idPat"),
    "decision": ("creation",),
    "resource": ("resourceId", "id"),
    "mobilizedResource": ("resourceId",),
    "position": ("resourceId", "id"),
    "newAlert": ("id",),
}
"""The lists of objects that own values, and the field by which a reader tells two of them apart."""
MESSAGES_PER_MODEL = 12
IS_MARKER = re.compile(r"t\d{4,}x|\d{4,}(\.5)?").fullmatch
"""The generator gives each free text and each number a value that no other field has."""


def with_two_of_each(model: Object, number: int) -> dict[str, Any]:
    generator = Generator(number, 1.0)
    body: dict[str, Any] = generator.make(model)
    for name in KEYS.keys() & body.keys():
        if isinstance(node := model.fields[name], Array):
            body[name] = [generator.make(node.items), generator.make(node.items)]
    return body


def parts_of(body: dict[str, Any]) -> Iterator[str]:
    """Yield what a reader sees together: each element of a list, and then all other fields."""
    for value in body.values():
        if isinstance(value, list):
            yield from (orjson.dumps(item).decode() for item in value)
    yield orjson.dumps(
        {name: value for name, value in body.items() if not isinstance(value, list)}
    ).decode()


def converted(way: Conversion, root: str, body: dict[str, Any]) -> list[dict[str, Any]]:
    try:
        return [
            read_use_case(message)[1] for message in way.convert(*address(way, root, body)).messages
        ]
    except NotConvertible:
        return []


@pytest.mark.parametrize(("source", "target"), list(permutations(SIDES, 2)), ids=str)
def test_a_converted_value_stays_with_the_id_of_its_patient_decision_vehicle_or_call(
    source: Side, target: Side
) -> None:
    way, checked, orphans = conversion(source, target), 0, set()
    for root, model in pack(source.generation).classes()[2].items():
        for number in range(MESSAGES_PER_MODEL if KEYS.keys() & model.fields.keys() else 0):
            body = with_two_of_each(model, number)
            parts = [part for result in converted(way, root, body) for part in parts_of(result)]
            owners = [
                (name, item)
                for name in KEYS
                if isinstance(body.get(name), list)
                for item in body[name]
            ]
            for name, owner in owners:
                key = next((owner[field] for field in KEYS[name] if field in owner), "")
                # A folded id keeps its end. A vehicle of an RS-ER has no id, and keeps its own
                # texts.
                known_by = key if name == "decision" else re.split(r"[^0-9A-Za-z]", key)[-1]
                for path, value in find_leaves(owner):
                    if IS_MARKER(str(value)):
                        marker = re.compile(rf"(?<![\w.:+-]){re.escape(str(value))}(?![\w-])")
                        holders = [part for part in parts if marker.search(part)]
                        checked += len(holders)
                        orphans |= {
                            f"{root}.{name}.{path}" for part in holders if known_by not in part
                        }
    assert not orphans and checked > 100


@pytest.mark.parametrize(("source", "target"), list(permutations(SIDES[:3], 2)), ids=str)
def test_conversion_keeps_patient_and_decision_data_out_of_the_free_text_of_a_case_update(
    source: Side, target: Side
) -> None:
    """This test also covers codes, which are not unique and so cannot be traced as markers."""
    way, root = conversion(source, target), "createCaseHealthUpdate"
    for number in range(MESSAGES_PER_MODEL):
        body = with_two_of_each(pack(source.generation).classes()[2][root], number)
        bare = {name: value for name, value in body.items() if name not in ("patient", "decision")}
        (result,), (bare_result,) = converted(way, root, body), converted(way, root, bare)
        assert result.get("freetext") == bare_result.get("freetext")


def test_an_allergy_in_a_case_update_is_converted_to_a_medical_note_about_its_patient() -> None:
    first, second = (f"{SAMU_A}.patient.D1.{number}" for number in (1, 2))
    patients = [
        {"patientId": first},
        {"patientId": second, "detail": {"medicalHistory": "allergie"}},
    ]
    sent = whole({"createCaseHealthUpdate": {"caseId": f"{SAMU_A}.D1", "patient": patients}})
    (message,) = conversion(Side("v3"), Side("v1")).convert(sent).messages
    (note,) = use_case_in(message)["createCaseHealthUpdate"]["medicalNote"]
    assert (note["idPat"], note["freetext"]) == (second, "Antécédents : allergie")


@pytest.mark.parametrize("target", ("v2", "v3"))
def test_a_note_about_a_patient_with_an_unusual_id_names_that_id_in_its_text(target: str) -> None:
    patient = {
        "idPat": "P 1",
        "hypothesis": {"mainDiagnosis": {"code": "I219", "label": "Infarctus"}},
    }
    sent = whole({"createCaseHealthUpdate": {"caseId": f"{SAMU_A}.D1", "patient": [patient]}})
    (message,) = conversion(Side("v1"), Side(target)).convert(sent).messages
    update = use_case_in(message)["createCaseHealthUpdate"]
    (note,) = update["medicalNote"]
    assert note["freetext"].endswith("(patient P 1)")
    assert pack(target).validate_message(message).faults == ()
