"""Extracts the ids by which people search for a message in logs, events and spans.

The checks on these ids are in `routing/checks.py`. The message id and the case id are found in the
content's JSON text without parsing it.

Invariant: only a value that looks like an id is logged. Anything else in an id field might describe
a patient, and is replaced by a digest (`redact`).
"""

import re
from collections.abc import Iterable
from hashlib import sha256
from typing import Final

import msgspec
from msgspec import Raw, Struct

from router.conversions.context import PART_SUFFIX, own_id
from router.core.protocol.error_codes import cut
from router.core.protocol.reference import Reference
from router.names import MAX_ID_CHARACTERS
from validators.xml.lexical import BLANKS

_CHARACTERS: Final = "[0-9A-Za-z._:/-]"
"""The characters in the ids of the national samples and in URNs: no spaces and no escapes."""

look_like_ids: Final = re.compile(rf"{_CHARACTERS}{{0,{MAX_ID_CHARACTERS}}}").fullmatch
"""Matches one id, or several joined, that may be logged unredacted."""
DIGEST: Final = "sha256:"
"""The prefix of a redacted id. Senders can compute it too (docs/protocol.md#error-report)."""


def redact(identifier: str) -> str:
    """Return an id as it may be logged: unchanged, or as a digest if it may be free text.

    The suffix that a conversion adds to an id (`PART_SUFFIX`) stays outside the digest, because
    answers refer to the id without that suffix.
    """
    if look_like_ids(identifier):
        return identifier
    # A recipient of XML does not see surrounding whitespace, and answers without it.
    identifier = identifier.strip(BLANKS)
    own = own_id(identifier)
    return redact_own(own) + identifier[len(own) :][: len(PART_SUFFIX) + 3]


def redact_own(identifier: str) -> str:
    """Redact an id that has no conversion suffix (`PART_SUFFIX`).

    The result is the truncated id or, if that does not look like an id, `sha256:` and 16
    hexadecimal digits.
    """
    short = cut(identifier)
    # Truncation must not produce something that looks like a conversion suffix.
    if look_like_ids(short) and short in (identifier, own_id(short)):
        return short
    return f"{DIGEST}{sha256(short.encode('utf-8', 'replace')).hexdigest()[:16]}"


class IdField(Struct, frozen=True):
    """An id field to search for in JSON text: its quoted name, and a pattern for name and value."""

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
_MAIN_EVENT_ID: Final = _field("MAIN_EVENT_ID")


def first_id(content: bytes, field: IdField) -> str:
    """Return the first value of a field in a content's JSON text, or "".

    Values that do not look like an id, or are too long for one, are skipped.
    """
    at = content.find(field.name)
    if at < 0:
        return ""
    # The name was searched first because, if it is missing, the pattern takes four times as long.
    found = field.pattern.match(content, at) or field.pattern.search(content, at)
    return found[1].decode("ascii") if found is not None else ""


def case_id_in(content: bytes, use_case: str) -> str:
    """Return the id of the case that a content is about, or "". EMSI calls it the main event."""
    return first_id(content, _MAIN_EVENT_ID if use_case == "EMSI" else CASE_ID)


# ---- which message an acknowledgement (RC-REF) or an error report (RS-ERROR) is about ------------

ERROR_STEP: Final = "ERREUR"
STEPS: Final = frozenset(("RECU", ERROR_STEP, "INTEGRE", "CONSULTE", "SUPPRIME"))
"""The known steps of an acknowledgement. Other values are not logged."""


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
"""The size limit for the references in one event, which must fit into an almost full batch.

A body can hold fewer than 2 000 acknowledgements, so only ids of more than 160 characters can reach
this limit.
"""
_REFERENCE_OVERHEAD_BYTES: Final = 32


def read_references(content: Raw) -> list[Reference]:
    """Return a reference to each message that the acknowledgements and error reports answer.

    Repeated references and those beyond `REFERENCES_MAX_BYTES` are left out. The list is empty if
    the content cannot be decoded.
    """
    try:
        elements = _decode(content)
    except msgspec.DecodeError:
        return []
    references = []
    for element in elements:
        message = element.jsonContent.embeddedJsonContent.message
        if (ack := message.reference) is not None:
            references.append(
                reference_to(ack.distributionID, ack.refused, ack.step if ack.step in STEPS else "")
            )
        elif message.error is not None:
            code = message.error.errorCode.statusCode
            # Log only three-digit codes: a longer number could be personal data.
            logged = code if isinstance(code, int) and 100 <= code <= 999 else 0
            references.append(reference_to(message.error.referencedDistributionID, code=logged))
    return references if len(references) <= 1 else within_limit(references)


def reference_to(
    identifier: str, refused: bool = False, step: str = "", code: int = 0
) -> Reference:
    """Build a loggable reference from the id that an answer quotes.

    Any suffix that a conversion added is removed, so the result has the id that the original sender
    used.
    """
    if look_like_ids(identifier):
        return Reference(own_id(identifier), refused, step, code)
    return Reference(redact_own(own_id(identifier.strip(BLANKS))), refused, step, code)


def within_limit(references: Iterable[Reference]) -> list[Reference]:
    """Return the distinct references, up to the size limit of one event."""
    kept = []
    size_bytes = 0
    for reference in dict.fromkeys(references):
        size_bytes += len(reference.about) + _REFERENCE_OVERHEAD_BYTES
        if size_bytes > REFERENCES_MAX_BYTES:
            break
        kept.append(reference)
    return kept
