"""Says what the pipeline does after each outcome of a publish, and after each broker failure.

`TABLE` maps a kind of publish and its outcome to the next step. `SCOPES` maps a failure to what
must be restarted. Both tables cover every case. The circuit breaker for inboxes is here too.

Invariant: an input (a delivery) is settled only when its last output (a publish) is confirmed, or
when its error report has been logged as undeliverable. Every other step replaces the output with
another, or leaves the input unacknowledged.
"""

from enum import Enum, IntEnum, StrEnum, auto
from typing import Final


class OutputKind(StrEnum):
    """The purpose of a publish. The value is also its label in the metrics.

    This is a StrEnum, and `Outcome` an IntEnum, because both are dictionary keys for every message
    and a plain Enum hashes slowly.
    """

    FORWARD = "forward"
    """A client's message, published to its recipient's inbox."""
    REPORT = "report"
    """An error report to the sender's `info` inbox, about a message that is refused or lost."""
    NOTICE = "notice"
    """An error report about a message that the broker still stores.

    The message is parked, is overdue, or was relayed without one of its vehicles or statuses.
    """
    RELAY = "relay"
    """A converted message, published to an inbox of another vhost over a separate connection."""
    RECORD = "record"
    """The vehicle state of a case after a relayed message, published to the stream `hub.cases`."""
    RETRY = "retry"
    """A copy of the input, published to a retry queue."""
    PARK = "park"
    """A copy of the input, published to the parking queue."""


class Outcome(IntEnum):
    """What became of one publish."""

    CONFIRMED = auto()
    RETURNED = auto()
    """The broker returned the publish as unroutable: the queue does not exist."""
    NACKED = auto()
    """The broker nacked the publish because the queue is full."""
    SILENT = auto()
    """No confirm arrived in time on the pipeline's own channel."""
    FAILED = auto()
    """The message was not stored for another reason, and the pipeline's channels still work.

    The cause is a nack from a queue that is not full, an open circuit breaker, or a missing confirm
    on another connection.
    """


class Step(Enum):
    """What the pipeline does next."""

    DONE = auto()
    """This output needs nothing more."""
    PUBLISH_NEXT = auto()
    """The output is stored: publish the vehicle state or report that follows, or settle the input.
    """
    LOG_FULL = auto()
    """The client's inbox is full: log the report as undeliverable, and settle the input."""
    LOG_MISSING = auto()
    """The client has no inbox: log the report as undeliverable, and settle the input."""
    REFUSE = auto()
    """The recipient has no inbox: send the sender an error report (unroutable, 501) instead."""
    RETRY = auto()
    """Publish the input to the next retry queue instead, or park it after the last retry."""
    HOLD = auto()
    """Keep the input unacknowledged, and send the notice again in a second."""
    PARK = auto()
    """Publish the input to the parking queue instead."""
    RETURN_TO_SENDER = auto()
    """The parking queue is full: report to the sender that the message will not be delivered."""
    OPEN_BREAKER = auto()
    """Open the inbox's circuit breaker, and reconnect both connections. The broker redelivers."""
    RECONNECT = auto()
    """One of the hub's own queues has failed: reconnect after a back-off. The broker redelivers."""


_S = Step
_AFTER: Final[dict[OutputKind, tuple[Step, Step, Step, Step, Step]]] = {
    # Each row has the steps after: CONFIRMED, RETURNED, NACKED, SILENT, FAILED.
    OutputKind.FORWARD: (_S.DONE, _S.REFUSE, _S.RETRY, _S.OPEN_BREAKER, _S.RETRY),
    OutputKind.REPORT: (_S.DONE, _S.LOG_MISSING, _S.LOG_FULL, _S.OPEN_BREAKER, _S.RETRY),
    OutputKind.NOTICE: (_S.DONE, _S.LOG_MISSING, _S.LOG_FULL, _S.OPEN_BREAKER, _S.HOLD),
    OutputKind.RELAY: (_S.PUBLISH_NEXT, _S.REFUSE, _S.RETRY, _S.RETRY, _S.RETRY),
    OutputKind.RECORD: (_S.PUBLISH_NEXT, _S.RECONNECT, _S.RETRY, _S.RECONNECT, _S.RETRY),
    OutputKind.RETRY: (_S.DONE, _S.RECONNECT, _S.PARK, _S.RECONNECT, _S.PARK),
    OutputKind.PARK: (
        _S.PUBLISH_NEXT,
        _S.RECONNECT,
        _S.RETURN_TO_SENDER,
        _S.RECONNECT,
        _S.RECONNECT,
    ),
}

TABLE: Final = {
    (kind, outcome): step
    for kind, row in _AFTER.items()
    for outcome, step in zip(Outcome, row, strict=True)
}
"""The next step for each kind of publish and each outcome."""


class BrokerFailure(StrEnum):
    """A kind of failure between the hub and the broker. The value is its label in the metrics."""

    BLOCKED = "blocked"
    """A resource alarm: the broker accepts no publish for now."""
    CONSUMER_CANCELLED = "consumer_cancelled"
    """The broker ended a subscription: its queue was deleted."""
    CHANNEL_CLOSED = "channel_closed"
    """The broker closed a channel, for example after `consumer_timeout` or for a missing exchange.
    """
    UNDELIVERABLE = "undeliverable"
    """The broker could not deliver a queue's next message
    (docs/delivery/failures.md#unreadable-messages).
    """
    CONNECTION_LOST = "connection_lost"
    """A connection was closed, by either side or by the network."""
    DELIVERIES_STOPPED = "deliveries_stopped"
    """The broker delivers nothing to a channel although the queue has messages.

    See docs/delivery/failures.md#silence-and-alarms.
    """
    HEARTBEAT_MISSED = "heartbeat_missed"
    """A connection received no byte for two heartbeats."""
    SILENT = "silent"
    """A confirm or the opening of a channel did not come in time."""
    NOT_STORED = "not_stored"
    """A retry queue or the parking queue is missing, or does not confirm publishes."""


class Scope(Enum):
    """What must be restarted after a failure. The broker redelivers the unsettled inputs."""

    NOTHING = auto()
    """Restart nothing. Timers pause and no new message is processed until the broker's alarm ends.
    """
    PIPELINE = auto()
    """Reopen the consuming and the publishing channel of one queue, on the same connections."""
    SESSION = auto()
    """Close both connections, back off, check that the broker stores messages, and resubscribe."""


SCOPES: Final = {
    BrokerFailure.BLOCKED:            Scope.NOTHING,
    BrokerFailure.CONSUMER_CANCELLED: Scope.PIPELINE,
    BrokerFailure.CHANNEL_CLOSED:     Scope.PIPELINE,
    BrokerFailure.UNDELIVERABLE:      Scope.PIPELINE,
    BrokerFailure.DELIVERIES_STOPPED: Scope.PIPELINE,
    BrokerFailure.CONNECTION_LOST:    Scope.SESSION,
    BrokerFailure.HEARTBEAT_MISSED:   Scope.SESSION,
    BrokerFailure.SILENT:             Scope.SESSION,
    BrokerFailure.NOT_STORED:         Scope.SESSION,
}  # fmt: skip


SILENT_NACK_SECONDS: Final = 12.0
"""A nack that takes at least this long means that the inbox is unresponsive, not full.

A full inbox nacks at once. For an unresponsive inbox the broker nacks after 15 s, and the whole
channel is stalled meanwhile.
"""


class CircuitBreaker:
    """Stops publishes to the unresponsive inboxes of one vhost
    (docs/delivery/failures.md#circuit-breaker).

    Its state survives reconnects.
    """

    def __init__(self) -> None:
        self.open: set[str] = set()
        """The inboxes whose breaker is open. Only one probe at a time is published to them."""
        self.probing = False

    def nacked(self, inbox: str, waited_seconds: float) -> Outcome:
        """Return the outcome for a nack: NACKED if the inbox is full, FAILED if it is unresponsive.

        A slow nack means unresponsive, and opens the inbox's breaker.
        """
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
        """End the probe, and return the outcome to apply to the message that served as the probe.

        A confirm or a return closes the breaker. A nack does not, because the broker also nacks a
        channel's first publish to an unresponsive queue.
        """
        self.probing = False
        if outcome in (Outcome.CONFIRMED, Outcome.RETURNED):
            self.open.discard(inbox)
            return outcome
        return self.nacked(inbox, waited_seconds) if outcome is Outcome.NACKED else Outcome.FAILED
