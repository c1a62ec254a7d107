"""Reads the documents that the hub gives to vendors: the protocol, and the French guides."""

import re
from pathlib import Path
from typing import Final

_DOCS: Final = Path(__file__).parents[3] / "docs"
"""The folder of the documents. The wheel ships them at the same relative path."""
_PROTOCOLS: Final = {"fr": "fr/protocole.md", "en": "protocol.md"}
_LINK: Final = re.compile(r"\[([^]]+)]\([^)]+\)")
_LINK_OUT_OF_FOLDER: Final = re.compile(r"\[([^]]+)]\(\.\./[^)]+\)")
_COMMENT: Final = re.compile(r"<!--.*?-->\n+")


def read_protocol(language: str) -> str:
    """Return the protocol in "fr" or "en" as Markdown, from its first section on.

    Links are removed, because they work only on the documentation site.
    """
    page = _COMMENT.sub("", (_DOCS / _PROTOCOLS[language]).read_text("utf-8"))
    return _LINK.sub(r"\1", page[page.index("## ") :])


def french_pages() -> dict[str, str]:
    """Return the files of `docs/fr/` by name, ready to be read without the documentation site.

    Comments, and links that leave the folder, are removed.
    """
    pages = {file.name: file.read_text("utf-8") for file in sorted((_DOCS / "fr").iterdir())}
    return {
        name: _LINK_OUT_OF_FOLDER.sub(r"\1", _COMMENT.sub("", page)) for name, page in pages.items()
    }
