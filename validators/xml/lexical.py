"""Converts between XML text and JSON scalars, following the lexical rules of XML Schema.

The types are those of the published schemas: `decimal`, `int`, `boolean`, `dateTime`, `date`,
`string`, and `token` for the texts of the envelope.

An invalid number, boolean or date-time stays a string, so that schema validation reports it. White
space around these types and around envelope texts is removed (`whiteSpace` collapse); every other
text is kept exactly.
"""

import re
from decimal import Decimal
from typing import Final

from validators.dates import to_the_second

BLANKS: Final = " \t\r\n"
"""The characters that XML treats as white space. Python's default `strip` would remove more."""

_INTEGER: Final = re.compile(r"[+-]?[0-9]{1,400}").fullmatch
_DECIMAL: Final = re.compile(r"[+-]?(?:[0-9]+(?:\.[0-9]*)?|\.[0-9]+)").fullmatch
_MAX_INT: Final = 2**31 - 1
_WORDS: Final = re.compile(r"[^ \t\r\n]+").findall
_MODEL_DATE_TIME_LENGTH: Final = len("2024-01-31T12:00:00+01:00")
MAX_TOKEN_LENGTH: Final = 1023
_LANGUAGE: Final = re.compile(r"[a-zA-Z]{1,8}(?:-[a-zA-Z0-9]{1,8})*").fullmatch
_BOOLEANS: Final = {"true": True, "1": True, "false": False, "0": False}
_FORBIDDEN: Final = re.compile("[\x00-\x08\x0b\x0c\x0e-\x1f\ud800-\udfff\ufffe\uffff]").search
_IN_ATTRIBUTE: Final = str.maketrans(
    {"&": "&amp;", "<": "&lt;", ">": "&gt;", '"': "&quot;"}
    | {blank: f"&#{ord(blank)};" for blank in "\t\n\r"}
)
_REFERENCE: Final = re.compile(r"&(#x|#|)(\w+);")
_ENTITIES: Final = {"amp": "&", "lt": "<", "gt": ">", "quot": '"', "apos": "'"}
_NAME_START: Final = (
    "A-Z_a-z\u00c0-\u00d6\u00d8-\u00f6\u00f8-\u02ff\u0370-\u037d\u037f-\u1fff\u200c\u200d\u2070-\u218f"
    "\u2c00-\u2fef\u3001-\ud7ff\uf900-\ufdcf\ufdf0-\ufffd\U00010000-\U000effff"
)
is_name: Final = re.compile(
    f"[{_NAME_START}][{_NAME_START}0-9.\u00b7\u0300-\u036f\u203f\u2040-]*"
).fullmatch
"""Tests whether a field name is a valid element name (XML 1.0 fifth edition, without colons)."""


def integer(text: str) -> int | str:
    """Parse an `xs:int`; return the text itself if it is invalid."""
    stripped = text.strip(BLANKS)
    value = int(stripped) if _INTEGER(stripped) else None
    return text if value is None or not is_int(value) else value


def is_int(value: int) -> bool:
    """Return whether the value fits in an `xs:int`."""
    return -_MAX_INT - 1 <= value <= _MAX_INT


def number(text: str) -> int | float | str:
    """Parse an `xs:decimal`; return the text itself if it is invalid or too large for a double."""
    stripped = text.strip(BLANKS)
    if _INTEGER(stripped):
        value = int(stripped)
        if -(2**63) <= value < 2**64:
            return value
    elif not _DECIMAL(stripped):
        return text
    found = float(stripped)
    return text if found in (float("inf"), float("-inf")) else found


def decimal(value: float) -> str:
    """Format a number as `xs:decimal`. A float keeps its point, so it is read back as a float."""
    text = repr(value)
    if "e" not in text:
        return text
    plain = format(Decimal(text), "f")
    return plain if "." in plain else f"{plain}.0"


def date_time(text: str) -> str:
    """Normalize an `xs:dateTime` to the national models' format; an invalid text stays a text."""
    if len(text) == _MODEL_DATE_TIME_LENGTH and text[19] in "+-":
        return text
    stripped = text.strip(BLANKS)
    try:
        return stripped if "t" in stripped or "z" in stripped else to_the_second(stripped)
    except ValueError:
        return stripped


def date(text: str) -> str:
    """Return an `xs:date` without the blanks around it."""
    return text.strip(BLANKS)


def token(text: str) -> str:
    """Collapse white space as `xs:token` does."""
    if " " not in text and text.isprintable():
        return text
    return " ".join(_WORDS(text))


def language(text: str) -> str | None:
    """Return the text as an `xs:language`, or None. The common mistake `fr_FR` becomes `fr-FR`."""
    if _LANGUAGE(text):
        return text
    plain = text.replace("_", "-")
    return plain if _LANGUAGE(plain) else None


def boolean(text: str) -> bool | str:
    """Parse an `xs:boolean` (true, false, 1, 0); return the text itself if it is invalid."""
    return _BOOLEANS.get(text.strip(BLANKS), text)


def quoted(text: str) -> str:
    """Escape and quote an attribute's value. `xml.sax.saxutils` would import all of urllib."""
    return f'"{text.translate(_IN_ATTRIBUTE)}"'


def escape(text: str) -> str | None:
    """Escape text for an element; return None if it has a character that XML 1.0 forbids."""
    if _FORBIDDEN(text) is not None:
        return None
    return (
        text.replace("&", "&amp;").replace("<", "&lt;").replace(">", "&gt;").replace("\r", "&#13;")
    )


def unescape(text: str) -> str:
    """Resolve the references in a well-formed text. `html.unescape` reads some otherwise."""
    return _REFERENCE.sub(_resolve, text)


def _resolve(reference: re.Match[str]) -> str:
    sign, word = reference.groups()
    return chr(int(word.lstrip("0"), 16 if sign == "#x" else 10)) if sign else _ENTITIES[word]
