"""Tests of the health report on the watches and on clock skew."""

import socket
import time
from typing import Any

import pytest
from msgspec.structs import astuple

from router.broker.listings import Channel, Consumer, Named
from router.broker.management import Management, Unreachable
from router.broker.monitor import Monitor
from router.names import DIRECTORY, EVENTS
from router.status.broker_reader import BrokerReader
from router.status.health import DirectorySummary, Health, Part, PartKind
from router.status.reasons import Why
from router.status.watches import TAG_PREFIX, WatchState, watch_parts
from tests.unit.admin.topology.support import config_in

UP, DEGRADED = Health.UP, Health.DEGRADED
ACTIVE = WatchState("b/1", is_active=True)


def consumer(tag: str, queue: str = DIRECTORY, user: str = "hubex-watch") -> Consumer:
    return Consumer(Named(queue), tag, True, Channel(user))


def parts(*states: WatchState) -> list[Part]:
    return watch_parts(
        [consumer("a router's"), *(consumer(state.tag()) for state in states)], is_needed=True
    )


def said(*consumers: Consumer, is_needed: bool = True) -> list[tuple[Health, str]]:
    return [(part.health, part.why) for part in watch_parts(consumers, is_needed=is_needed)]


@pytest.mark.parametrize(
    "states, health, why",
    [
        ([], DEGRADED, Why.NONE_RUNS()),
        ([ACTIVE], UP, "b/1 is active, 0 s behind"),
        ([WatchState("b/1", True, 14)], UP, "b/1 is active, 14 s behind"),
        ([WatchState("b/1", True, 15)], DEGRADED, "b/1 is active, 15 s behind"),
        (
            [WatchState("a/2", False, 900), ACTIVE],
            UP,
            "b/1 is active, 0 s behind; a/2 stands by, 900 s behind",
        ),
        (
            [WatchState("a/2"), WatchState("b/1", True, 60)],
            DEGRADED,
            "b/1 is active, 60 s behind; a/2 stands by, 0 s behind",
        ),
        (
            [WatchState("a/2", False, 3)],
            DEGRADED,
            f"{Why.NONE_IS_ACTIVE()}; a/2 stands by, 3 s behind",
        ),
        ([WatchState("b/1", True, trouble="disk full")], DEGRADED, "b/1 is active: disk full"),
        (
            [ACTIVE, WatchState("a/2", trouble="disk full")],
            DEGRADED,
            "b/1 is active, 0 s behind; a/2 stands by: disk full",
        ),
    ],
)
def test_health_combines_all_delivery_watch_processes_into_one_status_that_names_each(
    states: list[WatchState], health: Health, why: str
) -> None:
    (part,) = parts(*states)
    assert astuple(part)[:4] == (PartKind.WATCH, "hubex watch", health, why)


def test_health_uses_the_newest_state_of_a_delivery_watch_in_any_order_of_the_consumers() -> None:
    old, new = WatchState("b/1", False, 99, 3600, number=9), WatchState("b/1", True, number=10)
    assert parts(old, new) == parts(new, old) == parts(ACTIVE)


def test_a_consumer_without_a_channel_is_not_counted_as_a_running_delivery_watch() -> None:
    assert said(consumer(ACTIVE.tag(), user=""), consumer("x", EVENTS, user="")) == [
        (DEGRADED, Why.NONE_RUNS())
    ]


def test_a_watch_with_an_unreadable_consumer_tag_is_reported_as_degraded_and_not_as_absent() -> (
    None
):
    assert said(consumer("x", EVENTS), consumer(f"{TAG_PREFIX}{{}}")) == [
        (DEGRADED, Why.SAYS_NOTHING())
    ]


def test_health_mentions_no_absent_delivery_watch_if_no_acknowledgement_deadline_is_set() -> None:
    assert said(is_needed=False) == []
    assert said(consumer(ACTIVE.tag()), is_needed=False) == [(UP, "b/1 is active, 0 s behind")]


def test_a_long_error_of_the_delivery_watch_is_truncated_to_fit_in_its_consumer_tag() -> None:
    state = WatchState("b/1", True, trouble='é"' * 300)
    assert len(state.tag().encode()) <= 255 and 'is active: é"é"' in parts(state)[0].why


def test_health_reports_the_clock_skew_of_each_delivery_watch_by_host() -> None:
    watch, *clocks = parts(
        WatchState("b/1", True, 0, 3600), WatchState("a/2", False, 0, -40), WatchState("c/3")
    )
    assert watch.health is UP
    assert [astuple(each)[:4] for each in clocks] == [
        (PartKind.CLOCK, "b", DEGRADED, "the watch's clock is 3600 s ahead of the broker's"),
        (PartKind.CLOCK, "a", DEGRADED, "the watch's clock is 40 s behind the broker's"),
    ]


class Api(Management):
    """A fake management API of a broker whose clock is `behind_seconds` behind."""

    def __init__(self, behind_seconds: int) -> None:
        self._now = time.time() - behind_seconds

    def clock(self) -> float:
        return self._now

    def get(self, *path: str, **query: str) -> Any:
        raise Unreachable("only the clock is known")


def read(behind_seconds: int, kind: PartKind) -> Part:
    reader = BrokerReader(config_in(), Monitor(Api(behind_seconds)), "replica", DirectorySummary)
    reader.check()
    (part,) = (part for part in reader.parts() if part.kind is kind)
    return part


def test_health_is_degraded_when_the_router_clock_differs_from_the_broker_clock() -> None:
    assert read(0, PartKind.CLOCK) == Part(PartKind.CLOCK, socket.gethostname(), UP)
    wrong = read(3600, PartKind.CLOCK)
    assert (wrong.health, wrong.why) == (
        DEGRADED,
        "the router's clock is 3600 s ahead of the broker's",
    )
