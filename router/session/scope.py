"""Ties background tasks to a pair of connections, so that both end at the first fatal failure."""

import asyncio
import math
import time
from collections.abc import Callable, Coroutine
from typing import Any, NoReturn

from router.core.publishing.outcomes import SCOPES, BrokerFailure, Scope
from router.errors import BrokerError
from router.tasks import TaskScope, until_one_ends


class ConnectionScope(TaskScope):
    """The tasks and the state of one pair of connections.

    The future `ended` resolves to the reason why the connections must end. `broken` counts failures
    across reconnects; failures that occur after the scope has ended are not counted.

    A task that fails ends the scope. `log_bug(error)` is called if the broker is not to blame.
    """

    def __init__(
        self, broken: dict[BrokerFailure, int], log_bug: Callable[[BaseException], None]
    ) -> None:
        super().__init__(self.fail)
        self.ended: asyncio.Future[str] = asyncio.get_running_loop().create_future()
        self.blocked = False
        """Whether a resource alarm blocks publishers."""
        self._unblocked_at = -math.inf
        self._broken = broken
        self._log_bug = log_bug

    def end(self, reason: str) -> None:
        """End the scope, which makes the session abort both connections."""
        if not self.ended.done():
            self.ended.set_result(reason)

    def broke(self, failure: BrokerFailure, reason: str = "") -> bool:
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
            self.broke(BrokerFailure.BLOCKED)
        else:
            self._unblocked_at = time.monotonic()

    def fail(self, error: BaseException) -> None:
        """End the scope because a task or a callback has raised an error."""
        if isinstance(error, BrokerError):
            self.end(error.what)
        else:
            self.end(type(error).__name__)
            self._log_bug(error)

    async def answer[T](
        self, work: Coroutine[Any, Any, T], timeout_seconds: float, silent: str
    ) -> T:
        """Await a call on the publishing connection, with a timeout that allows for alarms.

        On timeout, end the scope and raise BrokerError with the text `silent`. While the broker
        blocks publishers there is no timeout, because reconnecting would not end the alarm. The
        broker reads the request only after the alarm, and then has at least `timeout_seconds` to
        answer.
        """

        async def time_out() -> NoReturn:
            while True:
                await asyncio.sleep(timeout_seconds)
                if not self.blocked and time.monotonic() - self._unblocked_at >= timeout_seconds:
                    self.broke(BrokerFailure.SILENT, silent)
                    raise BrokerError(silent)

        return await until_one_ends(work, time_out())
