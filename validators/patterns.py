"""Translates JSON Schema patterns (ECMA-262) into Python regular expressions that run in linear time.

Python's engine backtracks: on 64 characters made for it, `^([a-zA-Z0-9_-]+\\.?){4,10}$`, the id of the national models,
runs for minutes. So this id is written in another way (`_separated_words`), and a pattern is taken only if no text can
make its time grow faster than the text's length. Any other is a fault of its pack, found by `hubex schemas check` and
`import`.

`$` is the end of the text only, `\\d` and `\\w` are ASCII, `.` leaves out the four line terminators. Refused are
look-around, back-references, `\\b`, escapes by number, anchors inside a pattern and groups that may be empty.
"""

import re
from collections.abc import Callable
from functools import lru_cache
from math import inf
from typing import Any, Final, NamedTuple

Matcher = Callable[[str], Any]
"""Returns something true for a text in which the pattern occurs."""
Chars = frozenset[str]

MAX_REPEAT: Final = 1000
MAX_ATTEMPTS: Final = 64
"""The limit on backtracking: the number of ways in which a pattern may try to match at one position."""

_NONE: Final[Chars] = frozenset()
_SPACES: Final = "\t-\r \xa0\u1680\u2000-\u200a\u2028\u2029\u202f\u205f\u3000\ufeff"
_TRANSLATED: Final = {".": "[^\n\r\u2028\u2029]", r"\s": f"[{_SPACES}]", r"\S": f"[^{_SPACES}]", r"\/": "/"}
_ESCAPE: Final = r"\\[dDwWtnvfr^$\\.*+?()\[\]{}|/-]"
_ATOM: Final = re.compile(rf"{_ESCAPE}|\\[sS]|\[\^?(?:{_ESCAPE}|\\s|[^\\\]-]|-(?!-))+\]|[^\\^$*+?()\[\]{{}}|]")
_IN_CLASS: Final = re.compile(r"\\.|[\[&|~]")
_GROUP: Final = re.compile(r"\((?:\?:)?(?!\?)")
_QUANTIFIER: Final = re.compile(r"(?:([*+?])|\{(\d+)(,?)(\d*)\})\??(?![*+?{])")
_SIGNS: Final[dict[str, tuple[int, int | None]]] = {"*": (0, None), "+": (1, None), "?": (0, 1)}


class PatternError(ValueError):
    """An unsupported or dangerous pattern; the text says why."""


class _Part(NamedTuple):
    """An `atom` repeated `low` to `high` times (None: unbounded). It is one character or a group of `options`.

    `first` and `last` are the characters that it may begin and end with.
    """

    atom: str
    first: Chars
    last: Chars
    options: tuple["_Parts", ...]
    low: int
    high: int | None

    @property
    def text(self) -> str:
        """The part in Python's syntax. Groups are lazy, which matches the national models' ids faster."""
        if self.low == self.high == 1:
            return self.atom
        lazy = "?" if self.options and self.low != self.high else ""
        return f"{self.atom}{{{self.low},{'' if self.high is None else self.high}}}{lazy}"


_Parts = tuple[_Part, ...]


@lru_cache(maxsize=1024)
def matcher(pattern: str) -> Matcher:
    """Compile a pattern into a search function. Raises PatternError."""
    reader = _Reader(pattern)
    texts: list[str] = []
    attempts, anchored = 0.0, True
    while not texts or reader.take("|"):
        begins, parts, ends = reader.take("^"), reader.sequence(), reader.take("$")
        anchored = anchored and begins
        guard, before = (r"\A", _NONE) if begins else _guard(parts, reader.alphabet)
        text = _separated_words(parts) if begins and ends else None
        if text is None:
            text = "".join(part.text for part in parts)
            attempts += _attempts(parts, before, searched=not begins)
        texts.append(guard + text + (r"\Z" if ends else ""))
    if reader.rest:
        raise reader.error()
    if attempts > MAX_ATTEMPTS:
        raise PatternError("the pattern could take very long on a text made for it: repeats that overlap")
    compiled = re.compile("|".join(texts), re.ASCII)
    return compiled.match if anchored else compiled.search


def shortest_match(pattern: str) -> str:
    """Return a short text that the pattern takes, of letters and digits where it can be. Raises PatternError."""

    def text(parts: _Parts) -> str:
        return "".join((text(part.options[0]) if part.options else plainest(part.first)) * part.low for part in parts)

    def plainest(chars: Chars) -> str:
        return min(chars, key=lambda char: (not char.isalnum(), not char.isprintable(), char), default="")

    reader = _Reader(pattern)
    reader.take("^")
    return text(reader.sequence())


class _Reader:
    """Reads a pattern from its beginning; `rest` is what has not been read."""

    def __init__(self, pattern: str) -> None:
        self.rest = pattern
        self._length = len(pattern)
        # At least one character from each set that the pattern can distinguish.
        told = {min(ord(char) + more, 0x10FFFF) for char in pattern + _SPACES for more in (0, 1)}
        self.alphabet = frozenset(map(chr, told | set(range(128))))

    def error(self, what: str = "") -> PatternError:
        return PatternError(f"pattern not understood at character {self._length - len(self.rest) + 1}{what}")

    def take(self, char: str) -> bool:
        found = self.rest.startswith(char)
        self.rest = self.rest[found:]
        return found

    def _match(self, expression: re.Pattern[str]) -> re.Match[str] | None:
        found = expression.match(self.rest)
        self.rest = self.rest[found.end() if found else 0 :]
        return found

    def sequence(self) -> _Parts:
        parts = []
        while self.rest and self.rest[0] not in "|)$":
            parts.append(self._part())
        return tuple(parts)

    def _part(self) -> _Part:
        if self._match(_GROUP):
            options = [self.sequence()]
            while self.take("|"):
                options.append(self.sequence())
            if not self.take(")") or not all(any(part.low for part in option) for option in options):
                raise self.error(": a group without end, or that may be empty")
            atom = f"(?:{'|'.join(''.join(part.text for part in option) for option in options)})"
            first = _NONE.union(*(_edge(option, 1) for option in options))
            last = _NONE.union(*(_edge(option, -1) for option in options))
            return _Part(atom, first, last, tuple(options), *self._bounds())
        found = self._match(_ATOM)
        if found is None:
            raise self.error()
        atom = _translated(found[0])
        try:
            chars = frozenset(re.findall(atom, "".join(self.alphabet), re.ASCII))
        except re.error as error:
            raise self.error(f": {error.msg}") from None
        return _Part(atom, chars, chars, (), *self._bounds())

    def _bounds(self) -> tuple[int, int | None]:
        found = self._match(_QUANTIFIER)
        if found is None:
            return 1, 1
        if found[1]:
            return _SIGNS[found[1]]
        low = int(found[2])
        high = int(found[4]) if found[4] else None if found[3] else low
        if max(low, high or 0) > MAX_REPEAT or (high is not None and high < low):
            raise self.error(": repeat bounds")
        return low, high


def _translated(atom: str) -> str:
    if atom[0] != "[" or len(atom) == 1:
        return _TRANSLATED.get(atom, re.escape(atom) if len(atom) == 1 else atom)
    return "[" + _IN_CLASS.sub(lambda found: _in_class(found[0]), atom[1:])


def _in_class(text: str) -> str:
    return _SPACES if text == r"\s" else text if len(text) == 2 else f"\\{text}"


def _edge(parts: _Parts, step: int, beyond: Chars = _NONE) -> Chars:
    """Return the characters that `parts` may begin (`step` 1) or end (-1) with; add `beyond` if all are optional."""
    found = _NONE
    for part in parts[::step]:
        found |= part.first if step == 1 else part.last
        if part.low:
            return found
    return found | beyond


def _guard(parts: _Parts, alphabet: Chars) -> tuple[str, Chars]:
    """Return a look-behind for an unanchored pattern, and the characters that may then precede a match.

    A pattern that begins with `[a-z]+` need not be tried inside a word: it would also match from the word's start.
    """
    while parts and len(parts[0].options) == 1 and parts[0].low:
        parts = parts[0].options[0]
    if parts and not parts[0].options and parts[0].high is None:
        return f"(?<!{parts[0].atom})", alphabet - parts[0].first
    return "", alphabet


def _attempts(parts: _Parts, before: Chars, rest: _Parts = (), again: Chars | None = None, *, searched: bool) -> float:
    """Count the ways in which `parts` may be tried at one position; return `inf` if the number grows with the text.

    `before` are the characters that may precede them and `rest` the parts that follow. `again` are the first characters
    of an enclosing repeated group, inside which only one way is allowed. `searched` means unanchored.
    """
    total = 1.0
    for at, part in enumerate(parts):
        behind = parts[at + 1 :] + rest
        left, right = _edge(parts[:at], -1, before), _edge(parts[at + 1 :], 1, _edge(rest, 1) | (again or _NONE))
        if searched and part.high is None and (part.options or part.first & left):
            return inf  # it would walk through the same characters from many places
        if part.options:
            repeats = part.high != 1
            around = left | part.last if repeats else left
            once_more = part.first | (again or _NONE) if repeats else again
            each = [_attempts(option, around, behind, once_more, searched=searched) for option in part.options]
            firsts = [_edge(option, 1) for option in part.options]
            clash = any(one & other for index, one in enumerate(firsts) for other in firsts[:index])
            if clash and once_more is not None:
                return inf
            total *= sum(each) if clash else max(each)
        # the next character could continue this part or start the next
        if part.low != part.high and part.first & right:
            if again is not None or (part.high is None and any(map(_is_endless, behind))):
                return inf
            total *= 1 if part.high is None else part.high - part.low + 1
    return total


def _is_endless(part: _Part) -> bool:
    return part.high is None or any(_is_endless(inner) for option in part.options for inner in option)


def _separated_words(parts: _Parts) -> str | None:
    """Rewrite `^(C+D?){m,n}$`, with D not in C, to run in linear time; return None for other patterns.

    It matches at most n words of C, separated and optionally ended by D, with at least m characters of C in all.
    """
    match parts:
        case (_Part(options=((word, mark),), low=low, high=high),):
            plain = not word.options and not mark.options and not word.first & mark.first
            if plain and (word.low, word.high, mark.low, mark.high) == (1, None, 0, 1) and 0 < low <= MAX_ATTEMPTS:
                c, d, more = word.atom, mark.atom, "" if high is None else high - 1
                # `++` gives nothing back: D is not in C, so that no shorter word could match.
                return f"(?={f'{c}{d}?' * (low - 1)}{c}){c}++(?:{d}{c}++){{0,{more}}}{d}?"
    return None
