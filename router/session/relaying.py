"""The part of a pipeline that serves clients of other vhosts (docs/delivery.md#other-vhosts).

Law: the outputs of one input form a chain. The converted messages go first, then the record of the vehicles, then the
report about vehicles that were left out. The pipeline settles the input when the last link is confirmed.
"""

from router.core import outputs
from router.core.decisions import Convert, Refuse
from router.core.delivery import Delivery
from router.core.outcomes import Outcome
from router.core.outputs import Output
from router.core.relay import build_fleet_key, convert_for_reader
from router.session.shared import Shared


class Relayer:
    """Converts the messages of one consuming channel, and collects the answers of the other vhosts."""

    def __init__(self, shared: Shared) -> None:
        self._shared = shared
        self.caught_up = False
        """Whether this worker has read the records that the queue's last consumer wrote."""
        self.waiting: list[Delivery] = []
        """Messages that wait until it has."""
        self._newest_tags: dict[tuple[str, str], int] = {}
        """The last delivery that was relayed, by client and inbox. The directory bounds both."""

    def build_outputs(self, delivery: Delivery, convert: Convert, wall: float) -> list[Output]:
        """Convert a message, set its decision, and return what to publish first; [] if nothing is to be published."""
        shared, key = self._shared, build_fleet_key(convert)
        self._mark_if_overtaken(delivery, convert)
        known = shared.fleets.get(convert.client_id, key, wall) if key else None
        delivery.decision = made = convert_for_reader(convert, known, shared.rules)
        if isinstance(made, Refuse):
            return self._report(delivery, made, wall)
        following = [] if made.left_out is None else self._report(delivery, made.left_out, wall)
        if made.fleet is not None:
            body = shared.fleets.put(convert.client_id, key, made.fleet, wall, shared.rules.max_message_bytes)
            record = outputs.record(delivery, body)
            record.then = following[0] if following else None
            following = [record]
        if not made.bodies:
            assert made.left_out is not None  # a conversion gives a message or a reason
            delivery.decision = made.left_out
            return following
        delivery.relayed_bytes = sum(map(len, made.bodies))
        shared.unsettled_bytes += delivery.relayed_bytes
        relayed = outputs.relay(delivery, made, shared.rules, wall)
        for output in relayed:
            output.then = following[0] if following else None
        return relayed

    def _report(self, delivery: Delivery, refused: Refuse, wall: float) -> list[Output]:
        report = self._shared.build_report(delivery, refused, wall)
        return [] if report is None else [report]

    def _mark_if_overtaken(self, delivery: Delivery, convert: Convert) -> None:
        """Mark a message that waited behind its case while a later one of its client reached the same inbox."""
        way = convert.client_id, convert.queue
        if delivery.tag < self._newest_tags.get(way, 0):
            delivery.possible_duplicate = True
        else:
            self._newest_tags[way] = delivery.tag

    def collect(self, output: Output, outcome: Outcome, now: float) -> tuple[Output, Outcome] | None:
        """Note an answer. When its whole unit is answered, return the first output that failed, or else this one."""
        output.answer, unit = outcome, output.unit
        if unit is None:
            return output, outcome
        if any(each.answer is None for each in unit):
            self._shared.observer.outcome(output.kind, outcome, now - output.published_at)
            return None
        output = next((each for each in unit if each.answer is not Outcome.CONFIRMED), output)
        unit.clear()  # it and its outputs refer to each other: only a garbage collection would free them
        return output, output.answer or outcome
