"""Tracks the hub's other routers (replicas), which it finds among the consumers of its queues.

A machine whose workers have stopped consuming is reported as DOWN for 15 min and then forgotten,
because it may have been stopped on purpose. Machines are tracked rather than replicas, because a
restarted replica has a new name. A machine that a new one has replaced is forgotten at once, as
happens with each update on Kubernetes.
"""

from collections import Counter
from collections.abc import Iterable
from typing import Final

from msgspec import Struct

from router.status.health import Health, Part, PartKind
from router.status.reasons import Why

REMEMBERED_SECONDS: Final = 900.0
"""How long a missing machine is reported, which leaves the on-call operator time to look."""
OVERLAP_SECONDS: Final = 120.0
"""In a rolling update, the old machine leaves within this time after the new one appears."""


class _Machine(Struct):
    """What is remembered about one machine. Times are monotonic seconds.

    `most` is the highest number of its workers seen at once, last at `most_at`. `seen_at` is when
    any of its workers was last seen.
    """

    most: int
    most_at: float
    seen_at: float


class Replicas:
    """Computes the health of the other machines from successive lists of consuming workers."""

    def __init__(self) -> None:
        self._machines: dict[str, _Machine] = {}
        self._came_at: dict[str, float] | None = None
        """When each machine appeared (this one included) that has not yet replaced another."""

    def parts(self, workers: Iterable[str], own: str, now: float) -> list[Part]:
        """Return a part for each machine that runs a replica other than `own`, sorted by name.

        `workers` are the ids of all workers that currently consume.
        """
        others = [worker for worker in workers if worker.rpartition("-")[0] != own]
        workers_by_machine = Counter(map(machine_of, others))
        self._forget_replaced(workers_by_machine, machine_of(f"{own}-0"), now)
        self._remember(workers_by_machine, now)
        return [
            _part(name, workers_by_machine[name], machine, now)
            for name, machine in sorted(self._machines.items())
        ]

    def _forget_replaced(self, workers_by_machine: Counter[str], own: str, now: float) -> None:
        """Forget each missing machine for which a new machine appeared at about the same time."""
        came_at = {own: now} if self._came_at is None else self._came_at
        came_at |= {
            name: now for name in workers_by_machine if name not in self._machines and name != own
        }
        self._came_at = {
            name: at for name, at in came_at.items() if name in workers_by_machine or name == own
        }
        for name in self._machines.keys() - workers_by_machine.keys() - {own}:
            since = self._machines[name].seen_at - OVERLAP_SECONDS
            if new := next((each for each, at in self._came_at.items() if at >= since), None):
                del self._machines[name], self._came_at[new]

    def _remember(self, workers_by_machine: Counter[str], now: float) -> None:
        for name, count in workers_by_machine.items():
            machine = self._machines.setdefault(name, _Machine(0, now, now))
            machine.seen_at = now
            if count >= machine.most or now - machine.most_at > REMEMBERED_SECONDS:
                machine.most = count
                machine.most_at = now
        gone = [
            name
            for name, machine in self._machines.items()
            if now - machine.seen_at > REMEMBERED_SECONDS
        ]
        for name in gone:
            del self._machines[name]


def machine_of(worker: str) -> str:
    """Return the machine in a worker's id, which is `<machine>-<random>-<index>`."""
    return worker.rsplit("-", 2)[0]


def _part(name: str, workers: int, machine: _Machine, now: float) -> Part:
    if not workers:
        reason = Why.NO_WORKER_READS(seconds=now - machine.seen_at)
        return Part.of(PartKind.REPLICA, name, Health.DOWN, reason)
    health = Health.UP if workers == machine.most else Health.DEGRADED
    return Part.of(
        PartKind.REPLICA, name, health, Why.WORKERS_READ(reading=workers, all=machine.most)
    )
