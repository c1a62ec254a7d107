"""Shares a worker's time fairly between the queues of one vhost, and bounds their memory.

Each consumed queue has a `Pipeline`. The `Flow` passes the broker's events to the right pipeline,
and chooses which pipeline decides on its messages next.

Invariants:
- Nothing in this module awaits.
- A client that floods the hub delays only its own dispatch queue. A pipeline that was idle goes
  first; among the others, the pipeline that has used the least time goes next.
- A turn ends early enough for the event loop to read its sockets.
"""

from collections import deque
from collections.abc import Iterator
from heapq import heappop, heappush
from itertools import count
from typing import Final

from router.amqp.properties import publish_number
from router.amqp.reader import Blocked, Closed, Confirm, Event, ReceivedMessage
from router.core.publishing.outcomes import Outcome
from router.core.publishing.outputs import Output
from router.core.routing.decisions import Rules
from router.core.routing.delivery import Delivery
from router.names import INBOX_EXCHANGE
from router.session.outbox import Alarm, ReadInputs, Rest
from router.session.pipeline import Pipeline
from router.session.shared import PipelineState, SessionState

SLICE_DELIVERIES: Final = 16
"""The most deliveries that one pipeline handles in a row. They take a few milliseconds."""
TURN_SECONDS: Final = 0.010
"""The length of a turn, after which the event loop may read, write and send heartbeats.

The time is checked after each decision, because a crafted message can take a second.
"""
BACKLOG_BATCH_SECONDS: Final = 0.050
"""How long publishes are collected into one write while all come from queues with a backlog.

Otherwise they are collected for one turn only. A larger batch costs the broker less per message.
"""
COSTLY_SECONDS: Final = 0.0005
"""The CPU time of one decision above which the turn ends at once. Most take a tenth of this.

A flood of costly messages then delays other queues by one message, not by a whole turn. Time spent
waiting for a core does not count: it is common on a busy machine, and would make the batches
smaller.
"""
REST_FROM_SECONDS: Final = 0.020
"""The CPU time of one decision above which its pipeline is paused for an equal time.

Other queues need several round trips to the broker to use their share of the time. Without the
pause, each of those round trips would wait for another costly decision.
"""


class Flow:
    """Schedules the pipelines of a session, for as long as one pair of connections lasts.

    The flow does no I/O: after each call, the caller must carry out what is in `shared.outbox`.
    `unsettled_max_bytes` limits the messages that are decided on but not yet confirmed, and
    `shared.pending_max_bytes` limits the messages that wait for a decision.
    """

    def __init__(self, shared: SessionState, unsettled_max_bytes: int) -> None:
        self.shared = shared
        self._unsettled_max_bytes = unsettled_max_bytes
        self.pipelines: dict[str, Pipeline] = {}
        """The pipelines, by the name of the queue that each consumes."""
        self.by_consume: dict[int, Pipeline] = {}
        """The pipelines, by the number of their open consuming channel."""
        self.by_publish: dict[int, Pipeline] = {}
        """The pipelines, by the number of their open publishing channel."""
        self.writable = True
        """False while the publishing socket's buffer is full."""
        self.blocked_since: float | None = None
        """When a resource alarm of the broker began to block publishers; None if there is no alarm.
        """
        self._reading = True
        self._woken: deque[Pipeline] = deque()
        """Pipelines that were idle and have deliveries again. They go first."""
        self._others: list[tuple[float, int, Pipeline]] = []
        """A heap of the busy pipelines, ordered by seconds used, then by order of arrival."""
        self._arrivals = count()
        self._used_seconds = 0.0
        """The seconds used by the pipeline that was last taken from the heap.

        A pipeline that was idle starts from this value, so it cannot save up time while idle.
        """
        self._batch_began_at = 0.0
        self._batch_seconds = 0.0
        """How long the publishes in the outbox may be collected before they are written."""
        self.must_read = False
        """Whether the last turn was cut short so that the event loop can read its sockets."""

    # ---- events from the broker ------------------------------------------------------------------

    def consumed(self, events: list[Event]) -> None:
        """Add each delivery from the consuming connection to the pending inputs of its pipeline."""
        now = self.shared.clock()
        for event in events:
            if type(event) is not ReceivedMessage:
                if type(event) is Closed:
                    self._channel_closed(self.by_consume.get(event.channel))
                continue
            pipeline = self.by_consume.get(event.channel)
            if pipeline is None or pipeline.state is not PipelineState.OPEN:
                continue
            queue, role = pipeline.source
            raw_properties, waited_ms = pipeline.stamps.read(event.raw_properties, now)
            pipeline.inputs.arrive(
                Delivery(
                    queue=queue,
                    role=role,
                    tag=event.tag,
                    redelivered=event.redelivered,
                    exchange=event.exchange,
                    routing_key=event.routing_key,
                    raw_properties=raw_properties,
                    body=event.body,
                    received_at=now,
                    waited_ms=waited_ms,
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
            elif type(event) is ReceivedMessage:
                pipeline.outputs.returned(publish_number(event.raw_properties))
            else:
                self._channel_closed(pipeline)

    def _confirmed(self, pipeline: Pipeline, confirm: Confirm, now: float) -> None:
        """Handle the broker's confirm or nack for one or more publishes of a pipeline."""
        for output in pipeline.outputs.take(confirm.number, confirm.multiple):
            if output.returned or confirm.stored:
                pipeline.finish(
                    output, Outcome.RETURNED if output.returned else Outcome.CONFIRMED, now
                )
            elif output.exchange == INBOX_EXCHANGE:
                self.answered(
                    output, self.shared.breaker.nacked(output.queue, now - output.published_at), now
                )
            else:
                pipeline.finish(output, Outcome.NACKED, now)
        self._wake(pipeline)

    def _channel_closed(self, pipeline: Pipeline | None) -> None:
        """Stop using a pipeline after the broker closed one of its channels, until it restarts."""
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
            self.shared.outbox.requests.append(Alarm(False))

    # ---- turns -----------------------------------------------------------------------------------

    def _wake(self, pipeline: Pipeline) -> None:
        """Schedule a pipeline if any of its waiting messages is ready for another attempt."""
        if pipeline.waiting.ready and not pipeline.queued:
            pipeline.queued = True
            self._woken.append(pipeline)

    def turn(self) -> Iterator[None]:
        """Let the pipelines decide on their messages, until `TURN_SECONDS` have passed.

        No decision is made while the publishing connection is full or blocked, the session is
        stopping, or the unsettled messages have reached their byte limit.

        Pipelines that were idle go first. The generator then yields once, so that the caller can
        write their publishes before the busy pipelines start. When it ends, `must_read` says
        whether the event loop must read its sockets before the next turn.
        """
        shared = self.shared
        woken = self._woken
        busy = self._others
        clock = shared.clock
        outbox = shared.outbox
        serving_woken = bool(woken)
        # The gap between the two clocks grows while this thread waits for a processor.
        off_cpu = clock() - shared.processor()
        ends_at = clock() + TURN_SECONDS
        if not outbox.gathering:
            self._batch_began_at = clock()
            self._batch_seconds = BACKLOG_BATCH_SECONDS
        outbox.gathering = False
        self.must_read = False

        may_decide = self.writable and self.blocked_since is None and not shared.stopping
        while (
            may_decide
            and (woken or busy)
            and shared.sizes.unsettled_bytes < self._unsettled_max_bytes
        ):
            # Choose the next pipeline.
            if serving_woken and not woken:
                serving_woken = False
                yield
            if woken:
                pipeline = woken.popleft()
            else:
                self._used_seconds, _, pipeline = heappop(busy)
            pending = pipeline.inputs.pending
            ready = pipeline.waiting.ready
            if pipeline.is_paused or not (pending or ready):
                pipeline.queued = False
                continue

            # Publishes are collected for longer only while every queue has a backlog.
            has_backlog = 2 * len(pending) >= pipeline.prefetch
            if not serving_woken and (ready or not has_backlog):
                self._batch_seconds = TURN_SECONDS

            # Let the pipeline decide on one slice of its deliveries.
            began_at = clock()
            before = began_at
            for _ in range(SLICE_DELIVERIES):
                pipeline.decide_next()
                now = clock()
                is_costly = now - before >= COSTLY_SECONDS
                if is_costly:
                    # Check again, without the time spent waiting for a processor.
                    off_cpu_before = off_cpu
                    off_cpu = now - shared.processor()
                    cpu_seconds = now - before - (off_cpu - off_cpu_before)
                    is_costly = cpu_seconds >= COSTLY_SECONDS
                    self._rest_if_costly(pipeline, cpu_seconds)
                if is_costly or now >= ends_at:
                    self.must_read = True
                    may_decide = False
                    outbox.gathering = (
                        not serving_woken and now < self._batch_began_at + self._batch_seconds
                    )
                    break
                if pipeline.is_paused or not (pending or ready):
                    break
                before = now

            # Even an emptied pipeline goes on the heap. Otherwise a pipeline that keeps becoming
            # idle and waking up would always go first.
            heappush(busy, (self._used_seconds + now - began_at, next(self._arrivals), pipeline))

        # Stop reading the consuming socket above the memory limit, and resume at half of it.
        limit_bytes = shared.pending_max_bytes if self._reading else shared.pending_max_bytes // 2
        reading = shared.sizes.pending_bytes <= limit_bytes
        if reading is not self._reading:
            self._reading = reading
            outbox.requests.append(ReadInputs(reading))

    def _rest_if_costly(self, pipeline: Pipeline, cpu_seconds: float) -> None:
        """Pause a client's own dispatch queue after one of its messages took much CPU time.

        A shared queue is never paused, because that would delay other clients.
        """
        if (
            cpu_seconds >= REST_FROM_SECONDS
            and not pipeline.is_paused
            and pipeline.source.client_id is not None
        ):
            pipeline.is_paused = True
            self.shared.outbox.requests.append(Rest(pipeline.source.queue, cpu_seconds))

    # ---- called by the session -------------------------------------------------------------------

    def resume(self, queue: str) -> None:
        """Schedule a paused pipeline again, unless another worker has taken its queue meanwhile."""
        pipeline = self.pipelines.get(queue)
        if pipeline is None:
            return
        pipeline.is_paused = False
        if not pipeline.queued:
            pipeline.queued = True
            self._woken.append(pipeline)

    def answered(self, output: Output, outcome: Outcome, now: float) -> None:
        """Handle the broker's confirm or nack for a publish to an inbox, from any connection.

        The nack of an error report is put aside until the session has checked whether the inbox is
        really full (docs/delivery.md#reports).
        """
        if outcome is Outcome.NACKED and output.goes_to_info:
            self.shared.outbox.nacked_reports.append(output)
        else:
            self.finish(output, outcome, now)

    def finish(self, output: Output, outcome: Outcome, now: float) -> None:
        """Pass the outcome of a publish to its pipeline, if that pipeline still exists."""
        pipeline = self.pipelines.get(output.delivery.queue)
        if pipeline is not None:
            pipeline.finish(output, outcome, now)
            self._wake(pipeline)

    def catch_up(self, pipeline: Pipeline, done: bool) -> None:
        """Resume a pipeline that waited for the vehicle state. `done` is False after a timeout."""
        pipeline.catch_up(done)
        self._wake(pipeline)

    def replace_rules(self, rules: Rules) -> None:
        """Use new rules from the next decision on, and wake the held messages they release."""
        self.shared.rules = rules
        for pipeline in self.pipelines.values():
            pipeline.waiting.wake_released(rules.directory)
            self._wake(pipeline)

    def try_held(self) -> None:
        """Schedule the held messages whose next attempt is due. Call this periodically."""
        for pipeline in self.pipelines.values():
            pipeline.waiting.wake_due(self.shared.clock())
            self._wake(pipeline)

    def stop(self) -> None:
        """Stop making decisions. The broker redelivers the messages that were still waiting."""
        self.shared.stopping = True
        for pipeline in self.pipelines.values():
            pipeline.stop()

    def abandon(self, pipeline: Pipeline) -> None:
        """Forget a pipeline's channels after both have closed."""
        self.by_consume.pop(pipeline.consume_number, None)
        self.by_publish.pop(pipeline.outputs.channel, None)
        pipeline.abandon()

    def silent_outputs(self, older_than: float) -> list[Output]:
        """Return the unconfirmed outputs published before `older_than`, by `shared.clock`."""
        return [
            output
            for pipeline in self.by_publish.values()
            for output in pipeline.outputs.older_than(older_than)
        ]
