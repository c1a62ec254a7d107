"""Limits the rate at which the watch keeps the events of one client. Pure.

The hub delivers a flood for as long as its recipient reads. If the watch kept all its events, they
would evict those of other clients from the index, and the watch would fall behind. So each event
takes a token from a few token buckets, and an event that finds one of them empty is only counted.
The log has all events.

One client can cause at most 4.9 million kept events a day, answers included. That is less than half
of the index.

The glossary (docs/reference/glossary.md) defines: case, partner hub, party, watch.
"""

from collections.abc import Callable, Iterable
from enum import Enum, auto
from functools import lru_cache
from typing import Final

from msgspec import Struct

from router.core.directory.clients import Client
from router.core.limits.quota import TRAFFIC_OF_USE_CASE, Traffic
from router.core.protocol.message_ids import ABOUT_ANOTHER
from router.observe.events import Action, MessageEvent

ClientOf = Callable[[str], str]
"""A function that returns the id of the client which receives the messages for a party.

That client is the party itself or a partner hub. The result is "" if there is none.
"""


class RateClass(Enum):
    """A class of events with its own token buckets.

    So frequent vehicle positions cannot displace the events about emergency cases.
    """

    POSITIONS = auto()
    STATUSES = auto()
    ANSWERS = auto()
    CASES = auto()
    """Messages that describe an emergency, and all events that are in no other class.

    That includes requests and unreadable messages.
    """


EVENTS_PER_HOUR: Final = {
    RateClass.POSITIONS: 12_000,
    RateClass.STATUSES: 48_000,
    RateClass.ANSWERS: 48_000,
    RateClass.CASES: 48_000,
}
"""The hourly refill of a client's bucket, which is also its size. Most messages have one event."""
PAIR_SHARE: Final = 0.5
"""The share of a client's rate that one sender's messages to one recipient may use.

A loop between two parties thus leaves tokens for the client's other recipients, and for the other
senders behind a partner hub.
"""
OUTCOME_RESERVE: Final = 0.1
"""The last share of a bucket, which is reserved for outcomes and not for `received` events.

An outcome is complete without its `received` event, whereas a `received` event alone would suggest
that the message never left the router.
"""
PRUNE_SECONDS: Final = 60.0
"""The interval at which full buckets are removed, to bound memory.

A client can invent recipients, but only an admitted event creates a bucket.
"""

_HOUR_SECONDS: Final = 3600.0
_RATE_CLASS_OF_TRAFFIC: Final = {
    Traffic.CASE: RateClass.CASES,
    Traffic.STATUS: RateClass.STATUSES,
    Traffic.POSITION: RateClass.POSITIONS,
}


def rate_class_of(event: MessageEvent) -> RateClass:
    """Return the class of an event. Unlike the quota, the rate limit counts answers apart from
    cases."""
    if event.kind in ABOUT_ANOTHER:
        return RateClass.ANSWERS
    return _RATE_CLASS_OF_TRAFFIC[TRAFFIC_OF_USE_CASE.get(event.use_case, Traffic.CASE)]


def client_finder(clients: Iterable[Client]) -> ClientOf:
    """Build the `ClientOf` function for these clients.

    A client's own id wins over a partner hub's prefix, and a long prefix over a short one.
    """
    clients = tuple(clients)
    ids = {client.id for client in clients}
    partners = {prefix: client.id for client in clients for prefix in client.speaks_for}

    @lru_cache(maxsize=4096)
    def client_of(party: str) -> str:
        if party in ids:
            return party
        while party and party not in partners:
            party = party.rpartition(".")[0]
        return partners.get(party, "")

    return client_of


class _Bucket(Struct, gc=False):
    """A token bucket that refills within an hour. `filled_at` is an event's epoch time."""

    size: float
    tokens: float
    filled_at: float

    def refill(self, now: float) -> None:
        # The clocks of two workers may differ. A step backwards adds no tokens. After a step back
        # of over an hour, continue from the new time instead of waiting for the old one.
        seconds = now - self.filled_at
        if seconds > 0:
            self.tokens = min(self.size, self.tokens + self.size * seconds / _HOUR_SECONDS)
        if seconds > 0 or seconds < -_HOUR_SECONDS:
            self.filled_at = now


class RateLimiter:
    """Decides which events the watch keeps.

    It uses the times in the events and no clock, so a watch that rebuilds its file keeps about the
    same events again.
    """

    def __init__(self) -> None:
        self._buckets: dict[tuple[object, ...], _Bucket] = {}
        self._pruned_at = 0.0

    def admit(self, event: MessageEvent, client_of: ClientOf) -> bool:
        """Return whether an event is within the limits, and take its tokens if it is."""
        now = event.at.timestamp()
        rate_class = rate_class_of(event)
        if abs(now - self._pruned_at) > PRUNE_SECONDS:
            self._prune(now)
        reserve = OUTCOME_RESERVE if event.action == Action.RECEIVED else 0.0
        buckets = {}
        for key, share in _bucket_shares(event, rate_class, client_of):
            size = share * EVENTS_PER_HOUR[rate_class]
            bucket = buckets[key] = self._buckets.get(key) or _Bucket(size, size, now)
            bucket.refill(now)
            if bucket.tokens < 1 + reserve * size:
                return False
        for bucket in buckets.values():
            bucket.tokens -= 1
        self._buckets.update(buckets)
        return True

    def _prune(self, now: float) -> None:
        for bucket in self._buckets.values():
            bucket.refill(now)
        self._buckets = {
            key: bucket for key, bucket in self._buckets.items() if bucket.tokens < bucket.size
        }
        self._pruned_at = now


def _bucket_shares(
    event: MessageEvent, rate_class: RateClass, client_of: ClientOf
) -> tuple[tuple[tuple[object, ...], float], ...]:
    """Return each bucket that an event draws from, as its key and its share of a client's rate."""
    from_client = (rate_class, "from", event.client), 1.0
    if rate_class is not RateClass.ANSWERS:
        return (
            (rate_class, "pair", event.client, event.sender, event.recipient),
            PAIR_SHARE,
        ), from_client
    # A flood to a hundred recipients comes back as their answers, so answers also count against the
    # client that gets them. The pair bucket of answers is keyed by clients, not by parties, so that
    # a partner hub cannot exhaust a SAMU's bucket by inventing parties.
    reader = client_of(event.recipient)
    between_clients = (rate_class, "pair", event.client, reader), PAIR_SHARE
    to_reader = (rate_class, "to", reader), 1.0
    return between_clients, from_client, to_reader
