"""Tests that the hub's error reports are valid, correctly addressed, and have unique ids."""

from datetime import UTC, datetime
from uuid import UUID

import orjson
import pytest
from hypothesis import given
from hypothesis import strategies as st

from router.core.message.report import report_body, report_faults, report_id
from router.core.protocol.error_codes import Code
from router.names import DEFAULT_HUB_ID, NO_REFERENCE
from tests.unit.router.core.making import NOW, SAMU, pack
from tests.unit.validators.support import valid

texts = st.text(st.characters(exclude_categories=("Cs",)), max_size=300)


def report(
    code: Code = Code.INVALID_MESSAGE, cause: str = "c", reference: str = "r", now: float = NOW
) -> bytes:
    return report_body(
        SAMU.id, code, cause, reference, report_id(DEFAULT_HUB_ID, b"body", "key", now), now
    )


@pytest.mark.parametrize("code", Code)
def test_the_error_report_for_every_code_is_valid_against_the_schema(code: Code) -> None:
    raw = report(code, "une cause / a cause", NO_REFERENCE)
    assert pack().validate_message(raw).faults == ()
    content = orjson.loads(raw)["content"]
    assert valid(orjson.dumps(content)).models == ("RS-ERROR",)
    error = content[0]["jsonContent"]["embeddedJsonContent"]["message"]["error"]
    assert error["errorCode"] == {"statusCode": int(code), "statusString": code.name}
    assert (error["errorCause"], error["referencedDistributionID"]) == (
        "une cause / a cause",
        NO_REFERENCE,
    )


def test_the_error_codes_have_the_numbers_defined_by_the_protocol() -> None:
    assert {code.name: int(code) for code in Code} == {
        "DELIVERY_MODE_INCONSISTENCY": 100,
        "NOT_ALLOWED_CONTENT_TYPE": 101,
        "UNRECOGNIZED_MESSAGE_FORMAT": 102,
        "SENDER_INCONSISTENCY": 200,
        "INVALID_MESSAGE": 300,
        "SCHEMA_NOT_FOUND": 301,
        "EXPIRED_MESSAGE_BEFORE_ROUTING": 400,
        "DEAD_LETTER_QUEUED": 500,
        "UNROUTABLE_MESSAGE": 501,
        "MESSAGE_CONVERSION_ERROR": 600,
    }


@given(st.floats(0, 4e9), texts, texts, st.sampled_from(Code))
def test_an_error_report_is_valid_for_any_cause_and_referenced_id(
    now: float, cause: str, reference: str, code: Code
) -> None:
    assert pack().validate_message(report(code, cause, reference, now)).faults == ()


def test_an_error_report_has_the_hub_as_sender_and_expires_after_a_day() -> None:
    read = orjson.loads(report(now=NOW + 0.9))
    assert (read["senderID"], read["distributionKind"], read["distributionStatus"]) == (
        DEFAULT_HUB_ID,
        "Error",
        "Actual",
    )
    assert read["descriptor"]["explicitAddress"]["explicitAddressValue"] == SAMU.id
    sent = datetime.fromisoformat(read["dateTimeSent"])
    assert sent == datetime.fromtimestamp(NOW, UTC)
    assert (datetime.fromisoformat(read["dateTimeExpires"]) - sent).total_seconds() == 86_400


def test_an_error_report_id_is_the_hub_id_followed_by_a_uuid() -> None:
    hub, _, rest = report_id(DEFAULT_HUB_ID, b"body", "key", NOW).rpartition("_")
    assert hub == DEFAULT_HUB_ID
    assert (str(UUID(rest)), UUID(rest).version) == (rest, 4)


@given(
    st.lists(
        st.tuples(
            st.binary(max_size=20),
            st.text(st.characters(codec="utf-8"), max_size=255),
            st.floats(1.7e9, 1.791e9),
        ),
        unique=True,
        max_size=30,
    )
)
def test_error_report_ids_differ_when_body_routing_key_or_time_differ(
    about: list[tuple[bytes, str, float]],
) -> None:
    assert len({report_id(DEFAULT_HUB_ID, *one) for one in about}) == len(about)


@pytest.mark.parametrize("length", (1, 40, 64, 100, 255))
def test_error_report_ids_stay_distinct_for_long_routing_keys(length: int) -> None:
    key = "k" * length
    assert report_id(DEFAULT_HUB_ID, b"body", key, NOW) != report_id(
        DEFAULT_HUB_ID, b"body", key, NOW + 0.000_001
    )
    assert report_id(DEFAULT_HUB_ID, b"body", key, NOW) != report_id(
        DEFAULT_HUB_ID, b"body", key[:-1] + "x", NOW
    )


def test_an_error_report_id_can_be_made_for_a_non_utf8_routing_key() -> None:
    key = b"fr.\xff.out.message".decode("utf-8", "surrogateescape")
    assert report_id(DEFAULT_HUB_ID, b"body", key, NOW).startswith(DEFAULT_HUB_ID)


def test_the_error_reports_of_the_hub_are_valid_against_the_shipped_schemas() -> None:
    assert report_faults(pack()) == ()
