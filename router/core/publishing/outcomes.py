"""Two complete tables: what follows from each outcome of a publish, and from each failure of the
broker.

Law: an input is settled only when its last output is confirmed, or when a report that nobody reads
is recorded. Every other step replaces the output or leaves the input unacknowledged. The inboxes'
circuit breaker is here too.
"""

from enum import Enum, IntEnum, StrEnum, auto
from typing import Final


class OutputKind(StrEnum):
    """The purpose of a publish; also its label in the metrics.

    It is a StrEnum, and Outcome an IntEnum, because both are keys on the hot path and a plain Enum
    hashes slowly.
    """

    FORWARD = "forward"
    """The message to its recipient's inbox."""
    REPORT = "report"
    """An RS-ERROR that takes the place of its message, or of one that the broker lost, to the
    sender's info inbox."""
    NOTICE = "notice"
    """An RS-ERROR about a message that is stored: it is parked, overdue, or relayed without a
    vehicle or a status."""
    RELAY = "relay"
    """A forward to an inbox of another vhost, on a connection of its own."""
    RECORD = "record"
    """The vehicles of a case after a relayed message, to `hub.cases`."""
    RETRY = "retry"
    """The input to a retry queue."""
    PARK = "park"
    """The input to the parking queue."""


class Outcome(IntEnum):
    """What became of one publish."""

    CONFIRMED = auto()
    RETURNED = auto()
    NACKED = auto()
    """The queue is full."""
    SILENT = auto()
    """No confirm came on the pipeline's own channel."""
    FAILED = auto()
    """The broker did not store it for a reason of its own, while the pipeline's channels work: a
    nack of a queue that is not full, an open circuit breaker, or no confirm on another connection.
    """


class Step(Enum):
    """What the pipeline does next."""

    DONE = auto()
    """This output needs nothing more."""
    PUBLISH_NEXT = auto()
    """It is stored: publish what follows from that (a record about vehicles, a report), or settle
    the input."""
    RECORD_FULL = auto()
    """The report's reader has stopped listening: record the report, and settle the input."""
    RECORD_MISSING = auto()
    """The same, because the reader has no inbox."""
    REFUSE = auto()
    """The recipient has no inbox: replace the output by a 501 report."""
    RETRY = auto()
    """Replace the output by the input to the next retry queue, or to the parking queue after the
    last."""
    HOLD = auto()
    """Keep the input unacknowledged, and send the notice again in a second."""
    PARK = auto()
    """Replace the output by the input to the parking queue."""
    RETURN_TO_SENDER = auto()
    """There is no room to park the message: replace the copy by a report that says so."""
    OPEN_BREAKER = auto()
    """Open the inbox's circuit breaker, cut both connections and reconnect. The broker
    redelivers."""
    RECONNECT = auto()
    """The hub's own queues do not store: cut both connections, back off. The broker redelivers."""


_K = OutputKind
_S = Step
_AFTER: Final[dict[OutputKind, tuple[Step, Step, Step, Step, Step]]] = {
    #            CONFIRMED        RETURNED           NACKED               SILENT           FAILED
    _K.FORWARD: (_S.DONE, _S.REFUSE, _S.RETRY, _S.OPEN_BREAKER, _S.RETRY),
    _K.REPORT: (_S.DONE, _S.RECORD_MISSING, _S.RECORD_FULL, _S.OPEN_BREAKER, _S.RETRY),
    _K.NOTICE: (_S.DONE, _S.RECORD_MISSING, _S.RECORD_FULL, _S.OPEN_BREAKER, _S.HOLD),
    _K.RELAY: (_S.PUBLISH_NEXT, _S.REFUSE, _S.RETRY, _S.RETRY, _S.RETRY),
    _K.RECORD: (_S.PUBLISH_NEXT, _S.RECONNECT, _S.RETRY, _S.RECONNECT, _S.RETRY),
    _K.RETRY: (_S.DONE, _S.RECONNECT, _S.PARK, _S.RECONNECT, _S.PARK),
    _K.PARK: (_S.PUBLISH_NEXT, _S.RECONNECT, _S.RETURN_TO_SENDER, _S.RECONNECT, _S.RECONNECT),
}

TABLE: Final = {
    (kind, outcome): step
    for kind, row in _AFTER.items()
    for outcome, step in zip(Outcome, row, strict=True)
}  # fmt: skip


class Failure(StrEnum):
    """What breaks between the hub and the broker; the label of its metric."""

    BLOCKED = "blocked"
    """A resource alarm: the broker accepts no publish for now."""
    CONSUMER_CANCELLED = "consumer_cancelled"
    """The broker ended a subscription: its queue was deleted."""
    CHANNEL_CLOSED = "channel_closed"
    """The broker closed a channel: a delivery older than `consumer_timeout`, an exchange that is
    gone."""
    UNDELIVERABLE = "undeliverable"
    """The broker could not deliver a queue's next message
    (docs/delivery.md#unreadable-messages)."""
    CONNECTION_LOST = "connection_lost"
    """A connection ended, whoever ended it."""
    DELIVERIES_STOPPED = "deliveries_stopped"
    """The broker delivers nothing to a channel although messages wait
    (docs/delivery.md#silence-and-alarms)."""
    HEARTBEAT_MISSED = "heartbeat_missed"
    """A connection received no byte for two heartbeats."""
    SILENT = "silent"
    """A confirm or the opening of a channel did not come in time."""
    NOT_STORED = "not_stored"
    """A retry queue or the parking queue is silent or missing."""


class Scope(Enum):
    """What starts again after a failure. The broker redelivers its unsettled inputs."""

    NOTHING = auto()
    """Timers stand still and nothing new is decided until the broker ends the alarm."""
    PIPELINE = auto()
    """The two channels of one queue, on the same connections."""
    SESSION = auto()
    """Both connections: cut, back off, prove that the broker stores, subscribe."""


SCOPES: Final = {
    Failure.BLOCKED:            Scope.NOTHING,
    Failure.CONSUMER_CANCELLED: Scope.PIPELINE,
    Failure.CHANNEL_CLOSED:     Scope.PIPELINE,
    Failure.UNDELIVERABLE:      Scope.PIPELINE,
    Failure.DELIVERIES_STOPPED: Scope.PIPELINE,
    Failure.CONNECTION_LOST:    Scope.SESSION,
    Failure.HEARTBEAT_MISSED:   Scope.SESSION,
    Failure.SILENT:             Scope.SESSION,
    Failure.NOT_STORED:         Scope.SESSION,
}  # fmt: skip


SILENT_NACK_SECONDS: Final = 12.0
"""A full inbox nacks at once. The broker nacks for a silent one after 15 s, during which the whole
channel waits."""


class CircuitBreaker:
    """The inboxes of one vhost that were silent (docs/delivery.md#circuit-breaker). It outlives
    connections."""

    def __init__(self) -> None:
        self.open: set[str] = set()
        """Inboxes that get no publish but one half-open probe at a time."""
        self.probing = False

    def nacked(self, inbox: str, waited_seconds: float) -> Outcome:
        """Return what a nack means. Open the inbox's breaker if it came so late that the inbox is
        silent, not full."""
        if waited_seconds < SILENT_NACK_SECONDS:
            return Outcome.NACKED
        self.open.add(inbox)
        return Outcome.FAILED

    def may_probe(self) -> bool:
        """Claim the single half-open probe; return False if one is already under way."""
        free = not self.probing
        self.probing = True
        return free

    def probed(self, inbox: str, outcome: Outcome, waited_seconds: float) -> Outcome:
        """End the probe, and return what its outcome means for the message.

        A confirm or a return closes the breaker. A nack does not: the broker also nacks a channel's
        first publish to a queue that is silent.
        """
        self.probing = False
        if outcome in (Outcome.CONFIRMED, Outcome.RETURNED):
            self.open.discard(inbox)
            return outcome
        return self.nacked(inbox, waited_seconds) if outcome is Outcome.NACKED else Outcome.FAILED
