"""Builds the acknowledgements that a page sends, as far as the client's models can carry them."""

from datetime import datetime
from typing import Final
from uuid import uuid4

from clientlib.acknowledge import RECEIVED, acknowledgement
from clientlib.messages import Summary
from validators import Pack
from web.sandbox.messages.rows import MessageRow

STEPS: Final = (RECEIVED, "INTEGRE", "CONSULTE", "ERREUR")


def valid_acknowledgement(received: Summary, own_id: str, pack: Pack, step: str) -> bytes | None:
    """Return a message's acknowledgement with a step, or None if it would be invalid.

    RECU (received) is left out for models that have no step, since any acknowledgement says that.
    """
    if not received.sender or not received.distribution_id:
        return None
    now = datetime.now().astimezone()
    for written in (step, "") if step == RECEIVED else (step,):
        _, body = acknowledgement(received, own_id, str(uuid4()), now, written)
        if not pack.validate_message(body).faults:
            return body
    return None


def steps_for(message: MessageRow, pack: Pack) -> list[str]:
    """Return the steps with which a message's recipient can acknowledge it."""
    received = Summary(content_type="", distribution_id=message.id, sender=message.sender)
    return [
        step for step in STEPS if valid_acknowledgement(received, message.recipient, pack, step)
    ]
