import json
from datetime import datetime, timedelta, timezone
from pathlib import Path

import orjson
import pytest
from msgspec.structs import replace

import schemas
from clientlib.messages import (
    JSON_TYPE,
    USE_CASES,
    XML_TYPE,
    MessageIdentity,
    date_time,
    party,
    readdress,
    sample_case,
    short_name,
    summary,
)
from tests.support.delivered import delivered
from tests.unit.validators.support import pack
from validators.dates import parse_date_time

PARIS = timezone(timedelta(hours=1))
NOW = datetime(2026, 2, 3, 4, 5, 6, 789_000, PARIS)
FRESH = MessageIdentity("fr.health.a_1", "fr.health.a", NOW)
XML = b"""<?xml version="1.0"?>
<edxlDistribution xmlns="urn:oasis:names:tc:emergency:EDXL:DE:2.0" xmlns:xlink="http://www.w3.org/1999/xlink">
  <distributionID>fr.health.b_7</distributionID><senderID> fr.health.b </senderID>
  <dateTimeSent>2026-01-01T00:00:00+01:00</dateTimeSent><dateTimeExpires>2026-01-02T00:00:00+01:00</dateTimeExpires>
  <distributionStatus>Actual</distributionStatus><distributionKind>Ack</distributionKind>
  <descriptor xlink:type="resource"><language>fr-FR</language><explicitAddress>
  <explicitAddressScheme>hubex</explicitAddressScheme><explicitAddressValue>fr.health.c</explicitAddressValue>
  </explicitAddress></descriptor>
  <content><contentObject><contentXML><embeddedXMLContent><message>
  <reference><distributionID>fr.health.c_9</distributionID></reference>
  </message></embeddedXMLContent></contentXML></contentObject></content>
</edxlDistribution>"""


def test_the_client_library_knows_every_message_type_of_schema_version_three() -> None:
    manifest = json.loads((Path(next(iter(schemas.__path__))) / "v3" / "manifest.json").read_text())
    assert {case["root"]: case["model"] for case in manifest["use_cases"]} == USE_CASES


def test_the_summary_of_a_json_message_has_its_kind_parties_and_id() -> None:
    read = summary(sample_case())
    assert (read.content_type, read.kind, read.use_case) == (JSON_TYPE, "message", "RC-EDA")
    assert (read.sender, read.recipient) == ("fr.fire.nexsis.sdis-50", "fr.health.hub.samu050")
    assert read.distribution_id.startswith("fr.fire.nexsis.sdis-50_")
    assert (read.distribution_kind, read.status, read.about) == ("Report", "Exercise", "")


def test_the_summary_of_an_acknowledgement_or_error_names_the_referenced_message() -> None:
    def of(message: object) -> str:
        content = [{"jsonContent": {"embeddedJsonContent": {"message": message}}}]
        return summary(orjson.dumps({"content": content})).about

    assert of({"reference": {"distributionID": "x_1", "step": "RECU"}}) == "RECU x_1"
    code = {"statusCode": 400, "statusString": "EXPIRED"}
    assert (
        of({"error": {"errorCode": code, "referencedDistributionID": "x_1"}}) == "400 EXPIRED x_1"
    )
    assert of({"error": {"errorCode": 1, "referencedDistributionID": ["x"]}}) == ""
    assert of({"reference": "x"}) == ""


@pytest.mark.parametrize(
    "body",
    [
        b"",
        b"[]",
        b"null",
        b"3",
        b"\xff\xfe",
        b"{",
        b'{"content": {}}',
        b'{"content": [3]}',
        b'{"senderID": 3}',
        b'{"descriptor": [], "distributionKind": "Unknown"}',
    ],
)
def test_the_summary_of_an_unreadable_body_has_empty_fields(body: bytes) -> None:
    read = summary(body)
    assert (read.content_type, read.kind, read.use_case, read.sender) == (JSON_TYPE, None, "", "")


def test_the_summary_of_an_xml_message_takes_the_envelopes_fields() -> None:
    read = summary(XML)
    assert (read.content_type, read.kind, read.use_case) == (XML_TYPE, "ack", "RC-REF")
    assert (read.distribution_id, read.sender, read.recipient) == (
        "fr.health.b_7",
        "fr.health.b",
        "fr.health.c",
    )


@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16"])
@pytest.mark.parametrize("body", [XML, sample_case()])
def test_the_client_library_ignores_a_byte_order_mark(body: bytes, encoding: str) -> None:
    marked = body.decode().encode(encoding)
    assert marked != body and summary(marked) == summary(body)
    assert readdress(marked, FRESH, "fr.health.d") == readdress(body, FRESH, "fr.health.d")


def test_the_client_library_parses_and_readdresses_every_variant_that_the_hub_delivers() -> None:
    for name, content_type, body, text in delivered():
        read, expected = summary(body), summary(text)
        assert read.distribution_id == orjson.loads(text)["distributionID"], name
        assert read.about.split() == expected.about.split(), name
        assert read == replace(expected, content_type=content_type, about=read.about), name
        if content_type == XML_TYPE:
            new = summary(pack().xml.read_message(readdress(body, FRESH, "z")).json)
            assert (new.distribution_id, new.sender, new.recipient) == (
                "fr.health.a_1",
                "fr.health.a",
                "z",
            ), name


def test_the_client_library_reads_broken_xml_partially_and_expands_no_entity() -> None:
    assert summary(XML[:-40] + b"\xe9").kind == "ack"
    assert summary(b'<!DOCTYPE a [<!ENTITY b "c">]><a><senderID>&b;</senderID></a>').sender == ""
    assert summary(b"<").kind is None


def test_the_client_library_scans_hostile_xml_without_stalling() -> None:
    assert summary(b"<" + b"distributionID " * 200_000).distribution_id == ""
    assert summary(b"<distributionID>" * 100_000).sender == ""


def test_readdressing_with_a_new_identity_renews_id_dates_and_parties_but_keeps_the_content() -> (
    None
):
    old = orjson.loads(sample_case())
    new = orjson.loads(readdress(sample_case(), FRESH, "fr.health.z"))
    assert (new["distributionID"], new["senderID"]) == ("fr.health.a_1", "fr.health.a")
    assert new["dateTimeSent"] == "2026-02-03T04:05:06+01:00"
    assert new["dateTimeExpires"] == "2026-02-04T04:05:06+01:00"
    assert new["descriptor"]["explicitAddress"]["explicitAddressValue"] == "fr.health.z"
    message = new["content"][0]["jsonContent"]["embeddedJsonContent"]["message"]
    assert message["messageId"] == "fr.health.a_1"
    assert message["sender"] == {"name": "a", "URI": "hubex:fr.health.a"}
    assert message["recipient"] == [{"name": "z", "URI": "hubex:fr.health.z"}]
    before = old["content"][0]["jsonContent"]["embeddedJsonContent"]["message"]["createCase"]
    assert message["createCase"] == before


def test_changing_only_the_recipient_keeps_the_id_and_sender_of_a_message() -> None:
    new = summary(readdress(sample_case(), None, "fr.health.z"))
    old = summary(sample_case())
    assert new.recipient == "fr.health.z"
    assert (new.distribution_id, new.sender) == (old.distribution_id, old.sender)


def test_readdressing_adds_no_header_to_a_message_without_one() -> None:
    body = b'{"content": [{"jsonContent": {"embeddedJsonContent": {"message": {"error": {}}}}}]}'
    message = orjson.loads(readdress(body, FRESH, ""))["content"][0]["jsonContent"][
        "embeddedJsonContent"
    ]["message"]
    assert message == {"error": {}}


def test_readdressing_an_xml_message_changes_only_its_envelope() -> None:
    new = readdress(XML, FRESH, "fr.health.z&z")
    read = summary(new)
    assert (read.distribution_id, read.sender) == ("fr.health.a_1", "fr.health.a")
    assert b"<explicitAddressValue>fr.health.z&amp;z</explicitAddressValue>" in new
    assert b"<reference><distributionID>fr.health.c_9</distributionID></reference>" in new


@pytest.mark.parametrize("body", [b"[]", b"nothing", b"<a/>", b'{"descriptor": 1}'])
def test_readdressing_a_body_without_an_envelope_raises_an_error(body: bytes) -> None:
    with pytest.raises(ValueError):
        readdress(body, FRESH, "fr.health.z")


def test_the_client_library_writes_dates_in_the_format_of_the_schemas() -> None:
    assert date_time(NOW) == "2026-02-03T04:05:06+01:00"
    assert parse_date_time(date_time(NOW)) == NOW.replace(microsecond=0).timestamp()


def test_the_display_name_of_a_sender_or_recipient_is_the_last_segment_of_its_id() -> None:
    assert party("fr.fire.nexsis.sdis-50") == {
        "name": "sdis-50",
        "URI": "hubex:fr.fire.nexsis.sdis-50",
    }
    assert party("alone")["name"] == "alone"


@pytest.mark.parametrize(
    ("client_id", "name"),
    [
        ("fr.health.samu010", "SAMU 01"),
        ("fr.health.samu100", "SAMU 10"),
        ("fr.health.samu2A0", "SAMU 2A"),
        ("fr.health.samu76A", "SAMU 76A"),
        ("fr.health.samu971", "SAMU 971"),
        ("fr.health.samu094", "SAMU 094"),
        ("fr.health.samu60", "SAMU 60"),
        ("fr.fire.nexsis.sdis-50", "SDIS 50"),
        ("fr.health.robot-v2", "Robot SAMU v2"),
        ("fr.police.hub.pn75", "pn75"),
    ],
)
def test_the_short_name_of_a_party_is_derived_from_its_id(client_id: str, name: str) -> None:
    """Only a SAMU code of three characters loses its final zero."""
    assert short_name(client_id) == name
