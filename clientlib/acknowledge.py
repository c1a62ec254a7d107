"""The functional acknowledgement: an RC-REF of kind Ack, from the recipient of a message to its
sender (docs/protocol.md#acknowledgements).
"""

from datetime import datetime
from typing import Final
from uuid import uuid4

from clientlib.messages import MessageIdentity, Summary, new_id, new_message
from router.core.protocol.message_ids import ERROR_STEP
from validators import Pack

RECEIVED: Final = "RECU"
_DEFAULT_STATUS: Final = "Actual"
_STATUSES: Final = ("Actual", "Exercise")


def answer_to(received: Summary, own_id: str, pack: Pack, *, refused: bool = False) -> bytes:
    """Build the "RECU" acknowledgement of a message, or its refusal; without the step if the pack's
    RC-REF has none.

    Raises ValueError if the message names no sender.
    """
    unique = str(uuid4())
    now = datetime.now().astimezone()
    _, body = acknowledgement(
        received, own_id, unique, now, ERROR_STEP if refused else RECEIVED, refused
    )
    return (
        acknowledgement(received, own_id, unique, now, "", refused)[1]
        if pack.check_message(body)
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
    """Build an acknowledgement; return its distributionID and JSON body.

    An empty `step` is omitted, as packs before v3 require. `now` must have an offset, and `unique`
    ends the new id. An exercise is acknowledged as an exercise. Raises ValueError if the message
    has no sender or no id.
    """
    if not received.sender or not received.distribution_id:
        raise ValueError("the message has no senderID or no distributionID to acknowledge")
    identifier = new_id(own_id, unique)
    status = received.status if received.status in _STATUSES else _DEFAULT_STATUS
    said = {"distributionID": received.distribution_id, "refused": refused, "step": step}
    reference = {name: value for name, value in said.items() if value}
    fresh = MessageIdentity(identifier, own_id, now)
    return identifier, new_message(fresh, received.sender, "Ack", status, {"reference": reference})
