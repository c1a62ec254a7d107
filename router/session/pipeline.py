"""The pipeline of one queue: the channel that consumes it, the channel that publishes the results, and all between.

Law (docs/delivery.md#order): the messages of one queue are decided on in their order and published in that order on one
channel. A decision and its bookkeeping are one synchronous step, so that no cancel can leave half of it. Nothing is
acknowledged that the ledger does not call settled. A pipeline fails alone: the broker redelivers its unsettled inputs.
"""

from msgspec import structs

from router import names
from router.amqp.reader import Confirm
from router.core import outputs
from router.core.decide import decide, not_stored, park, unroutable
from router.core.decisions import (
    POISON_ALONE_COUNT,
    POISON_PARK_COUNT,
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
from router.core.delivery import Delivery, Role
from router.core.outcomes import TABLE, Failure, Outcome, OutputKind, Step
from router.core.outputs import Output
from router.core.strict import ClientSequence
from router.session.outbox import Broken, Probe
from router.session.pipeline_state import PipelineState
from router.session.shared import State

_SHARD, _CONFIRMED = Role.SHARD, Outcome.CONFIRMED  # looked up once, as in `delivery`
_DONE, _PUBLISH_NEXT = Step.DONE, Step.PUBLISH_NEXT


class Pipeline(PipelineState):
    """Decides on the messages of its queue, and settles them."""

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
            if POISON_ALONE_COUNT <= delivery.delivery_count < POISON_PARK_COUNT and self.prefetch != 1:
                self._resubscribe(1)
                return
        self.pending.popleft()
        delivery.ledger = self.inputs
        self.inputs.add(delivery)
        strict_ids = shared.rules.directory.strict_ids
        if (strict_ids or self.order.clients) and delivery.role is _SHARD:
            client_id = delivery.publisher
            if client_id in strict_ids or client_id in self.order.clients:
                if not self.order.enter(client_id, delivery):
                    self._give_up(delivery.sequence, only_if_crowded=True)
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
        """`parking`: the reason to park it, whatever it holds."""
        shared = self._shared
        shared.unsettled_bytes += len(delivery.body)
        wall = shared.wall()
        try:
            rules = shared.rules
            decision = park(delivery, rules, parking) if parking else decide(delivery, rules, wall)
            self._carry_out(delivery, decision, wall)
        except Exception as error:  # our bug: park and report the message, and go on
            shared.observer.bug(delivery, error)
            self._park_undecoded(delivery, wall)

    def _park_undecoded(self, delivery: Delivery, wall: float) -> None:
        """Without a report if the bug is in making the report. An expired parked message is not parked again."""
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
        first = delivery.decision is None or type(delivery.decision) is Wait
        delivery.decision = decision
        if type(decision) is Wait:
            self._hold(delivery, names.REASON_UNKNOWN_KEY)
            return
        if first:
            shared.observer.received(delivery, wall)
        if isinstance(decision, (Forward, Convert)):
            client_id, identifier = decision.client_id, decision.facts.distribution_id
            if (
                (first and self.window.repeated(client_id, identifier, delivery.received_at))
                or delivery.overtakes
                or decision.queue in shared.breaker.open
                or (decision.client.speaks_for and delivery.came_marked)
            ):
                delivery.possible_duplicate = True
            if isinstance(decision, Convert):
                self.convert(delivery, decision, wall)
            else:
                self._publish(outputs.forward(delivery, decision, shared.rules, wall), wall)
        elif isinstance(decision, Refuse):
            self._report(delivery, decision, wall)
        elif isinstance(decision, Park):
            self._publish(outputs.parking(delivery, decision, shared.rules, wall), wall)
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
        """If the circuit breaker of its inbox is open: one at a time as a half-open probe, the others are retried as if
        the inbox had refused them."""
        shared = self._shared
        if output.vhost:
            shared.outbox.relayed.append(output)
        elif output.queue not in shared.breaker.open:
            self.outputs.publish(output, shared.clock(), shared.max_frame_bytes, shared.outbox.frames)
            if output.body is not output.delivery.body:
                output.own_bytes = len(output.body)
                shared.unsettled_bytes += output.own_bytes
        elif output.kind is OutputKind.PARKED_REPORT:
            self._leave_unreported(output, Outcome.NACKED)
        elif shared.breaker.may_probe():
            output.kind, output.published_at = OutputKind.HALF_OPEN_PROBE, shared.clock()
            shared.outbox.requests.append(Probe(output))
        else:
            self._retry(output.delivery, "inbox_silent", wall)

    def _report(self, delivery: Delivery, refused: Refuse, wall: float) -> None:
        """Publish an error report. Where nobody gets one, the input is settled."""
        shared = self._shared
        if refused.client is not None and refused.client.inbox(names.INFO) in shared.breaker.open:
            delivery.possible_duplicate = True
        report = outputs.refusal(delivery, refused, shared.rules, wall)
        if report is None:
            self._settle(delivery)
        else:
            self._publish(report, wall)

    def _retry(self, delivery: Delivery, reason: str, wall: float) -> None:
        """Publish the input to the next retry queue, or park it after the last one. In strict order it is held here."""
        sequence, rules = delivery.sequence, self._shared.rules
        if sequence is not None and (sequence.client_id in rules.directory.strict_ids or sequence.is_relayed):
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
        self._publish(outputs.parking(delivery, decision, rules, wall), wall)

    def convert(self, delivery: Delivery, decision: Convert, wall: float) -> None:
        """For a client of another vhost (`relaying`)."""
        raise NotImplementedError

    # ---- settling --------------------------------------------------------------------------------

    def confirmed(self, confirm: Confirm, now: float) -> None:
        """The broker answered publishes of this pipeline. Raises FrameError when it never got them."""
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
        """Do what the table of outcomes says."""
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
        if step is Step.DONE_UNREPORTED or (step is Step.REFUSE and not isinstance(decision, Forward | Relay)):
            self._leave_unreported(output, outcome)  # a half-open probe may be a report, and come back
            return
        shared.observer.replaced(output, outcome, step)
        if step is Step.REFUSE:
            delivery.decision = refused = unroutable(decision)
            self._report(delivery, refused, wall)
        elif step is Step.RETRY:
            self._retry(delivery, f"publish_{outcome.name.lower()}", wall)
        elif step is Step.PARK:
            self._park(delivery, "retry_queue_full", wall)
        elif step is Step.RETURN_TO_SENDER:
            delivery.only_here = True
            if decision.client is None:
                self._retry(delivery, decision.reason, wall)
            else:
                delivery.decision = refused = not_stored(decision)
                self._report(delivery, refused, wall)
        elif step is Step.OPEN_BREAKER:
            shared.breaker.open.add(output.queue)
            shared.outbox.requests.append(Broken(Failure.SILENT, "a confirm did not come: inbox suspect"))
        elif step is Step.RECONNECT:
            why = "the retry queue or the parking queue does not store"
            shared.outbox.requests.append(Broken(Failure.NOT_STORED, why))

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
            self.inputs.urgent |= type(delivery.decision) is not Forward  # docs/delivery.md#vehicles
            if (follower := self.order.settled(delivery.sequence)) is not None:
                self.ready.append(follower)
        delivery.body, delivery.decision = b"", None  # it may wait long for those before it to be acknowledged
        if self.prefetch == 1 and not delivery.redelivered and not self.pending:
            self._resubscribe(self._full_prefetch)  # past the redelivered messages, so past the poison

    # ---- messages that wait ----------------------------------------------------------------------

    def _hold(self, delivery: Delivery, reason: str) -> None:
        """It could not be delivered: it stays unacknowledged, and is tried again by the clock. While its client is
        unknown, the client's next messages wait behind it, so that they keep their order."""
        shared, size = self._shared, len(delivery.body)
        shared.unsettled_bytes -= size
        is_unknown = isinstance(delivery.decision, Wait)
        # Nothing waits behind a message that no queue accepts: no client can have this name.
        name = delivery.publisher if is_unknown else f"message {delivery.tag}"
        goes_first = delivery.sequence is not None or self.order.enter(name, delivery)
        sequence: ClientSequence = delivery.sequence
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
        """Until the messages before it in its sequence are settled."""
        self._shared.pending_bytes += len(delivery.body)
        self._give_up(delivery.sequence, only_if_crowded=True)

    def _give_up(self, sequence: ClientSequence, only_if_crowded: bool) -> None:
        """Park the head of a sequence that waits. Held messages may take half of the prefetch and of the memory: other
        clients need the rest."""
        shared, head = self._shared, sequence.head
        crowded = 2 * self.inputs.held > self.prefetch or 2 * shared.pending_bytes > shared.pending_max_bytes
        if only_if_crowded and not (crowded and sequence.may_be_parked(shared.clock())):
            return
        if not sequence.held or head.only_here:
            return  # stored nowhere else: parking it would end here again
        sequence.give_up()
        self.inputs.release(head)
        shared.pending_bytes -= len(head.body)
        if isinstance(head.decision, Wait):
            self._decide(head, names.REASON_UNKNOWN_KEY)
        else:
            shared.unsettled_bytes += len(head.body)
            self._park(head, names.REASON_STRICT_ORDER, shared.wall())

    def _decide_ready(self, delivery: Delivery) -> None:
        shared = self._shared
        self.inputs.release(delivery)
        delivery.only_here = False
        shared.pending_bytes -= len(delivery.body)
        reason = ""
        if delivery.to_park:
            is_known = delivery.sequence.client_id in shared.rules.directory.owners
            reason = names.REASON_STRICT_ORDER if is_known else names.REASON_UNKNOWN_KEY
        self._decide(delivery, reason)
