"""Reads and writes AMQP header tables as bytes, decoding only the values that the hub needs.

Invariant (docs/delivery.md#hub-headers): of a client's own headers, the hub keeps only short texts.
Every AMQP library can read those. Libraries disagree about most other field types, and a library
that cannot decode a header closes its connection.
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

# Length of a field-table value by its type octet, as RabbitMQ writes them; S, x, A and F carry
# their own length.
_FIXED: Final = {
    ord("t"): 1,
    ord("b"): 1,
    ord("B"): 1,
    ord("s"): 2,
    ord("u"): 2,
    ord("U"): 2,
    ord("I"): 4,
    ord("i"): 4,
    ord("l"): 8,
    ord("L"): 8,
    ord("f"): 4,
    ord("d"): 8,
    ord("D"): 5,
    ord("T"): 8,
    ord("V"): 0,
}
_SIZED: Final = frozenset(b"SxAF")
_TEXT: Final = ord("S")
_IS_RESERVED: Final = re.compile(RESERVED_HEADERS).match

MAX_HEADER_BYTES: Final = 16 * 1024
"""The limit on the total size of a client's own headers. A message with more is malformed.

A content header is one frame, so the client's and the hub's headers must together fit within
frame_max. Otherwise the broker closes the connection at every attempt. Hub and broker headers, even
forged ones, have the same limit, counted separately, so that a retry never makes a message
malformed.
"""
MAX_VALUE_BYTES: Final = 4096
"""The longest hub or broker header that is decoded. A longer header is treated as absent.

The limit exists because decoding deeply nested values is slow.
"""
MAX_TEXT_BYTES: Final = 512
"""The longest text header of a client that is kept.

W3C Trace Context asks intermediaries to pass on this many bytes of `tracestate`.
"""

CACHED_BYTES: Final = 128
"""The longest property list or header table whose parsed form is cached."""
CACHED: Final = 1024
"""The number of parsed property lists and header tables to cache, which take 1 MB at most.

Caching pays because clients repeat the same properties, except for a timestamp in whole seconds and
sometimes an id.
"""


class Table(NamedTuple):
    """The headers of a message, by name.

    Do not modify a table: it is cached, and shared by all messages with the same header bytes.
    """

    texts: dict[str, bytes]
    """The client's short text headers, each encoded with its name, ready to be written again."""
    reserved: dict[str, bytes]
    """The encoded values of hub and broker headers. A client may have forged them."""


def entries(raw: bytes) -> Iterator[bytes]:
    """Yield each entry of a field table as bytes: its name, its type and its value.

    Nested tables are not parsed. Raises MalformedProperties, IndexError or struct.error.
    """
    at = 0
    end = len(raw)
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


def split_table(raw: bytes) -> Table:
    """Split a field table, given without its length, into client texts and reserved headers.

    A client's headers that are not short texts are dropped. Raises MalformedProperties (also if the
    headers exceed `MAX_HEADER_BYTES`), IndexError or struct.error.
    """
    if len(raw) > 2 * MAX_HEADER_BYTES:  # Reading thousands of tiny headers would take long.
        raise MalformedProperties
    table = Table({}, {})
    client_bytes = 0
    for header in entries(raw):
        value = 1 + header[0]
        name = header[1:value].decode("latin-1")
        if _IS_RESERVED(name):
            # If a name occurs twice, keep the first value: the broker writes its own delivery
            # count first, and leaves a forged count after it.
            table.reserved.setdefault(name, header[value:])
            continue
        client_bytes += len(header)
        if header[value] == _TEXT and name.isascii() and is_short_text(header[value + 5 :]):
            table.texts.setdefault(name, header)
    if max(client_bytes, len(raw) - client_bytes) > MAX_HEADER_BYTES:
        raise MalformedProperties
    return table


sorted_once: Final = lru_cache(CACHED)(split_table)
"""`split_table` with a cache, for tables of at most `CACHED_BYTES`."""


def is_short_text(raw: bytes) -> bool:
    """Return whether these bytes are at most `MAX_TEXT_BYTES` of printable UTF-8."""
    try:
        return len(raw) <= MAX_TEXT_BYTES and raw.decode().isprintable()
    except UnicodeDecodeError:
        return False


def decode_value(raw: bytes) -> Any:
    """Decode a header's value; return None if it is unreadable or exceeds `MAX_VALUE_BYTES`."""
    if len(raw) > MAX_VALUE_BYTES:
        return None
    try:
        return embedded_value(raw)[1]
    except ValueError, IndexError, StructError, UnicodeError, OverflowError, RecursionError:
        return None


def entry(name: str, value: int | bool | str) -> bytes:
    """Encode one header whose value is a boolean, a 64-bit integer or a long string.

    The caller must limit the length of a string.
    """
    key = name.encode("ascii")
    start = bytes((len(key),)) + key
    if isinstance(value, bool):
        return start + (b"t\x01" if value else b"t\x00")
    if isinstance(value, int):
        return start + b"l" + value.to_bytes(8, "big", signed=True)
    text = value.encode("utf-8", "surrogateescape")
    return start + b"S" + _U32.pack(len(text)) + text
