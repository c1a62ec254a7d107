"""Types in words, French and English: the same on the pages and in a terminal."""

from collections.abc import Mapping
from typing import Final

from ihm.specs.fields import Field
from validators import Lang

KINDS: Final[Mapping[str, tuple[str, str]]] = {
    "text": ("texte", "text"),
    "date": ("date et heure", "date and time"),
    "number": ("nombre", "number"),
    "integer": ("nombre entier", "whole number"),
    "boolean": ("oui ou non", "yes or no"),
    "group": ("groupe", "group"),
}


def shape_of(field: Field) -> str:
    """Return a field's type as `KINDS` names it, followed by `[]` for a list."""
    kind = "date" if field.is_date else field.kind
    return f"{kind}[]" if field.is_list else kind


def shape(of: str, lang: Lang) -> str:
    """Translate a result of `shape_of` into words."""
    kind = KINDS[of.removesuffix("[]")][lang == "en"]
    return f"{'list' if lang == 'en' else 'liste'} ({kind})" if of.endswith("[]") else kind
