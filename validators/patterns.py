r"""Matches JSON Schema patterns (ECMA-262) with RE2, whose time is linear in the text's length.

Python's `re` backtracks: with the national pattern for ids, a crafted text of 64 characters takes
minutes.

`$` matches only the end of the text, `\d` and `\w` are ASCII, and `.` excludes the four line
terminators. Only syntax that means the same in ECMA-262 and RE2 is accepted: no look-around,
back-reference, `\b`, numeric escape or inner anchor.
"""

import re
from collections.abc import Callable, Iterator
from functools import lru_cache
from typing import Any, Final

import re2  # type: ignore[import-untyped]

Matcher = Callable[[str], Any]
"""A function that returns a true value for a text that matches, and None otherwise."""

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
    """A pattern uses unsupported syntax. The exception's text gives the reason."""


@lru_cache(maxsize=1024)
def matcher(pattern: str, *, whole: bool = False) -> Matcher:
    """Compile a pattern that may match anywhere in a text, or with `whole` only the entire text.

    Raises PatternError.
    """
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
    """Return a short text that matches a valid pattern, using letters and digits where possible."""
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
