"""Schedules the pipelines of one vhost in one worker fairly, feeds them events, and bounds their
memory.

Law: nothing here awaits. A flood delays its own dispatch queue only. A pipeline that was idle goes
first; of the others, the one that has used the least time goes next; and a turn ends in time for
the loop to read its sockets.
"""

from collections import deque
from collections.abc import Iterator
from heapq import heappop, heappush
from itertools import count
from typing import Final

from router.amqp.properties import publish_number
from router.amqp.reader import Blocked, Closed, Confirm, Content, Event
from router.core.publishing.outcomes import Outcome
from router.core.publishing.outputs import Output
from router.core.routing.decisions import Rules
from router.core.routing.delivery import Delivery
from router.names import INBOX_EXCHANGE
from router.session.outbox import Alarm, ReadInputs, Rest
from router.session.pipeline import Pipeline
from router.session.shared import PipelineState, SessionState

# Looked up once, as in `router.core.routing.delivery`.
_OPEN = PipelineState.OPEN
_CONFIRMED = Outcome.CONFIRMED

SLICE_DELIVERIES: Final = 16
"""The most deliveries that one pipeline decides before the next one's turn: a few milliseconds."""
TURN_SECONDS: Final = 0.010
"""After this long the loop reads, writes and sends heartbeats, then deciding goes on. Checked after
each decision, because a message made to be costly may take a second.
"""
BACKLOG_BATCH_SECONDS: Final = 0.050
"""Publishes are gathered for so long, instead of for one turn, while all of them come from
backlogs. A message costs the broker less in a larger batch.
"""
COSTLY_SECONDS: Final = 0.0005
"""After a decision that took this much CPU (most take a tenth), the loop reads its sockets at once.

A flood of such messages then delays others by one message, not by a whole turn. Time spent waiting
for a core does not count: it is common on a busy machine, and would make the batches smaller.
"""
REST_FROM_SECONDS: Final = 0.020
"""After a decision that took this much CPU, its pipeline rests for as long as that decision took.

Other queues need several round trips to the broker to use their share of the time. Without the
rest, each of those round trips would wait for another costly decision.
"""


class Flow:
    """The pipelines of a session, from the opening of its two connections to their end.

    After each call the session carries out what is in `shared.outbox`. `unsettled_max_bytes` bounds
    what is decided on and not confirmed, `shared.pending_max_bytes` what waits for a decision.
    """

    def __init__(self, shared: SessionState, unsettled_max_bytes: int) -> None:
        self.shared = shared
        self._unsettled_max_bytes = unsettled_max_bytes
        self.pipelines: dict[str, Pipeline] = {}
        """By queue."""
        self.by_consume: dict[int, Pipeline] = {}
        self.by_publish: dict[int, Pipeline] = {}
        """By the number of a channel that is open."""
        self.writable = True
        """False while the publishing socket's buffer is full."""
        self.blocked_since: float | None = None
        """Since when a resource alarm of the broker has blocked publishers."""
        self._reading = True
        self._woken: deque[Pipeline] = deque()
        """Pipelines that were idle and have deliveries again. They go first."""
        self._others: list[tuple[float, int, Pipeline]] = []
        """A heap of the other pipelines, by the seconds that they have used, then by their order of
        arrival."""
        self._arrivals = count()
        self._used_seconds = 0.0
        """What the last pipeline from that heap had used. One that was idle starts here, so it
        cannot save up time."""
        self._batch_began_at = 0.0
        self._batch_seconds = 0.0
        """For how long the publishes in the outbox may be gathered."""
        self.must_read = False
        """Whether the last turn ended so that the loop can read its sockets."""

    # ---- bytes have come -------------------------------------------------------------------------

    def consumed(self, events: list[Event]) -> None:
        """Queue the deliveries of the consuming connection in their pipelines."""
        now = self.shared.clock()
        for event in events:
            if type(event) is not Content:
                if type(event) is Closed:
                    self._channel_closed(self.by_consume.get(event.channel))
                continue
            pipeline = self.by_consume.get(event.channel)
            if pipeline is None or pipeline.state is not _OPEN:
                continue
            queue, role = pipeline.source
            pipeline.inputs.arrive(
                Delivery(
                    queue,
                    role,
                    event.tag,
                    event.redelivered,
                    event.exchange,
                    event.routing_key,
                    event.raw_properties,
                    event.body,
                    now,
                )
            )
            pipeline.delivered_at = now
            if not pipeline.queued:
                pipeline.queued = True
                self._woken.append(pipeline)

    def published(self, events: list[Event]) -> None:
        """Handle the confirms, returns and alarms of the publishing connection.

        Raises FrameError or MalformedProperties if they match no publish.
        """
        now = self.shared.clock()
        for event in events:
            if isinstance(event, Blocked):
                self._alarm(event.blocked, now)
                continue
            pipeline = self.by_publish.get(event.channel)
            if pipeline is None:
                continue
            if type(event) is Confirm:
                self._confirmed(pipeline, event, now)
            elif type(event) is Content:
                pipeline.outputs.returned(publish_number(event.raw_properties))
            else:
                self._channel_closed(pipeline)

    def _confirmed(self, pipeline: Pipeline, confirm: Confirm, now: float) -> None:
        for output in pipeline.outputs.take(confirm.number, confirm.multiple):
            if output.returned or confirm.stored:
                pipeline.finish(output, Outcome.RETURNED if output.returned else _CONFIRMED, now)
            elif output.exchange == INBOX_EXCHANGE:
                self.answered(
                    output, self.shared.breaker.nacked(output.queue, now - output.published_at), now
                )
            else:
                pipeline.finish(output, Outcome.NACKED, now)
        self._wake(pipeline)

    def _channel_closed(self, pipeline: Pipeline | None) -> None:
        """Stop writing on a pipeline's channels after the broker closed one. The session reopens
        both."""
        if pipeline is not None:
            pipeline.orphan()

    def _alarm(self, blocked: bool, now: float) -> None:
        """Stop the confirm timers while the broker blocks publishers; resume them afterwards."""
        since = self.blocked_since
        if blocked and since is None:
            self.blocked_since = now
            self.shared.outbox.requests.append(Alarm(True))
        elif not blocked and since is not None:
            self.blocked_since = None
            for pipeline in self.pipelines.values():
                pipeline.waiting.shift(now - since)
                pipeline.outputs.shift(now - since)
            self.shared.outbox.requests.append(Alarm(False, now - since))

    # ---- turns -----------------------------------------------------------------------------------

    def _wake(self, pipeline: Pipeline) -> None:
        """Give a pipeline a turn if messages that waited are ready."""
        if pipeline.waiting.ready and not pipeline.queued:
            pipeline.queued = True
            self._woken.append(pipeline)

    def turn(self) -> Iterator[None]:
        """Decide until the loop must read. It yields when the publishes of pipelines with few
        deliveries are to be written, before the busy ones decide. `must_read` then says whether the
        loop must read first.
        """
        shared = self.shared
        woken = self._woken
        others = self._others
        clock = shared.clock
        outbox = shared.outbox
        first = bool(woken)
        away = clock() - shared.processor()  # grows while this thread waits for a processor
        ends_at = clock() + TURN_SECONDS
        if not outbox.gathering:
            self._batch_began_at = clock()
            self._batch_seconds = BACKLOG_BATCH_SECONDS
        outbox.gathering = self.must_read = False
        may_decide = self.writable and self.blocked_since is None and not shared.stopping
        while (
            may_decide
            and (woken or others)
            and shared.sizes.unsettled_bytes < self._unsettled_max_bytes
        ):
            if first and not woken:
                first = False
                yield
            if woken:
                pipeline = woken.popleft()
            else:
                self._used_seconds, _, pipeline = heappop(others)
            pending = pipeline.inputs.pending
            ready = pipeline.waiting.ready
            if pipeline.is_paused or not (pending or ready):
                pipeline.queued = False
                continue
            has_backlog = 2 * len(pending) >= pipeline.prefetch
            if not first and (ready or not has_backlog):
                self._batch_seconds = TURN_SECONDS
            began_at = before = clock()
            for _ in range(SLICE_DELIVERIES):
                pipeline.decide_next()
                now = clock()
                is_costly = now - before >= COSTLY_SECONDS
                if is_costly:
                    away, away_before = now - shared.processor(), away
                    cpu_seconds = now - before - (away - away_before)
                    is_costly = cpu_seconds >= COSTLY_SECONDS
                    self._rest_if_costly(pipeline, cpu_seconds)
                if is_costly or now >= ends_at:
                    self.must_read = True
                    may_decide = False
                    outbox.gathering = (
                        not first and now < self._batch_began_at + self._batch_seconds
                    )
                    break
                if pipeline.is_paused or not (pending or ready):
                    break
                before = now
            # Even if nothing is left: a pipeline that wakes all the time must wait like the others.
            heappush(others, (self._used_seconds + now - began_at, next(self._arrivals), pipeline))
        # Above the bound the consuming socket is not read, until half of what waits is decided.
        reading = shared.sizes.pending_bytes <= shared.pending_max_bytes // (
            1 if self._reading else 2
        )
        if reading is not self._reading:
            self._reading = reading
            outbox.requests.append(ReadInputs(reading))

    def _rest_if_costly(self, pipeline: Pipeline, cpu_seconds: float) -> None:
        """Pause a client's own queue after a costly decision. In a shared queue the pause would
        delay others."""
        if (
            cpu_seconds >= REST_FROM_SECONDS
            and not pipeline.is_paused
            and pipeline.source.client_id is not None
        ):
            pipeline.is_paused = True
            self.shared.outbox.requests.append(Rest(pipeline.source.queue, cpu_seconds))

    # ---- the session's part ----------------------------------------------------------------------

    def resume(self, queue: str) -> None:
        """Give a paused pipeline its turns again, unless its queue was handed over meanwhile."""
        pipeline = self.pipelines.get(queue)
        if pipeline is None:
            return
        pipeline.is_paused = False
        if not pipeline.queued:
            pipeline.queued = True
            self._woken.append(pipeline)

    def answered(self, output: Output, outcome: Outcome, now: float) -> None:
        """Take an inbox's answer, from any connection. A nack of an error report counts only when
        the inbox is known to be full (docs/delivery.md#reports).
        """
        if outcome is Outcome.NACKED and output.goes_to_info:
            self.shared.outbox.nacked_reports.append(output)
        else:
            self.finish(output, outcome, now)

    def finish(self, output: Output, outcome: Outcome, now: float) -> None:
        """Act on the outcome of a publish, unless its queue was handed over meanwhile."""
        if (pipeline := self.pipelines.get(output.delivery.queue)) is not None:
            pipeline.finish(output, outcome, now)
            self._wake(pipeline)

    def catch_up(self, pipeline: Pipeline, done: bool) -> None:
        """Resume a pipeline after the records about vehicles were read (`done`) or timed out."""
        pipeline.catch_up(done)
        self._wake(pipeline)

    def replace_rules(self, rules: Rules) -> None:
        """Use new rules from the next decision on. Held messages that they release go first."""
        self.shared.rules = rules
        for pipeline in self.pipelines.values():
            pipeline.waiting.wake_released(rules.directory)
            self._wake(pipeline)

    def try_held(self) -> None:
        """Wake the held messages whose next attempt is due. Call it often."""
        for pipeline in self.pipelines.values():
            pipeline.waiting.wake_due(self.shared.clock())
            self._wake(pipeline)

    def stop(self) -> None:
        """Decide nothing new; the broker redelivers what waits."""
        self.shared.stopping = True
        for pipeline in self.pipelines.values():
            pipeline.stop()

    def abandon(self, pipeline: Pipeline) -> None:
        """Forget a pipeline's channels after both have closed."""
        self.by_consume.pop(pipeline.consume_number, None)
        self.by_publish.pop(pipeline.outputs.channel, None)
        pipeline.abandon()

    def silent_outputs(self, older_than: float) -> list[Output]:
        """Return the unconfirmed outputs published before `older_than`, by the clock of
        `shared`."""
        return [
            output
            for pipeline in self.by_publish.values()
            for output in pipeline.outputs.older_than(older_than)
        ]
