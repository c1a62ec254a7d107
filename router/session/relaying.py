"""Builds the outputs of a message whose recipient is in another vhost.

Invariant (docs/delivery/routes.md#other-vhosts): the outputs of one input are published in three
stages. The converted messages go first, then the new vehicle state, then the error report about
what the conversion left out. The pipeline settles the input when the last stage is confirmed.
"""

from router.conversions.context import Element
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
        """The tag of the last relayed delivery, by client and inbox. The directory bounds both."""

    def build_outputs(
        self, delivery: Delivery, convert: Convert, wall: float, parsed: Element | None
    ) -> list[Output]:
        """Convert a message, set its decision, and return the outputs to publish first.

        Also update the case's vehicle state in memory if the conversion changes it, and set the
        duplicate flag if a later message has overtaken this one. The new vehicle state is
        published after the converted messages, or alone if the conversion gives no message. The
        list is empty if the conversion is refused, or gives neither a message nor a vehicle state.
        """
        shared = self._shared
        key = build_fleet_key(convert)
        self._flag_if_overtaken(delivery, convert)
        known = shared.fleets.get(convert.client_id, key, wall) if key else None
        converted = convert_for_reader(convert, known, shared.rules, wall, parsed)
        delivery.decision = converted
        if isinstance(converted, Refuse):
            return []
        vehicle_state = None
        if converted.fleet is not None:
            body = shared.fleets.put(
                convert.client_id, key, converted.fleet, wall, shared.rules.max_message_bytes
            )
            vehicle_state = outputs.build_vehicle_state(delivery, body)
        if not converted.bodies:
            assert converted.left_out is not None  # a conversion gives a message or a reason
            delivery.decision = converted.left_out
            return [] if vehicle_state is None else [vehicle_state]
        relayed = outputs.relay(delivery, converted, shared.rules, wall)
        for output in relayed:
            output.then = vehicle_state
        return relayed

    def _flag_if_overtaken(self, delivery: Delivery, convert: Convert) -> None:
        """Set the duplicate flag if a later message of the same client reached the inbox first.

        This happens when a message had to wait behind an earlier message about the same case.
        """
        route = convert.client_id, convert.queue
        if delivery.tag < self._newest_tags.get(route, 0):
            delivery.possible_duplicate = True
        else:
            self._newest_tags[route] = delivery.tag
