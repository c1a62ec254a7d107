"""What recipients know of vehicles, as one process after the other learns it."""

import pytest
from msgspec import DecodeError

from router.conversions.vehicles import Fleet, Told
from router.core.fleets import KEPT_SECONDS, Fleets

FIRST, SECOND = Fleet(left_out=("a",)), Fleet(told=(Told("m", {"a": "PEC"}),))


def test_others_learn_what_one_writes_and_it_keeps_its_own_newest() -> None:
    writer, reader = Fleets("writer"), Fleets("reader")
    records = [writer.record("k", fleet, 100.0) for fleet in (FIRST, SECOND)]
    for record in records:
        writer.keep(record)
    assert writer.get("k") == SECOND
    writer.take(records[0])  # the stream tells its own records late
    assert writer.get("k") == SECOND and reader.get("k") is None
    for record in records:
        assert reader.take(record) == ""
    assert reader.get("k") == SECOND


def test_a_mark_is_told_to_the_one_that_wrote_it_and_is_no_fleet() -> None:
    writer, reader = Fleets("writer"), Fleets("reader")
    mark = writer.mark("mark 1", 100.0)
    assert (writer.take(mark), reader.take(mark)) == ("mark 1", "")
    assert len(writer) == len(reader) == 0


def test_what_is_older_than_a_day_is_forgotten() -> None:
    fleets = Fleets("me")
    fleets.keep(fleets.record("old", FIRST, 100.0))
    fleets.keep(fleets.record("kept", FIRST, 200.0))
    fleets.keep(fleets.record("new", FIRST, 101.0 + KEPT_SECONDS))
    assert (fleets.get("old"), fleets.get("kept")) == (None, FIRST)


def test_what_is_no_record_is_refused() -> None:
    for body in (b"", b"{}", b"\xff"):
        with pytest.raises(DecodeError):
            Fleets("me").take(body)
