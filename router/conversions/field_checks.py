"""Builds the checks that tell which values of a message need no fitting (see `fit.py`).

Invariant: a check never passes a value that fitting would change. The check of a text or a number
is exact. That of an object or a list may fail a valid value, which fitting then visits field by
field, and leaves as it is.

msgspec walks through an object, because a walk in Python costs twice as much. A parameter `known`
is the schema that the value is known to satisfy (see `unchanged.py`), and spares the checks that
this schema implies.
"""

from collections.abc import Callable, Mapping
from functools import lru_cache, partial
from typing import Annotated, Any, Final, Literal

import msgspec
from msgspec import Meta

from router.conversions.ids import KINDS
from router.conversions.unchanged import ANYTHING, field_of, items_of
from validators.accept import make_struct
from validators.explain import is_valid_text
from validators.model import Array, Boolean, Node, Number, Object, Text
from validators.patterns import matcher

Check = Callable[[Any], object]
_IS_TEXT: Final = str.__instancecheck__
_LEVELS: Final = 8
"""How many levels of objects one check enters. A limit is needed, as a class may contain itself."""


@lru_cache(maxsize=4096)
def compile_field_checks(model: Object, known: Node) -> tuple[frozenset[str], Mapping[str, Check]]:
    """Return the fields of a class that need no check, and the check of each other field."""
    checks = {}
    for name, node in model.fields.items():
        if not _is_implied(node, name, field_of(known, name), _LEVELS):
            checks[name] = compile_check(node, name, field_of(known, name))
    return frozenset(model.fields.keys() - checks.keys()), checks


@lru_cache(maxsize=16384)
def compile_check(node: Node, name: str, known: Node = ANYTHING) -> Check:
    """Build the test of whether the schema accepts a value of the field `name` as it is."""
    if isinstance(node, Object) and _mostly_fails(node, known):
        return lambda _: False
    if isinstance(node, Object | Array):
        return _compile_deep_check(node, name, known)
    if not isinstance(node, Text):
        return lambda value: isinstance(value, (int, float))
    if takes_any_text(node, name):
        return _IS_TEXT
    if node.limits:
        return partial(is_valid_text, node=node)
    if node.codes is not None:
        codes = frozenset(node.codes)
        return lambda value: type(value) is str and value in codes
    matches = matcher(node.pattern or "")
    # Most codes are published ones, and a lookup is much cheaper than a match.
    published = frozenset(filter(matches, node.nomenclature_codes or ()))
    return lambda value: type(value) is str and (value in published or matches(value))


def takes_any_text(node: Text, name: str) -> bool:
    """Return whether this field accepts any text, so that no text in it needs adjusting."""
    # No other time can stand for a wrong one, and ids are folded later.
    if node.date_time or name in KINDS:
        return True
    return node.codes is None and node.pattern is None and not node.limits


@lru_cache(maxsize=16384)
def _is_implied(node: Node, name: str, known: Node, levels: int) -> bool:
    """Return whether each value that is valid for `known` passes the check of `node`."""
    match node, known:
        case Text(), Text() if takes_any_text(node, name):
            return True
        case Text(), Text() if known.codes is not None:
            return all(map(compile_check(node, name), known.codes))
        case Text(), Text():
            is_same = (node.pattern, node.limits) == (known.pattern, known.limits)
            return is_same and node.codes is None and not node.date
        case Number() | Boolean(), Number() | Boolean():
            return True
        case Array(), Array():
            is_short = node.max_items is None or node.max_items == known.max_items
            return is_short and _is_implied(node.items, name, known.items, levels)
        case Object(), Object() if levels and known.closed and node.required <= known.required:
            return all(
                field in node.fields and _is_implied(node.fields[field], field, inner, levels - 1)
                for field, inner in known.fields.items()
            )
    return False


def _mostly_fails(model: Object, known: Node) -> bool:
    """Return whether one of two classes requires a field that the other lacks."""
    if not (isinstance(known, Object) and known.closed):
        return False
    return not (model.required <= known.fields.keys() and known.required <= model.fields.keys())


def _compile_deep_check(node: Object | Array, name: str, known: Node) -> Check:
    """Build the check of an object or a list, and of all that it holds."""
    struct = None  # made at first use: most values are only ever checked within another

    def check(value: Any) -> bool:
        nonlocal struct
        if struct is None:
            # msgspec would analyse a list's type at each call, but it keeps that of a Struct.
            fields = [("value", _make_type(node, name, known, _LEVELS))]
            struct = msgspec.defstruct("Holder", fields, array_like=True, gc=False)
        try:
            msgspec.convert((value,), struct, dec_hook=_run_check)
        except msgspec.ValidationError:
            return False
        return True

    return check


@lru_cache(maxsize=4096)
def _make_class(model: Object, known: Node, levels: int) -> Any:
    """Return the Struct of a class, or a type that passes nothing if no level is left."""
    if not levels:
        return _make_checked_type(lambda _: False)
    fields = {
        name: (_make_type(node, name, field_of(known, name), levels - 1), name in model.required)
        for name, node in model.fields.items()
    }
    return make_struct(model.name, fields)


def _make_type(node: Node, name: str, known: Node, levels: int) -> Any:
    """Return the type to which msgspec can convert only the values that need no fitting."""
    if _is_implied(node, name, known, levels):
        return Any
    match node:
        case Object():
            return _make_class(node, known, levels)
        case Array():
            items = _make_type(node.items, name, items_of(known), levels)
            return Annotated[list[items], Meta(max_length=node.max_items)]  # type: ignore[valid-type]
        case Number():
            return float
        case Boolean():
            return bool
        case Text() if takes_any_text(node, name):
            return str
        case Text() if node.codes and not node.limits:
            return Literal[node.codes]
    return _make_checked_type(compile_check(node, name))


def _make_checked_type(check: Check) -> type:
    """Return a type that msgspec does not know, so that it passes the value to `_run_check`."""
    return type("Checked", (), {"__slots__": (), "check": staticmethod(check)})


def _run_check(checked_type: Any, value: Any) -> Any:
    if not checked_type.check(value):
        raise ValueError
    return checked_type()
