"""Tests which evidence makes a message poison, and that no innocent message is taken for it."""

import pytest

from router import names
from router.core.routing.crash_markers import MARKS_BYTES, POISON_CRASHES, CrashMarkers
from router.core.routing.delivery import Delivery, Role
from router.core.routing.poison import ALONE_COUNT, POISON_COUNT, Suspects, is_poison
from tests.unit.router.core.making import delivery

OLD, NEW = (4, 2), (4, 3)
PREFETCH = 100


def redelivered(count: int, acquired: int = 0) -> Delivery:
    headers = {"x-delivery-count": count, **({"x-acquired-count": acquired} if acquired else {})}
    return delivery(b"body", redelivered=True, headers=headers)


def suspects(has_seen_a_kill: bool = False) -> Suspects:
    markers = CrashMarkers()
    if has_seen_a_kill:
        markers.note_kill()
    return Suspects(markers, seed=1)


@pytest.mark.parametrize(
    ("is_redelivered", "crashes", "count", "verdict"),
    [
        (True, POISON_CRASHES - 1, POISON_COUNT - 1, False),
        (True, POISON_CRASHES, 0, True),
        (True, 0, POISON_COUNT, True),
        (False, POISON_CRASHES, POISON_COUNT, False),
    ],
)
def test_only_a_redelivered_message_with_enough_crashes_or_deliveries_is_poison(
    is_redelivered: bool, crashes: int, count: int, verdict: bool
) -> None:
    message = delivery(b"body", redelivered=is_redelivered)
    message.crashes, message.delivery_count = crashes, count
    assert is_poison(message) is verdict


@pytest.mark.parametrize(
    ("count", "prefetch", "has_seen_a_kill", "is_alone"),
    [
        (ALONE_COUNT - 1, PREFETCH, False, False),
        (ALONE_COUNT, PREFETCH, False, True),
        (POISON_COUNT, PREFETCH, False, False),
        (ALONE_COUNT, 1, False, False),
        (ALONE_COUNT, PREFETCH, True, False),
    ],
)
def test_a_suspect_is_processed_alone_unless_crash_markers_can_identify_the_poison(
    count: int, prefetch: int, has_seen_a_kill: bool, is_alone: bool
) -> None:
    assert suspects(has_seen_a_kill).must_come_alone(redelivered(count), prefetch, OLD) is is_alone


@pytest.mark.parametrize(
    ("series", "count", "acquired", "trusted"),
    [(OLD, 2, 1, 2), (NEW, 99, 1, 1), (NEW, 1, 5, 1), (NEW, 2, 0, 2)],
)
def test_a_delivery_count_that_a_client_may_have_forged_is_limited_by_the_brokers_own(
    series: tuple[int, int], count: int, acquired: int, trusted: int
) -> None:
    message = redelivered(count, acquired)
    suspects().must_come_alone(message, PREFETCH, series)
    assert message.delivery_count == trusted


def test_a_redelivery_with_malformed_properties_is_not_isolated_as_suspected_poison() -> None:
    message = delivery(b"body", redelivered=True, raw=b"\xff")
    assert suspects().must_come_alone(message, PREFETCH, NEW) is False


@pytest.mark.parametrize("series", [OLD, NEW])
@pytest.mark.parametrize("count", [ALONE_COUNT, POISON_COUNT, 45])
def test_a_dead_letters_inherited_delivery_count_makes_it_neither_a_suspect_nor_poison(
    series: tuple[int, int], count: int
) -> None:
    headers = {"x-delivery-count": count, "x-acquired-count": count}
    dead = delivery(
        b"body", role=Role.DEAD_INBOX, exchange=names.DEAD_INBOX, redelivered=True, headers=headers
    )
    assert not suspects().must_come_alone(dead, PREFETCH, series) and not is_poison(dead)


@pytest.mark.parametrize("has_seen_a_kill", [False, True])
def test_after_a_worker_is_killed_a_high_delivery_count_alone_no_longer_makes_a_message_poison(
    has_seen_a_kill: bool,
) -> None:
    message = redelivered(POISON_COUNT)
    suspects(has_seen_a_kill).mark(message)
    assert is_poison(message) is not has_seen_a_kill


def test_after_a_worker_is_killed_a_high_delivery_count_with_a_crash_marker_means_poison() -> None:
    shared = memoryview(bytearray(MARKS_BYTES))
    crashed = CrashMarkers(shared)
    message = redelivered(POISON_COUNT)
    crashed.mark(1, message.body_sha256)
    crashed.note_kill()
    Suspects(CrashMarkers(shared), seed=1).mark(message)
    assert message.crashes == 1 and is_poison(message)
