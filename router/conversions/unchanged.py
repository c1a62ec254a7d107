"""Describes what is still known about a valid message after the rules of a conversion have run.

Fitting need not check a part that no rule writes to, if the target accepts whatever the source's
schema allows there (`field_checks.py`).

Invariant: a value that is described by the result is valid for its node in the source's schema.
"""

from collections.abc import Iterable
from dataclasses import replace
from typing import Final

from router.conversions.whitelist import Shape
from validators.model import Array, Node, Object

ANYTHING: Final = Object("anything", closed=False)
"""Stands for a value of which nothing is known. Like any open class, it is always checked."""


def describe_written(model: Object, written: Iterable[str]) -> Node:
    """Return a copy of the source's model with `ANYTHING` at each of these dotted paths."""
    known: Node = model
    for path in written:
        known = _forget(known, path)
    return known


def describe_whitelisted(known: Node, shape: Shape | None) -> Node:
    """Return what is known about a value of which a whitelist has kept the fields in `shape`."""
    if isinstance(known, Array):
        return replace(known, items=describe_whitelisted(known.items, shape))
    if not isinstance(known, Object):
        return known
    if not (shape and known.closed):
        return ANYTHING
    fields = {
        name: describe_whitelisted(node, shape[name])
        for name, node in known.fields.items()
        if name in shape
    }
    # An object may be left empty, and is then removed. So only a plain value is sure to stay.
    staying = {
        name
        for name, node in fields.items()
        if shape[name] is None and not isinstance(node, Array | Object)
    }
    return replace(known, fields=fields, required=known.required & staying)


def field_of(known: Node, name: str) -> Node:
    """Return what is known about a field of an object."""
    return known.fields.get(name, ANYTHING) if type(known) is Object else ANYTHING


def items_of(known: Node) -> Node:
    """Return what is known about the items of a list."""
    return known.items if type(known) is Array else ANYTHING


def _forget(node: Node | None, path: str) -> Node:
    if path and isinstance(node, Array):
        return replace(node, items=_forget(node.items, path))
    if path and isinstance(node, Object):
        name, _, rest = path.partition(".")
        return replace(node, fields={**node.fields, name: _forget(node.fields.get(name), rest)})
    return ANYTHING
