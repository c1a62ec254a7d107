"""Parses a body into its EDXL-DE envelope, and validates its content against the model pack.

The entry points are `read_json` and `read_xml`. XML is mapped to the JSON text of the same message,
so that one set of checks serves both formats. The fast parsers (`plain_read`, `fast_read`) can only
accept a message. Anything that they do not accept goes through the pack's full validation, whose
result is final. The `scan_…` functions find single fields in bodies that are invalid or must not be
parsed.

The checks of the envelope's values (sender, recipient, `distributionID`, expiry) are in
`routing/checks.py`.
"""

import re
from collections.abc import Callable, Sequence
from contextlib import suppress
from functools import lru_cache
from itertools import islice
from typing import Any, Final

import msgspec
import orjson
from msgspec import Raw, Struct

from router.cause import Cause
from router.core.directory.clients import Format
from router.core.message.invalid_bodies import broken_rules, name_repeated_elements, use_cases_in
from router.core.protocol.error_codes import Code, cause, cause_of, cut
from router.core.protocol.traffic import HARMLESS_USE_CASES, Traffic, traffic_of
from router.names import KIND_OF_DISTRIBUTION, NO_REFERENCE
from validators import CROWDED, ContentFaults, Fault, Pack, is_crowded_json
from validators.dates import parse_date_time
from validators.xml import in_elements


class ExplicitAddress(Struct, forbid_unknown_fields=True, gc=False):
    """The address of a message: `explicitAddressValue` is the recipient's client id."""

    explicitAddressScheme: str
    explicitAddressValue: str


class Descriptor(Struct, forbid_unknown_fields=True, gc=False):
    """The part of the envelope that has the message's language and its recipient."""

    language: str
    explicitAddress: ExplicitAddress


class Envelope(Struct, forbid_unknown_fields=True):
    """The fields of an EDXL-DE message; `content` is its raw JSON, checked by the pack."""

    distributionID: str
    senderID: str
    dateTimeSent: str
    dateTimeExpires: str
    distributionStatus: str
    distributionKind: str
    descriptor: Descriptor
    content: Raw

    @property
    def recipient(self) -> str:
        """The recipient's client id."""
        return self.descriptor.explicitAddress.explicitAddressValue

    @property
    def sent_at(self) -> float:
        """The `dateTimeSent` in epoch seconds, or 0 if it is not a date-time.

        An imported pack may allow such a value.
        """
        try:
            return parse_date_time(self.dateTimeSent)
        except ValueError:
            return 0.0


STATUSES: Final = frozenset(("Actual", "Exercise"))

_NO_JSON: Final = ("json", "utf8", "surrogate")
"""The validation rules whose failure means that a body cannot be parsed at all."""

_decode = msgspec.json.Decoder(Envelope).decode
_QUOTES: Final = msgspec.json.encode(
    Envelope(
        distributionID="",
        senderID="",
        dateTimeSent="",
        dateTimeExpires="",
        distributionStatus="",
        distributionKind="",
        descriptor=Descriptor("", ExplicitAddress("", "")),
        content=Raw(b"0"),
    )
).count(b'"')
"""The number of quotes in an envelope without its content."""
_CONTENT: Final = b'"content":'
_NO_CONTENT: Final = _CONTENT + b"0}"
_REFERENCE_IN_BYTES: Final = re.compile(
    # Runs in linear time on any input: no repeated part can also match what is next to it.
    rb'"distributionID"\s*:\s*"([^"\\\x00-\x1f]{1,1024})"'
    rb"|<(?:\w+:)?distributionID>\s*([^<\s\x00-\x1f][^<\x00-\x1f]{0,1023})"
)
_ANSWERED_IN_JSON: Final = re.compile(
    rb'"reference(?:"\s{0,99}:\s{0,99}\{[^{}]{0,999}?"d|dD)istributionID"\s{0,99}:\s{0,'
    rb'99}("[^"\x00-\x1f]{1,2048}")'
)
_ANSWERED_IN_XML: Final = re.compile(
    rb"reference(?:(?:\s[^<>]{0,999})?>\s{0,99}<(?:\w{1,99}:)?d|dD)istributionID>([^<]{1,1024})</"
)
"""Both match `reference` with a `distributionID` in it, and `referencedDistributionID`."""
_SCANNED_REFERENCES_MAX: Final = 256
"""The most ids of answered messages to take from the raw bytes of a body.

Any bytes can look like such ids, and each costs `hubex watch` a query.
"""
_KIND_IN_BYTES: Final = re.compile(
    rb'"distributionKind"\s{0,99}:\s{0,99}"(\w{1,99})"'
    rb"|<(?:[\w.-]{1,99}:)?distributionKind[^<>]{0,999}>\s{0,99}(\w{1,99})\s{0,99}<"
)
_STATUS_IN_BYTES: Final = re.compile(_KIND_IN_BYTES.pattern.replace(b"Kind", b"Status"))
_SENDER_IN_BYTES: Final = re.compile(
    rb'"senderID"\s{0,99}:\s{0,99}"([^"\\\x00-\x1f]{1,255})"'
    rb"|<(?:[\w.-]{1,99}:)?senderID[^<>]{0,999}>\s{0,99}([^<\s\x00-\x1f]{1,255})\s{0,99}<"
)
_HOLDS_ERROR: Final = re.compile(rb'"error"\s{0,99}:|<(?:[\w.-]{1,99}:)?error[\s/>]')
_QUOTES_POSITION: Final = re.compile(
    rb'geo(?:PositionsUpdate|ResourcesDetails|ResourcesRequest)[">]'
)
_SCANNED_POSITION_MAX_BYTES: Final = 256 * 1024
"""A larger body is not searched for root elements, because that could take 80 ms a MiB."""
_POSITION_USE_CASES: Final = frozenset(
    each for each in HARMLESS_USE_CASES if traffic_of("", each) is Traffic.POSITION
)
_CLOSING_TAG: Final = re.compile(rb"\s*</")


def plain_read(body: bytes) -> tuple[Envelope, float] | None:
    """Read the envelope like `fast_read`, but without parsing the content.

    This shortcut works if each field of the envelope occurs once and the content comes last.
    Otherwise it returns None. The content is sliced out of the body: if the caller finds it to be
    one valid JSON value, the whole body is valid JSON.
    """
    at = body.find(_CONTENT)
    if at < 0 or not body.endswith(b"]}"):
        return None
    shell = body[:at] + _NO_CONTENT
    parsed = fast_read(shell) if shell.count(b'"') == _QUOTES else None
    if parsed is not None:
        parsed[0].content = Raw(body[at + len(_CONTENT) : -1])
    return parsed


def fast_read(body: bytes) -> tuple[Envelope, float] | None:
    """Return the envelope and its expiry in epoch seconds, or None if it may be invalid."""
    try:
        envelope = _decode(body)
        parse_date_time(envelope.dateTimeSent)
        expires = parse_date_time(envelope.dateTimeExpires)
    except msgspec.DecodeError, ValueError, RecursionError:
        return None
    if (
        envelope.distributionKind not in KIND_OF_DISTRIBUTION
        or envelope.distributionStatus not in STATUSES
    ):
        return None
    return envelope, expires


def is_plain(body: bytes, content: Raw) -> bool:
    """Return whether a body that `fast_read` accepted has each field of the envelope exactly once.

    msgspec keeps the last of two equal keys. A recipient that keeps the first would see another
    sender, so bodies with duplicate keys must take the slow path.

    All fields are required and no others are accepted, so it is enough to count the quotes outside
    the content. The result is also False if a string in the envelope contains a quote.
    """
    last = bytes(content)
    if body.endswith(b"}") and body.endswith(last, 0, len(body) - 1):
        return body.count(b'"', 0, len(body) - 1 - len(last)) == _QUOTES
    before, _, behind = body.partition(last)
    return before.count(b'"') + behind.count(b'"') == _QUOTES


def slow_read(body: bytes) -> tuple[Envelope, float] | None:
    """Read the envelope of a valid body that the fast path did not accept.

    Return None if it is unreadable, or if its kind has no inbox (an imported pack may allow more
    kinds).
    """
    try:
        whole = orjson.loads(body)
        envelope = msgspec.convert(
            {**whole, "content": Raw(orjson.dumps(whole["content"]))}, Envelope
        )
        expires = parse_date_time(envelope.dateTimeExpires)
    except ValueError, TypeError, KeyError, RecursionError, msgspec.ValidationError:
        return None
    return (envelope, expires) if envelope.distributionKind in KIND_OF_DISTRIBUTION else None


class _Identified(Struct):
    distributionID: str


_decode_id = msgspec.json.Decoder(_Identified).decode
"""Decodes the id alone, so that refusing a message is cheap whatever else the body contains."""


def reference_id(body: bytes) -> str:
    """Return the distributionID to quote in an error report about a body.

    Try to parse the body, then scan its raw bytes. If both fail, return a placeholder.
    """
    try:
        return cut(_decode_id(body).distributionID) or scan_reference(body)
    except ValueError, RecursionError:  # msgspec's errors too
        return scan_reference(body)


def scan_reference(body: bytes) -> str:
    """Find the distributionID in the raw bytes, or return a placeholder.

    This takes linear time and does not parse the body, so it is safe for poison messages.
    """
    match = _REFERENCE_IN_BYTES.search(body)
    while match is not None:
        if match[1]:
            return cut(match[1].decode("utf-8", "replace"))
        if _CLOSING_TAG.match(body, match.end()):
            return cut(match[2].rstrip().decode("utf-8", "replace"))
        match = _REFERENCE_IN_BYTES.search(body, match.start(2))
    return NO_REFERENCE


def scan_answered(body: bytes) -> list[str]:
    """Scan raw bytes for the ids that acknowledgements and error reports refer to.

    The distributionKind is ignored, because a wrong kind may be the reason that the body is
    refused.
    """
    in_xml = islice(_ANSWERED_IN_XML.finditer(body), _SCANNED_REFERENCES_MAX)
    identifiers = [match[1].decode("utf-8", "replace") for match in in_xml if match[1].strip()]
    for match in islice(_ANSWERED_IN_JSON.finditer(body), _SCANNED_REFERENCES_MAX):
        with suppress(orjson.JSONDecodeError):
            identifiers.append(orjson.loads(match[1]))
    return identifiers


def scan_kind(body: bytes) -> str:
    """Find the distributionKind in the raw bytes; return "" if it is missing or unknown."""
    # The first match is the envelope's; the content may quote another.
    match = _KIND_IN_BYTES.search(body)
    kind = "" if match is None else (match[1] or match[2]).decode("ascii")
    return kind if kind in KIND_OF_DISTRIBUTION else ""


def scan_sender(body: bytes) -> str:
    """Find the senderID in the raw bytes; return "" if there is none."""
    match = _SENDER_IN_BYTES.search(body)
    return (match[1] or match[2]).decode("utf-8", "replace") if match is not None else ""


def scan_traffic(body: bytes, pack: Pack) -> Traffic:
    """Tell the kind of traffic from the raw bytes, for a message whose content is not validated.

    An answer is recognised by its distributionKind. A message is a position only if it is small
    enough to scan, and has the root element of a position and of no other use case. Any other
    message, even a status, counts as a case.
    """
    traffic = traffic_of(scan_kind(body), "")
    if traffic is not Traffic.ANSWER and _has_only(_POSITION_USE_CASES, body, pack):
        return Traffic.POSITION
    return traffic


def scan_harmless(body: bytes, pack: Pack) -> bool:
    """Return whether the raw bytes are an exercise, or only positions and requests for them."""
    status = _STATUS_IN_BYTES.search(body)
    is_exercise = status is not None and b"Exercise" in status.groups()
    return is_exercise or _has_only(HARMLESS_USE_CASES, body, pack)


def _has_only(use_cases: frozenset[str], body: bytes, pack: Pack) -> bool:
    """Return whether a body has the root element of one of these use cases, and of no other."""
    if len(body) > _SCANNED_POSITION_MAX_BYTES:
        return False
    of_wanted, of_others = _roots_of(use_cases, pack)
    return bool(of_wanted.search(body)) and not of_others.search(body)


@lru_cache(maxsize=32)
def _roots_of(use_cases: frozenset[str], pack: Pack) -> tuple[re.Pattern[bytes], re.Pattern[bytes]]:
    """Return patterns for the root elements of these use cases, and of the pack's other ones."""
    wanted: list[str] = []
    others: list[str] = []
    for each in pack.manifest.use_cases:
        (wanted if each.model in use_cases else others).append(re.escape(each.root))

    def pattern(roots: list[str]) -> re.Pattern[bytes]:
        # A name ends with a quote in JSON, and with a bracket in XML. `(?!)` matches nothing.
        return re.compile(f'(?:{"|".join(roots) or "(?!)"})[">]'.encode())

    return pattern(wanted), pattern(others)


def is_error_report(body: bytes) -> bool:
    """Return whether the raw bytes look like an error report, valid or not.

    Reports are never answered with reports: two hubs that refused each other's would loop for ever.
    """
    return scan_kind(body) == "Error" and _HOLDS_ERROR.search(body) is not None


def quotes_a_position(error_report: bytes) -> bool:
    """Return whether a client's raw error report quotes a position or a request for one."""
    return _QUOTES_POSITION.search(error_report) is not None


# ---- the whole message ---------------------------------------------------------------------------

Explain = Callable[[Sequence[Fault]], Cause]
"""A function that turns validation errors into the text of an error report."""


class ValidMessage(Struct):
    """A message that has passed validation against the schemas.

    `text` is its JSON: the body itself, or the JSON equivalent of an XML body. `expires` is in
    epoch seconds. `warnings`, such as a code that is not in its code list, do not cause a refusal.
    """

    envelope: Envelope
    expires: float
    use_cases: tuple[str, ...]
    warnings: tuple[Fault, ...]
    text: bytes
    parsed: dict[str, Any] | None = None
    """The parsed form of `text`, if reading has made one. Use `take_parsed`."""
    has_usual_envelope: bool = True
    """Whether the envelope was accepted without the pack, as it would be with any other."""

    def take_parsed(self) -> dict[str, Any] | None:
        """Return `parsed` and forget it, so that the caller may change it."""
        parsed = self.parsed
        self.parsed = None
        return parsed


class Unread(Struct, frozen=True):
    """A body that failed to parse or validate. `envelope` is set if that part was readable.

    `use_cases` are the models that the body claims to have, as far as that can be read.
    """

    code: Code
    cause: str
    reference: str
    envelope: Envelope | None
    use_cases: tuple[str, ...] = ()
    faults: Sequence[Fault] = ()


def read_xml(body: bytes, pack: Pack) -> ValidMessage | Unread:
    """Convert an XML body to JSON, then validate it like `read_json`."""

    def explain(faults: Sequence[Fault]) -> Cause:
        text = cause_of(in_elements(faults, pack.manifest.envelope.root))
        text.broken_rules = broken_rules(name_repeated_elements(faults), pack)
        return text

    try:
        mapped = pack.xml.read_message(body)
    except ContentFaults as refused:
        text = _explained(refused.faults, pack, explain)
        return Unread(Code.INVALID_MESSAGE, text, scan_reference(body), None, (), refused.faults)
    if not mapped.faults:
        result = read_json(mapped.json, pack, explain)
        if isinstance(result, ValidMessage):
            result.warnings = mapped.warnings + result.warnings
            result.parsed = mapped.value
        return result
    faults = mapped.all_faults(pack.validate_message(mapped.json, mapped.value).faults)
    return _refused(mapped.json, fast_read(mapped.json), faults, pack, explain)


def read_envelope(body: bytes, written_in: Format, pack: Pack) -> tuple[Envelope, float] | None:
    """Return the envelope and its expiry without validating the content.

    Return None if `fast_read` cannot read the envelope.
    """
    if written_in is Format.JSON:
        return fast_read(body)
    try:
        return fast_read(pack.xml.read_message(body).json)
    except ContentFaults:
        return None


def read_json(text: bytes, pack: Pack, explain: Explain = cause_of) -> ValidMessage | Unread:
    """Parse and validate a JSON body.

    A body that fails gives `Unread`, with the error code for an invalid message (300) if it breaks
    the schemas, or for an unrecognised format (102) if it or its envelope cannot be parsed.
    """
    if is_crowded_json(text):
        quick = fast_read(text)
        reference = cut(quick[0].distributionID) if quick else scan_reference(text)
        return Unread(
            Code.INVALID_MESSAGE,
            _explained((CROWDED,), pack, explain),
            reference,
            quick[0] if quick else None,
            faults=(CROWDED,),
        )
    quick = plain_read(text)
    verdict = None if quick is None else pack.validate_content(quick[0].content)
    if verdict is None or _is_unparsable(verdict.faults):
        # `plain_read` may have sliced out something other than the content.
        quick = fast_read(text)
        is_usual = quick is not None and is_plain(text, quick[0].content)
        verdict = pack.validate_content(quick[0].content) if quick and is_usual else None
    if quick is not None and verdict is not None and not verdict.faults:
        return ValidMessage(*quick, verdict.models, verdict.warnings, text)

    faults = () if verdict is None else verdict.faults
    if not faults or _is_unparsable(faults):  # its line would count from the content's start
        faults = pack.validate_message(text).faults or faults
    if faults:
        return _refused(text, quick, faults, pack, explain)
    return _read_unusual(text, pack, explain)


def _read_unusual(text: bytes, pack: Pack, explain: Explain) -> ValidMessage | Unread:
    """Read a body that the pack accepts, but whose envelope the fast parsers do not."""
    slow = slow_read(text)
    if slow is None:
        return Unread(
            Code.UNRECOGNIZED_MESSAGE_FORMAT, cause("unreadable"), reference_id(text), None
        )
    verdict = pack.validate_content(slow[0].content)
    if verdict.faults:
        return _refused(text, slow, verdict.faults, pack, explain)
    return ValidMessage(*slow, verdict.models, verdict.warnings, text, has_usual_envelope=False)


def _is_unparsable(faults: Sequence[Fault]) -> bool:
    return bool(faults) and faults[0].rule in _NO_JSON


def _refused(
    text: bytes,
    quick: tuple[Envelope, float] | None,
    faults: Sequence[Fault],
    pack: Pack,
    explain: Explain,
) -> Unread:
    code = Code.UNRECOGNIZED_MESSAGE_FORMAT if _is_unparsable(faults) else Code.INVALID_MESSAGE
    envelope = None if quick is None else quick[0]
    if envelope is None:
        reference = reference_id(text)
    else:
        reference = cut(envelope.distributionID) or scan_reference(text)
    explained = _explained(faults, pack, explain)
    return Unread(code, explained, reference, envelope, use_cases_in(text, pack), faults)


def _explained(faults: Sequence[Fault], pack: Pack, explain: Explain) -> Cause:
    text = explain(faults)
    text.broken_rules = text.broken_rules or broken_rules(faults, pack)
    return text
