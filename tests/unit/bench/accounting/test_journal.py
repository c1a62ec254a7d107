"""Tests writing and reading journals, and passing their records to the ledger."""

from pathlib import Path

from bench.accounting.journal import NOWHERE, RECORD_BYTES, JournalWriter, RecordKind, feed, records
from bench.accounting.ledger import Ledger

CLIENTS = ["fr.health.a", "fr.health.b"]
INBOXES = ["b.in.message", "a.in.info"]
BIG = 1_791_000_000_000_000


def test_bench_journal_records_are_read_back_as_written(tmp_path: Path) -> None:
    path = tmp_path / "journal"
    writer = JournalWriter(path)
    writer.add(
        RecordKind.RECEIVED,
        1,
        BIG,
        place=501,
        digest=0xFFFF_FFFF,
        marked=True,
        nanoseconds=7,
        redelivered=True,
        delivery_count=300,
        connection=2**16 + 1,
        publish=2**40,
        first_seen=BIG,
    )
    writer.add(RecordKind.CONFIRMED, 0, 1)
    writer.close()
    first, second = records(path)
    assert (first.kind, first.client, first.number, first.place, first.digest) == (
        RecordKind.RECEIVED,
        1,
        BIG,
        501,
        2**32 - 1,
    )
    assert first.marked and first.redelivered and first.nanoseconds == 7
    assert (first.delivery_count, first.connection, first.publish, first.first_seen) == (
        255,
        1,
        2**40,
        BIG,
    )
    assert (
        second.kind == RecordKind.CONFIRMED
        and not (second.marked or second.redelivered)
        and second.nanoseconds > 0
    )


def test_reading_a_bench_journal_ignores_an_incomplete_last_record(tmp_path: Path) -> None:
    path = tmp_path / "journal"
    writer = JournalWriter(path)
    for number in range(3):
        writer.add(RecordKind.CONFIRMED, 0, number)
    writer.close()
    path.write_bytes(path.read_bytes()[:-1])
    assert [record.number for record in records(path)] == [0, 1]
    assert [record.number for record in records(path, RECORD_BYTES)] == [1]


def test_the_bench_journal_buffers_records_until_flushed_or_full(tmp_path: Path) -> None:
    path = tmp_path / "journal"
    writer = JournalWriter(path)
    writer.add(RecordKind.CONFIRMED, 0, 1)
    assert list(records(path)) == []
    writer.flush()
    assert len(list(records(path))) == 1
    for number in range(20_000):
        writer.add(RecordKind.CONFIRMED, 0, number)
    assert len(list(records(path))) > 10_000
    writer.close()
    assert len(list(records(path))) == 20_001


def test_the_loss_check_counts_every_kind_of_journal_record(tmp_path: Path) -> None:
    path = tmp_path / "journal"
    writer = JournalWriter(path)
    writer.add(RecordKind.PUBLISHED, 0, 1, place=0, digest=11)
    writer.add(RecordKind.PUBLISHED, 0, 2, place=NOWHERE, digest=12)
    writer.add(RecordKind.PUBLISHED, 0, 3, place=0, digest=13)
    writer.add(RecordKind.NACKED, 0, 3)
    writer.add(RecordKind.RESENT, 0, 4, place=0, digest=14)
    for number in (1, 2, 4):
        writer.add(RecordKind.CONFIRMED, 0, number)
    writer.add(RecordKind.RECEIVED, 0, 1, place=0, digest=11)
    writer.add(RecordKind.REREAD, 0, 1, place=0, digest=11)
    writer.add(RecordKind.REPORTED, 0, 2, place=300, marked=True)
    writer.add(RecordKind.PARKED, 0, 4)
    writer.add(RecordKind.RECEIVED, NOWHERE, 0, place=0)
    writer.close()
    ledger = Ledger()
    feed(ledger, CLIENTS, INBOXES, records(path))
    verdict = ledger.verdict()
    assert (verdict.published, verdict.resent, verdict.confirmed, verdict.unconfirmed) == (
        3,
        1,
        3,
        1,
    )
    assert (verdict.delivered, verdict.reported, verdict.parked) == (1, 1, 1)
    assert verdict.reports_by_code == {300: 1}
    assert (verdict.reread, verdict.unmarked_duplicates, verdict.marked_duplicates) == (1, 0, 0)
    assert verdict.faults == ("lost=1", "strangers=1")
