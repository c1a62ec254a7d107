"""The hub's replicas on other machines, found by the consumers of its queues.

A machine whose workers have stopped reading is reported as DOWN for 15 min, and then forgotten: it
may have been stopped on purpose. Its replica may come back under a new name. A machine that a new
one has replaced is forgotten at once: on Kubernetes each update does that.
"""

from collections import Counter
from collections.abc import Iterable
from typing import Final

from msgspec import Struct

from router.status.health import Health, Part, PartKind

REMEMBERED_SECONDS: Final = 900.0
"""Long enough for an operator who is called to look, short enough for a machine that is gone for
good."""
OVERLAP_SECONDS: Final = 120.0
"""In a rolling update the old machine leaves within this time after the new one has come."""


class _Machine(Struct):
    """The highest number of workers seen at once, and when; `seen_at` is when any was. Monotonic
    seconds."""

    most: int
    most_at: float
    seen_at: float


class Replicas:
    """Remembers the machines of earlier readings."""

    def __init__(self) -> None:
        self._machines: dict[str, _Machine] = {}
        self._came_at: dict[str, float] | None = None
        """When each machine came that has replaced none yet, this one too."""

    def parts(self, workers: Iterable[str], own: str, now: float) -> list[Part]:
        """Return a part for each machine with other replicas than `own`, by name. `workers` are all
        that consume."""
        others = [worker for worker in workers if worker.rpartition("-")[0] != own]
        there = Counter(map(machine_of, others))
        self._forget_replaced(there, machine_of(f"{own}-0"), now)
        self._remember(there, now)
        return [
            _part(name, there[name], machine, now)
            for name, machine in sorted(self._machines.items())
        ]

    def _forget_replaced(self, there: Counter[str], own: str, now: float) -> None:
        came_at = {own: now} if self._came_at is None else self._came_at
        came_at |= {name: now for name in there if name not in self._machines and name != own}
        self._came_at = {name: at for name, at in came_at.items() if name in there or name == own}
        for name in self._machines.keys() - there.keys() - {own}:
            since = self._machines[name].seen_at - OVERLAP_SECONDS
            if new := next((each for each, at in self._came_at.items() if at >= since), None):
                del self._machines[name], self._came_at[new]

    def _remember(self, there: Counter[str], now: float) -> None:
        for name, count in there.items():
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
        why = f"none of its workers has read anything for {now - machine.seen_at:.0f} s"
        return Part(PartKind.REPLICA, name, Health.DOWN, why)
    health = Health.UP if workers == machine.most else Health.DEGRADED
    return Part(PartKind.REPLICA, name, health, f"{workers} of {machine.most} workers read")
