"""Puts a use case into a message for a conversion, and takes it out of the result."""

import re
from contextlib import suppress
from typing import Any, NamedTuple

import orjson

from router.conversions.convert import FIRE_PERIMETER, Conversion, Side
from router.conversions.refusals import NotConvertible
from router.conversions.vehicles import Fleet

SAMU_A, SAMU_B, SDIS = "fr.health.samuA", "fr.health.samuB", "fr.fire.sdisZ"
SENT = "2026-01-12T08:42:10+00:00"
FIRE = Side("v3", FIRE_PERIMETER)
ANNOUNCED = {"datetime": "2000-01-01T00:00:00+01:00", "vehicleType": "SIS"}
"""The vehicle's description in the list that precedes a generated RS-SR."""


class ProbeMessage(NamedTuple):
    """A whole message, and the vehicle state that the hub has when the message arrives."""

    text: bytes
    fleet: Fleet | None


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


def address(way: Conversion, root: str, body: Any) -> ProbeMessage:
    """Wrap a body in an envelope for this conversion.

    An RS-SR for the fire service also gets the state of a list that announced its vehicle.
    """
    parties = SDIS if way.source.is_fire else SAMU_A, SDIS if way.target.is_fire else SAMU_B
    fleet = None
    if root == "resourcesStatus" and way.target.is_fire and way.changes_perimeter:
        vehicle = {"resourceId": body["resourceId"], **ANNOUNCED}
        listed: dict[str, Any] = {"resource": [vehicle]}
        if way.source.generation == "v1":
            vehicle["resourceType"] = vehicle["vehiculeType"] = vehicle.pop("vehicleType")
            listed = {"mobilizedResource": [vehicle]}
        with suppress(NotConvertible):  # a fire service of v1 or v2 has no RC-RI
            fleet = way.convert(
                whole({"resourcesInfo": {"caseId": body["caseId"], **listed}}, *parties)
            ).fleet
    return ProbeMessage(whole({root: body}, *parties), fleet)


def read_use_case(message: bytes) -> tuple[str, Any]:
    """Return the root element and the body of a whole message."""
    return next(iter(use_case_in(message).items()))
