"""The pages of `docs/` that the hub hands to editors: the protocol on its own pages, and `docs/fr/`
in each kit."""

import re
from pathlib import Path
from typing import Final

from web.sandbox.specs.error_codes import ERROR_CODES

_DOCS: Final = Path(__file__).parents[3] / "docs"
"""The wheel has these pages at the same place."""
_PROTOCOLS: Final = {"fr": "fr/protocole.md", "en": "protocol.md"}
_LINK: Final = re.compile(r"\[([^]]+)]\([^)]+\)")
_LINK_OUT_OF_FOLDER: Final = re.compile(r"\[([^]]+)]\(\.\./[^)]+\)")
_COMMENT: Final = re.compile(r"<!--.*?-->\n+")
_FRENCH_ERROR_CODES: Final = (
    "*Le site et le kit mettent ici les phrases de `web/sandbox/specs/error_codes.py`.*"
)


def read_protocol(language: str) -> str:
    """Return the protocol in "fr" or "en" as Markdown, from its first section on.

    The links are left out, because they only work in the site.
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
    """Put the error codes in the place that a page keeps for them, if it has one."""
    return page.replace(_FRENCH_ERROR_CODES, list_error_codes("fr"))


def french_pages() -> dict[str, str]:
    """Return the files of `docs/fr/` by name, complete and without links to the rest of the
    site."""
    pages = {file.name: file.read_text("utf-8") for file in sorted((_DOCS / "fr").iterdir())}
    return {
        name: _LINK_OUT_OF_FOLDER.sub(r"\1", _COMMENT.sub("", with_french_error_codes(page)))
        for name, page in pages.items()
    }
