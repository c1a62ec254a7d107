"""The hub's consumers of each queue in a vhost, read from the management API."""

import asyncio
import time
from collections.abc import Callable, Iterable
from typing import Final

from router.broker.management import ManagementError
from router.broker.monitor import Consumer, Monitor
from router.core.assignment import AWAY_SECONDS, QueueConsumers, worker_of
from router.names import HUB_PREFIXES

READ_TIMEOUT_SECONDS: Final = 2.0
"""Short, because a stopping worker may have to wait this long."""
READ_TIMEOUT_SECONDS_PER_CLIENT: Final = 0.004
"""Added to that timeout: six times what an idle broker needs to list a client's consumers."""


class Consumers:
    """Lists the consumers of a vhost. After a failure, call `read` again each second.

    `changed(why)` is called when the API has not answered for 10 s, and with "" when it answers
    again.
    """

    def __init__(
        self,
        monitor: Monitor,
        vhost: str,
        router_user: str,
        changed: Callable[[str], None],
        clock: Callable[[], float] = time.monotonic,
    ) -> None:
        self._monitor = monitor
        self._vhost = vhost
        self._router_user = router_user
        self._changed = changed
        self._clock = clock
        self._failing_since: float | None = None
        self._away = False
        self._without_channel: dict[str, float] = {}
        """Since when the API has listed each of these consumer tags without a channel."""

    async def read(self) -> dict[str, QueueConsumers] | None:
        """Return the hub's workers by queue, or None if the API does not answer.

        Cancelling does not stop the request, which runs until its timeout.
        """
        why = ""
        seen = None
        try:
            listed = await asyncio.to_thread(self._monitor.consumers, self._vhost)
            seen = group_by_queue(self._living(listed), self._router_user)
        except ManagementError as error:
            why = str(error)
        self._note(why)
        return seen

    def _living(self, listed: list[Consumer]) -> list[Consumer]:
        """Leave out the consumers that have long had no channel.

        The API goes on listing those of a deleted vhost in a new one of the same name (measured on
        4.2.5). Their dead workers would be given queues, which nobody would read.
        """
        now = self._clock()
        before = self._without_channel
        tags = (each.consumer_tag for each in listed if not each.channel_details.user)
        self._without_channel = since = {tag: before.get(tag, now) for tag in tags}
        return [
            each
            for each in listed
            if each.channel_details.user or now - since[each.consumer_tag] < AWAY_SECONDS
        ]

    def _note(self, why: str) -> None:
        now = self._clock()
        if not why:
            self._failing_since = None
        elif self._failing_since is None:
            self._failing_since = now
        away = self._failing_since is not None and now - self._failing_since >= AWAY_SECONDS
        if away is not self._away:
            self._away = away
            self._changed(why)


def worker_behind(consumer: Consumer, router_user: str) -> str | None:
    """Return the id of the worker behind a consumer, or None if the consumer is not the hub's.

    Anybody can choose a worker's tag, so the user decides. While the broker does not know the user
    yet, the queue does: clients cannot consume from the hub's own.
    """
    queue = consumer.queue.name
    user = consumer.channel_details.user
    is_hubs_queue = queue.startswith(HUB_PREFIXES)
    return worker_of(consumer.consumer_tag) if is_hubs_queue and user in (router_user, "") else None


def group_by_queue(consumers: Iterable[Consumer], router_user: str) -> dict[str, QueueConsumers]:
    """Return the hub's workers by queue."""
    workers: dict[str, set[str]] = {}
    active: dict[str, str] = {}
    for consumer in consumers:
        worker = worker_behind(consumer, router_user)
        queue = consumer.queue.name
        if worker is None:
            continue
        workers.setdefault(queue, set()).add(worker)
        if consumer.active and (consumer.channel_details.user or queue not in active):
            active[queue] = worker
    return {
        queue: QueueConsumers(frozenset(there), active.get(queue))
        for queue, there in workers.items()
    }
