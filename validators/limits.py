"""Limits on the length of a text and on the value of a number: one table for all that reads, checks
or describes them.

A length counts Unicode code points, as JSON Schema and XML Schema do.
"""

import operator
from collections.abc import Iterable, Mapping
from math import ceil, floor
from typing import Any, Final, NamedTuple


class Kind(NamedTuple):
    """What a keyword means: the rule of its fault, how a valid value compares with it, and its
    facet in XML Schema."""

    rule: str
    sign: str
    facet: str


LENGTHS: Final[Mapping[str, Kind]] = {
    "minLength": Kind("min_length", ">=", "minLength"),
    "maxLength": Kind("max_length", "<=", "maxLength"),
}
BOUNDS: Final[Mapping[str, Kind]] = {
    "minimum": Kind("minimum", ">=", "minInclusive"),
    "exclusiveMinimum": Kind("exclusive_minimum", ">", "minExclusive"),
    "maximum": Kind("maximum", "<=", "maxInclusive"),
    "exclusiveMaximum": Kind("exclusive_maximum", "<", "maxExclusive"),
}
KINDS: Final = {**LENGTHS, **BOUNDS}
RULES: Final = tuple(kind.rule for kind in KINDS.values())

_COMPARE: Final = {">=": operator.ge, ">": operator.gt, "<=": operator.le, "<": operator.lt}


class Limit(NamedTuple):
    """One keyword of a field with its number."""

    keyword: str
    number: int | float

    @property
    def kind(self) -> Kind:
        return KINDS[self.keyword]

    @property
    def is_lower(self) -> bool:
        return self.kind.sign.startswith(">")

    @property
    def is_exclusive(self) -> bool:
        return not self.kind.sign.endswith("=")

    def admits(self, measure: int | float) -> bool:
        """Return whether a number, or the length of a text, is within this limit."""
        return bool(_COMPARE[self.kind.sign](measure, self.number))

    def strictness(self) -> tuple[int | float, bool]:
        """Return a key that is greater for the stricter of two lower limits, or of two upper
        ones."""
        return self.number if self.is_lower else -self.number, self.is_exclusive


def limits_of(schema: Mapping[str, Any]) -> tuple[Limit, ...]:
    """Return the strictest lower and the strictest upper limit of a field, whose keywords must hold
    numbers.

    Those of an integer become whole and inclusive, which takes the same values.
    """
    found = [Limit(keyword, schema[keyword]) for keyword in KINDS if keyword in schema]
    if schema.get("type") == "integer":
        found = [_make_whole(limit) for limit in found]
    found = [limit for limit in found if limit != ("minLength", 0)]
    sides = ([limit for limit in found if limit.is_lower is lower] for lower in (True, False))
    return tuple(max(side, key=Limit.strictness) for side in sides if side)


def admit(limits: Iterable[Limit], measure: int | float) -> bool:
    """Return whether a number, or the length of a text, is within all limits."""
    return all(limit.admits(measure) for limit in limits)


def _make_whole(limit: Limit) -> Limit:
    if limit.is_lower:
        return Limit(
            "minimum", floor(limit.number) + 1 if limit.is_exclusive else ceil(limit.number)
        )
    return Limit("maximum", ceil(limit.number) - 1 if limit.is_exclusive else floor(limit.number))
