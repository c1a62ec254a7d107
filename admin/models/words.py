"""Describes field types and limits in French and English, for the pages and the terminal."""

from collections.abc import Mapping
from typing import Final

from admin.models.fields import ModelField
from validators import Lang
from validators.limits import LENGTHS
from validators.model import Array, Node, Number, Object, Text

KINDS: Final[Mapping[str, tuple[str, str]]] = {
    "text": ("texte", "text"),
    "date": ("date et heure", "date and time"),
    "day": ("date", "date"),
    "number": ("nombre", "number"),
    "integer": ("nombre entier", "whole number"),
    "boolean": ("oui ou non", "yes or no"),
    "group": ("groupe", "group"),
}
_SIGNS: Final = {">=": "≥", "<=": "≤"}


def shape_of(field: ModelField) -> str:
    """Return a field's type as `KINDS` names it, followed by `[]` for a list."""
    kind = field.kind
    if field.is_date:
        kind = "date"
    elif field.is_day:
        kind = "day"
    return f"{kind}[]" if field.is_list else kind


def shape_of_node(node: Node) -> str:
    """Return what `shape_of` returns for a field, from the node that validates the field."""
    match node:
        case Array():
            return f"{shape_of_node(node.items)}[]"
        case Text(date_time=True):
            return "date"
        case Text(date=True):
            return "day"
        case Text():
            return "text"
        case Number():
            return "integer" if node.integer else "number"
        case Object():
            return "group"
    return "boolean"


def limits(field: ModelField, lang: Lang) -> str:
    """Describe a field's limits: "≥ 0, < 100" or "length ≥ 1"; "" if it has none."""
    text = ", ".join(
        f"{_SIGNS.get(each.kind.sign, each.kind.sign)} {each.number}" for each in field.limits
    )
    is_length = any(each.keyword in LENGTHS for each in field.limits)
    length = "length" if lang == "en" else "longueur"
    return f"{length} {text}" if is_length else text


def shape(of: str, lang: Lang) -> str:
    """Translate a result of `shape_of` into words."""
    if not of.endswith("[]"):
        return KINDS[of][lang == "en"]
    list_word = "list" if lang == "en" else "liste"
    return f"{list_word} ({shape(of.removesuffix('[]'), lang)})"
