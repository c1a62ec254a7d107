"""Tests that conversion is deterministic, and that no patient field leaves the health force."""

from random import Random
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from router.conversions.convert import PERIMETERS, Conversion, Side
from router.conversions.crossing import PATIENT_FIELDS
from router.conversions.refusals import NotConvertible
from tests.unit.router.conversions.making import SAMU_A, SDIS, after, conversion, pack, rules, whole
from tests.unit.validators.generate import value_of

V2, V3, FIRE = Side("v2"), Side("v3"), Side("v3", PERIMETERS[1])
TOWARDS_FIRE = ("createCaseHealth", "resourcesInfo", "resourcesStatus", "reference")
CANARY = "CANARY"
ABOUT_PATIENTS = {
    "additionalInformation",
    *PATIENT_FIELDS,
    "decision",
    "interventionType",
    "perimeter",
}
seeds = st.integers(0, 2**32)


def _random(side: Side, root: str, seed: int) -> dict[str, Any]:
    """Return a random use case that is valid in the models of a side."""
    return {root: value_of(pack(side.generation).classes()[2][root], Random(seed))}


def _marked(value: Any) -> Any:
    """Return a copy of the value with a canary in every leaf."""
    if isinstance(value, dict):
        return {name: _marked(inner) for name, inner in value.items()}
    return [_marked(inner) for inner in value] if isinstance(value, list) else CANARY


def _with_canaries(value: Any) -> Any:
    """Return a copy of the value with canaries in all patient fields."""
    if isinstance(value, dict):
        return {
            name: _marked(inner) if name in ABOUT_PATIENTS else _with_canaries(inner)
            for name, inner in value.items()
        }
    return [_with_canaries(inner) for inner in value] if isinstance(value, list) else value


@pytest.mark.parametrize("generation", ("v1", "v2", "v3"))
@pytest.mark.parametrize("root", TOWARDS_FIRE)
@given(seed=seeds)
def test_conversion_for_the_fire_service_removes_all_patient_data(
    generation: str, root: str, seed: int
) -> None:
    source = Side(generation)
    marked = whole(_with_canaries(_random(source, root, seed)), SAMU_A, SDIS)
    history = [whole(_with_canaries(_random(source, "resourcesInfo", seed)), SAMU_A, SDIS)]
    try:
        made = after(conversion(source, FIRE), history, marked)
    except NotConvertible:
        return
    assert CANARY not in repr(made)


def test_conversion_for_the_fire_service_drops_unknown_fields() -> None:
    body = whole(
        {"createCaseHealth": {"caseId": "c", "notes": "CANARY"}, "beside": "CANARY"}, SAMU_A, SDIS
    )
    assert b"CANARY" not in conversion(V3, FIRE).convert(body).messages[0]


@pytest.mark.parametrize(
    ("source", "target"), ((Side("v1"), V3), (V3, Side("v1")), (V3, FIRE), (FIRE, V2))
)
@given(seed=seeds)
def test_converting_the_same_message_twice_gives_the_same_bytes(
    source: Side, target: Side, seed: int
) -> None:
    root = "createCase" if source == FIRE else "createCaseHealth"
    body = whole(_random(source, root, seed))
    again = Conversion(rules(), source, target, pack(target.generation), pack(source.generation))
    assert again.convert(body) == conversion(source, target).convert(body)
