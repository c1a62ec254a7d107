"""Check a message that goes to another force, and tell a health actor what to send instead.

Law: only a model of `CROSSING` leaves the health force. What a model leaves open (free content, a
quoted message) leaves only when it names no field of a patient.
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
"""The models to send to another force instead: the first that the pack has. For all others it is
`CASE`."""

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
# JSON can spell a field's name with these.
_ESCAPED_LETTER: Final = re.compile(rb"\\u00[4-7]").search


def stays_in_health(reader: Client, recipient: str) -> bool:
    """Return whether a message stays in the health force. The directory gives the force of the
    client that reads it; behind a health partner hub, the recipient must be of that force too.
    """
    return reader.is_health and (recipient == reader.id or recipient.startswith(HEALTH_PREFIX))


def leaves_health(client: Client, reader: Client, recipient: str) -> bool:
    """Return whether a message goes from the health force to another one, on whatever vhost. Then
    none of the client's AMQP properties goes with it, because they could name a patient
    (docs/protocol.md#publishing).
    """
    return client.is_health and not stays_in_health(reader, recipient)


def must_reduce(found: ValidMessage, client: Client, reader: Client) -> bool:
    """Return whether a health client's message leaves the health force here with parts that may
    have to be removed.

    These are the texts of an error report, a case's `customMap`, and fields that the models do not
    know. On another force's hub, what comes from the health force's hub has left already.
    """
    use_cases = found.use_cases
    if client.speaks_for or not leaves_health(client, reader, found.envelope.recipient):
        return False
    if _ERROR_REPORT in use_cases or type(use_cases) is not KnownWhole:
        return True
    return CASE[0] in use_cases and (
        b"customMap" in found.text or _ESCAPED_LETTER(found.text) is not None
    )


def count_strings(text: bytes) -> int:
    """Count the names and the string values in JSON text."""
    return _ESCAPE.sub(b"", text).count(b'"') // 2


def kept_inside(found: ValidMessage, body: bytes, pack: Pack) -> str | None:
    """Return why a valid message may not leave the health force, or None if it may."""
    use_cases = found.use_cases
    if not MAY_LEAVE.issuperset(use_cases):
        use_case = next(case for case in use_cases if case not in MAY_LEAVE)
        choices = INSTEAD.get(use_case, CASE)
        models = {case.model for case in pack.manifest.use_cases}
        instead = next((model for model in choices if model in models), choices[-1])
        return cause("health_only", use_case=use_case, instead=instead)
    if type(use_cases) is KnownWhole and found.text is body and use_cases[0] != _ERROR_REPORT:
        return None
    if names_a_patient(_unescaped(found.text)) or (
        found.text is not body and names_a_patient(body)
    ):
        return cause("patient_quoted", use_case=use_cases[0])
    return None


def _unescaped(text: bytes) -> bytes:
    """Resolve the escapes in JSON text: a name may be written with them. A parser would skip a
    repeated field."""
    return (
        text.decode("raw_unicode_escape", "replace").encode("latin-1", "replace")
        if rb"\u00" in text
        else text
    )


def names_a_patient(text: bytes) -> bool:
    """Return whether JSON text names a patient's field or a health model, in any case (.NET writes
    `Patient`), even escaped for XML.
    """
    text = text.lower()
    if b"&" in text:
        text = text.replace(b"&quot;", b'"').replace(b"&lt;", b"<").replace(b"&gt;", b">")
    return _NAMED(text) is not None
