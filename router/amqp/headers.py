"""AMQP header tables as bytes: the hub's and the broker's headers, and a client's short texts.

Law (docs/delivery.md#hub-headers): of a client's own headers the hub keeps short texts only. Every AMQP library can
read those; libraries disagree about most other field types, and one that fails closes its connection.
"""

import re
from collections.abc import Iterator
from functools import lru_cache
from struct import Struct as Packer
from struct import error as StructError
from typing import Any, Final, NamedTuple

from pamqp.decode import embedded_value

from router.errors import MalformedProperties
from router.names import RESERVED_HEADERS

_U32 = Packer(">I")

# Length of a field-table value by its type octet, as RabbitMQ writes them; S, x, A and F carry their own length.
_FIXED: Final = {
    ord("t"): 1, ord("b"): 1, ord("B"): 1, ord("s"): 2, ord("u"): 2, ord("U"): 2, ord("I"): 4, ord("i"): 4,
    ord("l"): 8, ord("L"): 8, ord("f"): 4, ord("d"): 8, ord("D"): 5, ord("T"): 8, ord("V"): 0,
}  # fmt: skip
_SIZED: Final = frozenset(b"SxAF")
_TEXT: Final = ord("S")
_IS_RESERVED: Final = re.compile(RESERVED_HEADERS).match

MAX_HEADER_BYTES: Final = 16 * 1024
"""A client's own headers; longer ones are malformed. A content header is one frame: the hub's headers must fit behind
the client's within frame_max, or the broker cuts the connection for the message, each time anew. Hub and broker
headers, forged ones too, are held to the same, each by itself: a message that is retried never becomes malformed."""
MAX_VALUE_BYTES: Final = 4096
"""A hub or broker header longer than this is none: depth costs time only when a value is decoded."""
MAX_TEXT_BYTES: Final = 512
"""A client's longer text is left out. W3C Trace Context asks to pass on this much of `tracestate`."""

CACHED_BYTES: Final = 128
CACHED: Final = 1024
"""Clients write the same properties again and again, but for a time in whole seconds and, some, an id; and the table of
those has but the broker's own header. 1 MB at most."""


class Table(NamedTuple):
    """A field table by name. Messages with the same bytes share it, so nothing may change it."""

    texts: dict[str, bytes]
    """The client's headers that are short texts: whole entries, ready to be written again."""
    reserved: dict[str, bytes]
    """The encoded values of hub and broker headers. A client may have forged them."""


def entries(raw: bytes) -> Iterator[bytes]:
    """Yield the headers of a field table, each with its name. Nested tables are skipped by their length."""
    at, end = 0, len(raw)
    while at < end:
        start = at
        at += 1 + raw[at]
        kind = raw[at]
        fixed = _FIXED.get(kind)
        if fixed is not None:
            at += 1 + fixed
        elif kind in _SIZED:
            at += 5 + _U32.unpack_from(raw, at + 1)[0]
        else:
            raise MalformedProperties
        if at > end:
            raise MalformedProperties
        yield raw[start:at]


def sorted_table(raw: bytes) -> Table:
    """Sort a field table, given without its length. Raises MalformedProperties, IndexError and struct.error."""
    table, client_bytes = Table({}, {}), 0
    for header in entries(raw):
        value = 1 + header[0]
        name = header[1:value].decode("latin-1")
        if _IS_RESERVED(name):
            # Of two, the broker writes the first anew (its delivery count) and leaves a client's own behind it.
            table.reserved.setdefault(name, header[value:])
            continue
        client_bytes += len(header)
        if header[value] == _TEXT and name.isascii() and is_short_text(header[value + 5 :]):
            table.texts.setdefault(name, header)
    if max(client_bytes, len(raw) - client_bytes) > MAX_HEADER_BYTES:
        raise MalformedProperties
    return table


sorted_once: Final = lru_cache(CACHED)(sorted_table)


def is_short_text(raw: bytes) -> bool:
    """Return whether these bytes are at most `MAX_TEXT_BYTES` of printable UTF-8."""
    try:
        return len(raw) <= MAX_TEXT_BYTES and raw.decode().isprintable()
    except UnicodeDecodeError:
        return False


def decoded(raw: bytes) -> Any:
    """The value of a header, None if it is unreadable."""
    if len(raw) > MAX_VALUE_BYTES:
        return None
    try:
        return embedded_value(raw)[1]
    except (ValueError, IndexError, StructError, UnicodeError, OverflowError, RecursionError):
        return None


def entry(name: str, value: int | bool | str) -> bytes:
    """One encoded header: bool, 64-bit integer or long string (cut to what a header needs by the caller)."""
    key = name.encode("ascii")
    start = bytes((len(key),)) + key
    if isinstance(value, bool):
        return start + (b"t\x01" if value else b"t\x00")
    if isinstance(value, int):
        return start + b"l" + value.to_bytes(8, "big", signed=True)
    text = value.encode("utf-8", "surrogateescape")
    return start + b"S" + _U32.pack(len(text)) + text
