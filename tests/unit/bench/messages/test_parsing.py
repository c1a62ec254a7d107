"""Tests how the bench extracts number, duplicate flag and status code from a delivery."""

import pytest

from bench.messages.bodies import INVALID, MIXES, Bodies, spoil
from bench.messages.parsing import MARKED, read
from bench.private_hub.forwarders import PACK
from router.amqp.headers import entry
from router.core.message.report import report_body
from router.core.protocol.error_codes import Code
from router.names import (
    HEADER_CLIENT,
    HEADER_FIRST_SEEN,
    HEADER_POSSIBLE_DUPLICATE,
    HEADER_PUBLISH,
)
from validators import load_pack

A, B = "fr.health.bench.c01", "fr.health.bench.c02"
BODIES = Bodies(1, 1_791_000_000.0, MIXES["all"], count=300)


def headers(**more: int | bool | str) -> bytes:
    """Encode headers as the hub does. The result can stand in for an AMQP property list."""
    named = {
        "first": HEADER_FIRST_SEEN,
        "publish": HEADER_PUBLISH,
        "mark": HEADER_POSSIBLE_DUPLICATE,
        "count": "x-dc",
    }
    return entry(HEADER_CLIENT, A) + b"".join(entry(named[n], value) for n, value in more.items())


def test_the_bench_reads_client_and_number_from_every_message_type() -> None:
    for number in range(300):
        arrival = read(b"", BODIES.message(0, A, B, number).body)
        assert arrival is not None
        assert (arrival.client, arrival.number, arrival.status_code, arrival.marked) == (
            A,
            number,
            0,
            False,
        )


def test_the_bench_reads_client_and_number_from_xml_messages_and_reports() -> None:
    pack = load_pack(PACK)
    for number in range(30):
        arrival = read(b"", pack.xml.write_message(BODIES.message(0, A, B, number).body))
        assert arrival is not None and (arrival.client, arrival.number, arrival.status_code) == (
            A,
            number,
            0,
        )
    report = report_body(A, Code.INVALID_MESSAGE, "cause", f"{A}_77", "fr.health.hub_1", 1.0)
    arrival = read(b"", pack.xml.write_message(report))
    assert arrival is not None and (arrival.client, arrival.number, arrival.status_code) == (
        A,
        77,
        300,
    )


def test_the_bench_digest_of_a_delivery_depends_only_on_its_body() -> None:
    body = BODIES.message(0, A, B, 1).body
    first, same, other = read(b"", body), read(b"x", bytes(body)), read(b"", body[:-1])
    assert first is not None and same is not None and other is not None
    assert first.digest == same.digest != other.digest


@pytest.mark.parametrize(("value", "marked"), [(True, True), (False, False)])
def test_the_bench_counts_the_possible_duplicate_header_only_when_it_is_boolean_true(
    value: bool, marked: bool
) -> None:
    arrival = read(headers(mark=value, publish=3), BODIES.message(0, A, B, 1).body)
    assert arrival is not None and arrival.marked is marked
    assert (MARKED in headers(mark=value)) is marked


def test_the_bench_attributes_an_error_report_to_the_message_it_references() -> None:
    body = report_body(A, Code.INVALID_MESSAGE, "cause", f"{A}_77", "fr.health.hub_1", 1.0)
    arrival = read(headers(mark=True), body)
    assert arrival is not None
    assert (arrival.client, arrival.number, arrival.status_code, arrival.marked) == (
        A,
        77,
        300,
        True,
    )


def test_the_bench_cannot_attribute_an_error_report_without_a_usable_reference() -> None:
    for reference in ("distributionId_could_not_be_extracted", f"{A}_x"):
        body = report_body(A, Code.INVALID_MESSAGE, "cause", reference, "fr.health.hub_123", 1.0)
        assert read(b"", body) is None


def test_the_bench_matches_error_reports_to_each_kind_of_invalid_message() -> None:
    from router.core.message.envelope import reference_id

    for way in INVALID:
        for number in range(30):
            spoiled = spoil(BODIES.message(0, A, B, number), way)
            body = report_body(
                A, Code(spoiled.refusal), "c", reference_id(spoiled.body), "fr.health.hub_1", 1.0
            )
            arrival = read(b"", body)
            assert arrival is not None and (arrival.client, arrival.number) == (A, number), way


@pytest.mark.parametrize(
    "body", [b"", b"null", b"[]", b'{"distributionID":"no number_"}', b"\xff" * 50]
)
def test_the_bench_parser_returns_none_for_an_unidentifiable_body(body: bytes) -> None:
    assert read(b"", body) is None


def entry_of(raw_properties: bytes, number: int = 1) -> tuple[int, int, int, bool]:
    arrival = read(raw_properties, BODIES.message(0, A, B, number).body)
    assert arrival is not None
    return arrival.entry


def test_the_bench_recognises_a_redelivery_despite_its_delivery_count_header() -> None:
    """The broker adds a delivery count header when it redelivers a message."""
    assert entry_of(headers(publish=5, first=9)) == entry_of(headers(count=1, publish=5, first=9))


@pytest.mark.parametrize(
    ("raw", "number"),
    [
        (headers(publish=6, first=9), 1),
        (headers(publish=5, first=8), 1),
        (headers(publish=5, first=9, mark=True), 1),
        (headers(publish=5, first=9), 2),
    ],
)
def test_the_bench_tells_hub_publishes_apart_by_sequence_first_seen_time_duplicate_flag_or_body(
    raw: bytes, number: int
) -> None:
    assert entry_of(raw, number) != entry_of(headers(publish=5, first=9))


def test_the_bench_reads_a_truncated_publish_sequence_header_as_zero() -> None:
    assert entry_of(headers(publish=5)[:-3])[0] == 0
