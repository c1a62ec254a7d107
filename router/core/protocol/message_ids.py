"""Extracts the ids by which people search for a message in logs, events and spans. `decide.py`
checks them.

Law: only what looks like an id is recorded. Anything else in an id field might describe a patient,
and is replaced by a digest (`redact`). The ids of message and case are found in the undecoded JSON
of the content.
"""

import re
from collections.abc import Iterable
from hashlib import sha256
from typing import Final

import msgspec
from msgspec import Raw, Struct

from router.conversions.context import PART_SUFFIX, own_id
from router.core.protocol.error_codes import MAX_ID_CHARACTERS, cut
from router.core.protocol.reference import Reference
from router.names import ACK, INFO, KIND_OF_DISTRIBUTION
from validators.xml.lexical import BLANKS

_CHARACTERS: Final = "[0-9A-Za-z._:/-]"
"""The characters of every id in the national samples, and of URNs. No blank and no escape."""

look_like_ids: Final = re.compile(rf"{_CHARACTERS}{{0,{MAX_ID_CHARACTERS}}}").fullmatch
"""Matches one id, or several joined, that may be logged unredacted."""
DIGEST: Final = "sha256:"
"""Begins what stands for any other id. Senders compute it too (docs/protocol.md#error-report)."""


def redact(identifier: str) -> str:
    """Return an id as logs may show it. The hub's mark stays behind it, because answers refer to
    the rest."""
    if look_like_ids(identifier):
        return identifier
    # A recipient of XML does not see them, and answers without them.
    identifier = identifier.strip(BLANKS)
    own = own_id(identifier)
    return redact_own(own) + identifier[len(own) :][: len(PART_SUFFIX) + 3]


def redact_own(identifier: str) -> str:
    """Return an id whose mark is off: truncated, or as `sha256:` and 16 digits if it does not look
    like an id."""
    short = cut(identifier)
    # The cut must not make a mark.
    if look_like_ids(short) and short in (identifier, own_id(short)):
        return short
    return f"{DIGEST}{sha256(short.encode('utf-8', 'replace')).hexdigest()[:16]}"


class IdField(Struct, frozen=True):
    """A field's name as it stands in JSON, and the pattern of the name with its value."""

    name: bytes
    pattern: re.Pattern[bytes]


def _field(name: str) -> IdField:
    quoted = b'"%s"' % name.encode()
    pattern = re.compile(
        quoted + rb'\s*:\s*"(%b{1,%d})"' % (_CHARACTERS.encode(), MAX_ID_CHARACTERS)
    )
    return IdField(quoted, pattern)


MESSAGE_ID: Final = _field("messageId")
CASE_ID: Final = _field("caseId")


def first_id(content: bytes, field: IdField) -> str:
    """Return the first value of a field in a content's JSON text, or ""."""
    at = content.find(field.name)
    if at < 0:
        return ""
    # The name first: where it is missing, searching for the pattern takes four times as long.
    found = field.pattern.match(content, at) or field.pattern.search(content, at)
    return found[1].decode("ascii") if found is not None else ""


# ---- which message an acknowledgement (RC-REF) or an error report (RS-ERROR) is about ------------

ERROR_STEP: Final = "ERREUR"
STEPS: Final = frozenset(("RECU", ERROR_STEP, "INTEGRE", "CONSULTE", "SUPPRIME"))
"""The known steps of an acknowledgement. Other values are not logged."""
ABOUT_ANOTHER: Final = frozenset(
    kind for kind, inbox in KIND_OF_DISTRIBUTION.items() if inbox in (ACK, INFO)
)
"""The distributionKinds of messages about another message."""


class _Reference(Struct, gc=False):
    distributionID: str = ""
    refused: bool = False
    step: str = ""


class _ErrorCode(Struct, frozen=True, gc=False):
    statusCode: object = 0


class _Error(Struct, gc=False):
    referencedDistributionID: str = ""
    errorCode: _ErrorCode = _ErrorCode()


class _Message(Struct):
    reference: _Reference | None = None
    error: _Error | None = None


class _Embedded(Struct):
    message: _Message


class _JsonContent(Struct):
    embeddedJsonContent: _Embedded


class _Content(Struct):
    jsonContent: _JsonContent


_decode: Final = msgspec.json.Decoder(list[_Content]).decode
ABOUT_NONE: Final = Reference()
REFERENCES_MAX_BYTES: Final = 384 * 1024
"""The room for references in one event, which must fit into a batch that is almost full. A body has
values for fewer than 2 000 acknowledgements, so only ids of more than 160 characters can use it up.
"""
_REFERENCE_OVERHEAD_BYTES: Final = 32


def read_references(content: Raw) -> list[Reference]:
    """Return the messages that the acknowledgements and error reports in an envelope's content
    refer to."""
    try:
        elements = _decode(content)
    except msgspec.DecodeError:
        return []
    found = []
    for element in elements:
        message = element.jsonContent.embeddedJsonContent.message
        if (ack := message.reference) is not None:
            found.append(
                reference_to(ack.distributionID, ack.refused, ack.step if ack.step in STEPS else "")
            )
        elif message.error is not None:
            code = message.error.errorCode.statusCode
            # A longer number could be anything.
            logged = code if isinstance(code, int) and 100 <= code <= 999 else 0
            found.append(reference_to(message.error.referencedDistributionID, code=logged))
    return found if len(found) <= 1 else within_limit(found)


def reference_to(
    identifier: str, refused: bool = False, step: str = "", code: int = 0
) -> Reference:
    """Return the reference to the message that its recipient knows by this id."""
    if look_like_ids(identifier):
        return Reference(own_id(identifier), refused, step, code)
    return Reference(redact_own(own_id(identifier.strip(BLANKS))), refused, step, code)


def within_limit(references: Iterable[Reference]) -> list[Reference]:
    """Return the distinct references, as far as one event has room for them."""
    kept = []
    size_bytes = 0
    for reference in dict.fromkeys(references):
        size_bytes += len(reference.about) + _REFERENCE_OVERHEAD_BYTES
        if size_bytes > REFERENCES_MAX_BYTES:
            break
        kept.append(reference)
    return kept
