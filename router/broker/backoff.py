"""The pauses between attempts to connect, for workers, tools and clients: short at first, then doubling, half of each
random, so that not all who lost one node reach the next at the same moment.

The delays before a message is tried again are `RETRY_QUEUES` in `router/names.py`.
"""

import random
import time
from collections.abc import Callable
from typing import Final

FIRST_SECONDS: Final = 0.4
SHORT_PAUSES: Final = 5
"""Of FIRST_SECONDS, because a restarted balancer is back after one to two seconds."""
MOST_SECONDS: Final = 30.0
HEALTHY_SECONDS: Final = 10.0
"""After a connection that lasted so long the pauses begin anew."""


class Backoff:
    """For one connection. Make it before the first attempt."""

    def __init__(self, most_seconds: float = MOST_SECONDS, clock: Callable[[], float] = time.monotonic) -> None:
        self._most_seconds, self._clock = most_seconds, clock
        self._failures = 0
        self._tried_at = clock()

    def seconds(self) -> float:
        """The next pause. Call it once for each lost connection or failed attempt."""
        now = self._clock()
        self._failures = 1 if now - self._tried_at > HEALTHY_SECONDS else self._failures + 1
        doubled = min(max(self._failures - SHORT_PAUSES, 0), 10)
        most = min(self._most_seconds, FIRST_SECONDS * 2.0**doubled)
        pause = random.uniform(most / 2, most)
        self._tried_at = now + pause
        return pause
