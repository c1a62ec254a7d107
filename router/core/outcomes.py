"""Two complete tables: what follows from each outcome of a publish, and from each failure of the broker.

Law: an input is settled only by steps that say DONE (or by PUBLISH_NEXT, where nothing is left to publish). Every other
step replaces the output or leaves the input to the broker. The inboxes' circuit breaker is here too.
"""

from enum import Enum, IntEnum, StrEnum, auto
from typing import Final


class OutputKind(StrEnum):
    """The purpose of a publish; also its label in the metrics.

    It is a StrEnum, and Outcome an IntEnum, because both are keys on the hot path and a plain Enum hashes slowly.
    """

    FORWARD = "forward"
    """The message to its recipient's inbox."""
    HALF_OPEN_PROBE = "trial"
    """A forward or a report to an inbox whose circuit breaker is open, on a connection of its own."""
    REPORT = "report"
    """An RS-ERROR to the sender's info inbox."""
    PARKED_REPORT = "parked_report"
    """The RS-ERROR about a parked message, sent after the copy is confirmed."""
    REPORT_RETRY = "report_retry"
    """The input to a retry queue, because the report about its parked copy found no room. The input does not depend on
    it: if it is not stored either, the sender is told when the parked copy is replayed or expires."""
    RELAY = "relay"
    """A forward to an inbox of another vhost, on a connection of its own. No answer there means a retry:
    the connections of this vhost work on."""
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
    SILENT = auto()
    LOST = auto()


class Step(Enum):
    """What the pipeline does next."""

    DONE = auto()
    """This output needs nothing more."""
    DONE_UNREPORTED = auto()
    """As DONE, but a report reached nobody: log and count it. A message that is stored nowhere else
    (`Delivery.only_here`) is retried instead."""
    PUBLISH_NEXT = auto()
    """It is stored: publish what follows from that (the report about a parked message, the record of a relayed one), or
    settle the input."""
    REFUSE = auto()
    """The recipient has no inbox: replace the output by a 501 report."""
    RETRY = auto()
    """Replace the output by the input to the next retry queue, or to the parking queue after the last."""
    RETRY_REPORT = auto()
    """Replace the report about a parked message by a REPORT_RETRY."""
    PARK = auto()
    """Replace the output by the input to the parking queue."""
    RETURN_TO_SENDER = auto()
    """There is no room to park the message: replace the copy by a report that says so. Only that settles the input."""
    OPEN_BREAKER = auto()
    """Open the inbox's circuit breaker, cut both connections and reconnect. The broker redelivers."""
    RECONNECT = auto()
    """The hub's own queues do not store: cut both connections, back off. The broker redelivers."""
    LEAVE = auto()
    """Leave the input unsettled: the broker redelivers it."""


_AFTER: Final[dict[OutputKind, tuple[Step, Step, Step, Step, Step]]] = {
    # CONFIRMED, RETURNED, NACKED, SILENT, LOST
    OutputKind.FORWARD:
        (Step.DONE, Step.REFUSE, Step.RETRY, Step.OPEN_BREAKER, Step.LEAVE),
    OutputKind.HALF_OPEN_PROBE:
        (Step.DONE, Step.REFUSE, Step.RETRY, Step.RETRY, Step.RETRY),
    OutputKind.REPORT:
        (Step.DONE, Step.DONE_UNREPORTED, Step.RETRY, Step.OPEN_BREAKER, Step.LEAVE),
    OutputKind.PARKED_REPORT:
        (Step.DONE, Step.DONE_UNREPORTED, Step.RETRY_REPORT, Step.OPEN_BREAKER, Step.LEAVE),
    OutputKind.REPORT_RETRY:
        (Step.DONE, Step.RECONNECT, Step.DONE_UNREPORTED, Step.RECONNECT, Step.LEAVE),
    OutputKind.RELAY:
        (Step.PUBLISH_NEXT, Step.REFUSE, Step.RETRY, Step.RETRY, Step.RETRY),
    OutputKind.RECORD:
        (Step.PUBLISH_NEXT, Step.RECONNECT, Step.RETRY, Step.RECONNECT, Step.LEAVE),
    OutputKind.RETRY:
        (Step.DONE, Step.RECONNECT, Step.PARK, Step.RECONNECT, Step.LEAVE),
    OutputKind.PARK:
        (Step.PUBLISH_NEXT, Step.RECONNECT, Step.RETURN_TO_SENDER, Step.RECONNECT, Step.LEAVE),
}  # fmt: skip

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
    """The broker closed a channel: a delivery older than `consumer_timeout`, an exchange that is gone."""
    UNDELIVERABLE = "undeliverable"
    """The broker could not deliver a queue's next message (docs/delivery.md#unreadable-messages)."""
    CONNECTION_LOST = "connection_lost"
    """A connection ended, whoever ended it."""
    DELIVERIES_STOPPED = "deliveries_stopped"
    """The broker delivers nothing to a channel although messages wait (docs/delivery.md#silence-and-alarms)."""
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
"""A full inbox nacks at once. The broker nacks for a silent one after 15 s, during which the whole channel waits."""


class CircuitBreaker:
    """The inboxes of one vhost that were silent (docs/delivery.md#circuit-breaker). It outlives connections."""

    def __init__(self) -> None:
        self.open: set[str] = set()
        """Inboxes that get no publish but one half-open probe at a time."""
        self.probing = False

    def nacked(self, inbox: str, waited_seconds: float) -> None:
        """Open the inbox's breaker if its nack came so late that the inbox is silent rather than full."""
        if waited_seconds >= SILENT_NACK_SECONDS:
            self.open.add(inbox)

    def may_probe(self) -> bool:
        """Claim the single half-open probe; return False if one is already under way."""
        free, self.probing = not self.probing, True
        return free

    def probed(self, inbox: str, outcome: Outcome) -> None:
        """End the probe. A confirm or a return closes the breaker. A nack does not: the broker also nacks a channel's
        first publish to a queue that is silent."""
        self.probing = False
        if outcome in (Outcome.CONFIRMED, Outcome.RETURNED):
            self.open.discard(inbox)
