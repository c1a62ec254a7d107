"""Generates random values of a model, and mutations of them, for the differential tests."""

import copy
import re
from functools import cache
from random import Random
from re import _constants as op  # type: ignore[attr-defined]
from re import _parser  # type: ignore[attr-defined]
from typing import Any

from validators.model import Array, Boolean, Node, Number, Object, Text

WORDS = [
    "",
    "a",
    "Périgueux",
    "R07",
    "2024-02-29T10:00:00+01:00",
    "2023-02-29T10:00:00+01:00",
    "FR",
    "\u0000",
    "🚒",
    "A\n",
]
DATES = ["2024-03-12T08:15:30+01:00", "2024-02-29T23:59:59-05:30", "1999-12-31T00:00:00+14:00"]
BAD_DATES = [
    "2024-02-30T08:15:30+01:00",
    "2024-03-12T08:15:60+01:00",
    "2024-03-12T24:00:00+01:00",
    "2024-03-12",
    "0000-01-01T00:00:00+00:00",
]
DATES_WITHOUT_PATTERN = ["2024-03-12t08:15:30.25z", "2024-03-12T08:15:30Z"]
ODD = [
    None,
    True,
    False,
    0,
    -1,
    1.0,
    1.5,
    1e300,
    2**63,
    2**70,
    -(2**63),
    "",
    "x",
    [],
    [1],
    {},
    {"x": 1},
]


def odd(rnd: Random) -> Any:
    """Return a fresh copy of a random unusual value, which later mutations may change safely."""
    return copy.deepcopy(rnd.choice(ODD))


ALPHABET = [*map(chr, range(32, 127)), "é"]


def text_of(pattern: str, rnd: Random) -> str:
    """Return a short text that matches the pattern according to Python's `re`."""
    return _text_of(_parsed(pattern), rnd)


@cache
def _parsed(pattern: str) -> Any:
    return _parser.parse(pattern, re.ASCII)


def _text_of(parts: Any, rnd: Random) -> str:
    text = ""
    for kind, value in parts:
        if kind in (op.MAX_REPEAT, op.MIN_REPEAT):
            low, high, part = value
            text += "".join(
                _text_of(part, rnd) for _ in range(rnd.randint(low, min(low + 3, high)))
            )
        elif kind is op.SUBPATTERN:
            text += _text_of(value[-1], rnd)
        elif kind is op.BRANCH:
            text += _text_of(rnd.choice(value[1]), rnd)
        elif kind is op.LITERAL:
            text += chr(value)
        elif kind is not op.AT:
            text += rnd.choice(_chars(kind, tuple(value) if kind is op.IN else value))
    return text


@cache
def _chars(kind: Any, value: Any) -> list[str]:
    return [char for char in ALPHABET if _is_in(char, kind, value)]


def _is_in(char: str, kind: Any, value: Any) -> bool:
    if kind is op.IN:
        found = any(_is_in(char, *part) for part in value if part[0] is not op.NEGATE)
        return found != (value[0][0] is op.NEGATE)
    if kind is op.RANGE:
        return value[0] <= ord(char) <= value[1]
    if kind is op.CATEGORY:
        letter = str(value).rpartition("_")[2][0].lower()
        return (
            re.match(rf"\{letter.upper() if 'NOT' in str(value) else letter}", char, re.ASCII)
            is not None
        )
    return kind is op.ANY or (ord(char) == value) is (kind is op.LITERAL)


def value_of(node: Node, rnd: Random) -> Any:
    """Return a random value that the model accepts."""
    match node:
        case Object():
            names = [name for name in node.fields if name in node.required or rnd.random() < 0.4]
            value = {name: value_of(node.fields[name], rnd) for name in names}
            if not node.closed and rnd.random() < 0.5:
                value["beside"] = odd(rnd)
            return value
        case Array():
            high = min(3, node.max_items or 3)
            return [value_of(node.items, rnd) for _ in range(rnd.randint(node.min_items, high))]
        case Number(integer):
            return (
                rnd.choice([0, 7, -3, 1.0, 2**40])
                if integer
                else rnd.choice([0, 1.5, -2, 1e5, 45.1839])
            )
        case Boolean():
            return rnd.random() < 0.5
        case Text():
            return text_value(node, rnd)


def text_value(node: Text, rnd: Random) -> str:
    if node.codes is not None:
        return rnd.choice(node.codes)
    if node.date_time:
        return rnd.choice(DATES if node.pattern else DATES + DATES_WITHOUT_PATTERN)
    return rnd.choice(WORDS) if node.pattern is None else text_of(node.pattern, rnd)


def places(value: Any, found: list[tuple[Any, Any]] | None = None) -> list[tuple[Any, Any]]:
    """Return every (container, key) pair in a value."""
    found = [] if found is None else found
    if isinstance(value, (dict, list)):
        for key in list(value) if isinstance(value, dict) else range(len(value)):
            found.append((value, key))
            places(value[key], found)
    return found


def mutated(value: Any, rnd: Random, times: int) -> Any:
    """Return the value after `times` random mutations, or None if the value itself was dropped."""
    holder = [value]
    for _ in range(times):
        mutate(holder, rnd)
    return holder[0] if holder else None


def mutate(value: Any, rnd: Random) -> None:
    """Make one change in place: drop, retype, rename, recode, truncate, nest or add a value."""
    spots = places(value)
    if not spots:
        return
    holder, key = rnd.choice(spots)
    match rnd.choice(["drop", "retype", "rename", "recode", "truncate", "nest", "add", "date"]):
        case "drop":
            del holder[key]
        case "retype":
            holder[key] = odd(rnd)
        case "rename" if isinstance(holder, dict):
            holder[rnd.choice([key + "X", key.upper(), key[1:]])] = holder.pop(key)
        case "recode" if isinstance(holder[key], str):
            holder[key] = rnd.choice(
                [holder[key] + rnd.choice("xé\n.0"), holder[key].lower(), *WORDS]
            )
        case "truncate" if isinstance(holder[key], (str, list)):
            holder[key] = holder[key][: len(holder[key]) // 2]
        case "nest":
            holder[key] = rnd.choice([[holder[key]], {"x": holder[key]}])
        case "add" if isinstance(holder[key], dict):
            holder[key][rnd.choice(["extra", "createCase", "reference", "freetext", "a" * 80])] = (
                odd(rnd)
            )
        case "date" if isinstance(holder[key], str) and "T" in holder[key]:
            holder[key] = rnd.choice(BAD_DATES + DATES_WITHOUT_PATTERN + DATES)
