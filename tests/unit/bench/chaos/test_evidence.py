"""Tests the table of unflagged duplicates that a failed chaos run saves."""

from bench.accounting.journal import NOWHERE, Record, RecordKind
from bench.chaos.evidence import COPIES_HEADING, unmarked_copies

SENDERS = ("fr.health.a", "fr.health.b")
INBOXES = ("b.in.message", "a.in.message")


def reading(
    number: int,
    publish: int,
    *,
    kind: RecordKind = RecordKind.RECEIVED,
    client: int = 0,
    marked: int = 0,
) -> Record:
    return Record(
        kind=kind,
        marked=marked,
        client=client,
        place=1,
        redelivered=1,
        delivery_count=2,
        connection=3,
        digest=99,
        publish=publish,
        first_seen=17,
        number=number,
        nanoseconds=1_500_000_000,
    )


def test_the_evidence_of_a_chaos_run_lists_only_duplicates_that_lack_the_duplicate_flag() -> None:
    found = [
        reading(1, 11),
        reading(2, 12),
        reading(2, 13, marked=1),
        reading(1, 14, client=1),
        reading(1, 11, kind=RecordKind.REREAD),
        reading(1, 15),
        reading(3, 16, kind=RecordKind.CONFIRMED),
        reading(4, 17, client=NOWHERE),
        reading(4, 17, client=NOWHERE),
    ]
    rows = [
        dict(zip(COPIES_HEADING, row, strict=True))
        for row in unmarked_copies(found, SENDERS, INBOXES)
    ]
    assert [(row["message"], row["what"], row["publish"]) for row in rows] == [
        ("fr.health.a_1", "received", "11"),
        ("fr.health.a_1", "reread", "11"),
        ("fr.health.a_1", "received", "15"),
    ]
    assert rows[0] == {
        "message": "fr.health.a_1",
        "at_s": "1.500000",
        "what": "received",
        "inbox": "a.in.message",
        "marked": "0",
        "redelivered": "1",
        "delivery_count": "2",
        "connection": "3",
        "publish": "11",
        "first_seen_ms": "17",
    }
