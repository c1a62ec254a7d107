"""Applies a pack's own rules, which rename fields and codes within the pack's generation.

See docs/reference/conversion-rules.md#a-packs-own-rules.

Invariant: between the first step of a conversion and the last, a message has the names of the
shipped packs. So the whitelist, fitting and every other rule know each field for what it is.
"""

from collections import Counter
from collections.abc import Mapping
from dataclasses import replace
from typing import Any

from msgspec import Struct

from router.conversions.context import Context, Element
from router.conversions.crossing import BY_ROOT, is_private_name
from validators import Pack
from validators.model import Array, Node, Object, Text, list_field_names
from validators.renames import Renames, select


class _Plan(Struct, frozen=True):
    """How to rename one value, in one direction. `path` is its dotted path in the shipped pack.

    `merged` has the codes that share their new code with another. `taken` has the names that
    fields of an object get.
    """

    name: str
    path: str
    codes: Mapping[str, str]
    merged: frozenset[str]
    fields: Mapping[str, _Plan]
    taken: frozenset[str]


class Renaming:
    """Translates between the names of one pack and those of its generation's shipped pack.

    `models` are the pack's use cases as they would be with the shipped names, by root element.
    `roots` are the use cases in which something is renamed.
    """

    def __init__(self, pack: Pack, neighbour: Pack | None = None) -> None:
        """Compile the pack's rules.

        A pack without rules follows those of a `neighbour` of its generation where it has the same
        new names. Otherwise one of two packs that agree on a name would lose that field.
        """
        models = pack.classes()[2]
        renames = pack.renames
        if not renames and neighbour is not None:
            shown = (
                select(each, models.get(root), root) for root, each in neighbour.renames.items()
            )
            renames = {each.name: each for each in shown if each.fields}
        self.roots = frozenset(renames)
        self.models = models | {
            root: _class_as_shipped(models[root], each) for root, each in renames.items()
        }
        self._to_own = {root: _plan_to_own(each, "") for root, each in renames.items()}
        self._to_shipped = {
            root: _plan_to_shipped(each, root, "") for root, each in renames.items()
        }

    def to_own(self, root: str, body: Element, context: Context) -> Element:
        """Return a content with the pack's names. The argument is not changed."""
        return _rename_object(body, self._to_own[root], context) if root in self.roots else body

    def to_shipped(self, root: str, body: Element, context: Context) -> Element:
        """Return a content with the shipped names. The argument is not changed."""
        return _rename_object(body, self._to_shipped[root], context) if root in self.roots else body


def list_renamed_patient_fields(pack: Pack) -> list[str]:
    """Return the names that a pack's rules give to the fields of `PATIENT_FIELDS`.

    As in that list, a name is left out if a message that may leave the health services has it too.
    """
    envelope, header, models = pack.classes()
    leaving = [model for root, model in models.items() if root in BY_ROOT]
    shared = {name.lower() for name in list_field_names((envelope, header, *leaving))}
    return [
        entry.name
        for renames in pack.renames.values()
        for way, entry in renames.walk()
        if is_private_name(way[-1]) and entry.name.lower() not in shared
    ]


def _list_merged(codes: Mapping[str, str]) -> frozenset[str]:
    sharing = Counter(codes.values())
    return frozenset(old for old, new in codes.items() if sharing[new] > 1)


def _below(path: str, name: str) -> str:
    return f"{path}.{name}" if path else name


def _plan_to_own(renames: Renames, path: str) -> _Plan:
    fields = {old: _plan_to_own(inner, _below(path, old)) for old, inner in renames.fields.items()}
    codes = {old: new for old, new in renames.codes.items() if old != new}
    taken = frozenset(inner.name for inner in fields.values())
    return _Plan(renames.name, path, codes, _list_merged(renames.codes), fields, taken)


def _plan_to_shipped(renames: Renames, name: str, path: str) -> _Plan:
    fields = {
        inner.name: _plan_to_shipped(inner, old, _below(path, old))
        for old, inner in renames.fields.items()
    }
    # A code that stands for several stays as it is: to choose one of them would invent a fact.
    merged = _list_merged(renames.codes)
    codes = {new: old for old, new in renames.codes.items() if old not in merged}
    return _Plan(name, path, codes, frozenset(), fields, frozenset(renames.fields))


def _rename_object(element: Element, plan: _Plan, context: Context) -> Element:
    """Return a renamed copy: a conversion may have put one object into several places."""
    renamed = {}
    for name, value in element.items():
        if name in plan.fields:
            inner = plan.fields[name]
            renamed[inner.name] = _rename(value, inner, context)
        elif name in plan.taken:  # an extra field of an open class must not pass for the real one
            context.lost[_below(plan.path, name)] = None
        else:
            renamed[name] = value
    return renamed


def _rename(value: Any, plan: _Plan, context: Context) -> Any:
    if type(value) is list:
        return [_rename(item, plan, context) for item in value]
    if type(value) is dict and plan.fields:
        return _rename_object(value, plan, context)
    if type(value) is str and value in plan.codes:
        if value in plan.merged:
            context.lost[plan.path] = None
        return plan.codes[value]
    return value


def _class_as_shipped(model: Object, renames: Renames) -> Object:
    by_own_name = {inner.name: (old, inner) for old, inner in renames.fields.items()}
    fields = {}
    required = set()
    for own, node in model.fields.items():
        name, inner = by_own_name.get(own, (own, None))
        fields[name] = node if inner is None else _as_shipped(node, inner)
        if own in model.required:
            required.add(name)
    return replace(model, fields=fields, required=frozenset(required))


def _as_shipped(node: Node, renames: Renames) -> Node:
    """Return the node that takes a value exactly if `node` takes the value once it is renamed."""
    if isinstance(node, Array):
        return replace(node, items=_as_shipped(node.items, renames))
    if isinstance(node, Object) and renames.fields:
        return _class_as_shipped(node, renames)
    if isinstance(node, Text) and node.codes and renames.codes:
        merged = _list_merged(renames.codes)
        only_own = {new for old, new in renames.codes.items() if old not in merged}
        kept = (code for code in node.codes if code not in only_own)
        return replace(node, codes=tuple(dict.fromkeys((*kept, *renames.codes))))
    return node
