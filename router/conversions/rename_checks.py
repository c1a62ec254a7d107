"""Checks that a pack's own rules only rename, and let no data out of the health force.

See docs/reference/conversion-rules.md#a-packs-own-rules.

Invariant: a rule is applied in both directions, so it is checked in both. A field that may not
leave the health force never gets the name of one that may.
"""

from collections.abc import Iterator, Mapping
from typing import Final

from router.conversions.context import FieldPath
from router.conversions.crossing import BY_ROOT, field_may_leave, is_private_name
from router.conversions.renaming import Renaming
from validators import Pack
from validators.explain import expected_kind, is_valid_text
from validators.model import Array, Node, Object, Text, item_of
from validators.renames import Renames

_ANSWERS: Final = ("reference", "error")
_CASE_ID: Final = ("caseId",)
_READ_BY_NAME: Final = "the hub reads or removes this by its name, so it needs a release of hubex"
_FREE_TEXT: Final = "freetext"


def find_rename_faults(pack: Pack, shipped: Pack) -> Iterator[str]:
    """Yield a line for each fault of a pack's rules. `shipped` is the pack of its generation."""
    for root, renames in pack.renames.items():
        before = shipped.class_of(root)
        after = pack.class_of(root)
        if before is None or after is None:
            yield f"{root}: {shipped.name} has no such use case"
        elif root in _ANSWERS:
            yield f"{root}: {_READ_BY_NAME}"
        else:
            yield from _Check(root, shipped.name).fields(renames, before, after, ())


def find_unruled_patient_fields(pack: Pack, shipped: Pack) -> Iterator[str]:
    """Yield a warning for each field of a patient that a pack may have renamed without a rule."""

    def below(way: FieldPath, before: Node | None, after: Node | None) -> Iterator[str]:
        was = _fields_of(item_of(before))
        is_now = _fields_of(item_of(after))
        for name, node in was.items():
            if name in is_now:
                yield from below((*way, name), node, is_now[name])
            elif is_private_name(name):
                added = (new for new in is_now if new not in was)
                if alike := [new for new in added if _kind(is_now[new]) == _kind(node)]:
                    yield (
                        f"{'.'.join((*way, name))} is gone: if it is now {' or '.join(alike)}, "
                        "give the pack a rule, or the hub will not know that field for a patient's"
                    )

    for root, model in Renaming(pack).models.items():
        yield from below((root,), shipped.class_of(root), model)


class _Check:
    """Checks the renames of one use case. `before` is always of the shipped pack."""

    def __init__(self, root: str, shipped: str) -> None:
        self._root = root
        self._shipped = shipped

    def fields(
        self, renames: Renames, before: Node | None, after: Node | None, way: FieldPath
    ) -> Iterator[str]:
        """Yield the faults of the renames below the field at `way`."""
        was = _fields_of(before)
        is_now = _fields_of(after)
        for old, inner in renames.fields.items():
            path = (*way, old)
            where = ".".join((self._root, *path))
            fault = (
                self._leak(path, inner.name, was)
                or self._misfit(path, inner.name, was, is_now)
                or self._mix_up(path, renames, was, is_now)
            )
            if fault:
                yield f"{where}: {fault}"
                continue
            node = item_of(was[old])
            own_node = item_of(is_now[inner.name])
            yield from (f"{where}: {each}" for each in self._codes(inner.codes, node, own_node))
            yield from self.fields(inner, node, own_node, path)

    def _leak(self, path: FieldPath, new: str, was: Mapping[str, Node]) -> str:
        """Return how a new name would let data out of the health force, or ""."""
        old = path[-1]
        if old == new or old not in was:
            return ""
        old_leaves = field_may_leave(self._root, path)
        new_leaves = field_may_leave(self._root, (*path[:-1], new))
        if new_leaves and not old_leaves:
            return f"may not leave the health force, but {new} may: remove the rule"
        is_private = is_private_name(new) or (new in was and not new_leaves)
        if old_leaves and is_private:
            return f"may leave the health force, but {new} may not: remove the rule"
        # Within one vhost, such a field is removed by `reduce_message`, without a conversion.
        if self._root in BY_ROOT and not old_leaves:
            return f"may not leave the health force; {_READ_BY_NAME}"
        return ""

    def _mix_up(
        self, path: FieldPath, renames: Renames, was: Mapping[str, Node], is_now: Mapping[str, Node]
    ) -> str:
        """Return why the new name of a field that may leave could be a patient's field, or ""."""
        new = renames.fields[path[-1]].name
        if new == path[-1] or not field_may_leave(self._root, path):
            return ""
        for name, node in was.items():
            is_gone = name not in is_now and name not in renames.fields
            if is_gone and is_private_name(name) and _kind(node) == _kind(is_now[new]):
                return (
                    f"may leave the health force, but {new} may be the new name of {name}, which "
                    f"may not: give {name} a rule too, or remove this one"
                )
        return ""

    def _misfit(
        self, path: FieldPath, new: str, was: Mapping[str, Node], is_now: Mapping[str, Node]
    ) -> str:
        """Return why the two schemas do not show this as the same field, or ""."""
        old = path[-1]
        if old not in was:
            return f"{self._shipped} has no such field: a rule leads from its names to the pack's"
        if old == new:
            return "" if old in is_now else "the pack has no such field"
        if path == _CASE_ID:
            return _READ_BY_NAME
        if new.lower() == _FREE_TEXT != old.lower():
            return f"a pack's rule may not write into the free text {new}"
        if new not in is_now:
            return f"the pack has no field {new} there"
        if new in was:
            return f"{self._shipped} has {new} too, so this is no rename"
        if old in is_now:
            return "the pack still has this field, so this is no rename"
        if _kind(was[old]) != _kind(is_now[new]):
            return f"is {_kind(was[old])}, but {new} is {_kind(is_now[new])}, so this is no rename"
        text = item_of(was[old])
        if _is_free_text(is_now[new]) and isinstance(text, Text) and text.listed_codes:
            return f"has codes, and a pack's rule may not write them into the free text {new}"
        return ""

    def _codes(
        self, rows: Mapping[str, str], before: Node | None, after: Node | None
    ) -> Iterator[str]:
        if not rows:
            return
        if not (isinstance(before, Text) and isinstance(after, Text) and before.listed_codes):
            yield f"has no list of codes in {self._shipped}"
            return
        if _is_free_text(after):
            yield "a pack's rule may not write codes into a free text"
        for old, new in rows.items():
            if not is_valid_text(old, before):
                yield f"{self._shipped} has no code {old!r}"
            elif not is_valid_text(new, after):
                yield f"the pack has no code {new!r}"
            elif old != new and old in (after.codes or ()):
                yield f"the pack still has the code {old!r}, so this is no rename"
            elif new in before.listed_codes and rows.get(new) != new:
                yield (
                    f"{self._shipped} has the code {new!r} too: if both become one, "
                    f'add the row "{new}" = "{new}"'
                )


def _fields_of(node: Node | None) -> Mapping[str, Node]:
    return node.fields if isinstance(node, Object) else {}


def _kind(node: Node) -> str:
    return f"array of {_kind(node.items)}" if isinstance(node, Array) else expected_kind(node)


def _is_free_text(node: Node) -> bool:
    text = item_of(node)
    return isinstance(text, Text) and not (text.codes or text.nomenclature or text.is_restricted)
