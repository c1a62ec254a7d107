"""Tests the reading of message bodies."""

import json
from pathlib import Path

import orjson
import pytest

import schemas
from clientlib.compose import sample_case
from clientlib.messages import JSON_TYPE, USE_CASES, XML_TYPE, summary
from tests.unit.clientlib.bodies import XML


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


def test_the_client_library_reads_broken_xml_partially_and_expands_no_entity() -> None:
    assert summary(XML[:-40] + b"\xe9").kind == "ack"
    assert summary(b'<!DOCTYPE a [<!ENTITY b "c">]><a><senderID>&b;</senderID></a>').sender == ""
    assert summary(b"<").kind is None


def test_the_client_library_scans_hostile_xml_without_stalling() -> None:
    assert summary(b"<" + b"distributionID " * 200_000).distribution_id == ""
    assert summary(b"<distributionID>" * 100_000).sender == ""
