"""Keeps field names that a sender invented out of headers and logs.

Some classes of the models accept arbitrary fields, and such a field's name could identify a
patient.
"""

from collections.abc import Sequence
from functools import lru_cache

from validators import Pack
from validators.model import list_field_names


def mask_unknown_names(paths: Sequence[str], *packs: Pack) -> tuple[str, ...]:
    """Return the distinct dotted paths, with "?" for each name that no schema defines."""
    known = _collect_names(packs)
    if not known.issuperset(".".join(paths).split(".")):
        paths = [
            ".".join(name if name in known else "?" for name in path.split(".")) for path in paths
        ]
    return tuple(dict.fromkeys(paths))


@lru_cache(maxsize=32)
def _collect_names(packs: tuple[Pack, ...]) -> frozenset[str]:
    names: set[str] = set()
    for pack in packs:
        envelope, header, use_cases = pack.classes()
        names |= use_cases.keys() | list_field_names((envelope, header, *use_cases.values()))
        # A conversion names a renamed field as the shipped packs do.
        names |= {way[-1] for renames in pack.renames.values() for way, _ in renames.walk()}
    return frozenset(names)
