"""Extracts what the pages show from message bodies. No I/O, and no body makes it raise."""

import math
import re
from contextlib import suppress
from hashlib import sha256
from typing import Final

import orjson
from lxml import etree
from msgspec.structs import replace

from clientlib.messages import summary, use_case_of
from router.core.directory.clients import Client
from router.core.directory.clients import Format as ClientFormat
from router.core.message.envelope import reference_id
from router.core.protocol.message_ids import case_id_in
from router.names import NO_REFERENCE
from validators import Pack
from validators.case import Case, fold_case
from validators.documents import Format, convert_document, judge
from validators.xml.writing import Unwritable
from web.sandbox.messages.rows import MessageRow, id_of_digest, new_message

TITLE_CHARACTERS: Final = 120
_XML_DECLARATION: Final = re.compile(r"\ufeff?<\?xml\s[^>]*>")


def message_of(body: bytes, pack: Pack, vhost: str, publisher: str) -> MessageRow:
    """Build the list entry for a body. `publisher` is "" for the hub's own reports."""
    read = summary(body)
    text = judge(pack, body).json or b""
    error_text, _, about = summary(text).about.rpartition(" ")
    return new_message(
        vhost,
        read.distribution_id,
        read.sender,
        read.recipient,
        publisher or read.sender,
        kind=read.distribution_kind,
        use_case=read.use_case,
        case_id=case_id_in(text, read.use_case),
        about=about,
        is_exercise=read.status == "Exercise",
        title=title(text, pack) or error_text[:TITLE_CHARACTERS],
    )


def published_message(body: bytes, pack: Pack, vhost: str, publisher: str) -> MessageRow:
    """Build the list entry for a body that a client publishes.

    The entry has the id that the hub's events will use, even if the body has no readable id.
    """
    message = message_of(body, pack, vhost, publisher)
    identifier = message.id or reference_id(body)
    if identifier == NO_REFERENCE:
        identifier = id_of_digest(publisher, sha256(body).hexdigest())
    return replace(message, id=identifier, sender=publisher)


def written_in(wanted: Format, pack: Pack, body: bytes) -> bytes:
    """Convert a body to this format. Leave it unchanged if it is invalid or cannot be converted."""
    judged = judge(pack, body)
    with suppress(Unwritable):
        return (
            body
            if judged.format == wanted or judged.faults
            else convert_document(pack, judged, wanted)
        )
    return body


def as_published(client: Client, pack: Pack, body: bytes) -> bytes:
    """Return the body that the page publishes: converted to XML if the client uses XML."""
    return written_in("xml", pack, body) if client.wire_format is ClientFormat.XML else body


def indented_xml(text: str) -> str:
    """Put each element of a valid XML message on its own line. No value changes."""
    # The hub reads UTF-8 whatever the declaration says (validators/xml/parsing.py).
    parser = etree.XMLParser(encoding="utf-8", resolve_entities=False, strip_cdata=False)
    try:
        tree = etree.fromstring(text.encode(), parser).getroottree()
    except etree.XMLSyntaxError:
        return text
    etree.indent(tree)
    elements = etree.tostring(tree, encoding="unicode")
    declaration = _XML_DECLARATION.match(text)
    return f"{declaration[0]}\n{elements}" if declaration else elements


def cause_in(body: bytes, pack: Pack) -> str:
    """Return the `errorCause` of an error report; "" for any other body."""
    try:
        content = orjson.loads(judge(pack, body).json or b"")["content"][0]
        message = content["jsonContent"]["embeddedJsonContent"]["message"]
        return _text(message["error"]["errorCause"])
    except ValueError, LookupError, TypeError:
        return ""


def request_in(body: bytes, pack: Pack) -> str:
    """Return the id of the request for resources that a body makes; "" for any other body."""
    try:
        content = use_case_of(orjson.loads(judge(pack, body).json or b""))
        return _text(content["resourcesRequest"]["request"]["requestId"])
    except ValueError, LookupError, TypeError:
        return ""


def title(text: bytes, pack: Pack) -> str:
    """Return the title of the case as one JSON message tells it, or "" if it is not JSON."""
    try:
        return title_of(fold_case([orjson.loads(text)], math.inf, [pack]))
    except orjson.JSONDecodeError:
        return ""


def title_of(case: Case) -> str:
    """Return a case's reason and town, like "Malaise, Nantes", or "" if it has neither.

    The town alone is a title only if the case's opening is known, which might have given a reason.
    """
    reason = (case.reason.label or case.reason.code) if case.reason else ""
    town = case.place.city if reason or case.is_opened else ""
    return ", ".join(filter(None, (reason, town)))[:TITLE_CHARACTERS]


def _text(value: object) -> str:
    return value if isinstance(value, str) else ""
