"""Takes the messages of one queue from their delivery to their acknowledgement.

A pipeline has one channel that consumes the queue and one that publishes the results. It asks the
core for a decision on each message (an *input*), publishes what the decision requires (the
*outputs*), and acknowledges the input when the broker has confirmed the outputs. The input is then
*settled*. A *held* message stays unacknowledged in the worker until its next attempt.

Invariants (docs/delivery/order.md#order):
- The messages of one queue are decided on in order, and published in that order on one channel.
- A decision and its bookkeeping are one synchronous step, so a cancel cannot interrupt them.
- Each delivery ends up settled or held.
- A pipeline fails without affecting the others: the broker redelivers its unsettled inputs.
"""

import asyncio
import secrets
from typing import Final

from aiormq.abc import AbstractChannel

from router import names
from router.core.directory.clients import Client
from router.core.limits.quota import Admission, InboxAccount, Use
from router.core.message.envelope import scan_harmless, scan_traffic
from router.core.protocol.traffic import HARMLESS_USE_CASES, Traffic, traffic_of
from router.core.publishing import outputs
from router.core.publishing.duplicates import DuplicateWindow
from router.core.publishing.ledger import Inputs, UnconfirmedOutputs
from router.core.publishing.outcomes import TABLE, BrokerFailure, Outcome, OutputKind, Step
from router.core.publishing.outputs import Output
from router.core.publishing.waiting import HeldMessages
from router.core.routing import parking
from router.core.routing.crash_markers import seed_of
from router.core.routing.decide import decide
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
from router.core.routing.poison import Suspects
from router.core.routing.refusals import over_quota, unroutable
from router.core.routing.waits import TOKEN_BYTES, StampReader
from router.session.outbox import Broken, CatchUp, Measure, ProbeRequest, Resubscribe
from router.session.relaying import Relayer
from router.session.shared import PipelineState, SessionState, SourceQueue

_RETRY_REASONS: Final = {outcome: f"publish_{outcome.name.lower()}" for outcome in Outcome}
_FROM_CLIENTS: Final = (Role.DISPATCH, Role.UNKNOWN, Role.DEAD_SHARD)
"""The roles of the queues that clients can fill at will, so that quotas must apply.

`hub.dead.shard` is among them because a client can send a message there with an AMQP expiration.
"""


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
        """Create a pipeline that has no channels yet.

        `window` holds the message ids that earlier connections read from the queue. With `alone`,
        the pipeline starts with a prefetch of 1, because the first message may be unreadable.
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
        """Whether the flow has scheduled this pipeline for a turn."""
        self.is_paused = False
        """Whether this pipeline gets no turn until the session calls `Flow.resume`."""
        self.is_removed = False
        """Whether the queue must no longer be consumed, so that this pipeline must not restart."""
        self.backlog_messages = 0
        """How many messages waited in the queue when the consuming channel subscribed."""
        self.hand_over_by: float | None = None
        """The deadline for handing the queue to another worker even though messages are held.

        It is None while no hand-over is waiting.
        """
        self.delivered_at: float | None = None
        """When the last delivery arrived, by `shared.clock`; None before the channel's first."""
        self.changing = asyncio.Lock()
        """The lock to take while opening or closing the consuming channel.

        A channel that is closed before the broker has answered `basic.consume` could stay
        subscribed, and block the queue.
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
        self.stamps = StampReader(secrets.token_hex(TOKEN_BYTES // 2).encode())

    def publish_on(self, channel: AbstractChannel) -> None:
        """Publish on a newly opened channel, whose publishes are numbered from 1."""
        self.publishing = channel
        self.outputs = UnconfirmedOutputs(channel.number)

    def consume_on(self, channel: AbstractChannel) -> None:
        """Consume on a newly opened channel, whose delivery tags begin at 1."""
        self.consuming = channel
        self.consume_number = channel.number
        self.state = PipelineState.OPEN
        self.delivered_at = None
        self.window.note_new_channel()
        self._begin()

    # ---- deciding --------------------------------------------------------------------------------

    def decide_next(self) -> None:
        """Decide on the next delivery, and carry out the decision.

        A waiting message that is ready again goes before the pending deliveries. The caller must
        check that there is at least one of either. No decision is made if the next delivery must
        wait, or if it may be a poison message: the pipeline then subscribes again with a prefetch
        of 1.
        """
        shared = self._shared
        inputs = self.inputs
        waiting = self.waiting
        if waiting.ready:
            delivery = waiting.ready.popleft()
        elif inputs.pending[0].redelivered and self._suspects.must_come_alone(
            inputs.pending[0], self.prefetch, shared.broker_series
        ):
            return self._resubscribe(1)
        else:
            delivery = inputs.take()
            if not waiting.admit(delivery, shared.rules.directory, shared.clock()):
                return

        inputs.move(delivery, DeliveryState.UNSETTLED)
        self._suspects.mark(delivery)
        try:
            self._decide(delivery)
        except Exception as error:
            self._handle_internal_error(delivery, error)
        shared.marks.survived()

    def _decide(self, delivery: Delivery) -> None:
        """Ask the core for a decision, or apply the fallback of a message held for too long.

        A message that was held because its notice could not be published is not decided on again:
        only the notice is published.
        """
        shared = self._shared
        fallback = delivery.fallback
        rules = shared.rules
        wall = shared.wall()
        if fallback is not None and fallback.action is FallbackAction.LOG_UNDELIVERABLE:
            self._log_as_undeliverable(delivery, UndeliverableReason.INBOX_SILENT)
        elif delivery.sequence and self.waiting.holds_notice(delivery):
            self._report(delivery)
        elif fallback is None:
            self._carry_out(delivery, decide(delivery, rules, wall), wall)
        elif fallback.action is FallbackAction.RETRY:
            self._retry(delivery, fallback.reason)
        else:
            self._carry_out(
                delivery,
                parking.park(delivery, rules, fallback.reason, delivery.decision.facts),
                wall,
            )

    def _carry_out(self, delivery: Delivery, decision: Decision, wall: float) -> None:
        """Publish, hold or settle a delivery as `decision` says. `wall` is in epoch seconds."""
        shared = self._shared
        is_first_attempt = type(delivery.decision) is Wait
        delivery.decision = decision
        if type(decision) is Wait:
            return self._hold(delivery, names.REASON_UNKNOWN_KEY)
        if is_first_attempt:
            self._classify(delivery, decision)
            shared.observer.received(delivery, wall)

        if isinstance(decision, (Forward, Convert)):
            self._flag_if_possible_duplicate(delivery, decision, is_first_attempt, wall)
            if isinstance(decision, Convert):
                self._convert(delivery, decision, wall)
                return
            account = self._admit(delivery, decision, shared.rules.vhost, wall)
            if account is not None:
                output = outputs.forward(delivery, decision, shared.rules, wall)
                output.account = account
                self._publish(output)
        elif isinstance(decision, Retry):
            self._retry(delivery, decision.reason)
        elif isinstance(decision, Park):
            held_seconds = shared.clock() - delivery.received_at
            self._store(
                outputs.build_parked_copy(delivery, decision, shared.rules, wall, held_seconds)
            )
        elif isinstance(decision, Discard) and decision.unread_by:
            self._log_as_undeliverable(
                delivery, UndeliverableReason.READS_NO_REPORTS, decision.unread_by
            )
        else:
            self._report(delivery)

    def _classify(self, delivery: Delivery, decision: Decision) -> None:
        """Note a delivery's kind of traffic, and the party that it counts against."""
        rules = self._shared.rules
        facts = decision.facts
        # A refused body may name its model although its envelope, and so its kind, is unreadable.
        if facts.use_case and facts.kind:
            delivery.traffic = traffic_of(facts.kind, facts.use_case)
            delivery.is_harmless = facts.is_exercise or facts.use_case in HARMLESS_USE_CASES
        else:
            delivery.traffic = scan_traffic(delivery.body, rules.pack)
            delivery.is_harmless = facts.is_exercise or (
                delivery.traffic is Traffic.CASE and scan_harmless(delivery.body, rules.pack)
            )
        sender = facts.sender
        if sender != decision.client_id:
            parties = self._shared.quotas.parties
            partner = rules.directory.routes.partner_of(sender)
            is_accepted = isinstance(decision, (Forward, Convert))
            delivery.party = parties.find(
                decision.client_id, sender, partner.id if partner else "", is_accepted
            )

    def _flag_if_possible_duplicate(
        self, delivery: Delivery, decision: Forward | Convert, is_first_attempt: bool, wall: float
    ) -> None:
        """Set the duplicate flag if the recipient may already have this message, or a later one."""
        # Remember the id on the first attempt only, or a retry would look like a repeat.
        seen_before = is_first_attempt and self.window.add_and_check(
            decision.client_id, decision.facts, delivery.received_at, wall
        )
        flagged_by_partner = decision.client.speaks_for and delivery.has_duplicate_header
        inbox_unresponsive = decision.queue in self._shared.breaker.open

        if seen_before or flagged_by_partner or inbox_unresponsive:
            delivery.possible_duplicate = True

    def _admit(
        self, delivery: Delivery, decision: Forward | Convert, vhost: str, wall: float
    ) -> InboxAccount | None:
        """Check the sender's quota in the recipient's inbox, which is in `vhost`.

        Return the sender's account in that inbox if the message may be published now. Otherwise
        postpone or refuse the message, and return None (docs/delivery/limits.md#quota).
        """
        shared = self._shared
        now = self._shared.clock()
        account = shared.quotas.account(
            decision.client_id, vhost, decision.queue, shared.rules.limits, now
        )
        admission = account.admit(
            delivery.party,
            delivery.traffic,
            len(delivery.body),
            now,
            delivery.was_measured,
            decision.facts.recipient,
            is_harmless=delivery.is_harmless,
        )
        delivery.was_measured = False
        if admission is Admission.PASS:
            return account
        if admission is Admission.MEASURE:
            self._pause_to_measure(delivery, decision.client, account)
        else:
            self._carry_out(delivery, over_quota(decision), wall)
        return None

    def _pause_to_measure(self, delivery: Delivery, client: Client, account: InboxAccount) -> None:
        """Put a delivery back in first place, and pause until its inbox has been measured."""
        delivery.was_measured = True
        self.inputs.move(delivery, DeliveryState.PENDING)
        self.waiting.ready.appendleft(delivery)
        self.is_paused = True
        # A backlog that built up while no worker consumed the queue is not a flood. Backpressure
        # would only delay the client's newest cases, which wait behind that backlog.
        is_catching_up = delivery.tag <= self.backlog_messages
        has_other_senders = self.source.client_id is None or bool(client.speaks_for)
        may_slow_down = not (is_catching_up or has_other_senders)
        self._shared.outbox.requests.append(Measure(self.source.queue, account, may_slow_down))

    def awaits_confirm_of(self, inbox: str) -> bool:
        """Return whether a publish to `inbox` is unconfirmed, so a measurement could miss it."""
        decisions = (delivery.decision for delivery in self.inputs.unsettled())
        return any(
            isinstance(decision, Forward | Relay) and decision.queue == inbox
            for decision in decisions
        )

    def _convert(self, delivery: Delivery, decision: Convert, wall: float) -> None:
        """Convert a message and publish it in the recipient's vhost, unless it must wait first.

        The message may wait for earlier ones, for the vehicle state or for a measurement of the
        inbox. It is refused if it exceeds its quota or cannot be converted.
        """
        # A message that waits must not keep its parsed form, which no memory limit counts.
        parsed = decision.reading.take_parsed()
        if not self.waiting.admit_converted(delivery, decision, self._shared.clock()):
            if self.waiting.for_vehicles == [delivery]:
                self._shared.outbox.requests.append(CatchUp(self.source.queue))
            return
        account = self._admit(delivery, decision, decision.other.name, wall)
        if account is None:
            return
        relayed = self._relayer.build_outputs(delivery, decision, wall, parsed)
        for output in relayed:
            output.account = account if output.kind is OutputKind.RELAY else None
            self._publish(output)
        if not relayed:
            self._report(delivery)

    def catch_up(self, done: bool) -> None:
        """Release the messages that waited for the vehicle state to be read.

        If the state could not be read in time (`done` is False), retry those messages instead.
        """
        waiting = self.waiting
        waiting.knows_vehicles = done
        waited = waiting.for_vehicles
        waiting.for_vehicles = []
        for delivery in waited:
            if done:
                waiting.ready.append(delivery)
            else:
                self.inputs.move(delivery, DeliveryState.UNSETTLED)
                self._retry(delivery, "cases_unread")

    def _handle_internal_error(self, delivery: Delivery, error: Exception) -> None:
        """Handle an exception in the hub's own code: log it and park the message.

        If the input comes from `hub.dead.parked` or `hub.overdue`, or parking was already
        attempted, log it as undeliverable and acknowledge it instead.
        """
        shared = self._shared
        shared.observer.bug(delivery, error)
        parked = parking.park(delivery, shared.rules, names.REASON_BUG)
        if delivery.role in (Role.DEAD_PARKED, Role.OVERDUE):
            delivery.decision = Discard(names.REASON_BUG, parked.client_id, parked.facts)
        elif not delivery.parking_attempted:
            return self._carry_out(delivery, parked, shared.wall())
        self._log_as_undeliverable(delivery, UndeliverableReason.BUG)

    # ---- publishing ------------------------------------------------------------------------------

    def _publish(self, output: Output) -> None:
        """Add an output to the outbox, for this vhost or another.

        While the circuit breaker of the output's inbox is open, one output at a time is published
        as a probe, and the others count as failed.
        """
        shared = self._shared
        delivery = output.delivery
        if output.body is not delivery.body:
            self.inputs.move(delivery, DeliveryState.UNSETTLED, len(output.body))
        if output.vhost:
            shared.outbox.relayed.append(output)
        elif output.queue not in shared.breaker.open:
            self.outputs.publish(
                output, shared.clock(), shared.max_frame_bytes, shared.outbox.frames
            )
        elif shared.breaker.may_probe():
            output.published_at = shared.clock()
            shared.outbox.requests.append(ProbeRequest(output))
        else:
            self._step(output, TABLE[output.kind, Outcome.FAILED], "inbox_silent")

    def _store(self, output: Output) -> None:
        """Publish a copy of an input to a retry queue or to the parking queue.

        If the sender has used up its quota in that queue, act as if the queue were full.
        """
        shared = self._shared
        delivery = output.delivery
        decision = delivery.decision
        rules = shared.rules
        if delivery.role in _FROM_CLIENTS:
            # Refused messages all share one quota. Otherwise a sender could name any recipient in
            # them, and so get any number of quotas.
            is_refused = isinstance(decision, Park) and decision.refused is not None
            route = None if is_refused else rules.directory.route(decision.facts.recipient)
            is_within_quota = shared.quotas.reserve(
                Use(decision.client_id, delivery.party, output.exchange),
                recipient="" if route is None else route.reader.id,
                traffic=delivery.traffic,
                size_bytes=len(output.body),
                limits=rules.limits,
                now=shared.clock(),
            )
            if not is_within_quota:
                return self._step(output, TABLE[output.kind, Outcome.NACKED], names.REASON_NACKED)
        self._publish(output)

    def _report(self, delivery: Delivery) -> None:
        """Publish the error report that the decision requires, or settle the input if none is due.

        If there is no client to report to, park the message. If that is not possible, or the client
        reads no reports, log the report as undeliverable.
        """
        shared = self._shared
        report = parking.report_due(delivery)
        if report is None:
            self._settle(delivery)
        elif report.client is None and not (
            delivery.parking_attempted or delivery.role is Role.OVERDUE
        ):
            self._carry_out(delivery, parking.park_refused_report(report), shared.wall())
        elif report.client is None:
            self._log_as_undeliverable(delivery, UndeliverableReason.NOBODY)
        elif not report.client.reports:
            self._log_as_undeliverable(delivery, UndeliverableReason.READS_NO_REPORTS)
        else:
            delivery.possible_duplicate |= report.client.inbox(names.INFO) in shared.breaker.open
            self._publish(
                outputs.build_report(delivery, report, report.client, shared.rules, shared.wall())
            )

    def _retry(self, delivery: Delivery, reason: str) -> None:
        """Publish a copy of the input to its next retry queue.

        Hold the input instead if it must keep its place in the order, and park it if no retry queue
        can take it.
        """
        shared = self._shared
        decision = delivery.decision
        if self.waiting.keeps_order(delivery, reason, shared.rules.directory):
            self._hold(delivery, reason)
            return

        held_seconds = shared.clock() - delivery.received_at
        output = outputs.retry(delivery, reason, shared.wall(), held_seconds)
        if output is None:
            self._park(delivery, reason, reason)
        else:
            delivery.decision = Retry(reason, decision.client_id, decision.facts)
            self._store(output)

    def _park(self, delivery: Delivery, retried_for: str, reason: str) -> None:
        """Park a message that cannot be retried, or hold it if only its error report had failed."""
        shared = self._shared
        if retried_for == names.REASON_REPORT_FAILED:
            self._hold(delivery, retried_for)
        else:
            parked = parking.park(delivery, shared.rules, reason, delivery.decision.facts)
            self._carry_out(delivery, parked, shared.wall())

    # ---- the broker's answers --------------------------------------------------------------------

    def finish(self, output: Output, outcome: Outcome, now: float) -> None:
        """Handle the outcome of a publish: take the next step from the table of outcomes.

        If the output belongs to a unit of several, the step is taken once all of them have an
        outcome. No step is taken if the input's consuming channel has closed meanwhile.
        """
        delivery = output.delivery
        self._shared.observer.outcome(output.kind, outcome, now - output.published_at)
        if outcome is Outcome.CONFIRMED and output.account is not None:
            output.account.confirmed(delivery.party, delivery.traffic, len(output.body))
        if output.unit is not None:
            decisive = outputs.collect(output, outcome)
            if decisive is None:
                return
            output, outcome = decisive
        if delivery.ledger is not self.inputs:
            return  # its channel is gone: the broker redelivers the input
        step = TABLE[output.kind, outcome]
        if step is Step.DONE:
            return self._settle(delivery)
        try:
            # A full `info` inbox is never retried, even for an error report that a client sent.
            is_info_full = outcome is Outcome.NACKED and output.goes_to_info
            self._step(
                output,
                Step.LOG_FULL if is_info_full else step,
                _RETRY_REASONS[outcome],
            )
        except Exception as error:
            self._handle_internal_error(delivery, error)

    def _step(self, output: Output, step: Step, reason: str) -> None:
        """Carry out one step from the table of outcomes. `reason` is the reason for a retry."""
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
                self._log_as_undeliverable(
                    delivery, UndeliverableReason.INBOX_FULL, names.reader_of(output.queue)
                )
            case Step.LOG_FULL:
                self._log_as_undeliverable(delivery, UndeliverableReason.INBOX_FULL)
            case Step.LOG_MISSING:
                self._log_as_undeliverable(delivery, UndeliverableReason.NO_INBOX)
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
                    Broken(BrokerFailure.SILENT, "a confirm did not come: inbox suspect")
                )
            case _:
                shared.outbox.requests.append(
                    Broken(BrokerFailure.NOT_STORED, "a queue of the hub's own does not store")
                )

    # ---- the ends of a delivery ------------------------------------------------------------------

    def _log_as_undeliverable(
        self, delivery: Delivery, reason: UndeliverableReason, reader_id: str = ""
    ) -> None:
        """Log an error report as undeliverable, and settle its input.

        `reader_id` is the client that should have received the report; by default, the client that
        published the input.
        """
        delivery.unreported = UndeliverableReport(reader_id or delivery.decision.client_id, reason)
        self._settle(delivery)

    def _settle(self, delivery: Delivery) -> None:
        """Log the final result of an input, and schedule its acknowledgement.

        If the prefetch was lowered to 1, the first input that is not a redelivery restores it.
        """
        shared = self._shared
        shared.observer.settled(delivery, shared.clock() - delivery.received_at)
        self.inputs.move(delivery, DeliveryState.SETTLED)
        shared.outbox.to_acknowledge[self.inputs] = self.consume_number
        if delivery.sequence:
            self.waiting.leave(delivery)
        # Free the memory now: the acknowledgement may wait long for earlier deliveries.
        delivery.body = b""
        delivery.decision = UNDECIDED
        if self.prefetch == 1 and not delivery.redelivered:
            # The redelivered messages are done, so no poison message is left among them.
            self._resubscribe(self._full_prefetch)

    def _hold(self, delivery: Delivery, reason: str) -> None:
        """Keep a message unacknowledged until its next attempt.

        If the pipeline is closing, leave the message for the broker to redeliver.
        """
        if type(delivery.decision) is not Wait:
            delivery.possible_duplicate = True  # the failed publish may have been stored
        delivery.parking_attempted = False
        if self.state is not PipelineState.OPEN:
            self.inputs.move(delivery, DeliveryState.HELD)
            self.inputs.leave_to_broker(DeliveryState.HELD)
        elif self.waiting.hold(delivery, reason, self._shared.clock()):
            self._shared.observer.held(delivery, reason)
        self._acknowledge()  # inputs that were settled behind the held message

    def _acknowledge(self) -> None:
        """Have the next write of the outbox send this pipeline's due acknowledgements."""
        self._shared.outbox.to_acknowledge[self.inputs] = self.consume_number

    # ---- the end of a channel --------------------------------------------------------------------

    def _resubscribe(self, prefetch: int) -> None:
        """Ask the session to subscribe again with this prefetch, unless it is already in use."""
        if self.state is PipelineState.OPEN and self.prefetch != prefetch:
            self.stop()
            self.prefetch = prefetch
            self._shared.outbox.requests.append(Resubscribe(self.source.queue))

    def stop(self) -> None:
        """Stop making decisions. The broker redelivers the pending and held messages.

        Inputs whose outputs are already published are still settled when their confirms arrive.
        """
        # A publish after the closing of its channel would end the connection.
        self._shared.outbox.gathering = False
        self.state = PipelineState.CLOSING
        self.waiting.dissolve()
        self.inputs.leave_to_broker(DeliveryState.PENDING, DeliveryState.HELD)
        self._acknowledge()

    def orphan(self) -> None:
        """Forget the inputs of a closed consuming channel, as they can no longer be settled."""
        self.stop()
        self.inputs.leave_to_broker(DeliveryState.UNSETTLED)
        del self._shared.outbox.to_acknowledge[self.inputs]
        self._begin()

    def abandon(self) -> None:
        """Forget all inputs and outputs after both channels closed. The inputs are redelivered."""
        self.orphan()
        self.outputs.drain()
        self.state = PipelineState.CLOSED
