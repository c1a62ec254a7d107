"""Keeps field names that a sender invented out of headers and logs.

Some classes of the models accept arbitrary fields, and such a field's name could identify a
patient.
"""

from collections.abc import Sequence
from functools import lru_cache

from validators import Pack
from validators.model import Array, Node, Object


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
    waiting: list[Node] = []
    for envelope, header, use_cases in (pack.classes() for pack in packs):
        names |= use_cases.keys()
        waiting += (envelope, header, *use_cases.values())
    seen: set[int] = set()
    while waiting:
        node = waiting.pop()
        if isinstance(node, Array):
            waiting.append(node.items)
        elif isinstance(node, Object) and id(node) not in seen:
            seen.add(id(node))
            names |= node.fields.keys()
            waiting += node.fields.values()
    return frozenset(names)
