"""Reads the fields of a message body, in JSON or XML, for a client. No I/O.

`summary` never fails: a field that cannot be read is empty. Entities in an XML body are never
expanded.
"""

from collections.abc import Mapping
from typing import Any, Final

import orjson
from lxml import etree
from msgspec import Struct

from router.names import KIND_OF_DISTRIBUTION
from validators.documents import format_of
from validators.reading import BYTE_ORDER_MARK
from validators.xml.lexical import token

JSON_TYPE: Final = "application/json"
XML_TYPE: Final = "application/xml"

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

RECIPIENT_PATH: Final = "descriptor/explicitAddress/explicitAddressValue"
XML_MESSAGE: Final = "content/contentObject/contentXML/embeddedXMLContent/message"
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


def summary(body: bytes) -> Summary:
    """Extract the ids, addresses and message type of a JSON or XML body."""
    # The hub takes the mark in XML. JSON that has it still needs a routing key, to be refused.
    body = body.removeprefix(BYTE_ORDER_MARK)
    is_xml = format_of(body) == "xml"
    content_type = XML_TYPE if is_xml else JSON_TYPE
    try:
        envelope = _readable_xml(body) if is_xml else orjson.loads(body)
    except ValueError:
        return Summary(content_type)
    message = find_field(envelope, XML_MESSAGE) if is_xml else json_message(envelope)
    root = next((name for name in USE_CASES if find_field(message, name) is not None), "")
    about = (_value(message, f"{root}/{path}") for path in _ABOUT.get(root, ()))
    return Summary(
        content_type,
        distribution_id=_text(envelope, "distributionID"),
        sender=_text(envelope, "senderID"),
        recipient=_text(envelope, RECIPIENT_PATH),
        status=_text(envelope, "distributionStatus"),
        distribution_kind=_text(envelope, "distributionKind"),
        use_case=USE_CASES.get(root, ""),
        about=" ".join(str(fact) for fact in about if isinstance(fact, str | int | float)),
    )


def use_case_of(envelope: dict[str, Any]) -> dict[str, Any]:
    """Return a JSON message's first content, under its type's name (`{"createCase": …}`), or {}."""
    return next(
        ({root: body} for root, body in json_message(envelope).items() if root in USE_CASES), {}
    )


def _readable_xml(body: bytes) -> etree._Element:
    """Parse as much of an XML body as possible. Raises ValueError.

    A user may send broken XML on purpose, to see how the hub refuses it.
    """
    return parse_xml(body.decode("utf-8", "replace").lstrip().encode(), recover=True)


def parse_xml(body: bytes, *, recover: bool = False) -> etree._Element:
    """Parse a UTF-8 body without expanding its entities. Raises ValueError."""
    parser = etree.XMLParser(
        encoding="utf-8", resolve_entities=False, strip_cdata=False, recover=recover
    )
    try:
        return etree.fromstring(body, parser)
    except etree.XMLSyntaxError:
        raise ValueError("not XML") from None


def find_field(node: Any, path: str) -> Any:
    """Return the JSON value or the first XML element at a path, or None."""
    for name in path.split("/"):
        if isinstance(node, etree._Element):
            node = node.find(f"{{*}}{name}")
        else:
            node = node.get(name) if isinstance(node, dict) else None
    return node


def _value(node: Any, path: str) -> object:
    found = find_field(node, path)
    return token(found.text or "") if isinstance(found, etree._Element) else found


def _text(node: Any, path: str) -> str:
    return found if isinstance(found := _value(node, path), str) else ""


def json_message(envelope: object) -> dict[str, Any]:
    """Return the message of a JSON envelope's first content element, or {}."""
    content = find_field(envelope, "content")
    first = content[0] if isinstance(content, list) and content else None
    inner = find_field(first, "jsonContent/embeddedJsonContent/message")
    return inner if isinstance(inner, dict) else {}
