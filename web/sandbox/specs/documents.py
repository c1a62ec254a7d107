"""Reads the documents that the hub gives to vendors: the protocol, and the French guides."""

import re
from pathlib import Path
from typing import Final

from web.sandbox.specs.error_codes import ERROR_CODES

_DOCS: Final = Path(__file__).parents[3] / "docs"
"""The folder of the documents. The wheel ships them at the same relative path."""
_PROTOCOLS: Final = {"fr": "fr/protocole.md", "en": "protocol.md"}
_LINK: Final = re.compile(r"\[([^]]+)]\([^)]+\)")
_LINK_OUT_OF_FOLDER: Final = re.compile(r"\[([^]]+)]\(\.\./[^)]+\)")
_COMMENT: Final = re.compile(r"<!--.*?-->\n+")
_FRENCH_ERROR_CODES: Final = (
    "*Le site et le kit mettent ici les phrases de `web/sandbox/specs/error_codes.py`.*"
)


def read_protocol(language: str) -> str:
    """Return the protocol in "fr" or "en" as Markdown, from its first section on.

    Links are removed, because they work only on the documentation site.
    """
    page = _COMMENT.sub("", (_DOCS / _PROTOCOLS[language]).read_text("utf-8"))
    return _LINK.sub(r"\1", page[page.index("## ") :])


def list_error_codes(language: str) -> str:
    """Return a section of Markdown for each error code, in "fr" or "en"."""
    at = ("fr", "en").index(language)
    return "\n\n".join(
        f"## {each.code} {each.name}\n\n{each.cause[at]} {each.remedy[at]}" for each in ERROR_CODES
    )


def with_french_error_codes(page: str) -> str:
    """Replace a page's placeholder for the error codes, if it has one, by their French list."""
    return page.replace(_FRENCH_ERROR_CODES, list_error_codes("fr"))


def french_pages() -> dict[str, str]:
    """Return the files of `docs/fr/` by name, ready to be read without the documentation site.

    The error codes are filled in, and links that leave the folder are removed.
    """
    pages = {file.name: file.read_text("utf-8") for file in sorted((_DOCS / "fr").iterdir())}
    return {
        name: _LINK_OUT_OF_FOLDER.sub(r"\1", _COMMENT.sub("", with_french_error_codes(page)))
        for name, page in pages.items()
    }
