"""The I/O that the flow requests, as data: the flow decides without `await`, and the session
carries it out.

Law: publishes and acknowledgements leave in the order in which they were decided, at most one write
for each connection and batch. Everything else is a request, carried out after the writes.
"""

from collections.abc import Callable

from msgspec import Struct

from router.amqp import writer
from router.broker.connection import Link
from router.core.limits.backpressure import Backpressure
from router.core.limits.quota import InboxAccount
from router.core.publishing.ledger import Inputs
from router.core.publishing.outcomes import Failure
from router.core.publishing.outputs import Output


class Probe(Struct, frozen=True):
    """Publish this output to an inbox whose circuit breaker is open, on a connection of its own."""

    output: Output


class AskInboxes(Struct, frozen=True):
    """Ask the `info` inboxes that nacked these outputs whether they are full."""

    nacked: list[Output]


class Resubscribe(Struct, frozen=True):
    """Close the consuming channel of this queue when it is drained, and subscribe again with its
    new prefetch."""

    queue: str


class CatchUp(Struct, frozen=True):
    """Read all that is known of vehicles, then let this queue's pipeline go on."""

    queue: str


class Measure(Struct, frozen=True):
    """Measure the inbox of this account, then resume this queue's pipeline. `backpressure` may
    prolong the pause."""

    queue: str
    account: InboxAccount
    backpressure: Backpressure | None


class Rest(Struct, frozen=True):
    """Resume this queue's pipeline after so many seconds."""

    queue: str
    seconds: float


class Broken(Struct, frozen=True):
    """Count this failure, and cut both connections."""

    failure: Failure
    why: str


class Alarm(Struct, frozen=True):
    """The broker began to block publishers, or stopped after so many seconds."""

    blocked: bool
    seconds: float = 0.0


class ReadInputs(Struct, frozen=True):
    """Read the consuming connection, or let its socket fill up."""

    reading: bool


Request = Probe | AskInboxes | Resubscribe | CatchUp | Measure | Rest | Broken | Alarm | ReadInputs


class Outbox:
    """Filled by a flow and its pipelines, emptied by the session."""

    def __init__(
        self, relay: Callable[[list[Output]], None], write_records: Callable[[], None]
    ) -> None:
        """Create an empty outbox. `relay` publishes outputs in other vhosts, and `write_records`
        writes the recorded reports, which must be out of the worker before their inputs are
        acknowledged.
        """
        self._relay = relay
        self._write_records = write_records
        self.frames: list[bytes] = []
        """The frames of the publishes to write."""
        self.relayed: list[Output] = []
        """Publishes in other vhosts."""
        self.nacked_reports: list[Output] = []
        """Publishes whose `info` inboxes are to be asked whether they are full."""
        self.gathering = False
        """True while the loop reads between two turns, and the publishes of busy queues wait for
        more, to be written in one batch: with a write for each costly message, the broker would
        work half as much again (measured).
        """
        self.to_acknowledge: dict[Inputs, int] = {}
        """Ledgers with newly settled inputs, and the numbers of their channels."""
        self.isolated: dict[int, Link] = {}
        """Consuming channels that have a connection of their own, by number
        (docs/delivery.md#unreadable-messages)."""
        self.requests: list[Request] = []

    def write(self, publishing: Link, consuming: Link) -> None:
        """Write publishes and acknowledgements, each on its connection, and hand on what is for
        other vhosts."""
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
                frames = [writer.requeue(channel, tag) for tag in inputs.to_requeue]
                inputs.to_requeue.clear()
                frames += [
                    writer.ack(channel, tag, multiple) for tag, multiple in inputs.take_acks()
                ]
                if channel in self.isolated:
                    self.isolated[channel].write(b"".join(frames))
                else:
                    shared += frames
            self.to_acknowledge.clear()
            if shared:
                consuming.write(b"".join(shared))
