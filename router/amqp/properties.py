"""AMQP basic properties as bytes: read once, and written anew for each output.

Law (docs/delivery.md#hub-headers): an output has its content type, the client's `message_id` and
`correlation_id` where they are text, and the headers that its caller gives. No other property of a
client is ever published again. The publish number is the last header of the table, so a message is
encoded once and numbered when it is written.
"""

from collections.abc import Iterable
from functools import lru_cache
from struct import Struct as Packer
from struct import error as StructError
from typing import Any, Final

from msgspec import Struct, structs

from router.amqp.headers import (
    CACHED,
    CACHED_BYTES,
    Table,
    decode_value,
    is_short_text,
    sorted_once,
    split_table,
)
from router.errors import MalformedProperties
from router.names import HEADER_PUBLISH

_CONTENT_TYPE = 0x8000
_CONTENT_ENCODING = 0x4000
_HEADERS = 0x2000
_DELIVERY_MODE = 0x1000
_PRIORITY = 0x0800
_CORRELATION_ID = 0x0400
_REPLY_TO = 0x0200
_EXPIRATION = 0x0100
_MESSAGE_ID = 0x0080
_TIMESTAMP = 0x0040
_TYPE = 0x0020
_USER_ID = 0x0010
_APP_ID = 0x0008
_CLUSTER_ID = 0x0004
_LAST_TEXTS: Final = _TYPE | _USER_ID | _APP_ID | _CLUSTER_ID
_UNKNOWN_FLAGS: Final = 0x0003  # reserved and "more flags follow": neither exists in 0-9-1
_PERSISTENT: Final = b"\x02"

_U16 = Packer(">H")
_U32 = Packer(">I")
_U64 = Packer(">Q")

_NUMBER_KEY: Final = bytes((len(HEADER_PUBLISH),)) + HEADER_PUBLISH.encode("ascii") + b"l"
_NUMBER_BYTES: Final = 8
_NO_HEADERS: Final = Table({}, {})

RECIPIENT_FRAME_BYTES: Final = 4096
"""The smallest frame_max that AMQP allows. The broker never splits a content header, so a longer
one closes the connection of a recipient with this frame_max at every delivery.
"""
CLIENT_HEADERS_MAX_BYTES: Final = 1536
"""The part of that frame for the headers of a client. Its two ids and the hub's usual headers take
up to 512 each."""
CONVERSION_MAX_BYTES: Final = 1024
"""The part for `x-hub-conversion`. The rest is for the name of a vhost, and for the frame
itself."""


class Properties(Struct, eq=False):
    """The properties of one delivery.

    `correlation_id` and `message_id` are encoded short strings, b"" where the client gave none or
    no text. `timestamp_seconds` is the publish time that the client claims, in epoch seconds, or 0.
    `expiration` is in milliseconds, as text.
    """

    content_type: str | None = None
    headers: Table = _NO_HEADERS
    persistent: bool = False
    priority: int = 0
    correlation_id: bytes = b""
    expiration: bytes = b""
    message_id: bytes = b""
    timestamp_seconds: int = 0

    def value(self, name: str) -> Any:
        """Decode a hub or broker header; None if it is absent or unreadable. Believe it only where
        `Delivery.has_trusted_headers` says so."""
        return decode_value(self.headers.reserved.get(name, b""))

    def number(self, name: str) -> int:
        """Return an integer header, 0 if it is absent or no integer."""
        value = self.value(name)
        return value if type(value) is int else 0

    def text(self, name: str) -> str:
        """Return a string header, "" if it is absent or no text."""
        value = self.value(name)
        if isinstance(value, bytes):
            return value.decode("utf-8", "replace")
        return value if isinstance(value, str) else ""

    def client_headers(self, names: Iterable[str]) -> bytes:
        """Return the client's text headers with these names, encoded, as far as
        `CLIENT_HEADERS_MAX_BYTES` allows."""
        found = b""
        for name in names:
            header = self.headers.texts.get(name, b"")
            if len(found) + len(header) <= CLIENT_HEADERS_MAX_BYTES:
                found += header
        return found

    def all_client_headers(self) -> bytes:
        """Return all text headers of the client, encoded: for a copy that the hub will decide on
        again."""
        return b"".join(self.headers.texts.values())


def parse(raw: bytes) -> Properties:
    """Parse the property list of a content header (flags first). Raises only MalformedProperties.

    Do not change the result: messages with the same bytes share it.
    """
    try:
        return _read_once(raw) if len(raw) <= CACHED_BYTES else _read(raw)
    except (IndexError, StructError) as error:
        raise MalformedProperties from error


def _read(raw: bytes) -> Properties:
    (flags,) = _U16.unpack_from(raw, 0)
    if flags & _UNKNOWN_FLAGS:
        raise MalformedProperties
    found = Properties()
    at = 2
    if flags & _CONTENT_TYPE:
        at = 3 + raw[2]
        found.content_type = raw[3:at].decode("latin-1")
    if flags & _CONTENT_ENCODING:
        at += 1 + raw[at]
    if flags & _HEADERS:
        start = at + 4
        at = at + 4 + _U32.unpack_from(raw, at)[0]
        found.headers = (sorted_once if at - start <= CACHED_BYTES else split_table)(raw[start:at])
    if flags & _DELIVERY_MODE:
        found.persistent = raw[at] == 2
        at += 1
    if flags & _PRIORITY:
        found.priority = raw[at]
        at += 1
    if flags & _CORRELATION_ID:
        start = at
        at = at + 1 + raw[at]
        if is_short_text(raw[start + 1 : at]):
            found.correlation_id = raw[start:at]
    if flags & _REPLY_TO:
        at += 1 + raw[at]
    if flags & _EXPIRATION:
        start = at + 1
        at = at + 1 + raw[at]
        found.expiration = raw[start:at]
    if flags & _MESSAGE_ID:
        start = at
        at = at + 1 + raw[at]
        if is_short_text(raw[start + 1 : at]):
            found.message_id = raw[start:at]
    if flags & _TIMESTAMP:
        (found.timestamp_seconds,) = _U64.unpack_from(raw, at)
        at += 8
    for _ in range((flags & _LAST_TEXTS).bit_count()):
        at += 1 + raw[at]
    if at != len(raw):
        raise MalformedProperties
    return found


_read_once: Final = lru_cache(CACHED)(_read)


def encode_halves(
    properties: Properties, headers: bytes, expiration_ms: int | None
) -> tuple[bytes, bytes]:
    """Encode the properties of an output in two halves, to be joined by the 8 bytes of its publish
    number.

    Of `properties` the content type and the two ids are written; the output is always persistent.
    `headers` are encoded entries. With `expiration_ms` None the queue's TTL applies.
    """
    flags = _HEADERS | _DELIVERY_MODE
    content_type = b""
    expiration = b""
    if properties.content_type is not None:
        flags |= _CONTENT_TYPE
        content_type = _short(properties.content_type)
    if properties.correlation_id:
        flags |= _CORRELATION_ID
    if properties.message_id:
        flags |= _MESSAGE_ID
    if expiration_ms is not None:
        flags |= _EXPIRATION
        digits = b"%d" % expiration_ms
        expiration = b"%c%b" % (len(digits), digits)
    table_bytes = len(headers) + len(_NUMBER_KEY) + _NUMBER_BYTES
    first = b"".join((_U16.pack(flags), content_type, _U32.pack(table_bytes), headers, _NUMBER_KEY))
    return first, b"".join(
        (_PERSISTENT, properties.correlation_id, expiration, properties.message_id)
    )


def publish_number(raw: bytes) -> int:
    """Read the publish number of a returned message from its properties. Raises
    MalformedProperties."""
    number = parse(raw).number(HEADER_PUBLISH)
    if number <= 0:
        raise MalformedProperties
    return number


def own(content_type: str) -> Properties:
    """Return the properties of a message that the hub itself writes."""
    return Properties(content_type, persistent=True)


def with_content_type(client: Properties, content_type: str) -> Properties:
    """Return the same properties with this content type."""
    return (
        client
        if client.content_type == content_type
        else structs.replace(client, content_type=content_type)
    )


@lru_cache(maxsize=16)
def _short(text: str) -> bytes:
    return b"%c%b" % (len(text), text.encode("latin-1"))


pack_number = _U64.pack
"""Encodes the publish number as the 8 bytes between the two halves of `encode_halves`."""
