"""Writes the hub's error reports, in JSON or XML (docs/protocol.md#error-report).

A report is an RS-ERROR message in an EDXL-DE envelope.
"""

import re
from datetime import UTC, datetime, timedelta
from hashlib import blake2b
from typing import Final
from uuid import UUID

import orjson
from msgspec import Struct

from router.core.directory.clients import Client, Format
from router.core.message.formats import JSON_TYPE, XML_TYPE
from router.core.protocol.error_codes import Code
from router.names import DEFAULT_HUB_ID, NO_REFERENCE
from validators import Fault, Pack
from validators.xml import Unwritable

VALID_FOR: Final = timedelta(days=1)
_NOT_IN_XML: Final = re.compile(r"[^\t\n\r\x20-\ud7ff\ue000-\ufffd\U00010000-\U0010ffff]")
"""Matches the characters that XML 1.0 forbids (production 2). A client's id may contain them."""


class Report(Struct, frozen=True):
    """The content of an error report.

    `client` is the client that reads the report: the `recipient` itself, or the recipient's partner
    hub.
    """

    client: Client
    recipient: str
    code: Code
    cause: str
    reference: str


def report_id(hub_id: str, body: bytes, key: str, now: float) -> str:
    """Derive a report's unique distributionID from the message and the time, with no randomness."""
    digest = blake2b(f"{key}|{now!r}|".encode("utf-8", "surrogateescape"), digest_size=16)
    digest.update(body)
    return f"{hub_id}_{UUID(bytes=digest.digest(), version=4)}"


def report(about: Report, identifier: str, pack: Pack, now: float) -> tuple[str, bytes]:
    """Return the content type and the body of a report, in the format that its client reads.

    In XML, forbidden characters become U+FFFD. `now` is epoch seconds.
    """
    if about.client.wire_format is Format.JSON:
        return JSON_TYPE, report_body(
            about.recipient, about.code, about.cause, about.reference, identifier, now
        )
    recipient, cause, reference = (
        _NOT_IN_XML.sub("\ufffd", text) for text in (about.recipient, about.cause, about.reference)
    )
    return XML_TYPE, pack.xml.write_message(
        report_body(recipient, about.code, cause, reference, identifier, now)
    )


def report_faults(pack: Pack) -> tuple[Fault, ...]:
    """Validate a sample of the hub's error reports against a set of schemas; return the errors.

    The sample is checked both as JSON and as XML.
    """
    body = report_body(DEFAULT_HUB_ID, Code.INVALID_MESSAGE, "", NO_REFERENCE, DEFAULT_HUB_ID, 0.0)
    try:
        pack.xml.write_message(body)
    except Unwritable as error:
        return pack.validate_message(body).faults or error.faults
    return pack.validate_message(body).faults


def report_body(
    recipient: str, code: Code, cause: str, reference: str, identifier: str, now: float
) -> bytes:
    """Encode a report as JSON.

    The report's sender is the hub id with which `identifier` begins. `now` is epoch seconds.
    """
    sent = datetime.fromtimestamp(int(now), UTC)
    error = {
        "errorCode": {"statusCode": int(code), "statusString": code.name},
        "errorCause": cause,
        "referencedDistributionID": reference,
    }
    return orjson.dumps(
        {
            "distributionID": identifier,
            "senderID": identifier.partition("_")[0],
            "dateTimeSent": sent.isoformat(),
            "dateTimeExpires": (sent + VALID_FOR).isoformat(),
            "distributionStatus": "Actual",
            "distributionKind": "Error",
            "descriptor": {
                "language": "fr-FR",
                "explicitAddress": {
                    "explicitAddressScheme": "hubex",
                    "explicitAddressValue": recipient,
                },
            },
            "content": [{"jsonContent": {"embeddedJsonContent": {"message": {"error": error}}}}],
        }
    )
