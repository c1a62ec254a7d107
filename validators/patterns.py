"""Matches JSON Schema patterns (ECMA-262) with RE2, whose time is linear in the length of the text.

Python's `re` backtracks: with the national pattern of ids it runs for minutes on 64 characters made
for it.

`$` is the end of the text only, `\\d` and `\\w` are ASCII, `.` leaves out the four line
terminators. Only syntax that means the same in both languages is taken: no look-around,
back-reference, `\\b`, escape by number, or inner anchor.
"""

import re
from collections.abc import Callable, Iterator
from functools import lru_cache
from typing import Any, Final

import re2  # type: ignore[import-untyped]

Matcher = Callable[[str], Any]
"""Returns something true for a text that matches, and None for any other."""

_SPACES: Final = "\t-\r \xa0\u1680\u2000-\u200a\u2028\u2029\u202f\u205f\u3000\ufeff"
_OUTSIDE_CLASS: Final = {".": "[^\n\r\u2028\u2029]", r"\s": f"[{_SPACES}]", r"\S": f"[^{_SPACES}]"}
_INSIDE_CLASS: Final = {r"\s": _SPACES, "[": r"\["}

_ESCAPE: Final = r"\\[dDwWstnvfr^$\\.*+?()\[\]{}|/-]"
_CHARACTER: Final = rf"{_ESCAPE}|\\S|\[\^?+(?:{_ESCAPE}|[^\\\]])+\]|[^\\^$*+?()\[\]{{}}|]"
_COUNT: Final = r"(?:0|[1-9][0-9]{0,3})"  # RE2 would read other counts as plain text
_REPEAT: Final = rf"(?:[*+?]|\{{(?P<least>{_COUNT})(?:,{_COUNT}?)?\}})\??"
_ANCHOR: Final = r"(?<![^|])\^|\$(?![^|])"
_TOKEN: Final = re.compile(
    rf"(?P<atom>{_CHARACTER}|\))(?P<repeat>{_REPEAT}|)|\((?:\?:)?|\||{_ANCHOR}"
)

_OPTIONS: Final = re2.Options()
_OPTIONS.log_errors = False  # else it writes to standard error


class PatternError(ValueError):
    """An unsupported pattern; the text says why."""


@lru_cache(maxsize=1024)
def matcher(pattern: str, *, whole: bool = False) -> Matcher:
    """Compile a pattern that may occur anywhere in a text, or must match it `whole`. Raises
    PatternError."""
    # A set of one pattern finds no positions, and so is several times faster than `re2.search`.
    compiled = re2.Set.FullMatchSet(_OPTIONS) if whole else re2.Set.SearchSet(_OPTIONS)
    try:
        compiled.Add("".join(map(_translate, _tokens(pattern))))
        compiled.Compile()
    except re2.error:
        raise PatternError(
            "pattern not understood: check its groups and ranges, and repeat 1000 times at most"
        ) from None
    match = compiled.Match
    return lambda text: match(text.encode("utf-8", "surrogatepass"))


def shortest_match(pattern: str) -> str:
    """Return a short text that a valid pattern takes, of letters and digits where it can be."""
    candidates = {*map(chr, range(256)), *pattern}
    plainest_first = sorted(
        candidates,
        key=lambda char: (not char.isascii(), not char.isalnum(), not char.isprintable(), char),
    )
    groups = [[""]]  # for each open group, a text for each of its alternatives
    for token in _tokens(pattern):
        if atom := token["atom"]:
            text = (
                groups.pop()[0] if atom == ")" else next(filter(matcher(atom), plainest_first), "")
            )
            is_optional = token["repeat"].startswith(("*", "?"))
            groups[-1][-1] += "" if is_optional else text * int(token["least"] or 1)
        elif token[0] == "|":
            groups[-1].append("")
        elif token[0].startswith("("):
            groups.append([""])
    return groups[0][0]


def _tokens(pattern: str) -> Iterator[re.Match[str]]:
    at = 0
    while at < len(pattern):
        token = _TOKEN.match(pattern, at)
        if token is None:
            raise PatternError(f"pattern not understood at character {at + 1}")
        yield token
        at = token.end()


def _translate(token: re.Match[str]) -> str:
    """Write a token so that RE2 reads it as ECMA-262 does."""
    atom = token["atom"]
    if atom is None:
        return token[0]
    if atom.startswith("["):
        atom = "[" + re.sub(r"\\?.", lambda part: _INSIDE_CLASS.get(part[0], part[0]), atom[1:])
    return _OUTSIDE_CLASS.get(atom, atom) + token["repeat"]
