"""Finds what OpenSSL accepts in a PEM file, but Erlang on a broker node does not. No I/O."""

import re
from collections.abc import Iterator
from typing import Final

_PRIVATE_KEY: Final = re.compile(rb"-----BEGIN [A-Z0-9 ]*PRIVATE KEY-----")
_MARKED_IN_UTF8: Final = re.compile(rb"\xef\xbb\xbf[^\n]*-----BEGIN")
"""A byte-order mark on a block's first line. Windows begins a file so, and `cat` keeps the mark."""
_MARKED_IN_UTF16: Final = tuple(
    "\ufeff-----BEGIN".encode(encoding) for encoding in ("utf-16-le", "utf-16-be")
)
_SKIPPED: Final = "has a byte-order mark before a block, so a broker node skips that block"


def mark_faults(content: bytes) -> Iterator[str]:
    """Yield a problem, and how to mend it, if a byte-order mark hides a block from Erlang."""
    if _MARKED_IN_UTF8.search(content):
        yield rf"{_SKIPPED}: remove each mark with `sed -i 's/\xef\xbb\xbf//g' FILE`"
    if any(marked in content for marked in _MARKED_IN_UTF16):
        yield f"{_SKIPPED}: save the block as ASCII, and not as UTF-16"


def several_keys_faults(content: bytes) -> Iterator[str]:
    """Yield a problem, and how to mend it, if the file has more than one private key."""
    count = len(_PRIVATE_KEY.findall(content))
    if count > 1:
        yield (
            f"holds {count} private keys, so a broker node takes none: "
            "keep the certificate's own key, once, and delete the others"
        )
