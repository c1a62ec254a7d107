"""Messages and conversions for the tests of this folder."""

import re
from collections.abc import Sequence
from functools import cache
from pathlib import Path
from typing import Any

import orjson

from router.conversions.convert import GENERATIONS, Conversion, Converted, Side
from router.conversions.refusals import NotConvertible
from router.conversions.rules import ConversionRules, load_rules
from router.conversions.vehicles import Fleet
from validators import Pack, load_pack

SCHEMAS = Path(__file__).parents[4] / "schemas"
SAMU_A, SAMU_B, SDIS = "fr.health.samuA", "fr.health.samuB", "fr.fire.sdisZ"
SENT = "2026-01-12T08:42:10+00:00"


@cache
def pack(name: str) -> Pack:
    return load_pack(SCHEMAS / name)


@cache
def rules() -> ConversionRules:
    return load_rules(SCHEMAS)


@cache
def conversion(source: Side, target: Side) -> Conversion:
    known = target.generation in GENERATIONS
    return Conversion(
        rules(), source, target, pack(target.generation if known else "v3"), pack(source.generation)
    )


def whole(
    use_case: dict[str, Any], sender: str = SAMU_A, recipient: str = SAMU_B, identifier: str = ""
) -> bytes:
    """Return a whole message that contains a use case, given under its root element."""
    identifier = identifier or f"{sender}_1"
    header = {
        "messageId": identifier,
        "sender": {"name": sender, "URI": f"hubex:{sender}"},
        "sentAt": SENT,
        "kind": "Report",
        "status": "Actual",
        "recipient": [{"name": recipient, "URI": f"hubex:{recipient}"}],
    }
    envelope = {
        "distributionID": identifier,
        "senderID": sender,
        "dateTimeSent": SENT,
        "dateTimeExpires": "2072-01-12T08:42:10+00:00",
        "distributionStatus": "Actual",
        "distributionKind": "Report",
        "descriptor": {
            "language": "fr-FR",
            "explicitAddress": {
                "explicitAddressScheme": "hubex",
                "explicitAddressValue": recipient,
            },
        },
    }
    return orjson.dumps(
        {
            **envelope,
            "content": [
                {"jsonContent": {"embeddedJsonContent": {"message": {**header, **use_case}}}}
            ],
        }
    )


def message_in(body: bytes) -> dict[str, Any]:
    """Return the `message` object (header and use case) of a whole message."""
    found: dict[str, Any] = orjson.loads(body)["content"][0]["jsonContent"]["embeddedJsonContent"][
        "message"
    ]
    return found


def use_case_in(body: bytes) -> dict[str, Any]:
    """Return the use case of a whole message under its root element."""
    header = re.compile("messageId|sender|sentAt|kind|status|recipient").fullmatch
    return {name: value for name, value in message_in(body).items() if not header(name)}


def after(way: Conversion, history: Sequence[bytes], message: bytes) -> Converted:
    """Convert `message` after the messages in `history`, some of which may be refused."""
    fleet: Fleet | None = None
    for earlier in history:
        try:
            fleet = way.convert(earlier, fleet).fleet or fleet
        except NotConvertible:
            pass
    return way.convert(message, fleet)
