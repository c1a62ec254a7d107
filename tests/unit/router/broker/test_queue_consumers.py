"""Tests of how the consumers of each queue are read from the management API."""

import asyncio
from typing import Any

import pytest

from router.broker.management import Management, Unreachable
from router.broker.monitor import Monitor
from router.broker.queue_consumers import Consumers, group_by_queue
from router.core.assignment import AWAY_SECONDS, QueueConsumers

ROUTER = "hubex-router"


def seen(answer: Any) -> dict[str, QueueConsumers]:
    return group_by_queue(Monitor(Api(answer)).consumers("v"), ROUTER)


def consumer(queue: str, tag: str, active: bool = False, channel: Any = None) -> dict[str, Any]:
    """Return part of a consumer's entry, as the management API gives it."""
    return {
        "channel_details": channel or [],
        "active": active,
        "activity_status": "single_active" if active else "waiting",
        "arguments": {"x-priority": 1},
        "consumer_tag": tag,
        "queue": {"name": queue, "vhost": "v"},
        "prefetch_count": 256,
    }


def test_the_list_of_consumers_gives_the_subscribed_and_active_workers_of_each_queue() -> None:
    answer = [
        consumer("dispatch.00", "hubex.a-0.dispatch.00", True),
        consumer("dispatch.00", "hubex.a-1.dispatch.00"),
        consumer("hub.dead.inbox", "hubex.a-1.hub.dead.inbox"),
        consumer("x.in.message", "ctag1.d00d", True),
        consumer("dispatch.01", "", True),
    ]
    assert seen(answer) == {
        "dispatch.00": QueueConsumers(frozenset(("a-0", "a-1")), "a-0"),
        "hub.dead.inbox": QueueConsumers(frozenset(("a-1",)), None),
    }
    assert seen([]) == {}


def test_a_consumer_of_another_user_with_a_worker_tag_is_not_counted_as_a_worker() -> None:
    answer = [
        consumer("x.in.info", "hubex.ghost-0.x", True, {"user": "fr.health.x"}),
        # It has just come: the broker does not know its user yet.
        consumer("x.in.info", "hubex.ghost-1.x", True),
        consumer("dispatch.00", "hubex.ghost-3.dispatch.00", True, {"user": "hubex-admin"}),
        consumer("dispatch.00", "hubex.a-0.dispatch.00", False, {"user": ROUTER}),
    ]
    assert seen(answer) == {"dispatch.00": QueueConsumers(frozenset(("a-0",)), None)}


def test_a_consumer_whose_queue_was_deleted_is_not_taken_for_the_active_one() -> None:
    gone = consumer("dispatch.00", "hubex.a-0.dispatch.00", True, [])
    lives = consumer("dispatch.00", "hubex.a-1.dispatch.00", True, {"user": ROUTER})
    for answer in ([gone, lives], [lives, gone]):
        assert seen(answer)["dispatch.00"].active == "a-1"
    assert seen([gone])["dispatch.00"].active == "a-0"  # as one that has just come


@pytest.mark.parametrize("answer", (None, {}, [{}], [{"consumer_tag": "t", "active": True}], "x"))
def test_a_management_response_that_is_not_a_consumer_list_raises_unreachable(answer: Any) -> None:
    with pytest.raises(Unreachable):
        seen(answer)


class Api(Management):
    """A fake management API that gives the prepared answers or errors, one for each request."""

    def __init__(self, *answers: Any) -> None:
        super().__init__("http://nowhere", "monitor", "secret")
        self._answers = iter(answers)

    def get(self, *path: str, **query: str) -> Any:
        assert path == ("consumers", "v")
        answer = next(self._answers)
        if isinstance(answer, Exception):
            raise answer
        return answer


def test_a_listed_consumer_without_a_channel_is_ignored_after_a_while() -> None:
    now = 100.0
    gone = [
        consumer(queue, f"hubex.old-0.{queue}", True) for queue in ("dispatch.00", "dispatch.01")
    ]
    lives = consumer("dispatch.00", "hubex.new-0.dispatch.00", True, {"user": ROUTER})
    consumers = Consumers(
        Monitor(Api([*gone, lives], [*gone, lives])), "v", ROUTER, print, lambda: now
    )
    # It may have just come.
    assert (asyncio.run(consumers.read()) or {})["dispatch.01"].workers == {"old-0"}
    now += AWAY_SECONDS
    assert asyncio.run(consumers.read()) == {
        "dispatch.00": QueueConsumers(frozenset(("new-0",)), "new-0")
    }


def test_a_long_management_api_outage_is_reported_once_and_so_is_its_recovery() -> None:
    told: list[str] = []
    now = 100.0
    away = Unreachable("no answer in time")
    consumers = Consumers(
        Monitor(Api([], away, [], away, away, away, away, [])),
        "v",
        ROUTER,
        told.append,
        lambda: now,
    )
    for at, tells, said in (
        (100.0, True, []),
        (101.0, False, []),
        (109.9, True, []),
        (110.9, False, []),
        (120.0, False, []),
        (111.0 + AWAY_SECONDS, False, ["no answer in time"]),
        (150.0, False, ["no answer in time"]),
        (151.0, True, ["no answer in time", ""]),
    ):
        now = at
        assert (asyncio.run(consumers.read()) == {}) is tells
        assert told == said
