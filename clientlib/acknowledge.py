"""Builds the functional acknowledgement with which a recipient answers a message's sender.

This is not an AMQP ack, but a message of its own: an RC-REF of kind Ack
(docs/protocol.md#acknowledgements).
"""

from datetime import datetime
from typing import Final
from uuid import uuid4

from clientlib.compose import MessageIdentity, new_id, new_message
from clientlib.messages import Summary
from router.core.protocol.message_ids import ERROR_STEP
from validators import Pack

RECEIVED: Final = "RECU"
_DEFAULT_STATUS: Final = "Actual"
_STATUSES: Final = ("Actual", "Exercise")


def answer_to(received: Summary, own_id: str, pack: Pack, *, refused: bool = False) -> bytes:
    """Build the acknowledgement of a message, with the step "RECU" (received), or its refusal.

    The step is left out if the pack refuses the acknowledgement with it, as packs before version 3
    do. Raises ValueError if the message has no sender or no id.
    """
    unique = str(uuid4())
    now = datetime.now().astimezone()
    _, body = acknowledgement(
        received, own_id, unique, now, ERROR_STEP if refused else RECEIVED, refused
    )
    return (
        acknowledgement(received, own_id, unique, now, "", refused)[1]
        if pack.validate_message(body).faults
        else body
    )


def acknowledgement(
    received: Summary,
    own_id: str,
    unique: str,
    now: datetime,
    step: str = RECEIVED,
    refused: bool = False,
) -> tuple[str, bytes]:
    """Build an acknowledgement, and return its distributionID and its JSON body.

    An empty `step` is omitted, as the data models before version 3 require. `now` must have a UTC
    offset, and `unique` becomes the end of the new id. The acknowledgement of an exercise has the
    status Exercise too. Raises ValueError if the message has no sender or no id.
    """
    if not received.sender or not received.distribution_id:
        raise ValueError("the message has no senderID or no distributionID to acknowledge")
    identifier = new_id(own_id, unique)
    status = received.status if received.status in _STATUSES else _DEFAULT_STATUS
    fields = {"distributionID": received.distribution_id, "refused": refused, "step": step}
    reference = {name: value for name, value in fields.items() if value}
    fresh = MessageIdentity(identifier, own_id, now)
    return identifier, new_message(fresh, received.sender, "Ack", status, {"reference": reference})
