"""Which dispatch queue a client's messages pass, and which worker reads which queue (docs/delivery.md#assignment).

Law: both are computed from names alone, so all workers that see the same names agree without a coordinator. Each queue
has an owner and a stand-by. The stand-by is the worker that owns the queue if the owner dies, so a death moves a queue
once. A worker gives a queue up only to an owner that is already subscribed.

Owners are chosen by rendezvous hashing with equal loads: of all pairs of queue and worker the heaviest first, skipping
workers that have their share. Plain rendezvous hashing leaves a worker of four without any of eight queues in one case
of ten.
"""

from collections.abc import Collection, Mapping, Sequence, Set
from enum import Enum, auto
from functools import lru_cache
from hashlib import blake2b
from typing import Final

from msgspec import Struct

from router.names import DISPATCH_PREFIX

SHARDS_MAX: Final = 100
"""Dispatch queues are named with two digits."""


@lru_cache(maxsize=65_536)
def shard_of(client_id: str, shards: int) -> int:
    """Return the number of a client's dispatch queue, by rendezvous hashing.

    Never change this function: running hubs would look for a client's messages in the wrong queue.
    """
    if not 1 <= shards <= SHARDS_MAX:
        raise ValueError(f"shards is {shards}, allowed are 1 to {SHARDS_MAX}")
    return max(range(shards), key=lambda shard: blake2b(f"{client_id}|{shard}".encode(), digest_size=8).digest())


def shard_number(queue: str) -> int | None:
    """Return the number of a dispatch queue, or None for any other queue. The inverse of `names.shard_queue`."""
    number = queue.removeprefix(DISPATCH_PREFIX)
    if number == queue or not (number.isascii() and number.isdecimal()):
        return None
    return int(number)


# ---- who consumes what ---------------------------------------------------------------------------

TAG_PREFIX: Final = "hubex"


def consumer_tag(worker: str, queue: str) -> str:
    """Return a worker's consumer tag for a queue. A worker's id contains no dot."""
    return f"{TAG_PREFIX}.{worker}.{queue}"


def worker_of(tag: str) -> str | None:
    """Return the worker named in a consumer tag, or None if the tag is not the hub's."""
    words = tag.split(".", 2)
    return words[1] if len(words) == 3 and words[0] == TAG_PREFIX else None


class QueueConsumers(Struct, frozen=True):
    """The workers that are subscribed to a queue, and the one that the broker delivers to. Up to some seconds old."""

    workers: frozenset[str] = frozenset()
    active: str | None = None


NOBODY: Final = QueueConsumers()


class Readers(Struct, frozen=True):
    """The workers that should be subscribed to a queue. `standby` is None where there is only one worker."""

    owner: str
    standby: str | None


def readers(queues: Sequence[str], workers: Collection[str], salt: str) -> dict[str, Readers]:
    """Assign an owner and a stand-by to each queue. The loads of the `workers` (at least one) differ by one at most.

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


def _owners(queues: int, workers: Collection[str], pairs: Sequence[tuple[bytes, str, str]]) -> dict[str, str]:
    """Assign queues greedily by weight. Each worker gets an even share, and some get one of the queues left over."""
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
"""Moves that need two identical readings, so that a half-finished membership change moves no queue."""


def move(me: str, wanted: Readers, now: QueueConsumers, held: bool) -> Move | None:
    """Return what worker `me` must do about a queue, or None. `held` means that it is subscribed to the queue."""
    mine, second = wanted.owner == me, wanted.standby == me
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
    # Behind the owner, so that the owner is the next in line. Before the owner only where the queue has no consumer.
    if wanted.owner in now.workers:
        return Move.STAND_BY
    return None if now.workers else Move.STAND_IN


AWAY_SECONDS: Final = 10.0
"""After this long without a reading, a worker assumes that it is alone. After this long without a consumer, a queue is
consumed by any worker that notices."""
YOUNG_SECONDS: Final = 10.0
"""For this long after its start a worker assumes that its siblings are running: they start together, and the broker may
list new consumers 5 s late."""


class Assignment:
    """Decides which queues of a vhost one worker consumes, from readings of the broker's consumers.

    Each of `groups` is spread over the workers separately. `siblings` are the workers of the same supervisor, including
    this one. Times are monotonic seconds.
    """

    def __init__(self, me: str, siblings: Set[str], groups: Sequence[Sequence[str]], salt: str) -> None:
        self.me, self._siblings, self._groups, self._salt = me, siblings, groups, salt
        self._workers: frozenset[str] = frozenset()
        self._readers: dict[str, Readers] = {}
        self.begin(0.0)

    def begin(self, now: float) -> None:
        """Reset the state for new connections, on which nothing is subscribed yet."""
        self._began = self._read_at = now
        self._seen: frozenset[str] = frozenset()
        self._asked: dict[str, Move] = {}
        self._deserted: dict[str, float] = {}
        """Since when a queue has had no consumer."""
        self._handed_over: dict[str, float] = {}
        """When each queue was handed over, while readings still show it as this worker's. Readings can be stale, so the
        queue is not handed over again for a while."""
        self.settled = False
        """Whether the last reading shows each queue with its reader, as far as this worker can tell."""

    def moves(self, seen: Mapping[str, QueueConsumers] | None, held: Set[str], now: float) -> dict[str, Move]:
        """Return the moves to make now, by queue. `seen` is None if the reading failed; `held` are the subscriptions.

        A failed reading changes nothing. After 10 s without one the worker subscribes to all other queues too.
        """
        if seen is not None:
            self._read_at = now
            self._seen = frozenset().union(*(each.workers for each in seen.values()))
        elif now - self._read_at >= AWAY_SECONDS:
            self._asked, self.settled = {}, True
            return {queue: Move.STAND_IN for group in self._groups for queue in group if queue not in held}
        wanted = self._wanted(now)
        listed = seen or {}
        asked = {
            queue: found
            for queue, each in wanted.items()
            if (found := move(self.me, each, listed.get(queue, NOBODY), queue in held)) is not None
        }
        if seen is not None:
            self._deserted = {queue: self._deserted.get(queue, now) for queue in wanted.keys() - seen.keys() - held}
            asked = {queue: Move.STAND_IN for queue, at in self._deserted.items() if now - at >= AWAY_SECONDS} | asked
            self._handed_over = {
                queue: at
                for queue, at in self._handed_over.items()
                if asked.get(queue) is Move.HAND_OVER and now - at < AWAY_SECONDS
            }
        due = {
            queue: found
            for queue, found in asked.items()
            if found not in UNHURRIED or (self._asked.get(queue) is found and queue not in self._handed_over)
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
        # Keep earlier requests after a failed reading: with a sick node in the cluster, every other one may fail.
        self._asked = asked if seen is not None else self._asked | asked
        return due

    def handed_over(self, queue: str, now: float) -> None:
        """Record that a HAND_OVER was carried out, possibly later than it was requested."""
        self._handed_over[queue] = now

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
