"""Generates bodies that prove a schema change: each differs from a valid body in one field."""

import re
from collections.abc import Callable, Iterator
from random import Random
from typing import Any

from tests.unit.validators.generate import text_value, value_of
from tests.unit.validators.support import dumped, envelope_of
from validators import Pack
from validators.model import Array, Boolean, Node, Number, Object, Text

TRIES = 20
LONGEST = 7

Change = Callable[[dict[str, Any], str], None]


def smallest(node: Node, way: tuple[str, ...] = ()) -> Any:
    """Return a minimal value: only the required fields, and the groups along the path `way`."""
    match node:
        case Object():
            names = [name for name in node.fields if name in node.required or name in way[:1]]
            return {
                name: smallest(node.fields[name], way[1:] if name in way[:1] else ())
                for name in names
            }
        case Array():
            return [smallest(node.items, way)] * max(1, node.min_items)
        case Number():
            return 7
        case Boolean():
            return True
        case Text():
            return text_value(node, Random(1))


def bodies(pack: Pack, root: str, field: str) -> Iterator[Any]:
    """Yield variants of a model's body in which one field changes.

    The field is present, absent, set to many values, repeated, or given an unknown inner field.
    """
    way = tuple(field.split(".")) if field else ()
    case = _classes(pack)[root]
    yield smallest(case, way)
    if not way:
        yield {**smallest(case), "unheardOf": 1}
        return
    yield _with(case, way, lambda group, name: group.pop(name, None))
    yield _with(case, way, lambda group, name: group.update({name: "unheard of"}))
    node = _at(case, way)
    if node is None:
        return
    item = node.items if isinstance(node, Array) else node
    for value in _values(item):
        wrapped = [value] if isinstance(node, Array) else value
        yield _with(case, way, lambda group, name, value=wrapped: group.update({name: value}))  # type: ignore[misc]
    for count in range(LONGEST) if isinstance(node, Array) else ():
        items = [smallest(item)] * count
        yield _with(case, way, lambda group, name, value=items: group.update({name: value}))  # type: ignore[misc]


def _classes(pack: Pack) -> dict[str, Object]:
    _, header, cases = pack.classes()
    return {pack.manifest.header.root: header, **cases}


def faults(pack: Pack, root: str, body: Any) -> set[tuple[str, str]]:
    """Return the path, without indices, and the rule of each validation error in a body.

    The header is validated inside a whole message.
    """
    if root == pack.manifest.header.root:
        whole = envelope_of({**body, "reference": {"distributionID": "fr.health.a_1"}})
        found, above = (
            pack.validate_message(dumped(whole)).faults,
            "$.content.jsonContent.embeddedJsonContent.message",
        )
    else:
        found, above = pack.use_cases[root].validate(body).faults, "$"
    places = ((re.sub(r"\[\d+\]", "", fault.path), fault.rule) for fault in found)
    return {(place.removeprefix(above).removeprefix("."), rule) for place, rule in places}


def _values(node: Node) -> Iterator[Any]:
    if isinstance(node, Text):
        texts = node.codes or [text_value(node, Random(seed)) for seed in range(TRIES)]
        yield from texts
        yield f"!{texts[0]}!"  # a pattern may begin and end anywhere
    elif isinstance(node, Object):
        yield {**smallest(node), "unheardOf": 1}
    else:
        yield from (value_of(node, Random(seed)) for seed in range(TRIES))


def _with(case: Object, way: tuple[str, ...], change: Change) -> Any:
    body = smallest(case, way[:-1])
    group = body
    for name in way[:-1]:
        group = group[name]
        group = group[0] if isinstance(group, list) else group
    change(group, way[-1])
    return body


def _at(case: Object, way: tuple[str, ...]) -> Node | None:
    node: Node | None = case
    for name in way:
        node = node.items if isinstance(node, Array) else node
        node = node.fields.get(name) if isinstance(node, Object) else None
    return node
