"""Finds the messages that must be marked as possible duplicates because of what their client sent
before.

A message is **repeated** if its client used its `distributionID` in the last 10 minutes. It is
**late** if a newer message of its sender may have been delivered before it: unconfirmed publishes
can lie in a frozen broker node, and come when it thaws (docs/delivery.md#duplicates). A needless
mark is harmless, so ids and senders are kept as 64-bit hashes: at most 2.2 MB for each client. The
window survives reconnects, but no other worker shares it.
"""

import math
from collections import deque
from typing import Final

from router.core.routing.decisions import Facts

WINDOW_SECONDS: Final = 600.0
WINDOW_IDS: Final = 10_000
NEWEST_SECONDS: Final = 24 * 3600.0
"""How long a sender's newest date counts."""
SENDERS_MAX: Final = 1_000
"""For how many senders of one client, a partner hub, the newest date is kept."""
LATE_SECONDS: Final = 5.0
"""A client takes longer than this to give up on a frozen node and to publish through another."""


class DuplicateWindow:
    """What a worker remembers of the clients of one dispatch queue.

    `now` is any steady clock in seconds. `wall` and `started_at`, the worker's start, are epoch
    seconds.
    """

    def __init__(self, started_at: float = math.inf) -> None:
        self._ids: dict[str, tuple[dict[int, int], deque[tuple[int, float]]]] = {}
        self._newest: dict[str, dict[int, tuple[float, float]]] = {}
        """By client and sender: the newest `dateTimeSent`, and when it came. The longest unchanged
        is first."""
        self._started_at = started_at
        self._reading_since: float | None = None

    def note_new_channel(self) -> None:
        """Note that another worker may read the queue until the next message comes."""
        self._reading_since = None

    def must_mark(self, client: str, facts: Facts, now: float, wall: float) -> bool:
        """Remember a client's message, and return whether it is repeated or late."""
        if self._reading_since is None:
            self._reading_since = wall
        is_repeated = self._is_repeated(client, facts.distribution_id, now)
        if self._is_behind_newest(client, facts.sender, facts.sent_at, now, wall) or is_repeated:
            return True
        # The worker that had the queue may have delivered newer ones. What was sent before this
        # worker started is an ordinary backlog, and an older date than the window a wrong clock.
        sent_at = facts.sent_at
        return (
            self._started_at < sent_at < self._reading_since - LATE_SECONDS
            and sent_at > wall - WINDOW_SECONDS
        )

    def forget_idle(self, now: float) -> None:
        """Forget what no longer counts of the clients that have stopped sending. Call it
        periodically."""
        for client in [
            name for name, (_, order) in self._ids.items() if order[-1][1] < now - WINDOW_SECONDS
        ]:
            del self._ids[client]
        for client, senders in list(self._newest.items()):
            if next(reversed(senders.values()))[1] < now - NEWEST_SECONDS:
                del self._newest[client]

    def _is_repeated(self, client: str, distribution_id: str, now: float) -> bool:
        known = self._ids.get(client)
        if known is None:
            known = self._ids[client] = ({}, deque())
        seen, order = known
        oldest = now - WINDOW_SECONDS
        while order and (order[0][1] < oldest or len(order) >= WINDOW_IDS):
            key, _ = order.popleft()
            if seen[key] == 1:
                del seen[key]
            else:
                seen[key] -= 1  # a later arrival of the same id is still in the window
        key = hash(distribution_id)
        times = seen.get(key, 0)
        seen[key] = times + 1
        order.append((key, now))
        return times > 0

    def _is_behind_newest(
        self, client: str, sender: str, sent_at: float, now: float, wall: float
    ) -> bool:
        senders = self._newest.get(client)
        if senders is None:
            senders = self._newest[client] = {}
        # Dates far in the future are compared only with each other: one wrong date must not mark
        # all that follows.
        key = hash(sender) + (sent_at > wall + WINDOW_SECONDS)
        newest = senders.get(key)
        if newest is not None:
            if sent_at <= newest[0] and now - newest[1] <= NEWEST_SECONDS:
                # One sender may write some dates with a fraction and some without.
                return sent_at <= newest[0] - 1.0
            del senders[key]
        elif len(senders) >= SENDERS_MAX:
            del senders[next(iter(senders))]
        senders[key] = (sent_at, now)
        return False
