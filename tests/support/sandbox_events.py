"""Builds the hub's events for tests of the sandbox's message store."""

from datetime import UTC, datetime
from typing import Any

from router.observe.events import MessageEvent

SENDER, RECIPIENT = "fr.health.samu050", "fr.fire.sdis50"


def line(
    identifier: str, action: str, client: str = SENDER, at: float = 1.0, **more: Any
) -> MessageEvent:
    """Build one of the hub's events. Its `sender` is the sender that the body claims."""
    facts = {
        "vhost": "v",
        "distribution_id": identifier,
        "sender": SENDER,
        "recipient": RECIPIENT,
    } | more
    return MessageEvent(at=datetime.fromtimestamp(at, UTC), action=action, client=client, **facts)
