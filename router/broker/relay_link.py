"""Publishes converted messages in their recipients' vhost (docs/delivery/routes.md#other-vhosts).

Invariant: every output gets an outcome. If this connection is lost or a confirm is overdue, the
outcome is FAILED. The session that relayed the message then retries it, and keeps its own
connections.
"""

import asyncio
import ssl
import time
from collections.abc import Callable, Iterable

from aiormq.abc import AbstractChannel
from yarl import URL

from router.amqp.properties import publish_number
from router.amqp.reader import Blocked, Confirm, Event, ReceivedMessage
from router.broker.connection import Link, PersistentLink
from router.broker.half_open_probe import ProbeLink
from router.core.publishing.ledger import UnconfirmedOutputs
from router.core.publishing.outcomes import CircuitBreaker, Outcome
from router.core.publishing.outputs import Output
from router.errors import FrameError, MalformedProperties
from router.tasks import TaskScope

Answered = Callable[[list[tuple[Output, Outcome]]], None]
"""A callback that receives outputs, each with the outcome of its publish."""


class RelayLink(PersistentLink):
    """A publishing connection to another vhost."""

    tick_seconds = 0.5

    def __init__(
        self,
        url: Callable[[str], URL],
        tls: Callable[[], ssl.SSLContext | None],
        max_body_bytes: int,
        confirm_timeout_seconds: float,
        answered: Answered,
        failed: Callable[[str], None],
        tasks: TaskScope,
    ) -> None:
        """Create the link without connecting.

        `answered` receives the outcome of each output. `failed(reason)` is called when the
        connection is lost or cannot be opened. `tasks` owns the probes of the circuit breaker.
        """
        super().__init__(url("relay"), tls)
        self.max_body_bytes = max_body_bytes
        self._timeout_seconds = confirm_timeout_seconds
        self._answered = answered
        self._report_failure = failed
        self._probing = ProbeLink(url("relay trial"), max_body_bytes, confirm_timeout_seconds, tls)
        self.breaker = CircuitBreaker()
        self._tasks = tasks
        self._link: Link | None = None
        self._ledger: UnconfirmedOutputs | None = None
        self._waiting: list[Output] = []
        """Outputs that wait for the connection to open."""
        self._unanswered: dict[Output, None] = {}
        """All outputs for this connection that have no outcome yet, in their order.

        Whichever step fails, `_closed` thus finds them all.
        """
        self._blocked_since: float | None = None

    def publish(self, outputs: Iterable[Output]) -> None:
        """Publish the outputs in one write, after all earlier ones, once the connection is open.

        An output for a queue whose circuit breaker is open is sent as a probe on a separate
        connection if the breaker allows that, and otherwise gets the outcome FAILED.
        """
        now = time.monotonic()
        for output in outputs:
            output.published_at = now
            if output.queue not in self.breaker.open:
                self._waiting.append(output)
                self._unanswered[output] = None
            elif self.breaker.may_probe():
                self._tasks.spawn(self._probe(output))
            else:
                self._answer_later([(output, Outcome.FAILED)])
        with self._callback():
            self._write_waiting()

    def _write_waiting(self) -> None:
        if self._ledger is None or self._link is None or not self._waiting:
            return
        waiting = self._waiting
        self._waiting = []
        frames: list[bytes] = []
        now = time.monotonic()
        max_frame_bytes = self._link.max_frame_bytes
        for output in waiting:
            self._ledger.publish(output, now, max_frame_bytes, frames)
        self._link.write(b"".join(frames))

    def abort_probes(self) -> None:
        """Abort the probes' connection. The other one ends when `run` is cancelled."""
        self._probing.abort()

    def _answer_later(self, answers: list[tuple[Output, Outcome]]) -> None:
        """Report outcomes in the event loop's next iteration, not during this call.

        The caller may be in the middle of deciding what to do with a message.
        """
        if answers:
            asyncio.get_running_loop().call_soon(self._answered, answers)

    async def _probe(self, output: Output) -> None:
        outcome = Outcome.FAILED
        try:
            outcome = await self._probing.probe(output, self.breaker)
        finally:
            self._answered([(output, outcome)])

    # ---- the connection --------------------------------------------------------------------------

    async def _opened(self, link: Link) -> AbstractChannel:
        channel = await link.channel(confirms=True)
        self._link = link
        self._ledger = UnconfirmedOutputs(channel.number)
        self._write_waiting()
        return channel

    def _events(self, events: list[Event]) -> None:
        # After a failure a return may have been skipped, so a confirm would prove nothing.
        if self._ledger is None or self._link is None or self._lost.is_set():
            return
        answers: list[tuple[Output, Outcome]] = []
        try:
            for event in events:
                if isinstance(event, Confirm):
                    for output in self._ledger.take(event.number, event.multiple):
                        outcome = Outcome.RETURNED if output.returned else Outcome.CONFIRMED
                        if not event.stored:
                            outcome = self.breaker.nacked(
                                output.queue, time.monotonic() - output.published_at
                            )
                        answers.append((output, outcome))
                elif isinstance(event, ReceivedMessage):
                    self._ledger.returned(publish_number(event.raw_properties))
                elif isinstance(event, Blocked):
                    self._block(event.blocked)
        except FrameError, MalformedProperties:
            self._link.abort()
        for output, _ in answers:
            del self._unanswered[output]
        if answers:
            self._answered(answers)

    def _block(self, blocked: bool) -> None:
        """Stop the confirm timers while the broker blocks publishers; resume them afterwards."""
        now = time.monotonic()
        if not blocked and self._blocked_since is not None and self._ledger is not None:
            self._ledger.shift(now - self._blocked_since)
        self._blocked_since = now if blocked else None

    def _tick(self, now: float) -> None:
        """If confirms are overdue, abort the connection and open those inboxes' breakers."""
        if self._ledger is None or self._link is None or self._blocked_since is not None:
            return
        late = self._ledger.older_than(now - self._timeout_seconds)
        if late:
            self.breaker.open.update(output.queue for output in late)
            self._link.abort()

    def _failed(self, reason: str) -> None:
        self._report_failure(reason or "the connection was lost")

    def _closed(self) -> None:
        left = self._unanswered
        self._unanswered = {}
        self._link = None
        self._ledger = None
        self._blocked_since = None
        self._waiting = []
        self._answer_later([(output, Outcome.FAILED) for output in left])
