"""The headline and "Whom to call" never contradict each other (docs/how-to/open-the-pages.md)."""

from itertools import product

import pytest
from msgspec.structs import replace

from router.broker.listings import QueueDepth
from router.core.protocol.overdue import Reason
from router.names import UNREADABLE
from router.phrases import phrase_of
from router.status.health import Health, Part, PartKind, report
from router.status.reasons import Why
from tests.unit.watch.making import CONTENT, HUB, NOW, SAMU
from watch.api import ClientDay, ClientStatus, WatchSummary
from web.operators.diagnosis import HubFacts, Rooms, diagnose
from web.shared.causes import BrokerView, Passing

BROKERS = {
    "up": [],
    "unasked": [],
    "warns": [Part(PartKind.REVOCATION_LIST, "ca", Health.DEGRADED, "not tried")],
    "has unreadable": [
        Part.of(
            PartKind.QUEUES,
            "v",
            Health.DEGRADED,
            Why.UNREADABLE_MESSAGES(queue=UNREADABLE, count=1),
        )
    ],
    "has a broken link": [Part(PartKind.LINK, "far (v)", Health.DEGRADED, "it is starting")],
    "down": [Part(PartKind.NODE, "rabbit@a", Health.DOWN, "not running")],
    "alarm": [Part.of(PartKind.NODE, "rabbit@a", Health.DEGRADED, Why.DISK_ALARM())],
    "stalls": [Part(PartKind.QUEUES, "v", Health.DEGRADED, "dispatch.a stands still")],
    "locks out": [Part(PartKind.REVOCATION_LIST, "ca", Health.DOWN, "expired")],
}
FAULTY_BROKERS = ("down", "alarm", "stalls", "locks out")
ROUTERS = ("runs", "elsewhere", "frozen", "stopped")
WATCHES = ("hears", "stale", "silent")
STATUSES = [
    ClientStatus(SAMU.id, reason, ("v",), overdue=late, messages=late, is_test=is_test)
    for reason, late, is_test in product(
        (Reason.SERVED, Reason.NOT_CONNECTED, Reason.NOT_ACKNOWLEDGING, Reason.UNKNOWN),
        (0, 1),
        (False, True),
    )
]
LATE = ClientStatus(SAMU.id, Reason.NOT_ACKNOWLEDGING, ("v",), overdue=1)


def facts_of(broker: str, router: str, watch: str, room: ClientStatus) -> HubFacts:
    no_router = [Part(PartKind.HUB, "hubex", Health.DOWN, "no answer")] * (router != "runs")
    dispatch = QueueDepth(SAMU.dispatch_queue, "v", consumers=int(router != "stopped"))
    view = (
        BrokerView(error=Why.NO_MONITOR())
        if broker == "unasked"
        else BrokerView(queues=(dispatch,))
    )
    summary = WatchSummary(watch == "hears", None, [], [], [room] * (watch == "hears"))
    parts = report([*BROKERS[broker], *no_router])
    facts = HubFacts(NOW, CONTENT, parts, view, summary, others_forward=router == "elsewhere")
    return (
        replace(facts, summary=None, watch_error=phrase_of("away")) if watch == "silent" else facts
    )


@pytest.mark.parametrize(("broker", "router", "watch"), [*product(BROKERS, ROUTERS, WATCHES)])
def test_headline_and_calls_agree_for_every_broker_router_watch_and_room(
    broker: str, router: str, watch: str
) -> None:
    is_hub_at_fault = broker in FAULTY_BROKERS or router in ("frozen", "stopped")
    for room in STATUSES:
        found = diagnose(facts_of(broker, router, watch, room))
        if is_hub_at_fault:
            assert found.passing is not Passing.ALL
            assert found.rooms not in (Rooms.NONE_CUT_OFF, Rooms.LISTED, Rooms.UNWATCHED)
            assert not (found.calls or found.statuses or found.cut_off or found.overdue)
        elif watch != "hears":
            assert (found.rooms, found.calls, found.overdue) == (Rooms.UNWATCHED, [], None)
        elif room.reason is not Reason.SERVED and room.overdue:
            assert [call.status for call in found.calls] == [room]
        if found.rooms is Rooms.NONE_CUT_OFF:
            assert found.passing is Passing.ALL and not (found.cut_off or found.calls)
        is_cut_off = room.reason is Reason.NOT_CONNECTED and not room.is_test
        assert bool(found.cut_off) == (is_cut_off and watch == "hears" and not is_hub_at_fault)


@pytest.mark.parametrize("watch", ["hears", "stale"])
@pytest.mark.parametrize(
    ("router", "rooms"), [("stopped", Rooms.NO_ROUTER), ("frozen", Rooms.UNPROVEN)]
)
def test_without_a_router_the_router_is_named_and_not_the_watch(
    router: str, rooms: Rooms, watch: str
) -> None:
    found = diagnose(facts_of("up", router, watch, LATE))
    assert (found.rooms, [cause.kind for cause in found.causes]) == (rooms, [PartKind.HUB])


def test_a_healthy_hub_with_served_rooms_says_that_none_is_cut_off() -> None:
    assert diagnose(facts_of("up", "runs", "hears", STATUSES[0])).rooms is Rooms.NONE_CUT_OFF


@pytest.mark.parametrize(("reason", "named"), [(Reason.NOT_READING, 0), (Reason.SERVED, 1)])
def test_the_headline_does_not_name_a_quota_towards_a_room_that_it_names_as_cut_off(
    reason: Reason, named: int
) -> None:
    facts = facts_of("up", "runs", "hears", ClientStatus(SAMU.id, reason, ("v",)))
    day = ClientDay(HUB.id, 0, 0, 0, 0, {}, 0, None, None, 0, NOW, None, SAMU.id)
    found = diagnose(replace(facts, summary=replace(facts.summary, clients=[day])))
    assert (len(found.sender_calls), len(found.over_quota)) == (1, named)
