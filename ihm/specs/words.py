"""Types and patterns in words, French and English: the same on the pages and in a terminal."""

import re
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
_WORD: Final = "[a-zA-Z0-9_-]+"
_PATTERNS: Final = (
    ("9<4>-9<2>-9<2>T.*", "date et heure avec décalage", "date and time with their offset"),
    ("9<4>-9<2>-9<2>", "une date : année, mois, jour", "a date: year, month, day"),
    (r"9<(\d+)>", "{0} chiffres", "{0} digits"),
    (r"\\\+9<(\d+),(\d+)>", "+ puis {0} à {1} chiffres", "+, then {0} to {1} digits"),
    (r"\\\+\?9<(\d+),(\d+)>", "{0} à {1} chiffres, un + devant si besoin", "{0} to {1} digits, perhaps after a +"),
    (r"(\d+)9<(\d+)>", "{0} puis {1} chiffres", "{0}, then {1} digits"),
    (
        r"\(W\\\.\?\)<\d+,(\d+)>",
        "des mots séparés par des points, {0} au plus",
        "up to {0} words with dots between them",
    ),
    (
        r"fr\(\\\.W\)<(\d+),(\d+)>",
        "fr, puis {0} à {1} mots, séparés par des points",
        "fr, then {0} to {1} words, with dots between them",
    ),
    (
        r"\(W\\\.\)<(\d+)(?:,\d+)?>(\w+)\(\\\.W\)<\d+,\d+>",
        "{0} mots au moins, puis {1}, puis un ou deux mots, séparés par des points",
        "{0} words at least, then {1}, then one or two words, with dots between them",
    ),
    (r"P9<1,\d+>\[YMWD\]", "une durée : P, un nombre, puis Y, M, W ou D", "a duration: P, a number, then Y, M, W or D"),
    ("([A-Z])9<2>", "{0} et deux chiffres", "{0} and two digits"),
    (r"([A-Z])9<2>\(\\\.9<2>\)<2>", "{0} et trois fois deux chiffres", "{0} and three times two digits"),
    (r"([A-Z])9<2>\\\.9<2>.*", "{0} et deux ou trois fois deux chiffres", "{0} and two or three times two digits"),
    (r"\[A-Z\]9<2>\(.*", "un code de la CIM-10", "a code of ICD-10"),
    (".*@.*", "une adresse électronique", "an e-mail address"),
    (r".*\|9<9>\|9<14>\|.*", "un numéro FINESS, SIREN, SIRET ou UAI", "a FINESS, SIREN, SIRET or UAI number"),
)
"""The patterns of the national models, with `9` for a digit, `W` for a word and `<>` for `{}` -> what they ask for."""


def shape_of(field: Field) -> str:
    """Return a field's type as `KINDS` names it, followed by `[]` for a list."""
    kind = "date" if field.is_date else field.kind
    return f"{kind}[]" if field.is_list else kind


def shape(of: str, lang: Lang) -> str:
    """Translate a result of `shape_of` into words."""
    kind = KINDS[of.removesuffix("[]")][lang == "en"]
    return f"{'list' if lang == 'en' else 'liste'} ({kind})" if of.endswith("[]") else kind


def pattern(of: str, lang: Lang) -> str:
    """Describe a pattern in words; return "" if it is not one of the national models'."""
    plain = of.removeprefix("^").removesuffix("$")
    for part, short in ((_WORD, "W"), (r"\d", "9"), ("[0-9]", "9"), ("{", "<"), ("}", ">")):
        plain = plain.replace(part, short)
    for form, french, english in _PATTERNS:
        if found := re.fullmatch(form, plain):
            return (english if lang == "en" else french).format(*found.groups())
    return ""
