"""Tests which ids are logged, and how the message that an answer refers to is found."""

from hashlib import sha256

import orjson
import pytest
from msgspec import Raw

from router.conversions.context import own_id
from router.core.protocol.field_names import mask_unknown_names
from router.core.protocol.message_ids import (
    CASE_ID,
    MESSAGE_ID,
    case_id_in,
    first_id,
    read_references,
    redact,
)
from router.core.protocol.reference import Reference
from router.core.routing.decide import decide
from router.core.routing.decisions import Forward
from tests.unit.router.core.making import (
    NOW,
    SAMU,
    EasyPack,
    body,
    delivery,
    error,
    pack,
    reference,
    rules,
)

ABOUT = "fr.fire.nexsis.sdis-50_1"


def content(message: object) -> Raw:
    return Raw(orjson.dumps([{"jsonContent": {"embeddedJsonContent": {"message": message}}}]))


def test_the_referenced_id_is_read_from_acknowledgements_and_error_reports() -> None:
    received = content({"messageId": "m", "reference": {"distributionID": "a_1", "step": "RECU"}})
    assert read_references(received) == [Reference("a_1", False, "RECU")]
    assert read_references(content({"error": {"referencedDistributionID": "a_2:hub-3"}})) == [
        Reference("a_2")
    ]


def test_an_acknowledgements_refused_flag_is_read_and_an_unknown_progress_value_is_dropped() -> (
    None
):
    refused = content({"reference": {"distributionID": "a_1", "refused": True, "step": "ERREUR"}})
    assert read_references(refused) == [Reference("a_1", True, "ERREUR")]
    assert (
        read_references(content({"reference": {"distributionID": "a_1", "step": "M. X, 3 rue Y"}}))[
            0
        ].step
        == ""
    )


@pytest.mark.parametrize(
    "found",
    [
        content({}),
        content({"reference": {}}),
        content({"reference": {"distributionID": 3}}),
        Raw(b"[{}]"),
        Raw(b"["),
    ],
)
def test_content_that_refers_to_no_other_message_yields_no_referenced_id(found: Raw) -> None:
    assert not any(each.about for each in read_references(found))


def test_the_routing_decision_carries_the_id_and_progress_that_an_acknowledgement_reports() -> None:
    ack = body(distributionKind="Ack", content=[reference(refused=True, step="ERREUR")])
    decision = decide(delivery(ack, SAMU.publish_keys[1]), rules(EasyPack()), NOW)
    assert isinstance(decision, Forward), decision
    facts = decision.facts
    assert (facts.references, facts.ack_refused, facts.ack_step) == (ABOUT, True, "ERREUR")


def test_the_case_id_and_message_id_are_found_at_any_depth_of_the_content() -> None:
    content = (
        b'[{"a":"caseId","b":{"caseId" : '
        b'"fr.health.case-1","x":{"caseId":"other"}},"messageId":"m_1"}]'
    )
    assert (first_id(content, CASE_ID), first_id(content, MESSAGE_ID)) == (
        "fr.health.case-1",
        "m_1",
    )
    assert (first_id(b"[{}]", CASE_ID), first_id(b"", MESSAGE_ID)) == ("", "")


@pytest.mark.parametrize(
    "value", [b"a" * 257, b"with \\u00e9", b"", b'\\"', b"Jeanne, 12 rue X", "é".encode()]
)
def test_a_case_id_that_is_unsafe_to_log_is_skipped(value: bytes) -> None:
    assert first_id(b'{"caseId":"' + value + b'"}', CASE_ID) == ""
    assert first_id(b'{"caseId":"' + value + b'","y":{"caseId":"c"}}', CASE_ID) == "c"


def test_redaction_keeps_ids_and_replaces_free_text_with_a_hash() -> None:
    for identifier in (
        "",
        "fr.health.samu050_2608323d-507d-4cbf-bf74-52007f8124ea",
        "urn:uuid:1/2",
    ):
        assert redact(identifier) == identifier
    assert redact("a" * 300) == "a" * 256
    sentence = "fr.health.samu050_M. Dupont"
    assert (
        redact(sentence)
        == "sha256:" + sha256(sentence.encode()).hexdigest()[:16]
        == redact(redact(sentence))
    )
    assert redact("fr.health.samu050_Dupont\nJean").startswith("sha256:")
    assert redact("fr.health.samu050_1\n") == "fr.health.samu050_1", (
        "as a recipient of XML reads it"
    )
    assert redact("\ud800").startswith("sha256:"), "from a command line that is no UTF-8"


@pytest.mark.parametrize(
    "end", (":hub-2", ":hub-2x", ":hub-2:hub-3", ":hub-" + "2" * 300, ":hub-\u0662")
)
@pytest.mark.parametrize("start", ("a", "a b", "a" * 250, "a" * 253, "a" * 300), ids=len)
def test_an_acknowledgement_references_the_same_redacted_id_as_its_message(
    start: str, end: str
) -> None:
    ack = body(distributionKind="Ack", content=[reference(distributionID=start + end)])
    facts = decide(delivery(ack, SAMU.publish_keys[1]), rules(EasyPack()), NOW).facts
    assert facts.references == own_id(redact(start + end))


@pytest.mark.parametrize(
    ("code", "logged"), [(100, 100), (999, 999), (99, 0), (1000, 0), ("300", 0)]
)
def test_the_status_code_of_an_error_report_is_logged_only_if_it_has_three_digits(
    code: object, logged: int
) -> None:
    (found,) = read_references(Raw(orjson.dumps([error(errorCode={"statusCode": code})])))
    assert found.code == logged


def test_a_field_name_that_no_model_defines_is_replaced_by_a_question_mark() -> None:
    paths = ("reference.Dupont", "reference.Martin", "reference.refused")
    assert mask_unknown_names(paths, pack()) == ("reference.?", "reference.refused")


def test_the_case_of_an_emsi_is_its_main_event() -> None:
    content = b'{"MAIN_EVENT_ID": "event", "caseId": "case"}'
    assert (case_id_in(content, "EMSI"), case_id_in(content, "RS-DR")) == ("event", "case")
