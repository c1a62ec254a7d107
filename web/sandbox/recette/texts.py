"""Normalises and diffs texts as a person sees them. No I/O.

The rules are in docs/reference/acceptance-book.md#what-is-compared.
"""

import unicodedata
from difflib import SequenceMatcher
from typing import Final

Pieces = list[tuple[str, bool]]
"""A text split into pieces, each with a flag that is true where the other text differs."""

_LOOKALIKES: Final = {
    **dict.fromkeys(map(ord, "’‘‛ʼʹ′´`＇"), "'"),
    **dict.fromkeys((0xAD, *range(0x200B, 0x2010), 0x2060, 0xFEFF), ""),
    **dict.fromkeys((0x2010, 0x2011), "-"),
    # Not all of NFKD: 10² is not 102.
    **{ord(sign): unicodedata.normalize("NFKD", sign) for sign in "…µﬀﬁﬂﬃﬄ"},
}
_NORMALISED_CHARACTERS: Final = 64
_MATCHED_CHARACTERS: Final = 300
"""Both limits bound the cost: normalising accents and diffing texts take quadratic time."""
_SHOWN_CHARACTERS: Final = 200


def as_seen(text: str, is_strict: bool = False) -> str:
    """Return a text without invisible differences, such as extra blanks or kinds of apostrophes.

    With `is_strict`, only CR LF is replaced by LF, because a browser's form writes CR LF.
    """
    if is_strict:
        return text.replace("\r\n", "\n")
    if not text.isascii():
        starts = range(0, len(text), _NORMALISED_CHARACTERS)
        text = "".join(
            unicodedata.normalize("NFD", text[at : at + _NORMALISED_CHARACTERS]) for at in starts
        )
    return "\n".join(
        " ".join(line.split()) for line in text.translate(_LOOKALIKES).strip().splitlines()
    )


def _common_start(left: str, right: str) -> str:
    differing = (
        at for at, (one, other) in enumerate(zip(left, right, strict=False)) if one != other
    )
    return left[: next(differing, len(right))]


def difference(due: str, received: str) -> tuple[Pieces, Pieces]:
    """Split both texts into equal and differing pieces.

    All between the texts' common start and end is one piece if these middle parts have little in
    common, or if either is longer than `_MATCHED_CHARACTERS`.
    """
    head = _common_start(due, received)
    tail = _common_start(due[len(head) :][::-1], received[len(head) :][::-1])[::-1]
    left, right = (text[len(head) : len(text) - len(tail)] for text in (due, received))
    middle = [(left, right)]
    if max(len(left), len(right)) <= _MATCHED_CHARACTERS:
        matcher = SequenceMatcher(None, left, right, autojunk=False)
        if matcher.ratio() > 0.6:
            middle = [(left[a:b], right[c:d]) for _, a, b, c, d in matcher.get_opcodes()]
    pairs = (head, head), *middle, (tail, tail)
    return [_piece(one, other) for one, other in pairs if one], [
        _piece(other, one) for one, other in pairs if other
    ]


def _piece(text: str, other: str) -> tuple[str, bool]:
    differs = text != other
    if len(text) > 2 * _SHOWN_CHARACTERS:
        text = f"{text[:_SHOWN_CHARACTERS]} … {text[-_SHOWN_CHARACTERS:]}"
    if differs:
        text = "".join(map(_visible, text if text.strip() else text.replace(" ", "␣")))
    return text, differs


def _visible(sign: str) -> str:
    if sign == "\n":
        return "↵"
    return (
        sign if sign.isprintable() and not unicodedata.combining(sign) else f"<U+{ord(sign):04X}>"
    )
