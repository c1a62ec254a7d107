"""Stalled queues are detected from readings that are ten seconds apart."""

import pytest

from router.broker.listings import Channel, Consumer, Counters, Named, QueueFlow
from router.status.movement import Movement, holder


def seconds_still(name: str, *readings: tuple[int, int, int]) -> list[float]:
    """Feed readings of (ready, unacknowledged, total acknowledged), and measure the stall."""
    movement, found = Movement(), []
    for number, (ready, unacknowledged, acknowledged) in enumerate(readings):
        queue = QueueFlow(name, ready, unacknowledged, Counters(acknowledged))
        found.append(
            sum(each.seconds for each in movement.standstills([queue], 1000.0 + 10 * number))
        )
    return found


@pytest.mark.parametrize("name", ["dispatch.03", "dispatch.unknown", "hub.dead.inbox"])
def test_a_queue_counts_as_stalled_after_30_seconds_until_a_message_is_acked(name: str) -> None:
    readings = (0, 1, 7), (0, 1, 7), (1, 0, 7), (5, 1, 7), (9, 1, 7), (9, 1, 8)
    assert seconds_still(name, *readings) == [0, 0, 0, 30, 40, 0]


@pytest.mark.parametrize(
    "readings",
    [
        [(0, 1, number) for number in range(9)],
        [(900 + number, 256, number // 3) for number in range(9)],
        [(0, 0, 7)] * 8 + [(0, 1, 7)],
        [(9 - number, 0, 0) for number in range(9)],
    ],
    ids=[
        "a trickle",
        "a backlog that moves",
        "the first message after a rest",
        "no counter, but it drains",
    ],
)
def test_an_idle_or_progressing_dispatch_queue_does_not_count_as_stalled(
    readings: list[tuple[int, int, int]],
) -> None:
    assert not any(seconds_still("dispatch.00", *readings))


@pytest.mark.parametrize("name", ["hub.parked", "hub.retry.60s", "hub.directory"])
def test_queues_meant_to_hold_messages_never_count_as_stalled(name: str) -> None:
    assert not any(seconds_still(name, *[(1, 0, 0)] * 9))


def test_the_stall_report_describes_the_active_consumer_of_the_queue() -> None:
    queue, tag, channel = Named("dispatch.00"), "hubex.a-0.dispatch.00", Channel("router", "c", "n")
    waits = Consumer(queue, "hubex.a-1.dispatch.00", False, channel)
    assert holder([waits], "router") == "no consumer"
    assert holder([waits, Consumer(queue, tag, True)], "router") == "worker a-0 (without a channel)"
    active = [Consumer(queue, tag, True, channel)]
    assert holder(active, "router") == "worker a-0 (user router, connection c, node n)"
    assert holder(active, "another") == "a foreign consumer (user router, connection c, node n)"
