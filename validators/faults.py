"""Represents validation errors ("faults") as data: path, rule, expected value and type found.

No fault carries a value of the payload. The names of unknown fields come from the payload too, so
they appear only in paths, escaped to ASCII and cut to 64 characters.
"""

import json
import re
from collections.abc import Sequence
from typing import Final

import msgspec

from validators.limits import RULES as LIMIT_RULES

RULES: Final = (
    "json",  # the bytes are no JSON text (depth and numbers out of range included)
    "surrogate",  # half of a character, such as an emoji; `found` is its line and column
    "utf8",  # the bytes are not UTF-8
    "type",  # a value of the wrong type
    "required",  # a field is missing
    "unknown",  # a field that the model does not know
    "enum",  # a code outside its list
    "pattern",  # a text outside its pattern
    "format",  # a text that is no date-time, or no date
    *LIMIT_RULES,  # a text's length or a number beyond the limit `expected`
    "min_items",
    "max_items",
    "use_case",  # not exactly one use case
    "repeated",  # a field that occurs twice in one object (`repeats`)
    "model",  # refused by the model, with no more precise cause
    "nomenclature",  # a warning: a code outside the list that its field draws on (`nomenclatures`)
    "xml",  # the bytes are no XML text
    "doctype",  # a DOCTYPE
    "root",  # another root element
    "namespace",  # an element of another namespace
    "order",  # an element after one that must follow it
    "attribute",  # an attribute that is not known there
    "text",  # a text between elements
    "torn",  # a text that continues after a comment or a processing instruction
    "namespace_alias",  # a warning: an earlier namespace, which is read and never written
    "open",  # extra fields of an open class, which cannot be written as XML
    "xml_list",  # a list that would not survive a round trip through XML
    "xml_name",  # a name that is no XML name
    "xml_int",  # a whole number beyond 32 bits, which XML readers do not take
    "xml_size",  # XML that would have more bytes than `expected`
    "left_out",  # a warning: what XML may hold and JSON has no place for
    "xml_text",  # a text with a character that XML 1.0 forbids
    "values",  # more values than a body may hold (`limits`)
    "size",  # more bytes than the hub takes; `found` is their number, or "" if it is unknown
    # Further faults that were counted and not listed: `expected` is how many (at least, from
    # `MAX_COUNTED` on).
    "more",
)
LEFT_OUT: Final = "left_out"
MAX_NAME_LENGTH: Final = 64
MAX_FAULTS: Final = 500
"""The maximum number of faults that are listed. Further faults are only counted."""
MAX_COUNTED: Final = 10_000
"""The search stops after this many faults, which limits the cost of a malicious message."""

_PLAIN_NAME: Final = re.compile(r"[A-Za-z_][A-Za-z0-9_-]{0,63}").fullmatch


class Fault(msgspec.Struct, frozen=True):
    """One validation error.

    `path` is a JSON path (`$.content[0]…`), and `rule` is one of `RULES`. `expected` is what the
    model allows. `found` is the kind of value present ("missing", "string", "object"…), never the
    value.
    """

    path: str
    rule: str
    expected: str
    found: str


class ContentFaults(Exception):
    """The content is invalid. `faults` is never empty; the exception's text contains no payload."""

    def __init__(self, faults: Sequence[Fault]) -> None:
        super().__init__(f"{len(faults)} faults")
        self.faults = tuple(faults)


class EnoughFaults(Exception):
    """Raised to stop the search once `MAX_COUNTED` faults have been found."""


class Findings:
    """Collects faults in bounded memory: it keeps the first `MAX_FAULTS` and counts the rest."""

    def __init__(self) -> None:
        self._faults: list[Fault] = []
        self._more = 0

    def add(self, path: str, rule: str, expected: str, found: str) -> None:
        """Keep or count one fault. Raises EnoughFaults at `MAX_COUNTED`."""
        if len(self._faults) < MAX_FAULTS:
            self._faults.append(Fault(path, rule, expected, found))
        else:
            self._more += 1
            if self._more + MAX_FAULTS >= MAX_COUNTED:
                raise EnoughFaults

    def full(self) -> bool:
        """Return whether further faults are only counted, so that they need no path."""
        return len(self._faults) >= MAX_FAULTS

    def faults(self) -> tuple[Fault, ...]:
        """Return the faults as they were added, then a "more" fault if some were only counted."""
        more = (Fault("$", "more", str(self._more), ""),) if self._more else ()
        return (*self._faults, *more)


def kind_of(value: object) -> str:
    """Return the JSON type of a parsed value."""
    if value is None:
        return "null"
    if isinstance(value, bool):
        return "boolean"
    if isinstance(value, str):
        return "string"
    if isinstance(value, (int, float)):
        return "number"
    return "array" if isinstance(value, list) else "object"


def field_path(path: str, name: str) -> str:
    """Append a field name to `path`. Unusual names are quoted, escaped to ASCII and truncated."""
    if _PLAIN_NAME(name) is not None:
        return f"{path}.{name}"
    short = name if len(name) <= MAX_NAME_LENGTH else name[:MAX_NAME_LENGTH] + "…"
    quoted = json.dumps(short)
    if len(quoted) > MAX_NAME_LENGTH + 2:  # escapes made it long again
        quoted = '"' + quoted[1 : MAX_NAME_LENGTH + 1].rpartition("\\")[0] + '\\u2026"'
    return f"{path}[{quoted}]"
