"""No clock that is wrong for less than an hour deletes a trace, or keeps one for good."""

import pytest

from storage.database import transaction
from tests.unit.watch.making import HUB, NOW, event
from tests.unit.watch.traces.playing import DAY, HOUR, Played

ERRORS = [
    errors for days in (-40, -2, 2, 45, 3650) for errors in ((days, 0), (0, days), (days, days))
]
each_error = pytest.mark.parametrize(("watch_days", "router_days"), [*ERRORS, (45, -40), (-40, 45)])


def check(played: Played, began: float = NOW) -> None:
    """Check that exactly the last days are kept, and that the stated period says so."""
    kept = set(played.kept())
    kept_from = played.now - played.days * DAY
    coverage = played.coverage()
    assert {name for name, at in played.sent.items() if at >= kept_from} <= kept
    assert {name for name, at in played.sent.items() if at > coverage.since} <= kept
    assert all(played.sent[name] > kept_from - 8 * HOUR for name in kept)
    assert began <= coverage.since <= max(began, kept_from) + 3 * HOUR
    assert played.coverage(is_up_to_date=False).until == max(played.sent.values())


@each_error
@pytest.mark.parametrize("hours_before", [0, 30])
def test_a_wrong_clock_changes_neither_what_is_kept_nor_the_stated_period(
    played: Played, watch_days: int, router_days: int, hours_before: int
) -> None:
    played.days = 3
    played.run(hours_before * HOUR)
    played.run_wrong(watch_days, router_days)
    for _ in range(30):
        played.run(3 * HOUR)
        check(played)


@each_error
def test_nor_does_it_if_the_watch_restarts_as_the_clock_is_set_right(
    played: Played, watch_days: int, router_days: int
) -> None:
    played.days = 3
    played.run(30 * HOUR)
    played.run_wrong(watch_days, router_days, restarts=True)
    for _ in range(30):
        played.run(3 * HOUR)
        played.restart()
        assert {
            name for name, at in played.sent.items() if at >= played.now - 3 * DAY + 3 * HOUR
        } <= set(played.kept())
        assert NOW <= played.coverage().since
    check(played)


def test_a_watch_that_was_off_deletes_the_old_days_although_it_boots_with_their_date(
    played: Played,
) -> None:
    played.run(2 * DAY)
    played.restart(45 * DAY)
    back_at = played.now
    played.run_wrong(-45, -45)
    played.run(3 * HOUR)
    check(played, back_at)


def test_the_events_that_a_watch_catches_up_on_count_from_their_own_time(played: Played) -> None:
    played.watch_error = -40 * DAY
    played.add(event("yesterday", NOW - 20 * HOUR))
    played.run(10, 10, is_quiet=True)
    played.watch_error = 0
    played.run(3 * HOUR)
    assert "yesterday" in played.kept() and played.coverage().since == NOW - 20 * HOUR


def test_an_empty_file_claims_no_time_before_it_was_made(played: Played) -> None:
    played.watch_error = -40 * DAY
    played.run(10, 10, is_quiet=True)
    played.watch_error = 0
    played.run(10, 10, is_quiet=True)
    assert NOW <= played.coverage().since <= NOW + 10


@each_error
@pytest.mark.parametrize("client", ["", HUB.id])
def test_a_gap_lies_at_its_true_time_and_ends(
    played: Played, watch_days: int, router_days: int, client: str
) -> None:
    played.run(5 * DAY)
    played.watch_error, played.router_error = watch_days * DAY, router_days * DAY
    played.run(600, 600)
    lost_at = played.now = played.now + 300
    with transaction(played.database):
        if client:
            played.index.note_left_out([event("x", lost_at + played.router_error)], played.wall)
        else:
            played.index.note_lost(lost_at + 1 + played.router_error, played.wall + 1)
    played.watch_error = played.router_error = 0
    played.run(6 * HOUR)
    (gap,) = (gap for gap in played.coverage().gaps if gap.until > NOW + 4 * DAY)
    assert lost_at - 3 * HOUR < gap.since <= lost_at <= gap.until < lost_at + 3 * HOUR


@pytest.mark.parametrize(
    "spoiling",
    [
        "UPDATE newest SET covered_from = covered_from + 3e8, heard_at = heard_at + 3e8",
        "UPDATE trace_pack SET heard_at = heard_at + 3e8, last_at = last_at + 3e8 WHERE {one}",
        "UPDATE trace_pack SET heard_at = 1e9, first_at = 1e9, last_at = 1e9 WHERE {one}",
        "UPDATE trace_batch SET heard_at = heard_at + 3e8",
    ],
)
def test_wrong_dates_that_an_earlier_release_has_stored_do_no_harm(
    played: Played, spoiling: str
) -> None:
    played.days = 3
    played.run(DAY)
    one = "first_number = (SELECT first_number FROM trace_pack ORDER BY 1 LIMIT 1 OFFSET 5)"
    played.database.execute(spoiling.format(one=one))
    played.restart()
    played.run(3 * HOUR)
    check(played)
    played.run(4 * DAY)
    check(played)


def test_days_that_an_earlier_release_has_deleted_are_no_longer_claimed(played: Played) -> None:
    played.run(2 * DAY)
    played.database.executescript("DELETE FROM trace_pack; DELETE FROM trace_block")
    played.restart()
    played.run(3 * HOUR)
    assert played.coverage().since == min(played.sent[name] for name in played.kept())
