"""The part of a pipeline that serves clients of other vhosts (docs/delivery.md#other-vhosts).

Law: the outputs of one input form a chain. The converted messages go first, then the record of the
vehicles, then the report about what was left out. The pipeline settles the input when the last link
is confirmed.
"""

from router.core.publishing import outputs
from router.core.publishing.outputs import Output
from router.core.routing.decisions import Convert, Refuse
from router.core.routing.delivery import Delivery
from router.core.routing.relay import build_fleet_key, convert_for_reader
from router.session.shared import SessionState


class Relayer:
    """Converts the messages of one consuming channel."""

    def __init__(self, shared: SessionState) -> None:
        self._shared = shared
        self._newest_tags: dict[tuple[str, str], int] = {}
        """The last delivery that was relayed, by client and inbox. The directory bounds both."""

    def build_outputs(self, delivery: Delivery, convert: Convert, wall: float) -> list[Output]:
        """Convert a message, set its decision, and return what to publish first; [] if only a
        report is due."""
        shared = self._shared
        key = build_fleet_key(convert)
        self._mark_if_overtaken(delivery, convert)
        known = shared.fleets.get(convert.client_id, key, wall) if key else None
        delivery.decision = made = convert_for_reader(convert, known, shared.rules, wall)
        if isinstance(made, Refuse):
            return []
        record = None
        if made.fleet is not None:
            body = shared.fleets.put(
                convert.client_id, key, made.fleet, wall, shared.rules.max_message_bytes
            )
            record = outputs.build_vehicle_state(delivery, body)
        if not made.bodies:
            assert made.left_out is not None  # a conversion gives a message or a reason
            delivery.decision = made.left_out
            return [] if record is None else [record]
        relayed = outputs.relay(delivery, made, shared.rules, wall)
        for output in relayed:
            output.then = record
        return relayed

    def _mark_if_overtaken(self, delivery: Delivery, convert: Convert) -> None:
        """Mark a message that waited behind its case while a later one of its client reached the
        same inbox."""
        way = convert.client_id, convert.queue
        if delivery.tag < self._newest_tags.get(way, 0):
            delivery.possible_duplicate = True
        else:
            self._newest_tags[way] = delivery.tag
