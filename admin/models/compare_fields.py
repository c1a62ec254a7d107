"""Lists the changes between two schemas of one model, field by field.

It compares the nodes that validation itself uses (`validators/model.py`), so that it sees every
keyword that can refuse a message. `compare.py` defines whom a change breaks.
"""

from collections.abc import Iterator
from math import inf
from typing import Final

from msgspec import structs

from admin.models.changes import FieldChange
from admin.models.fields import Models, cardinality
from admin.models.pattern_inclusion import takes_more
from admin.models.words import shape_of_node
from validators.explain import is_valid_text
from validators.model import Array, Node, Number, Object, Text
from validators.xml.tables import ENVELOPE_PARTS, XML_NAMES

_MOST_CODES: Final = 8
_Way = tuple[str, ...]


class FieldComparison:
    """Compares two schemas of one model. `envelope_root` is given if the model is the envelope."""

    def __init__(self, model: str, old: Models, new: Models, envelope_root: str = "") -> None:
        self._model = model
        self._old = old
        self._new = new
        self._envelope_root = envelope_root
        self._entered: set[tuple[Object, Object]] = set()
        """The pairs of classes on the way to the current field: a class may contain itself."""

    def changes(self, before: Object, after: Object, way: _Way = ()) -> Iterator[FieldChange]:
        """Yield the changes of the class at the path `way`, and of all fields below it."""
        if (before, after) in self._entered:
            return
        self._entered.add((before, after))
        yield from self._at(way, _openness(before, after))
        yield from self._at(way, self._order(before, after, way))
        for name in before.fields:
            if name not in after.fields:
                yield from self._at((*way, name), self._removed(name, before, after))
        for name, node in after.fields.items():
            path = (*way, name)
            if name in before.fields:
                yield from self._at(path, _times(name, before, after))
                yield from self._values(before.fields[name], node, path)
            else:
                yield from self._at(path, self._added(name, before, after))
        self._entered.remove((before, after))

    def _at(self, way: _Way, changes: Iterator[FieldChange]) -> Iterator[FieldChange]:
        for change in changes:
            yield structs.replace(change, model=self._model, field=".".join(way))

    def _takes_unlisted(self, group: Object) -> bool:
        """Return whether a message may have a value of any type under a name that a class lacks.

        In XML, the envelope may have the optional elements of its standard.
        """
        return not group.closed or bool(self._envelope_root)

    def _removed(self, name: str, before: Object, after: Object) -> Iterator[FieldChange]:
        is_unchecked_now = name in before.required or self._takes_unlisted(after)
        yield _change(
            "removed", not after.is_free, is_unchecked_now, old=_cardinality(name, before)
        )

    def _added(self, name: str, before: Object, after: Object) -> Iterator[FieldChange]:
        is_checked_now = name in after.required or self._takes_unlisted(before)
        yield _change("added", is_checked_now, not before.is_free, new=_cardinality(name, after))

    def _order(self, before: Object, after: Object, way: _Way) -> Iterator[FieldChange]:
        """Yield the change in the order of a class's fields, which XML must follow."""
        if self._envelope_root:
            name = way[-1] if way else self._envelope_root
            standard = ENVELOPE_PARTS.get(XML_NAMES.get(name, name), ())
            if all(field in standard for field in (*before.fields, *after.fields)):
                return  # the standard gives the order
        was = [name for name in before.fields if name in after.fields]
        is_now = [name for name in after.fields if name in before.fields]
        if moved := [at for at, name in enumerate(was) if name != is_now[at]]:
            old, new = (", ".join(names[moved[0] : moved[-1] + 1]) for names in (was, is_now))
            yield _change("order", True, True, old, new)

    def _values(self, before: Node, after: Node, way: _Way) -> Iterator[FieldChange]:
        """Yield the changes of a field's type and values, even below a change to a list."""
        yield from self._at(way, _type(before, after))
        match _innermost(before), _innermost(after):
            case Object() as was, Object() as is_now:
                yield from self.changes(was, is_now, way)
            case Number() as was, Number() as is_now:
                yield from self._at(way, _limits(was, is_now))
            case Text() as was, Text() as is_now:
                yield from self._at(way, _texts(was, is_now))
                yield from self._at(way, self._recommended_codes(was, is_now))

    def _recommended_codes(self, before: Text, after: Text) -> Iterator[FieldChange]:
        """Yield the change of an open list. A code outside it is warned of, never refused."""
        if before.nomenclature and after.nomenclature and not (before.codes or after.codes):
            was = self._old.codes_of(before.nomenclature).keys()
            is_now = self._new.codes_of(after.nomenclature).keys()
            if was != is_now:
                counts = f"+{len(is_now - was)} −{len(was - is_now)}"
                yield _change("labels", False, False, new=counts)


def _change(
    what: str,
    senders: bool,
    recipients: bool,
    old: str = "",
    new: str = "",
    codes: tuple[str, ...] = (),
) -> FieldChange:
    """Return a change whose model and field `FieldComparison` fills in."""
    return FieldChange("", "", what, senders, recipients, old, new, codes)


def _innermost(node: Node) -> Node:
    return _innermost(node.items) if isinstance(node, Array) else node


def _openness(before: Object, after: Object) -> Iterator[FieldChange]:
    if before.closed != after.closed:
        what = "fields_closed" if after.closed else "fields_opened"
        yield _change(what, after.closed, before.closed)


def _type(before: Node, after: Node) -> Iterator[FieldChange]:
    was = shape_of_node(before)
    is_now = shape_of_node(after)
    if was != is_now:
        yield _change(
            "type", not _is_wider(after, before), not _is_wider(before, after), was, is_now
        )


def _is_wider(node: Node, other: Node) -> bool:
    """Return whether the type of `node` takes every value of the different type of `other`."""
    match node, other:
        case Array(), Array():
            return _is_wider(node.items, other.items)
        case Number(), Number():
            return not node.integer
        case Text(), Text():
            # The XML reader normalises a date before its pattern or length is checked, but no text.
            return not node.is_restricted and node.codes is None
    return False


def _cardinality(name: str, group: Object) -> str:
    node = group.fields[name]
    fewest, most = (node.min_items, node.max_items) if isinstance(node, Array) else (0, 1)
    return cardinality(max(1, fewest) if name in group.required else 0, most)


def _times(name: str, before: Object, after: Object) -> Iterator[FieldChange]:
    """Yield the changes in how often a field of two classes may occur."""
    is_required = name in after.required
    if is_required != (name in before.required):
        yield _change("required" if is_required else "optional", is_required, not is_required)
    was = before.fields[name]
    is_now = after.fields[name]
    texts = _cardinality(name, before), _cardinality(name, after)
    while isinstance(was, Array) and isinstance(is_now, Array):
        yield from _lengths(was, is_now, *texts)
        was = was.items
        is_now = is_now.items


def _lengths(before: Array, after: Array, old: str, new: str) -> Iterator[FieldChange]:
    """Yield the change in the length of a list, whose cardinalities are `old` and `new`."""
    most, most_now = (inf if each.max_items is None else each.max_items for each in (before, after))
    fewer = most_now < most or after.min_items > before.min_items
    more = most_now > most or after.min_items < before.min_items
    if most == most_now and {before.min_items, after.min_items} == {0, 1}:
        yield _change("filled" if fewer else "emptied", fewer, more)
    elif fewer or more:
        if old == new:  # they do not show the shortest length of an optional list
            old, new = (cardinality(each.min_items, each.max_items) for each in (before, after))
        yield _change("cardinality", fewer, more, old, new)


def _limits(before: Text | Number, after: Text | Number) -> Iterator[FieldChange]:
    """Yield the change in the limits of a number, or of a text's length."""
    if before.limits != after.limits:
        old, new = (
            ", ".join(f"{each.keyword} {each.number}" for each in node.limits)
            for node in (before, after)
        )
        yield _change("limits", _is_stricter(after, before), _is_stricter(before, after), old, new)


def _is_stricter(node: Text | Number, other: Text | Number) -> bool:
    """Return whether `node` has a limit that `other` lacks, or that is wider in `other`."""
    theirs = {limit.is_lower: limit.strictness() for limit in other.limits}
    return any(
        limit.strictness() > theirs.get(limit.is_lower, (-inf, False)) for limit in node.limits
    )


def _texts(before: Text, after: Text) -> Iterator[FieldChange]:
    """Yield the changes in a text field's codes, or else in its pattern and length."""
    if before.codes is None and after.codes is None:
        yield from _limits(before, after)
        was = before.pattern or ""
        is_now = after.pattern or ""
        if was != is_now:
            fewer = takes_more(was, is_now, before.date_time)
            more = takes_more(is_now, was, after.date_time)
            yield _change("pattern", fewer, more, was, is_now)
        return
    if before.codes is None:
        yield _change("list_closed", True, False)
    elif after.codes is None:
        yield _change("list_opened", False, True, new=after.pattern or "")
    if gone := _codes_only_of(before, after):
        yield _change("codes_removed", True, False, old=_listed(gone), codes=_if_cut(gone))
    if come := _codes_only_of(after, before):
        yield _change("codes_added", False, True, new=_listed(come), codes=_if_cut(come))


def _codes_only_of(node: Text, other: Text) -> list[str]:
    """Return the codes that one field takes and the other refuses, by list, pattern or length."""
    return [
        code
        for code in node.codes or ()
        if not is_valid_text(code, other) and is_valid_text(code, node)
    ]


def _listed(codes: list[str]) -> str:
    """Format the first codes."""
    more = f" … ({len(codes)})" if len(codes) > _MOST_CODES else ""
    return ", ".join(map(_quoted, codes[:_MOST_CODES])) + more


def _if_cut(codes: list[str]) -> tuple[str, ...]:
    return tuple(map(_quoted, codes)) if len(codes) > _MOST_CODES else ()


def _quoted(code: str) -> str:
    """Quote a code that has leading or trailing spaces."""
    return code if code == code.strip() else f'"{code}"'
