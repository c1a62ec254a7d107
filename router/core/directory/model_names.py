"""The names of the national models, and the right spelling of a name that is nearly one."""

import re
from collections.abc import Collection
from difflib import get_close_matches
from fnmatch import fnmatchcase
from typing import Final

from router.core.directory.vhosts import SHIPPED_PERIMETERS
from validators.java_classes import CLASSES

_IN_PERIMETERS: Final = (name for each in SHIPPED_PERIMETERS for name in each.use_cases)
NATIONAL_MODELS: Final = frozenset(name for name in _IN_PERIMETERS if "*" not in name).union(
    *CLASSES.values()
)


def respelt(name: str, names: Collection[str]) -> str:
    """Return the right spelling of a name, or "" if it has no obvious one.

    The spelling is obvious if only letter case, blanks or the kind of dash differ.
    """
    spellings = {_bare(each): each for each in sorted(names)}
    if spelling := spellings.get(_bare(name)):
        return spelling
    pattern = re.sub(r"[^A-Z0-9*]+", "-", name.strip().upper())
    return pattern if any(fnmatchcase(each, pattern) for each in names) else ""


def spelling_advice(name: str, names: Collection[str]) -> str:
    """Return a clause that suggests one of `names` for a name, or "" if none is like it."""
    if spelling := respelt(name, names):
        return f"; it is spelt {spelling!r}"
    nearest = get_close_matches(name.upper(), sorted(names), n=1)
    return f"; the nearest is {nearest[0]!r}" if nearest else ""


def _bare(name: str) -> str:
    return re.sub(r"[^a-z0-9*]", "", name.lower())
