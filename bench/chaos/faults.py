"""Defines the faults that a chaos run injects, and their order. This module does no I/O.

A seed always gives the same faults, victims and order. Each round has every kind of fault once,
shuffled.
"""

from collections.abc import Collection, Iterator, Sequence
from enum import StrEnum
from random import Random
from typing import Final

from msgspec import Struct
from msgspec.structs import replace


class FaultAction(StrEnum):
    """What a fault does to its victim."""

    KILL = "kill -9"
    FREEZE = "SIGSTOP"
    CUT = "partition"
    POWER = "power cut"


class FaultTarget(StrEnum):
    """The process or network link that a fault is applied to."""

    WORKER = "worker"
    SUPERVISOR = "supervisor"
    LEADER = "broker leader"
    """The node that is the leader of the largest number of the hub's queues."""
    FOLLOWER = "broker follower"
    """The node that is the leader of the smallest number of the hub's queues."""
    BALANCER = "balancer"
    NODES = "one node from the others"
    NODE_LINK = "one node from one other"
    LINK = "router from broker"
    """The router's connections to the balancer, or to the only node."""
    EVERYTHING = "of all nodes"
    """All broker nodes, together with the router and the watch."""


def victims_among(nodes: int) -> frozenset[FaultTarget]:
    """Return the possible victims in a hub on one node, or on three behind a balancer."""
    of_a_cluster = {
        FaultTarget.FOLLOWER,
        FaultTarget.BALANCER,
        FaultTarget.NODES,
        FaultTarget.NODE_LINK,
    }
    return frozenset(FaultTarget) if nodes > 1 else frozenset(FaultTarget) - of_a_cluster


class FaultKind(Struct, frozen=True):
    """An action on a victim. After `seconds` the victim is restarted, resumed or reconnected."""

    act: FaultAction
    victim: FaultTarget
    seconds: float
    gap_limit_seconds: float = 0.0
    """The longest time that an inbox may wait for a message during this fault, or 0 for no limit.
    """

    @property
    def name(self) -> str:
        return f"{self.act} {self.victim}"

    @property
    def outlasts_limit(self) -> bool:
        """Whether the fault outlasts the longest allowed pause in deliveries (the gap limit).

        The hub must then fail over, and cannot just wait for the fault to end.
        """
        return 0 < self.gap_limit_seconds < self.seconds


RESTART_SECONDS: Final = 1.0
"""The pause of an init system before it starts a dead service again."""
FREEZE_SECONDS: Final = 20.0
CUT_SECONDS: Final = 30.0
"""How long the router is cut from the broker: more than two of its heartbeats (20 s)."""
NODE_LIMIT_SECONDS: Final = 30.0
"""The longest allowed pause in deliveries when one node is lost (docs/delivery.md#delays)."""
LINK_LIMIT_SECONDS: Final = 45.0
"""The longest allowed pause in deliveries when the network between two nodes is cut."""
BEYOND_SECONDS: Final = 10.0
"""The time by which a node fault outlasts its limit, to tell a stall from a slow failover."""

KINDS: Final = (
    FaultKind(FaultAction.KILL, FaultTarget.WORKER, 0.0, 2.0),  # its supervisor starts it again
    FaultKind(FaultAction.KILL, FaultTarget.SUPERVISOR, RESTART_SECONDS),
    FaultKind(FaultAction.KILL, FaultTarget.LEADER, RESTART_SECONDS, 15.0),
    FaultKind(FaultAction.KILL, FaultTarget.FOLLOWER, RESTART_SECONDS, 15.0),
    FaultKind(FaultAction.KILL, FaultTarget.BALANCER, RESTART_SECONDS, 5.0),
    FaultKind(FaultAction.FREEZE, FaultTarget.WORKER, FREEZE_SECONDS),
    FaultKind(FaultAction.FREEZE, FaultTarget.SUPERVISOR, FREEZE_SECONDS),
    FaultKind(
        FaultAction.FREEZE,
        FaultTarget.LEADER,
        NODE_LIMIT_SECONDS + BEYOND_SECONDS,
        NODE_LIMIT_SECONDS,
    ),
    FaultKind(
        FaultAction.FREEZE,
        FaultTarget.FOLLOWER,
        NODE_LIMIT_SECONDS + BEYOND_SECONDS,
        NODE_LIMIT_SECONDS,
    ),
    FaultKind(FaultAction.FREEZE, FaultTarget.BALANCER, FREEZE_SECONDS),
    FaultKind(
        FaultAction.CUT, FaultTarget.NODES, NODE_LIMIT_SECONDS + BEYOND_SECONDS, NODE_LIMIT_SECONDS
    ),
    FaultKind(
        FaultAction.CUT,
        FaultTarget.NODE_LINK,
        LINK_LIMIT_SECONDS + BEYOND_SECONDS,
        LINK_LIMIT_SECONDS,
    ),
    FaultKind(FaultAction.CUT, FaultTarget.LINK, CUT_SECONDS),
    FaultKind(FaultAction.POWER, FaultTarget.EVERYTHING, RESTART_SECONDS),
)


class ScheduledFault(Struct, frozen=True):
    """One scheduled fault. `chance`, from 0 to 1, chooses among several victims."""

    kind: FaultKind
    chance: float

    def choose(self, count: int) -> int:
        """Return the index of the victim among `count` candidates."""
        return min(int(self.chance * count), count - 1)


def kinds_of(
    victims: Collection[FaultTarget], freeze_seconds: float = 0.0, cut_seconds: float = 0.0
) -> tuple[FaultKind, ...]:
    """Return the kinds of fault that apply to these victims.

    A non-zero duration replaces the default for freezes or partitions. When the only node is
    frozen, deliveries may pause for any time (there is no gap limit).
    """
    seconds = {FaultAction.FREEZE: freeze_seconds, FaultAction.CUT: cut_seconds}
    alone = FaultKind(FaultAction.FREEZE, FaultTarget.LEADER, FREEZE_SECONDS)
    kinds = (
        alone if kind.name == alone.name and FaultTarget.FOLLOWER not in victims else kind
        for kind in KINDS
    )
    return tuple(
        replace(kind, seconds=seconds.get(kind.act) or kind.seconds)
        for kind in kinds
        if kind.victim in victims
    )


def schedule(seed: int, kinds: Sequence[FaultKind]) -> Iterator[ScheduledFault]:
    """Yield faults endlessly. Raises ValueError if `kinds` is empty."""
    if not kinds:
        raise ValueError("no kind of fault can strike here")
    chance = Random(seed)
    while True:
        for kind in chance.sample(kinds, len(kinds)):
            yield ScheduledFault(kind, chance.random())
