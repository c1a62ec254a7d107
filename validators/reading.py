"""From a body's bytes to the value of a JSON text. What cannot be read is refused with what its bytes seem to be.

How many values a body holds is told before anything of it is read, since what is read costs by the value. The limit is
generous: the largest published sample has a few hundred values.
"""

from typing import Any, Final

import msgspec
import orjson

from validators.faults import ContentFaults, Fault

MAX_VALUES: Final = 32_768
"""JSON values, or XML elements, of one body. Each may cost up to 3 µs (read, explained, judged, named, written in the
other format): some 200 ms in all (tests/unit/fuzz/test_cost.py)."""
CROWDED: Final = Fault("$", "values", str(MAX_VALUES), "more")
COMPRESSED: Final = {b"\x1f\x8b": "gzip", b"\x78\x01": "deflate", b"\x78\x9c": "deflate", b"\x78\xda": "deflate"}
WIDE: Final = "UTF-16"
BYTE_ORDER_MARK: Final = b"\xef\xbb\xbf"

_SPARE_BYTES: Final = 2 * MAX_VALUES  # a value takes at least two bytes: a shorter body need not be looked at
_WIDE_MARKS: Final = (b"\xff\xfe", b"\xfe\xff")


def is_crowded_json(text: bytes) -> bool:
    """Whether a JSON text has more than `MAX_VALUES` values, the signs in its strings not counted."""
    if len(text) < _SPARE_BYTES or _signs(text) <= MAX_VALUES:
        return False
    without_escapes = text.replace(b"\\\\", b"").replace(b'\\"', b"")
    return _signs(b"".join(without_escapes.split(b'"')[::2])) > MAX_VALUES


def is_crowded_xml(text: bytes) -> bool:
    """Whether an XML text has more than `MAX_VALUES` elements, comments and the like among them."""
    return len(text) >= _SPARE_BYTES and text.count(b"<") - text.count(b"</") > MAX_VALUES


def _signs(text: bytes) -> int:
    """Each begins a value, or one more; an empty list or object counts twice."""
    return text.count(b",") + text.count(b"[") + text.count(b"{")


def parse(body: bytes | msgspec.Raw) -> Any:
    """The value of a JSON text; ContentFaults when it is none, or not in UTF-8. The last of two equal names wins.

    Refused besides what the grammar refuses: a byte-order mark, more than 1024 levels, a number beyond a double, a lone
    surrogate.
    """
    refuse_other_encodings(body)
    try:
        return orjson.loads(memoryview(body))
    except orjson.JSONDecodeError as error:
        begins = bytes(memoryview(body)[:3])
        refuse_wide(begins)
        expected = "JSON without byte-order mark" if begins == BYTE_ORDER_MARK else "JSON"
        raise ContentFaults([Fault("$", "json", expected, f"{error.lineno}:{error.colno}")]) from None


def refuse_other_encodings(body: bytes | msgspec.Raw) -> None:
    """ContentFaults for bytes that are not UTF-8. `found`: how they are compressed, `WIDE`, or the place (line and
    column in bytes, from 1)."""
    try:
        str(body, "utf-8")
    except UnicodeDecodeError as error:
        text, at = bytes(body), error.start
        place = f"{text.count(10, 0, at) + 1}:{at - text.rfind(10, 0, at)}"
        found = COMPRESSED.get(text[:2]) or (WIDE if _is_wide(text) else place)
        raise ContentFaults([Fault("$", "utf8", "UTF-8", found)]) from None


def refuse_wide(body: bytes) -> None:
    """ContentFaults for UTF-16 that is UTF-8 too: a fault of its syntax would help nobody."""
    if _is_wide(body):
        raise ContentFaults([Fault("$", "utf8", "UTF-8", WIDE)])


def _is_wide(body: bytes) -> bool:
    """Whether it is UTF-16, marked or not. Without its mark, Latin text in it is UTF-8 with NULs."""
    return body[:2] in _WIDE_MARKS or b"\0" in body[:2]
