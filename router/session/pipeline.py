"""The pipeline of one queue: the channel that consumes it, the channel that publishes the results, and all between.

Law (docs/delivery.md#order): the messages of one queue are decided on in their order and published in that order on one
channel. A decision and its bookkeeping are one synchronous step, so that no cancel can leave half of it. Nothing is
acknowledged that the ledger does not call settled. A pipeline fails alone: the broker redelivers its unsettled inputs.
"""

import asyncio
from collections import deque

from aiormq.abc import AbstractChannel
from msgspec import structs

from router import names
from router.amqp.reader import Confirm
from router.core import outputs
from router.core.crash_marks import seed_of
from router.core.decide import decide, not_stored, park, unroutable
from router.core.decisions import (
    Convert,
    Decision,
    Discard,
    Facts,
    Forward,
    Park,
    Refuse,
    Relay,
    Retry,
    Wait,
)
from router.core.delivery import POISON_ALONE_COUNT, UNDECIDED, Delivery, HeldFor, MessageSequence, Role
from router.core.duplicates import DuplicateWindow
from router.core.ledger import UnconfirmedOutputs, UnsettledInputs
from router.core.outcomes import TABLE, Failure, Outcome, OutputKind, Step
from router.core.outputs import Output
from router.core.relay import is_about_vehicles, needs_fleet
from router.core.strict import StrictOrder
from router.session.outbox import Broken, CatchUp, Probe, Resubscribe
from router.session.relaying import Relayer
from router.session.shared import Shared, Source, State

_SHARD, _CONFIRMED = Role.SHARD, Outcome.CONFIRMED  # looked up once, as in `delivery`
_DONE, _PUBLISH_NEXT = Step.DONE, Step.PUBLISH_NEXT


class Pipeline:
    """Decides on the messages of one queue in one session, and settles them."""

    def __init__(
        self,
        source: Source,
        shared: Shared,
        prefetch: int,
        *,
        alone: bool = False,
        window: DuplicateWindow | None = None,
    ) -> None:
        """Make a closed pipeline. With `alone` it begins at a prefetch of 1, because the first message may be
        unreadable. `window` has the ids that earlier connections read from the queue."""
        self.source, self._shared, self._full_prefetch = source, shared, prefetch
        self.prefetch = 1 if alone else prefetch
        self.window = window or DuplicateWindow()
        self._seed = seed_of(shared.rules.vhost, source.queue)
        self.state = State.CLOSED
        self.restarting = False
        """Whether both channels are about to be closed and opened again."""
        self.queued = False
        """Whether it waits for its turn in the flow."""
        self.hand_over_by: float | None = None
        """When it is handed over although strict-order messages are held; None while nobody asks for it."""
        self.delivered_at: float | None = None
        """When the consuming channel brought its last delivery, by the clock of `shared`; None before the first."""
        self.changing = asyncio.Lock()
        """Held while its consuming channel is opened or closed: a channel that is closed before the broker has answered
        `basic.consume` could stay, and hold the queue."""
        self.consuming: AbstractChannel | None = None
        self.publishing: AbstractChannel | None = None
        self.consume_number = 0
        self.outputs = UnconfirmedOutputs(0)
        self.pending: deque[Delivery] = deque()
        """Deliveries in the order of their arrival, not decided on."""
        self.ready: deque[Delivery] = deque()
        """Held messages whose turn it is again. They go before the pending ones."""
        self.requeued: set[int] = set()
        """The fingerprints of dead letters that this channel has requeued and not got again."""
        self.inputs = UnsettledInputs()
        self.order = StrictOrder(self.inputs)
        self.relayer = Relayer(shared)

    def publish_on(self, channel: AbstractChannel) -> None:
        """Use a fresh channel, on which publishes are numbered from 1."""
        self.publishing, self.outputs = channel, UnconfirmedOutputs(channel.number)

    def consume_on(self, channel: AbstractChannel) -> None:
        """Use a fresh channel, on which delivery tags begin at 1."""
        self.consuming, self.consume_number = channel, channel.number
        self.inputs = UnsettledInputs()
        self.order = StrictOrder(self.inputs)
        self.relayer = Relayer(self._shared)
        self.requeued.clear()
        self.window.note_new_channel()
        self.state = State.OPEN
        self.delivered_at = None

    def idle_since(self) -> float | None:
        """Return the time of the last delivery, or None while a message is in hand or if none ever came."""
        is_idle = self.state is State.OPEN and not (self.pending or self.ready or len(self.inputs) or self.inputs.held)
        return self.delivered_at if is_idle else None

    # ---- deciding --------------------------------------------------------------------------------

    def decide_next(self) -> None:
        """Decide on the next ready or pending delivery, of which there must be one."""
        shared = self._shared
        if self.ready:
            self._decide_ready(self.ready.popleft())
            return
        delivery = self.pending[0]
        if delivery.redelivered:
            if delivery.exchange in names.DEAD_QUEUES and self._requeue_to_count(delivery):
                return
            is_suspect = delivery.delivery_count >= POISON_ALONE_COUNT and not delivery.is_poison
            if is_suspect and self.prefetch != 1 and not shared.marks.has_seen_a_kill:
                self._resubscribe(1)
                return
        self.pending.popleft()
        delivery.ledger = self.inputs
        self.inputs.add(delivery)
        strict_ids = shared.rules.directory.strict_ids
        if (strict_ids or self.order.sequences) and delivery.role is _SHARD:
            client_id = delivery.publisher
            # A client has one sequence, whichever key it used. One that was unknown waits under its key.
            if client_id not in self.order.sequences and (owner := shared.rules.directory.owners.get(client_id)):
                client_id = owner.client.id
            if client_id in strict_ids or client_id in self.order.sequences:
                if not self.order.enter(client_id, delivery):
                    self._make_room(delivery)
                    return
        shared.pending_bytes -= len(delivery.body)
        self._decide(delivery)

    def _requeue_to_count(self, dead_letter: Delivery) -> bool:
        """Requeue the first pending delivery, unless this channel has done so before; return whether it did now.

        A dead letter's first delivery shows the count of the queue where it died, and looks like any redelivery. Only
        from the second one on does the broker show the hub's own count (docs/delivery.md#dead-letters-and-parking).
        """
        fingerprint = dead_letter.fingerprint
        if fingerprint in self.requeued:
            self.requeued.remove(fingerprint)
            dead_letter.count_own_deliveries()
            return False
        self.requeued.add(fingerprint)
        self._shared.pending_bytes -= len(self.pending.popleft().body)
        self.inputs.to_requeue.append(dead_letter.tag)
        self._shared.outbox.to_acknowledge[self.inputs] = self.consume_number
        return True

    def _decide(self, delivery: Delivery, parking: str = "") -> None:
        """Decide on a delivery and act on the decision. With a reason in `parking`, park it unread."""
        shared = self._shared
        shared.unsettled_bytes += len(delivery.body)
        wall = shared.wall()
        delivery.crashes = shared.marks.mark(self._seed, delivery.body)
        if delivery.delivery_count and not delivery.crashes and shared.marks.has_seen_a_kill:
            delivery.delivery_count = 0  # crashes on other messages raised it (docs/delivery.md#poison-messages)
        try:
            rules = shared.rules
            decision = park(delivery, rules, parking) if parking else decide(delivery, rules, wall)
            self._carry_out(delivery, decision, wall)
        except Exception as error:  # our bug: park and report the message, and go on
            shared.observer.bug(delivery, error)
            self._park_undecoded(delivery, wall)
        shared.marks.survived()

    def _park_undecoded(self, delivery: Delivery, wall: float) -> None:
        """Park a message after a bug, without a report if the bug is in making that. Never park a message twice."""
        decision = park(delivery, self._shared.rules, names.REASON_BUG)
        if delivery.role is Role.DEAD_PARKED:
            self._carry_out(delivery, Discard(names.REASON_PARKED_EXPIRED, decision.client_id, Facts()), wall)
            return
        try:
            self._carry_out(delivery, decision, wall)
        except Exception as error:
            self._shared.observer.bug(delivery, error)
            self._carry_out(delivery, structs.replace(decision, client=None), wall)

    def _carry_out(self, delivery: Delivery, decision: Decision, wall: float) -> None:
        shared = self._shared
        first = type(delivery.decision) is Wait
        delivery.decision = decision
        if type(decision) is Wait:
            self._hold(delivery, names.REASON_UNKNOWN_KEY)
            return
        if first:
            shared.observer.received(delivery, wall)
        if isinstance(decision, (Forward, Convert)):
            if (
                (first and self.window.must_mark(decision.client_id, decision.facts, delivery.received_at, wall))
                or delivery.overtakes
                or decision.queue in shared.breaker.open
                or (decision.client.speaks_for and delivery.came_marked)
            ):
                delivery.possible_duplicate = True
            if isinstance(decision, Convert):
                self._convert(delivery, decision, wall)
            else:
                self._publish(outputs.forward(delivery, decision, shared.rules, wall), wall)
        elif isinstance(decision, Refuse):
            self._report(delivery, decision, wall)
        elif isinstance(decision, Retry):
            self._retry(delivery, decision.reason, wall)
        elif isinstance(decision, Park):
            self._publish(outputs.build_parked_copy(delivery, decision, shared.rules, wall), wall)
        elif isinstance(decision, Discard):
            self._discard(delivery, decision, wall)

    def _discard(self, delivery: Delivery, decision: Discard, wall: float) -> None:
        if decision.report is None:
            self._settle(delivery)
        else:
            delivery.only_here = True
            self._report(delivery, decision.report, wall)

    # ---- publishing ------------------------------------------------------------------------------

    def _publish(self, output: Output, wall: float) -> None:
        """Publish an output. While the circuit breaker of its inbox is open, send one output at a time as a half-open
        probe, and retry the others."""
        shared = self._shared
        if output.vhost:
            shared.outbox.relayed.append(output)
        elif output.queue not in shared.breaker.open:
            self.outputs.publish(output, shared.clock(), shared.max_frame_bytes, shared.outbox.frames)
            if output.body is not output.delivery.body:
                output.own_bytes = len(output.body)
                shared.unsettled_bytes += output.own_bytes
        elif output.kind is OutputKind.PARKED_REPORT:
            self._publish(outputs.report_retry(output.delivery, wall), wall)
        elif shared.breaker.may_probe():
            output.kind, output.published_at = OutputKind.HALF_OPEN_PROBE, shared.clock()
            shared.outbox.requests.append(Probe(output))
        else:
            self._retry(output.delivery, "inbox_silent", wall)

    def _report(self, delivery: Delivery, refused: Refuse, wall: float) -> None:
        """Publish an error report. Where nobody gets one, the input is settled."""
        report = self._shared.build_report(delivery, refused, wall)
        if report is None:
            self._settle(delivery)
        else:
            self._publish(report, wall)

    def _retry(self, delivery: Delivery, reason: str, wall: float) -> None:
        """Publish the input to the next retry queue, or park it after the last one. In strict order it is held here."""
        sequence, rules = delivery.sequence, self._shared.rules
        if sequence is not None and sequence.name in rules.directory.strict_ids:
            self._hold(delivery, reason)
        elif (output := outputs.retry(delivery, reason, wall)) is None:
            self._park(delivery, reason, wall)
        else:
            if not isinstance(delivery.decision, Retry):
                delivery.decision = Retry(reason, delivery.decision.client_id, delivery.decision.facts)
            self._publish(output, wall)

    def _park(self, delivery: Delivery, reason: str, wall: float) -> None:
        if delivery.only_here:
            self._hold(delivery, reason)
            return
        rules = self._shared.rules
        delivery.decision = decision = park(delivery, rules, reason, delivery.decision.facts)
        self._publish(outputs.build_parked_copy(delivery, decision, rules, wall), wall)

    # ---- other vhosts ----------------------------------------------------------------------------

    def _convert(self, delivery: Delivery, decision: Convert, wall: float) -> None:
        """Relay a message, unless it must wait for its case or for the records about vehicles."""
        shared, size = self._shared, len(delivery.body)
        if delivery.sequence is None and not self._enter_case(delivery, decision):
            shared.unsettled_bytes -= size
            self._wait_behind(delivery)
        elif not self.relayer.caught_up and needs_fleet(decision):
            if not self.relayer.waiting:
                shared.outbox.requests.append(CatchUp(self.source.queue))
            self.relayer.waiting.append(delivery)
            self.inputs.hold(delivery)
            shared.unsettled_bytes -= size
            shared.pending_bytes += size
        elif made := self.relayer.build_outputs(delivery, decision, wall):
            for output in made:
                self._publish(output, wall)
        else:
            self._settle(delivery)

    def _enter_case(self, delivery: Delivery, decision: Convert) -> bool:
        """Return whether a message may go now. Only a message about vehicles makes its case's next ones wait."""
        facts, begins = decision.facts, is_about_vehicles(decision)
        if not begins and not (facts.case_id and self.order.sequences):
            return True
        name = f"{decision.client_id} {facts.sender} {facts.recipient} {facts.case_id}"
        return self.order.enter(name, delivery, is_case=True) if begins or name in self.order.sequences else True

    def catch_up(self, done: bool) -> None:
        """Release the messages that waited for the records about vehicles, or retry them if these were not read."""
        shared, waiting = self._shared, self.relayer.waiting
        self.relayer.caught_up, self.relayer.waiting = done, []
        if done:
            self.ready += waiting
            return
        for delivery in waiting:
            self.inputs.release(delivery)
            shared.pending_bytes -= len(delivery.body)
            shared.unsettled_bytes += len(delivery.body)
            self._retry_in_case(delivery, HeldFor("cases_unread", by_inbox=False), shared.wall())

    def answered(self, output: Output, outcome: Outcome, now: float) -> None:
        """Take the answer of another vhost, and finish the unit of outputs when it has all its answers."""
        if (decisive := self.relayer.collect(output, outcome, now)) is None:
            return
        if (delivery := output.delivery).ledger is self.inputs:
            self._shared.unsettled_bytes -= delivery.relayed_bytes
            delivery.relayed_bytes = 0
        self.finish(*decisive, now)

    def _retry_in_case(self, delivery: Delivery, held_for: HeldFor, wall: float) -> None:
        """Hold a message at the head of its case, so that no newer status passes it. Retry any other as usual."""
        if delivery.sequence is not None and delivery.sequence.is_case:
            delivery.sequence.held_for = held_for
            self._hold(delivery, held_for.reason)
        else:
            self._retry(delivery, held_for.reason, wall)

    def _leave_case(self, delivery: Delivery, held_for: HeldFor, is_overdue: bool) -> None:
        """Park a message whose case was held for too long. One that only makes room goes to a retry queue."""
        self._shared.unsettled_bytes += len(delivery.body)
        leave = self._park if is_overdue else self._retry
        leave(delivery, held_for.reason, self._shared.wall())

    # ---- settling --------------------------------------------------------------------------------

    def confirmed(self, confirm: Confirm, now: float) -> None:
        """Finish the outputs that the broker answered. Raises FrameError if they were never published."""
        for output in self.outputs.take(confirm.number, confirm.multiple):
            self._shared.unsettled_bytes -= output.own_bytes
            if output.returned:
                self.finish(output, Outcome.RETURNED, now)
            elif confirm.stored:
                self.finish(output, _CONFIRMED, now)
            else:
                if output.exchange == names.INBOX_EXCHANGE:
                    self._shared.breaker.nacked(output.queue, now - output.published_at)
                self.finish(output, Outcome.NACKED, now)

    def finish(self, output: Output, outcome: Outcome, now: float) -> None:
        """Take the step that the table of outcomes prescribes for an output."""
        shared, delivery = self._shared, output.delivery
        shared.observer.outcome(output.kind, outcome, now - output.published_at)
        if delivery.ledger is not self.inputs:
            return  # its channel is gone: the broker redelivers the input
        step = TABLE[output.kind, outcome]
        if step is _DONE or (step is _PUBLISH_NEXT and output.then is None):
            self._settle(delivery)
            return
        wall, decision = shared.wall(), delivery.decision
        if step is _PUBLISH_NEXT and output.then is not None:
            self._publish(output.then, wall)
            return
        is_report = output.kind is not OutputKind.RELAY and not isinstance(decision, Forward)
        if step is Step.DONE_UNREPORTED or (step is Step.REFUSE and is_report):
            self._leave_unreported(output, outcome)  # a half-open probe may be a report, and come back
            return
        shared.observer.replaced(output, outcome, step)
        if step is Step.REFUSE:
            assert isinstance(decision, Forward | Relay)
            delivery.decision = refused = unroutable(decision)
            self._report(delivery, refused, wall)
        elif step is Step.RETRY and output.kind in (OutputKind.RELAY, OutputKind.RECORD):
            by_inbox = output.kind is OutputKind.RELAY and outcome is Outcome.NACKED
            self._retry_in_case(delivery, HeldFor(f"publish_{outcome.name.lower()}", by_inbox), wall)
        elif step is Step.RETRY:
            self._retry(delivery, f"publish_{outcome.name.lower()}", wall)
        elif step is Step.RETRY_REPORT:
            self._publish(outputs.report_retry(delivery, wall), wall)
        elif step is Step.PARK:
            self._park(delivery, "retry_queue_full", wall)
        elif step is Step.RETURN_TO_SENDER:
            assert isinstance(decision, Park)
            self._return_to_sender(delivery, decision, wall)
        elif step is Step.OPEN_BREAKER:
            shared.breaker.open.add(output.queue)
            shared.outbox.requests.append(Broken(Failure.SILENT, "a confirm did not come: inbox suspect"))
        elif step is Step.RECONNECT:
            why = "the retry queue or the parking queue does not store"
            shared.outbox.requests.append(Broken(Failure.NOT_STORED, why))

    def _return_to_sender(self, delivery: Delivery, parked: Park, wall: float) -> None:
        """Deal with a message for which parking has no room (docs/delivery.md#dead-letters-and-parking)."""
        if parked.refused is not None:  # it would be refused again and again, and fill the retry queues
            delivery.decision = parked.refused
            self._settle(delivery)
            return
        delivery.only_here = True
        if parked.client is None:
            self._retry(delivery, parked.reason, wall)
        else:
            delivery.decision = refused = not_stored(parked)
            self._report(delivery, refused, wall)

    def _leave_unreported(self, report: Output, outcome: Outcome) -> None:
        """Settle the input although its report reached nobody, unless the message is stored nowhere else."""
        if report.delivery.only_here:
            self._retry(report.delivery, f"publish_{outcome.name.lower()}", self._shared.wall())
            return
        self._shared.observer.replaced(report, outcome, Step.DONE_UNREPORTED)
        self._settle(report.delivery)

    def _settle(self, delivery: Delivery) -> None:
        shared = self._shared
        delivery.settled = True
        shared.observer.settled(delivery, shared.clock() - delivery.received_at)
        shared.unsettled_bytes -= len(delivery.body)
        shared.outbox.to_acknowledge[self.inputs] = self.consume_number
        if delivery.sequence is not None:
            if (follower := self.order.settled(delivery.sequence)) is not None:
                self.ready.append(follower)
        delivery.body, delivery.decision = b"", UNDECIDED  # it may wait long for those before it to be acknowledged
        if self.prefetch == 1 and not delivery.redelivered and not self.pending:
            self._resubscribe(self._full_prefetch)  # past the redelivered messages, so past the poison

    # ---- messages that wait ----------------------------------------------------------------------

    def _hold(self, delivery: Delivery, reason: str) -> None:
        """Keep a message unacknowledged, and try it again by the clock. While its client is unknown, the client's next
        messages wait behind it, so that they keep their order."""
        shared, size = self._shared, len(delivery.body)
        shared.unsettled_bytes -= size
        is_unknown = isinstance(delivery.decision, Wait)
        # A message that no queue accepts gets a sequence of its own, under a name that no client can have.
        name = delivery.publisher if is_unknown else f"message {delivery.tag}"
        goes_first = delivery.sequence is not None or self.order.enter(name, delivery)
        sequence = delivery.sequence
        assert sequence is not None
        if not goes_first:
            self._wait_behind(delivery)
            return
        if sequence.failing_since is None:
            shared.observer.held(delivery, reason)
        if not is_unknown:
            delivery.possible_duplicate = True  # a nack does not prove that nothing was stored
        self.order.hold(sequence)
        shared.outbox.to_acknowledge[self.inputs] = self.consume_number  # what was settled behind them
        if self.state is not State.OPEN or shared.stopping:
            return  # the broker redelivers it
        shared.pending_bytes += size
        self._give_up(sequence, only_if_crowded=sequence.fail(shared.clock()))

    def _wait_behind(self, delivery: Delivery) -> None:
        """Let a message wait until those before it in its sequence are settled."""
        self._shared.pending_bytes += len(delivery.body)
        self._make_room(delivery)

    def _make_room(self, follower: Delivery) -> None:
        assert follower.sequence is not None
        self._give_up(follower.sequence, only_if_crowded=True)

    def _give_up(self, sequence: MessageSequence, only_if_crowded: bool) -> None:
        """Give up the head of a sequence that waits. Held messages may take half of the prefetch and of the memory:
        other clients need the rest."""
        shared, head = self._shared, sequence.head
        crowded = 2 * self.inputs.held > self.prefetch or 2 * shared.pending_bytes > shared.pending_max_bytes
        if only_if_crowded and not (crowded and sequence.may_make_room(shared.clock())):
            return
        if not sequence.held or head.only_here:
            return  # stored nowhere else: parking it would end here again
        sequence.give_up(is_overdue=not only_if_crowded)
        self.inputs.release(head)
        shared.pending_bytes -= len(head.body)
        if isinstance(head.decision, Wait):
            self._decide(head, names.REASON_UNKNOWN_KEY)
        elif sequence.held_for is not None:
            self._leave_case(head, sequence.held_for, sequence.is_overdue)
        else:
            shared.unsettled_bytes += len(head.body)
            self._park(head, names.REASON_STRICT_ORDER, shared.wall())

    def _decide_ready(self, delivery: Delivery) -> None:
        shared = self._shared
        self.inputs.release(delivery)
        delivery.only_here = False
        shared.pending_bytes -= len(delivery.body)
        sequence, reason = delivery.sequence, ""
        if sequence is not None and delivery.given_up:
            if sequence.held_for is not None:
                self._leave_case(delivery, sequence.held_for, sequence.is_overdue)
                return
            is_known = sequence.name in shared.rules.directory.owners
            reason = names.REASON_STRICT_ORDER if is_known else names.REASON_UNKNOWN_KEY
        self._decide(delivery, reason)

    # ---- ending ----------------------------------------------------------------------------------

    def _resubscribe(self, prefetch: int) -> None:
        if self.state is State.OPEN and self.prefetch != prefetch:
            self.stop()
            self.prefetch = prefetch
            self._shared.outbox.requests.append(Resubscribe(self.source.queue))

    def release_held(self) -> None:
        """Leave to the broker whatever is held, or waits behind a message that is."""
        self.ready += self.relayer.waiting
        self.relayer.waiting.clear()
        for delivery in self.ready:
            self.inputs.hold(delivery)
        self._shared.pending_bytes -= sum(len(delivery.body) for delivery in (*self.order.dissolve(), *self.ready))
        self.ready.clear()
        self._shared.outbox.to_acknowledge[self.inputs] = self.consume_number  # what was settled behind them

    def stop(self) -> None:
        """Decide nothing more: the broker redelivers what waits. What was published is still settled."""
        self._shared.outbox.gathering = False  # a publish after the closing of its channel would end the connection
        self.state = State.CLOSING
        self._shared.pending_bytes -= sum(len(delivery.body) for delivery in self.pending)
        self.pending.clear()
        self.release_held()

    def orphan(self) -> None:
        """Forget the inputs of a consuming channel that is gone: they cannot be settled any more."""
        self._shared.unsettled_bytes -= self.inputs.open_bytes()
        self._shared.outbox.to_acknowledge.pop(self.inputs, None)
        self.inputs = UnsettledInputs()

    def abandon(self) -> None:
        """Forget the outputs and inputs of both channels, which are gone. The broker redelivers the inputs."""
        self.stop()
        self._shared.unsettled_bytes -= sum(output.own_bytes for output in self.outputs.drain())
        self.state = State.CLOSED
        self.orphan()
