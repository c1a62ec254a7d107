"""A pipeline whose messages also go to clients of other vhosts (docs/delivery.md#other-vhosts).

Law: an input is acknowledged when all that was made of it is confirmed there, and then what its recipient knows of
vehicles is recorded. Until then its client's next messages wait, if it is about vehicles.
"""

from typing import Any

from aiormq.abc import AbstractChannel

from router import names
from router.core import outputs
from router.core.decisions import Convert, Discard, Refuse
from router.core.delivery import Delivery
from router.core.outcomes import Outcome
from router.core.outputs import Output
from router.core.relay import fleet_key, relayed
from router.session.outbox import CatchUp
from router.session.pipeline import Pipeline


class RelayingPipeline(Pipeline):
    def __init__(self, *arguments: Any, **options: Any) -> None:
        super().__init__(*arguments, **options)
        self.caught_up = False
        """Whether all is known that others have told of vehicles: not while another worker reads the queue."""
        self._catching_up: list[Delivery] = []

    def consume_on(self, channel: AbstractChannel) -> None:
        super().consume_on(channel)
        self.caught_up = False
        self._catching_up.clear()

    def release_held(self) -> None:
        self.ready += self._catching_up
        self._catching_up.clear()
        super().release_held()

    def convert(self, delivery: Delivery, decision: Convert, wall: float) -> None:
        """What becomes of a message about vehicles depends on those before it: its client's next messages wait."""
        shared, key = self._shared, fleet_key(decision)
        if key and delivery.sequence is None:
            if not self.order.enter(decision.client_id, delivery):
                shared.unsettled_bytes -= len(delivery.body)
                self._wait_behind(delivery)
                return
        if key and not self.caught_up:
            self._wait_for_others(delivery)
            return
        made = relayed(decision, shared.fleets.get(key) if key else None, shared.rules)
        delivery.decision = made
        if isinstance(made, Refuse):
            self._report(delivery, made, wall)
            return
        record = None
        if made.fleet is not None:
            record = outputs.record(delivery, shared.fleets.record(key, made.fleet, wall))
        if made.bodies:
            delivery.relayed_bytes = sum(map(len, made.bodies))
            shared.unsettled_bytes += delivery.relayed_bytes
            for output in outputs.relay(delivery, made, shared.rules, wall):
                output.then = record
                shared.outbox.relayed.append(output)
            return
        delivery.decision = Discard(names.REASON_NOTHING_NEW, made.client_id, made.facts)
        if record is None:
            self._settle(delivery)
        else:
            shared.fleets.keep(record.body)
            self._publish(record, wall)

    def _wait_for_others(self, delivery: Delivery) -> None:
        """Until all is read that other workers told of vehicles."""
        shared, size = self._shared, len(delivery.body)
        if not self._catching_up:
            shared.outbox.requests.append(CatchUp(self.source.queue))
        self._catching_up.append(delivery)
        self.inputs.hold(delivery)
        shared.unsettled_bytes -= size
        shared.pending_bytes += size

    def catch_up(self, done: bool) -> None:
        """All is known of vehicles, or could not be read in time: then the messages are tried again later."""
        shared, waiting = self._shared, self._catching_up
        self.caught_up, self._catching_up = done, []
        if done:
            self.ready += waiting
            return
        for delivery in waiting:
            self.inputs.release(delivery)
            shared.pending_bytes -= len(delivery.body)
            shared.unsettled_bytes += len(delivery.body)
            self._retry(delivery, "cases_unread", shared.wall())

    def answered(self, output: Output, outcome: Outcome, now: float) -> None:
        """What became of an output in another vhost. The input depends on all outputs of its unit."""
        shared, delivery = self._shared, output.delivery
        output.answer, unit = outcome, output.unit
        if unit is not None:
            if any(each.answer is None for each in unit):
                shared.observer.outcome(output.kind, outcome, now - output.published_at)
                return
            output = next((each for each in unit if each.answer is not Outcome.CONFIRMED), output)
            unit.clear()  # it and its outputs refer to each other: only a garbage collection would free them
        if delivery.ledger is self.inputs:
            shared.unsettled_bytes -= delivery.relayed_bytes
            delivery.relayed_bytes = 0
            if output.then is not None and output.answer is Outcome.CONFIRMED:
                shared.fleets.keep(output.then.body)
        self.finish(output, output.answer, now)
