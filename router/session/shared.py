"""The state and the types that all pipelines of a vhost share while its connections last."""

from collections.abc import Callable, Iterable
from enum import Enum, auto
from typing import NamedTuple, Protocol

from router import names
from router.amqp.reader import OFFERED_FRAME_BYTES
from router.core.limits.quota import Quotas, Use
from router.core.publishing.ledger import Sizes
from router.core.publishing.outcomes import CircuitBreaker, Outcome, OutputKind
from router.core.publishing.outputs import Output
from router.core.routing.crash_markers import CrashMarkers
from router.core.routing.decisions import Rules
from router.core.routing.delivery import Delivery, Role
from router.core.routing.fleets import Fleets
from router.session.outbox import Outbox


class PipelineState(Enum):
    """Whether a pipeline's consuming channel is closed, in use, or being closed."""

    CLOSED = auto()
    OPEN = auto()
    CLOSING = auto()
    """The pipeline makes no more decisions. The broker redelivers messages that still arrive."""


class SourceQueue(NamedTuple):
    """A queue that a session consumes."""

    queue: str
    role: Role

    @property
    def client_id(self) -> str | None:
        """The client that the queue belongs to, or None if clients share it."""
        return names.client_of_dispatch_queue(self.queue)


def sources_of(dispatch_queues: Iterable[str]) -> list[SourceQueue]:
    """Return every queue that a vhost's workers consume."""
    return [
        *(SourceQueue(queue, Role.DISPATCH) for queue in dispatch_queues),
        SourceQueue(names.UNKNOWN_QUEUE, Role.UNKNOWN),
        SourceQueue(names.DEAD_INBOX, Role.DEAD_INBOX),
        SourceQueue(names.DEAD_SHARD, Role.DEAD_SHARD),
        SourceQueue(names.DEAD_PARKED, Role.DEAD_PARKED),
        SourceQueue(names.OVERDUE, Role.OVERDUE),
    ]


def groups_of(sources: list[SourceQueue]) -> tuple[list[str], list[str]]:
    """Split the queues into dispatch queues and others. Workers share each group evenly."""
    dispatch_queues = [source.queue for source in sources if source.role is Role.DISPATCH]
    return dispatch_queues, [source.queue for source in sources if source.role is not Role.DISPATCH]


class Observer(Protocol):
    """What a session calls to write logs and metrics. Methods must be cheap and never raise."""

    def received(self, delivery: Delivery, wall: float) -> None:
        """Note that a message got its first decision, at `wall` in epoch seconds."""

    def settled(self, delivery: Delivery, latency_seconds: float) -> None:
        """Note the final result of a message, `latency_seconds` after its delivery."""

    def parking_full(self, delivery: Delivery) -> None:
        """Note that the parking queue did not accept a message."""

    def outcome(self, kind: OutputKind, outcome: Outcome, latency_seconds: float) -> None:
        """Note the outcome of a publish, and how long it took."""

    def write_records(self) -> None:
        """Flush the log lines about undeliverable reports."""

    def held(self, delivery: Delivery, reason: str) -> None:
        """Note that a message is kept unacknowledged until its next attempt."""

    def quota_warning(self, use: Use, used_ratio: float) -> None:
        """Warn that a sender has used much of its quota in a queue."""

    def bug(self, delivery: Delivery, error: BaseException) -> None:
        """Log an exception that the hub's own code raised while handling a message."""

    def task_failed(self, error: BaseException) -> None:
        """Log an exception that the hub's own code raised in a task or a callback."""


class SessionState:
    """The state shared by the pipelines of one vhost.

    The three clocks return seconds: `clock` is monotonic, `wall` is the time since the epoch, and
    `processor` is this thread's CPU time.
    """

    def __init__(
        self,
        rules: Rules,
        breaker: CircuitBreaker,
        quotas: Quotas,
        observer: Observer,
        marks: CrashMarkers,
        pending_max_bytes: int,
        clock: Callable[[], float],
        wall: Callable[[], float],
        processor: Callable[[], float],
        relay: Callable[[list[Output]], None],
        fleets: Fleets | None = None,
    ) -> None:
        """Create the state. `relay` publishes outputs in other vhosts."""
        self.rules = rules
        self.breaker = breaker
        self.observer = observer
        self.marks = marks
        self.pending_max_bytes = pending_max_bytes
        self.clock = clock
        self.wall = wall
        self.quotas = quotas
        self.processor = processor
        self.fleets = Fleets() if fleets is None else fleets
        self.outbox = Outbox(relay, observer.write_records)
        self.max_frame_bytes = OFFERED_FRAME_BYTES
        self.broker_series: tuple[int, ...] = ()
        self.stopping = False
        self.sizes = Sizes()
