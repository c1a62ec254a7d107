"""Makes many different bodies from the samples in `examples/messages/load/*.json`.

A sample is a message with these conventions:

- A key that ends in `?` is present in about half of the bodies.
- A key that ends in `*` holds a list, from which one to three elements are drawn.
- `{a|b}` in a string becomes a or b.
- `{word}`, or any other name in `POOLS`, becomes a random value of that kind.
- The whole string `{#lat}`, or any other name in `NUMBERS`, becomes a number.
"""

import re
from collections.abc import Callable, Mapping
from functools import partial
from random import Random
from typing import Any, Final

import msgspec

from examples import MESSAGES

SAMPLES: Final = MESSAGES / "load"
DROP_SHARE: Final = 0.47
REPEATS: Final = (1, 1, 1, 2, 2, 3)
"""The lengths that a list may get. Three is the smallest `maxItems` in the models."""

_FIRST: Final = (
    "Zoé",
    "Noël",
    "Inès",
    "Maël",
    "Chloé",
    "Hélène",
    "Gaëtan",
    "Léa",
    "Yanis",
    "Anouk",
    "Tarek",
    "Odile",
)
_LAST: Final = (
    "Lefèvre",
    "N'Guyen",
    "Béranger",
    "Da Silva",
    "Kermarrec",
    "O'Brien",
    "Ouattara",
    "Müller",
    "Tissot",
)
_STREETS: Final = (
    "rue de l'Écluse",
    "quai des Brumes",
    "allée des Tilleuls",
    "boulevard du Général-Custine",
    "chemin du Vieux-Four",
    "place de la Halle-aux-Blés",
    "route départementale 906",
    "impasse Sainte-Odile",
    "avenue de la Résistance",
)
_CITIES: Final = (
    "Arvent",
    "Saint-Lô",
    "Besançon",
    "Mâcon",
    "L'Haÿ-les-Roses",
    "Cosne",
    "Épinal",
    "Quimper",
    "Sète",
)
_PHRASES: Final = (
    "Accès par la cour, le portail est fermé à clé.",
    "L'appelant a raccroché avant la fin ; rappel sans réponse.",
    "Deux personnes sont encore à l'intérieur d'après le voisin.",
    "La patiente est consciente, elle répond, elle a froid.",
    'Ne pas utiliser l\'ascenseur "B", il est en panne depuis hier.',
    "Le véhicule est sur le toit, moteur éteint, fuite d'essence possible.",
    "Traitement anticoagulant signalé par la famille.",
    "Vent fort, visibilité < 100 m, chaussée verglacée.",
    "Chien attaché à l'entrée, le gardien attend sur le trottoir.",
    "Température relevée : 39,4 °C à 02 h 15.",
    "Le médecin traitant a été prévenu et se rend sur place.",
    "Dossier transmis pour information, aucune demande de moyens.",
)
_PHRASE_BYTES_MIN: Final = min(map(len, _PHRASES))
_INJURIES: Final = (
    "fracture fermée de l'avant-bras",
    "plaie du cuir chevelu",
    "douleur thoracique qui irradie",
    "brûlures des mains",
    "malaise, pâleur, sueurs",
    "trouble de la parole depuis 20 min",
    "entorse du genou",
    "gêne respiratoire modérée",
)
_ORGS: Final = (
    "fr.health.samu21a",
    "fr.health.samu58b",
    "fr.fire.nexsis.sdis-71x",
    "fr.health.samu25c",
)
_CONSONANTS = "bcdfgjlmnprstvz"
_VOWELS = "aeiou"


def _digits(chance: Random, count: int) -> str:
    return str(chance.randrange(10 ** (count - 1), 10**count))


def _uuid(chance: Random) -> str:
    text = f"{chance.getrandbits(128):032x}"
    return f"{text[:8]}-{text[8:12]}-4{text[13:16]}-a{text[17:20]}-{text[20:]}"


def _word(chance: Random) -> str:
    return "".join(
        chance.choice(_CONSONANTS) + chance.choice(_VOWELS) for _ in range(chance.randint(2, 4))
    )


def _time(chance: Random) -> str:
    month = chance.randint(1, 9)
    day = chance.randint(1, 28)
    zone = chance.randint(1, 2)
    hour = chance.randrange(24)
    minute = chance.randrange(60)
    second = chance.randrange(60)
    return f"2026-0{month}-{day:02d}T{hour:02d}:{minute:02d}:{second:02d}+0{zone}:00"


POOLS: Final[Mapping[str, Callable[[Random], str]]] = {
    "first": lambda chance: chance.choice(_FIRST),
    "last": lambda chance: chance.choice(_LAST),
    "person": lambda chance: f"{chance.choice(_FIRST)} {chance.choice(_LAST)}",
    "street": lambda chance: chance.choice(_STREETS),
    "city": lambda chance: chance.choice(_CITIES),
    "phrase": lambda chance: chance.choice(_PHRASES),
    "injury": lambda chance: chance.choice(_INJURIES),
    "org": lambda chance: chance.choice(_ORGS),
    "case": lambda chance: f"{chance.choice(_ORGS)}.DR{_digits(chance, 14)}",
    "word": _word,
    "uuid": _uuid,
    "time": _time,
    "phone": lambda chance: f"+33{_digits(chance, 9)}",
    "hex40": lambda chance: f"{chance.getrandbits(160):040x}",
    "age": lambda chance: str(chance.randint(1, 99)),
    "floor": lambda chance: str(chance.randint(1, 12)),
    "number": lambda chance: str(chance.randint(1, 180)),
    "digit": lambda chance: _digits(chance, 1).replace("0", "1"),
    **{f"digits{count}": partial(_digits, count=count) for count in (2, 4, 5, 8, 9, 14)},
}
NUMBERS: Final[Mapping[str, Callable[[Random], float]]] = {
    "lat": lambda chance: round(chance.uniform(43.0, 50.0), chance.randint(3, 7)),
    "lon": lambda chance: round(chance.uniform(-4.0, 7.5), chance.randint(3, 7)),
    "height": lambda chance: chance.randint(0, 2400),
    "heading": lambda chance: chance.randrange(360),
    "speed": lambda chance: chance.randrange(130),
    "size": lambda chance: chance.randint(10_000, 4_000_000),
    "weight": lambda chance: round(chance.uniform(3, 130), 1),
    "tall": lambda chance: chance.randint(50, 200),
    "code": lambda chance: chance.choice((700, 701, 703, 704)),
}
_PLACE: Final = re.compile(r"\{([^{}]+)\}")


class SampleFile(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """One sample file. `header` says whether the message carries the header fields (RC-DE)."""

    model: str
    kind: str
    header: bool
    message: dict[str, Any]


def load_samples() -> dict[str, SampleFile]:
    """Load all samples, by file name without suffix. Raises ValueError for an invalid file."""
    samples = {}
    for path in sorted(SAMPLES.glob("*.json")):
        try:
            samples[path.stem] = msgspec.json.decode(path.read_bytes(), type=SampleFile)
        except msgspec.DecodeError as error:
            raise ValueError(f"{path.name}: {error}") from error
    return samples


def fill(value: Any, chance: Random) -> Any:
    """Return a random instance of a sample."""
    if isinstance(value, dict):
        return dict(_fill_fields(value, chance))
    if isinstance(value, list):
        return [fill(element, chance) for element in value]
    if isinstance(value, str):
        return _fill_text(value, chance)
    return value


def grow(message: Any, missing_bytes: int, chance: Random) -> None:
    """Lengthen the first free text in a message by about `missing_bytes`, in place.

    A message without a `freetext` field of several words stays as it is.
    """
    place = _with_free_text(message)
    if place is not None and missing_bytes > 0:
        text = " ".join(
            chance.choice(_PHRASES) for _ in range(missing_bytes // _PHRASE_BYTES_MIN + 1)
        ).encode()
        place["freetext"] += " " + text[:missing_bytes].decode(errors="ignore")


def _with_free_text(value: Any) -> dict[str, Any] | None:
    if isinstance(value, dict):
        text = value.get("freetext")
        # Some fields called free text hold a code, which is one word.
        if isinstance(text, str) and " " in text:
            return value
        value = list(value.values())
    inner = value if isinstance(value, list) else ()
    return next((found for each in inner if (found := _with_free_text(each)) is not None), None)


def _fill_fields(fields: dict[str, Any], chance: Random) -> Any:
    for name, value in fields.items():
        if name.endswith("?"):
            if chance.random() >= DROP_SHARE:
                yield name[:-1], fill(value, chance)
        elif name.endswith("*"):
            yield (
                name[:-1],
                [fill(chance.choice(value), chance) for _ in range(chance.choice(REPEATS))],
            )
        else:
            yield name, fill(value, chance)


def _fill_text(text: str, chance: Random) -> str | float:
    if text.startswith("{#"):
        return NUMBERS[text[2:-1]](chance)
    return _PLACE.sub(lambda match: _resolve(match[1], chance), text)


def _resolve(place: str, chance: Random) -> str:
    return chance.choice(place.split("|")) if "|" in place else POOLS[place](chance)
