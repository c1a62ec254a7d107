"""The history stays true through days of stops, lost files and wrong clocks."""

import random
from collections import Counter
from collections.abc import Iterable, Iterator
from datetime import timedelta
from pathlib import Path

import pytest

from tests.support.history_world import DAY, FIRST_DAY, HOUR, A, Watch, World
from tests.support.seeds import chance
from watch.history.api import EpochPeriod
from watch.history.calendar import day_of, end_of, start_of
from watch.history.copies import Copy
from watch.history.periods import Periods, between, within, without

EXACT_SECONDS = 4
"""Periods are stored in whole seconds, and a shorter pause than 3 s is no outage."""


@pytest.fixture
def world(tmp_path: Path) -> Iterator[World]:
    with World.playing(tmp_path) as world:
        yield world


def periods(found: Iterable[EpochPeriod]) -> Periods:
    return [(each.since, each.until) for each in found]


def beyond(stated: Periods, true: Periods) -> Periods:
    return [
        (since, until) for since, until in without(stated, true) if until - since > EXACT_SECONDS
    ]


def assert_is_true(world: World, watch: Watch) -> None:
    """Each count equals its ledger or lies in a missing period, and no stated period is false."""
    since = FIRST_DAY - timedelta(60)
    found = watch.ask("days", "outages", since=since)
    missing = periods(found.missing)
    counted = {row.key[0]: row.delivered + row.refused for row in found.days}
    happened, sure = Counter[str](), Counter[str]()
    for at, _ in world.ledger:
        happened[str(day_of(at))] += 1
        sure[str(day_of(at))] += not any(start <= at <= end for start, end in missing)
    for day in (since + timedelta(n) for n in range((day_of(world.now) - since).days + 1)):
        assert counted.get(str(day), 0) >= sure[str(day)], day
        if not within(missing, start_of(day), end_of(day)):
            assert counted.get(str(day), 0) == happened[str(day)], day

    outages = periods(found.hub_outages)
    assert not beyond(outages, between(world.routed, world.began, world.now))
    observed = between(outages + periods(found.not_observed), start_of(since), world.now - 30)
    assert not beyond(observed, world.observed)


def assert_has_its_traces(world: World, watch: Watch) -> None:
    """A message in the stated period, and in none of its gaps, is found."""
    index = watch.store.index
    coverage = index.coverage(world.now, is_up_to_date=True)
    assert coverage.since <= world.now
    for at, event in world.chance.sample(world.ledger, min(30, len(world.ledger))):
        if at > coverage.since and not any(gap.since <= at <= gap.until for gap in coverage.gaps):
            assert index.find({event.distribution_id}).events, at - world.began


def disturb(world: World, chance: random.Random) -> None:
    """Stop or start a part of the hub."""
    watch = chance.choice(world.watches)
    what = chance.choice(["hub", "worker", "watch", "watch", "file"])
    if what == "hub" and not world.workers:
        world.start_hub()
    elif what == "hub":
        world.stop_hub(is_killed=chance.random() < 0.5)
    elif what == "worker" and world.workers:
        world.kill_worker()
    elif not watch.store:
        watch.start()
    elif what == "watch":
        watch.stop()
    elif what == "file":
        watch.lose_file()


@pytest.mark.parametrize(
    "number", [*(pytest.param(n, marks=pytest.mark.long) for n in range(12)), 63, 76, 110, 114, 127]
)
def test_each_count_and_each_period_is_true_whatever_stops_and_whichever_clock_jumps(
    tmp_path: Path, number: int
) -> None:
    own = chance(f"days of a hub {number}")
    with World.playing(tmp_path, own.randrange(2**32)) as world:
        watches = [Watch(world, name) for name in "ab"]
        clocks = [*world.skews, "a", "b"]
        world.run(2 * HOUR)
        while world.now < world.began + 5 * DAY:
            if own.random() < 0.3:
                skew = own.choice((1, -1)) * own.choice(
                    (600, 5 * HOUR, 3 * DAY, 45 * DAY, 3650 * DAY)
                )
                wrong = own.choice([clocks, own.sample(clocks, own.randrange(1, 4))])
                world.skews |= dict.fromkeys(wrong, skew)
                world.run(20, 5)
                if own.random() < 0.5:
                    disturb(world, own)
                world.run(own.choice((10, 600, 3400)), 300)
                world.skews = dict.fromkeys(clocks, 0.0)
                world.run(20, 5)
            else:
                disturb(world, own)
            world.run(own.choice((30, 600, 2 * HOUR, 5 * HOUR, 5 * HOUR, 26 * HOUR)), 1800)
            world.run(20, 4)
            for watch in watches:
                if watch.store:
                    assert_is_true(world, watch)
                    assert_has_its_traces(world, watch)


@pytest.mark.parametrize("days", [3, 45, 3650, -3, -45])
def test_a_watchs_wrong_clock_deletes_nothing_and_leaves_nothing_missing(world, days):
    watch = Watch(world)
    world.run(3 * DAY, HOUR)
    world.skews[watch.name] = days * DAY
    world.run(3500, 100)
    world.skews[watch.name] = 0
    world.run(20, 5)
    found = watch.ask("rows")
    assert periods(found.missing) == [(start_of(FIRST_DAY), world.began)]
    assert found.rows[0].delivered + found.rows[0].refused == len(world.ledger)
    assert watch.store.index.find({world.ledger[0][1].distribution_id}).events
    assert watch.store.daily.clients([A], world.now)[0].sent > 50


def test_a_clock_that_was_ahead_makes_no_later_gap_count_as_seen(world):
    watch = Watch(world)
    world.run(DAY, HOUR)
    world.skews = dict.fromkeys([*world.skews, watch.name], 3 * DAY)
    world.run(30, 10)
    watch.stop()
    stopped_at = world.now
    world.skews = dict.fromkeys(world.skews, 0)
    world.run(2 * DAY, HOUR)
    watch.start()
    assert not without([(stopped_at + 1, stopped_at + DAY - 1)], periods(watch.ask().missing))


def test_a_watch_follows_a_clock_that_stays_changed_and_calls_the_doubtful_time_missing(world):
    watch = Watch(world)
    world.run(5 * HOUR)
    world.now += DAY  # the machine has slept, and its monotonic clocks with it
    for worker in world.workers:
        worker.started_at += DAY
    woke_at = world.now
    world.began += DAY
    world.run(3 * HOUR, 20)
    _, (since, until) = periods(watch.ask().missing)
    assert woke_at - DAY - 2 * HOUR < since < woke_at - DAY
    assert until == pytest.approx(woke_at + HOUR, abs=120)


@pytest.mark.parametrize("is_watched", [True, False])
def test_a_stop_of_the_hub_is_an_outage_in_which_no_count_is_missing_and_nobody_is_connected(
    world, is_watched
):
    watch = Watch(world)
    world.run(600, 5)
    world.stop_hub()
    stopped_at = world.now
    if not is_watched:
        watch.stop()
    world.run(400, 5)
    if is_watched:
        (outage,) = watch.ask("outages").hub_outages
        assert (outage.since, outage.is_lasting) == (stopped_at, True)
    world.start_hub()
    if not is_watched:
        watch.start()
    world.run(1000, 5)
    found = watch.ask("outages", "clients")
    assert [(it.since, it.until, it.is_lasting) for it in found.hub_outages] == [
        (stopped_at, stopped_at + 400, False)
    ]
    assert periods(found.missing) == [(start_of(FIRST_DAY), world.began + 0.5)]
    room = found.clients[0]
    assert room.connected_seconds == pytest.approx(1600, abs=2)
    assert room.unobserved_seconds == pytest.approx(400, abs=2)


def test_time_without_a_watch_is_not_observed_but_its_counts_are_not_missing(world):
    watch = Watch(world)
    world.run(600, 5)
    watch.stop()
    stopped_at = world.now
    world.run(5 * HOUR)
    watch.start()
    world.run(60, 5)
    found = watch.ask("outages")
    assert periods(found.not_observed)[1:] == [(stopped_at, stopped_at + 5 * HOUR)]
    assert len(found.missing) == 1
    assert not found.hub_outages


def test_a_worker_that_was_killed_long_before_the_watch_caught_up_leaves_a_short_gap(world):
    watch = Watch(world)
    world.run(60, 5)
    watch.stop()
    world.send(1, [world.now], is_lost=True)
    killed_at = world.now
    del world.workers[1]
    world.run(HOUR, 3)
    watch.start()
    world.run(30, 3)
    _, (since, until) = periods(watch.ask().missing)
    assert since <= killed_at < until < killed_at + 70
    gaps = watch.store.index.coverage(world.now, is_up_to_date=True).gaps
    assert [(gap.since, gap.until) for gap in gaps] == [(since, until)]


def test_a_watch_that_restarts_often_deletes_what_is_too_old_after_an_hour(world):
    watch = Watch(world)
    world.run(3 * HOUR)
    watch.stop()
    world.stop_hub()
    world.step(402 * DAY)
    world.start_hub()

    def run_for(minutes: int) -> None:
        for _ in range(minutes // 5):
            watch.start()
            world.run(300, 60)
            watch.stop()

    def has_first_day() -> tuple[bool, bool]:
        watch.start()
        has_counts = any(day == FIRST_DAY for day, _ in watch.store.history.weights())
        has_trace = bool(watch.store.index.find({world.ledger[0][1].distribution_id}).events)
        watch.stop()
        return has_counts, has_trace

    run_for(55)
    assert has_first_day() == (True, True)
    run_for(25)
    assert has_first_day() == (False, False)


def test_a_watch_without_its_file_takes_the_closed_days_and_what_the_stream_has(world):
    watch = Watch(world)
    world.run(3 * DAY, HOUR)
    watch.lose_file()
    watch.start()
    world.run(20, 5)
    found = watch.ask("rows")
    assert found.rows[0].delivered + found.rows[0].refused == len(world.ledger)
    assert len(found.missing) == 1


def test_two_watches_write_each_day_once(world):
    for name in "ab":
        Watch(world, name)
    world.run(4 * DAY, 1800)
    assert [copy.about()[0][0] for copy in world.closed_days] == [
        FIRST_DAY + timedelta(n) for n in range(4)
    ]


def test_old_days_push_no_newer_ones_out_of_a_full_stream(world):
    world.room_for_days = 3
    watch = Watch(world)
    world.run(8 * DAY, 3 * HOUR)
    before = list(world.closed_days)
    watch.stop()
    watch.start()
    world.run(60, 20)
    assert world.closed_days == before
    assert before[-1].about()[0][0] == day_of(world.now) - timedelta(1)


def test_a_watch_that_counts_a_day_anew_takes_the_observations_of_its_backup(world):
    watch = Watch(world)
    world.run(3 * HOUR)
    watch.store.history.settle(1)
    world.closed_days.append(Copy.of_day(watch.store.history.day((FIRST_DAY, 1))))
    world.run(60)
    watch.lose_file()
    watch.start()
    (room, _) = watch.ask("clients").clients
    assert room.connected_seconds == pytest.approx(3 * HOUR, abs=2)
    assert_is_true(world, watch)
