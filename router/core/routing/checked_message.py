"""Defines what the checks and the forwarding know about a client's schema-valid message."""

from msgspec import Struct

from router.core.directory.clients import KeyOwner
from router.core.directory.routes import Route
from router.core.message.envelope import ValidMessage
from router.core.routing.delivery import Delivery


class CheckedMessage(Struct, gc=False):
    """A schema-valid message, with everything that the checks need to know about it."""

    delivery: Delivery
    owner: KeyOwner
    """The client that owns the routing key, and so has published the message."""
    reading: ValidMessage
    recipient: str
    kind: str
    """The kind of inbox that the message goes to: `message`, `ack` or `info`."""
    life_ms: float
    """The time until `dateTimeExpires`; negative if the message has expired."""
    route: Route | None
    """Where the recipient receives the message, or None if there is no route to the recipient."""
    now: float
    leaves_health: bool = False
    is_bare_answer: bool = False
    """Whether the sharing policy lets this answer pass only without free text (see `answers`)."""
