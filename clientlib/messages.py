"""Reads, builds, readdresses and prints message bodies, in JSON or XML, for a client.

Reading never fails: a field that cannot be read is empty. Entities in an XML body are never
expanded. Only `sample_case` does I/O.
"""

import codecs
import re
from collections.abc import Mapping
from datetime import datetime, timedelta
from typing import Any, Final

import orjson
from lxml import etree
from msgspec import Struct

from examples import MESSAGES
from router.names import KIND_OF_DISTRIBUTION
from validators.xml.lexical import token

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
"""The model's name for each root element of a use case.

With this table, a client can name a message's use case without loading the schemas.
"""
KIND_OF_ROOT: Final = {"reference": "Ack", "error": "Error"}
"""The distributionKind of each use case that is no Report, by its root element."""

_RECIPIENT: Final = "descriptor/explicitAddress/explicitAddressValue"
_XML_MESSAGE: Final = "content/contentObject/contentXML/embeddedXMLContent/message"
_ABOUT: Final = {
    "reference": ("step", "distributionID"),
    "error": ("errorCode/statusCode", "errorCode/statusString", "referencedDistributionID"),
}


class Summary(Struct, frozen=True):
    """The fields of a message that a client needs. A missing field is ""."""

    content_type: str
    distribution_id: str = ""
    sender: str = ""
    recipient: str = ""
    status: str = ""
    distribution_kind: str = ""
    use_case: str = ""
    about: str = ""
    """What an acknowledgement or an error report says.

    That is its step (such as RECU, received) or its error code, then the id that it refers to.
    """

    @property
    def kind(self) -> str | None:
        """The kind (`message`, `ack` or `info`) that selects the message's routing key and inbox.

        It is None if the body has no known distributionKind.
        """
        return KIND_OF_DISTRIBUTION.get(self.distribution_kind)


class MessageIdentity(Struct, frozen=True):
    """The id, sender and time of sending to write into a new message."""

    distribution_id: str
    sender: str
    sent_at: datetime
    """When the message is sent. The value must have a UTC offset."""


def strip_bom(body: bytes) -> bytes:
    """Return the text as UTF-8 without a byte-order mark, which text editors on Windows add."""
    if body.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE)):
        return body.decode("utf-16", "replace").encode()
    return body.removeprefix(codecs.BOM_UTF8)


def summary(body: bytes) -> Summary:
    """Extract the ids, addresses and message type of a JSON or XML body."""
    body = strip_bom(body)
    is_xml = body.lstrip()[:1] == b"<"
    content_type = XML_TYPE if is_xml else JSON_TYPE
    try:
        envelope = _readable_xml(body) if is_xml else orjson.loads(body)
    except ValueError:
        return Summary(content_type)
    message = _find(envelope, _XML_MESSAGE) if is_xml else _message(envelope)
    root = next((name for name in USE_CASES if _find(message, name) is not None), "")
    about = (_value(message, f"{root}/{path}") for path in _ABOUT.get(root, ()))
    return Summary(
        content_type,
        distribution_id=_text(envelope, "distributionID"),
        sender=_text(envelope, "senderID"),
        recipient=_text(envelope, _RECIPIENT),
        status=_text(envelope, "distributionStatus"),
        distribution_kind=_text(envelope, "distributionKind"),
        use_case=USE_CASES.get(root, ""),
        about=" ".join(str(fact) for fact in about if isinstance(fact, str | int | float)),
    )


def use_case_of(envelope: dict[str, Any]) -> dict[str, Any]:
    """Return a JSON message's first content, under its type's name (`{"createCase": …}`), or {}."""
    return next(
        ({root: body} for root, body in _message(envelope).items() if root in USE_CASES), {}
    )


def _readable_xml(body: bytes) -> etree._Element:
    """Parse as much of an XML body as possible. Raises ValueError.

    A user may send broken XML on purpose, to see how the hub refuses it.
    """
    return _parse_xml(body.decode("utf-8", "replace").lstrip().encode(), recover=True)


def _parse_xml(body: bytes, *, recover: bool = False) -> etree._Element:
    parser = etree.XMLParser(
        encoding="utf-8", resolve_entities=False, strip_cdata=False, recover=recover
    )
    try:
        return etree.fromstring(body, parser)
    except etree.XMLSyntaxError:
        raise ValueError("not XML") from None


def _find(node: Any, path: str) -> Any:
    """Return the JSON value or the first XML element at a path, or None."""
    for name in path.split("/"):
        if isinstance(node, etree._Element):
            node = node.find(f"{{*}}{name}")
        else:
            node = node.get(name) if isinstance(node, dict) else None
    return node


def _value(node: Any, path: str) -> object:
    found = _find(node, path)
    return token(found.text or "") if isinstance(found, etree._Element) else found


def _text(node: Any, path: str) -> str:
    return found if isinstance(found := _value(node, path), str) else ""


def _message(envelope: object) -> dict[str, Any]:
    """Return the message of a JSON envelope's first content element, or {}."""
    content = _find(envelope, "content")
    first = content[0] if isinstance(content, list) and content else None
    inner = _find(first, "jsonContent/embeddedJsonContent/message")
    return inner if isinstance(inner, dict) else {}


# ---- making a new message of an old one ----------------------------------------------------------


def new_id(client_id: str, unique: str) -> str:
    """Build a distributionID. The hub requires the client's id as its prefix."""
    return f"{client_id}_{unique}"


def date_time(moment: datetime) -> str:
    """Format a date as the models require: whole seconds, offset `+hh:mm`."""
    return moment.isoformat(timespec="seconds")


def short_name(client_id: str) -> str:
    """Return a party's display name, derived from its id.

    For example, fr.health.samu010 is "SAMU 01", and fr.fire.sdis-50 is "SDIS 50". The code of a
    SAMU (an ambulance service's call centre) is the number of its département (a French district)
    and a third character, which is 0 if the département has only one SAMU. Only that 0 is dropped
    (docs/reference/national.md#names). A robot's name begins with "Robot". For an id of another
    form, the name is the id's last part.
    """
    last_part = client_id.rpartition(".")[2]
    robot = re.fullmatch(r"robot[-_]?(.*)", last_part, re.IGNORECASE)
    if robot:
        service = {"fr.health": "SAMU", "fr.fire": "SDIS"}.get(
            ".".join(client_id.split(".")[:2]), ""
        )
        return " ".join(filter(None, ("Robot", service, robot[1])))
    control_room = re.fullmatch(r"(sdis|samu|codis)[-_]?(\d\w*)", last_part, re.IGNORECASE)
    if control_room is None:
        return last_part
    service = control_room[1].upper()
    code = control_room[2]
    if service == "SAMU" and len(code) == 3:
        code = code.removesuffix("0")
    return f"{service} {code}"


def party(client_id: str) -> dict[str, str]:
    """Build the `sender` or `recipient` object for the header (RC-DE) inside a message."""
    return {"name": client_id.rpartition(".")[2], "URI": f"{ADDRESS_SCHEME}:{client_id}"}


def new_message(
    fresh: MessageIdentity,
    recipient: str,
    kind: str,
    status: str,
    content: dict[str, Any],
    *,
    has_header: bool = True,
) -> bytes:
    """Wrap a message's content (`{"createCase": …}`) in a JSON envelope, and return the body.

    `has_header` is false for the models that do not include the header RC-DE.
    """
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
            "explicitAddress": {
                "explicitAddressScheme": ADDRESS_SCHEME,
                "explicitAddressValue": recipient,
            },
        },
        "content": [{"jsonContent": {"embeddedJsonContent": {"message": message}}}],
    }
    return orjson.dumps(envelope)


def readdress(body: bytes, fresh: MessageIdentity | None, recipient: str) -> bytes:
    """Return the body with a new identity (id, sender, dates) and a new recipient.

    `fresh=None` keeps the identity, and `recipient=""` keeps the recipient. In JSON the header
    inside the message changes too; in XML only the envelope does. Raises ValueError if the body is
    neither a JSON object nor XML, or if it has no place for the recipient or, in XML, for a field
    of the identity.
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
    address = _find(envelope, "descriptor/explicitAddress")
    if not isinstance(address, dict):
        raise ValueError("no descriptor.explicitAddress to put the recipient in")
    address["explicitAddressValue"] = recipient


def _readdressed_xml(body: bytes, fresh: MessageIdentity | None, recipient: str) -> bytes:
    fields = {} if fresh is None else _fresh_fields(fresh)
    if recipient:
        fields[_RECIPIENT] = recipient
    envelope = _parse_xml(body)
    for path, text in fields.items():
        if (element := _find(envelope, path)) is None:
            raise ValueError(f"no {path} in the envelope")
        element.text = text
    return etree.tostring(envelope.getroottree(), encoding="UTF-8", xml_declaration=True)


def sample_case() -> bytes:
    """Return a valid message that describes an emergency case (the model RC-EDA).

    Its people and places are invented, and its id and dates are old.

    It is a fire-service case from `fr.fire.nexsis.sdis-50` to `fr.health.hub.samu050`.
    """
    return (MESSAGES / "case.json").read_bytes()


# ---- as text for a terminal ----------------------------------------------------------------------

_CONTROL: Final = re.compile(r"[\x00-\x08\x0b-\x1f\x7f-\x9f\u2028\u2029\u202a-\u202e\u2066-\u2069]")
"""Matches the characters that could move a terminal's cursor, or hide or forge a line."""
_REPLACEMENT: Final = "\N{REPLACEMENT CHARACTER}"


def printable(text: str) -> str:
    """Return untrusted text as one line, with its control characters replaced."""
    text = _CONTROL.sub(_REPLACEMENT, text.replace("\n", " ").replace("\t", " "))
    return text.encode("utf-8", "replace").decode()


def printable_body(body: bytes) -> str:
    """Return a body with its control characters replaced, except for newlines and tabs."""
    return _CONTROL.sub(_REPLACEMENT, body.decode("utf-8", "replace").replace("\r\n", "\n"))
