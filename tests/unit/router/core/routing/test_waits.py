"""Tests how a worker reads the broker's stamps."""

import pytest

from router import names
from router.amqp.properties import parse
from router.core.publishing.outputs import retry
from router.core.routing.waits import TIMES, StampReader
from tests.unit.router.core.making import NOW, body, decoded, delivery, from_hub, raw_properties

TOKEN = b"0123456789abcdef"
SUBSCRIBED_AT = 5000.0
HAS_CLUSTER_ID = 0x0004


def stamped(waited_ms: int, age_seconds: float, token: bytes = TOKEN) -> bytes:
    stamp = TIMES.pack(waited_ms, int(1000 * age_seconds)) + token
    raw = raw_properties(message_id="m-1")
    flags = int.from_bytes(raw[:2]) | HAS_CLUSTER_ID
    return flags.to_bytes(2) + raw[2:] + bytes([len(stamp)]) + stamp


@pytest.fixture
def reader() -> StampReader:
    made = StampReader(TOKEN)
    made.note_subscribed(SUBSCRIBED_AT)
    return made


def wait_of(reader: StampReader, age_seconds: float, late_seconds: float = 0.0) -> int:
    return reader.read(stamped(7, age_seconds), SUBSCRIBED_AT + age_seconds + late_seconds)[1]


def test_properties_with_different_stamps_are_parsed_once(reader: StampReader) -> None:
    first, waited_ms = reader.read(stamped(40_000, 1), SUBSCRIBED_AT + 1)
    second, _ = reader.read(stamped(3, 2), SUBSCRIBED_AT + 2)
    assert waited_ms == 40_000
    assert parse(first) is parse(second) and parse(first).message_id == b"\x03m-1"


@pytest.mark.parametrize("raw", (b"", raw_properties(), stamped(9, 1, b"x" * len(TOKEN))))
def test_without_the_token_nothing_is_a_stamp(reader: StampReader, raw: bytes) -> None:
    assert reader.read(raw, SUBSCRIBED_AT + 9) == (raw, 0)


def test_the_time_in_the_socket_counts_from_the_first_delivery_on(reader: StampReader) -> None:
    assert wait_of(reader, 1, late_seconds=20) == pytest.approx(20_007, abs=2)
    assert wait_of(reader, 30) == 7
    assert wait_of(reader, 100, late_seconds=20) == pytest.approx(20_007, abs=10)


def test_a_delivery_may_come_before_the_subscription_is_confirmed() -> None:
    assert wait_of(StampReader(TOKEN), 0) == 7


@pytest.mark.parametrize("drift", (-50e-6, 50e-6))
def test_clocks_that_drift_apart_add_no_wait(reader: StampReader, drift: float) -> None:
    for age_seconds in range(0, 100 * 86_400, 86_400):
        assert wait_of(reader, age_seconds, late_seconds=drift * age_seconds) == 7


def test_a_broker_whose_clock_stood_still_is_believed_after_a_minute(reader: StampReader) -> None:
    waits = [wait_of(reader, age_seconds, late_seconds=10) for age_seconds in range(100)]
    assert set(waits[62:]) == {7}


def test_a_retried_copy_has_the_whole_time_so_far() -> None:
    again = from_hub(body(), headers={names.HEADER_WAITED: 40_000})
    copy = retry(again, names.REASON_NACKED, NOW, held_seconds=2.5)
    assert copy is not None
    assert decoded(copy.first, copy.last).headers[names.HEADER_WAITED] == 42_500


def test_a_wait_that_a_client_claims_is_ignored() -> None:
    assert delivery(body(), headers={names.HEADER_WAITED: 40_000}).waited_ms == 0
