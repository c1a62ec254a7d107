"""Tests the building and readdressing of message bodies."""

from datetime import datetime, timedelta, timezone

import orjson
import pytest
from msgspec.structs import replace

from clientlib.compose import MessageIdentity, date_time, party, readdress, sample_case
from clientlib.messages import XML_TYPE, summary
from tests.support.delivered import delivered
from tests.unit.clientlib.bodies import XML
from tests.unit.validators.support import pack
from validators import ContentFaults
from validators.dates import parse_date_time

PARIS = timezone(timedelta(hours=1))
NOW = datetime(2026, 2, 3, 4, 5, 6, 789_000, PARIS)
FRESH = MessageIdentity("fr.health.a_1", "fr.health.a", NOW)


def test_the_client_library_ignores_a_byte_order_mark_in_xml() -> None:
    marked = XML.decode().encode("utf-8-sig")
    assert summary(marked) == summary(XML)
    assert readdress(marked, FRESH, "fr.health.d") == readdress(XML, FRESH, "fr.health.d")


@pytest.mark.parametrize(
    "body",
    [
        sample_case().decode().encode("utf-8-sig"),
        sample_case().decode().encode("utf-16"),
        XML.decode().encode("utf-16"),
        b'<?xml version="1.0" encoding="ISO-8859-1"?><a/>',
    ],
    ids=["marked JSON", "UTF-16 JSON", "UTF-16 XML", "declared as Latin-1"],
)
def test_readdressing_repairs_no_encoding_that_the_hub_refuses(body: bytes) -> None:
    with pytest.raises(ContentFaults):
        readdress(body, FRESH, "fr.health.d")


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


def test_readdressing_gives_the_same_header_in_xml_as_in_json() -> None:
    in_xml = readdress(pack().xml.write_message(sample_case()), FRESH, "fr.health.z")
    in_json = readdress(sample_case(), FRESH, "fr.health.z")
    assert orjson.loads(pack().xml.read_message(in_xml).json) == orjson.loads(in_json)


def test_readdressing_an_xml_message_leaves_the_id_that_it_refers_to() -> None:
    new = readdress(XML, FRESH, "fr.health.z&z")
    read = summary(new)
    assert (read.distribution_id, read.sender) == ("fr.health.a_1", "fr.health.a")
    assert b"<explicitAddressValue>fr.health.z&amp;z</explicitAddressValue>" in new
    assert b"<reference><distributionID>fr.health.c_9</distributionID></reference>" in new


@pytest.mark.parametrize("body", [b"[]", b"nothing", b"<a/>", b'{"descriptor": 1}'])
def test_readdressing_a_body_without_an_envelope_raises_an_error(body: bytes) -> None:
    with pytest.raises((ValueError, ContentFaults)):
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
