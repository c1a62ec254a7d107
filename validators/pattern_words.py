"""Describes a regular expression in French or English, with an example, for error messages."""

import re
from functools import lru_cache
from typing import Final

from validators.patterns import PatternError, matcher, shortest_match

DATE_TIME: Final = "2026-01-12T08:42:10+01:00"
EXAMPLES: Final = (
    "fr.health.samu440.DRFR154402403210120",
    "fr.health.samu440",
    "fr.health.samu440.patient.DRFR154402403210120.1",
    "fr.health.samu440.medicalNote.DRFR154402403210120.1",
    "fr.health.samu440.resource.SMUR1",
    "fr.health.samu440.request.DRFR154402403210120.1",
    "50502",
    "+33612345678",
    "1975-04-02",
    "P51Y",
    "I21.0",
    "R20",
    "C02.11.02",
    "L02.01.00",
    "M03.05",
    "samu440@example.org",
    "810000000000",
    "440000271",
    DATE_TIME,
    "fr-FR",
)
"""Realistic sample values, from which the example for a national pattern is chosen."""
_WORD: Final = "[a-zA-Z0-9_-]+"
_PATTERNS: Final = (
    (
        "9<4>-9<2>-9<2>T.*",
        "date et heure à la seconde, avec décalage (au lieu de Z, écrivez +00:00)",
        "date and time to the second, with their offset (instead of Z, write +00:00)",
    ),
    ("fr-FR", "un code de langue", "a language code"),
    (r"\.<1,(\d+)>", "un texte de 1 à {0} caractères", "a text of 1 to {0} characters"),
    (
        r"\[a-z\]<2,3>\\\.\[a-z\]\+\\\..*",
        "pays, force et nom, séparés par des points",
        "country, force and name, with dots between them",
    ),
    ("9<4>-9<2>-9<2>", "une date : année, mois, jour", "a date: year, month, day"),
    (r"9<(\d+)>", "{0} chiffres", "{0} digits"),
    (r"\\\+9<(\d+),(\d+)>", "+ puis {0} à {1} chiffres", "+, then {0} to {1} digits"),
    (
        r"\\\+\?9<(\d+),(\d+)>",
        "{0} à {1} chiffres, un + devant si besoin",
        "{0} to {1} digits, perhaps after a +",
    ),
    (r"(\d+)9<(\d+)>", "{0} puis {1} chiffres", "{0}, then {1} digits"),
    (
        r"\(W\\\.\?\)<(\d+),(\d+)>",
        "{0} caractères au moins, en {1} mots au plus, sans accent ni espace, "
        "séparés par des points",
        "{0} characters at least, in up to {1} words without accents or blanks, "
        "with dots between them",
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
    (
        r"P9<1,\d+>\[YMWD\]",
        "une durée : P, un nombre, puis Y, M, W ou D",
        "a duration: P, a number, then Y, M, W or D",
    ),
    ("([A-Z])9<2>", "{0} et deux chiffres", "{0} and two digits"),
    (
        r"([A-Z])9<2>\(\\\.9<2>\)<2>",
        "{0} et trois fois deux chiffres",
        "{0} and three times two digits",
    ),
    (
        r"([A-Z])9<2>\\\.9<2>.*",
        "{0} et deux ou trois fois deux chiffres",
        "{0} and two or three times two digits",
    ),
    (r"\[A-Z\]9<2>\(.*", "un code de la CIM-10", "a code of ICD-10"),
    (".*@.*", "une adresse électronique", "an e-mail address"),
    (
        r".*\|9<9>\|9<14>\|.*",
        "un numéro FINESS, SIREN, SIRET ou UAI",
        "a FINESS, SIREN, SIRET or UAI number",
    ),
)
"""The French and English description of each kind of pattern in the national models.

The first item matches a pattern abbreviated with `9` for a digit, `W` for a word and `<>` for `{}`.
"""


def rule_of(pattern: str, lang: str) -> str:
    """Describe in words what a pattern requires. An unknown kind gets a generic phrase."""
    plain = pattern.removeprefix("^").removesuffix("$")
    for part, short in ((_WORD, "W"), (r"\d", "9"), ("[0-9]", "9"), ("{", "<"), ("}", ">")):
        plain = plain.replace(part, short)
    for form, french, english in _PATTERNS:
        if found := re.fullmatch(form, plain):
            return (english if lang == "en" else french).format(*found.groups())
    return "a text in the model's form" if lang == "en" else "un texte de la forme du modèle"


def example_of(pattern: str) -> str:
    """Return a text that matches the pattern, preferably a realistic one. Raises PatternError."""
    return next(filter(matcher(pattern, whole=True), EXAMPLES), "") or shortest_match(pattern)


@lru_cache(maxsize=1024)
def described(pattern: str, lang: str) -> str:
    """Describe a pattern in words, with an example unless the pattern's syntax is unsupported."""
    try:
        example = example_of(pattern)
    except PatternError:
        return rule_of(pattern, lang)
    return f"{rule_of(pattern, lang)}, {'such as' if lang == 'en' else 'comme'} {example}"
