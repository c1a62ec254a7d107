"""Ties background tasks to a pair of connections, so that both end at the first fatal failure."""

import asyncio
import math
import time
from collections.abc import Coroutine
from typing import Any, TypeVar

from router.broker.connection import cancel_all
from router.core.publishing.outcomes import SCOPES, Failure, Scope
from router.errors import BrokerError

T = TypeVar("T")


class ConnectionScope:
    """The tasks and the state of one pair of connections.

    The future `ended` resolves to the reason why the connections must end. `broken` counts failures
    across reconnects; failures that occur after the scope has ended are not counted.
    """

    def __init__(self, broken: dict[Failure, int]) -> None:
        self.ended: asyncio.Future[str] = asyncio.get_running_loop().create_future()
        self.blocked = False
        """Whether a resource alarm blocks publishers."""
        self._unblocked_at = -math.inf
        self._broken = broken
        self._tasks: set[asyncio.Task[None]] = set()

    def end(self, reason: str) -> None:
        """End the scope, which makes the session abort both connections."""
        if not self.ended.done():
            self.ended.set_result(reason)

    def broke(self, failure: Failure, reason: str = "") -> bool:
        """Count a failure, and end the scope if this kind of failure requires new connections.

        Return False, without counting, if the scope had already ended.
        """
        if self.ended.done():
            return False
        self._broken[failure] += 1
        if SCOPES[failure] is Scope.SESSION:
            self.end(reason)
        return True

    def alarm(self, blocked: bool) -> None:
        """Record `connection.blocked` or `connection.unblocked`."""
        self.blocked = blocked
        if blocked:
            self.broke(Failure.BLOCKED)
        else:
            self._unblocked_at = time.monotonic()

    def spawn(self, work: Coroutine[Any, Any, None]) -> asyncio.Task[None]:
        """Start a task that is cancelled when the scope ends. If the task fails, the scope ends."""
        task = asyncio.get_running_loop().create_task(work)
        self._tasks.add(task)
        task.add_done_callback(self._done)
        return task

    def _done(self, task: asyncio.Task[None]) -> None:
        self._tasks.discard(task)
        if not task.cancelled() and (error := task.exception()) is not None:
            self.end(error.what if isinstance(error, BrokerError) else type(error).__name__)

    async def cancel_tasks(self) -> None:
        """Cancel all tasks and wait for them, including any that are started meanwhile."""
        while self._tasks:
            await cancel_all(*self._tasks)

    async def answer(self, work: Coroutine[Any, Any, T], timeout_seconds: float, silent: str) -> T:
        """Await a call on the publishing connection, with a timeout that allows for alarms.

        On timeout, end the scope and raise BrokerError with the text `silent`. While the broker
        blocks publishers there is no timeout, because reconnecting would not end the alarm. The
        broker reads the request only after the alarm, and then has at least `timeout_seconds` to
        answer.
        """
        answer = asyncio.get_running_loop().create_task(work)
        try:
            while not (await asyncio.wait({answer}, timeout=timeout_seconds))[0]:
                if not self.blocked and time.monotonic() - self._unblocked_at >= timeout_seconds:
                    self.broke(Failure.SILENT, silent)
                    raise BrokerError(silent)
            return await answer
        finally:
            answer.cancel()
