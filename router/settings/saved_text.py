"""Turns the bytes of a file that a person has saved into text, or refuses them.

UTF-8, UTF-16 with its byte-order mark and Windows-1252 are read
(docs/reference/national.md#saved-files). Messages do not come here: the protocol says that they
are UTF-8.
"""

from typing import Final

_READ: Final = ("utf-8", "utf-8-sig", "utf-16", "cp1252")
_REFUSED: Final = ("cp850", "mac-roman")
"""Excel's other encodings of CSV in Western Europe, which would else pass for Windows-1252."""


class Unreadable(ValueError):
    """A file has not the expected syntax. The error's message is one line."""


def decode(content: bytes) -> str:
    """Return the text of a file, without a byte-order mark. Raises Unreadable."""
    if content.isascii() and b"\0" not in content:
        return content.decode()
    import chardet  # here, so that settings in ASCII do not wait for it

    encoding = chardet.detect(
        content,
        max_bytes=len(content),
        include_encodings=_READ + _REFUSED,
        no_match_encoding=None,
        compat_names=False,
    )["encoding"]
    if encoding not in _READ:
        raise Unreadable(
            "is not text in UTF-8, UTF-16 or Windows-1252: save it as CSV in UTF-8, "
            "or as text in UTF-8 if it is no table"
        )
    try:
        return content.decode(encoding)
    except UnicodeDecodeError:
        raise Unreadable(f"is damaged {encoding.upper()}: save it again in UTF-8") from None
