"""Does the I/O of a session, on its consuming and its publishing connection.

Events from the broker are passed to the flow, and the flow's requests are carried out.

Invariant: workers consume and publish on separate connections (docs/delivery.md#settlement). If
either fails, both are aborted and the broker redelivers the unsettled messages.
"""

import asyncio
import ssl
import time
from collections.abc import Callable
from typing import Final

from msgspec import Struct
from yarl import URL

from router.amqp.reader import Event
from router.broker.connection import Link, ignore
from router.broker.half_open_probe import ProbeLink
from router.core.publishing.outcomes import BrokerFailure, Outcome
from router.core.publishing.outputs import Output
from router.errors import FrameError, MalformedProperties
from router.names import PROBE
from router.session.channels import Channels
from router.session.flow import Flow
from router.session.measuring import ANSWER_SECONDS, Measuring
from router.session.other_vhosts import OtherVhosts
from router.session.outbox import (
    Alarm,
    AskInboxes,
    Broken,
    CatchUp,
    Measure,
    ProbeRequest,
    ReadInputs,
    Request,
    Rest,
    Resubscribe,
)
from router.session.scope import ConnectionScope

CHECK_SECONDS: Final = 0.5
"""The interval between checks of heartbeats, overdue confirms and held messages."""
CONFIRM_CHECK_SECONDS: Final = 0.002
"""The polling interval while a measurement of an inbox waits for outstanding confirms."""
LATE_SECONDS: Final = 2.0
"""A longer gap between two checks means that this process was stalled, so the check is skipped."""
PROBE_SECONDS: Final = 5.0
"""The interval between probes: empty, short-lived messages that test whether the broker stores."""


class Settings(Struct, frozen=True):
    """The configuration values that a session needs."""

    worker: str
    prefetch: int
    confirm_timeout_seconds: float
    pending_max_bytes: int
    unsettled_max_bytes: int
    max_body_bytes: int


class Connections:
    """A session's connections to the broker: one that consumes and one that publishes.

    If either of these two fails, this object is of no further use. A third connection publishes the
    probes of the circuit breakers. With `isolate`, each queue also has a consuming connection of
    its own, whose loss restarts only that queue's pipeline.

    `alarm(blocked)` is called when the broker starts or stops blocking publishers.
    """

    def __init__(
        self,
        url: Callable[[str], URL],
        tls: Callable[[], ssl.SSLContext | None],
        settings: Settings,
        scope: ConnectionScope,
        flow: Flow,
        alarm: Callable[[bool], None],
        others: OtherVhosts,
        measuring: Measuring,
        isolate: bool = False,
    ) -> None:
        """Prepare the connections without opening them.

        `tls` is called for each connection, so that it gets the newest certificates. With
        `isolate`, each queue is consumed on a separate connection.
        """
        self._settings = settings
        self.scope = scope
        self.flow = flow
        self._alarm = alarm
        self._others = others
        self._measuring = measuring
        self._loop = asyncio.get_running_loop()
        self._resumes = False
        """Whether the next turn is already scheduled, to run after the event loop has read."""

        def link(
            role: str, on_events: Callable[[list[Event]], None], on_writable: Callable[[bool], None]
        ) -> Link:
            def on_lost(why: str) -> None:
                scope.broke(BrokerFailure.CONNECTION_LOST, f"{role} connection: {why}")

            return Link(url(role), settings.max_body_bytes, on_events, on_writable, on_lost, tls())

        self._consuming = link("consume", self.consumed, ignore)
        self._publishing = link("publish", self.published, self._writable)
        self._probing = ProbeLink(
            url("trial"), settings.max_body_bytes, settings.confirm_timeout_seconds, tls
        )

        def isolated_link() -> Link:
            """Make a connection for one queue. Its loss restarts only that queue's pipeline."""
            return Link(
                url("consume"),
                settings.max_body_bytes,
                self.consumed,
                ignore,
                lambda _: None,
                tls(),
            )

        new_link = isolated_link if isolate else None
        self.channels = Channels(
            scope, flow, self._publishing, self._consuming, settings.worker, new_link
        )

    @property
    def met_unreadable(self) -> bool:
        """Whether an unreadable message ended the shared consuming connection."""
        return self._consuming.inbound.undeliverable

    def _consuming_links(self) -> tuple[Link, ...]:
        return self._consuming, *self.flow.shared.outbox.isolated.values()

    async def open(self) -> None:
        """Open both connections, and check that the broker stores messages. Raises BrokerError."""
        await self._consuming.open()
        await self._publishing.open()
        self.flow.shared.max_frame_bytes = self._publishing.max_frame_bytes
        self.flow.shared.broker_series = self._consuming.broker_series
        self.scope.spawn_forever(self._check_often())
        await self._prove_stored()

    async def close(self, polite: bool) -> None:
        """Close all connections, or abort them if `polite` is False. This never hangs.

        The broker redelivers the unsettled messages.
        """
        await self.scope.cancel_tasks()
        # a probe that was cancelled before it started cannot reset this itself
        self.flow.shared.breaker.probing = False
        for link in (*self._consuming_links(), self._publishing):
            if polite:
                await link.close()
            else:
                link.abort()
        self._probing.abort()

    # ---- events ----------------------------------------------------------------------------------

    def consumed(self, events: list[Event]) -> None:
        """Handle events of the consuming connection."""
        self.flow.consumed(events)
        self.proceed()

    def published(self, events: list[Event]) -> None:
        """Handle events of the publishing connection. End the scope if one matches no publish."""
        try:
            self.flow.published(events)
        except (FrameError, MalformedProperties) as error:
            self.scope.end(f"confirms do not add up: {type(error).__name__}")
            return
        self.proceed()

    def _writable(self, writable: bool) -> None:
        self.flow.writable = writable
        if writable:
            self._loop.call_soon(self._proceed_in_callback)

    def proceed(self) -> None:
        """Run a turn of the flow, write its publishes and acknowledgements, and start its requests.

        This is safe to call at any time. If the next turn is already scheduled, no turn is run now:
        with one turn for each socket read, the bytes of a flood would keep the deliveries of other
        queues waiting in the socket.
        """
        flow = self.flow
        outbox = self.flow.shared.outbox
        if not self._resumes:
            for _ in flow.turn():
                outbox.write(self._publishing, self._consuming)
            if flow.must_read:
                self._resumes = True
                self._loop.call_soon(self._resume)
        outbox.write(self._publishing, self._consuming)
        if outbox.nacked_reports:
            nacked = outbox.nacked_reports
            outbox.nacked_reports = []
            self._carry_out(AskInboxes(nacked))
        while outbox.requests:
            self._carry_out(outbox.requests.pop(0))

    def _resume(self) -> None:
        self._resumes = False
        self._proceed_in_callback()

    def _proceed_in_callback(self) -> None:
        """Proceed, and end the scope after an error, which the event loop would only log."""
        try:
            self.proceed()
        except Exception as error:
            self.scope.fail(error)

    def _carry_out(self, request: Request) -> None:
        pipelines = self.flow.pipelines
        match request:
            case ProbeRequest(output):
                self.scope.spawn(self._probe(output))
            case AskInboxes(nacked):
                self.scope.spawn(self._ask_inboxes(nacked))
            case CatchUp(queue):
                self.scope.spawn(self._catch_up(queue))
            case Measure():
                self.scope.spawn(self._measure(request))
            case Rest():
                self.scope.spawn(self._rest(request))
            case Resubscribe(queue):
                self.scope.spawn(self.channels.resubscribe(pipelines[queue]))
            case Broken(failure, why):
                self.scope.broke(failure, why)
            case ReadInputs(reading):
                for link in self._consuming_links():
                    link.pause_reading(not reading)
            case Alarm(blocked):
                self.scope.alarm(blocked)
                self._alarm(blocked)

    # ---- probes ----------------------------------------------------------------------------------

    async def _prove_stored(self) -> None:
        """Publish to the hub's probe queue and wait for the confirm. Raises BrokerError."""
        silent = "the broker does not store: the probe was not confirmed"
        await self.scope.answer(
            self._publishing.store_probe(PROBE), self._settings.confirm_timeout_seconds, silent
        )

    async def probe_often(self) -> None:
        """Publish a probe at regular intervals, until cancelled.

        Without probes, an idle session would not notice a resource alarm or an unresponsive broker.
        """
        while True:
            await asyncio.sleep(PROBE_SECONDS)
            await self._prove_stored()

    async def _probe(self, output: Output) -> None:
        """Publish the half-open probe of an inbox's circuit breaker, and act on its outcome."""
        self.answered([(output, await self._probing.probe(output, self.flow.shared.breaker))])

    async def _ask_inboxes(self, nacked: list[Output]) -> None:
        """Find out whether each inbox that nacked error reports is full, and finish those outputs.

        A nack from an inbox that is not full counts as a failure of the broker.
        """
        flow = self.flow
        here = self.flow.shared.rules.vhost
        for vhost, inbox in dict.fromkeys((output.vhost, output.queue) for output in nacked):
            is_full = await self._others.is_full(vhost or here, inbox, self._measuring.has_delayed)
            if is_full and not vhost:
                flow.shared.breaker.open.discard(inbox)  # the inbox is responsive, only full
            now = time.monotonic()
            for output in nacked:
                if (output.vhost, output.queue) == (vhost, inbox):
                    flow.finish(output, Outcome.NACKED if is_full else Outcome.FAILED, now)
            self.proceed()

    async def _catch_up(self, queue: str) -> None:
        """Read the vehicle state up to date, then resume the pipeline of `queue`."""
        done = await self._others.catch_up(self._settings.confirm_timeout_seconds)
        pipeline = self.flow.pipelines.get(queue)
        if pipeline is not None:
            self.flow.catch_up(pipeline, done)
            self.proceed()

    async def _measure(self, request: Measure) -> None:
        """Measure an inbox, then resume the pipeline that was paused for the measurement.

        First wait up to `ANSWER_SECONDS` for the confirms of the last batch, so that it is counted.
        """
        pipeline = self.flow.pipelines.get(request.queue)
        deadline = time.monotonic() + ANSWER_SECONDS
        while pipeline is not None and pipeline.awaits_confirm_of(request.account.inbox):
            if time.monotonic() >= deadline:
                break
            await asyncio.sleep(CONFIRM_CHECK_SECONDS)
        await self._measuring.after_batch(request.account, request.may_slow_down)
        self.flow.resume(request.queue)
        self.proceed()

    async def _rest(self, request: Rest) -> None:
        await asyncio.sleep(request.seconds)
        self.flow.resume(request.queue)
        self.proceed()

    def answered(self, answers: list[tuple[Output, Outcome]]) -> None:
        """Handle the outcomes of publishes on other connections."""
        now = time.monotonic()
        for output, outcome in answers:
            self.flow.answered(output, outcome, now)
        self.proceed()

    # ---- the clock -------------------------------------------------------------------------------

    async def _check_often(self) -> None:
        """Check heartbeats, overdue confirms and held messages periodically, until cancelled."""
        at = time.monotonic()
        while True:
            await asyncio.sleep(CHECK_SECONDS)
            before = at
            at = time.monotonic()
            if at - before > LATE_SECONDS:
                continue  # the process itself stood still: that says nothing about the broker
            for link in (*self._consuming_links(), self._publishing):
                if link.heartbeat_missed(at):
                    self.scope.broke(
                        BrokerFailure.HEARTBEAT_MISSED,
                        "a connection brought not a byte for two heartbeats",
                    )
            if not self.scope.blocked:
                for output in self.flow.silent_outputs(at - self._settings.confirm_timeout_seconds):
                    self.flow.finish(output, Outcome.SILENT, at)
                self.flow.try_held()
            self.proceed()
