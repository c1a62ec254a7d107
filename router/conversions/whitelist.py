"""Removes each field that a whitelist (`Shape`) does not name, and reports the field as lost."""

from collections.abc import Mapping
from typing import Final

from router.conversions.context import Context, Element, Rule

Shape = Mapping[str, "Shape | None"]
"""The allowed fields of an object, each with its own shape, or None for scalars and their lists."""
_NAME_MAX_CHARACTERS: Final = 64
_PLAIN: Final = frozenset((str, int, float, bool))
_OBJECTS: Final = frozenset((dict,))


def safe_name(field: str) -> str:
    """Return a field's name as it may be logged: "?" for one that looks like data."""
    is_word = field.isascii() and field.isidentifier() and field[0] != "_"
    return field if is_word and len(field) <= _NAME_MAX_CHARACTERS else "?"


def keep(shape: Shape) -> Rule:
    """Build the rule that removes each field that the shape does not name.

    The rule also removes a field whose value has another structure than the shape allows, and an
    object that is left empty.
    """
    return _compile(shape, "")


def _compile(shape: Shape, before: str) -> Rule:
    """Build the rule for the objects at one path. `before` is that path, with a final dot."""
    scalars = frozenset(field for field, inner in shape.items() if inner is None)
    objects = {
        field: _compile(inner, f"{before}{field}.") for field, inner in shape.items() if inner
    }

    def rule(element: Element, context: Context) -> None:
        gone = []
        for field, value in element.items():
            if field in scalars:
                if type(value) is str or type(value) in _PLAIN:
                    continue
                if type(value) is list and _PLAIN.issuperset(map(type, value)):
                    continue
            elif field in objects:
                if type(value) is dict:
                    objects[field](value, context)
                    if not value:
                        gone.append(field)
                    continue
                if type(value) is list and _OBJECTS.issuperset(map(type, value)):
                    for item in value:
                        objects[field](item, context)
                    if not any(value):
                        gone.append(field)
                    continue
            gone.append(field)
            context.lost[f"{before}{safe_name(field)}"] = None
        for field in gone:
            del element[field]

    return rule
