"""Tests that the fast envelope parsers agree with the schema, and that scans take linear time."""

from typing import Any

import orjson
import pytest
from hypothesis import given
from hypothesis import strategies as st

from router.core.message.envelope import (
    ValidMessage,
    fast_read,
    is_error_report,
    is_plain,
    plain_read,
    read_json,
    read_xml,
    reference_id,
    scan_kind,
    scan_reference,
    slow_read,
)
from router.names import KIND_OF_DISTRIBUTION, MAX_ID_CHARACTERS, NO_REFERENCE
from tests.support.waiting import no_stall
from tests.unit.router.core.making import NOW, SAMU, SDIS, body, envelope, pack, when
from tests.unit.validators.support import valid

ID = "fr.health.hub.samu050_1"


def read_or_none(raw: bytes) -> tuple[Any, ...] | None:
    found = fast_read(raw)
    return None if found is None else (found[0].distributionID, found[0].recipient, found[1])


# ---- reading -------------------------------------------------------------------------------------


def test_the_envelope_parser_reads_the_fields_and_leaves_the_content_bytes_unchanged() -> None:
    spaced = orjson.dumps(envelope(), option=orjson.OPT_INDENT_2)
    found = fast_read(spaced)
    assert found is not None
    read, expires = found
    assert (read.distributionID, read.senderID, read.recipient) == (ID, SAMU.id, SDIS.id)
    assert (read.distributionKind, read.distributionStatus, expires) == (
        "Report",
        "Actual",
        NOW + 3600,
    )
    assert (
        bytes(read.content) in spaced and orjson.loads(bytes(read.content)) == envelope()["content"]
    )


@pytest.mark.parametrize("kind", sorted(KIND_OF_DISTRIBUTION))
@pytest.mark.parametrize("status", ("Actual", "Exercise"))
def test_the_envelope_parser_accepts_every_message_kind_and_status_that_the_schema_allows(
    kind: str, status: str
) -> None:
    raw = body(distributionKind=kind, distributionStatus=status)
    assert read_or_none(raw) is not None
    assert pack().validate_message(raw).faults == ()


@pytest.mark.parametrize(
    "changes",
    (
        {"distributionKind": "report"},
        {"distributionKind": "Request"},
        {"distributionStatus": "System"},
        {"distributionStatus": ""},
        {"dateTimeSent": "2025-06-15T15:06:40"},
        {"dateTimeSent": "2025-06-15 15:06:40+00:00"},
        {"dateTimeExpires": "2025-06-15T15:06:60+00:00"},
        {"dateTimeExpires": "2025-02-29T15:06:40+00:00"},
        {"dateTimeExpires": ""},
        {"dateTimeExpires": 1750000000},
        {"senderID": 7},
        {"senderID": None},
        {"distributionID": None},
        {"content": None},
        {"descriptor": None},
        {"descriptor": {"language": "fr-FR"}},
        {
            "descriptor": {
                "language": "fr-FR",
                "explicitAddress": {"explicitAddressScheme": "hubex"},
            }
        },
    ),
)
def test_the_fast_envelope_parser_rejects_envelopes_that_the_schema_rejects(
    changes: dict[str, Any],
) -> None:
    raw = body(**changes)
    assert fast_read(raw) is None
    assert pack().validate_message(raw).faults != ()


NO_ENVELOPES = (
    b"",
    b"[]",
    b"null",
    b"{}",
    b"7",
    b'"x"',
    b"{",
    body()[:-1],
    b"\xff\xfe",
    body() + b"x",
)


@pytest.mark.parametrize("raw", (*NO_ENVELOPES, b"\xef\xbb\xbf" + body()))
def test_both_envelope_parsers_return_none_for_a_body_that_is_not_an_envelope(raw: bytes) -> None:
    assert fast_read(raw) is None
    assert slow_read(raw) is None


@pytest.mark.parametrize("levels", (900, 5_000, 60_000))
@pytest.mark.parametrize("opening, closing", ((b"[", b"]"), (b'{"a":', b"}")))
def test_a_deeply_nested_body_is_invalid_and_does_not_crash_the_envelope_parsers(
    levels: int, opening: bytes, closing: bytes
) -> None:
    nested = opening * levels + b"1" + closing * levels
    for raw in (body(content=None)[:-1] + b',"content":' + nested + b"}", nested):
        fast_read(raw)
        slow_read(raw)
        reference_id(raw)
        assert pack().validate_message(raw).faults != ()


@given(
    st.binary(max_size=300)
    | st.recursive(st.text(), lambda inner: st.lists(inner)).map(orjson.dumps)
)
def test_random_bytes_do_not_crash_the_envelope_parsers(raw: bytes) -> None:
    assert fast_read(raw) is None
    assert slow_read(raw) is None
    assert reference_id(raw) == NO_REFERENCE or b"distributionID" in raw


def accepted_fast(raw: bytes) -> bool:
    found = fast_read(raw)
    return found is not None and not pack().validate_content(found[0].content).faults


@given(st.data())
def test_the_envelope_parsers_agree_with_the_schema_on_randomly_corrupted_messages(
    data: st.DataObject,
) -> None:
    spoilt = bytearray(body())
    for _ in range(data.draw(st.integers(1, 3))):
        spoilt[data.draw(st.integers(0, len(spoilt) - 1))] = data.draw(st.integers(0, 255))
    raw = bytes(spoilt)
    if pack().validate_message(raw).faults:
        assert not accepted_fast(raw)
    else:
        assert accepted_fast(raw) or slow_read(raw) is not None


@given(st.data())
def test_the_envelope_parsing_shortcut_gives_the_same_result_as_the_full_parse(
    data: st.DataObject,
) -> None:
    """With valid content, both parsers must agree however the envelope's fields are altered."""
    pieces = [
        b'"%s":%s' % (name.encode(), orjson.dumps(value)) for name, value in envelope().items()
    ]
    others = (
        *pieces,
        b'"content":[]',
        rb'"\u0063ontent":[]',
        b'"senderID":"content"',
        b'"senderID": "x"',
        b'"x":[]',
    )
    for _ in range(data.draw(st.integers(0, 3))):
        at = data.draw(st.integers(0, len(pieces)))
        pieces[at : at + data.draw(st.integers(0, 1))] = [data.draw(st.sampled_from(others))]
    raw = b"{" + b",".join(pieces) + b"}"
    plain, whole = plain_read(raw), fast_read(raw)
    if plain is None or pack().validate_content(plain[0].content).faults:
        return
    assert plain == whole and is_plain(raw, whole[0].content)


def test_a_message_in_xml_gives_its_parsed_form_only_once() -> None:
    reading = read_xml(pack().xml.write_message(body()), pack())
    assert isinstance(reading, ValidMessage)
    assert reading.take_parsed() == orjson.loads(reading.text)
    assert reading.take_parsed() is None


def test_a_typical_message_takes_the_envelope_parsing_shortcut() -> None:
    found = plain_read(body())
    assert found is not None and found == fast_read(body())


def test_the_slow_envelope_parser_accepts_an_unknown_status_but_not_an_unknown_kind() -> None:
    assert slow_read(body(distributionStatus="Test")) is not None
    assert slow_read(body(distributionKind="Dispatch")) is None


def test_the_slow_and_fast_envelope_parsers_give_the_same_result() -> None:
    for changes in ({}, {"distributionKind": "Ack"}, {"dateTimeExpires": "2025-06-15t16:06:40z"}):
        fast, slow = fast_read(body(**changes)), slow_read(body(**changes))
        assert fast is not None and slow is not None
        assert slow[1] == fast[1] == NOW + 3600
        assert (
            slow[0].distributionID == fast[0].distributionID
            and slow[0].recipient == fast[0].recipient
        )
        assert valid(slow[0].content) == valid(fast[0].content)


# ---- the reference id ----------------------------------------------------------------------------


@pytest.mark.parametrize(
    "raw, found",
    (
        (body(), ID),
        (body(content=None), ID),
        (b'{"distributionID":"x"}', "x"),
        (b'{"content":[{"distributionID":"inner"}],"distributionID":"outer"}', "outer"),
        (b'{"distributionID" \n:\t"x", truncated', "x"),
        (body()[:90], ID),
        (b"\xff\xfe" + body(), ID),
        (b"[" + body() + b"]", ID),
        ('{"distributionID":"né_1"'.encode(), "né_1"),
        (b'{"distributionID":"n\xe9_1"', "n\ufffd_1"),
        (b"<distributionID>x_1</distributionID>", "x_1"),
        (b"<ns2:distributionID>\n  x_1  \r\n</ns2:distributionID>", "x_1"),
        (b"<distributionID>a b</distributionID>", "a b"),
        (b"<distributionID>  a b \n </distributionID>", "a b"),
        (b"<distributionID>open <distributionID>closed</distributionID>", "closed"),
        (b'<distributionID>open "distributionID":"x_1"', "x_1"),
        (b'<?xml version="1.0"?><edxl:distributionID>x_1</', "x_1"),
        (b'{"distributionID":""', NO_REFERENCE),
        (b'{"distributionID":7}', NO_REFERENCE),
        (b'{"distributionID":null,"x":{"distributionID":"inner"}}', "inner"),
        (b'{"distributionIDs":"x"', NO_REFERENCE),
        (b'{"distributionID":"open', NO_REFERENCE),
        (b'{"distributionID":"a\\"b"', NO_REFERENCE),
        (b"<distributionID>   </distributionID>", NO_REFERENCE),
        (b"<distributionID>x_1", NO_REFERENCE),
        (b"<distributionID><b>x</b></distributionID>", NO_REFERENCE),
        (b"", NO_REFERENCE),
        (b"null", NO_REFERENCE),
        (b"[]", NO_REFERENCE),
    ),
)
def test_the_message_id_is_read_from_the_envelope_or_else_found_by_scanning_the_bytes(
    raw: bytes, found: str
) -> None:
    assert reference_id(raw) == found


def test_an_overlong_message_id_is_truncated_in_json_xml_and_broken_bodies() -> None:
    long = "x" * 1000
    for raw in (
        orjson.dumps({"distributionID": long}),
        orjson.dumps({"distributionID": long})[:-1],
        f"<distributionID>{long}</distributionID>".encode(),
        orjson.dumps({"distributionID": "é" * 400}),
    ):
        assert len(reference_id(raw)) == MAX_ID_CHARACTERS


@given(
    st.text(
        st.characters(min_codepoint=32, exclude_characters='"\\<', exclude_categories=("Cs",)),
        min_size=1,
    )
)
def test_the_message_id_is_found_in_a_truncated_body(identifier: str) -> None:
    found = scan_reference(f'{{"distributionID": "{identifier}", '.encode())
    assert found == identifier[:MAX_ID_CHARACTERS] or len(identifier.encode()) > 1024


MIB = 1024 * 1024
HOSTILE = {
    "blanks behind a tag": b"<distributionID>" + b" " * MIB,
    "newlines behind a tag": b"<distributionID>" + b"\n" * MIB,
    "blanks behind an id": b"<distributionID>x" + b" " * MIB,
    "an id and blanks in turn": b"<distributionID>" + b"x " * (MIB // 2),
    "tags on end": b"<distributionID>" * (MIB // 16),
    "prefixes on end": b"<a:" * (MIB // 3),
    "one long prefix": b"<" + b"a" * MIB,
    "prefix signs": b"<a" * (MIB // 2),
    "names on end": b'"distributionID"' * (MIB // 16),
    "a name and blanks": b'"distributionID"' + b" " * MIB,
    "a colon and blanks": b'"distributionID":' + b" " * MIB,
    "open texts on end": b'"distributionID":"' * (MIB // 18),
    "an endless text": b'"distributionID":"' + b"x" * MIB,
    "one id and blanks in lines": b"<distributionID>x" + b" \n" * (MIB // 2),
    "ids and blanks on end": (b"<distributionID>x" + b" " * 1100) * (MIB // 1117),
    "open long texts on end": (b'"distributionID":"' + b"x" * 1100) * (MIB // 1118),
    "long ids on end": (b"<distributionID>" + b"x" * 1024 + b" ") * (MIB // 1041),
    "quotes": b'"' * MIB,
    "depth": b"[" * MIB,
}


@pytest.mark.parametrize("name", HOSTILE)
def test_scanning_hostile_bytes_for_the_message_id_does_not_stall(name: str) -> None:
    """The scan runs on every poison or unreadable body, so quadratic time would stall a worker."""
    with no_stall():
        assert scan_reference(HOSTILE[name]) == NO_REFERENCE
        assert reference_id(HOSTILE[name]) == NO_REFERENCE


REPORTS = {
    "JSON": (b'{"distributionKind":"Error","content":[{"error":{}}]}', True),
    "JSON with blanks": (b'{"distributionKind" :\n "Error", "error" : null', True),
    "XML": (b"<distributionKind>Error</distributionKind><error>", True),
    "XML with prefixes": (
        b"<edxl-de:distributionKind> Error </edxl-de:distributionKind><ns0:error a='b'>",
        True,
    ),
    "XML with attributes": (b"<distributionKind xmlns='x'>Error</distributionKind><error/>", True),
    "of another kind": (b'{"distributionKind":"Report","error":{}}', False),
    "a case sent as an error": (b'{"distributionKind":"Error","createCase":{}}', False),
    "a case sent as an error, in XML": (
        b"<distributionKind>Error</distributionKind><errors>",
        False,
    ),
    "a quoted one": (
        b'{"distributionKind":"Report","x":{"distributionKind":"Error","error":{}}}',
        False,
    ),
    "a quoted one, in XML": (
        b"<distributionKind>Ack</distributionKind><distributionKind>"
        b"Error</distributionKind><error>",
        False,
    ),
    "no message": (b"error", False),
    "nothing": (b"", False),
}


@pytest.mark.parametrize("name", REPORTS)
def test_an_error_report_is_recognised_without_parsing_its_body(name: str) -> None:
    raw, is_one = REPORTS[name]
    assert is_error_report(raw) is is_one


HOSTILE_KINDS = {
    "tags": b"<" * MIB,
    "prefixes": (b"<" + b"a" * 98) * (MIB // 99),
    "names": b"<distributionKind" * (MIB // 17),
    "long attributes": (b"<distributionKind" + b"x" * 998) * (MIB // 1015),
    "blanks": (b"<distributionKind>" + b" " * 98) * (MIB // 116),
    "quoted names and blanks": (b'"distributionKind"' + b" " * 98) * (MIB // 116),
    "errors and blanks": b'"distributionKind":"Error"' + (b'"error"' + b" " * 98) * (MIB // 105),
}


@pytest.mark.parametrize("name", [*HOSTILE, *HOSTILE_KINDS])
def test_scanning_hostile_bytes_for_an_error_report_does_not_stall(name: str) -> None:
    raw = {**HOSTILE, **HOSTILE_KINDS}[name]
    with no_stall():
        assert not is_error_report(raw) and not is_error_report(b'"distributionKind":"Error"' + raw)


def test_the_date_helper_of_the_tests_writes_iso_8601_with_an_offset() -> None:
    assert when(0) == "2025-06-15T15:06:40+00:00"


def test_a_duplicate_sender_id_key_in_the_envelope_is_detected_even_after_the_content() -> None:
    twice = body()[:-1] + b',"senderID":"fr.health.other"}'
    for raw in (body(), twice):
        assert is_plain(raw, fast_read(raw)[0].content) is (raw is not twice)


def test_a_refusal_quotes_the_id_of_the_envelope_and_not_one_in_the_content() -> None:
    content_first = {"content": [{"distributionID": "another"}]}
    assert (
        read_json(orjson.dumps(content_first | envelope() | content_first), pack()).reference == ID
    )
    assert reference_id(b'{"distributionID":""}') == NO_REFERENCE


def test_a_kind_that_the_protocol_does_not_define_is_not_taken_from_the_raw_bytes() -> None:
    """The kind is logged, and any other word could be a patient's name."""
    assert [scan_kind(body(distributionKind=each)) for each in ("Ack", "Dupont")] == ["Ack", ""]


def test_the_envelope_parsing_shortcut_declines_a_duplicate_sender_key_or_wrong_last_byte() -> None:
    assert plain_read(b'{"senderID":"fr.health.other",' + body()[1:]) is None
    assert plain_read(body()[:-1] + b"]") is None


@pytest.mark.parametrize("character", ["é".encode("cp1252"), rb"\ud83d"], ids=["cp1252", "half"])
def test_a_wrong_character_in_the_content_is_placed_by_the_lines_of_the_whole_body(
    character: bytes,
) -> None:
    spaced = orjson.dumps(envelope(), option=orjson.OPT_INDENT_2)
    before, _, after = spaced.partition(b'"caseId": "')
    refused = read_json(before + b'"caseId": "' + character + after, pack())
    assert not isinstance(refused, ValidMessage)
    assert f"line {len(before.splitlines())}," in refused.cause
