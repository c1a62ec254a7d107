"""Defines the limits on a text's length and a number's value, for all code that handles them.

A length counts Unicode code points, as JSON Schema and XML Schema do.
"""

import operator
from collections.abc import Iterable, Mapping
from math import ceil, floor
from typing import Any, Final, NamedTuple


class Kind(NamedTuple):
    """The meaning of a JSON Schema limit keyword, such as `maxLength`.

    `rule` names the fault, `sign` is the comparison that a valid value satisfies, and `facet` is
    the equivalent in XML Schema.
    """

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
    """One limit of a field: a JSON Schema keyword and its value, such as `maxLength` and 10."""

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
        """Return a sort key that is greater for the stricter of two limits on the same side."""
        return self.number if self.is_lower else -self.number, self.is_exclusive


def limits_of(schema: Mapping[str, Any]) -> tuple[Limit, ...]:
    """Return a field's strictest lower limit and strictest upper limit, where it has them.

    The limit keywords of `schema` must hold numbers. The limits of an integer field are converted
    to equivalent inclusive integer limits.
    """
    limits = [Limit(keyword, schema[keyword]) for keyword in KINDS if keyword in schema]
    if schema.get("type") == "integer":
        limits = [_make_whole(limit) for limit in limits]
    limits = [limit for limit in limits if limit != ("minLength", 0)]
    sides = ([limit for limit in limits if limit.is_lower is lower] for lower in (True, False))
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
