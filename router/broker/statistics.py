"""What a worker asks the management API, because AMQP does not tell it. No method raises or blocks
the event loop."""

import asyncio
from collections.abc import Callable, Collection

from router.broker.management import ManagementError
from router.broker.monitor import Monitor
from router.broker.queue_consumers import Consumers
from router.core.assignment import QueueConsumers


class Statistics:
    """The questions of one session. `monitor` is None in a hub without a monitoring user, where
    nothing is known.

    `changed(why)` is called when the consumers could not be listed for 10 s, and with "" when they
    can again.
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

    async def ready_bytes(self, vhost: str, queue: str) -> int:
        """Return the size of a queue's ready messages some seconds ago, or 0 if it is not known."""
        if self._monitor is None:
            return 0
        try:
            return await asyncio.to_thread(self._monitor.ready_bytes, vhost, queue)
        except ManagementError:
            return 0

    async def are_drained(self, queues: Collection[str]) -> bool:
        """Return whether these queues are known to have held no ready or unacknowledged message
        some seconds ago."""
        if self._monitor is None:
            return False
        try:
            return await asyncio.to_thread(self._monitor.are_drained, self._vhost, queues)
        except ManagementError:
            return False
