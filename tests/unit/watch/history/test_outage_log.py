"""A room's outage begins with its first stuck message, and ends when the room is served again."""

from contextlib import closing
from pathlib import Path

import pytest

from tests.support.history_world import World
from tests.support.judged_room import Room
from tests.unit.watch.making import NOW
from watch.history import days
from watch.history.outage_log import OutageLog
from watch.status.outages import OutageFault, Trouble


@pytest.fixture
def room(tmp_path: Path):
    with World.playing(tmp_path) as world, closing((room := Room(world)).store):
        yield room


def test_an_outage_by_expired_cases_ends_when_the_room_is_back_and_a_restart_adds_none(room):
    room.is_connected = False
    for name in "abc":
        room.inbox = 1
        room.gets(name)
        room.wait(18)
        room.inbox = 0
        room.loses(name, "expired")
        room.wait(14)
    room.wait(92)
    assert room.outages() == [("unread", 0, None)]
    room.is_connected = True
    room.wait(100)
    room.restart()
    room.wait(200)
    assert room.pages
    assert room.outages() == [("unread", 0, 200)]


def test_an_outage_goes_on_through_a_restart_of_the_watch(room):
    room.is_connected, room.inbox = False, 1
    room.gets("a")
    room.wait(200)
    room.restart()
    room.wait(98)
    assert room.outages() == [("unread", 0, None)]
    room.is_connected, room.inbox = True, 0
    room.acknowledges("a")
    room.wait(60)
    assert room.outages() == [("unread", 0, 300)]


def test_an_outage_of_a_silent_room_ends_with_its_next_acknowledgement(room):
    for name in "abc":
        room.gets(name)
        room.wait(98)
    room.gets("d")
    room.acknowledges("d")
    room.wait(200)
    room.restart()
    room.wait(60)
    assert room.pages
    assert room.outages() == [("unacknowledged", 0, 302)]


def test_a_skipped_case_is_an_outage_until_it_is_found_and_not_for_as_long_as_its_page(room):
    room.gets("skipped")
    room.wait(20)
    room.gets("next")
    room.acknowledges("next")
    room.wait(300)
    room.restart()
    room.wait(60)
    assert room.pages
    assert room.outages() == [("skipped", 0, 132)]


def test_an_outage_by_rejections_ends_with_the_next_case_that_is_taken(room):
    for name in "ab":
        room.gets(name)
        room.loses(name, "rejected")
    room.wait(192)
    room.restart()
    room.wait(100)
    assert room.outages() == [("rejected", 0, None)]
    room.gets("c")
    room.acknowledges("c")
    room.wait(60)
    assert room.outages() == [("rejected", 0, 302)]


def test_an_outage_lasts_until_the_room_is_back_also_if_that_is_before_its_page(room):
    room.is_connected = False
    for name in "abc":
        room.gets(name)
        room.loses(name, "expired")
        room.wait(30)
    room.wait(18)
    room.is_connected = True
    room.wait(60)
    assert room.outages() == [("unread", 0, 120)]


def test_after_a_long_pause_of_the_rounds_an_absent_room_has_a_new_outage():
    log, key = OutageLog([], 0), ("room", "unread")
    figures = {}
    for at, troubles in (
        (NOW, [Trouble("room", OutageFault.UNREAD, 130)]),
        (NOW + 900, []),
        (NOW + 960, []),
    ):
        for more in log.count(troubles, {key}, at).values():
            days.add(figures, more)
    assert figures[days.OUTAGES] == {
        f"room\tunread\t{NOW - 130:.0f}": NOW,
        f"room\tunread\t{NOW + 900:.0f}": NOW + 960,
    }


def test_cases_that_are_skipped_one_after_the_other_add_one_key():
    log = OutageLog([], 0)
    skipped = [Trouble("hub", OutageFault.SKIPPED, 130)]
    rounds = (log.count(skipped, (), NOW + 12 * number) for number in range(100))
    assert len({key for each in rounds for day in each.values() for key in day[days.OUTAGES]}) == 1
