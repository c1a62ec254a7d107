"""The white-list of a conversion: all that its shape does not name is taken away, and told."""

import re
from collections.abc import Mapping
from typing import Final

from router.conversions.context import Context, Element, Rule

_PLAIN_NAME: Final = re.compile(r"[A-Za-z]\w{0,63}", re.ASCII).fullmatch
Shape = Mapping[str, "Shape | None"]
"""The fields of a class that pass; None: a value without fields of its own."""


def safe_name(field: str) -> str:
    """Return a field's name as it may be logged: "?" for one that looks like data."""
    return field if _PLAIN_NAME(field) else "?"


def keep(shape_: Shape) -> Rule:
    """Takes away all that the shape does not name."""

    def rule(element: Element, context: Context) -> None:
        _project(element, shape_, "", context.lost)

    return rule


def _project(element: Element, shape_: Shape, before: str, lost: dict[str, None]) -> None:
    gone = []
    for field, value in element.items():
        inner, kind = shape_.get(field, _NOTHING), type(value)
        if inner is None:
            if kind in _PLAIN or (kind is list and _PLAIN.issuperset(map(type, value))):
                continue
        elif kind is dict and inner:
            _project(value, inner, f"{before}{field}.", lost)
            if not value:
                gone.append(field)
            continue
        elif kind is list and inner and _OBJECTS.issuperset(map(type, value)):
            for item in value:
                _project(item, inner, f"{before}{field}.", lost)
            if not any(value):
                gone.append(field)
            continue
        gone.append(field)
        lost[f"{before}{safe_name(field)}"] = None
    for field in gone:
        del element[field]


_PLAIN: Final = frozenset((str, int, float, bool))
_OBJECTS: Final = frozenset((dict,))
_NOTHING: Final[Shape] = {}
