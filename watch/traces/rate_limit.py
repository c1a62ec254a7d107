"""Limits the rate at which the watch keeps the events of one client. No I/O.

The hub delivers a flood for as long as its recipient reads. If the watch kept all its events, they
would evict those of other clients from the index, and the watch would fall behind. So each event
takes a token from a few token buckets, and an event that finds one of them empty is only counted.
The log has all events.

One client can cause at most 4.9 million kept events a day, answers included. If that goes on until
the file is full, `watch.traces.retention` drops that client's oldest events first.

The senders behind a partner hub share its buckets fairly: a sender gets a token only while the
bucket has more than half as many as that sender has taken in about the last hour. So senders that
loop run dry while the bucket still has tokens for the quieter ones.
"""

from math import exp, inf
from typing import Final

from msgspec import Struct

from router.core.directory.clients import ClientOf
from router.core.protocol.traffic import Traffic, traffic_of
from router.observe.events import Action, MessageEvent

EVENTS_PER_HOUR: Final = {
    Traffic.POSITION: 12_000,
    Traffic.STATUS: 48_000,
    Traffic.ANSWER: 48_000,
    Traffic.CASE: 48_000,
}
"""The hourly refill of a client's bucket, which is also its size. Most messages have one event."""
PAIR_SHARE: Final = 0.5
"""The share of a client's rate that one sender's messages to one recipient may use.

A loop between two parties thus leaves tokens for the client's other recipients.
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

LATE_SECONDS: Final = 600.0
"""An event that is so much older than the newest one has a clock that differs, and is not late."""
MOST_WORKERS: Final = 1024

_HOUR_SECONDS: Final = 3600.0


class _Time:
    """A time that follows the dates of the events, and never goes back.

    A worker whose clock is behind that of another counts on from the other's time. So a wrong date
    refills the buckets once at most, and never stops their refill for long.
    """

    def __init__(self) -> None:
        self._now = -inf
        self._behind_seconds: dict[tuple[str, int | None], float] = {}

    def at(self, event: MessageEvent) -> float:
        worker = event.host, event.worker
        dated = event.at.timestamp()
        own = dated + self._behind_seconds.get(worker, 0.0)
        if own > self._now:
            self._now = own
        elif own < self._now - LATE_SECONDS:
            if len(self._behind_seconds) >= MOST_WORKERS:
                self._behind_seconds.clear()
            self._behind_seconds[worker] = self._now - dated
        return self._now


class _Bucket(Struct, gc=False):
    """A token bucket that refills within an hour. `filled_at` is a `_Time`."""

    size: float
    tokens: float
    filled_at: float

    def refill(self, now: float) -> None:
        seconds = now - self.filled_at
        self.tokens = min(self.size, self.tokens + self.size * seconds / _HOUR_SECONDS)
        self.filled_at = now


class _Usage(Struct, gc=False):
    """The tokens that one sender behind a partner hub has taken. They fade within about an hour."""

    tokens: float
    faded_at: float

    def fade(self, now: float) -> None:
        self.tokens *= exp((self.faded_at - now) / _HOUR_SECONDS)
        self.faded_at = now


class RateLimiter:
    """Decides which events the watch keeps.

    It uses the times in the events and no clock, so a watch that rebuilds its file keeps about the
    same events again.
    """

    def __init__(self) -> None:
        self._buckets: dict[tuple[object, ...], _Bucket] = {}
        self._usages: dict[tuple[Traffic, str, str], _Usage] = {}
        self._time = _Time()
        self._pruned_at = -inf

    def admit(self, event: MessageEvent, client_of: ClientOf) -> bool:
        """Return whether an event is within the limits, and take its tokens if it is."""
        now = self._time.at(event)
        traffic = traffic_of(event.kind, event.use_case)
        if now - self._pruned_at > PRUNE_SECONDS:
            self._prune(now)
        reserve = OUTCOME_RESERVE if event.action == Action.RECEIVED else 0.0
        buckets = {}
        for key, share in _bucket_shares(event, traffic, client_of):
            size = share * EVENTS_PER_HOUR[traffic]
            bucket = buckets[key] = self._buckets.get(key) or _Bucket(size, size, now)
            if now != bucket.filled_at:
                bucket.refill(now)
            if bucket.tokens < 1 + reserve * size:
                return False
        if event.sender != event.client:
            left_tokens = buckets[traffic, "from", event.client].tokens
            if not self._take_fair_share(event, traffic, left_tokens, now):
                return False
        for bucket in buckets.values():
            bucket.tokens -= 1
        self._buckets.update(buckets)
        return True

    def _take_fair_share(
        self, event: MessageEvent, traffic: Traffic, left_tokens: float, now: float
    ) -> bool:
        """Count a token against a sender behind a partner hub, and return True.

        Return False and count nothing if the sender has already had its share.
        """
        usage = self._usages.setdefault((traffic, event.client, event.sender), _Usage(0.0, now))
        usage.fade(now)
        if usage.tokens >= 2 * left_tokens:
            return False
        usage.tokens += 1
        return True

    def _prune(self, now: float) -> None:
        for usage in self._usages.values():
            usage.fade(now)
        self._usages = {key: usage for key, usage in self._usages.items() if usage.tokens >= 1}
        for bucket in self._buckets.values():
            bucket.refill(now)
        self._buckets = {
            key: bucket for key, bucket in self._buckets.items() if bucket.tokens < bucket.size
        }
        self._pruned_at = now


def _bucket_shares(
    event: MessageEvent, traffic: Traffic, client_of: ClientOf
) -> tuple[tuple[tuple[object, ...], float], ...]:
    """Return each bucket that an event draws from, as its key and its share of a client's rate."""
    from_client = (traffic, "from", event.client), 1.0
    if traffic is not Traffic.ANSWER:
        return (
            (traffic, "pair", event.client, event.sender, event.recipient),
            PAIR_SHARE,
        ), from_client
    # A flood to a hundred recipients comes back as their answers, so answers also count against the
    # client that gets them. The pair bucket of answers is keyed by clients, not by parties, so that
    # a partner hub cannot exhaust a SAMU's bucket by inventing parties.
    reader = client_of(event.recipient)
    between_clients = (traffic, "pair", event.client, reader), PAIR_SHARE
    to_reader = (traffic, "to", reader), 1.0
    return between_clients, from_client, to_reader
