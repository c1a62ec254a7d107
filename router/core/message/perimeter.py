"""Keeps patient data out of messages that go from health services to any other force.

Invariant: only the models for which `may_leave` is true leave the health force. Their unconstrained
parts (free content, a quoted message) leave only if they contain no patient field. `leaves_health`
alone decides to which messages that applies.
"""

import re
from collections.abc import Callable, Mapping
from functools import lru_cache
from typing import Final

from router.conversions.crossing import CROSSING, HEALTH_ROOTS, PATIENT_FIELDS
from router.conversions.renaming import list_renamed_patient_fields
from router.core.directory.clients import Client, force_of
from router.core.message.envelope import Envelope, ValidMessage
from router.core.protocol.error_codes import cause
from router.names import HEALTH_PREFIX, OTHER_FORCE_PREFIXES
from validators import KnownWhole, Pack
from validators.manifest import Manifest

MAY_LEAVE: Final = frozenset(CROSSING)
"""The published models that may leave the health services. A pack may add new ones."""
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

_ERROR_REPORT: Final = "RS-ERROR"  # its cause is a text that may quote the message
_FREE_CONTENT: Final = "customContent"
_ESCAPE: Final = re.compile(rb"\\.")
# JSON can disguise the letters of a field's name with these escapes.
_ESCAPED_LETTER: Final = re.compile(rb"\\u00[4-7]").search


def leaves_health(client: Client, reader: Client, envelope: Envelope, hub_force: str) -> bool:
    """Return whether a message may come from the health services, and goes outside them.

    `client` has published the message, and `reader` would get it. Either may be a partner hub. A
    message may come from the health services unless both its client and the sender behind that
    client are known to belong to another force. It stays with them only if both its reader and the
    recipient behind that reader are known to be health services.
    """
    if not client.may_be_health(hub_force):
        sender = envelope.senderID
        if sender == client.id or force_of(sender) in OTHER_FORCE_PREFIXES:
            return False
    if not reader.is_health:
        # Whatever the hub's own force is, a message between two of its clients stays in it.
        return not (reader.is_of(hub_force) and client.is_of(hub_force))
    recipient = envelope.descriptor.explicitAddress.explicitAddressValue
    return recipient != reader.id and not recipient.startswith(HEALTH_PREFIX)


def may_leave(model: str, manifest: Manifest) -> bool:
    """Return whether health services may send this model of a pack to another force."""
    return model in MAY_LEAVE or model in manifest.may_leave_health


def must_reduce(message: ValidMessage, client: Client) -> bool:
    """Return whether a message that leaves the health services may have parts to remove.

    These parts are the texts of an error report, a case's `customMap`, and fields that the models
    do not define. Only a partner hub's own error report keeps its texts, because that tells a
    sender why its message has failed.
    """
    use_cases = message.use_cases
    if _ERROR_REPORT in use_cases:
        is_by_partner_hub = client.speaks_for and message.envelope.senderID == client.id
        return not (is_by_partner_hub and len(use_cases) == 1)
    if type(use_cases) is not KnownWhole:
        return True
    return CASE[0] in use_cases and (
        b"customMap" in message.text or _ESCAPED_LETTER(message.text) is not None
    )


def leaves_whole(message: ValidMessage) -> bool:
    """Return whether a message has only free content, so that no field of it is checked.

    Any other XML that leaves the health services is written anew, because a comment, an attribute
    or an optional part of the envelope could name a patient (docs/reference/shared-fields.md).
    """
    return all(use_case == _FREE_CONTENT for use_case in message.use_cases)


def count_strings(text: bytes) -> int:
    """Count the names and the string values in JSON text."""
    return _ESCAPE.sub(b"", text).count(b'"') // 2


def kept_inside(message: ValidMessage, body: bytes, pack: Pack) -> str | None:
    """Return why a valid message may not leave the health services, or None if it may.

    The reason is a model that may not leave, or a patient field in the message. `body` is the
    message as it came, which is searched too if it is not `message.text`.
    """
    use_cases = message.use_cases
    if not MAY_LEAVE.issuperset(use_cases):
        # Nobody has checked the fields of a model that a pack lets out, so it is always searched.
        for use_case in use_cases:
            if not may_leave(use_case, pack.manifest):
                return _why_not(use_case, pack.manifest)
    elif type(use_cases) is KnownWhole and message.text is body and use_cases[0] != _ERROR_REPORT:
        return None
    if names_a_patient(_unescaped(message.text), pack) or (
        message.text is not body and names_a_patient(body, pack)
    ):
        return cause("patient_quoted", use_case=use_cases[0])
    return None


def _why_not(use_case: str, manifest: Manifest) -> str:
    """Return the cause for the refusal of a model that may not leave the health services."""
    roots = {case.model: case.root for case in manifest.use_cases}
    if roots[use_case] not in HEALTH_ROOTS:
        return cause("not_released", use_case=use_case)
    choices = INSTEAD.get(use_case, CASE)
    instead = next((model for model in choices if model in roots), choices[-1])
    return cause("health_only", use_case=use_case, instead=instead)


def _unescaped(text: bytes) -> bytes:
    """Resolve the Unicode escapes in JSON text, because they could disguise a field's name.

    The text is not parsed, because a parser would hide the first value of a repeated key.
    """
    if rb"\u00" not in text:
        return text
    return text.decode("raw_unicode_escape", "replace").encode("latin-1", "replace")


def names_a_patient(text: bytes, pack: Pack | None = None) -> bool:
    """Return whether the text contains the name of a patient field or of a health-only model.

    Letter case is ignored (.NET writes `Patient`), and so is XML escaping. The names that the own
    rules of `pack` give to such fields count too.
    """
    text = text.lower()
    if b"&" in text:
        text = text.replace(b"&quot;", b'"').replace(b"&lt;", b"<").replace(b"&gt;", b">")
    return _compile_search(pack if pack and pack.renames else None)(text) is not None


@lru_cache(maxsize=64)
def _compile_search(pack: Pack | None) -> Callable[[bytes], re.Match[bytes] | None]:
    renamed = () if pack is None else list_renamed_patient_fields(pack)
    names = "|".join(map(re.escape, (*HEALTH_ROOTS, *PATIENT_FIELDS, *renamed))).lower()
    return re.compile(
        # A field, an attribute or an element; also within a text that quotes JSON or XML.
        (
            rf"""["'<\s](?=\w)(?:(?<=["'])(?:{names})\\*["']\s{{0,99}}:|(?<=\s)(?:{names})\s{{0,99}}=\s{{0,99}}\\*["']"""
            rf"""|(?<=<)(?:[\w.-]{{1,99}}:)?(?:{names})(?:\s{{0,99}}/?>|\s{{1,99}}[\w:.-]{{1,99}}\s{{0,99}}=))"""
        ).encode()
    ).search
