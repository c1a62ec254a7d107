"""Tests that each recipient gets its own format, JSON or XML, and what conversion loses."""

from pathlib import Path

import orjson
import pytest

import schemas
from router import names
from router.core.directory.clients import Client, Format
from router.core.message.formats import normalize_xml_prolog
from router.core.message.report import Report, report, report_id
from router.core.protocol.error_codes import Code, cause, conversion_code
from router.core.publishing import outputs
from router.core.routing.decide import decide
from router.core.routing.decisions import Discard, Forward, Refuse
from router.core.routing.delivery import Role
from router.core.routing.parking import park
from tests.unit.router.core.making import (
    MAX_MESSAGE_BYTES,
    NOW,
    SAMU,
    SAMU2,
    SDIS,
    XML,
    body,
    decoded,
    delivery,
    envelope,
    pack,
    published_by,
    reference,
    report_for,
    rules,
    when,
)
from tests.unit.validators.support import case_of, own_message
from validators import load_pack

RULES = rules()
SCHEMAS = Path(next(iter(schemas.__path__)))
ID = f"{XML.id}_1"


def xml(text: bytes) -> bytes:
    return pack().xml.write_message(text)


def decided(payload: bytes, sender: Client, content_type: str | None) -> Forward | Refuse:
    found = decide(delivery(payload, sender.publish_keys[0], content_type=content_type), RULES, NOW)
    assert isinstance(found, Forward | Refuse)
    return found


@pytest.mark.parametrize("sender", (SAMU, XML), ids=("json", "xml"))
@pytest.mark.parametrize("recipient", (SAMU2, XML), ids=("json", "xml"))
@pytest.mark.parametrize("written_in", Format)
def test_a_recipient_gets_its_configured_format_whether_the_sender_wrote_json_or_xml(
    sender: Client, recipient: Client, written_in: Format
) -> None:
    text = body(sender, recipient)
    payload = text if written_in is Format.JSON else xml(text)
    given = delivery(
        payload,
        sender.publish_keys[0],
        content_type=f"application/{written_in}",
        content_encoding="utf-8",
    )
    decision = decide(given, RULES, NOW)
    assert isinstance(decision, Forward)
    wanted = recipient.wire_format
    assert decision.converted_to is (None if wanted is written_in else wanted)
    assert decision.body == (text if wanted is Format.JSON else xml(text))
    output = outputs.forward(given, decision, RULES, NOW)
    read = decoded(output.first, output.last)
    assert (output.body, read.content_type, read.content_encoding) == (
        decision.body,
        f"application/{wanted}",
        None,
    )
    assert read.headers.get(names.HEADER_CONVERSION) == (
        None if wanted is written_in else wanted.value
    )
    if wanted is written_in:
        assert decision.body is payload


def test_a_message_without_a_content_type_gets_one_when_converted_to_json() -> None:
    given = delivery(xml(body(SDIS, SAMU)), SDIS.publish_keys[0], content_type=None)
    decision = decide(given, RULES, NOW)
    assert isinstance(decision, Forward)
    output = outputs.forward(given, decision, RULES, NOW)
    assert decoded(output.first, output.last).content_type == "application/json"


def test_an_xml_sender_id_split_into_two_text_nodes_is_refused() -> None:
    given = xml(body(XML, XML))
    assert isinstance(decided(given, XML, "application/xml"), Forward)
    written = f"<senderID>{XML.id}<".encode()
    assert written in given
    decision = decided(
        given.replace(written, written[:-2] + b"<!-- -->" + written[-2:]), XML, "application/xml"
    )
    assert isinstance(decision, Refuse) and decision.code is Code.INVALID_MESSAGE
    french, english = decision.cause.split(" / ")
    assert french.startswith("/edxlDistribution/senderID : texte coupé")
    assert english.startswith("/edxlDistribution/senderID: text cut in two")


@pytest.mark.parametrize("declared", ("utf-16", "UTF-16", "utf8", "US-ASCII", "UTF-8"))
@pytest.mark.parametrize("mark", (b"", b"\xef\xbb\xbf"))
def test_the_byte_order_mark_and_encoding_declaration_of_xml_are_normalised(
    declared: str, mark: bytes
) -> None:
    plain = xml(body(XML, XML))
    given = mark + plain.replace(b"UTF-8", declared.encode())
    decision = decided(given, XML, "application/xml")
    assert isinstance(decision, Forward) and (decision.body, decision.converted_to) == (plain, None)
    assert decision.body is given or given != plain


@pytest.mark.parametrize(
    "content_type", ("text/xml", "text/xml; charset=utf-8", "Text/XML", None, "")
)
def test_alternative_xml_content_types_are_accepted_only_from_clients_of_another_force(
    content_type: str | None,
) -> None:
    """The recipient gets `application/xml`, the only XML type that the national libraries know."""
    for recipient in (XML, SAMU):
        given = delivery(
            xml(body(SDIS, recipient)), SDIS.publish_keys[0], content_type=content_type
        )
        decision = decide(given, RULES, NOW)
        assert isinstance(decision, Forward)
        output = outputs.forward(given, decision, RULES, NOW)
        wanted = "application/xml" if recipient is XML else "application/json"
        assert decoded(output.first, output.last).content_type == wanted
    refused = decided(xml(body(SAMU, XML)), SAMU, content_type)
    assert isinstance(refused, Refuse) and refused.code is Code.NOT_ALLOWED_CONTENT_TYPE


def test_xml_elements_without_a_json_equivalent_reach_only_xml_recipients() -> None:
    for recipient, left_out in ((XML, 0), (SAMU, 1)):
        given = xml(body(XML, recipient)).replace(
            b"</language>", b"</language><keyword><a/></keyword>"
        )
        decision = decided(given, XML, "application/xml")
        assert isinstance(decision, Forward) and len(decision.warnings) == left_out
        assert decision.body == (given if recipient is XML else body(XML, SAMU))


def test_an_older_xml_namespace_is_accepted_with_a_warning() -> None:
    old = xml(body(XML, SAMU)).replace(b"urn:emergency:eda:1.9", b"urn:emergency:cisu:3.0", 1)
    decision = decided(old, XML, "application/xml")
    assert isinstance(decision, Forward) and decision.body == body(XML, SAMU)
    assert [warning.rule for warning in decision.warnings] == ["namespace_alias"]


@pytest.mark.parametrize(
    "payload", (b"", b"<", b"<a/>", b"\xff", body(XML, SAMU), b"<!DOCTYPE a><a/>")
)
def test_a_body_declared_as_xml_that_is_not_an_xml_message_is_refused_as_invalid(
    payload: bytes,
) -> None:
    refused = decided(payload, XML, "application/xml")
    assert isinstance(refused, Refuse) and refused.code is Code.INVALID_MESSAGE
    assert refused.reference == (ID if payload.startswith(b"{") else names.NO_REFERENCE)


def test_xml_errors_and_schema_errors_are_listed_in_the_same_refusal() -> None:
    spoiled = xml(body(XML, SAMU)).replace(b"<reference xmlns", b'<reference mine="1" xmlns', 1)
    spoiled = spoiled.replace(b"<status>Actual", b"<status>Later", 1)
    refused = decided(spoiled, XML, "application/xml")
    assert (
        isinstance(refused, Refuse)
        and refused.code is Code.INVALID_MESSAGE
        and refused.reference == ID
    )
    assert (
        "@mine" in refused.cause
        and "message/status" in refused.cause
        and "Later" not in refused.cause
    )
    assert (refused.facts.sender, refused.facts.recipient) == (XML.id, SAMU.id)


def test_a_character_that_xml_cannot_carry_is_replaced_and_reported_as_lost() -> None:
    text = orjson.dumps(envelope(SAMU, XML, content=[reference(errorDistributionID="a\vb\ac")]))
    forward = decided(text, SAMU, "application/json")
    assert isinstance(forward, Forward) and forward.lost == ("errorDistributionID",)
    assert "a\nb\ufffdc" in forward.body.decode()


def test_a_field_without_an_xml_equivalent_is_refused_as_a_conversion_error_with_its_path() -> None:
    content = reference()
    content["jsonContent"]["embeddedJsonContent"]["message"]["beside"] = "bell"
    text = orjson.dumps(envelope(SAMU, XML, content=[content]))
    refused = decided(text, SAMU, "application/json")
    assert isinstance(refused, Refuse) and refused.code is Code.MESSAGE_CONVERSION_ERROR
    assert "message.beside" in refused.cause and "bell" not in refused.cause
    assert isinstance(
        decided(text.replace(XML.id.encode(), SAMU2.id.encode()), SAMU, "application/json"), Forward
    )


@pytest.mark.parametrize(("version", "code"), [("v1", 501), ("v2", 501), ("v3", 600)])
def test_the_conversion_error_code_is_one_that_the_schema_version_defines(
    version: str, code: int
) -> None:
    """The model libraries 1.0 and 2.0 cannot read a report with a code above 501."""
    assert conversion_code(load_pack(SCHEMAS / version)) == code


@pytest.mark.parametrize("written_in, sign", ((Format.JSON, "&"), (Format.XML, "\n")))
def test_a_message_that_conversion_makes_too_large_is_refused_as_a_conversion_error(
    written_in: Format, sign: str
) -> None:
    """Publishing it would make the broker close the channel, which other messages also use."""
    recipient = XML if written_in is Format.JSON else SAMU
    case = own_message()
    case_of(case)["location"]["name"] = sign * (MAX_MESSAGE_BYTES * 3 // 4)
    text = body(XML, recipient, content=case["content"])
    payload = text if written_in is Format.JSON else xml(text)
    refused = decided(payload, XML, f"application/{written_in}")
    assert len(payload) < MAX_MESSAGE_BYTES
    assert isinstance(refused, Refuse) and refused.code is Code.MESSAGE_CONVERSION_ERROR
    assert refused.cause == cause("converted_too_large", limit=MAX_MESSAGE_BYTES)


@pytest.mark.parametrize("levels", (120, 130, 240))
def test_deeply_nested_xml_with_repeated_elements_is_converted_to_json(levels: int) -> None:
    """Repeated XML elements become lists, so the JSON can have twice as many levels."""
    error = {
        "errorCode": {"statusCode": 300, "statusString": "INVALID_MESSAGE"},
        "errorCause": "cause",
        "sourceMessage": {"free": "here"},
        "referencedDistributionID": "id",
    }
    content = [{"jsonContent": {"embeddedJsonContent": {"message": {"error": error}}}}]
    text = xml(body(XML, SAMU, distributionKind="Error", content=content))
    deep = b"<a>1</a><a>" * levels + b"x" + b"</a>" * levels
    given = delivery(
        text.replace(b"<free>here</free>", deep),
        XML.publish_keys[2],
        content_type="application/xml",
    )
    decision = decide(given, RULES, NOW)
    assert isinstance(decision, Forward) and decision.body.count(b'"a":["1"') == levels


def test_an_expired_message_for_an_xml_recipient_is_refused_as_expired() -> None:
    refused = decided(body(SAMU, XML, dateTimeExpires=when(-1)), SAMU, "application/json")
    assert isinstance(refused, Refuse) and refused.code is Code.EXPIRED_MESSAGE_BEFORE_ROUTING


# ---- reports, dead letters, parking --------------------------------------------------------------


def test_an_error_report_for_an_xml_client_is_valid_xml() -> None:
    told = Report(XML, XML.id, Code.INVALID_MESSAGE, "cause", "id \a & \ud7ff<")
    content_type, payload = report(
        told, report_id(names.DEFAULT_HUB_ID, b"x", "key", NOW), pack(), NOW
    )
    reading = pack().xml.read_message(payload)
    assert (
        content_type == "application/xml"
        and reading.faults == ()
        and pack().validate_message(reading.json).faults == ()
    )
    error = orjson.loads(reading.json)["content"][0]["jsonContent"]["embeddedJsonContent"][
        "message"
    ]["error"]
    assert error["referencedDistributionID"] == "id \ufffd & \ud7ff<"


def dead(payload: bytes, sender: Client) -> Discard | Refuse:
    headers = {
        **published_by(sender.publish_keys[0]),
        "x-death": [{"reason": "rejected", "queue": "q", "count": 1}],
    }
    place = {"role": Role.DEAD_INBOX, "queue": names.DEAD_INBOX, "exchange": names.DEAD_INBOX}
    found = decide(
        delivery(payload, "q", headers=headers, content_type="application/xml", **place), RULES, NOW
    )
    assert isinstance(found, Discard | Refuse)
    return found


def test_a_dead_lettered_xml_message_is_reported_and_a_dead_lettered_report_is_discarded() -> None:
    refused = dead(xml(body(SAMU, XML)), SAMU)
    assert isinstance(refused, Refuse) and refused.code is Code.DEAD_LETTER_QUEUED
    assert (refused.reference, refused.client, refused.facts.kind) == (
        f"{SAMU.id}_1",
        SAMU,
        "Report",
    )
    told = Report(XML, XML.id, Code.INVALID_MESSAGE, "cause", "id")
    found = dead(
        report(told, report_id(names.DEFAULT_HUB_ID, b"x", "key", NOW), pack(), NOW)[1], SAMU
    )
    assert isinstance(found, Discard) and found.reason == "dead_report"


def test_a_parked_xml_message_is_kept_until_it_expires_and_its_sender_is_notified_in_xml() -> None:
    given = delivery(xml(body(XML, SAMU)), XML.publish_keys[0], content_type="application/xml")
    copy = outputs.build_parked_copy(given, park(given, RULES, "publish_nacked"), RULES, NOW)
    told = report_for(given, park(given, RULES, "publish_nacked"), RULES, NOW)
    assert told is not None
    assert decoded(copy.first, copy.last).expiration == str(3600 * 1000)
    assert decoded(told.first, told.last).content_type == "application/xml"


def test_xml_without_a_declaration_is_forwarded_as_it_is() -> None:
    assert normalize_xml_prolog(b"<a/>") == b"<a/>"
