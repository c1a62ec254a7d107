"""The state of the hub, and the health report: its parts, and what they mean for the whole. Pure.

The whole is DOWN only when no message can pass. Anything less is DEGRADED, with the reason in
words. Ready workers have their connections, so messages pass even while the balancer refuses new
ones.
"""

from collections.abc import Iterable
from enum import StrEnum
from typing import Final

from msgspec import Struct

from router.core.directory.links import LinkShovels
from router.core.directory.vhosts import Vhost
from router.names import CASES, DIRECTORY, EVENTS

STALE_SECONDS: Final = 5.0
"""A supervisor whose loop has not run for so long counts as dead."""
PATIENCE_SECONDS: Final = 1.0
"""A health report waits so long for an answer of each dependency."""
STREAMS: Final = "streams"
STREAM_SILENT_SECONDS: Final = 20.0
"""Longer than a stream needs to replace a leader that is lost."""
STREAMS_SILENT: Final = (
    f"{EVENTS} has confirmed nothing for {STREAM_SILENT_SECONDS:.0f} s. The streams ({EVENTS}, "
    f"{DIRECTORY}, {CASES})"
    " replicate over ports of their own, which queues do not need: if all nodes run, "
    "open 6000-6500 between them"
)
"""The one fault of a worker that is not about the directory."""


class Phase(StrEnum):
    RUNNING = "running"
    DRAINING = "draining"
    CLOSING = "closing"


class Cause(StrEnum):
    """Why a worker ended."""

    EXIT = "exit"
    SIGNAL = "signal"
    HANG = "hang"


class Layout(Struct, frozen=True):
    """What the supervisor needs of the directory, as a worker tells it. `number` is its version, 0
    before the first."""

    number: int = 0
    vhosts: tuple[Vhost, ...] = ()
    links: tuple[LinkShovels, ...] = ()
    needs_watch: bool = False
    """Whether senders expect overdue notices."""
    dispatch_queues: tuple[tuple[str, int], ...] = ()
    """Each vhost, and how many clients have a dispatch queue there."""
    has_client_queues: bool = True
    """False until `hubex topology apply` has upgraded a hub of release 2.0."""


class WorkerStatus(Struct, frozen=True):
    """One worker. `pid` is None until it is started again; `why` says why it is not ready;
    `last_beat_at` is monotonic seconds, None before the first heartbeat.
    """

    index: int
    pid: int | None
    live: bool
    ready: bool
    why: str
    last_beat_at: float | None
    restarts: dict[Cause, int]
    layout: Layout = Layout()
    faults: tuple[str, ...] = ()
    """Why it does not serve all of the newest directory, and `STREAMS_SILENT`."""


class HubStatus(Struct, frozen=True):
    """The supervisor and its workers `at` a monotonic time. `replica` is the supervisor's name."""

    at: float
    phase: Phase
    workers: tuple[WorkerStatus, ...]
    replica: str = ""

    @property
    def layout(self) -> Layout:
        """The newest layout that any worker has reported."""
        return max(
            (worker.layout for worker in self.workers),
            key=lambda layout: layout.number,
            default=Layout(),
        )

    def reasons(self) -> list[str]:
        """Return why the hub is not ready, one reason for each worker; none when it is ready."""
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
    UP = "UP"
    DEGRADED = "DEGRADED"
    DOWN = "DOWN"


class PartKind(StrEnum):
    HUB = "hub"
    REPLICA = "replica"
    DIRECTORY = "directory"
    NODE = "broker node"
    MEMBERS = "members"
    ADMINISTRATOR = "administrator"
    REVOCATION_LIST = "revocation list"
    QUEUES = "queues"
    PINNED_LOG = "pinned log"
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
    """The health of one part. `why` says what is wrong, or states a fact if it is UP."""

    kind: PartKind
    name: str
    health: Health
    why: str = ""


class HealthReport(Struct, frozen=True):
    """`why` has a reason for each part that is not UP."""

    health: Health
    why: tuple[str, ...]
    parts: tuple[Part, ...]


def report(parts: Iterable[Part]) -> HealthReport:
    parts = tuple(parts)
    bad = [part for part in parts if part.health is not Health.UP]
    return HealthReport(
        _whole(parts, bad), tuple(f"{part.kind} {part.name}: {part.why}" for part in bad), parts
    )


def _whole(parts: tuple[Part, ...], bad: list[Part]) -> Health:
    down = {part.kind for part in bad if part.health is Health.DOWN}
    some_node = any(part.kind is PartKind.NODE and part.health is not Health.DOWN for part in parts)
    if PartKind.HUB in down or (PartKind.NODE in down and not some_node):
        return Health.DOWN
    return Health.DEGRADED if bad else Health.UP


def hub_parts(status: HubStatus, now: float) -> list[Part]:
    """Return the parts for the supervisor and its workers. `now` is monotonic seconds."""
    replicas = [
        Part(PartKind.REPLICA, f"worker {worker.index}", Health.UP if not why else Health.DOWN, why)
        for worker in status.workers
        for why in ["" if worker.live and worker.ready else worker.why or "not ready"]
    ]
    up = sum(part.health is Health.UP for part in replicas)
    if now - status.at >= STALE_SECONDS:
        hub = Health.DOWN, "its supervisor hangs"
    elif status.phase is not Phase.RUNNING:
        hub = Health.DOWN, "it is stopping"
    elif not up:
        hub = Health.DOWN, "no worker is ready"
    else:
        hub = (
            (Health.UP if up == len(replicas) else Health.DEGRADED),
            f"{up} of {len(replicas)} workers ready",
        )
    return [Part(PartKind.HUB, "hubex", *hub), *replicas, *_directory_parts(status)]


def _directory_parts(status: HubStatus) -> list[Part]:
    number = status.layout.number
    faults = dict.fromkeys(fault for worker in status.workers for fault in worker.faults)
    parts = [
        Part(PartKind.DIRECTORY, DIRECTORY, Health.DEGRADED, fault)
        for fault in faults
        if fault != STREAMS_SILENT
    ]
    if number and not parts:
        parts.append(Part(PartKind.DIRECTORY, DIRECTORY, Health.UP, f"version {number}"))
    if STREAMS_SILENT in faults:
        parts.append(Part(PartKind.QUEUES, STREAMS, Health.DEGRADED, STREAMS_SILENT))
    return parts
