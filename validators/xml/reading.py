"""The fast XML reader, which turns a tree that matches the tables exactly into plain values.

Anything unexpected raises `Irregular`, and the slow reader (`explaining`) starts over. Tests check
that the slow reader gives the same value, without faults, for whatever the fast reader accepts.
"""

from collections.abc import Callable, Iterable
from typing import Any

from lxml import etree

from validators.xml.lexical import BLANKS
from validators.xml.parsing import Parsed
from validators.xml.tables import XLINK_TYPE, Class, Convert, Slot

Finish = Callable[[dict[str, Any]], Any]
Details = tuple[bool, Convert | None, Any, str | None, Finish | None]
"""How to read an element that is more than a single, plain text.

The items are: whether it repeats, text converter, table of its children, expected `xlink:type`, and
a function to apply to the finished value.
"""
Entry = tuple[str, int, Details | None]
"""How to read one element: its JSON field, its position, and the details if there are any."""
Quick = dict[str, Entry]
"""How to read each child element of a class, by qualified tag."""


class Irregular(Exception):
    """The fast reader met something unexpected, so the slow reader must take over."""


class QuickReader:
    """Reads documents whose root is one of the given slots."""

    def __init__(self, slots: Iterable[Slot]) -> None:
        self._made: dict[int, Quick] = {}
        self._roots = {f"{{{slot.namespace}}}{slot.element}": self._entry(slot) for slot in slots}

    def read(self, parsed: Parsed) -> Any:
        """Return the value of the root element. Raises Irregular."""
        root = parsed.root
        entry = self._roots.get(root.tag)
        if parsed.torn or entry is None or entry[2] is None:
            raise Irregular
        _, _, inner, link, _ = entry[2]
        if inner is None or _attributes_differ(root, link):
            raise Irregular
        if (text := root.text) and text.strip(BLANKS):
            raise Irregular
        return _read(root, inner)

    def _entry(self, slot: Slot) -> Entry:
        inner = None if slot.inner is None else self._quick(slot.inner)
        finish = None if slot.inner is None else _finish(slot.inner)
        details = (slot.many, slot.convert, inner, slot.link, finish)
        is_plain_text = details == (False, None, None, None, None)
        return (slot.name, slot.position, None if is_plain_text else details)

    def _quick(self, xml_class: Class) -> Quick:
        if id(xml_class) not in self._made:
            quick = self._made[id(xml_class)] = {}
            # An open class has no entries, so its content goes to the slow reader.
            quick.update({tag: self._entry(slot) for tag, slot in xml_class.by_tag.items()})
        return self._made[id(xml_class)]


def _read(element: etree._Element, table: Quick) -> dict[str, Any]:
    out: dict[str, Any] = {}
    last = -1
    # lxml makes a slice faster than an iterator. Its type stubs do not know slices.
    for child in element[:]:  # type: ignore[index]
        try:
            name, position, details = table[child.tag]
        except KeyError:
            raise Irregular from None
        if (tail := child.tail) and tail.strip(BLANKS):
            raise Irregular
        if details is None:
            if position <= last or child.keys() or len(child):
                raise Irregular
            out[name] = child.text or ""
            last = position
            continue
        many, convert, inner, link, finish = details
        if child.keys() if link is None else _attributes_differ(child, link):
            raise Irregular
        text = child.text
        value: Any
        if inner is None:
            if len(child):
                raise Irregular
            value = (text or "") if convert is None else convert(text or "")
        else:
            if text and text.strip(BLANKS):
                raise Irregular
            value = _read(child, inner)
            if finish is not None:
                value = finish(value)
        if position > last:
            out[name] = [value] if many else value
            last = position
        elif many and position == last:
            out[name].append(value)
        else:
            raise Irregular
    return out


def _attributes_differ(element: etree._Element, link: str | None) -> bool:
    # Never `items()`: lxml looks each value up by its name, which is quadratic.
    return (
        element.keys() != [XLINK_TYPE] or element.get(XLINK_TYPE) != link
        if link
        else bool(element.keys())
    )


def _finish(xml_class: Class) -> Finish | None:
    if xml_class.wrapped is not None:
        wrapped = xml_class.wrapped
        return lambda value: value.get(wrapped, [])
    return (
        (lambda value: _header_where_due(value, xml_class.unheaded)) if xml_class.unheaded else None
    )


def _header_where_due(value: dict[str, Any], unheaded: frozenset[str]) -> dict[str, Any]:
    if len(value) > 1 and not unheaded.isdisjoint(value):
        raise Irregular
    return value
