"""Tests that a crash marker remains only if a worker dies between `mark` and `survived`."""

from itertools import count
from zlib import crc32

import pytest

from router.core.routing.crash_markers import MARKS_BYTES, SLOTS, CrashMarkers, seed_of

SEED = seed_of("15-15_v2.1", "dispatch.00")


@pytest.fixture
def memory() -> memoryview:
    return memoryview(bytearray(MARKS_BYTES))


def crash(memory: memoryview, body: bytes, seed: int = SEED) -> int:
    return CrashMarkers(memory).mark(seed, body)


def survive(memory: memoryview, body: bytes) -> int:
    marks = CrashMarkers(memory)
    crashes = marks.mark(SEED, body)
    marks.survived()
    return crashes


@pytest.mark.parametrize("body", (b"", b"poison"))
def test_a_message_is_remembered_as_poison_after_two_worker_crashes(
    memory: memoryview, body: bytes
) -> None:
    assert [crash(memory, body) for _ in range(4)] == [0, 1, 2, 2]
    assert [survive(memory, body) for _ in range(2)] == [2, 2]


def test_processing_a_message_successfully_clears_its_crash_marker(memory: memoryview) -> None:
    crash(memory, b"innocent")
    assert survive(memory, b"innocent") == 1
    assert not any(memory)


def test_nested_processing_of_messages_leaves_no_crash_marker(memory: memoryview) -> None:
    marks = CrashMarkers(memory)
    assert [marks.mark(SEED, body) for body in (b"held", b"held", b"given up")] == [0, 0, 0]
    marks.survived()
    marks.survived()
    assert not any(memory)


def test_crashes_on_the_same_body_are_counted_separately_per_queue_and_vhost(
    memory: memoryview,
) -> None:
    seeds = SEED, seed_of("15-15_v2.1", "dispatch.01"), seed_of("15-15_v2.0", "dispatch.00")
    assert [crash(memory, b"{}", seed) for seed in seeds] == [0, 0, 0]


def test_a_message_with_the_same_hash_slot_as_a_poison_message_leaves_its_crash_count_alone(
    memory: memoryview,
) -> None:
    slot = crc32(b"poison", SEED) % SLOTS
    other = next(
        body
        for body in (b"%06d" % number for number in count())
        if crc32(body, SEED) % SLOTS == slot
    )
    crash(memory, b"poison")
    assert [survive(memory, other) for _ in range(3)] == [0, 0, 0]
    assert crash(memory, b"poison") == 1
