"""Parses a JSON body. The fault for an unreadable body says what its bytes seem to be.

Values are counted before parsing, because the cost grows with their number. The limit is generous:
the largest published sample has a few hundred values.
"""

import re
from typing import Any, Final

import msgspec
import orjson

from validators.faults import ContentFaults, Fault

MAX_VALUES: Final = 32_768
"""The maximum number of JSON values or XML elements in one body.

Each value may cost up to 3 µs in each step (parsing, validating, explaining, converting), or about
200 ms for a full body (tests/unit/fuzz/test_cost.py).
"""
CROWDED: Final = Fault("$", "values", str(MAX_VALUES), "more")
MAX_JSON_LEVELS: Final = 1024
"""The deepest nesting that orjson parses."""
SAFE_JSON_LEVELS: Final = 900
"""The nesting that is always taken. Beyond it, Python's recursion limit may end a later step."""
DEEP: Final = "depth"
"""The `found` of a fault about nesting, whose `expected` is the limit."""
TOO_DEEP_JSON: Final = Fault("$", "json", str(MAX_JSON_LEVELS), DEEP)
COMPRESSED: Final = {
    b"\x1f\x8b": "gzip",
    b"\x78\x01": "deflate",
    b"\x78\x9c": "deflate",
    b"\x78\xda": "deflate",
}
WIDE: Final = "UTF-16"
BYTE_ORDER_MARK: Final = b"\xef\xbb\xbf"

# A value takes at least two bytes: a shorter body need not be looked at.
_SPARE_BYTES: Final = 2 * MAX_VALUES
_WIDE_MARKS: Final = (b"\xff\xfe", b"\xfe\xff")
_ESCAPED_SURROGATE: Final = re.compile(r"\\u[dD][89a-fA-F][0-9a-fA-F]{2}").match
_CUT_EMOJI: Final = re.compile(rb"\xed[\xa0-\xbf][\x80-\xbf]|\xf0\x9f").match
"""Matches invalid UTF-8 that is half of a character: a surrogate, or a truncated emoji."""


def is_crowded_json(text: bytes) -> bool:
    """Return whether a JSON text has more than `MAX_VALUES` values, without parsing it.

    Punctuation inside strings is not counted.
    """
    if len(text) < _SPARE_BYTES or _signs(text) <= MAX_VALUES:
        return False
    without_escapes = text.replace(b"\\\\", b"").replace(b'\\"', b"")
    return _signs(b"".join(without_escapes.split(b'"')[::2])) > MAX_VALUES


def is_crowded_xml(text: bytes) -> bool:
    """Return whether an XML text has more than `MAX_VALUES` elements, comments and instructions."""
    return len(text) >= _SPARE_BYTES and text.count(b"<") - text.count(b"</") > MAX_VALUES


def _signs(text: bytes) -> int:
    """Estimate the number of JSON values by counting commas and opening brackets.

    An empty container counts twice.
    """
    return text.count(b",") + text.count(b"[") + text.count(b"{")


def parse(body: bytes | msgspec.Raw) -> Any:
    """Parse a UTF-8 JSON text, or raise ContentFaults. The last of two equal names wins.

    Also refuses a byte-order mark, more than 1024 levels, numbers beyond a double, and lone
    surrogates.
    """
    try:
        return orjson.loads(memoryview(body))
    except orjson.JSONDecodeError as error:
        refuse_other_encodings(body)
        begins = bytes(memoryview(body)[:3])
        refuse_wide(begins)
        if error.msg.startswith("depth limit"):  # orjson's errors have no code
            raise ContentFaults([TOO_DEEP_JSON]) from None
        place = f"{error.lineno}:{error.colno}"
        if _ESCAPED_SURROGATE(error.doc, error.pos) is not None:
            raise half_a_character(place) from None
        expected = "JSON without byte-order mark" if begins == BYTE_ORDER_MARK else "JSON"
        raise ContentFaults([Fault("$", "json", expected, place)]) from None


def json_of(value: Any) -> bytes:
    """Write a value of `parse` as JSON again. Raises ContentFaults if it is nested too deeply."""
    try:
        return msgspec.json.encode(value)  # orjson writes only 254 of the levels that it reads
    except RecursionError:
        raise ContentFaults([TOO_DEEP_JSON]) from None


def too_large(size_bytes: int | None, limit_bytes: int) -> Fault:
    """Return the fault of a body above the hub's limit. The size of a stream is unknown: None."""
    return Fault("$", "size", str(limit_bytes), "" if size_bytes is None else str(size_bytes))


def half_a_character(place: str) -> ContentFaults:
    """Return the error for a surrogate, or a part of an emoji's bytes, at this line:column."""
    return ContentFaults([Fault("$", "surrogate", "whole characters", place)])


def refuse_other_encodings(body: bytes | msgspec.Raw) -> None:
    """Raise ContentFaults unless the body is UTF-8.

    The fault's `found` is the compression format, `WIDE`, or the position as line:column (in bytes,
    from 1).
    """
    try:
        str(body, "utf-8")
    except UnicodeDecodeError as error:
        text = bytes(body)
        at = error.start
        place = f"{text.count(10, 0, at) + 1}:{at - text.rfind(10, 0, at)}"
        found = COMPRESSED.get(text[:2]) or (WIDE if _is_wide(text) else place)
        if found == place and _CUT_EMOJI(text, at) is not None:
            raise half_a_character(place) from None
        raise ContentFaults([Fault("$", "utf8", "UTF-8", found)]) from None


def refuse_wide(body: bytes) -> None:
    """Raise ContentFaults if the body looks like UTF-16.

    UTF-16 may also be valid UTF-8, and would then be reported as a misleading syntax error.
    """
    if _is_wide(body):
        raise ContentFaults([Fault("$", "utf8", "UTF-8", WIDE)])


def _is_wide(body: bytes) -> bool:
    """Return whether the body looks like UTF-16.

    Its first two bytes are then a byte-order mark, or one of them is NUL.
    """
    return body[:2] in _WIDE_MARKS or b"\0" in body[:2]
