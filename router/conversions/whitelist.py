"""Removes each field that a whitelist (`Shape`) does not name, and reports the field as lost."""

import re
from collections.abc import Mapping
from typing import Final

from router.conversions.context import Context, Element, Rule

Shape = Mapping[str, "Shape | None"]
"""The allowed fields of an object, each with its own shape, or None for scalars and their lists."""
_PLAIN_NAME: Final = re.compile(r"[A-Za-z]\w{0,63}", re.ASCII).fullmatch
_PLAIN: Final = frozenset((str, int, float, bool))
_OBJECTS: Final = frozenset((dict,))
_NOTHING: Final[Shape] = {}


def safe_name(field: str) -> str:
    """Return a field's name as it may be logged: "?" for one that looks like data."""
    return field if _PLAIN_NAME(field) else "?"


def keep(shape: Shape) -> Rule:
    """Build the rule that removes each field that the shape does not name.

    The rule also removes a field whose value has another structure than the shape allows, and an
    object that is left empty.
    """

    def rule(element: Element, context: Context) -> None:
        _project(element, shape, "", context)

    return rule


def _project(element: Element, shape: Shape, before: str, context: Context) -> None:
    gone = []
    for field, value in element.items():
        inner = shape.get(field, _NOTHING)
        if inner is None:
            if type(value) in _PLAIN or (
                type(value) is list and _PLAIN.issuperset(map(type, value))
            ):
                continue
        elif type(value) is dict and inner:
            _project(value, inner, f"{before}{field}.", context)
            if not value:
                gone.append(field)
            continue
        elif type(value) is list and inner and _OBJECTS.issuperset(map(type, value)):
            for item in value:
                _project(item, inner, f"{before}{field}.", context)
            if not any(value):
                gone.append(field)
            continue
        gone.append(field)
        context.lost[f"{before}{safe_name(field)}"] = None
    for field in gone:
        del element[field]
