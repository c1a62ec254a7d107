"""Tests each XML entry of docs/reference/validation.md, and the XML that must be refused."""

import re
import time
import timeit
from collections.abc import Callable
from functools import partial
from typing import Any

import orjson
import pytest
from hypothesis import given
from hypothesis import strategies as st

from tests.support.xsd import is_valid
from tests.unit.validators import forms
from tests.unit.validators.forms import ALIAS, NOREQ, PARTS, bare, in_message, own
from tests.unit.validators.support import case_of, dumped, own_bodies, pack, wrapped
from tests.unit.validators.xml.support import all_faults, xml_faults
from validators import ContentFaults, Fault
from validators.documents import judge

MESSAGE = "$.content[0].jsonContent.embeddedJsonContent.message"


def read(body: bytes) -> Any:
    return orjson.loads(pack().xml.read_file(body)[0].json)["technicalNoreq"]


def rules(body: bytes) -> list[tuple[str, str]]:
    return [(fault.path.removeprefix(MESSAGE), fault.rule) for fault in xml_faults(body)]


def refused_at_once(body: bytes) -> str:
    with pytest.raises(ContentFaults) as refused:
        pack().xml.read_message(body)
    (fault,) = refused.value.faults
    return fault.rule


# 15
@pytest.mark.parametrize(
    "text", ["1.0", "1e2", "INF", "", "1_0", "\u0661", "\u00a01", "0x1", str(2**31), "9" * 30]
)
def test_integers_invalid_in_xml_schema_are_rejected(text: str) -> None:
    body = bare(f"<integerField>{text}</integerField>")
    assert rules(body) == [("$.technicalNoreq.integerField", "type")]
    assert not is_valid(pack(), body)


@pytest.mark.parametrize(("text", "value"), forms.INTEGERS)
def test_integers_valid_in_xml_schema_are_parsed(text: str, value: float) -> None:
    body = bare(f"<integerField>{text}</integerField>")
    assert rules(body) == [] and is_valid(pack(), body)
    assert read(body) == {"integerField": value}


@pytest.mark.parametrize(("text", "value"), forms.NUMBERS)
def test_decimals_valid_in_xml_schema_are_parsed(text: str, value: float) -> None:
    body = bare(f"<numberField>{text}</numberField>")
    assert rules(body) == [] and is_valid(pack(), body)
    assert read(body) == {"numberField": value}


@pytest.mark.parametrize("text", ["4.9E1", "5e-05", "INF", "NaN", "", "1,5"])
def test_decimals_invalid_in_xml_schema_are_rejected(text: str) -> None:
    body = bare(f"<numberField>{text}</numberField>")
    assert rules(body) == [("$.technicalNoreq.numberField", "type")]
    assert not is_valid(pack(), body)


# 16
@pytest.mark.parametrize("text", ["9" * 310, "-" + "9" * 310, "9" * 310 + ".5"])
def test_an_xml_number_beyond_the_range_of_a_double_is_rejected(text: str) -> None:
    body = bare(f"<numberField>{text}</numberField>")
    assert rules(body) == [("$.technicalNoreq.numberField", "type")]
    assert is_valid(pack(), body)


@pytest.mark.parametrize(("text", "value"), forms.BOOLEANS)
def test_all_xml_schema_boolean_spellings_are_parsed(text: str, value: bool) -> None:
    body = bare(f"<booleanField>{text}</booleanField>")
    assert read(body) == {"booleanField": value} and is_valid(pack(), body)


# 17
def test_an_impossible_date_in_xml_is_rejected() -> None:
    body = own().replace(b"2024-03-12T08:11:02+01:00", b"2024-02-30T08:11:02+01:00")
    assert rules(body) == [(".createCase.creation", "format")]
    assert not is_valid(pack(), body)


def test_an_xml_date_time_without_an_offset_is_rejected() -> None:
    body = own().replace(b"2024-03-12T08:11:02+01:00", b"2024-03-12T08:11:02")
    assert {path for path, _ in rules(body)} == {".createCase.creation"}


# 28
@pytest.mark.parametrize(("text", "told"), forms.DATE_TIMES)
def test_an_xml_date_time_is_normalised_to_the_format_of_the_json_schema(
    text: str, told: str
) -> None:
    body = own().replace(b"2024-03-12T08:11:02+01:00", text.encode())
    assert rules(body) == [] and is_valid(pack(), body)
    assert case_of(orjson.loads(pack().xml.read_message(body).json))["creation"] == told


# 18
@pytest.mark.parametrize("case", [ALIAS, b"urn:emergency:eda:1.9:createCase"])
def test_an_older_xml_namespace_is_read_with_a_warning_and_never_written(case: bytes) -> None:
    body = own().replace(b'"urn:emergency:eda:1.9:createCase"', b'"%s"' % case)
    body = body.replace(b'"urn:emergency:eda:1.9"', b'"%s"' % ALIAS)
    reading = pack().xml.read_message(body)
    assert all_faults(reading) == () and not is_valid(pack(), body)
    assert reading.json == pack().xml.read_message(own()).json
    warned = [Fault(MESSAGE, "namespace_alias", "urn:emergency:eda:1.9", "alias")]
    if case == ALIAS:
        warned.append(
            Fault(
                f"{MESSAGE}.createCase",
                "namespace_alias",
                "urn:emergency:eda:1.9:createCase",
                "alias",
            )
        )
    assert list(reading.warnings) == warned
    assert ALIAS not in pack().xml.write_message(reading.json)


# 19
@pytest.mark.parametrize(
    "inside",
    [
        '<technicalNoreq xmlns="urn:emergency:eda:1.9:technicalNoreq"/><beside/>',
        '<beside/><technicalNoreq xmlns="urn:emergency:eda:1.9:technicalNoreq"/>',
        '<messageId>x</messageId><technicalNoreq xmlns="urn:emergency:eda:1.9:technicalNoreq"/>',
    ],
)
def test_unknown_xml_elements_inside_the_message_element_are_rejected(inside: str) -> None:
    body = in_message(inside)
    assert [rule for _, rule in rules(body)] == ["unknown"]
    assert not is_valid(pack(), body)


# 20
def test_xml_custom_content_accepts_arbitrary_elements_and_text() -> None:
    body = in_message("<customContent><a>x</a><b><c/></b><a>1</a></customContent>")
    assert rules(body) == [] and is_valid(pack(), body)
    message = orjson.loads(pack().xml.read_message(body).json)["content"][0]["jsonContent"][
        "embeddedJsonContent"
    ]["message"]
    assert message == {"customContent": {"a": ["x", "1"], "b": {"c": ""}}}


# 21
@pytest.mark.parametrize("inside", forms.FREE_CONTENTS)
def test_xml_custom_content_without_a_json_equivalent_is_dropped_with_a_warning(
    inside: str,
) -> None:
    body = in_message(f"<customContent>{inside}</customContent>")
    assert rules(body) == []
    assert [warning.rule for warning in pack().xml.read_message(body).warnings] == ["left_out"]


# 29
@pytest.mark.parametrize(("place", "side", "part"), PARTS, ids=[part[:20] for _, _, part in PARTS])
def test_xml_envelope_elements_without_a_json_equivalent_are_dropped_with_a_warning(
    place: str, side: str, part: str
) -> None:
    text = own().decode()
    assert text.count(place) == 1
    body = forms.with_part(place, side, part)
    reading = pack().xml.read_message(body)
    assert all_faults(reading) == () and {warning.rule for warning in reading.warnings} == {
        "left_out"
    }
    assert reading.json == pack().xml.read_message(own()).json
    misplaced = text.replace("<distributionID>", part + "<distributionID>").encode()
    assert {rule for _, rule in rules(misplaced)} <= {"unknown", "order"}
    assert all_faults(pack().xml.read_message(misplaced)) != ()


@pytest.mark.parametrize("name", forms.LINK_TEXTS)
def test_descriptive_xlink_attributes_are_dropped_with_a_warning(name: str) -> None:
    body = own().replace(b"<descriptor ", b'<descriptor xlink:%s="x" ' % name.encode())
    reading = pack().xml.read_message(body)
    assert all_faults(reading) == () and [warning.rule for warning in reading.warnings] == [
        "left_out"
    ]


# 30
def test_whitespace_around_xml_envelope_values_is_ignored() -> None:
    body = forms.indented(own().decode()).encode()
    reading = pack().xml.read_message(body)
    assert body.count(b"\t</") == 9 and all_faults(reading) == ()
    assert reading.json == pack().xml.read_message(own()).json


# 31
def error_report(pack_name: str = "v3") -> bytes:
    return pack(pack_name).xml.write_message(dumped(wrapped("error", own_bodies()["error"])))


@pytest.mark.parametrize("name", ["v1", "v2", "v3"])
@pytest.mark.parametrize("elements", [[b"message"], [b"error"], [b"message", b"error"]], ids=str)
def test_an_xml_error_report_with_the_short_namespace_of_the_national_libraries_is_accepted(
    name: str, elements: list[bytes]
) -> None:
    body = error_report(name)
    for element in elements:
        body = forms.with_short_namespace(body, element)
    reading = pack(name).xml.read_message(body)
    assert all_faults(reading, pack(name)) == ()
    assert [warning.rule for warning in reading.warnings] == ["namespace_alias"] * len(elements)
    assert reading.json == pack(name).xml.read_message(error_report(name)).json


@pytest.mark.parametrize(
    "children",
    [
        b"",
        b"<customContent/>",
        b"REPORT<customContent/>",
        b"<messageId>1</messageId>REPORT",
        b"REPORT REPORT",
    ],
)
def test_the_short_xml_namespace_is_rejected_on_a_message_that_is_not_just_an_error_report(
    children: bytes,
) -> None:
    body = re.sub(
        rb"(?s)<error .*</error>",
        lambda report: children.replace(b"REPORT", report[0]),
        forms.with_short_namespace(error_report()),
    )
    assert ("", "namespace") in rules(body)


def test_the_short_xml_namespace_of_error_reports_is_rejected_for_other_message_types() -> None:
    other = own().replace(b"urn:emergency:eda:1.9:createCase", b"urn:emergency:")
    assert rules(other) == [(".createCase", "namespace")]
    assert rules(forms.with_short_namespace(own())) == [("", "namespace")]


# 22
@pytest.mark.parametrize("name", ["type", "nil"])
def test_xsi_type_and_nil_are_rejected_but_a_schema_location_is_accepted(name: str) -> None:
    xsi = 'xmlns:xsi="http://www.w3.org/2001/XMLSchema-instance"'
    value = "technicalNoreq" if name == "type" else "false"
    body = bare("").replace(b" xmlns", f' {xsi} xsi:{name}="{value}" xmlns'.encode())
    assert [rule for _, rule in rules(body)] == ["attribute"]
    hint = bare("").replace(b" xmlns", f' {xsi} xsi:schemaLocation="urn:x x.xsd" xmlns'.encode())
    assert rules(hint) == [] and is_valid(pack(), hint)


# 23
def test_xml_comments_and_processing_instructions_are_ignored() -> None:
    body = b"<!-- a --><?b?>" + bare(
        "<!-- c --><optionalStringField> d <!-- e --><?f?></optionalStringField><?g?>"
    )
    assert rules(body) == [] and is_valid(pack(), body)
    assert read(body) == {"optionalStringField": " d "}
    inside = "\n<!-- a --> <customContent>\n<!-- nothing yet --> </customContent><?b?> \n"
    assert rules(in_message(inside)) == []


# 27
@pytest.mark.parametrize(
    "text", ["a<!-- b -->c", "<!-- b -->c", "a<?b?>c", "<?b?> c", "a<![CDATA[b]]><!---->c"]
)
def test_xml_text_split_by_a_comment_is_rejected(text: str) -> None:
    body = bare(f"<arrayField>x</arrayField><arrayField>{text}</arrayField>")
    assert rules(body) == [("$.technicalNoreq.arrayField[1]", "torn")] and is_valid(pack(), body)
    body = in_message(f"<customContent><a><b>{text}</b></a></customContent>")
    assert rules(body) == [(".customContent.a.b", "torn")]


@pytest.mark.parametrize(("text", "told"), forms.SECTIONS)
def test_cdata_sections_are_accepted_in_the_text_of_a_message_type(text: str, told: str) -> None:
    assert read(bare(f"<optionalStringField>{text}</optionalStringField>")) == {
        "optionalStringField": told
    }


@pytest.mark.parametrize(("sender", "found"), forms.SENDERS)
def test_an_xml_sender_id_that_parsers_could_read_differently_is_rejected(
    sender: str, found: list[str]
) -> None:
    body = own().replace(b"<senderID>fr.fire.nexsis.sdis-24<", f"<senderID>{sender}<".encode())
    assert rules(body) == [("$.senderID", rule) for rule in found]
    assert orjson.loads(pack().xml.read_message(body).json)["senderID"] == "fr.fire.nexsis.sdis-24"


def test_whitespace_only_xml_text_is_preserved() -> None:
    assert read(bare("<optionalStringField> \n\t</optionalStringField>")) == {
        "optionalStringField": " \n\t"
    }
    assert read(bare("<optionalStringField/>")) == {"optionalStringField": ""}


# 24
@pytest.mark.parametrize("encoding", forms.ENCODINGS)
def test_utf8_xml_is_accepted_with_or_without_a_byte_order_mark(encoding: str) -> None:
    declared = f'<?xml version="1.0" encoding="{encoding}"?>'.encode()
    assert rules(declared + bare("")) == []
    assert (
        rules(b"\xef\xbb\xbf" + declared + bare("<optionalStringField>é</optionalStringField>"))
        == []
    )


def test_xml_in_an_encoding_other_than_utf8_is_rejected() -> None:
    assert (
        refused_at_once(b'<?xml version="1.0" encoding="ISO-8859-1"?>' + own().partition(b"?>")[2])
        == "utf8"
    )
    assert refused_at_once(own().decode().encode("utf-16")) == "utf8"
    assert refused_at_once(own().decode().encode("latin-1")) == "utf8"


# 25
BOMB = b'<!DOCTYPE x [<!ENTITY a "aaaaaaaaaa">' + b"".join(
    b'<!ENTITY a%d "%s">' % (i, b"&a%d;" % (i - 1) * 10 if i else b"&a;" * 10) for i in range(9)
)


@pytest.mark.parametrize(
    "prolog",
    [
        b"<!DOCTYPE edxlDistribution>",
        b'<?xml version="1.0"?>\n<!-- a --><?b?><!DOCTYPE edxlDistribution SYSTEM '
        b'"file:///etc/passwd">',
        b'<!DOCTYPE x [<!ENTITY a SYSTEM "file:///etc/passwd">]>',
        b"\xef\xbb\xbf" + BOMB + b"]>",
        BOMB,
    ],
)
def test_xml_with_a_doctype_is_rejected(prolog: bytes) -> None:
    assert refused_at_once(prolog + b"<edxlDistribution>&a8;</edxlDistribution>") == "doctype"


def test_the_word_doctype_inside_cdata_is_accepted_as_text() -> None:
    body = bare("<optionalStringField><![CDATA[<!DOCTYPE x>]]></optionalStringField>")
    assert read(body) == {"optionalStringField": "<!DOCTYPE x>"}


@pytest.mark.parametrize(
    ("body", "rule"),
    [
        (b"", "xml"),
        (b"{}", "xml"),
        (b"<a>", "xml"),
        (b"<edxlDistribution>&unknown;</edxlDistribution>", "xml"),
        (b"<edxlDistribution>\x01</edxlDistribution>", "xml"),
        (b"<a>" * 300 + b"</a>" * 300, "xml"),
        (b"<a/>", "root"),
        (b'<createCase xmlns="urn:emergency:eda:1.9:createCase"/>', "root"),
    ],
)
def test_malformed_xml_or_an_unknown_root_element_is_rejected(body: bytes, rule: str) -> None:
    assert refused_at_once(body) == rule


@pytest.mark.parametrize(
    ("before", "after", "found"),
    [
        (b"<caseId>", b'<caseId id="1">', [('.createCase.caseId["@id"]', "attribute")]),
        (b"<caseId>", b"between<caseId>", [(".createCase", "text")]),
        (b'xmlns="urn:emergency:eda:1.9:createCase"', b"", [(".createCase", "namespace")]),
        (b"<createCase", b"<extra><deeper/></extra><createCase", [(".extra", "unknown")]),
        (b"<senderID>fr.fire.nexsis.sdis-24</senderID>", b"", [("$.senderID", "required")]),
        (
            b"<language>fr-FR</language>",
            b"<language>a<b/></language>",
            [("$.descriptor.language", "type")],
        ),
        (b'descriptor xlink:type="resource"', b"descriptor", []),
        (b'<content xlink:type="resource"', b"<content", []),
    ],
)
def test_each_xml_error_is_reported_once_and_a_missing_xlink_type_is_no_error(
    before: bytes, after: bytes, found: list[tuple[str, str]]
) -> None:
    assert before in own()
    assert rules(own().replace(before, after, 1)) == found


def test_xml_elements_out_of_schema_order_are_rejected() -> None:
    body = bare("<numberField>1</numberField><integerField>1</integerField>")
    (fault,) = xml_faults(body)
    assert fault == Fault("$.technicalNoreq.integerField", "order", "numberField", "element")


def test_xml_list_items_separated_by_another_element_are_rejected() -> None:
    first, other = "<arrayField>a</arrayField>", "<enumArrayField>ENUM_VALUE_10</enumArrayField>"
    assert rules(bare(first + other + first))[0] == ("$.technicalNoreq.arrayField[1]", "order")


def test_an_xml_message_with_two_message_types_is_rejected() -> None:
    case = f'<technicalNoreq xmlns="{NOREQ}"/>'
    body = in_message(case + '<customContent xmlns="urn:emergency:eda:1.9"/>')
    assert "use_case" in [rule for _, rule in rules(body)]


def test_xml_validation_errors_contain_no_payload_value() -> None:
    body = bare('<integerField a="secret">secret</integerField>secret')
    faults = xml_faults(body)
    assert len(faults) == 3 and "secret" not in repr(faults)


def test_xml_errors_beyond_the_limit_are_counted_and_not_listed() -> None:
    faults = xml_faults(bare("<x/>" * 20_000))
    assert len(faults) < 600 and faults[-1].rule == "more"


@given(
    st.lists(
        st.sampled_from([" ", "\r\n", "\r", "\n", "\t", "x", "&#13;", "&#32;", "&lt;", " " * 300]),
        max_size=8,
    )
)
def test_the_xml_reader_preserves_all_whitespace_inside_text(parts: list[str]) -> None:
    text = "".join(parts)
    told = text.replace("\r\n", "\n").replace("\r", "\n")
    for reference, character in (("&#13;", "\r"), ("&#32;", " "), ("&lt;", "<")):
        told = told.replace(reference, character)
    body = bare(f"\r\n  <optionalStringField>{text}</optionalStringField>\r\n\t")
    assert read(body) == {"optionalStringField": told}


def test_xml_validation_time_is_linear_in_the_number_of_attributes() -> None:
    attributes = " ".join(f'a{i}="1"' for i in range(30_000))
    body = bare("").replace(b" xmlns", f" {attributes} xmlns".encode())
    few = bare("").replace(
        b" xmlns", f" {attributes[: attributes.index(' a1000=')]} xmlns".encode()
    )
    many_seconds, few_seconds = (
        timeit.timeit(partial(xml_faults, each), timer=time.process_time, number=5)
        for each in (body, few)
    )
    assert many_seconds < 300 * few_seconds, (
        "30 times as many: 30 times the cost if linear, 900 times if quadratic"
    )
    assert xml_faults(body)[-1].rule == "more"


@pytest.mark.parametrize("spell", forms.XML_SPELLINGS.values(), ids=forms.XML_SPELLINGS)
def test_equivalent_xml_spellings_are_read_as_the_same_message(spell: Callable[[str], str]) -> None:
    body = spell(own().decode()).encode()
    assert body != own() and rules(body) == []
    assert pack().xml.read_message(body).json == pack().xml.read_message(own()).json


@pytest.mark.parametrize("wrong", ["<unbound:a/>", "<a:b:c/><!-- a -->"])
def test_an_xml_namespace_prefix_error_is_rejected_even_if_a_parser_warning_follows(
    wrong: str,
) -> None:
    body = in_message(f'<customContent>{wrong}<a xmlns="relative"/></customContent>')
    assert [fault.rule for fault in judge(pack(), body).faults] == ["xml"]
    assert not judge(pack(), body.replace(wrong.encode(), b"")).faults
