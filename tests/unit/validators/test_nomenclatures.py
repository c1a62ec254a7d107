"""Tests the warnings for codes that the schema allows but their nomenclature lacks."""

import json
from pathlib import Path
from typing import Any

import orjson
import pytest

from tests.unit.validators.support import (
    case_of,
    content_bytes,
    envelope_of,
    header,
    own_message,
    pack,
    valid,
    wrapped,
)
from validators import Fault, sentence
from validators.faults import MAX_FAULTS
from validators.model import Array, Node, Object, Text
from validators.nomenclatures import MAX_WARNINGS, NomenclatureIndex, field_of
from validators.schema import SchemaReader

MESSAGE = "$.content[0].jsonContent.embeddedJsonContent.message"
LISTED = Text(nomenclature="L", nomenclature_codes=frozenset(("A", "B")))


def with_codes(**codes: str) -> Any:
    whole = own_message()
    for name, code in codes.items():
        case_of(whole)["qualification"][name] = {"code": code, "label": "x"}
    return whole


def test_a_code_outside_its_code_list_gives_a_warning_and_not_an_error() -> None:
    unknown = content_bytes(with_codes(whatsHappen="C99.99.99", healthMotive="M99.99"))
    assert valid(unknown).models == ("RC-EDA",)
    place = f"{MESSAGE}.createCase.qualification"
    assert valid(unknown).warnings == (
        Fault(f"{place}.whatsHappen.code", "nomenclature", "HubSante.fait", "string"),
        Fault(f"{place}.healthMotive.code", "nomenclature", "HubSante.motif", "string"),
    )
    known = content_bytes(with_codes(whatsHappen="C02.14.02", healthMotive="M03.08"))
    assert valid(known).models == ("RC-EDA",) and valid(known).warnings == ()


def test_warnings_about_unknown_codes_in_a_list_give_the_index_of_each_item() -> None:
    whole = own_message()
    case_of(whole)["qualification"]["riskThreat"] = [
        {"code": code, "label": "x"} for code in ("R01", "R98", "R99")
    ]
    warnings = valid(content_bytes(whole)).warnings
    place = f"{MESSAGE}.createCase.qualification.riskThreat"
    assert [warning.path for warning in warnings] == [f"{place}[1].code", f"{place}[2].code"]
    assert {field_of(warning) for warning in warnings} == {
        "createCase.qualification.riskThreat.code"
    }


def test_unknown_codes_cause_warnings_in_a_message_type_without_envelope() -> None:
    body = case_of(with_codes(whatsHappen="C99.99.99"))
    (warning,) = pack().use_cases["createCase"].validate(body, "$.createCase").warnings
    assert warning.path == "$.createCase.qualification.whatsHappen.code"
    assert field_of(warning) == "createCase.qualification.whatsHappen.code"


def test_unknown_codes_cause_warnings_in_every_element_of_the_content() -> None:
    whole = with_codes(whatsHappen="C99.99.99")
    whole["content"] = [*wrapped("technicalNoreq", {})["content"], *whole["content"]]
    (warning,) = valid(content_bytes(whole)).warnings
    assert warning.path.startswith("$.content[1].")


@pytest.mark.parametrize(
    "content",
    [
        b"{",
        b"\xff",
        b"[1]",
        b"{}",
        content_bytes(envelope_of({**header(), "createCase": {"qualification": [7]}})),
    ],
)
def test_the_code_list_check_returns_no_warnings_for_malformed_content(content: bytes) -> None:
    verdict = pack().validate_content(content)
    assert verdict.faults and verdict.warnings == ()


def test_a_warning_about_an_unknown_code_names_its_path_and_list_but_not_its_value() -> None:
    (warning,) = valid(content_bytes(with_codes(whatsHappen="C99.99.99"))).warnings
    place = f"{MESSAGE}.createCase.qualification.whatsHappen.code"
    assert sentence(warning, "fr") == f"{place} : code absent de la nomenclature HubSante.fait"
    assert sentence(warning, "en") == f"{place}: code outside the nomenclature HubSante.fait"


def warnings(value: Any, node: Object) -> list[Fault]:
    found: list[Fault] = []
    NomenclatureIndex([node]).warnings(value, node, "$", found)
    return found


def test_unknown_codes_cause_warnings_in_recursive_objects_and_nested_lists() -> None:
    tree = Object("tree", {"code": LISTED})
    tree.fields["below"] = Array(Array(tree))
    value = {"below": [[{"code": "A"}, {"code": "C", "below": [[{"code": "D"}]]}]]}
    assert [warning.path for warning in warnings(value, tree)] == [
        "$.below[0][1].code",
        "$.below[0][1].below[0][0].code",
    ]


def test_unknown_codes_cause_warnings_in_deeply_nested_objects() -> None:
    low = Object("low", {"code": LISTED})
    high = Object("high", {"plain": Text(), "middle": Object("middle", {"low": low})})
    assert [warning.path for warning in warnings({"middle": {"low": {"code": "x"}}}, high)] == [
        "$.middle.low.code"
    ]


def test_the_number_of_warnings_about_unknown_codes_is_limited() -> None:
    node = Object("many", {"codes": Array(LISTED)})
    assert len(warnings({"codes": ["x"] * (MAX_FAULTS * 10)}, node)) == MAX_WARNINGS


def read_text(schema: dict[str, Any]) -> Text:
    lists = {"L": frozenset(("A", "B ", "TSU"))}
    reader = SchemaReader(
        "file", {"type": "object", "properties": {"f": {"type": "string", **schema}}}, lists
    )
    node: Node = reader.root().fields["f"]
    assert isinstance(node, Text) and not reader.faults
    return node


def test_an_enum_contained_in_its_code_list_needs_no_code_list_check() -> None:
    assert read_text({}).nomenclature is None
    within = read_text({"enum": ["A"], "x-nomenclature": "L"})
    assert (within.nomenclature, within.nomenclature_codes) == ("L", None)
    wider = read_text({"enum": ["A", "C"], "x-nomenclature": "L"})
    assert wider.nomenclature_codes is not None and "C" not in wider.nomenclature_codes
    assert read_text({"x-nomenclature": "L"}).nomenclature_codes == frozenset(("A", "B ", "TSU"))


def test_whitespace_is_ignored_when_matching_an_enum_against_its_code_list() -> None:
    assert read_text({"enum": ["A", "TSU "], "x-nomenclature": "L"}).nomenclature_codes is None


@pytest.mark.parametrize("name", ["v1", "v2", "v3"])
def test_every_code_list_is_named_after_its_file_and_has_no_empty_code(name: str) -> None:
    folder = Path(__file__).parents[3] / "schemas" / name / "nomenclatures"
    for path in folder.iterdir():
        content = json.loads(path.read_text("utf-8"))
        assert content["nomenclature"] == path.stem
        assert all(code["code"].strip() for code in content["codes"]), path.name


def test_thirty_thousand_unknown_codes_give_only_the_maximum_number_of_warnings() -> None:
    whole = own_message()
    case_of(whole)["qualification"]["riskThreat"] = [{"code": "R99", "label": ""}] * 30_000
    content = orjson.dumps(whole["content"])
    assert len(content) > 750_000 and len(valid(content).warnings) == MAX_WARNINGS
