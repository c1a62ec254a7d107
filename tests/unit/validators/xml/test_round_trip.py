"""Tests that JSON survives a round trip through XML, or is refused with the path at fault."""

import re
from collections import Counter
from collections.abc import Callable
from pathlib import Path
from random import Random
from typing import Any

import orjson
import pytest
from hypothesis import given
from hypothesis import strategies as st
from lxml import etree

from tests.unit.validators.support import (
    OWN,
    case_of,
    dumped,
    envelope_of,
    message_of,
    own_bodies,
    own_message,
    pack,
    wrapped,
)
from tests.unit.validators.xml.support import PACKS, all_faults, canonical, some_message
from validators import Fault, Unwritable

FORBIDDEN = re.compile("[^\t\n\r\u0020-\ud7ff\ue000-\ufffd\U00010000-\U0010ffff]")
WAY = "$.content[0].jsonContent.embeddedJsonContent.message"


def through(value: Any) -> Any:
    """Convert to XML and back, checking that there is no XML fault and the result is valid."""
    reading = pack().xml.read_message(pack().xml.write_message(dumped(value)))
    assert all_faults(reading) == () and reading.warnings == ()
    return orjson.loads(reading.json)


def refusal(value: Any) -> Fault:
    assert pack().validate_message(dumped(value)).faults == (), "only what is valid counts here"
    with pytest.raises(Unwritable) as refused:
        pack().xml.write_message(dumped(value))
    (fault,) = refused.value.faults
    return fault


def error_with(source: Any) -> Any:
    return wrapped("error", {**own_bodies()["error"], "sourceMessage": source})


@given(st.text(), st.text(st.sampled_from(" \t\n\r<&>'\"]\u0085\u2028\ufeff")))
def test_text_survives_a_round_trip_through_xml_or_is_refused_for_a_character_that_xml_forbids(
    one: str, other: str
) -> None:
    value = own_message()
    case_of(value)["freetext"] = [one, other, one + other]
    if FORBIDDEN.search(one):
        assert refusal(value) == Fault(f"{WAY}.createCase.freetext[0]", "xml_text", "", "string")
    else:
        assert through(value) == value


def test_a_carriage_return_is_written_as_an_xml_character_reference() -> None:
    value = own_message()
    case_of(value)["freetext"] = ["a\r\nb\rc\n\td "]
    assert b"a&#13;\nb&#13;c\n\td " in pack().xml.write_message(dumped(value))
    assert through(value) == value


@given(st.integers(-(2**53), 2**53) | st.floats(allow_nan=False, allow_infinity=False))
def test_numbers_survive_a_round_trip_through_xml_but_an_integer_field_over_32_bits_is_refused(
    number: float,
) -> None:
    value = wrapped("technicalNoreq", {"numberField": number})
    assert through(value) == orjson.loads(dumped(value))
    written = pack().xml.write_message(dumped(value))
    assert re.search(rb"<numberField>-?[0-9]+(\.[0-9]+)?</numberField>", written), "xs:decimal"
    value = wrapped("technicalNoreq", {"integerField": int(number)})
    if -(2**31) <= int(number) < 2**31:
        assert through(value) == value
    else:
        assert refusal(value).rule == "xml_int"


@pytest.mark.parametrize("version", PACKS)
def test_random_messages_survive_a_round_trip_through_xml_or_are_refused_for_a_real_defect(
    version: str, scale: Callable[[int, int], int]
) -> None:
    judge, seen = PACKS[version](), Counter[str]()
    for seed in range(scale(300, 5_000)):
        value = some_message(judge, Random(seed))
        try:
            body = judge.xml.write_message(dumped(value))
        except Unwritable as refused:
            (fault,) = refused.faults
            assert _uncarriable(orjson.loads(dumped(value)), fault), fault
            seen[fault.rule] += 1
            continue
        reading = judge.xml.read_message(body)
        assert _as_written(orjson.loads(reading.json)) == _as_written(orjson.loads(dumped(value)))
        assert all_faults(reading, judge) == ()
        seen["carried"] += 1
    assert seen["carried"] > 100 and seen["xml_text"] > 5 and seen["xml_list"] > 5, seen


def _as_written(value: Any) -> Any:
    """Return free content as XML gives it back: without types, and without one-item lists."""
    if "customContent" in message_of(value):
        message_of(value)["customContent"] = "written"
    for name in ("sourceMessage",):
        message_of(value).get("error", {}).pop(name, None)
    return value


def _uncarriable(value: Any, fault: Fault) -> bool:
    """Return whether the value at the fault's path really has the defect that the fault names."""
    for step in re.findall(r"\.([A-Za-z_]\w*)|\[(\d+)\]", fault.path):
        value = value[step[0]] if step[0] else value[int(step[1])]
    match fault.rule:
        case "xml_text":
            return FORBIDDEN.search(value) is not None
        case "xml_list":
            return isinstance(value, list) and len(value) < 2
        case "xml_int":
            return abs(value) >= 2**31
        case "open":
            return "beside" in fault.path or "customContent" in fault.path
    return ".beside" in fault.path and fault.rule == "type" and not isinstance(value, str)


@pytest.mark.parametrize("path", sorted((OWN / "xml").glob("*.xml")), ids=lambda path: path.stem)
def test_the_xml_test_samples_convert_to_and_from_their_json_counterparts(path: Path) -> None:
    body = path.read_bytes()
    root = etree.QName(etree.fromstring(body)).localname
    if root == "edxlDistribution":
        told: Any = own_message()
        assert orjson.loads(pack().xml.read_message(body).json) == told
        assert canonical(pack().xml.write_message(dumped(told))) == canonical(body)
    else:
        told = {root: own_bodies()[root]}
        assert orjson.loads(pack().xml.read_file(body)[0].json) == told
        assert canonical(pack().xml.write_case(told)) == canonical(body)


def test_each_json_test_sample_has_an_xml_counterpart() -> None:
    assert {path.stem for path in (OWN / "xml").glob("*.xml")} >= {"rc-eda", *own_bodies()} - {
        "customContent"
    }


def test_a_message_with_several_contents_survives_a_round_trip_through_xml() -> None:
    value = own_message()
    value["content"] = [
        value["content"][0],
        *wrapped("technicalNoreq", {"integerField": 3})["content"],
    ]
    body = pack().xml.write_message(dumped(value))
    assert body.count(b"<content ") == 1 and body.count(b"<contentObject ") == 2
    assert through(value) == value


def test_written_xml_has_the_namespaces_and_xlink_attributes_of_the_protocol() -> None:
    root = etree.fromstring(pack().xml.write_message(dumped(own_message())))
    told = {
        etree.QName(e).localname: (etree.QName(e).namespace, dict(e.attrib)) for e in root.iter()
    }
    edxl, link = "urn:oasis:names:tc:emergency:EDXL:DE:2.0", "{http://www.w3.org/1999/xlink}type"
    assert told["edxlDistribution"] == (edxl, {link: "extended"})
    for name in ("descriptor", "content", "contentObject"):
        assert told[name] == (edxl, {link: "resource"})
    assert told["embeddedXMLContent"] == (edxl, {})
    assert told["message"] == told["messageId"] == ("urn:emergency:eda:1.9", {})
    assert told["createCase"] == told["caseId"] == ("urn:emergency:eda:1.9:createCase", {})


@pytest.mark.parametrize(
    ("message", "where", "rule"),
    [
        ({"technicalNoreq": {"arrayField": []}}, ".technicalNoreq.arrayField", "xml_list"),
        ({"technicalNoreq": {}, "beside": "x"}, ".beside", "open"),
        ({"technicalNoreq": {}, "not a name": "x"}, '["not a name"]', "open"),
        ({"customContent": {}}, ".customContent", "open"),
        ({"customContent": {"a": []}}, ".customContent", "open"),
        ({"customContent": {"a": {"b": [["x"]]}}}, ".customContent.a.b[0]", "xml_list"),
    ],
)
def test_a_value_that_xml_cannot_carry_is_refused_with_its_path(
    message: Any, where: str, rule: str
) -> None:
    fault = refusal(envelope_of(message))
    assert (fault.path, fault.rule) == (WAY + where, rule)


def test_the_xml_writer_refuses_an_extra_field_next_to_the_message() -> None:
    value = envelope_of({"technicalNoreq": {}}, beside=1)
    assert refusal(value).path == WAY.removesuffix(".message") + ".beside"


def test_the_xml_writer_refuses_header_fields_on_a_message_type_without_header() -> None:
    value = envelope_of({"technicalNoreq": {}, "messageId": "x"})
    assert refusal(value) == Fault(f"{WAY}.messageId", "open", "", "string")


@pytest.mark.parametrize(
    ("source", "where", "rule"),
    [
        ({"a": ["x", ["y"]]}, ".a[1]", "xml_list"),
        ({"a": {"b": {"not a name": "x"}}}, '.a.b["not a name"]', "xml_name"),
        ({"a": {"b": "\ufffe"}}, ".a.b", "xml_text"),
    ],
)
def test_the_xml_writer_refuses_a_quoted_source_message_that_xml_cannot_express(
    source: Any, where: str, rule: str
) -> None:
    fault = refusal(error_with(source))
    assert (fault.path, fault.rule) == (f"{WAY}.error.sourceMessage{where}", rule)


def test_custom_content_values_become_strings_in_a_round_trip_through_xml() -> None:
    free = {"a": 1, "b": [5e-05, True, None], "c": {"d": ["x"], "e": {}}, "é": "&", "f": []}
    told = {"a": "1", "b": ["0.00005", "true", ""], "c": {"d": "x", "e": ""}, "é": "&"}
    assert message_of(through(envelope_of({"customContent": free}))) == {"customContent": told}
    assert message_of(through(error_with(free)))["error"]["sourceMessage"] == told


def test_the_source_message_of_an_error_report_survives_a_round_trip_through_xml() -> None:
    whole = own_message()
    whole["content"] = [
        {"jsonContent": {"embeddedJsonContent": {"message": {"unknown": "x", "é": ["a", "b"]}}}}
    ]
    value = error_with(whole)
    assert through(value) == value
    assert through(error_with({})) == error_with({})


def test_the_xml_writer_refuses_a_source_message_nested_too_deeply_to_read_back() -> None:
    source: Any = "x"
    for _ in range(190):
        source = {"a": source}
    assert through(error_with(source)) == error_with(source)
    for _ in range(20):
        source = {"a": source}
    assert refusal(error_with(source)).rule == "open"


def test_xml_writer_errors_contain_no_payload_value() -> None:
    value = own_message()
    case_of(value)["freetext"] = ["secret\x00"]
    message_of(value)["messageId"] = "x"
    assert "secret" not in repr(refusal(value))
