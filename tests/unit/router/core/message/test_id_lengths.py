"""Tests that overlong ids are refused, and that realistic ids are not."""

from typing import Any

import orjson
import pytest
from hypothesis import given
from hypothesis import strategies as st
from msgspec.structs import replace

from examples import MESSAGES
from router.core.message.envelope import ValidMessage, read_json
from router.core.message.id_lengths import (
    CONTENT_ID_MAX_CHARACTERS,
    ENVELOPE_ID_MAX_CHARACTERS,
    find_long_id,
)
from router.core.routing.decisions import Forward, Refuse
from tests.support.decisions import decided, forwarded, refused
from tests.unit.router.core.making import SAMU, SAMU2, SDIS, body, envelope, error, pack, reference
from tests.unit.validators.support import REFERENCE, case_of, message_of, own_message

LONGEST_ID = f"{SAMU.id}_".ljust(ENVELOPE_ID_MAX_CHARACTERS, "x")
TOO_LONG = "x" * (CONTENT_ID_MAX_CHARACTERS + 1)


def long_field(text: bytes) -> str | None:
    reading = read_json(text, pack())
    assert isinstance(reading, ValidMessage), reading
    found = find_long_id(reading)
    return None if found is None else found.field


@pytest.mark.parametrize("content_type", ["application/json", "application/xml"])
@pytest.mark.parametrize("is_in_content", [False, True])
def test_an_id_at_the_length_limit_is_accepted_and_a_longer_one_is_refused_as_invalid(
    content_type: str, is_in_content: bool
) -> None:
    limit = CONTENT_ID_MAX_CHARACTERS if is_in_content else ENVELOPE_ID_MAX_CHARACTERS

    def payload(characters: int) -> bytes:
        long_id = f"{SAMU.id}_".ljust(characters, "é")
        text = (
            body(content=[reference(distributionID=long_id)])
            if is_in_content
            else body(distributionID=long_id)
        )
        return text if content_type.endswith("json") else pack().xml.write_message(text)

    forwarded(payload(limit), content_type=content_type)
    refusal = refused(payload(limit + 1), content_type=content_type)
    assert refusal.code == 300
    assert f"The id in distributionID has more than {limit} characters" in refusal.cause
    assert "éé" not in refusal.cause and len(refusal.reference) <= 256


@pytest.mark.parametrize("field", ["senderID", "explicitAddressValue"])
def test_an_overlong_sender_or_recipient_in_the_envelope_is_refused(field: str) -> None:
    text = (
        body(senderID=TOO_LONG) if field == "senderID" else body(recipient=f"{SDIS.id}.{TOO_LONG}")
    )
    assert f"The id in {field} has more than" in refused(text).cause


@pytest.mark.parametrize("field", ["messageId", "caseId", "name", "URI", "explicitAddressScheme"])
def test_an_overlong_id_is_detected_in_each_field_that_a_reply_may_repeat(field: str) -> None:
    value = own_message()
    holders: dict[str, Any] = {
        "messageId": message_of(value),
        "caseId": case_of(value),
        "name": message_of(value)["sender"],
        "URI": message_of(value)["recipient"][0],
        "explicitAddressScheme": value["descriptor"]["explicitAddress"],
    }
    holders[field][field] += TOO_LONG
    assert long_field(orjson.dumps(value)) == field


@given(st.text('x"\\/é\n', min_size=1, max_size=5), st.integers(0, 600))
def test_a_long_id_is_found_despite_json_escapes_and_at_any_offset(piece: str, indent: int) -> None:
    long_id = (piece * len(TOO_LONG))[: len(TOO_LONG)]
    assert (
        long_field(b" " * indent + body(content=[reference(distributionID=long_id)]))
        == "distributionID"
    )
    assert long_field(b" " * indent + body(content=[reference(distributionID=long_id[1:])])) is None


@pytest.mark.parametrize(
    "written",
    [
        '"distribution\\u0049D":"LONG"',
        '"distributionID":"short","distributionID":"LONG"',
    ],
    ids=("escaped key", "repeated key"),
)
def test_an_overlong_id_is_detected_however_its_json_key_is_spelled(written: str) -> None:
    text = body(content=[reference(distributionID="LONG")]).replace(
        b'"distributionID":"LONG"', written.encode()
    )
    assert isinstance(decided(text.replace(b"LONG", TOO_LONG.encode())), Refuse)


def test_the_acknowledgement_of_a_message_with_the_longest_allowed_id_is_accepted() -> None:
    forwarded(body(SAMU, SAMU2, distributionID=LONGEST_ID))
    answer = body(
        SAMU2, SAMU, distributionKind="Ack", content=[reference(distributionID=LONGEST_ID)]
    )
    forwarded(answer, SAMU2.publish_keys[1])


def test_an_error_report_may_quote_a_message_with_a_long_id_and_have_a_long_cause() -> None:
    content = error(errorCause=TOO_LONG, sourceMessage={"distributionID": TOO_LONG})
    forwarded(body(distributionKind="Error", content=[content]), SAMU.publish_keys[2])


@pytest.mark.parametrize("value", [b"1e999", b"1" * 400, b'"\\ud800"', b"[" * 200 + b"]" * 200])
def test_an_unusual_json_value_beside_a_long_text_does_not_crash_the_check_of_id_lengths(
    value: bytes,
) -> None:
    content = error(errorCause=TOO_LONG, sourceMessage={"odd": "VALUE"})
    text = orjson.dumps(envelope(distributionKind="Error", content=[content])).replace(
        b'"VALUE"', value
    )
    assert isinstance(decided(text, SAMU.publish_keys[2]), Forward | Refuse)


def test_no_shipped_sample_has_too_long_an_id() -> None:
    """Most samples are bare use cases, so each one is searched as the content of a valid
    envelope."""
    reading = read_json(body(), pack())
    assert isinstance(reading, ValidMessage)
    samples = [*MESSAGES.rglob("*.json"), *(REFERENCE / "samples" / "examples").rglob("*.json")]
    assert len(samples) > 100
    assert [
        path for path in samples if find_long_id(replace(reading, text=path.read_bytes()))
    ] == []
    assert long_field(orjson.dumps(own_message())) is None


def test_a_long_id_is_refused_even_if_a_repeated_key_follows_it() -> None:
    text = body(content=[reference(distributionID="short")])
    repeated = text.replace(
        b'"distributionID":"short"',
        b'"distributionID":"%b","distributionID":"short"' % TOO_LONG.encode(),
    )
    assert repeated != text and long_field(repeated) == "distributionID"


@pytest.mark.parametrize("field", ["URI", "derefURI"])
def test_a_long_attachment_is_not_refused_as_a_long_id(field: str) -> None:
    attachment = {"URI": "https://example.org/photo", field: "A" * 50_000}
    message = own_message()
    case_of(message)["initialAlert"]["attachment"] = [attachment]
    assert long_field(orjson.dumps(message)) is None
