"""The pipeline of one queue: the channel that consumes it, the channel that publishes the results,
and all between.

Law (docs/delivery.md#order): the messages of one queue are decided on in their order and published
in that order on one channel. A decision and its bookkeeping are one synchronous step, so that no
cancel can leave half of it. Each delivery is settled or held. A pipeline fails alone: the broker
redelivers its unsettled inputs.
"""

import asyncio
from typing import Final

from aiormq.abc import AbstractChannel

from router import names
from router.core.limits.backpressure import Backpressure
from router.core.limits.quota import TRAFFIC_OF_USE_CASE, Admission, InboxAccount, Traffic
from router.core.publishing import outputs
from router.core.publishing.duplicates import DuplicateWindow
from router.core.publishing.ledger import Inputs, UnconfirmedOutputs
from router.core.publishing.outcomes import TABLE, Failure, Outcome, OutputKind, Step
from router.core.publishing.outputs import Output
from router.core.publishing.waiting import HeldMessages
from router.core.routing import parking
from router.core.routing.crash_markers import seed_of
from router.core.routing.decide import decide, over_quota, unroutable
from router.core.routing.decisions import (
    Convert,
    Decision,
    Discard,
    Forward,
    Park,
    Relay,
    Retry,
    Wait,
)
from router.core.routing.delivery import (
    UNDECIDED,
    Delivery,
    DeliveryState,
    FallbackAction,
    Role,
    UndeliverableReason,
    UndeliverableReport,
)
from router.core.routing.poison import Suspects, Triage
from router.session.outbox import Broken, CatchUp, Measure, Probe, Resubscribe
from router.session.relaying import Relayer
from router.session.shared import PipelineState, SessionState, SourceQueue

# Looked up once, as in `delivery`.
_UNSETTLED = DeliveryState.UNSETTLED
_SETTLED = DeliveryState.SETTLED
_DONE = Step.DONE
_CONFIRMED = Outcome.CONFIRMED
_PASS = Admission.PASS
_CASE = Traffic.CASE
_FROM_CLIENTS: Final = (Role.DISPATCH, Role.UNKNOWN, Role.DEAD_SHARD)
"""The queues whose content clients decide on. With an AMQP expiration, a client's message goes to
`hub.dead.shard`."""


class Pipeline:
    """Decides on the messages of one queue in one session, and settles them."""

    def __init__(
        self,
        source: SourceQueue,
        shared: SessionState,
        prefetch: int,
        window: DuplicateWindow,
        alone: bool,
    ) -> None:
        """Make a closed pipeline. `window` has the ids that earlier connections read from the
        queue. With `alone` it begins at a prefetch of 1, because the first message may be
        unreadable.
        """
        self.source = source
        self._shared = shared
        self.window = window
        self.prefetch = 1 if alone else prefetch
        self._full_prefetch = prefetch
        self.state = PipelineState.CLOSED
        self.restarting = False
        """Whether both channels are about to be closed and opened again."""
        self.queued = False
        """Whether it waits for its turn in the flow."""
        self.is_paused = False
        """Whether it gets no turn until the session calls `Flow.resume`."""
        self.is_removed = False
        """Whether its queue is no longer to be read, so that it must not restart."""
        self.backlog_messages = 0
        """How many messages waited in the queue when the consuming channel subscribed."""
        self._backpressure = Backpressure() if source.client_id is not None else None
        self.hand_over_by: float | None = None
        """When it is handed over although messages are held; None while nobody asks for it."""
        self.delivered_at: float | None = None
        """When the consuming channel brought its last delivery, by the clock of `shared`; None
        before the first."""
        self.changing = asyncio.Lock()
        """Held while its consuming channel is opened or closed: a channel that is closed before the
        broker has answered `basic.consume` could stay, and hold the queue.
        """
        self.consuming: AbstractChannel | None = None
        self.publishing: AbstractChannel | None = None
        self.consume_number = 0
        self.outputs = UnconfirmedOutputs(0)
        self._begin()

    def _begin(self) -> None:
        """Create the state that lasts as long as one consuming channel."""
        shared = self._shared
        self.inputs = Inputs(shared.sizes)
        self.waiting = HeldMessages(self.inputs, self.prefetch, shared.pending_max_bytes)
        self._suspects = Suspects(shared.marks, seed_of(shared.rules.vhost, self.source.queue))
        self._relayer = Relayer(shared)

    def publish_on(self, channel: AbstractChannel) -> None:
        """Use a fresh channel, on which publishes are numbered from 1."""
        self.publishing = channel
        self.outputs = UnconfirmedOutputs(channel.number)

    def consume_on(self, channel: AbstractChannel) -> None:
        """Use a fresh channel, on which delivery tags begin at 1."""
        self.consuming = channel
        self.consume_number = channel.number
        self.state = PipelineState.OPEN
        self.delivered_at = None
        self.window.note_new_channel()
        self._begin()

    # ---- deciding --------------------------------------------------------------------------------

    def decide_next(self) -> None:
        """Decide on the next ready or pending delivery, of which there must be one."""
        shared = self._shared
        inputs = self.inputs
        waiting = self.waiting
        if waiting.ready:
            delivery = waiting.ready.popleft()
        elif inputs.pending[0].redelivered and not self._passes_triage():
            return
        elif not waiting.admit(delivery := inputs.take(), shared.rules.directory, shared.clock()):
            return
        inputs.move(delivery, _UNSETTLED)
        self._suspects.mark(delivery)
        try:
            self._decide(delivery)
        except Exception as error:
            self._handle_internal_error(delivery, error)
        shared.marks.survived()

    def _passes_triage(self) -> bool:
        """Return whether the first pending delivery, a redelivered one, is to be decided on now."""
        triage = self._suspects.triage(
            self.inputs.pending[0], self.prefetch, self._shared.broker_series
        )
        if triage is Triage.REQUEUE:
            self.inputs.requeue()
            self._acknowledge()
        elif triage is Triage.ALONE:
            self._resubscribe(1)
        return triage is Triage.DECIDE

    def _decide(self, delivery: Delivery) -> None:
        shared = self._shared
        way_out = delivery.fallback
        rules = shared.rules
        wall = shared.wall()
        if way_out is not None and way_out.action is FallbackAction.LOG_UNDELIVERABLE:
            self._record(delivery, UndeliverableReason.INBOX_SILENT)
        elif delivery.sequence and self.waiting.holds_notice(delivery):
            self._report(delivery)
        elif way_out is None:
            self._carry_out(delivery, decide(delivery, rules, wall), wall)
        elif way_out.action is FallbackAction.RETRY:
            self._retry(delivery, way_out.reason)
        else:
            self._carry_out(
                delivery,
                parking.park(delivery, rules, way_out.reason, delivery.decision.facts),
                wall,
            )

    def _carry_out(self, delivery: Delivery, decision: Decision, wall: float) -> None:
        shared = self._shared
        is_first = type(delivery.decision) is Wait
        delivery.decision = decision
        if type(decision) is Wait:
            return self._hold(delivery, names.REASON_UNKNOWN_KEY)
        if is_first:
            shared.observer.received(delivery, wall)
        if isinstance(decision, (Forward, Convert)):
            if (
                (
                    is_first
                    and self.window.add_and_check(
                        decision.client_id, decision.facts, delivery.received_at, wall
                    )
                )
                or delivery.overtakes
                or (decision.client.speaks_for and delivery.has_duplicate_header)
                or decision.queue in shared.breaker.open
            ):
                delivery.possible_duplicate = True
            if isinstance(decision, Convert):
                self._convert(delivery, decision, wall)
            elif (account := self._admit(delivery, decision, shared.rules.vhost, wall)) is not None:
                output = outputs.forward(delivery, decision, shared.rules, wall)
                output.account = account
                self._publish(output)
        elif isinstance(decision, Retry):
            self._retry(delivery, decision.reason)
        elif isinstance(decision, Park):
            self._store(outputs.build_parked_copy(delivery, decision, shared.rules, wall))
        elif isinstance(decision, Discard) and decision.unread_by:
            self._record(delivery, UndeliverableReason.READS_NO_REPORTS, decision.unread_by)
        else:
            self._report(delivery)

    def _admit(
        self, delivery: Delivery, decision: Forward | Convert, vhost: str, wall: float
    ) -> InboxAccount | None:
        """Check the sender's quota in the recipient's inbox, which is in `vhost`
        (docs/delivery.md#quota).

        Return the sender's account there if the message may be published now. Otherwise put it off,
        retry it or refuse it, and return None.
        """
        shared = self._shared
        now = self._shared.clock()
        account = shared.quotas.account(
            decision.client_id, vhost, decision.queue, shared.rules.limits, now
        )
        traffic = TRAFFIC_OF_USE_CASE.get(decision.facts.use_case, _CASE)
        admission = account.admit(traffic, len(delivery.body), now, delivery.was_measured)
        delivery.was_measured = False
        if admission is _PASS:
            return account
        if admission is Admission.MEASURE:
            self._pause_to_measure(delivery, account)
        elif admission is Admission.FULL:
            self._retry(delivery, names.REASON_NACKED)
        else:
            self._carry_out(delivery, over_quota(decision), wall)
        return None

    def _pause_to_measure(self, delivery: Delivery, account: InboxAccount) -> None:
        """Put a delivery back in front of all others, and decide nothing until its inbox has been
        measured."""
        delivery.was_measured = True
        self.inputs.move(delivery, DeliveryState.PENDING)
        self.waiting.ready.appendleft(delivery)
        self.is_paused = True
        # What piled up while no worker read the queue is no flood, and the client's newest cases
        # are behind it.
        is_catching_up = delivery.tag <= self.backlog_messages
        backpressure = None if is_catching_up else self._backpressure
        self._shared.outbox.requests.append(Measure(self.source.queue, account, backpressure))

    def awaits_confirm_of(self, inbox: str) -> bool:
        """Return whether a message is on its way to an inbox, where a measurement would not count
        it yet."""
        decisions = (delivery.decision for delivery in self.inputs.unsettled())
        return any(
            isinstance(decision, Forward | Relay) and decision.queue == inbox
            for decision in decisions
        )

    def _convert(self, delivery: Delivery, decision: Convert, wall: float) -> None:
        """Relay a message to another vhost, unless it must wait."""
        if not self.waiting.admit_converted(delivery, decision, self._shared.clock()):
            if self.waiting.for_vehicles == [delivery]:
                self._shared.outbox.requests.append(CatchUp(self.source.queue))
            return
        account = self._admit(delivery, decision, decision.other.name, wall)
        if account is None:
            return
        relayed = self._relayer.build_outputs(delivery, decision, wall)
        for output in relayed:
            output.account = account if output.kind is OutputKind.RELAY else None
            self._publish(output)
        if not relayed:
            self._report(delivery)

    def catch_up(self, done: bool) -> None:
        """Release the messages that waited for the records about vehicles, or retry them if these
        were not read."""
        waiting = self.waiting
        waiting.knows_vehicles = done
        waited = waiting.for_vehicles
        waiting.for_vehicles = []
        for delivery in waited:
            if done:
                waiting.ready.append(delivery)
            else:
                self.inputs.move(delivery, _UNSETTLED)
                self._retry(delivery, "cases_unread")

    def _handle_internal_error(self, delivery: Delivery, error: Exception) -> None:
        """Log our own bug, and park the message. Record one that is stored already, or that may not
        be parked."""
        shared = self._shared
        shared.observer.bug(delivery, error)
        parked = parking.park(delivery, shared.rules, names.REASON_BUG)
        if delivery.role in (Role.DEAD_PARKED, Role.OVERDUE):
            delivery.decision = Discard(names.REASON_BUG, parked.client_id, parked.facts)
        elif not delivery.parking_attempted:
            return self._carry_out(delivery, parked, shared.wall())
        self._record(delivery, UndeliverableReason.BUG)

    # ---- publishing ------------------------------------------------------------------------------

    def _publish(self, output: Output) -> None:
        """Publish an output. While the circuit breaker of its inbox is open, only one at a time
        goes, as a probe."""
        shared = self._shared
        delivery = output.delivery
        if output.body is not delivery.body:
            self.inputs.move(delivery, _UNSETTLED, len(output.body))
        if output.vhost:
            shared.outbox.relayed.append(output)
        elif output.queue not in shared.breaker.open:
            self.outputs.publish(
                output, shared.clock(), shared.max_frame_bytes, shared.outbox.frames
            )
        elif shared.breaker.may_probe():
            output.published_at = shared.clock()
            shared.outbox.requests.append(Probe(output))
        else:
            self._step(output, TABLE[output.kind, Outcome.FAILED], "inbox_silent")

    def _store(self, output: Output) -> None:
        """Publish an input to a retry queue or to parking. Beyond its sender's quota, that queue
        counts as full."""
        shared = self._shared
        delivery = output.delivery
        decision = delivery.decision
        rules = shared.rules
        if delivery.role in _FROM_CLIENTS:
            # A sender can write any recipient into a message that is refused, and so would get any
            # number of quotas.
            is_refused = isinstance(decision, Park) and decision.refused is not None
            route = None if is_refused else rules.directory.route(decision.facts.recipient)
            has_room = shared.quotas.reserve(
                sender=decision.client_id,
                recipient="" if route is None else route.reader.id,
                traffic=TRAFFIC_OF_USE_CASE.get(decision.facts.use_case, _CASE),
                queue=output.exchange,
                size_bytes=len(output.body),
                limits=rules.limits,
                now=shared.clock(),
            )
            if not has_room:
                return self._step(output, TABLE[output.kind, Outcome.NACKED], names.REASON_NACKED)
        self._publish(output)

    def _report(self, delivery: Delivery) -> None:
        """Send the error report that the decision needs, or record it. Without one, settle the
        input."""
        shared = self._shared
        said = parking.report_due(delivery)
        if said is None:
            self._settle(delivery)
        elif said.client is None and not (
            delivery.parking_attempted or delivery.role is Role.OVERDUE
        ):
            self._carry_out(delivery, parking.park_refused_report(said), shared.wall())
        elif said.client is None or not said.client.reports:
            self._record(
                delivery,
                UndeliverableReason.NOBODY
                if said.client is None
                else UndeliverableReason.READS_NO_REPORTS,
            )
        else:
            delivery.possible_duplicate |= said.client.inbox(names.INFO) in shared.breaker.open
            self._publish(
                outputs.build_report(delivery, said, said.client, shared.rules, shared.wall())
            )

    def _retry(self, delivery: Delivery, reason: str) -> None:
        """Publish the input to its next retry queue, unless it must keep its place or no retry
        queue can take it."""
        shared = self._shared
        decision = delivery.decision
        if self.waiting.keeps_order(delivery, reason, shared.rules.directory):
            self._hold(delivery, reason)
        elif (output := outputs.retry(delivery, reason, shared.wall())) is None:
            self._park(delivery, reason, reason)
        else:
            delivery.decision = Retry(reason, decision.client_id, decision.facts)
            self._store(output)

    def _park(self, delivery: Delivery, retried_for: str, reason: str) -> None:
        """Park a message that cannot be retried. If it was retried only for its error report, hold
        it."""
        shared = self._shared
        if retried_for == names.REASON_REPORT_FAILED:
            self._hold(delivery, retried_for)
        else:
            parked = parking.park(delivery, shared.rules, reason, delivery.decision.facts)
            self._carry_out(delivery, parked, shared.wall())

    # ---- the broker's answers --------------------------------------------------------------------

    def finish(self, output: Output, outcome: Outcome, now: float) -> None:
        """Take the step that the table of outcomes prescribes, once all outputs of a unit have
        their answers."""
        delivery = output.delivery
        self._shared.observer.outcome(output.kind, outcome, now - output.published_at)
        if outcome is _CONFIRMED and output.account is not None:
            output.account.confirmed(
                TRAFFIC_OF_USE_CASE.get(delivery.decision.facts.use_case, _CASE), len(output.body)
            )
        if output.unit is not None:
            if (decisive := outputs.collect(output, outcome)) is None:
                return
            output, outcome = decisive
        if delivery.ledger is not self.inputs:
            return  # its channel is gone: the broker redelivers the input
        step = TABLE[output.kind, outcome]
        if step is _DONE:
            return self._settle(delivery)
        try:
            # For a client's own error report too.
            is_info_full = outcome is Outcome.NACKED and output.goes_to_info
            self._step(
                output,
                Step.LOG_FULL if is_info_full else step,
                f"publish_{outcome.name.lower()}",
            )
        except Exception as error:
            self._handle_internal_error(delivery, error)

    def _step(self, output: Output, step: Step, reason: str) -> None:
        shared = self._shared
        delivery = output.delivery
        decision = output.delivery.decision
        delivery.parking_attempted |= output.kind is OutputKind.PARK
        match step:
            case Step.PUBLISH_NEXT if output.then is not None:
                self._publish(output.then)
            case Step.PUBLISH_NEXT:
                self._report(delivery)
            case Step.REFUSE if isinstance(decision, Forward | Relay):
                self._carry_out(delivery, unroutable(decision), shared.wall())
            case Step.LOG_FULL if output.kind in (OutputKind.FORWARD, OutputKind.RELAY):
                delivery.decision = Discard(
                    names.REASON_READS_NO_REPORTS, decision.client_id, decision.facts
                )
                self._record(
                    delivery, UndeliverableReason.INBOX_FULL, names.reader_of(output.queue)
                )
            case Step.LOG_FULL | Step.LOG_MISSING:
                self._record(
                    delivery,
                    UndeliverableReason.INBOX_FULL
                    if step is Step.LOG_FULL
                    else UndeliverableReason.NO_INBOX,
                )
            case Step.RETRY:
                self._retry(
                    delivery,
                    names.REASON_REPORT_FAILED if output.kind is OutputKind.REPORT else reason,
                )
            case Step.HOLD:
                self._hold(delivery, names.REASON_NOTICE_FAILED)
            case Step.PARK if isinstance(decision, Retry):
                self._park(delivery, decision.reason, "retry_queue_full")
            case Step.RETURN_TO_SENDER if isinstance(decision, Park):
                shared.observer.parking_full(delivery)
                self._carry_out(delivery, parking.not_stored(decision), shared.wall())
            case Step.OPEN_BREAKER:
                shared.breaker.open.add(output.queue)
                shared.outbox.requests.append(
                    Broken(Failure.SILENT, "a confirm did not come: inbox suspect")
                )
            case _:
                shared.outbox.requests.append(
                    Broken(Failure.NOT_STORED, "a queue of the hub's own does not store")
                )

    # ---- the ends of a delivery ------------------------------------------------------------------

    def _record(self, delivery: Delivery, why: UndeliverableReason, reader_id: str = "") -> None:
        """Settle an input whose error report does not reach its reader, by default the input's own
        client."""
        delivery.unreported = UndeliverableReport(reader_id or delivery.decision.client_id, why)
        self._settle(delivery)

    def _settle(self, delivery: Delivery) -> None:
        shared = self._shared
        shared.observer.settled(delivery, shared.clock() - delivery.received_at)
        self.inputs.move(delivery, _SETTLED)
        shared.outbox.to_acknowledge[self.inputs] = self.consume_number
        if delivery.sequence:
            self.waiting.leave(delivery)
        # It may wait long for those before it to be acknowledged.
        delivery.body = b""
        delivery.decision = UNDECIDED
        if self.prefetch == 1 and not delivery.redelivered:
            # Past the redelivered messages, so past the poison.
            self._resubscribe(self._full_prefetch)

    def _hold(self, delivery: Delivery, reason: str) -> None:
        """Keep a message unacknowledged until its next attempt. A pipeline that closes leaves it to
        the broker."""
        if type(delivery.decision) is not Wait:
            delivery.possible_duplicate = True  # what failed may have been stored
        delivery.parking_attempted = False
        if self.state is not PipelineState.OPEN:
            self.inputs.move(delivery, DeliveryState.HELD)
            self.inputs.leave_to_broker(DeliveryState.HELD)
        elif self.waiting.hold(delivery, reason, self._shared.clock()):
            self._shared.observer.held(delivery, reason)
        self._acknowledge()  # what was settled behind it

    def _acknowledge(self) -> None:
        self._shared.outbox.to_acknowledge[self.inputs] = self.consume_number

    # ---- the end of a channel --------------------------------------------------------------------

    def _resubscribe(self, prefetch: int) -> None:
        if self.state is PipelineState.OPEN and self.prefetch != prefetch:
            self.stop()
            self.prefetch = prefetch
            self._shared.outbox.requests.append(Resubscribe(self.source.queue))

    def stop(self) -> None:
        """Decide nothing more: the broker redelivers what waits. What was published is still
        settled."""
        # A publish after the closing of its channel would end the connection.
        self._shared.outbox.gathering = False
        self.state = PipelineState.CLOSING
        self.waiting.dissolve()
        self.inputs.leave_to_broker(DeliveryState.PENDING, DeliveryState.HELD)
        self._acknowledge()

    def orphan(self) -> None:
        """Forget the inputs of a consuming channel that is gone: they cannot be settled any
        more."""
        self.stop()
        self.inputs.leave_to_broker(DeliveryState.UNSETTLED)
        del self._shared.outbox.to_acknowledge[self.inputs]
        self._begin()

    def abandon(self) -> None:
        """Forget the outputs and inputs of both channels, which are gone. The broker redelivers the
        inputs."""
        self.orphan()
        self.outputs.drain()
        self.state = PipelineState.CLOSED
