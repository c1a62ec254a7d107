"""Sample messages for conversions between vhosts."""

import json
from pathlib import Path
from typing import Any

from tests.support.messages import Body, inner
from tests.support.party import Party

SAMPLES: dict[str, Any] = json.loads(
    (Path(__file__).parents[1] / "unit/router/conversions/samples.json").read_text("utf-8")
)
HEADER = ("messageId", "sender", "sentAt", "kind", "status", "recipient")


def holding(sender: Party, recipient: Party, use_case: Body, kind: str = "Report") -> Body:
    """A message with this use case."""
    body = sender.message(recipient, kind)
    message = inner(body)
    header = {name: message[name] for name in HEADER}
    message.clear()
    message.update(header | use_case)
    return body
