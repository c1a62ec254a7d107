"""Generated valid messages, and the values in them, for the property tests of this folder."""

import re
from collections.abc import Iterator
from datetime import datetime, timedelta
from itertools import count
from pathlib import Path
from typing import Any

from router.conversions.ids import KINDS
from router.conversions.refusals import SENTENCES
from tests.support import seeds
from tests.unit.validators.generate import text_of
from validators.model import Array, Boolean, Node, Number, Object, Text
from validators.patterns import matcher

PAGE = Path(__file__).parents[4] / "docs/reference/conversion-rules.md"
START = datetime.fromisoformat("2025-03-02T10:00:00+01:00")
"""The earliest generated time. All generated times precede the message's send time."""


class Generator:
    """Generates valid values of a model.

    `chance` is the probability of an optional field. When all fields are present, message `number`
    has code `number` of each list; otherwise codes are random too.
    """

    def __init__(self, number: int, chance: float) -> None:
        self._number, self._chance, self._random, self._serial = (
            number,
            chance,
            seeds.chance(number),
            count(1000),
        )

    def make(self, node: Node, name: str = "") -> Any:
        match node:
            case Object():
                names = [
                    each
                    for each in node.fields
                    if each in node.required or self._random.random() < self._chance
                ]
                return {each: self.make(node.fields[each], each) for each in names}
            case Array():
                length = max(node.min_items, self._random.randint(1 if self._chance == 1 else 0, 2))
                return [self.make(node.items, name) for _ in range(length)]
            case Number():
                return next(self._serial) + (0 if node.integer else 0.5)
            case Boolean():
                return self._random.random() < 0.5
            case Text():
                return self._make_text(node, name)

    def _make_text(self, node: Text, name: str) -> str:
        serial = next(self._serial)
        codes = node.codes or sorted(node.nomenclature_codes or ())
        if codes and (node.codes or self._random.random() < 0.8):
            return (
                codes[self._number % len(codes)]
                if self._chance == 1
                else self._random.choice(codes)
            )
        if node.date_time:
            return (START + timedelta(minutes=serial)).isoformat()
        usual = f"fr.health.samu{serial}" + (
            "" if name == "owner" else f".{KINDS.get(name)}n{serial}"
        )
        if name in KINDS and self._random.random() < 0.7 and matcher(node.pattern or ".")(usual):
            return usual
        return text_of(node.pattern, self._random) if node.pattern else f"t{serial}x"


def generate(model: Object, with_all_fields: int, by_chance: int, first: int = 0) -> Iterator[Any]:
    """Yield bodies with all fields, then bodies with randomly chosen fields.

    There is at most one full body for each code of the longest code list.
    """
    for number in range(min(with_all_fields, count_codes(model))):
        yield Generator(first + number, 1.0).make(model)
    for number in range(by_chance):
        yield Generator(first + number, (0.5, 0.8)[number % 2]).make(model)


def count_codes(node: Node) -> int:
    """Return the length of the longest list of codes in a model."""
    if isinstance(node, Object):
        return max(map(count_codes, node.fields.values()), default=1)
    if isinstance(node, Array):
        return count_codes(node.items)
    return len(node.codes or node.nomenclature_codes or "x") if isinstance(node, Text) else 1


def name_refusal(cause: str) -> str:
    patterns = {
        name: re.sub(r"\\{\w+\\}", ".*", re.escape(french))
        for name, (french, _) in SENTENCES.items()
    }
    return next(name for name, pattern in patterns.items() if re.match(pattern, cause))


def is_documented(refusal: str) -> bool:
    """Return whether the documentation lists this kind of refusal, or this field as its reason."""
    return (
        f"`{refusal}`" in PAGE.read_text("utf-8").partition("## Refusals")[2].partition("\n## ")[0]
    )
