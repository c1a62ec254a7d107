"""Tests that repeated and late messages get the duplicate flag, within bounded memory."""

from collections import deque
from itertools import count

import pytest
from hypothesis import given
from hypothesis import strategies as st

from router.core.publishing import duplicates
from router.core.publishing.duplicates import (
    LATE_SECONDS,
    NEWEST_SECONDS,
    SENDERS_MAX,
    WINDOW_IDS,
    WINDOW_SECONDS,
    DuplicateWindow,
)
from router.core.routing.decisions import Facts

NOW = 1_791_000_000.0
IDS = map(str, count())


def repeated(window: DuplicateWindow, client: str, distribution_id: str, now: float) -> bool:
    return window.add_and_check(
        client, Facts(distribution_id, client, sent_at=NOW + now), now, NOW + now
    )


def late(
    window: DuplicateWindow, sent: float, came: float, sender: str = "a", client: str = "a"
) -> bool:
    """Return whether a message with a new id is flagged. Times are seconds after NOW."""
    return window.add_and_check(
        client, Facts(next(IDS), sender, sent_at=NOW + sent), came, NOW + came
    )


def held_ids(window: DuplicateWindow) -> int:
    return sum(len(order) for _, order in window._ids.values())


def test_a_message_id_repeated_within_the_window_is_flagged_as_a_duplicate() -> None:
    window = DuplicateWindow()
    assert not repeated(window, "a", "id-1", 0.0)
    assert not repeated(window, "a", "id-2", 0.0)
    assert repeated(window, "a", "id-1", 1.0)
    assert repeated(window, "a", "id-1", WINDOW_SECONDS)


def test_the_same_message_id_from_another_client_is_not_a_duplicate() -> None:
    window = DuplicateWindow()
    assert not repeated(window, "a", "id-1", 0.0)
    assert not repeated(window, "b", "id-1", 0.0)


def test_duplicate_detection_forgets_an_id_ten_minutes_after_its_last_arrival() -> None:
    window = DuplicateWindow()
    repeated(window, "a", "id-1", 0.0)
    assert repeated(window, "a", "id-1", WINDOW_SECONDS - 1)  # seen again: remembered from here on
    assert repeated(window, "a", "id-1", 2 * WINDOW_SECONDS - 2)
    assert not repeated(window, "a", "id-1", 4 * WINDOW_SECONDS)


def test_duplicate_detection_forgets_an_id_after_ten_thousand_newer_ones() -> None:
    """The message that is being checked counts as one of the ten thousand."""
    window = DuplicateWindow()
    repeated(window, "a", "first", 0.0)
    for number in range(WINDOW_IDS - 2):
        assert not repeated(window, "a", f"id-{number}", 0.0)
    assert repeated(window, "a", "first", 0.0)
    for number in range(WINDOW_IDS):
        repeated(window, "a", f"other-{number}", 0.0)
    assert not repeated(window, "a", "first", 0.0)


def test_duplicate_detection_stores_a_bounded_number_of_ids_per_client() -> None:
    window = DuplicateWindow()
    for number in range(3 * WINDOW_IDS):
        repeated(window, "flood", f"id-{number}", 0.0)
        repeated(window, "echo", "the same", 0.0)
    assert held_ids(window) == 2 * WINDOW_IDS
    assert [len(seen) for seen, _ in window._ids.values()] == [WINDOW_IDS, 1]


def test_duplicate_detection_drops_the_ids_of_idle_clients_only() -> None:
    window = DuplicateWindow()
    repeated(window, "idle", "id", 0.0)
    repeated(window, "busy", "id", WINDOW_SECONDS)
    window.forget_idle(WINDOW_SECONDS + 1)
    assert held_ids(window) == 1
    assert repeated(window, "busy", "id", WINDOW_SECONDS + 1)
    assert not repeated(window, "idle", "id", WINDOW_SECONDS + 1)


arrivals = st.lists(
    st.tuples(
        st.sampled_from("ab"), st.integers(0, 6), st.sampled_from((0.0, 0.0, 1.0, 200.0, 601.0))
    ),
    max_size=60,
)


@given(arrivals)
def test_duplicate_detection_agrees_with_a_naive_reference_implementation(
    sent: list[tuple[str, int, float]],
) -> None:
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(duplicates, "WINDOW_IDS", 5)
        window, now = DuplicateWindow(), 0.0
        naive: dict[str, deque[tuple[str, float]]] = {name: deque(maxlen=5) for name in "ab"}
        for client, number, step in sent:
            now += step
            if step > 500:
                window.forget_idle(now)
            last = list(naive[client])
            # The newcomer takes the place of the oldest.
            inside = {name for name, when in last[-4:] if when >= now - WINDOW_SECONDS}
            assert repeated(window, client, str(number), now) is (str(number) in inside)
            naive[client].append((str(number), now))


# ---- late messages -------------------------------------------------------------------------------


@pytest.mark.parametrize("clock_ahead_seconds", [0, 120, -120, 7200, -7200, -400 * 86_400])
def test_a_message_arriving_after_a_newer_one_is_a_possible_duplicate_despite_clock_skew(
    clock_ahead_seconds: int,
) -> None:
    window = DuplicateWindow()
    sent_and_came = [(0, 0), (40, 40), (40, 40), (1, 41), (2, 41), (39, 41), (40, 41), (42, 42)]
    marks = [late(window, sent + clock_ahead_seconds, came) for sent, came in sent_and_came]
    assert marks == [False, False, False, True, True, True, False, False]


def test_a_message_out_of_order_by_less_than_a_second_is_not_flagged_as_a_duplicate() -> None:
    window = DuplicateWindow()
    assert [late(window, sent, 2) for sent in (1.9, 1.0, 0.5)] == [False, False, True]


def test_duplicate_and_late_messages_both_update_the_ids_kept_for_duplicate_detection() -> None:
    window = DuplicateWindow()
    assert not repeated(window, "a", "id", 0)
    assert repeated(window, "a", "id", 40)
    assert window.add_and_check("a", Facts("late", "a", sent_at=NOW + 20), 41, NOW + 41)
    assert repeated(window, "a", "late", 42)


def test_message_order_is_tracked_separately_for_each_sender_behind_a_partner_hub() -> None:
    window = DuplicateWindow()
    assert not late(window, 60, 0, "fast", "partner")
    assert not late(window, -60, 0, "slow", "partner")
    assert late(window, -61, 0, "slow", "partner")


def test_a_client_cannot_get_messages_of_another_client_flagged_as_out_of_order() -> None:
    window = DuplicateWindow()
    assert not late(window, 60, 0, "a", "other")
    assert not late(window, 0, 0, "a", "a")


def test_a_send_date_far_in_the_future_does_not_disturb_out_of_order_detection() -> None:
    window = DuplicateWindow()
    assert [late(window, sent, 10) for sent in (5, 10**9, 10, 7)] == [False, False, False, True]


def test_a_sender_whose_clock_is_set_back_is_flagged_out_of_order_for_a_day_at_most() -> None:
    window = DuplicateWindow()
    late(window, 0, 0)
    assert late(window, -(10**9), NEWEST_SECONDS)
    assert not late(window, -(10**9) + 2, NEWEST_SECONDS + 1)
    assert late(window, -(10**9) + 1, NEWEST_SECONDS + 1)


def test_order_tracking_evicts_the_least_recent_sender_of_a_partner_hub_at_its_limit() -> None:
    window = DuplicateWindow()
    for sender, sent in (("busy", 0), ("silent", 0), ("busy", 1)):
        late(window, sent, 1, sender)
    for number in range(SENDERS_MAX - 1):
        late(window, 1, 1, f"sender-{number}")
    assert len(window._newest["a"]) == SENDERS_MAX
    assert late(window, -1, 1, "busy") and not late(window, -1, 1, "silent")


def test_order_tracking_keeps_the_last_send_date_of_an_idle_client_for_a_day() -> None:
    window = DuplicateWindow()
    late(window, 0, 0)
    window.forget_idle(NEWEST_SECONDS)
    assert late(window, -1, NEWEST_SECONDS)
    window.forget_idle(NEWEST_SECONDS + 1)
    assert not window._newest


def test_a_worker_that_takes_over_a_queue_flags_old_messages_as_possible_duplicates() -> None:
    window = DuplicateWindow(started_at=NOW)
    assert [late(window, sent, 50) for sent in (10, 11, 12, 50 - LATE_SECONDS, 50)] == [
        True,
        True,
        True,
        False,
        False,
    ]


def test_a_worker_that_opens_a_new_channel_flags_old_messages_as_possible_duplicates() -> None:
    window = DuplicateWindow(started_at=NOW)
    assert not late(window, 1, 1)
    assert not late(window, 2, 30), "a backlog of which it has seen all"
    window.note_new_channel()
    assert late(window, 3, 50)


def test_the_backlog_after_a_restart_is_not_flagged_as_possible_duplicates() -> None:
    window = DuplicateWindow(started_at=NOW)
    assert not any(late(window, sent, 2) for sent in range(-300, 3))


def test_a_sender_with_a_slow_clock_is_flagged_as_out_of_order_only_briefly_after_a_takeover() -> (
    None
):
    window = DuplicateWindow(started_at=NOW - 86_400)
    assert [late(window, came - 60, came) for came in (0, 30, 60, 90)] == [True, True, False, False]
    assert not late(window, 90 - 3600, 90, "an hour behind")
