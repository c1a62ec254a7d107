"""The state that all pipelines of a vhost share while its connections last, and the types that
describe them."""

from collections.abc import Callable, Iterable
from enum import Enum, auto
from typing import NamedTuple, Protocol

from router import names
from router.amqp.reader import OFFERED_FRAME_BYTES
from router.core.limits.quota import Quotas
from router.core.publishing.ledger import Sizes
from router.core.publishing.outcomes import CircuitBreaker, Outcome, OutputKind
from router.core.publishing.outputs import Output
from router.core.routing.crash_markers import CrashMarkers
from router.core.routing.decisions import Rules
from router.core.routing.delivery import Delivery, Role
from router.core.routing.fleets import Fleets
from router.session.outbox import Outbox


class PipelineState(Enum):
    """What a pipeline does with deliveries."""

    CLOSED = auto()
    OPEN = auto()
    CLOSING = auto()
    """It decides nothing more; the broker redelivers what still comes."""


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
    """Split the sources into dispatch queues and others. Each group is spread evenly over the
    workers."""
    dispatch_queues = [source.queue for source in sources if source.role is Role.DISPATCH]
    return dispatch_queues, [source.queue for source in sources if source.role is not Role.DISPATCH]


class Observer(Protocol):
    """Writes log lines and metrics. It must not raise and must be cheap."""

    def received(self, delivery: Delivery, wall: float) -> None: ...
    def settled(self, delivery: Delivery, latency_seconds: float) -> None: ...
    def parking_full(self, delivery: Delivery) -> None: ...
    def outcome(self, kind: OutputKind, outcome: Outcome, latency_seconds: float) -> None: ...
    def write_records(self) -> None: ...
    def held(self, delivery: Delivery, reason: str) -> None: ...
    def quota_warning(self, sender: str, queue: str, used_ratio: float) -> None: ...
    def bug(self, delivery: Delivery, error: BaseException) -> None: ...


class SessionState:
    """The state shared by a vhost's pipelines. Clocks in seconds: `clock` monotonic, `wall` epoch,
    `processor` CPU time.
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
