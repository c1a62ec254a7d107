"""Decides whether a client reconnects after an error, and how long it waits first.

A refusal by the broker (a missing permission, an unknown vhost) ends the work at once. Other
failures are transient, such as a node that dies or a load balancer that is replaced. After those
the client connects again, for as long as `Retries` allows.
"""

import asyncio
import math
import time
from collections.abc import Awaitable, Callable
from typing import Final

from clientlib.connect import BrokerRefusal, ClientError
from clientlib.inboxes import InboxInUse
from router.broker.backoff import Backoff

PAUSE_MAX_SECONDS: Final = 30.0
"""The longest pause. It is longer than a worker's, because a hub has many clients."""
AGAIN_SECONDS: Final = 60.0
"""How long to keep retrying, counted from the creation of `Retries`.

This is twice the timeout of a publisher confirm. By then a dead broker node has been replaced, or a
person must step in.
"""


class Retries:
    """Runs work again after transient errors, with a growing pause.

    `say` is called with a line for each failure, and when the connection is back. Retries go on for
    `AGAIN_SECONDS`; with `for_ever`, they never end once a connection has succeeded.
    `ghost_seconds` is how long the broker may still count the consumers of a lost connection, so
    that `InboxInUse` is transient during that time.
    """

    def __init__(
        self,
        say: Callable[[str], None],
        for_ever: bool = False,
        ghost_seconds: float = 0.0,
        clock: Callable[[], float] = time.monotonic,
    ) -> None:
        self._say = say
        self._for_ever = for_ever
        self.ghost_seconds = ghost_seconds
        self._clock = clock
        self._backoff = Backoff(PAUSE_MAX_SECONDS, clock)
        self._until = clock() + AGAIN_SECONDS
        self._was_connected = False
        self._lost_at: float | None = None

    async def run[T](self, work: Callable[[], Awaitable[T]], deadline: float | None = None) -> T:
        """Return the result of `work`, retrying after transient errors until `deadline`.

        `deadline` is a time on the event loop's clock. Raises the last error when it stops
        retrying, or TimeoutError if the deadline passes after a connection has succeeded.
        """
        while True:
            try:
                return await work()
            except ClientError as error:
                pause = self.pause_after(error)
                try:
                    async with asyncio.timeout_at(deadline):
                        await asyncio.sleep(pause)
                except TimeoutError:
                    if self._was_connected:
                        raise
                    raise error from None

    def connected(self) -> None:
        """Note that the connection is ready. The `work` passed to `run` must call this."""
        if self._lost_at is not None:
            self._say("connected again" if self._was_connected else "connected")
        self._was_connected = True
        self._lost_at = None
        if self._for_ever:
            self._until = math.inf

    def pause_after(self, error: ClientError) -> float:
        """Return the seconds to wait before the next attempt, or raise `error` to stop retrying."""
        now = self._clock()
        if isinstance(error, InboxInUse):
            lost_for = math.inf if self._lost_at is None else now - self._lost_at
            is_transient = self._was_connected and lost_for < self.ghost_seconds
        else:
            is_transient = isinstance(error, BrokerRefusal) and not error.is_final
        if not is_transient or now >= self._until:
            raise error
        self._lost_at = now if self._lost_at is None else self._lost_at
        pause = min(self._backoff.seconds(), self._until - now)
        self._say(f"{error}; trying again in {pause:.1f} s")
        return pause
