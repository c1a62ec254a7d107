"""Decides whether a client reconnects after an error, and how long it waits.

A refusal of the broker (a missing right, an unknown vhost) ends the work at once. Other failures
are transient: a node dies, a balancer is replaced. Each is followed by another connection, for as
long as `Retries` allows.
"""

import asyncio
import math
import time
from collections.abc import Awaitable, Callable
from typing import Final, TypeVar

from clientlib.connect import BrokerRefusal, ClientError
from clientlib.inboxes import InboxInUse
from router.broker.backoff import Backoff

T = TypeVar("T")

AGAIN_SECONDS: Final = 60.0
"""As long as two confirm timeouts: by then a dead broker has been replaced, or a person must step
in."""


class Retries:
    """Retries work after transient errors. `say` gets a line for each failure, and one when the
    connection is back.

    Retries go on for `AGAIN_SECONDS`; with `for_ever` they have no end once there was a connection.
    `ghost_seconds`: for how long after a lost connection the broker may still count its consumers.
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
        self._backoff = Backoff(clock=clock)
        self._until = clock() + AGAIN_SECONDS
        self._was_connected = False
        self._lost_at: float | None = None

    async def run(self, work: Callable[[], Awaitable[T]], deadline: float | None = None) -> T:
        """Return the result of `work`, retrying transient errors until `deadline` on the loop's
        clock.

        Raises the last error when it gives up, or TimeoutError if the deadline passes after a
        successful connection.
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
        """Record that the connection is ready. `work` must call this."""
        if self._lost_at is not None:
            self._say("connected again" if self._was_connected else "connected")
        self._was_connected = True
        self._lost_at = None
        if self._for_ever:
            self._until = math.inf

    def pause_after(self, error: ClientError) -> float:
        """Return the seconds to wait before the next try, or raise `error` to give up."""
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
