"""Tests the counting of outstanding messages and delivery gaps from growing journals."""

from collections.abc import Iterator
from pathlib import Path

import pytest

from bench.accounting.journal import JournalWriter, RecordKind
from bench.chaos.tail import NANOSECONDS, Tail, longest_gap

BEGIN = 10 * NANOSECONDS


class Written:
    """A senders' and a recipients' journal, with times in milliseconds since BEGIN."""

    def __init__(self, folder: Path) -> None:
        self.paths = folder / "sent", folder / "read"
        self._sent, self._read = (JournalWriter(path) for path in self.paths)

    def sent(self, kind: RecordKind, number: int, at: float, client: int = 0) -> None:
        """Write a sender's record. Each client sends to the inbox that has the client's index."""
        self._sent.add(kind, client, number, client, nanoseconds=BEGIN + int(at * 1e6))
        self._sent.flush()

    def read(
        self,
        number: int,
        at: float,
        client: int = 0,
        kind: RecordKind = RecordKind.RECEIVED,
        place: int = 0,
    ) -> None:
        self._read.add(kind, client, number, place, nanoseconds=BEGIN + int(at * 1e6))
        self._read.flush()

    def close(self) -> None:
        self._sent.close()
        self._read.close()


@pytest.fixture
def written(tmp_path: Path) -> Iterator[Written]:
    written = Written(tmp_path)
    yield written
    written.close()


def at(milliseconds: float) -> int:
    return BEGIN + int(milliseconds * 1e6)


def test_the_chaos_monitor_counts_confirmed_but_undelivered_messages_at_a_given_time(
    written: Written,
) -> None:
    for number in range(5):
        written.sent(RecordKind.PUBLISHED, number, 0)
        written.sent(RecordKind.CONFIRMED, number, number)
    written.read(0, 2.5)
    written.read(1, 3.5, kind=RecordKind.REPORTED, place=500)
    tail = Tail(written.paths)
    tail.advance(at(3))
    assert tail.owed == 3, "1, 2 and 3: 0 has come, 4 is not confirmed yet"
    assert tail.owes_nothing_before(at(0.5)) and not tail.owes_nothing_before(at(1))
    tail.advance(at(10))
    assert tail.owed == 3, "2, 3 and 4"


def test_the_chaos_monitor_reads_each_new_journal_record_once(written: Written) -> None:
    tail = Tail(written.paths)
    written.sent(RecordKind.CONFIRMED, 1, 1)
    tail.advance(at(0))
    assert tail.owed == 0
    tail.advance(at(1))
    assert tail.owed == 1
    written.read(1, 2)
    written.sent(RecordKind.CONFIRMED, 2, 3)
    tail.advance(at(5))
    assert tail.owed == 1 and not tail.owes_nothing_before(at(3))


def test_the_chaos_monitor_does_not_wait_for_a_message_that_arrived_twice_before_its_confirm(
    written: Written,
) -> None:
    written.read(1, 1)
    written.read(1, 2)
    written.sent(RecordKind.CONFIRMED, 1, 3)
    # The same number of another client is another publish.
    written.sent(RecordKind.CONFIRMED, 1, 3, client=1)
    tail = Tail(written.paths)
    tail.advance(at(4))
    assert tail.owed == 1


def test_the_chaos_monitor_does_not_wait_for_a_nacked_publish(written: Written) -> None:
    written.sent(RecordKind.PUBLISHED, 1, 0)
    written.sent(RecordKind.NACKED, 1, 1)
    tail = Tail(written.paths)
    tail.advance(at(4))
    assert tail.owed == 0


def test_the_chaos_monitor_measures_the_overall_and_the_worst_per_inbox_delivery_gap(
    written: Written,
) -> None:
    """Inbox 1 awaits three messages from 50 ms on, gets an old duplicate, then a slow backlog."""
    for number, due in ((1, 0), (2, 50), (3, 50), (4, 50)):
        written.sent(RecordKind.PUBLISHED, number, due, client=1)
    arrivals = [(when, 0, when) for when in range(0, 1000, 100)] + [
        (10, 1, 1),
        (400, 1, 1),
        (750, 1, 2),
        (880, 1, 3),
    ]
    for when, place, number in sorted(arrivals):
        written.read(number, when, client=place, place=place)
    tail = Tail(written.paths)
    tail.advance(at(1000))
    tail.forget_before(at(100))
    everybody, one = tail.gaps(at(100), at(900))
    assert everybody == pytest.approx(0.1)
    assert one == pytest.approx(0.7), "from 50, before the fault, to 750"
    everybody, one = tail.gaps(at(100), at(3000))
    assert everybody == pytest.approx(2.1) and one == pytest.approx(2.12), (
        "to the end, when nothing comes any more"
    )


def test_the_delivery_gap_ignores_idle_inboxes_and_counts_a_resend_from_its_first_attempt(
    written: Written,
) -> None:
    written.sent(RecordKind.PUBLISHED, 1, 0)
    written.read(1, 10)
    written.sent(RecordKind.PUBLISHED, 2, 9000)
    written.sent(RecordKind.RESENT, 3, 9000)
    written.read(3, 9300)
    tail = Tail(written.paths)
    tail.advance(at(20_000))
    assert tail.gaps(at(5), at(20_000))[1] == pytest.approx(0.3)


def test_the_chaos_monitor_does_not_measure_a_gap_from_an_arrival_that_it_has_discarded(
    written: Written,
) -> None:
    written.read(1, 0, place=3)
    tail = Tail(written.paths)
    tail.advance(at(9500))
    tail.forget_before(at(9100))
    assert tail.gaps(at(9100), at(9200)) == (pytest.approx(0.1), 0)


def test_a_period_without_deliveries_counts_entirely_as_a_delivery_gap() -> None:
    assert longest_gap((), at(0), at(2500)) == pytest.approx(2.5)
    assert longest_gap((at(-500), at(3000)), at(0), at(2500)) == pytest.approx(3.0)
