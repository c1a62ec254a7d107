"""The I/O that the flow requests, as data: the flow never awaits, so the session does the I/O.

Invariant: publishes and acknowledgements are written in the order in which they were decided, with
at most one write for each connection and batch. All other I/O is a `Request`, which is carried out
after the writes.
"""

from collections.abc import Callable

from msgspec import Struct

from router.amqp import writer
from router.broker.connection import Link
from router.core.limits.quota import InboxAccount
from router.core.publishing.ledger import Inputs
from router.core.publishing.outcomes import BrokerFailure
from router.core.publishing.outputs import Output


class ProbeRequest(Struct, frozen=True):
    """A request to publish an output on a separate connection, as its inbox's breaker is open."""

    output: Output


class AskInboxes(Struct, frozen=True):
    """A request to check whether the `info` inboxes that nacked these outputs are full."""

    nacked: list[Output]


class Resubscribe(Struct, frozen=True):
    """A request to drain a queue's consuming channel, and subscribe again with a new prefetch."""

    queue: str


class CatchUp(Struct, frozen=True):
    """A request to read the vehicle state up to date, then resume this queue's pipeline."""

    queue: str


class Measure(Struct, frozen=True):
    """A request to measure the inbox of `account`, then resume this queue's pipeline.

    With `may_slow_down`, backpressure may prolong the pause.
    """

    queue: str
    account: InboxAccount
    may_slow_down: bool


class Rest(Struct, frozen=True):
    """A request to resume this queue's paused pipeline after `seconds`."""

    queue: str
    seconds: float


class Broken(Struct, frozen=True):
    """A request to count a failure and abort both connections."""

    failure: BrokerFailure
    why: str


class Alarm(Struct, frozen=True):
    """A notification that the broker began or stopped blocking publishers."""

    blocked: bool


class ReadInputs(Struct, frozen=True):
    """A request to resume (`reading`) or pause reading from the consuming connections."""

    reading: bool


Request = (
    ProbeRequest | AskInboxes | Resubscribe | CatchUp | Measure | Rest | Broken | Alarm | ReadInputs
)


class Outbox:
    """The I/O that is waiting to be done. The flow and its pipelines add; the session writes."""

    def __init__(
        self, relay: Callable[[list[Output]], None], write_records: Callable[[], None]
    ) -> None:
        """Create an empty outbox.

        `relay` publishes outputs in other vhosts. `write_records` flushes the log lines about
        undeliverable reports, which must have left the worker before their inputs are acknowledged.
        """
        self._relay = relay
        self._write_records = write_records
        self.frames: list[bytes] = []
        """The frames of the publishes to write."""
        self.relayed: list[Output] = []
        """The outputs to publish in other vhosts."""
        self.nacked_reports: list[Output] = []
        """Nacked error reports, whose `info` inboxes must be checked for being full."""
        self.gathering = False
        """Whether publishes are kept back between two turns, to be written in one larger batch.

        With one write for each costly message, the broker works about 50 % more.
        """
        self.to_acknowledge: dict[Inputs, int] = {}
        """The ledgers that have newly settled inputs, each with its consuming channel's number."""
        self.isolated: dict[int, Link] = {}
        """The separate connections of isolated consuming channels, by channel number.

        See docs/delivery/failures.md#unreadable-messages.
        """
        self.requests: list[Request] = []

    def write(self, publishing: Link, consuming: Link) -> None:
        """Write the waiting publishes and acknowledgements, and relay outputs to other vhosts.

        While `gathering` is set, only the acknowledgements are written.
        """
        if not self.gathering:
            if self.frames:
                publishing.write(b"".join(self.frames))
                self.frames.clear()
            if self.relayed:
                relayed = self.relayed
                self.relayed = []
                self._relay(relayed)
        if self.to_acknowledge:
            self._write_records()
            shared: list[bytes] = []
            for inputs, channel in self.to_acknowledge.items():
                frames = [
                    writer.ack(channel, tag, multiple) for tag, multiple in inputs.take_acks()
                ]
                if channel in self.isolated:
                    self.isolated[channel].write(b"".join(frames))
                else:
                    shared += frames
            self.to_acknowledge.clear()
            if shared:
                consuming.write(b"".join(shared))
