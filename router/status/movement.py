"""Finds stalled queues among the dispatch queues and those of dead letters and notices. No I/O.

A queue is stalled ("stands still") if every reading of the last 30 s showed messages in it, ready
or unacknowledged, and none was settled in between. One settled message restarts the timer, however
many still wait.
"""

from collections.abc import Iterable
from typing import Final

from msgspec import Struct

from router.broker.listings import Consumer, QueueFlow
from router.broker.queue_consumers import worker_behind
from router.names import DEAD_QUEUES, DISPATCH_PREFIX, OVERDUE
from router.phrases import Phrase, Plain, joined
from router.status.reasons import Why

STANDSTILL_SECONDS: Final = 30.0
_OTHER_QUEUES: Final = (*DEAD_QUEUES, OVERDUE)


class Standstill(Struct, frozen=True):
    """A stalled queue: `messages` wait in it, and none has been settled for `seconds`."""

    queue: str
    messages: int
    seconds: float


class _Waiting(Struct, frozen=True):
    since: float
    messages: int
    acknowledged: int


class Movement:
    """Detects stalled queues by comparing successive readings of one vhost (monotonic seconds)."""

    def __init__(self) -> None:
        self._waiting: dict[str, _Waiting] = {}

    def standstills(self, queues: Iterable[QueueFlow], now: float) -> list[Standstill]:
        """Take a new reading, and return the queues that stand still."""
        earlier = self._waiting
        self._waiting = {}
        for queue in queues:
            messages = queue.messages_ready + queue.messages_unacknowledged
            acknowledged = queue.message_stats.ack
            is_checked = queue.name.startswith(DISPATCH_PREFIX) or queue.name in _OTHER_QUEUES
            if not messages or not is_checked:
                continue
            before = earlier.get(queue.name)
            # Any change of the ack count is movement: the count also falls when a node restarts.
            still = (
                before is not None
                and acknowledged == before.acknowledged
                and messages >= before.messages
            )
            self._waiting[queue.name] = _Waiting(
                before.since if before and still else now, messages, acknowledged
            )
        found = (
            Standstill(name, each.messages, now - each.since)
            for name, each in self._waiting.items()
        )
        return [each for each in found if each.seconds >= STANDSTILL_SECONDS]


def holder(consumers: Iterable[Consumer], router_user: str) -> Phrase:
    """Describe a queue's active consumers, so that an operator can close their connections."""
    active = sorted(_described(each, router_user) for each in consumers if each.active)
    return joined(Plain.AND, active) or Why.NO_CONSUMER()


def _described(consumer: Consumer, router_user: str) -> Phrase:
    worker = worker_behind(consumer, router_user)
    channel = consumer.channel_details
    who = Why.FOREIGN_CONSUMER() if worker is None else Why.WORKER(worker=worker)
    if not channel.user:
        return Why.WITHOUT_CHANNEL(who=who)
    return Why.WITH_CHANNEL(
        who=who, user=channel.user, connection=channel.connection_name, node=channel.node
    )
