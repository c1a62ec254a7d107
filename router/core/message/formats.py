"""Detects a message's format, JSON or XML, and converts it to the other (docs/protocol.md#formats).

A change of format adds no data. It changes only the values that XML cannot carry, and lists those
fields.
"""

import re
from typing import Final

from router.amqp.properties import Properties
from router.conversions.context import Element
from router.conversions.refusals import NotConvertible
from router.conversions.to_xml import write_xml
from router.core.directory.clients import Client, Format
from router.core.protocol.error_codes import cause, cause_of
from validators import Pack
from validators.xml import TooLong, Unwritable

JSON_TYPE = "application/json"
XML_TYPE = "application/xml"
CONTENT_TYPE = {Format.JSON: JSON_TYPE, Format.XML: XML_TYPE}
FORMATS: Final = {JSON_TYPE: Format.JSON, XML_TYPE: Format.XML}


def written_in(properties: Properties | None, client: Client | None) -> Format | None:
    """Return the format that the AMQP content type declares, or None if neither JSON nor XML.

    For a client that is not a health service, every content type other than JSON counts as XML.
    """
    content_type = properties.content_type if properties is not None else None
    if content_type in FORMATS:
        return FORMATS[content_type]
    is_health = client is None or client.is_health
    return FORMATS.get(_plain(content_type), None if is_health else Format.XML)


def _plain(content_type: str | None) -> str:
    """Return a content type in lower case, without its parameters."""
    return (content_type or "").partition(";")[0].strip().lower()


def convert_format(
    text: bytes, wanted: Format, pack: Pack, max_bytes: int, parsed: Element | None = None
) -> tuple[bytes, tuple[str, ...]]:
    """Write the JSON of a valid message in the wanted format.

    Return the new body, and the fields whose values had to change. Raises NotConvertible if the
    body would exceed `max_bytes`, or cannot be written as XML. `parsed` is the parsed form of
    `text`, if the caller has it.
    """
    try:
        body, lost = (
            (text, ())
            if wanted is Format.JSON
            else write_xml(text, pack, max_bytes=max_bytes, parsed=parsed)
        )
        if len(body) > max_bytes:
            raise TooLong(max_bytes)
    except TooLong:
        raise NotConvertible(cause("converted_too_large", limit=max_bytes)) from None
    except Unwritable as error:
        raise NotConvertible(cause_of(error.faults)) from None
    return body, lost


def write_xml_anew(body: bytes, pack: Pack, max_bytes: int) -> bytes:
    """Return a valid XML body with nothing but its checked fields.

    Raises NotConvertible if the result would exceed `max_bytes`.
    """
    try:
        return pack.xml.copy_message(body, max_bytes)
    except TooLong:
        raise NotConvertible(cause("converted_too_large", limit=max_bytes)) from None


_BYTE_ORDER_MARK: Final = b"\xef\xbb\xbf"
_DECLARED: Final = re.compile(
    rb"""((?:\xef\xbb\xbf)?<\?xml\s[^>]{0,99}?encoding\s{0,99}=\s{0,99}["'])([^"']{1,99})"""
).match


def normalize_xml_prolog(xml: bytes) -> bytes:
    """Remove a byte-order mark, and correct the declared encoding to UTF-8.

    Many XML parsers fail on a byte-order mark or a wrong declaration: .NET declares `utf-16`, and
    Python `utf8`. The rest of the body is unchanged.
    """
    declared = _DECLARED(xml)
    if declared is not None and declared[2].lower() != b"utf-8":
        xml = declared[1] + b"UTF-8" + xml[declared.end() :]
    return xml.removeprefix(_BYTE_ORDER_MARK)
