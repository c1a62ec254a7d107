"""Turns the bytes of a file that a person has saved into text, or refuses them.

UTF-8, UTF-16 with its byte-order mark and Windows-1252 are read. Any other encoding is refused by
name, because a wrong guess would be stored without a word (docs/reference/national.md#saved-files).
Messages do not come here: the protocol says that they are UTF-8.
"""

import codecs
import math
import re
from typing import Final

_READ: Final = ("utf_16", "utf_8", "cp1252")
"""In order of preference: nearly all bytes can be read as Windows-1252."""
_REFUSED: Final = {"cp850": "cp850 (MS-DOS)", "mac_roman": "Mac Roman"}
"""Excel's other encodings of CSV in Western Europe."""
_WORKBOOKS: Final = (b"PK\x03\x04", b"\xd0\xcf\x11\xe0")
"""The first bytes of `.xlsx` and `.ods` files, and of `.xls` files."""

# The patterns are compiled at their first use, which a file in ASCII never reaches.
_SMALL: Final = "a-zß-öø-ÿœ"
_CAPITAL: Final = "A-ZÀ-ÖØ-ÞŒŸ"
_LETTER: Final = _SMALL + _CAPITAL
_MISPLACED: Final = rf"""(?x)(?=[^\0-~])(?:
      [^àâäçéèêëîïôöùûüÿœæáíóúñãõßåøìòÀÂÄÇÉÈÊËÎÏÔÖÙÛÜŸŒÆÁÍÚÑÅÃŠ\xa0’‘“”«»…–—•·€£°ºµ²³§©®™±×½¼¾]
    | (?<=[{_LETTER}0-9])Š | Š(?![aiko]) | Ã(?![OE]) | (?<![{_LETTER}])æ | (?<=[HWB])Î(?=[LR])
    | (?<=[{_CAPITAL}]{{2}})[{_SMALL}](?![a-z]{{2}}) | (?<![{_SMALL}])[{_SMALL}](?=[{_CAPITAL}])
    | (?<=[{_SMALL}])[{_CAPITAL}] | (?<=[{_LETTER}])[{_CAPITAL}](?=[{_SMALL}]{{2}})
    | (?<![{_LETTER}])[ëïåøìòËÏÛÑ] | [êøÈÊÑ](?![{_LETTER}]) | (?<![{_LETTER}])É(?![{_LETTER}.-])
    | Ç(?![aouAOU]) | Î(?=[deiuDEIU]) | Œ(?![deinstuDEILNRSTU]) | (?<=[EIU0-9])Ô | Ô(?=[AEIRS])
    | (?<=ST|BL|CR)Ô | (?<=\bS)Ô | (?<![AEOU])Ë | (?<![Oo])Ù | (?<=[0-9])Ê | (?<![Aaou])ÿ
    | (?<=[{_LETTER}])[“•½¼¾] | (?<=[aeo])‘ | (?<=gu)‘ | (?<=[{_LETTER}])‘(?=[cdlmnt])
    | [”™®×€](?=[{_LETTER}]) | (?<=\b[A-Z])™ | (?<=[A-Z]-L)[âï]\b
)"""
"""A character that French and its neighbours do not have, or not in that place: `SociŽtŽ`."""
_DOUBTFUL: Final = rf"""(?x)
      (?<![{_LETTER}0-9.,)»!?])(?<!,[ ])…(?=[ -][{_LETTER}0-9]) | \b(?i:l|voil|del)…
    | (?i:[obqf]–[cmnrt] | r–l | [sm]–r | l–t | e–n | d–m) | \b[ds]–(?!\w) | \b[oO]—
    | \bO[ëô]\b | (?<![{_SMALL}])· | [aeiou]–[ao]
"""
"""Punctuation where cp850 has a likelier letter: `Chute … domicile`, `co–t`."""
_PIECE_OF_UTF_8: Final = "[ÂÃÄÅ][\xa0-¿€‚ƒ„…†‡ˆ‰Š‹ŒŽ‘’“”•–—˜™š›œžŸ\ufffd]|â[€‚„†‡ˆ‰œž]|ï»¿"
"""An accent, a punctuation mark or the byte-order mark of UTF-8, read as Windows-1252."""
_NO_WORDS: Final = r"[\0-\x08\x0e-\x19\x1b-\x1f]|[À-ÿ]{5}"
"""What binary data and other alphabets give when they are read as Windows-1252."""
_UTF_8_BY_CHANCE: Final = rb"(?<![a-z])\xc9[\x85\x92\x94\xa0\xbb]|[a-z]{2}\xe9[\x85\xa0]{2}"
"""Windows-1252 that is valid UTF-8 too, such as `SANTÉ…`."""
_MAC_ROMAN_BY_CHANCE: Final = rb"(?<=[A-Za-z])\xd5[\x80-\x9f]"
"""Mac Roman that is valid UTF-8 too: an accent after an apostrophe, as in `d’école`."""


class Unreadable(ValueError):
    """A file has not the expected syntax. The error's message is one line."""


def decode(content: bytes) -> str:
    """Return the text of a file, without a byte-order mark. Raises Unreadable."""
    if content.startswith(_WORKBOOKS):
        raise Unreadable("is a workbook: save it as CSV")
    readings = {"utf_8": content.decode()} if content.isascii() else _readings(content)
    encoding = next((each for each in _READ if each in readings), None)
    if problem := _find_problem(content, encoding, readings):
        raise Unreadable(f"{problem}: save it with the encoding UTF-8")
    assert encoding is not None
    return readings[encoding].removeprefix("\ufeff")


def _readings(content: bytes) -> dict[str, str]:
    """Return the text that each encoding gives, for those in which the bytes are valid.

    The library's own ranking is turned off. It counts letters, and is wrong for many short files.
    """
    from charset_normalizer import from_bytes  # here, so that settings in ASCII do not wait for it

    matches = from_bytes(
        content,
        cp_isolation=[*_READ, *_REFUSED],
        cp_exclusion=["utf_8"] if _is_utf_8_by_chance(content) else [],
        threshold=math.inf,
        preemptive_behaviour=False,
        enable_fallback=False,
    )
    return {name: str(match) for match in matches for name in match.could_be_from_charset}


def _is_utf_8_by_chance(content: bytes) -> bool:
    if not re.search(_UTF_8_BY_CHANCE, content):
        return False
    return not any(_oddities(content.decode("cp1252", "replace")))


def _oddities(text: str) -> tuple[int, int]:
    return len(re.findall(_MISPLACED, text)), len(re.findall(_DOUBTFUL, text))


def _find_problem(content: bytes, encoding: str | None, readings: dict[str, str]) -> str | None:
    """Return why the reading in `encoding` is no plausible text, or None if it is."""
    text = readings.get(encoding or "", "")
    if content.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE)):
        return None if encoding == "utf_16" and "\0" not in text else "is damaged UTF-16, or UTF-32"
    if b"\0" in content and not content.startswith(codecs.BOM_UTF8):
        return "is not text, or is UTF-16 without a byte-order mark"
    if encoding == "utf_8":
        is_mac_roman = not text.isascii() and re.sub(_MAC_ROMAN_BY_CHANCE, b"", content).isascii()
        return "seems to be Mac Roman" if is_mac_roman else None
    if re.search(_PIECE_OF_UTF_8, content.decode("cp1252", "replace")):
        before, _, _ = content.decode("utf-8", "replace").partition("\ufffd")
        line = before.count("\n") + 1
        return f"is UTF-8, but line {line} has a byte of another encoding"
    if re.search(_NO_WORDS, text):
        return "is not text of Western Europe"
    if encoding == "cp1252" and not any(_oddities(text)):
        return None
    rivals = [_oddities(readings[each]) for each in _REFUSED if each in readings]
    if encoding == "cp1252" and rivals and _oddities(text) < min(rivals):
        return None
    return f"is not text in UTF-8 or Windows-1252, and may be {' or '.join(_REFUSED.values())}"
