"""The one rule by which all commands choose their language (docs/reference/commands.md).

A text that exists in both languages is French where the locale is French, and English elsewhere.
"""

import os
from typing import Final

from validators.sentences import Lang

_SEPARATOR: Final = " / "


def locale_language() -> Lang:
    """Return the language that the locale asks for. The locale need not be installed."""
    locale = next(filter(None, map(os.environ.get, ("LC_ALL", "LC_MESSAGES", "LANG"))), "")
    return "fr" if locale.startswith("fr") else "en"


def translate(french: str, english: str) -> str:
    """Return the text in the locale's language."""
    return french if locale_language() == "fr" else english


def translate_cause(cause: str) -> str:
    """Return the locale's half of a refusal's cause."""
    return translate(*split_cause(cause))


def split_cause(cause: str) -> tuple[str, str]:
    """Return both halves of a refusal's cause, which is French, a slash, and English.

    Both halves may quote a value that has a slash, so the middle slash divides them. A text without
    a middle slash is returned whole, twice.
    """
    parts = cause.split(_SEPARATOR)
    middle, is_odd = divmod(len(parts), 2)
    if is_odd:
        return cause, cause
    return _SEPARATOR.join(parts[:middle]), _SEPARATOR.join(parts[middle:])
