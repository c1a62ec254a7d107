"""Tests the vehicle state: the newest one wins, lasts a day, and each client has a size limit."""

import tracemalloc
from itertools import permutations

import pytest
from msgspec import DecodeError

from router.conversions.vehicles import Fleet, StoredVehicle
from router.core.routing.fleets import CLIENT_MAX_BYTES, KEPT_SECONDS, Fleets, fits

MIB = 1024 * 1024
FIRST, SECOND, THIRD = (
    Fleet((StoredVehicle(name, "", None, "SMUR", None, True),)) for name in "abc"
)


def test_the_newest_vehicle_state_wins_regardless_of_arrival_order_and_clock_skew() -> None:
    ahead, behind = Fleets(), Fleets()
    records = [ahead.put("samu", "k", fleet, 100.0, MIB) for fleet in (FIRST, SECOND)]
    behind.take(records[-1])
    records.append(behind.put("samu", "k", THIRD, 90.0, MIB))
    for order in permutations(records):
        reader = Fleets()
        for record in order:
            reader.take(record)
        assert reader.get("samu", "k", 100.0) == THIRD


def test_the_vehicle_state_of_a_case_expires_after_a_day() -> None:
    fleets = Fleets()
    fleets.put("samu", "k", FIRST, 100.0, MIB)
    assert [fleets.get("samu", "k", now + KEPT_SECONDS) for now in (99.0, 101.0)] == [FIRST, None]


@pytest.mark.ci
def test_a_client_that_floods_the_vehicle_store_evicts_only_its_own_oldest_cases() -> None:
    writer, reader = Fleets(), Fleets()
    records = [writer.put("quiet", "k", FIRST, 0.0, MIB)]
    records += [writer.put("flood", f"{number:032}", SECOND, number, MIB) for number in range(3000)]
    tracemalloc.start()
    try:
        for record in records:
            reader.take(bytes(bytearray(record)))
        assert tracemalloc.get_traced_memory()[0] < 1.5 * CLIENT_MAX_BYTES
    finally:
        tracemalloc.stop()
    for fleets in (writer, reader):
        fleets.take(records[1])  # as when the stream is read again
        assert [fleets.get("flood", f"{number:032}", 0.0) for number in (0, 2500, 2999)] == [
            None,
            SECOND,
            SECOND,
        ]
        assert fleets.get("quiet", "k", 0.0) == FIRST


def test_a_flood_does_not_push_the_vehicle_states_of_other_clients_out_of_their_stream() -> None:
    writer, large = Fleets(), Fleet((StoredVehicle("x" * 60_000, "", None, "SMUR", None, True),))
    stream = [writer.put("quiet", f"{number}", FIRST, 0.0, MIB) for number in range(300)]
    stream += [writer.put("flood", f"{number}", large, number, MIB) for number in range(100)]
    late, kept = Fleets(), stream[-20:]
    for body in kept:
        late.take(body)
    assert sum(map(len, kept)) < 3 * MIB
    assert [late.get("quiet", f"{number}", 100.0) for number in range(300)] == [FIRST] * 300


def test_an_expired_case_is_not_rewritten_to_the_vehicle_stream() -> None:
    fleets = Fleets()
    fleets.put("samu", "expired", FIRST, 0.0, MIB)
    assert b"expired" not in fleets.put("samu", "new", FIRST, KEPT_SECONDS + 1, MIB)


def test_a_malformed_vehicle_state_raises_a_decode_error() -> None:
    for body in (b"", b"{}", b"\xff"):
        with pytest.raises(DecodeError):
            Fleets().take(body)


def test_a_vehicle_state_belongs_to_one_case_of_one_client() -> None:
    fleets = Fleets()
    fleets.put("samu", "k", FIRST, 0.0, MIB)
    assert fleets.get("other", "k", 0.0) is fleets.get("samu", "other", 0.0) is None


def test_older_vehicle_states_are_rewritten_with_a_new_one_only_within_the_message_size_limit() -> (
    None
):
    """The broker would close the channel of a larger message."""
    large = Fleet((StoredVehicle("x" * 10_000, "", None, "SMUR", None, True),))
    assert fits(large, 11_000) and not fits(large, 10_000)
    for max_bytes, is_renewed in ((MIB, True), (11_000, False)):
        fleets = Fleets()
        fleets.put("samu", "older", large, 0.0, MIB)
        assert (b"older" in fleets.put("samu", "k", large, 0.0, max_bytes)) is is_renewed


def test_a_client_beyond_its_memory_limit_loses_its_own_oldest_vehicle_state() -> None:
    fleets = Fleets()
    large = Fleet((StoredVehicle("x" * (CLIENT_MAX_BYTES // 3), "", None, "SMUR", None, True),))
    cases = [("other", "a"), ("samu", "a"), ("samu", "b"), ("samu", "b"), ("samu", "c")]
    for now, case in enumerate(cases):
        fleets.put(*case, large, now, MIB)
    assert [case for case in cases if fleets.get(*case, 9.0) is None] == [("samu", "a")]
