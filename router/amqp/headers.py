"""AMQP header tables as bytes: one client's headers apart from those of the hub and of the broker.

Law: headers of the hub that a client wrote are never believed, and CC, BCC, x-death*, x-first-death*, x-last-death*,
x-delivery-count and x-stream-offset never travel on.
"""

from collections.abc import Iterator
from functools import lru_cache
from struct import Struct as Packer
from struct import error as StructError
from typing import Any, Final

from pamqp.decode import embedded_value

from router.errors import MalformedProperties
from router.names import HUB_HEADER_PREFIX

_U32 = Packer(">I")

# Length of a field-table value by its type octet, as RabbitMQ writes them; S, x, A and F carry their own length.
_FIXED: Final = {
    ord("t"): 1, ord("b"): 1, ord("B"): 1, ord("s"): 2, ord("u"): 2, ord("U"): 2, ord("I"): 4, ord("i"): 4,
    ord("l"): 8, ord("L"): 8, ord("f"): 4, ord("d"): 8, ord("D"): 5, ord("T"): 8, ord("V"): 0,
}  # fmt: skip
_SIZED: Final = frozenset(b"SxAF")
TIME: Final = ord("T")
NESTED: Final = frozenset(b"AF")

_DEATH_PREFIXES: Final = (b"x-death", b"x-first-death", b"x-last-death")
_NEVER_FORWARDED: Final = frozenset((b"CC", b"BCC", b"x-delivery-count", b"x-stream-offset"))
_HUB_PREFIX: Final = HUB_HEADER_PREFIX.encode("ascii")

MAX_HEADER_BYTES: Final = 16 * 1024
"""A client's own headers; longer ones are malformed. A content header is one frame: the hub's headers must fit behind
the client's within frame_max, or the broker cuts the connection for the message, each time anew. Hub and broker
headers, forged ones too, are held to the same, each by itself: a message that is retried never becomes malformed."""
MAX_VALUE_BYTES: Final = 4096
"""A hub or broker header longer than this is none: depth costs time only when a value is decoded."""


CACHED_BYTES: Final = 128
CACHED: Final = 1024
"""Clients write the same properties again and again, but for a time in whole seconds and, some, an id; and the table of
those has but the broker's own header. 1 MB at most."""


class Table:
    """A sorted field table; shared by every message that carries the same bytes, so nothing may change it."""

    __slots__ = ("has_cc", "kept", "odd", "trusted")

    def __init__(self, kept: bytes, trusted: dict[str, bytes], odd: bool) -> None:
        self.kept, self.trusted, self.odd = kept, trusted, odd
        self.has_cc = "CC" in trusted


def entries(raw: bytes) -> Iterator[bytes]:
    """The headers of a field table, each with its name; nested tables are skipped by their length, so depth costs
    nothing."""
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
    """Of a field table without its length. Raises MalformedProperties, IndexError and struct.error."""
    kept: list[bytes] = []
    trusted: dict[str, bytes] = {}
    kept_bytes, odd = 0, False
    for header in entries(raw):
        value = 1 + header[0]
        key = header[1:value]
        if key.startswith(_HUB_PREFIX) or key.startswith(_DEATH_PREFIXES) or key in _NEVER_FORWARDED:
            # Of two, the broker writes the first anew (its delivery count) and leaves a client's own behind it.
            trusted.setdefault(key.decode("latin-1"), header[value:])
        else:
            kept.append(header)
            kept_bytes += len(header)
            odd = odd or header[value] == TIME or header[value] in NESTED or not key.isascii()
    if max(kept_bytes, len(raw) - kept_bytes) > MAX_HEADER_BYTES:
        raise MalformedProperties
    return Table(b"".join(kept), trusted, odd)


sorted_once: Final = lru_cache(CACHED)(sorted_table)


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
