"""Finds the messages that need the duplicate flag because of what their client sent before.

The flag is the header `x-hub-possible-duplicate` (docs/delivery/order.md#duplicates). There are two
cases:

- A message is **repeated** if its client used the same `distributionID` in the last 10 minutes.
- A message is **late** if a newer message of its sender may already have been delivered. This
  happens when a frozen broker node resumes, and passes on publishes that it had not confirmed.

A needless flag is harmless, so ids and senders are kept as 64-bit hashes: at most 2.2 MB for each
client. This state survives reconnects, but is not shared between workers.
"""

import math
from collections import deque
from typing import Final

from router.core.routing.decisions import Facts

WINDOW_SECONDS: Final = 600.0
WINDOW_IDS: Final = 10_000
NEWEST_SECONDS: Final = 24 * 3600.0
"""How long a sender's newest `dateTimeSent` is remembered, to detect late messages."""
SENDERS_MAX: Final = 1_000
"""The most senders whose newest date is remembered for one client. A partner hub has many."""
LATE_SECONDS: Final = 5.0
"""A client needs at least this long to abandon a frozen node and publish through another node."""


class DuplicateWindow:
    """The recent message ids and send dates of the clients of one dispatch queue.

    In all methods, `now` is any monotonic clock in seconds. `wall` and `started_at` (the worker's
    start) are epoch seconds.
    """

    def __init__(self, started_at: float = math.inf) -> None:
        self._ids: dict[str, tuple[dict[int, int], deque[tuple[int, float]]]] = {}
        self._newest: dict[str, dict[int, tuple[float, float]]] = {}
        """The newest `dateTimeSent` and its arrival time, by client and sender.

        The sender that was updated least recently comes first.
        """
        self._started_at = started_at
        self._reading_since: float | None = None

    def note_new_channel(self) -> None:
        """Note that the channel was reopened, so another worker may have consumed the queue."""
        self._reading_since = None

    def add_and_check(self, client: str, facts: Facts, now: float, wall: float) -> bool:
        """Remember a client's message, and return whether it is repeated or late."""
        if self._reading_since is None:
            self._reading_since = wall
        is_repeated = self._is_repeated(client, facts.distribution_id, now)
        if self._is_behind_newest(client, facts.sender, facts.sent_at, now, wall) or is_repeated:
            return True

        # A message sent before this worker took over the queue may be late: the previous worker
        # may have delivered newer ones. There are two exceptions. A date before this worker's start
        # is an ordinary backlog, and a date before the window means that the clock is wrong.
        sent_at = facts.sent_at
        return (
            self._started_at < sent_at < self._reading_since - LATE_SECONDS
            and sent_at > wall - WINDOW_SECONDS
        )

    def forget_idle(self, now: float) -> None:
        """Drop the expired entries of clients that have stopped sending. Call this periodically."""
        oldest = now - WINDOW_SECONDS
        idle_clients = [name for name, (_, order) in self._ids.items() if order[-1][1] < oldest]
        for client in idle_clients:
            del self._ids[client]
        for client, senders in list(self._newest.items()):
            if next(reversed(senders.values()))[1] < now - NEWEST_SECONDS:
                del self._newest[client]

    def _is_repeated(self, client: str, distribution_id: str, now: float) -> bool:
        """Add an id to the client's window, and return whether the window already had it."""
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
        """Return whether a message is dated at least a second before its sender's newest message.

        If the message is the newest so far, remember its date.
        """
        senders = self._newest.get(client)
        if senders is None:
            senders = self._newest[client] = {}
        # Dates far in the future are compared only with each other: one wrong date must not flag
        # all later messages.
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
