"""Tests that a crash marker remains only if a worker dies between `mark` and `survived`."""

from hashlib import sha256
from itertools import count, islice

import pytest

from router.core.routing.crash_markers import MARKS_BYTES, SLOTS, CrashMarkers, seed_of

SEED = seed_of("15-15_v2.1", "dispatch.00")


@pytest.fixture
def memory() -> memoryview:
    return memoryview(bytearray(MARKS_BYTES))


def crash(memory: memoryview, body: bytes, seed: int = SEED) -> int:
    return CrashMarkers(memory).mark(seed, sha256(body).hexdigest())


def survive(memory: memoryview, body: bytes) -> int:
    marks = CrashMarkers(memory)
    crashes = marks.mark(SEED, sha256(body).hexdigest())
    marks.survived()
    return crashes


def slot_of(body: bytes) -> int:
    return (int(sha256(body).hexdigest()[:15], 16) ^ SEED) % SLOTS


def bodies_in_slot(slot: int, amount: int) -> list[bytes]:
    """Return different bodies whose checksums all select this slot."""
    candidates = (b"%07d" % number for number in count())
    colliding = (body for body in candidates if slot_of(body) == slot)
    return list(islice(colliding, amount))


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
    assert [marks.mark(SEED, digit * 64) for digit in "112"] == [0, 0, 0]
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
    poison, innocent = bodies_in_slot(0, 2)
    crash(memory, poison)
    assert [survive(memory, innocent) for _ in range(3)] == [0, 0, 0]
    assert crash(memory, poison) == 1


@pytest.mark.parametrize("slot", (0, SLOTS - 1))
def test_poison_messages_with_the_same_hash_slot_are_each_remembered_after_two_crashes(
    memory: memoryview, slot: int
) -> None:
    poisons = bodies_in_slot(slot, 3)
    for poison in poisons:
        assert [crash(memory, poison) for _ in range(3)] == [0, 1, 2]
    assert [survive(memory, poison) for poison in poisons] == [2, 2, 2]
    assert not CrashMarkers(memory).has_seen_a_kill


def test_a_poison_message_is_found_again_after_the_marker_that_displaced_it_is_cleared(
    memory: memoryview,
) -> None:
    innocent, poison = bodies_in_slot(0, 2)
    crash(memory, innocent)
    crash(memory, poison)
    survive(memory, innocent)
    assert [crash(memory, poison) for _ in range(3)][-1] == 2


def test_a_poison_message_is_remembered_although_all_slots_hold_old_markers(
    memory: memoryview,
) -> None:
    memory[: 8 * SLOTS] = b"\x01" * 8 * SLOTS
    CrashMarkers(memory).note_kill()
    for earlier_crashes in range(3):
        survive(memory, b"innocent, and redelivered first")
        assert crash(memory, b"poison") == earlier_crashes
    assert CrashMarkers(memory).has_seen_a_kill
