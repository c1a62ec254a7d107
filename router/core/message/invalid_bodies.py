"""Says which model an invalid body has, and which of its fields break which rules.

Invariant: the results hold only names of the pack, so they may be logged and counted. A name that
the sender invented could identify a patient (docs/reference/logs.md#events).
"""

import re
from collections.abc import Iterator, Sequence
from itertools import islice
from typing import Final

import msgspec
from msgspec import Raw, Struct

from router.cause import BrokenRule
from validators import LEFT_OUT, NOMENCLATURE_RULE, Fault, Pack, field_of
from validators.model import find_node

OTHER_FIELD: Final = "other"
MOST_RULES: Final = 10
_EXAMINED_FAULTS: Final = 50
"""More than `MOST_RULES`, because the items of a list may all repeat one mistake."""
_MOST_PATH_CHARACTERS: Final = 400
_IN_MESSAGE: Final = re.compile(r"\$\.content\[\d+\]\.jsonContent\.embeddedJsonContent\.message\b")


class _Embedded(Struct):
    message: dict[str, Raw] = {}


class _JsonContent(Struct):
    embeddedJsonContent: _Embedded


class _Content(Struct):
    jsonContent: _JsonContent


class _Body(Struct):
    content: list[_Content]


_decode_body = msgspec.json.Decoder(_Body).decode


def use_cases_in(text: bytes, pack: Pack) -> tuple[str, ...]:
    """Return the models whose root elements stand where a JSON body has its use cases."""
    try:
        contents = _decode_body(text).content
    except ValueError, RecursionError:  # msgspec's errors too
        return ()
    roots = {name for each in contents for name in each.jsonContent.embeddedJsonContent.message}
    return tuple(each.model for each in pack.manifest.use_cases if each.root in roots)


def broken_rules(faults: Sequence[Fault], pack: Pack) -> tuple[BrokenRule, ...]:
    """Return the first distinct fields and rules of validation errors that have JSON paths."""
    examined = (fault for fault in faults[:_EXAMINED_FAULTS] if fault.rule != "more")
    return _first_distinct((_field(fault, pack), fault.rule) for fault in examined)


def warned_rules(warnings: Sequence[Fault]) -> tuple[BrokenRule, ...]:
    """Return the first distinct fields and rules of the warnings about a valid message."""

    def field(warning: Fault) -> str:
        if warning.rule == NOMENCLATURE_RULE:  # only a field of the pack has a code list
            return field_of(warning).partition(".")[2]
        return OTHER_FIELD if warning.rule == LEFT_OUT else ""

    return _first_distinct((field(each), each.rule) for each in warnings[:_EXAMINED_FAULTS])


def _first_distinct(rules: Iterator[BrokenRule]) -> tuple[BrokenRule, ...]:
    return tuple(islice(dict.fromkeys(rules), MOST_RULES))


def _field(fault: Fault, pack: Pack) -> str:
    """Return a fault's dotted path in its model, or in the `envelope.` or the `header.`."""
    if fault.rule == "unknown" or len(fault.path) > _MOST_PATH_CHARACTERS:
        return OTHER_FIELD
    path = field_of(fault)
    if not path:
        return ""
    envelope, header, use_cases = pack.classes()
    if not _IN_MESSAGE.match(fault.path):
        return f"envelope.{path}" if find_node(envelope, path) else OTHER_FIELD
    root, _, inside = path.partition(".")
    if root not in use_cases:
        return f"header.{path}" if find_node(header, path) else OTHER_FIELD
    return inside if not inside or find_node(use_cases[root], inside) else OTHER_FIELD
