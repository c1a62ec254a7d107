"""Tests, without a broker, how recipients record deliveries and recognise redeliveries."""

from collections.abc import Iterator
from pathlib import Path

import pytest

from bench.accounting.journal import NOWHERE, Record, RecordKind, records
from bench.generator.amqp import Address
from bench.generator.jobs import ReadJob, Target, inboxes_of, mailboxes_of, ring
from bench.generator.recipients import FENCE_BODY, Recipients
from bench.messages.bodies import Bodies
from bench.private_hub.hub import make_clients
from router.amqp.headers import entry
from router.core.message.report import report_body
from router.core.protocol.error_codes import Code
from router.names import HEADER_FIRST_SEEN, HEADER_POSSIBLE_DUPLICATE, HEADER_PUBLISH

FIRST = 1000
PAIRS = ring(make_clients(2))
A, B = (client.id for client, _ in PAIRS)
BODIES = Bodies(1, 1.791e9, count=20)


def headers(publish: int, marked: bool = False, first_seen: int = 9) -> bytes:
    mark = entry(HEADER_POSSIBLE_DUPLICATE, True) if marked else b""
    return entry(HEADER_FIRST_SEEN, first_seen) + mark + entry(HEADER_PUBLISH, publish)


def again(raw: bytes, delivery_count: int) -> bytes:
    """Add the delivery count header, as a quorum queue does when it redelivers."""
    return raw + entry("x-delivery-count", delivery_count)


@pytest.fixture
def recipients(tmp_path: Path) -> Iterator[Recipients]:
    mailboxes = mailboxes_of(PAIRS)
    reports = {A: f"{A}.in.info", B: f"{B}.in.info"}
    target = Target(Address("127.0.0.1", 1, "v"), "", "", "")
    made = Recipients(
        ReadJob(
            target,
            reports,
            mailboxes,
            inboxes_of(PAIRS),
            str(tmp_path / "journal"),
            first_number=FIRST,
        )
    )
    yield made
    made._journal.close()


def noted(recipients: Recipients) -> list[Record]:
    recipients._journal.flush()
    return list(records(Path(recipients.job.journal)))


def message(number: int, sender: str = A) -> bytes:
    return BODIES.message(0, sender, B, number).body


def test_the_bench_records_a_delivery_with_its_inbox_and_duplicate_flag(
    recipients: Recipients,
) -> None:
    recipients._take(f"{B}.in.message", headers(1, marked=True), message(FIRST), False)
    (record,) = noted(recipients)
    assert (record.kind, record.client, record.number, record.marked) == (
        RecordKind.RECEIVED,
        0,
        FIRST,
        1,
    )
    assert recipients.job.inboxes[record.place] == f"{B}.in.message" and record.digest


def test_the_bench_credits_an_error_report_only_if_it_reaches_the_original_sender(
    recipients: Recipients,
) -> None:
    body = report_body(
        A, Code.EXPIRED_MESSAGE_BEFORE_ROUTING, "c", f"{A}_{FIRST}", "fr.health.hub_1", 1.0
    )
    recipients._take(f"{A}.in.info", headers(1), body, False)
    recipients._take(f"{B}.in.info", headers(2), body, False)
    right, wrong = noted(recipients)
    assert (right.kind, right.place) == (RecordKind.REPORTED, 400)
    assert (
        wrong.kind == RecordKind.RECEIVED and recipients.job.inboxes[wrong.place] == f"{B}.in.info"
    )


@pytest.mark.parametrize("body", [b"", b"null", b'{"distributionID": "x"}'])
def test_the_bench_records_an_unidentifiable_message_without_a_client(
    recipients: Recipients, body: bytes
) -> None:
    recipients._take(f"{B}.in.message", b"", body, False)
    assert [record.client for record in noted(recipients)] == [NOWHERE]


def test_the_bench_records_messages_of_unknown_senders_but_skips_leftovers_of_earlier_runs(
    recipients: Recipients,
) -> None:
    recipients._take(f"{B}.in.message", headers(1), message(FIRST, "fr.health.stranger"), False)
    recipients._take(f"{B}.in.message", headers(2), message(FIRST - 1), False)
    assert [record.client for record in noted(recipients)] == [NOWHERE]
    assert recipients._counts["leftovers"] == 1


def test_the_bench_consumer_accepts_its_own_end_marker_and_ignores_that_of_another_run(
    recipients: Recipients,
) -> None:
    recipients._take(f"{B}.in.message", b"", FENCE_BODY + b'"other"}', False)
    assert not recipients._fenced
    recipients._take(f"{B}.in.message", b"", recipients._fence, False)
    assert recipients._fenced == {f"{B}.in.message"} and noted(recipients) == []


def copies(recipients: Recipients) -> int:
    return sum(record.kind == RecordKind.RECEIVED for record in noted(recipients))


def test_the_bench_does_not_count_a_broker_redelivery_as_a_hub_duplicate(
    recipients: Recipients,
) -> None:
    """A redelivery may come on the same connection (after a node freeze) or on a new one."""
    queue = f"{B}.in.message"
    recipients._take(queue, headers(1), message(FIRST), False)
    recipients._take(queue, again(headers(1), 1), message(FIRST), True)
    recipients._breaks[queue] += 1
    recipients._take(queue, again(headers(1), 2), message(FIRST), True)
    first, second, third = noted(recipients)
    assert (first.kind, first.redelivered, first.delivery_count, first.connection) == (
        RecordKind.RECEIVED,
        0,
        0,
        0,
    )
    assert (second.kind, second.redelivered, second.delivery_count, second.connection) == (
        RecordKind.REREAD,
        1,
        1,
        0,
    )
    assert (third.kind, third.redelivered, third.delivery_count, third.connection) == (
        RecordKind.REREAD,
        1,
        2,
        1,
    )
    assert {(each.publish, each.first_seen, each.number) for each in (first, second, third)} == {
        (1, 9, FIRST)
    }
    assert recipients._counts["reread"] == 2


@pytest.mark.parametrize(
    ("copy", "redelivered"),
    [
        (headers(1), False),  # one publish that the broker stored twice
        (headers(2), False),
        # Two publishes are two entries, also when the second was given to a dead connection first.
        (headers(2), True),
        (headers(1, first_seen=10), True),
        (headers(1, marked=True), True),
    ],
)
def test_the_bench_counts_a_hub_duplicate_whatever_its_redelivered_flag(
    recipients: Recipients, copy: bytes, redelivered: bool
) -> None:
    queue = f"{B}.in.message"
    recipients._take(queue, headers(1), message(FIRST), False)
    recipients._breaks[queue] += 1
    recipients._take(queue, copy, message(FIRST), redelivered)
    assert copies(recipients) == 2


def test_the_bench_counts_a_redelivery_that_it_never_saw_before_as_a_first_arrival(
    recipients: Recipients,
) -> None:
    recipients._take(f"{B}.in.message", again(headers(1), 1), message(FIRST), True)
    (record,) = noted(recipients)
    assert record.kind == RecordKind.RECEIVED and record.redelivered


def test_the_bench_tracks_redeliveries_separately_for_each_inbox(recipients: Recipients) -> None:
    recipients._take(f"{B}.in.message", headers(1), message(FIRST), False)
    recipients._take(f"{B}.in.ack", headers(1), message(FIRST), True)
    assert copies(recipients) == 2
