"""The fast XML reader, which turns a document that matches the tables exactly into plain values.

Anything unexpected raises `Irregular`, and the slow reader (`explaining`) starts over. Tests check
that the slow reader gives the same value, without faults, for whatever the fast reader accepts.

Building lxml's tree and asking it for each element costs four times as much as lxml's check that a
text is well-formed. So this reader splits the text at its tags. It never interprets a start tag:
the same bytes below the same start tags always mean the same, so it asks lxml's tree once, and
remembers the answer.
"""

import re
from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import suppress
from typing import Any, Final

from lxml import etree

from validators.xml.lexical import unescape
from validators.xml.parsing import Parsed, Source, is_well_formed
from validators.xml.tables import XLINK_TYPE, Class, Convert, Slot

REMEMBERED_BYTES: Final = 4 * 1024 * 1024
"""Above this size, a reader forgets all start tags. A sender can invent them without end."""
_ENTRY_BYTES: Final = 300
"""About what a remembered start tag takes beside its own length."""
_TAG: Final = re.compile(rb"<([^<>]*)>")
_has_closed_quotes: Final = re.compile(rb"""[^"']*(?:(?:"[^"]*"|'[^']*')[^"']*)*""").fullmatch
"""Fails for a start tag that was cut at a ">" in an attribute's value."""
_SLASH: Final = ord("/")

Finish = Callable[[dict[str, Any]], Any]
Details = tuple[bool, bool, Convert | None, Any, Finish | None]
"""How to read an element that is more than a single, plain text.

The items are: whether it repeats, whether it is written `<name/>`, its text converter, the table
of its children, and a function to apply to the finished value.
"""
Entry = tuple[str, int, Details | None]
"""How to read one element: its JSON field, its position, and the details if there are any."""
Table = dict[bytes, Entry]
"""How to read the children of one element, by their start tags as they were written."""
_IRREGULAR: Final[Entry] = ("", -1, None)
"""The entry of a tag that only the slow reader can read. Its position is always out of order."""


class Irregular(Exception):
    """The fast reader met something unexpected, so the slow reader must take over."""


class NeedsTree(Exception):
    """The fast reader cannot read this text alone, usually because a start tag is new to it."""


class QuickReader:
    """Reads documents whose root is one of the given slots."""

    def __init__(self, slots: Iterable[Slot]) -> None:
        self._slots = {f"{{{slot.namespace}}}{slot.element}": slot for slot in slots}
        self._roots: Table = {}
        self._remembered_bytes = 0

    def read(self, source: Source) -> tuple[str, Any]:
        """Return the name of the root's slot, and its value. Raises NeedsTree or Irregular."""
        if not source.is_plain:
            raise NeedsTree
        # The check comes last, so that an irregular document is not parsed twice.
        try:
            root = _read_root(_split_at_tags(source.markup), self._roots)
        except LookupError, OverflowError, StopIteration, ValueError:  # it is not well-formed
            raise Irregular from None
        if not is_well_formed(source):
            raise Irregular
        return root

    def read_with_tree(self, source: Source, parsed: Parsed) -> Any:
        """Return the root's value, and remember each new start tag. Raises Irregular."""
        if parsed.torn:
            raise Irregular
        markup = source.markup if source.is_plain else etree.tostring(parsed.root, encoding="utf-8")
        pieces = _split_at_tags(markup)
        with suppress(NeedsTree):
            return _read_root(pieces, self._roots)[1]
        if self._remembered_bytes > REMEMBERED_BYTES:
            self._roots = {}
            self._remembered_bytes = 0
        roots = self._roots
        start_tags = (tag for tag in pieces[1::2] if tag[0] != _SLASH)
        self._learn([parsed.root], start_tags, self._slots, roots)
        return _read_root(pieces, roots)[1]

    def _learn(
        self,
        elements: Iterable[etree._Element],
        start_tags: Iterator[bytes],
        slots: Mapping[str, Slot],
        table: Table,
    ) -> None:
        """Add the start tags of these siblings, and of all below them. Raises Irregular."""
        for element in elements:
            tag = next(start_tags)
            # An open class has no slots, so its content goes to the slow reader.
            slot = slots.get(element.tag)
            if tag not in table:
                self._remembered_bytes += len(tag) + _ENTRY_BYTES
                table.setdefault(tag, _make_entry(slot, element, tag))
            entry = table[tag]
            if slot is None or entry is _IRREGULAR:
                raise Irregular
            if len(element):
                if slot.inner is None or entry[2] is None:
                    raise Irregular
                self._learn(element, start_tags, slot.inner.by_tag, entry[2][3])


def _split_at_tags(markup: bytes) -> list[bytes]:
    """Return the text before the root, then each tag without its brackets and the text after it.

    In well-formed markup, each "<" begins a tag, and most documents have no ">" but a tag's end.
    """
    count = 2 * markup.count(b"<") + 1
    pieces = markup.replace(b">", b"<").split(b"<", count)  # half the cost of the pattern
    return pieces if len(pieces) == count else _TAG.split(markup)


def _read_root(pieces: list[bytes], roots: Table) -> tuple[str, Any]:
    rest = iter(pieces)
    next(rest)
    (root,) = _read(zip(rest, rest, strict=False), roots).items()
    return root


def _read(rest: Iterator[tuple[bytes, bytes]], table: Table) -> dict[str, Any]:
    """Read the children of an element, up to its end tag. `rest` yields each tag and its text."""
    out: dict[str, Any] = {}
    last = -1
    value: Any
    for tag, text in rest:
        entry = table.get(tag)
        if entry is None:
            if tag[0] != _SLASH:
                raise NeedsTree
            if text and not text.isspace():
                raise Irregular
            break
        name, position, details = entry
        if details is None:
            if position <= last:
                raise Irregular
            tag, tail = next(rest)
            if tag[0] != _SLASH or (tail and not tail.isspace()):
                raise Irregular
            value = text.decode()
            out[name] = unescape(value) if "&" in value else value
            last = position
            continue
        many, is_empty, convert, inner, finish = details
        if inner is not None:
            value = {} if is_empty else _read(rest, inner)
            if finish is not None:
                value = finish(value)
        else:
            value = ""
            if not is_empty:
                value = text.decode()
                if "&" in value:
                    value = unescape(value)
                tag, text = next(rest)
                if tag[0] != _SLASH:
                    raise Irregular
            if convert is not None:
                value = convert(value)
        if text and not text.isspace():  # here, it stands between elements
            raise Irregular
        if position > last:
            out[name] = [value] if many else value
            last = position
        elif many and position == last:
            out[name].append(value)
        else:
            raise Irregular
    return out


def _make_entry(slot: Slot | None, element: etree._Element, tag: bytes) -> Entry:
    if slot is None or _has_other_attributes(element, slot.link) or not _has_closed_quotes(tag):
        return _IRREGULAR
    inner: Table | None = None if slot.inner is None else {}
    finish = None if slot.inner is None else _finish(slot.inner)
    details = (slot.many, tag.endswith(b"/"), slot.convert, inner, finish)
    is_plain_text = details == (False, False, None, None, None)
    return (slot.name, slot.position, None if is_plain_text else details)


def _has_other_attributes(element: etree._Element, link: str | None) -> bool:
    """Return whether an element has any attribute but the optional `xlink:type` of its slot."""
    # Never `items()`: lxml looks each value up by its name, which is quadratic.
    names = element.keys()
    return bool(names) and (names != [XLINK_TYPE] or element.get(XLINK_TYPE) != link)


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
