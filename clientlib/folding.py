"""The form in which searches compare texts. web/pages/ranking.js does the same in the browser."""

import unicodedata
from typing import Final

_PLAIN: Final = str.maketrans({"œ": "oe", "æ": "ae", "’": "'"})


def fold(text: str) -> str:
    """Return a text in lower case, without accents and ligatures."""
    if text.isascii():
        return text.lower()
    letters = unicodedata.normalize("NFKD", text).casefold().translate(_PLAIN)
    return "".join(letter for letter in letters if not unicodedata.combining(letter))
