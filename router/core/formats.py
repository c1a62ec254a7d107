"""JSON and XML, the two formats of one message (docs/protocol.md#formats): which one it has, and the other one.

A change of format adds nothing. It changes only what XML cannot carry, and names those fields.
"""

import re
from typing import Final

from router.amqp.properties import Properties
from router.conversions.refusals import NotConvertible
from router.conversions.to_xml import write_xml
from router.core.clients import Client, Format
from router.core.error_codes import cause, cause_of
from validators import Pack
from validators.xml import Unwritable

JSON_TYPE, XML_TYPE = "application/json", "application/xml"
CONTENT_TYPE = {Format.JSON: JSON_TYPE, Format.XML: XML_TYPE}
FORMATS: Final = {JSON_TYPE: Format.JSON, XML_TYPE: Format.XML}


def written_in(properties: Properties | None, client: Client | None) -> Format | None:
    """The format that a client's message has by its content type; None when that is neither."""
    content_type = properties.content_type if properties is not None else None
    if content_type in FORMATS:
        return FORMATS[content_type]
    if _is_partners_xml(content_type):
        return Format.XML if client is not None and not client.is_health else None
    return FORMATS.get(_plain(content_type))


def _is_partners_xml(content_type: str | None) -> bool:
    """Whether this content type means XML when a partner hub writes it: `text/xml`, or none."""
    return not content_type or _plain(content_type) == "text/xml"


def _plain(content_type: str | None) -> str:
    """Without parameters, in lower case."""
    return (content_type or "").partition(";")[0].strip().lower()


def converted(text: bytes, wanted: Format, pack: Pack, max_bytes: int) -> tuple[bytes, tuple[str, ...]]:
    """Write the JSON of a valid message in the wanted format; return it with the fields that had to change. Raises
    NotConvertible."""
    try:
        body, lost = (text, ()) if wanted is Format.JSON else write_xml(text, pack)
    except Unwritable as error:
        raise NotConvertible(cause_of(error.faults)) from None
    if len(body) > max_bytes:
        raise NotConvertible(cause("converted_too_large", limit=max_bytes))
    return body, lost


_BYTE_ORDER_MARK: Final = b"\xef\xbb\xbf"
_DECLARED: Final = re.compile(
    rb"""((?:\xef\xbb\xbf)?<\?xml\s[^>]{0,99}?encoding\s{0,99}=\s{0,99}["'])([^"']{1,99})"""
).match


def readable(xml: bytes) -> bytes:
    """XML as it came, but for two things in front of it that many readers fail on: a byte-order mark, and a declaration
    of another encoding than the UTF-8 that it is in (.NET writes `utf-16` and Python `utf8`)."""
    declared = _DECLARED(xml)
    if declared is not None and declared[2].lower() != b"utf-8":
        xml = declared[1] + b"UTF-8" + xml[declared.end() :]
    return xml.removeprefix(_BYTE_ORDER_MARK)
