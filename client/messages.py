"""Message bodies as a client reads, changes and prints them. Pure, but for the sample's file.

Reading never fails: a field that cannot be read is empty. An XML body is searched and never parsed, so that no entity
in it is expanded.
"""

import codecs
import re
from collections.abc import Mapping
from datetime import datetime, timedelta
from importlib.resources import files
from typing import Any, Final

import orjson
from msgspec import Struct

from router.names import KIND_OF_DISTRIBUTION

JSON_TYPE: Final = "application/json"
XML_TYPE: Final = "application/xml"
ADDRESS_SCHEME: Final = "hubex"
VALID_FOR: Final = timedelta(days=1)

USE_CASES: Final[Mapping[str, str]] = {
    "distributionElement": "RC-DE",
    "createCase": "RC-EDA",
    "createCaseHealth": "RS-EDA",
    "createCaseHealthUpdate": "RS-EDA-MAJ",
    "reference": "RC-REF",
    "emsi": "EMSI",
    "resourcesInfo": "RS-RI",
    "resourcesInfoCisu": "RC-RI",
    "resourcesEngagement": "RS-ER",
    "resourcesStatus": "RS-SR",
    "resourcesRequest": "RS-DR",
    "resourcesResponse": "RS-RR",
    "rpis": "RS-RPIS",
    "interventionReport": "RS-BPV",
    "documentLink": "RS-URL",
    "geoPositionsUpdate": "GEO-POS",
    "geoResourcesRequest": "GEO-REQ",
    "geoResourcesDetails": "GEO-RES",
    "appointment": "RS-SAS-RDV",
    "technical": "TECHNICAL",
    "technicalNoreq": "TECHNICAL_NOREQ",
    "customContent": "customContent",
    "error": "RS-ERROR",
}
"""The root element of a use case -> its model, so that a client needs no schemas to name a message."""

_XML_FIELDS: Final = (
    "distributionID",
    "senderID",
    "explicitAddressValue",
    "distributionStatus",
    "distributionKind",
    "dateTimeSent",
    "dateTimeExpires",
)
_XML_FIELD: Final = {
    name: re.compile(rf"(<(?:[\w.-]{{1,64}}:)?{name}(?:\s[^<>]{{0,1024}})?>)([^<]{{0,1024}})(</)".encode())
    for name in _XML_FIELDS
}
_XML_USE_CASE: Final = re.compile(
    rf"<(?:[\w.-]{{1,64}}:)?({'|'.join(sorted(USE_CASES, key=len, reverse=True))})[\s>]".encode()
)


class Summary(Struct, frozen=True):
    """The fields of a message that a client needs; "" where there is none."""

    content_type: str
    distribution_id: str = ""
    sender: str = ""
    recipient: str = ""
    status: str = ""
    distribution_kind: str = ""
    use_case: str = ""
    about: str = ""
    """For RC-REF and RS-ERROR: the step or the error code, and the distributionID that it refers to."""

    @property
    def kind(self) -> str | None:
        """The kind of its routing key and inbox, or None if the body does not say."""
        return KIND_OF_DISTRIBUTION.get(self.distribution_kind)


class MessageIdentity(Struct, frozen=True):
    """The identity of a new message."""

    distribution_id: str
    sender: str
    sent_at: datetime
    """Must have a UTC offset."""


def strip_bom(body: bytes) -> bytes:
    """Return the text as UTF-8 without a byte-order mark, which text editors on Windows add."""
    if body.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE)):
        return body.decode("utf-16", "replace").encode()
    return body.removeprefix(codecs.BOM_UTF8)


def summary(body: bytes) -> Summary:
    """Extract the ids, addresses and use case of a JSON or XML body."""
    body = strip_bom(body)
    if body.lstrip()[:1] == b"<":
        return _xml_summary(body)
    try:
        envelope = orjson.loads(body)
    except ValueError:
        return Summary(JSON_TYPE)
    if not isinstance(envelope, dict):
        return Summary(JSON_TYPE)
    message = _message(envelope)
    root = next((key for key in message if key in USE_CASES), "")
    content = message.get(root)
    return Summary(
        JSON_TYPE,
        distribution_id=_text(envelope, "distributionID"),
        sender=_text(envelope, "senderID"),
        recipient=_text(envelope, "descriptor", "explicitAddress", "explicitAddressValue"),
        status=_text(envelope, "distributionStatus"),
        distribution_kind=_text(envelope, "distributionKind"),
        use_case=USE_CASES.get(root, ""),
        about=_about(root, content if isinstance(content, dict) else {}),
    )


def use_case_of(envelope: dict[str, Any]) -> dict[str, Any]:
    """Return the first use case of a JSON message under its root (`{"createCase": …}`), or {}."""
    return next(({root: body} for root, body in _message(envelope).items() if root in USE_CASES), {})


def _about(root: str, content: dict[str, Any]) -> str:
    if root == "reference":
        facts: tuple[object, ...] = (content.get("step"), content.get("distributionID"))
    elif root == "error":
        code = content.get("errorCode")
        code = code if isinstance(code, dict) else {}
        facts = (code.get("statusCode"), code.get("statusString"), content.get("referencedDistributionID"))
    else:
        return ""
    return " ".join(str(fact) for fact in facts if isinstance(fact, str | int | float))


def _xml_summary(body: bytes) -> Summary:
    found = {name: _xml_text(body, name) for name in _XML_FIELDS}
    use_case = _XML_USE_CASE.search(body)
    return Summary(
        XML_TYPE,
        distribution_id=found["distributionID"],
        sender=found["senderID"],
        recipient=found["explicitAddressValue"],
        status=found["distributionStatus"],
        distribution_kind=found["distributionKind"],
        use_case=USE_CASES[use_case[1].decode()] if use_case else "",
    )


def _xml_text(body: bytes, name: str) -> str:
    match = _XML_FIELD[name].search(body)
    return match[2].decode("utf-8", "replace").strip() if match else ""


def _text(table: Any, *path: str) -> str:
    for name in path:
        if not isinstance(table, dict):
            return ""
        table = table.get(name)
    return table if isinstance(table, str) else ""


def _message(envelope: dict[str, Any]) -> dict[str, Any]:
    """Return the message of the first content element, or {}."""
    content = envelope.get("content")
    inner: Any = content[0] if isinstance(content, list) and content else None
    for name in ("jsonContent", "embeddedJsonContent", "message"):
        inner = inner.get(name) if isinstance(inner, dict) else None
    return inner if isinstance(inner, dict) else {}


# ---- making a new message of an old one ----------------------------------------------------------


def new_id(client_id: str, unique: str) -> str:
    """Build a distributionID. The hub requires the client's id as its prefix."""
    return f"{client_id}_{unique}"


def date_time(moment: datetime) -> str:
    """Format a date as the models require: whole seconds, offset `+hh:mm`."""
    return moment.isoformat(timespec="seconds")


def short_name(client_id: str) -> str:
    """Return a client's name as the pages show it: "SDIS 50" for fr.fire.nexsis.sdis-50."""
    last = client_id.rpartition(".")[2]
    found = re.fullmatch(r"(sdis|samu|codis)[-_]?0*(\d\w*)", last, re.IGNORECASE)
    return f"{found[1].upper()} {found[2]}" if found else last


def party(client_id: str) -> dict[str, str]:
    """Build a `sender` or `recipient` of the message's own header (RC-DE)."""
    return {"name": client_id.rpartition(".")[2], "URI": f"{ADDRESS_SCHEME}:{client_id}"}


def new_message(
    fresh: MessageIdentity, recipient: str, kind: str, status: str, content: dict[str, Any], *, has_header: bool = True
) -> bytes:
    """Wrap a use case (`{"createCase": …}`) in a JSON envelope. Some models have no header (RC-DE)."""
    sent = date_time(fresh.sent_at)
    header = {
        "messageId": fresh.distribution_id,
        "sender": party(fresh.sender),
        "sentAt": sent,
        "kind": kind,
        "status": status,
        "recipient": [party(recipient)],
    }
    message = {**(header if has_header else {}), **content}
    envelope = {
        **_fresh_fields(fresh),
        "distributionStatus": status,
        "distributionKind": kind,
        "descriptor": {
            "language": "fr-FR",
            "explicitAddress": {"explicitAddressScheme": ADDRESS_SCHEME, "explicitAddressValue": recipient},
        },
        "content": [{"jsonContent": {"embeddedJsonContent": {"message": message}}}],
    }
    return orjson.dumps(envelope)


def readdress(body: bytes, fresh: MessageIdentity | None, recipient: str) -> bytes:
    """Return the body with a new identity (id, sender, dates) and recipient. None and "" keep the old ones.

    In JSON the message's own header changes too, in XML only the envelope. Raises ValueError when the body is neither a
    JSON object nor XML.
    """
    body = strip_bom(body)
    if body.lstrip()[:1] == b"<":
        return _readdressed_xml(body, fresh, recipient)
    envelope = orjson.loads(body)
    if not isinstance(envelope, dict):
        raise ValueError("not a JSON object")
    header = _message(envelope)
    if fresh is not None:
        envelope.update(_fresh_fields(fresh))
        _replace_known(
            header,
            messageId=fresh.distribution_id,
            sender=party(fresh.sender),
            sentAt=date_time(fresh.sent_at),
        )
    if recipient:
        _set_recipient(envelope, recipient)
        _replace_known(header, recipient=[party(recipient)])
    return orjson.dumps(envelope)


def _fresh_fields(fresh: MessageIdentity) -> dict[str, str]:
    return {
        "distributionID": fresh.distribution_id,
        "senderID": fresh.sender,
        "dateTimeSent": date_time(fresh.sent_at),
        "dateTimeExpires": date_time(fresh.sent_at + VALID_FOR),
    }


def _replace_known(table: dict[str, Any], **values: Any) -> None:
    for name in table.keys() & values.keys():
        table[name] = values[name]


def _set_recipient(envelope: dict[str, Any], recipient: str) -> None:
    descriptor = envelope.get("descriptor")
    address = descriptor.get("explicitAddress") if isinstance(descriptor, dict) else None
    if not isinstance(address, dict):
        raise ValueError("no descriptor.explicitAddress to put the recipient in")
    address["explicitAddressValue"] = recipient


def _readdressed_xml(body: bytes, fresh: MessageIdentity | None, recipient: str) -> bytes:
    fields = {} if fresh is None else _fresh_fields(fresh)
    if recipient:
        fields["explicitAddressValue"] = recipient
    for name, text in fields.items():
        escaped = text.replace("&", "&amp;").replace("<", "&lt;").encode()
        body, found = _XML_FIELD[name].subn(lambda m, t=escaped: m[1] + t + m[3], body, count=1)  # type: ignore[misc]
        if not found:
            raise ValueError(f"no {name} in the envelope")
    return body


def sample_case() -> bytes:
    """Return a valid RC-EDA with invented people and places, and an old id and dates.

    It is a fire-service case from `fr.fire.nexsis.sdis-50` to `fr.health.hub.samu050`.
    """
    return files("client").joinpath("rc_eda.json").read_bytes()


# ---- as text for a terminal ----------------------------------------------------------------------

_CONTROL: Final = re.compile(r"[\x00-\x08\x0b-\x1f\x7f-\x9f\u2028\u2029\u202a-\u202e\u2066-\u2069]")
"""Characters that could move the cursor, or hide or forge a line."""
_REPLACEMENT: Final = "\N{REPLACEMENT CHARACTER}"


def printable(text: str) -> str:
    """Return untrusted text as one line, with its control characters replaced."""
    text = _CONTROL.sub(_REPLACEMENT, text.replace("\n", " ").replace("\t", " "))
    return text.encode("utf-8", "replace").decode()


def printable_body(body: bytes) -> str:
    """Return a body with its control characters replaced, except for newlines and tabs."""
    return _CONTROL.sub(_REPLACEMENT, body.decode("utf-8", "replace").replace("\r\n", "\n"))
