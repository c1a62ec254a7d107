"""Detects a sender that floods one recipient (docs/delivery/limits.md#floods). It refuses nothing.

The rate is judged for each recipient, because an honest sender may write to very many. For example,
the ambulance service that leads a mass-casualty event sends each update to thirty control rooms.
Times are monotonic seconds.
"""

from typing import Final

from router.core.protocol.traffic import Traffic

MESSAGES_PER_SECOND: Final = {Traffic.CASE: 2, Traffic.STATUS: 20}
BYTES_PER_SECOND: Final = 256 * 1024
"""The rates at which a sender may write to one recipient for ever.

Positions do not count, because they delay nothing else. Answers do not count, because their
recipient has asked for them.
"""
BURST_SECONDS: Final = 500.0
"""A sender may be ahead of those rates by this much: 1 000 cases, or 10 000 statuses.

That is the backlog of the largest ambulance service after an outage of eight hours.
"""
REMEMBERED_SECONDS: Final = 120.0
"""How long a sender counts as flooding after its flood has ended, at most."""


class FloodDetector:
    """A leaky bucket for each pair of sender and recipient, for one client and one inbox.

    The inbox of a partner hub has many recipients. `flooders` forgets the empty buckets, so the
    memory is bounded by what the client sends between two calls.
    """

    def __init__(self) -> None:
        self._empty_at: dict[tuple[str, str], float] = {}

    def count(
        self, party: str, recipient: str, traffic: Traffic, size_bytes: int, now: float
    ) -> None:
        """Count a message, whether the hub delivers it or refuses it for quota.

        Positions and answers are ignored.
        """
        messages_per_second = MESSAGES_PER_SECOND.get(traffic)
        if messages_per_second is None:
            return
        seconds = max(1 / messages_per_second, size_bytes / BYTES_PER_SECOND)
        pair = (party, recipient)
        empty_at = max(now, self._empty_at.get(pair, now)) + seconds
        self._empty_at[pair] = min(empty_at, now + BURST_SECONDS + REMEMBERED_SECONDS)

    def flooders(self, now: float) -> set[str]:
        """Return the parties that flood the inbox now."""
        self._empty_at = {pair: at for pair, at in self._empty_at.items() if at > now}
        return {party for (party, _), at in self._empty_at.items() if at - now > BURST_SECONDS}
