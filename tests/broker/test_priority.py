"""In an inbox, nothing waits behind positions (docs/delivery/order.md#priority)."""

import json
from collections.abc import Callable

import pytest

from router.broker.monitor import Monitor
from router.core.directory.clients import Client
from tests.support.hub import Hub
from tests.support.messages import position
from tests.support.needs import RABBITMQ_4_3
from tests.support.party import Party, error_of
from tests.support.waiting import wait_until
from tests.support.watch import Watch

pytestmark = pytest.mark.needs(RABBITMQ_4_3)

FLEET, SAMU, ROOM = (f"fr.health.{name}" for name in ("fleet", "samu010", "room"))
POSITIONS = 300


@pytest.fixture
def hub(make_hub: Callable[..., Hub]) -> Hub:
    hub = make_hub([Client(each) for each in (FLEET, SAMU, ROOM)], workers={"count": 1})
    hub.start()
    return hub


def send_positions(fleet: Party, to: str) -> list[bytes]:
    sent = [fleet.publish(position(fleet.id, to)) for _ in range(POSITIONS)]
    assert fleet.amqp.confirm()
    return sent


def wait_for_depth(hub: Hub, queue: str, messages: int) -> None:
    wait_until(f"{queue} has {messages} messages", lambda: hub.admin.depth(queue) == messages)


def test_cases_overtake_the_positions_in_an_inbox_and_both_keep_their_own_order(hub: Hub) -> None:
    fleet, samu, room = map(hub.party, (FLEET, SAMU, ROOM))
    positions = send_positions(fleet, ROOM)
    wait_for_depth(hub, room.inbox("message"), POSITIONS)
    cases = [samu.send(samu.message(room, kind)) for kind in ("Report", "Update", "Cancel")]
    wait_for_depth(hub, room.inbox("message"), POSITIONS + len(cases))

    def count_others() -> int | None:
        monitor = Monitor(hub.management)
        ready = monitor.ready_messages(hub.vhost, room.inbox("message"))
        return ready.normal_messages

    wait_until("the quota can tell the cases from the positions", lambda: count_others() == 3)
    arrived = room.take_many("message", POSITIONS + len(cases))
    assert [each.body for each in arrived] == cases + positions
    wait_until("an empty inbox is counted too", lambda: count_others() == 0)


def test_the_report_about_a_case_overtakes_the_reports_about_positions(hub: Hub) -> None:
    fleet = hub.party(FLEET)
    send_positions(fleet, "fr.health.nobody")
    case = fleet.message("fr.health.nobody")
    fleet.send(case)
    wait_for_depth(hub, fleet.inbox("info"), POSITIONS + 1)
    first = error_of(json.loads(fleet.take("info").body))
    assert first["referencedDistributionID"] == case["distributionID"]


def test_the_watch_counts_no_position_as_waiting_for_a_client_that_was_switched_off(
    hub: Hub,
) -> None:
    def waiting(messages: int) -> list[int]:
        of_room = (each for each in watch.verdicts() if each.client == ROOM)
        return [each.waiting for each in of_room if each.messages == messages]

    room, samu = hub.party(ROOM), hub.party(SAMU)
    with Watch(hub) as watch:
        watch.start()
        send_positions(hub.party(FLEET), ROOM)
        room.amqp.consume(room.inbox("message"), prefetch=10)
        assert room.amqp.next()
        room.close()  # the broker takes back ten positions, and forgets their priority
        wait_until("the watch has counted the positions", lambda: waiting(POSITIONS) == [0])
        samu.send(samu.message(room))
        wait_until("the case waits", lambda: waiting(POSITIONS + 1) == [1])
