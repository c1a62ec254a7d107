"""Parses the AMQP basic properties of a delivery, and encodes those of the hub's publishes.

Invariant (docs/delivery.md#hub-headers): a message that the hub publishes has its content type, the
client's `message_id` and `correlation_id` if they are text, and the headers, expiration and
priority that the caller gives. No other property of a client is ever published again.

The publish number (`x-hub-publish`) is the last header of the table. So the properties are encoded
once, and the number is inserted when the message is written.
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
"""The smallest frame_max that AMQP allows, within which a delivered content header must fit.

The broker never splits a content header. A longer header would close the connection of a recipient
with this frame_max at every delivery.
"""
CLIENT_HEADERS_MAX_BYTES: Final = 1536
"""The part of `RECIPIENT_FRAME_BYTES` that the forwarded headers of a client may use.

The client's two ids and the hub's usual headers take up to 512 bytes each.
"""
CONVERSION_MAX_BYTES: Final = 1024
"""The part of `RECIPIENT_FRAME_BYTES` that the header `x-hub-conversion` may use.

What then remains is for the name of a vhost, and for the frame itself.
"""


class Properties(Struct, eq=False):
    """The properties of one delivery.

    `correlation_id` and `message_id` are encoded short strings, b"" where the client gave none or
    no text. `expiration` is in milliseconds, as text.
    """

    content_type: str | None = None
    headers: Table = _NO_HEADERS
    persistent: bool = False
    correlation_id: bytes = b""
    expiration: bytes = b""
    message_id: bytes = b""

    def value(self, name: str) -> Any:
        """Decode a hub or broker header. Return None if it is absent or unreadable.

        A client can forge these headers: trust the value only if `Delivery.has_trusted_headers` is
        true.
        """
        return decode_value(self.headers.reserved.get(name, b""))

    def number(self, name: str) -> int:
        """Return a hub or broker header as an integer, or 0 if it is absent or of another type."""
        value = self.value(name)
        return value if type(value) is int else 0

    def text(self, name: str) -> str:
        """Return a hub or broker header as a string, or "" if it is absent or of another type."""
        value = self.value(name)
        if isinstance(value, bytes):
            return value.decode("utf-8", "replace")
        return value if isinstance(value, str) else ""

    def client_headers(self, names: Iterable[str]) -> bytes:
        """Return the client's text headers that have these names, encoded.

        A header is skipped if it would take the total above `CLIENT_HEADERS_MAX_BYTES`.
        """
        encoded = b""
        for name in names if self.headers.texts else ():
            header = self.headers.texts.get(name, b"")
            if len(encoded) + len(header) <= CLIENT_HEADERS_MAX_BYTES:
                encoded += header
        return encoded

    def all_client_headers(self) -> bytes:
        """Return all the client's text headers, encoded, for a retried or parked copy."""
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
    parsed = Properties()
    at = 2
    if flags & _CONTENT_TYPE:
        at = 3 + raw[2]
        parsed.content_type = raw[3:at].decode("latin-1")
    if flags & _CONTENT_ENCODING:
        at += 1 + raw[at]
    if flags & _HEADERS:
        start = at + 4
        at = at + 4 + _U32.unpack_from(raw, at)[0]
        parsed.headers = (sorted_once if at - start <= CACHED_BYTES else split_table)(raw[start:at])
    if flags & _DELIVERY_MODE:
        parsed.persistent = raw[at] == 2
        at += 1
    if flags & _PRIORITY:
        at += 1
    if flags & _CORRELATION_ID:
        start = at
        at = at + 1 + raw[at]
        if is_short_text(raw[start + 1 : at]):
            parsed.correlation_id = raw[start:at]
    if flags & _REPLY_TO:
        at += 1 + raw[at]
    if flags & _EXPIRATION:
        start = at + 1
        at = at + 1 + raw[at]
        parsed.expiration = raw[start:at]
    if flags & _MESSAGE_ID:
        start = at
        at = at + 1 + raw[at]
        if is_short_text(raw[start + 1 : at]):
            parsed.message_id = raw[start:at]
    if flags & _TIMESTAMP:
        at += 8
    for _ in range((flags & _LAST_TEXTS).bit_count()):
        at += 1 + raw[at]
    if at != len(raw):
        raise MalformedProperties
    return parsed


_read_once: Final = lru_cache(CACHED)(_read)


def encode_halves(
    properties: Properties, headers: bytes, expiration_ms: int | None, priority: int | None = None
) -> tuple[bytes, bytes]:
    """Encode the properties of a publish in two halves, to be joined by its 8-byte number.

    Only the content type and the two ids are taken from `properties`, and the message is always
    persistent. `headers` are encoded table entries. If `expiration_ms` is None, the queue's TTL
    applies. If `priority` is None, the message has no such property.
    """
    flags = _HEADERS | _DELIVERY_MODE
    mode_and_priority = _PERSISTENT
    content_type = b""
    expiration = b""
    if properties.content_type is not None:
        flags |= _CONTENT_TYPE
        content_type = _short(properties.content_type)
    if priority is not None:
        flags |= _PRIORITY
        mode_and_priority += bytes((priority,))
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
    second = b"".join(
        (mode_and_priority, properties.correlation_id, expiration, properties.message_id)
    )
    return first, second


def has_priority(raw: bytes) -> bool:
    """Return whether encoded properties have a priority, even that of 0."""
    return bool(int.from_bytes(raw[:2]) & _PRIORITY)


def publish_number(raw: bytes) -> int:
    """Read the publish number from the properties of a message that the broker returned.

    Raises MalformedProperties if there is no valid number.
    """
    number = parse(raw).number(HEADER_PUBLISH)
    if number <= 0:
        raise MalformedProperties
    return number


def own(content_type: str) -> Properties:
    """Return the properties of a message that the hub itself writes."""
    return Properties(content_type, persistent=True)


def with_content_type(client: Properties, content_type: str) -> Properties:
    """Return the same properties with this content type."""
    if client.content_type == content_type:
        return client
    return structs.replace(client, content_type=content_type)


@lru_cache(maxsize=16)
def _short(text: str) -> bytes:
    """Encode a text as an AMQP short string: one byte of length, then the text."""
    return b"%c%b" % (len(text), text.encode("latin-1"))


pack_number = _U64.pack
"""Encodes the publish number as the 8 bytes between the two halves of `encode_halves`."""
