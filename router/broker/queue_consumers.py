"""Finds out from the management API which of the hub's workers consume each queue of a vhost."""

import asyncio
import time
from collections.abc import Callable, Iterable
from typing import Final

from router.broker.listings import Consumer
from router.broker.management import ManagementError
from router.broker.monitor import Monitor
from router.core.assignment import AWAY_SECONDS, QueueConsumers, worker_of
from router.names import HUB_PREFIXES

READ_TIMEOUT_SECONDS: Final = 2.0
"""The base timeout for listing consumers. It is short because it can delay a worker's stop."""
READ_TIMEOUT_SECONDS_PER_CLIENT: Final = 0.004
"""The extra timeout for each client: six times what an idle broker needs to list its consumers."""


class Consumers:
    """Lists the consumers of a vhost. After a failure, call `read` again each second.

    `changed(reason)` is called when the API has not answered for 10 s, and `changed("")` when it
    answers again.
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
        reason = ""
        seen = None
        try:
            listed = await asyncio.to_thread(self._monitor.consumers, self._vhost)
            seen = group_by_queue(self._living(listed), self._router_user)
        except ManagementError as error:
            reason = str(error)
        self._note(reason)
        return seen

    def _living(self, listed: list[Consumer]) -> list[Consumer]:
        """Return the listed consumers, except those that have had no channel for `AWAY_SECONDS`.

        The API keeps listing the consumers of a deleted vhost in a new vhost of the same name.
        Their dead workers would be assigned queues, which then nobody would consume.
        """
        now = self._clock()
        before = self._without_channel
        tags = (consumer.consumer_tag for consumer in listed if not consumer.channel_details.user)
        since = {tag: before.get(tag, now) for tag in tags}
        self._without_channel = since
        return [
            consumer
            for consumer in listed
            if consumer.channel_details.user or now - since[consumer.consumer_tag] < AWAY_SECONDS
        ]

    def _note(self, reason: str) -> None:
        """Note a request's error ("" for success), and report when an outage begins or ends."""
        now = self._clock()
        if not reason:
            self._failing_since = None
        elif self._failing_since is None:
            self._failing_since = now
        away = self._failing_since is not None and now - self._failing_since >= AWAY_SECONDS
        if away is not self._away:
            self._away = away
            self._changed(reason)


def worker_behind(consumer: Consumer, router_user: str) -> str | None:
    """Return the id of the worker that a consumer belongs to, or None for a foreign consumer.

    Any client can imitate a worker's consumer tag, so the user must be the router's. While the
    broker does not report the user yet, the queue's name is enough: clients cannot consume the
    hub's queues.
    """
    queue = consumer.queue.name
    user = consumer.channel_details.user
    is_hubs_queue = queue.startswith(HUB_PREFIXES)
    return worker_of(consumer.consumer_tag) if is_hubs_queue and user in (router_user, "") else None


def group_by_queue(consumers: Iterable[Consumer], router_user: str) -> dict[str, QueueConsumers]:
    """Return, for each queue, the workers that consume it and which of them is active."""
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
