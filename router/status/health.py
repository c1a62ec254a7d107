"""The data types of the health report, and how its parts add up to the hub's health. No I/O.

The hub is DOWN only if no message can pass. Any lesser problem makes it DEGRADED, with the reason
in words. For example, ready workers keep their connections, so messages still pass while the load
balancer refuses new connections.
"""

from collections.abc import Iterable
from enum import StrEnum
from typing import Final, Self

from msgspec import Struct

from router.core.directory.links import LinkShovels
from router.core.directory.vhosts import Vhost
from router.names import CASES, DIRECTORY, EVENTS
from router.phrases import NOTHING, Phrase, Translated, phrase_of
from router.status.reasons import Why

STALE_SECONDS: Final = 5.0
"""A supervisor whose loop has not run for this long counts as dead."""
PATIENCE_SECONDS: Final = 1.0
"""How long a health check waits for each dependency to answer."""
STREAMS: Final = "streams"
STREAM_SILENT_SECONDS: Final = 20.0
"""How long the event stream may go without a confirm; more than a leader election takes."""
STREAMS_SILENT: Final = Why.STREAMS_SILENT(
    events=EVENTS, seconds=STREAM_SILENT_SECONDS, streams=f"{EVENTS}, {DIRECTORY}, {CASES}"
)


class Phase(StrEnum):
    """The stage of a router's life: running, finishing its messages, or closing connections."""

    RUNNING = "running"
    DRAINING = "draining"
    CLOSING = "closing"


class ExitCause(StrEnum):
    """Why a worker ended."""

    EXIT = "exit"
    SIGNAL = "signal"
    HANG = "hang"


class DirectorySummary(Struct, frozen=True):
    """The summary of the directory that a worker reports to its supervisor.

    `number` is the directory's version, or 0 before the first version is known.
    """

    number: int = 0
    vhosts: tuple[Vhost, ...] = ()
    links: tuple[LinkShovels, ...] = ()
    needs_watch: bool = False
    """Whether senders expect overdue notices."""
    dispatch_queues: tuple[tuple[str, int], ...] = ()
    """Each vhost, and how many clients have a dispatch queue there."""


class WorkerStatus(Struct, frozen=True):
    """The supervisor's view of one worker.

    `pid` is None while the worker waits to be restarted. `why` says why it is not ready.
    `last_beat_at` is in monotonic seconds, and None before the first heartbeat.
    """

    index: int
    pid: int | None
    live: bool
    ready: bool
    why: str
    last_beat_at: float | None
    restarts: dict[ExitCause, int]
    layout: DirectorySummary = DirectorySummary()
    faults: tuple[str, ...] = ()
    """What is wrong with the newest directory or its use."""
    task_faults: dict[str, str] = {}
    """What is wrong with each of the worker's failing background tasks, by the task's name."""
    are_streams_silent: bool = False


class HubStatus(Struct, frozen=True):
    """A snapshot of the supervisor named `replica` and its workers, at the monotonic time `at`."""

    at: float
    phase: Phase
    workers: tuple[WorkerStatus, ...]
    replica: str = ""

    @property
    def layout(self) -> DirectorySummary:
        """The summary of the newest directory version that any worker has reported."""
        return max(
            (worker.layout for worker in self.workers),
            key=lambda layout: layout.number,
            default=DirectorySummary(),
        )

    def reasons(self) -> list[str]:
        """Return why the router as a whole, or each of its workers, is not ready; [] if all are."""
        if self.phase is not Phase.RUNNING:
            return ["the hub is stopping"]
        if not self.workers:
            return ["no worker was started yet"]
        return [
            f"worker {w.index}: {w.why or 'not ready'}"
            for w in self.workers
            if not (w.live and w.ready)
        ]


# ---- the report ----------------------------------------------------------------------------------


class Health(StrEnum):
    """The health of one part, or of the whole hub."""

    UP = "UP"
    DEGRADED = "DEGRADED"
    DOWN = "DOWN"


class PartKind(StrEnum):
    """The kinds of component that the health report lists."""

    HUB = "hub"
    REPLICA = "replica"
    TASK = "task"
    DIRECTORY = "directory"
    NODE = "broker node"
    MEMBERS = "members"
    ADMINISTRATOR = "administrator"
    REVOCATION_LIST = "revocation list"
    QUEUES = "queues"
    POLICIES = "policies"
    LINK = "link"
    WATCH = "watch"
    CLOCK = "clock"
    BALANCER = "balancer"
    LOG = "log"
    FILE = "file"
    PACK = "pack"
    BACKUP = "backup"


class Part(Struct, frozen=True):
    """The health of one component. `why` says what is wrong, or gives a detail if it is UP.

    `why_fr` says the same in French, and `codes` to programs: they are names of `Why`.
    """

    kind: PartKind
    name: str
    health: Health
    why: str = ""
    why_fr: str = ""
    codes: tuple[str, ...] = ()

    @classmethod
    def of(cls, kind: PartKind, name: str, health: Health, why: Phrase = NOTHING) -> Self:
        return cls(kind, name, health, str(why), why.french, why.codes)

    def has(self, *reasons: Why) -> bool:
        """Return whether the part has any of these reasons."""
        return any(each.name in self.codes for each in reasons)

    @property
    def is_unknown(self) -> bool:
        """Whether the check has found nothing out, because the broker has not told it."""
        return self.codes[:1] == (Why.NOT_KNOWN.name,)

    @property
    def translated(self) -> Translated:
        return Translated(self.why_fr or self.why, self.why)


class HealthReport(Struct, frozen=True):
    """The hub's overall health and its parts. `why` has a reason for each part that is not UP."""

    health: Health
    why: tuple[str, ...]
    parts: tuple[Part, ...]


def report(parts: Iterable[Part]) -> HealthReport:
    """Combine parts into a health report."""
    parts = tuple(parts)
    bad = [part for part in parts if part.health is not Health.UP]
    return HealthReport(
        _whole(parts, bad), tuple(f"{part.kind} {part.name}: {part.why}" for part in bad), parts
    )


def _whole(parts: tuple[Part, ...], bad: list[Part]) -> Health:
    """Return the overall health, which is DOWN if the router or all broker nodes are DOWN."""
    down = {part.kind for part in bad if part.health is Health.DOWN}
    some_node = any(part.kind is PartKind.NODE and part.health is not Health.DOWN for part in parts)
    if PartKind.HUB in down or (PartKind.NODE in down and not some_node):
        return Health.DOWN
    return Health.DEGRADED if bad else Health.UP


def hub_parts(status: HubStatus, now: float) -> list[Part]:
    """Return the parts for the supervisor, its workers and the directory, at monotonic `now`."""
    replicas = [_worker_part(worker) for worker in status.workers]
    up = sum(part.health is Health.UP for part in replicas)
    if now - status.at >= STALE_SECONDS:
        hub = Health.DOWN, Why.SUPERVISOR_HANGS()
    elif status.phase is not Phase.RUNNING:
        hub = Health.DOWN, Why.STOPPING()
    elif not up:
        hub = Health.DOWN, Why.NO_WORKER_READY()
    else:
        hub = (
            (Health.UP if up == len(replicas) else Health.DEGRADED),
            Why.WORKERS_READY(ready=up, all=len(replicas)),
        )
    return [
        Part.of(PartKind.HUB, "hubex", *hub),
        *replicas,
        *_task_parts(status),
        *_directory_parts(status),
    ]


def _task_parts(status: HubStatus) -> list[Part]:
    parts = []
    for worker in status.workers:
        for task, fault in worker.task_faults.items():
            why = Why.TASK_FAILS(index=worker.index, fault=phrase_of(fault))
            parts.append(Part.of(PartKind.TASK, task, Health.DEGRADED, why))
    return parts


def _worker_part(worker: WorkerStatus) -> Part:
    name = f"worker {worker.index}"
    if worker.live and worker.ready:
        return Part.of(PartKind.REPLICA, name, Health.UP)
    return Part.of(
        PartKind.REPLICA, name, Health.DOWN, phrase_of(worker.why) or Why.WORKER_NOT_READY()
    )


def _directory_parts(status: HubStatus) -> list[Part]:
    number = status.layout.number
    faults = dict.fromkeys(fault for worker in status.workers for fault in worker.faults)
    reasons = [each if number else Why.NO_DIRECTORY(fault=each) for each in map(phrase_of, faults)]
    parts = [Part.of(PartKind.DIRECTORY, DIRECTORY, Health.DEGRADED, why) for why in reasons]
    if number and not parts:
        parts.append(Part.of(PartKind.DIRECTORY, DIRECTORY, Health.UP, Why.VERSION(version=number)))
    if any(worker.are_streams_silent for worker in status.workers):
        parts.append(Part.of(PartKind.QUEUES, STREAMS, Health.DEGRADED, STREAMS_SILENT))
    return parts
