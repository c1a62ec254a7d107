"""Lets answers pass a one-way rule of the sharing policy, without their free text.

An answer is an acknowledgement or an error report.

Invariant (docs/reference/configuration.md#sharing-policy): a client may answer every message that
it may receive. If the policy otherwise forbids that client to write to the sender, the hub rewrites
the answer as a *bare answer*, with only ids, times and codes. So an answer cannot carry free text
past the rule.
"""

import re
from typing import Final

import orjson

from router.conversions.context import Element, find_messages
from router.conversions.crossing import STATUS_NAMES
from router.core.directory.clients import Client
from router.core.directory.sharing import Sharing
from router.core.message.envelope import ValidMessage
from router.core.protocol.message_ids import STEPS, look_like_ids, redact
from router.core.protocol.overdue import ANSWERS
from router.names import ABOUT_ANOTHER

WITHHELD_CAUSE: Final = (
    "La politique de partage ne laisse pas passer le motif : appelez l'émetteur de ce rapport. / "
    "The sharing policy does not let the cause pass: call the sender of this report."
)
FREE_TEXTS: Final = ("content",)
"""The fields that the header `x-hub-conversion` lists as lost in a bare answer."""
_HEADER_CODES: Final = ("sentAt", "kind", "status")
"""The fields of a header that the models limit to a time or to a list of codes."""
_IS_LANGUAGE: Final = re.compile("[a-z]{2}(-[A-Z]{2})?").fullmatch
_UNDETERMINED_LANGUAGE: Final = "und"  # BCP 47
_ADDRESS_SCHEME: Final = "hubex"
_ANY_CLIENT_ERROR: Final = 700
"""Replaces a status code that the protocol does not define, since a number could encode text."""


def passes_only_as_answer(
    reading: ValidMessage, client: Client, reader: Client, sharing: Sharing
) -> bool:
    """Return whether a message may pass the sharing policy only without its free text.

    That is so if the message holds only answers and the policy forbids it, but allows other
    messages in the opposite direction. Neither client may be blocked.
    """
    envelope = reading.envelope
    if envelope.distributionKind not in ABOUT_ANOTHER:
        return False
    sender = envelope.senderID
    recipient = envelope.recipient
    refusal = sharing.refused(
        client.id, sender, reader.id, recipient, reading.use_cases, exercise=False
    )
    if refusal is None:
        return False
    has_only_answers = all(use_case in ANSWERS for use_case in reading.use_cases)
    if not has_only_answers or client.blocked or reader.blocked:
        return False
    return sharing.allows_some(reader.id, recipient, client.id, sender, but=ANSWERS)


def bare_answer(text: bytes) -> bytes:
    """Return the JSON of a valid answer with all free text removed.

    An id field that does not look like an id is replaced by its digest.
    """
    envelope = orjson.loads(text)
    if not look_like_ids(envelope["distributionID"]):
        envelope["distributionID"] = f"{envelope['senderID']}_{redact(envelope['distributionID'])}"
    messages = [_bare_message(message, envelope) for message in find_messages(envelope)]
    envelope["content"] = [
        {"jsonContent": {"embeddedJsonContent": {"message": message}}} for message in messages
    ]
    descriptor = envelope["descriptor"]
    if not _IS_LANGUAGE(descriptor["language"]):
        descriptor["language"] = _UNDETERMINED_LANGUAGE
    descriptor["explicitAddress"]["explicitAddressScheme"] = _ADDRESS_SCHEME
    return orjson.dumps(envelope)


def _bare_message(message: Element, envelope: Element) -> Element:
    if "error" in message:
        return {"error": _bare_error(message["error"])}
    # The names in a header are free text, so the header repeats the envelope.
    recipient = envelope["descriptor"]["explicitAddress"]["explicitAddressValue"]
    return {
        "messageId": envelope["distributionID"],
        "sender": _party(envelope["senderID"]),
        **{name: message[name] for name in _HEADER_CODES if name in message},
        "recipient": [_party(recipient)],
        "reference": _bare_reference(message["reference"]),
    }


def _party(client_id: str) -> Element:
    return {"name": client_id, "URI": f"hubex:{client_id}"}


def _bare_reference(reference: Element) -> Element:
    bare: Element = {"distributionID": redact(reference["distributionID"])}
    if "refused" in reference:
        bare["refused"] = reference["refused"]
    if reference.get("step") in STEPS:
        bare["step"] = reference["step"]
    return bare


def _bare_error(error: Element) -> Element:
    code = error["errorCode"]["statusCode"]
    if code not in STATUS_NAMES:
        code = _ANY_CLIENT_ERROR
    return {
        "errorCode": {"statusCode": code, "statusString": STATUS_NAMES[code]},
        "errorCause": WITHHELD_CAUSE,
        "referencedDistributionID": redact(error["referencedDistributionID"]),
    }
