"""The pauses between attempts to reconnect, for workers, tools and clients.

Pauses are short at first, then double. Half of each pause is random, so that the clients of a lost
node do not all reach the next node at the same moment.

The delays before a *message* is retried are elsewhere: `RETRY_QUEUES` in `router/names.py`.
"""

import random
import time
from collections.abc import Callable
from typing import Final

FIRST_SECONDS: Final = 0.4
"""The upper bound of each of the first pauses."""
SHORT_PAUSES: Final = 5
"""The number of pauses before doubling starts: a restarted balancer is back within two seconds."""
MOST_SECONDS: Final = 2.0
"""The default upper bound of any pause.

It is short, because the hub's few processes cannot overload a broker, and messages wait for as long
as those processes are disconnected.
"""
HEALTHY_SECONDS: Final = 10.0
"""A connection, or an attempt to connect, that lasts longer than this resets the back-off."""


class Backoff:
    """The back-off of one connection. Create it before the first attempt."""

    def __init__(
        self, most_seconds: float = MOST_SECONDS, clock: Callable[[], float] = time.monotonic
    ) -> None:
        self._most_seconds = most_seconds
        self._clock = clock
        self._failures = 0
        self._tried_at = clock()

    def seconds(self) -> float:
        """Return the next pause. Call it once for each lost connection or failed attempt."""
        now = self._clock()
        self._failures = 1 if now - self._tried_at > HEALTHY_SECONDS else self._failures + 1
        doubled = min(max(self._failures - SHORT_PAUSES, 0), 10)
        most = min(self._most_seconds, FIRST_SECONDS * 2.0**doubled)
        pause = random.uniform(most / 2, most)
        self._tried_at = now + pause
        return pause
