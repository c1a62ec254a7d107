"""Lists the files of a folder, without those that a Mac, Windows or an office program has left."""

from pathlib import Path
from typing import Final

_LEFT_PREFIXES: Final = ("._", "~$", ".~lock.")
"""A Mac's attributes of a file, and the locks of Microsoft Office and LibreOffice."""
_LEFT_NAMES: Final = frozenset((".ds_store", "__macosx", "thumbs.db", "desktop.ini"))


def input_files(folder: Path, pattern: str) -> list[Path]:
    """Return the sorted paths that match a glob pattern in a folder, without such leftovers."""
    return sorted(
        path
        for path in folder.glob(pattern)
        if not any(map(_is_leftover, path.relative_to(folder).parts))
    )


def _is_leftover(name: str) -> bool:
    return name.startswith(_LEFT_PREFIXES) or name.lower() in _LEFT_NAMES
