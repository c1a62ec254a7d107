"""Detects resent messages by their `distributionID`, so that they are forwarded marked as possible duplicates.

Each client's window holds 10 minutes or 10 000 ids, as 64-bit hashes: at most 2 MB. A hash collision marks a message
needlessly, which is harmless. The window survives reconnects, but not a hand-over to another worker.
"""

from collections import deque
from typing import Final

WINDOW_SECONDS: Final = 600.0
WINDOW_IDS: Final = 10_000


class DuplicateWindow:
    """The recent ids of the clients of one dispatch queue."""

    def __init__(self) -> None:
        self._clients: dict[str, tuple[dict[int, int], deque[tuple[int, float]]]] = {}

    def repeated(self, client: str, distribution_id: str, now: float) -> bool:
        """Remember a client's id and return whether it was already in the window. `now` is any clock in seconds."""
        known = self._clients.get(client)
        if known is None:
            known = self._clients[client] = ({}, deque())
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

    def forget_idle(self, now: float) -> None:
        """Forget the clients whose newest id is older than the window. Call it periodically."""
        oldest = now - WINDOW_SECONDS
        for client in [name for name, (_, order) in self._clients.items() if order[-1][1] < oldest]:
            del self._clients[client]
