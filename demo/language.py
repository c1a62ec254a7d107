"""The demo speaks French where the locale is French, and English everywhere else."""

import os


def translate(french: str, english: str) -> str:
    """Return the text in the locale's language. The locale need not be installed."""
    locale = next(filter(None, map(os.environ.get, ("LC_ALL", "LC_MESSAGES", "LANG"))), "")
    return french if locale.startswith("fr") else english
