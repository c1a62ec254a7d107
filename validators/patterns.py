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

REMEMBERED_TEXTS: Final = 64
REMEMBERED_CHARACTERS: Final = 128
"""How many texts a pattern remembers, and how long they may be: about 20 kB for each pattern."""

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


class _Results(dict[str, Any]):
    """Matches a text against one pattern, and remembers the results for the latest short texts.

    A message repeats its ids, and a conversion checks each text up to three times. A lookup costs
    a twentieth of a match.
    """

    __slots__ = ("_match",)

    def __init__(self, match: Callable[[bytes], Any]) -> None:
        self._match = match

    def __missing__(self, text: str) -> Any:
        result = self._match(text.encode("utf-8", "surrogatepass"))
        if len(text) <= REMEMBERED_CHARACTERS:
            if len(self) >= REMEMBERED_TEXTS:
                self.clear()
            self[text] = result
        return result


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
    return _Results(compiled.Match).__getitem__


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


def for_whole_text(pattern: str) -> str:
    """Rewrite a valid pattern for an engine that matches whole texts, and knows no anchors.

    An anchor within a group is left as it is.
    """
    anything = "(.|\\n)*"
    alternatives: list[list[str]] = [[]]
    depth = 0
    for token in _tokens(pattern):
        depth += token[0].startswith("(") - (token["atom"] == ")")
        if token[0] == "|" and not depth:
            alternatives.append([])
        else:
            alternatives[-1].append(_translate(token))
    written = []
    for tokens in alternatives:
        tokens = tokens[1:] if tokens[:1] == ["^"] else [anything, *tokens]
        tokens = tokens[:-1] if tokens[-1:] == ["$"] else [*tokens, anything]
        written.append("".join(tokens))
    return "|".join(written)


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
