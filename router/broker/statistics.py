"""A worker's queries to the management API, for the facts that AMQP does not provide.

No method raises an exception or blocks the event loop.
"""

import asyncio
from collections.abc import Callable

from router.broker.listings import ReadyMessages
from router.broker.management import ManagementError
from router.broker.monitor import Monitor
from router.broker.queue_consumers import Consumers
from router.core.assignment import QueueConsumers


class Statistics:
    """One session's access to the management API.

    `monitor` is None if the hub has no monitoring user; every answer is then "unknown".
    `changed(reason)` is called when consumers could not be listed for 10 s, and `changed("")` when
    listing works again.
    """

    def __init__(
        self, monitor: Monitor | None, vhost: str, router_user: str, changed: Callable[[str], None]
    ) -> None:
        self._monitor = monitor
        self._vhost = vhost
        self._consumers = (
            None if monitor is None else Consumers(monitor, vhost, router_user, changed)
        )

    async def consumers(self) -> dict[str, QueueConsumers] | None:
        """Return the hub's workers by queue, or None if they are not known."""
        return None if self._consumers is None else await self._consumers.read()

    async def ready_messages(self, vhost: str, queue: str) -> ReadyMessages:
        """Return what a queue had ready a few seconds ago, or the defaults if that is unknown."""
        if self._monitor is None:
            return ReadyMessages()
        try:
            return await asyncio.to_thread(self._monitor.ready_messages, vhost, queue)
        except ManagementError:
            return ReadyMessages()
