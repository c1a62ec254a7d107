"""Decides which worker consumes which queue (docs/delivery/workers.md#assignment).

Each queue has an *owner* and a *stand-by*. The stand-by is the worker that would own the queue if
the owner died, so a worker's death moves a queue only once. Workers learn about each other from
*listings* of the broker's consumers, whose tags name the workers.

Invariant: the assignment is computed from names alone, so all workers that see the same names agree
without a coordinator. A worker releases a queue only when the new owner is already subscribed.

Owners are chosen by rendezvous hashing with equal loads. Each pair of queue and worker is hashed to
a weight, and pairs are taken heaviest first, skipping workers that already have their share. With 4
workers and 8 queues, plain rendezvous hashing would leave a given worker idle one time in ten.
"""

from collections.abc import Collection, Mapping, Sequence, Set
from enum import Enum, auto
from hashlib import blake2b
from math import inf
from typing import Final

from msgspec import Struct

from router.names import NAME_MAX_BYTES, UNKNOWN_QUEUE

# ---- who consumes what ---------------------------------------------------------------------------

TAG_PREFIX: Final = "hubex"


def consumer_tag(worker: str, queue: str) -> str:
    """Return a worker's consumer tag for a queue. `worker` must not contain a dot.

    The tag is truncated to the length that AMQP allows.
    """
    tag = f"{TAG_PREFIX}.{worker}.{queue}"
    return tag.encode()[:NAME_MAX_BYTES].decode(errors="ignore")


def worker_of(tag: str) -> str | None:
    """Return the worker named in a consumer tag, or None if the tag is not the hub's."""
    words = tag.split(".", 2)
    return words[1] if len(words) == 3 and words[0] == TAG_PREFIX else None


class QueueConsumers(Struct, frozen=True):
    """The workers that are subscribed to a queue, and the active one that the broker delivers to.

    This comes from the management API's list of consumers, and may be a few seconds old.
    """

    workers: frozenset[str] = frozenset()
    active: str | None = None


NOBODY: Final = QueueConsumers()


class Readers(Struct, frozen=True):
    """The two workers that should be subscribed to a queue. With one worker, `standby` is None."""

    owner: str
    standby: str | None


def readers(queues: Sequence[str], workers: Collection[str], salt: str) -> dict[str, Readers]:
    """Assign an owner and a stand-by to each queue.

    `workers` must not be empty. Their numbers of queues differ by one at most. `salt` is the
    vhost's name: without it, the same workers would get the extra queues in every vhost.
    """
    pairs = sorted(
        (blake2b(f"{salt}|{queue}|{worker}".encode(), digest_size=8).digest(), queue, worker)
        for queue in queues
        for worker in workers
    )
    pairs.reverse()
    owners = _owners(len(queues), workers, pairs)
    without = {
        owner: _owners(len(queues), [worker for worker in workers if worker != owner], pairs)
        for owner in set(owners.values())
    }
    return {queue: Readers(owner, without[owner].get(queue)) for queue, owner in owners.items()}


def _owners(
    queues: int, workers: Collection[str], pairs: Sequence[tuple[bytes, str, str]]
) -> dict[str, str]:
    """Assign each queue to a worker, taking `pairs` in their order (heaviest first).

    Each worker gets an equal share, and at most one of the queues that are left over.
    """
    if not workers:
        return {}
    share, left_over = divmod(queues, len(workers))
    loads = dict.fromkeys(workers, 0)
    owners: dict[str, str] = {}
    for _, queue, worker in pairs:
        load = loads.get(worker)
        if load is None or queue in owners or load > share or (load == share and not left_over):
            continue
        left_over -= load == share
        loads[worker] = load + 1
        owners[queue] = worker
    return owners


# ---- how a worker gets there ---------------------------------------------------------------------


class Move(Enum):
    """A change that a worker makes to its subscription to one queue."""

    OWN = auto()
    """Subscribe as the owner."""
    STAND_BY = auto()
    """Subscribe after the owner, as the next in line."""
    STAND_IN = auto()
    """Subscribe to a queue whose owner is absent."""
    HAND_OVER = auto()
    """Drain and close the channel, then subscribe again after the owner."""
    RELEASE = auto()
    """Drain and close the channel on which this worker is the active consumer."""
    LEAVE = auto()
    """Close the channel of a queue whose active consumer is another worker."""


UNHURRIED: Final = frozenset((Move.STAND_IN, Move.HAND_OVER, Move.RELEASE))
"""The subscription changes that are made only when two consecutive consumer lists need them.

This keeps queues from moving while workers are still joining or leaving.
"""


def move(me: str, wanted: Readers, now: QueueConsumers, held: bool) -> Move | None:
    """Return the change that worker `me` must make for one queue, or None if there is none.

    `wanted` says who should consume the queue, and `now` who does. `held` means that `me` is
    subscribed to the queue.
    """
    is_owner = wanted.owner == me
    is_standby = wanted.standby == me
    if held:
        if is_owner:
            return None
        if now.active == me:
            if wanted.owner not in now.workers:
                return None
            return Move.HAND_OVER if is_standby else Move.RELEASE
        if is_standby or now.active is None:
            return None
        return Move.LEAVE if {wanted.owner, wanted.standby or wanted.owner} <= now.workers else None
    if is_owner:
        return Move.OWN
    if not is_standby:
        return None
    # The stand-by subscribes after the owner, so that the broker makes the owner active first. It
    # subscribes before the owner only if the queue has no consumer at all.
    if wanted.owner in now.workers:
        return Move.STAND_BY
    return None if now.workers else Move.STAND_IN


AWAY_SECONDS: Final = 10.0
"""How long a worker waits before it takes over queues that are not assigned to it.

If listings fail for this long, the worker assumes that it is alone. If a queue has no consumer for
this long, any worker that notices subscribes to it.
"""
YOUNG_SECONDS: Final = 10.0
"""For this long after its start, a worker assumes that its sibling workers are running.

Siblings start together, and the broker may list new consumers 5 s late.
"""
EAGER_SECONDS: Final = 15.0
"""After a change of workers or queues, a worker lists the consumers each second for this long."""
RESTLESS_INTERVAL_SECONDS: Final = 5.0
"""The interval between listings after `EAGER_SECONDS`, while any queue lacks owner or stand-by."""
LISTING_SECONDS_PER_QUEUE: Final = 0.001
"""The least time between two listings by any workers, for each queue of the vhost.

A listing costs the broker about half of this in CPU time for each client, so listings never use
more than half a core (docs/how-to/scale.md#limits).
"""
CALM_INTERVAL_SECONDS: Final = 60.0
"""The interval between listings by any workers, once every queue has its owner and stand-by.

It is long because a listing is costly for the broker.
"""


class Assignment:
    """Decides which queues of a vhost one worker consumes, from the broker's consumer lists.

    Each group of queues in `groups` is spread over the workers separately. `siblings` are the
    workers of the same supervisor, including this one. Times are monotonic seconds.
    """

    def __init__(
        self, me: str, siblings: Set[str], groups: Sequence[Sequence[str]], salt: str
    ) -> None:
        self.me = me
        self._siblings = siblings
        self._groups = groups
        self._salt = salt
        self._workers: frozenset[str] = frozenset()
        self._readers: dict[str, Readers] = {}
        self.begin(0.0)

    def regroup(self, groups: Sequence[Sequence[str]], now: float) -> None:
        """Replace the queues to be consumed, because clients were added or removed."""
        self._groups = groups
        self._workers = frozenset()  # makes `_wanted` assign the queues anew
        self.note_change(now)

    def note_change(self, now: float) -> None:
        """Note that a worker may have come or gone, so that queues may have to change hands."""
        self._changed_at = now

    def needs_listing(self, now: float) -> bool:
        """Return whether the consumers should be listed now. Call it once a second."""
        if not self._workers:
            # The queues have changed, and a new client's messages wait for this listing.
            return True
        queues = sum(map(len, self._groups))
        if now - self._listed_at < LISTING_SECONDS_PER_QUEUE * queues * len(self._workers):
            return False
        if self._failing_since is not None or now - self._changed_at < EAGER_SECONDS:
            return True
        interval_seconds = (
            CALM_INTERVAL_SECONDS * len(self._workers)
            if self.is_calm
            else RESTLESS_INTERVAL_SECONDS
        )
        return now - self._read_at >= interval_seconds

    def begin(self, now: float) -> None:
        """Reset the state for new connections, on which nothing is subscribed yet."""
        self._began = now
        self._read_at = now
        self._changed_at = now
        self._listed_at = -inf
        """When the last listing ended, even if it failed."""
        self._failing_since: float | None = None
        self.is_calm = False
        """Whether the last listing shows every queue of the vhost with its owner and its stand-by.
        """
        self._seen: frozenset[str] = frozenset()
        self._asked: dict[str, Move] = {}
        self._deserted: dict[str, float] = {}
        """For each queue without a consumer, the time at which that was first seen."""
        self._handed_over: dict[str, float] = {}
        """When each queue was handed over, for as long as listings still show it as this worker's.

        Listings can be stale, so such a queue is not handed over again for a while.
        """
        self.settled = False
        """Whether this worker is active on all its own queues, and has no handover pending.

        Also true if the worker is alone, or cannot list the consumers.
        """

    def moves(
        self, seen: Mapping[str, QueueConsumers] | None, held: Set[str], now: float
    ) -> dict[str, Move]:
        """Return the subscription changes to make now, by queue.

        `seen` is the listing of consumers by queue, or None if the listing failed. `held` are the
        queues that this worker is subscribed to.

        One failed listing changes nothing. After `AWAY_SECONDS` of failures, the worker subscribes
        to all queues.
        """
        self._listed_at = now
        if seen is not None:
            self._read_at = now
            self._failing_since = None
            self._seen = frozenset().union(*(each.workers for each in seen.values()))
        elif self._failing_since is None:
            # Count from the last listing, but at most a second back: calm listings are far apart.
            self._failing_since = max(self._read_at, now - 1.0)
        if self._failing_since is not None and now - self._failing_since >= AWAY_SECONDS:
            self._asked = {}
            self.settled = True
            queues = (queue for group in self._groups for queue in group)
            return {queue: Move.STAND_IN for queue in queues if queue not in held}

        wanted = self._wanted(now)
        listed = _with_owner_active(seen or {}, wanted)
        asked: dict[str, Move] = {}
        for queue, assigned in wanted.items():
            change = move(self.me, assigned, listed.get(queue, NOBODY), queue in held)
            if change is not None:
                asked[queue] = change

        if seen is not None:
            self._deserted = {
                queue: self._deserted.get(queue, now)
                for queue in wanted.keys() - seen.keys() - held
            }
            asked = {
                queue: Move.STAND_IN
                for queue, at in self._deserted.items()
                if now - at >= AWAY_SECONDS
            } | asked
            self._handed_over = {
                queue: at
                for queue, at in self._handed_over.items()
                if asked.get(queue) is Move.HAND_OVER and now - at < AWAY_SECONDS
            }

        due = {
            queue: change
            for queue, change in asked.items()
            if change not in UNHURRIED
            or (self._asked.get(queue) is change and queue not in self._handed_over)
        }

        alone = self._workers == {self.me}
        mine = (queue for queue, each in wanted.items() if each.owner == self.me)
        self.settled = (
            seen is None
            or alone
            or (
                UNHURRIED.isdisjoint(asked.values())
                and all(listed.get(queue, NOBODY).active == self.me for queue in mine)
            )
        )
        self.is_calm = not asked and all(
            _is_as_assigned(each, listed.get(queue, NOBODY)) for queue, each in wanted.items()
        )
        # Keep earlier requests after a failed listing: with an unhealthy node in the cluster,
        # every second listing may fail.
        self._asked = asked if seen is not None else self._asked | asked
        return due

    def handed_over(self, queue: str, now: float) -> None:
        """Note that a HAND_OVER was carried out, possibly later than it was requested."""
        self._handed_over[queue] = now

    def owns(self, queue: str) -> bool:
        """Return whether this worker is the owner of a queue."""
        wanted = self._readers.get(queue)
        return wanted is not None and wanted.owner == self.me

    def owned(self) -> int:
        """Return how many queues this worker owns."""
        return sum(each.owner == self.me for each in self._readers.values())

    def _wanted(self, now: float) -> Mapping[str, Readers]:
        """Return the owner and stand-by of each queue, recomputed if the set of workers changed."""
        young = now - self._began < YOUNG_SECONDS
        workers = self._seen | {self.me} | (self._siblings if young else frozenset())
        if workers != self._workers:
            self._workers = workers
            self._readers = {}
            for group in self._groups:
                self._readers |= readers(group, workers, self._salt)
        return self._readers


def _is_as_assigned(wanted: Readers, now: QueueConsumers) -> bool:
    """Return whether a queue's owner is its active consumer, and its stand-by is subscribed."""
    return now.active == wanted.owner and (wanted.standby is None or wanted.standby in now.workers)


def _with_owner_active(
    seen: Mapping[str, QueueConsumers], wanted: Mapping[str, Readers]
) -> Mapping[str, QueueConsumers]:
    """Return the consumer list, with the owner of `dispatch.unknown` shown as active on it.

    That queue has no single active consumer: the broker delivers to all of its consumers. The list
    is returned unchanged if the owner is not subscribed.
    """
    now = seen.get(UNKNOWN_QUEUE)
    readers = wanted.get(UNKNOWN_QUEUE)
    if now is None or readers is None or readers.owner not in now.workers:
        return seen
    return {**seen, UNKNOWN_QUEUE: QueueConsumers(now.workers, readers.owner)}
