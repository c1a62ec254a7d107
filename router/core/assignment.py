"""Which worker reads which queue (docs/delivery.md#assignment).

Law: this is computed from names alone, so all workers that see the same names agree without a
coordinator. Each queue has an owner and a stand-by. The stand-by is the worker that owns the queue
if the owner dies, so a death moves a queue once. A worker gives a queue up only to an owner that is
already subscribed.

Owners are chosen by rendezvous hashing with equal loads: of all pairs of queue and worker the
heaviest first, skipping workers that have their share. Plain rendezvous hashing leaves a worker of
four without any of eight queues in one case of ten.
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
    """Return a worker's consumer tag for a queue. A worker's id contains no dot."""
    tag = f"{TAG_PREFIX}.{worker}.{queue}"
    return tag.encode()[:NAME_MAX_BYTES].decode(errors="ignore")


def worker_of(tag: str) -> str | None:
    """Return the worker named in a consumer tag, or None if the tag is not the hub's."""
    words = tag.split(".", 2)
    return words[1] if len(words) == 3 and words[0] == TAG_PREFIX else None


class QueueConsumers(Struct, frozen=True):
    """The workers that are subscribed to a queue, and the one that the broker delivers to. Up to
    some seconds old."""

    workers: frozenset[str] = frozenset()
    active: str | None = None


NOBODY: Final = QueueConsumers()


class Readers(Struct, frozen=True):
    """The workers that should be subscribed to a queue. `standby` is None where there is only one
    worker."""

    owner: str
    standby: str | None


def readers(queues: Sequence[str], workers: Collection[str], salt: str) -> dict[str, Readers]:
    """Assign an owner and a stand-by to each queue. The loads of the `workers` (at least one)
    differ by one at most.

    `salt` is the vhost: otherwise the same workers would have one queue more in each vhost.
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
    """Assign queues greedily by weight. Each worker gets an even share, and some get one of the
    queues left over."""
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


# ---- what a worker does about it -----------------------------------------------------------------


class Move(Enum):
    """What a worker does about one queue."""

    OWN = auto()
    """Subscribe as the owner."""
    STAND_BY = auto()
    """Subscribe after the owner, as the next in line."""
    STAND_IN = auto()
    """Subscribe to a queue whose owner is absent."""
    HAND_OVER = auto()
    """Drain and close the channel, then subscribe again after the owner."""
    GIVE_UP = auto()
    """Drain and close the channel on which this worker is the active consumer."""
    LEAVE = auto()
    """Close the channel of a queue whose active consumer is another worker."""


UNHURRIED: Final = frozenset((Move.STAND_IN, Move.HAND_OVER, Move.GIVE_UP))
"""Moves that need two identical readings, so that a half-finished membership change moves no
queue."""


def move(me: str, wanted: Readers, now: QueueConsumers, held: bool) -> Move | None:
    """Return what worker `me` must do about a queue, or None. `held` means that it is subscribed to
    the queue."""
    mine = wanted.owner == me
    second = wanted.standby == me
    if held:
        if mine:
            return None
        if now.active == me:
            if wanted.owner not in now.workers:
                return None
            return Move.HAND_OVER if second else Move.GIVE_UP
        if second or now.active is None:
            return None
        return Move.LEAVE if {wanted.owner, wanted.standby or wanted.owner} <= now.workers else None
    if mine:
        return Move.OWN
    if not second:
        return None
    # Behind the owner, so that the owner is the next in line. Before the owner only where the queue
    # has no consumer.
    if wanted.owner in now.workers:
        return Move.STAND_BY
    return None if now.workers else Move.STAND_IN


AWAY_SECONDS: Final = 10.0
"""After readings have failed for this long, a worker assumes that it is alone. After this long
without a consumer, a queue is consumed by any worker that notices.
"""
YOUNG_SECONDS: Final = 10.0
"""For this long after its start a worker assumes that its siblings are running: they start
together, and the broker may list new consumers 5 s late.
"""
EAGER_SECONDS: Final = 15.0
"""After a change of workers or queues, a worker lists the consumers each second for this long."""
RESTLESS_INTERVAL_SECONDS: Final = 5.0
"""The interval between two listings after that, while some queue is not with its owner and its
stand-by."""
LISTING_SECONDS_PER_QUEUE: Final = 0.001
"""A listing costs the broker about half of this for each client. All workers together list no more
often than this allows, so that they never take more than half a core (docs/how-to/scale.md#limits).
"""
CALM_INTERVAL_SECONDS: Final = 60.0
"""Otherwise all workers together list the consumers once in this time, because a listing is costly
for the broker."""


class Assignment:
    """Decides which queues of a vhost one worker consumes, from readings of the broker's consumers.

    Each of `groups` is spread over the workers separately. `siblings` are the workers of the same
    supervisor, including this one. Times are monotonic seconds.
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
        """Replace the queues that are to be read, because clients were added or removed."""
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
        self._began = self._read_at = self._changed_at = now
        self._listed_at = -inf
        """When the last listing ended, even if it failed."""
        self._failing_since: float | None = None
        self.is_calm = False
        """Whether the last reading shows every queue, also those of other workers, with its owner
        and its stand-by."""
        self._seen: frozenset[str] = frozenset()
        self._asked: dict[str, Move] = {}
        self._deserted: dict[str, float] = {}
        """Since when a queue has had no consumer."""
        self._handed_over: dict[str, float] = {}
        """When each queue was handed over, while readings still show it as this worker's. Readings
        can be stale, so the queue is not handed over again for a while.
        """
        self.settled = False
        """Whether the last reading shows each queue with its reader, as far as this worker can
        tell."""

    def moves(
        self, seen: Mapping[str, QueueConsumers] | None, held: Set[str], now: float
    ) -> dict[str, Move]:
        """Return the moves to make now, by queue. `seen` is None if the reading failed; `held` are
        the subscriptions.

        A failed reading changes nothing. After 10 s without one the worker subscribes to all other
        queues too.
        """
        self._listed_at = now
        if seen is not None:
            self._read_at = now
            self._failing_since = None
            self._seen = frozenset().union(*(each.workers for each in seen.values()))
        elif self._failing_since is None:
            # Readings are a second apart while they matter.
            self._failing_since = max(self._read_at, now - 1.0)
        if self._failing_since is not None and now - self._failing_since >= AWAY_SECONDS:
            self._asked = {}
            self.settled = True
            return {
                queue: Move.STAND_IN
                for group in self._groups
                for queue in group
                if queue not in held
            }
        wanted = self._wanted(now)
        listed = _with_owner_active(seen or {}, wanted)
        asked = {
            queue: found
            for queue, each in wanted.items()
            if (found := move(self.me, each, listed.get(queue, NOBODY), queue in held)) is not None
        }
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
            queue: found
            for queue, found in asked.items()
            if found not in UNHURRIED
            or (self._asked.get(queue) is found and queue not in self._handed_over)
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
            _is_as(each, listed.get(queue, NOBODY)) for queue, each in wanted.items()
        )
        # Keep earlier requests after a failed reading: with a sick node in the cluster, every other
        # one may fail.
        self._asked = asked if seen is not None else self._asked | asked
        return due

    def handed_over(self, queue: str, now: float) -> None:
        """Record that a HAND_OVER was carried out, possibly later than it was requested."""
        self._handed_over[queue] = now

    def owns(self, queue: str) -> bool:
        """Return whether this worker is the owner of a queue."""
        wanted = self._readers.get(queue)
        return wanted is not None and wanted.owner == self.me

    def owned(self) -> int:
        """Return how many queues this worker owns."""
        return sum(each.owner == self.me for each in self._readers.values())

    def _wanted(self, now: float) -> Mapping[str, Readers]:
        young = now - self._began < YOUNG_SECONDS
        workers = self._seen | {self.me} | (self._siblings if young else frozenset())
        if workers != self._workers:
            self._workers = workers
            self._readers = {}
            for group in self._groups:
                self._readers |= readers(group, workers, self._salt)
        return self._readers


def _is_as(wanted: Readers, now: QueueConsumers) -> bool:
    """Return whether a queue is delivered to its owner, and its stand-by is subscribed."""
    return now.active == wanted.owner and (wanted.standby is None or wanted.standby in now.workers)


def _with_owner_active(
    seen: Mapping[str, QueueConsumers], wanted: Mapping[str, Readers]
) -> Mapping[str, QueueConsumers]:
    """Name the owner as the active consumer of `dispatch.unknown`, where the broker delivers to all
    consumers."""
    now = seen.get(UNKNOWN_QUEUE)
    readers = wanted.get(UNKNOWN_QUEUE)
    if now is None or readers is None or readers.owner not in now.workers:
        return seen
    return {**seen, UNKNOWN_QUEUE: QueueConsumers(now.workers, readers.owner)}
