"""Compares the tables of fields that are lost by design with what the conversions do."""

import pytest

from docs.tables.conversions.messages import FIRE, address, read_use_case
from docs.tables.conversions.paths import as_path, find_node
from docs.tables.conversions.probing import list_fields, make_distinct, make_least
from router.conversions.by_design import lost_by_design
from router.conversions.convert import Conversion, Side
from router.conversions.refusals import NotConvertible
from tests.unit.router.conversions.making import conversion, pack

V1, V2, V3 = Side("v1"), Side("v2"), Side("v3")
STEPS = ((V1, V2), (V2, V1), (V2, V3), (V3, V2), (V3, FIRE), (FIRE, V3))
WITHHELD = {"additionalInformation", "errorCause", "errorCode.statusString"}
"""The fire service's models have these fields, but the health services' values stay behind."""
ALWAYS_TEXT = {"additionalInformation.customMap"}
"""The health services' model has this field, but the hub needs it for entries of its own."""


def always_lost(way: Conversion, root: str) -> set[str]:
    """Convert one message for each field, and return the lost fields that have no place."""
    found = set()
    model = pack(way.source.generation).classes()[2][root]
    for path, node in list_fields(model):
        body = make_least(model, root, path, make_distinct(node, path[-1]))
        try:
            made = way.convert(*address(way, root, body))
        except NotConvertible:
            continue
        for message in made.messages[:1]:
            target = pack(way.target.generation).classes()[2][read_use_case(message)[0]]
            found |= {
                field
                for field in made.lost
                if field in WITHHELD | ALWAYS_TEXT or find_node(target, as_path(field)) is None
            }
    return found


@pytest.mark.parametrize(("source", "target"), STEPS, ids=str)
def test_the_tables_have_exactly_the_fields_that_a_step_always_loses(
    source: Side, target: Side
) -> None:
    way = conversion(source, target)
    for use_case in pack(source.generation).manifest.use_cases:
        in_any_way = lost_by_design("json", use_case.model)
        listed = lost_by_design(way.name, use_case.model)
        assert always_lost(way, use_case.root) | in_any_way == listed, use_case.model


def test_a_conversion_loses_what_each_of_its_steps_does() -> None:
    lost = lost_by_design(conversion(V3, V1).name, "RS-EDA")
    assert {"decision.destination", "patient.detail.treatment"} <= lost


def test_a_field_is_lost_by_design_only_in_some_directions() -> None:
    assert "qualification.origin" in lost_by_design(conversion(V3, FIRE).name, "RS-EDA")
    assert "qualification.origin" not in lost_by_design(conversion(V3, V2).name, "RS-EDA")
    assert "resource" not in lost_by_design(conversion(V3, FIRE).name, "RS-RI")


@pytest.mark.parametrize("converted", ("", "xml", "v9 15-15 > v3 15-15", "v3 a > v3 b"))
def test_an_unknown_conversion_or_model_is_no_error(converted: str) -> None:
    assert lost_by_design(converted, "RS-NEW") == {"content"}
