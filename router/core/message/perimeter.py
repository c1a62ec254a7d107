"""Keeps patient data out of messages that go from health services to fire or police services.

Invariant: only the models in `CROSSING` leave the health force. Their unconstrained parts (free
content, a quoted message) leave only if they contain no patient field. A refusal says which model
to send instead.

The glossary (docs/reference/glossary.md) defines: case, directory, force, model, partner hub, use
case.
"""

import re
from collections.abc import Mapping
from typing import Final

from router.conversions.crossing import CROSSING, HEALTH_ROOTS, PATIENT_FIELDS
from router.core.directory.clients import Client
from router.core.message.envelope import ValidMessage
from router.core.protocol.error_codes import cause
from router.names import HEALTH_PREFIX
from validators import KnownWhole, Pack

MAY_LEAVE: Final = frozenset(CROSSING)
CASE: Final = ("RC-EDA",)
RESOURCES: Final = ("RC-RI", "EMSI")
INSTEAD: Final[Mapping[str, tuple[str, ...]]] = {
    "RS-RI": RESOURCES,
    "RS-SR": RESOURCES,
    "RS-ER": RESOURCES,
}
"""The message types to suggest in place of a type that only health services may receive.

The first that the vhost's schemas have is used.

For use cases that are not listed, the suggestion is `CASE`.
"""

_NAMES: Final = "|".join((*HEALTH_ROOTS, *PATIENT_FIELDS)).lower()
_NAMED: Final = re.compile(
    # A field, an attribute or an element; also within a text that quotes JSON or XML.
    (
        rf"""["'<\s](?=\w)(?:(?<=["'])(?:{_NAMES})\\*["']\s{{0,99}}:|(?<=\s)(?:{_NAMES})\s{{0,99}}=\s{{0,99}}\\*["']"""
        rf"""|(?<=<)(?:[\w.-]{{1,99}}:)?(?:{_NAMES})(?:\s{{0,99}}/?>|\s{{1,99}}[\w:.-]{{1,99}}\s{{0,99}}=))"""
    ).encode()
).search
_ERROR_REPORT: Final = "RS-ERROR"  # its cause is a text that may quote the message
_ESCAPE: Final = re.compile(rb"\\.")
# JSON can disguise the letters of a field's name with these escapes.
_ESCAPED_LETTER: Final = re.compile(rb"\\u00[4-7]").search


def stays_in_health(reader: Client, recipient: str) -> bool:
    """Return whether a message for this reader and recipient stays within the health services.

    The directory gives the force of the reading client. If that client is a partner hub, the
    recipient behind it must have a health id too.
    """
    return reader.is_health and (recipient == reader.id or recipient.startswith(HEALTH_PREFIX))


def leaves_health(client: Client, reader: Client, recipient: str) -> bool:
    """Return whether a message goes from a health service to a non-health one, in any vhost.

    Such a message is forwarded without the client's AMQP properties, because they could name a
    patient (docs/protocol.md#publishing).
    """
    return client.is_health and not stays_in_health(reader, recipient)


def must_reduce(message: ValidMessage, client: Client, reader: Client) -> bool:
    """Return whether a message leaves the health services with parts that may need removing.

    These parts are the texts of an error report, a case's `customMap`, and fields that the models
    do not define. A message from a partner hub is never reduced: the hub that it came from has done
    that.
    """
    use_cases = message.use_cases
    if client.speaks_for or not leaves_health(client, reader, message.envelope.recipient):
        return False
    if _ERROR_REPORT in use_cases or type(use_cases) is not KnownWhole:
        return True
    return CASE[0] in use_cases and (
        b"customMap" in message.text or _ESCAPED_LETTER(message.text) is not None
    )


def count_strings(text: bytes) -> int:
    """Count the names and the string values in JSON text."""
    return _ESCAPE.sub(b"", text).count(b'"') // 2


def kept_inside(message: ValidMessage, body: bytes, pack: Pack) -> str | None:
    """Return why a valid message may not leave the health services, or None if it may."""
    use_cases = message.use_cases
    if not MAY_LEAVE.issuperset(use_cases):
        use_case = next(case for case in use_cases if case not in MAY_LEAVE)
        choices = INSTEAD.get(use_case, CASE)
        models = {case.model for case in pack.manifest.use_cases}
        instead = next((model for model in choices if model in models), choices[-1])
        return cause("health_only", use_case=use_case, instead=instead)
    if type(use_cases) is KnownWhole and message.text is body and use_cases[0] != _ERROR_REPORT:
        return None
    if names_a_patient(_unescaped(message.text)) or (
        message.text is not body and names_a_patient(body)
    ):
        return cause("patient_quoted", use_case=use_cases[0])
    return None


def _unescaped(text: bytes) -> bytes:
    """Resolve the Unicode escapes in JSON text, because they could disguise a field's name.

    The text is not parsed, because a parser would hide the first value of a repeated key.
    """
    if rb"\u00" not in text:
        return text
    return text.decode("raw_unicode_escape", "replace").encode("latin-1", "replace")


def names_a_patient(text: bytes) -> bool:
    """Return whether the text contains the name of a patient field or of a health-only model.

    Letter case is ignored (.NET writes `Patient`), and so is XML escaping.
    """
    text = text.lower()
    if b"&" in text:
        text = text.replace(b"&quot;", b'"').replace(b"&lt;", b"<").replace(b"&gt;", b">")
    return _NAMED(text) is not None
