"""Writes valid XML anew, with nothing but the fields that the pack has checked.

See docs/reference/shared-fields.md.

Invariant: each field keeps its value as the sender spelt it, and free content stays whole. Every
other byte comes from `tables.py`, so no comment, processing instruction, attribute, namespace or
optional part of the envelope is copied. A detour through JSON would round times to the second, and
strip free content of its attributes.
"""

import re
from copy import deepcopy
from typing import Final, cast
from xml.sax.saxutils import quoteattr

from lxml import etree

from validators.xml.lexical import escape, token
from validators.xml.tables import Slot
from validators.xml.writing import DECLARATION, TooLong, build_tags

_VALUES: Final = etree.XPath("(.//@* | .//text())[contains(., ':')]", smart_strings=False)
_IN_NAME: Final = r"[\w.·\u0300-\u036f\u203f\u2040-]"
_PREFIX: Final = re.compile(f"(?<!{_IN_NAME}){_IN_NAME}++(?=:)")
_HAS_TYPE_WITHOUT_PREFIX: Final = etree.XPath(
    "boolean(.//@xsi:type[not(contains(., ':'))])",
    namespaces={"xsi": "http://www.w3.org/2001/XMLSchema-instance"},
)


def copy_fields(root: etree._Element, slot: Slot, max_bytes: int) -> bytes:
    """Return a new document with the fields of a valid tree. Raises TooLong."""
    out = [DECLARATION]
    _copy(root, slot, None, out)
    written = "".join(out).encode()
    if len(written) > max_bytes:
        raise TooLong(max_bytes)
    return written


def _copy(element: etree._Element, slot: Slot, around: str | None, out: list[str]) -> None:
    if slot.inner is not None and slot.inner.open:
        out.append(_write_free_content(element, slot))
        return
    start, end = build_tags(slot, around)
    out.append(start)
    if slot.inner is None:
        text = element.text or ""
        # Blanks are part of a text, but not of a number, a time or a field of the envelope.
        escaped = escape(text if slot.convert is None else token(text))
        assert escaped is not None  # the parser refuses the characters that XML forbids
        out.append(escaped)
    else:
        for child in element:
            child_slot = slot.inner.by_element.get(child.tag.rpartition("}")[2])
            if child_slot is not None:
                _copy(child, child_slot, slot.inner.namespace, out)
    out.append(end)


def _write_free_content(element: etree._Element, slot: Slot) -> str:
    content = _detached(element)
    content.tag = f"{{{slot.namespace}}}{slot.element}"  # the sender may have used an alias
    text = etree.tostring(content, encoding="unicode", with_tail=False)
    if None in content.nsmap:
        return text
    # An element without a namespace must not inherit the one of the new document.
    return text.replace(" xmlns:", ' xmlns="" xmlns:', 1)


def _detached(element: etree._Element) -> etree._Element:
    """Return a copy that declares those namespaces of its ancestors which it uses, and no others.

    lxml knows the ones of its names. A value can have a prefix too, as in `xsi:type="xsd:string"`.
    """
    content = deepcopy(element)
    values = cast("list[str]", _VALUES(content))
    prefixes: set[str | None] = {each for value in values for each in _PREFIX.findall(value)}
    if _HAS_TYPE_WITHOUT_PREFIX(content):
        prefixes.add(None)
    declarations = "".join(
        f" xmlns{f':{prefix}' if prefix else ''}={quoteattr(namespace)}"
        for prefix, namespace in element.nsmap.items()
        if prefix in prefixes and prefix not in content.nsmap
    )
    if not declarations:
        return content
    # lxml cannot add a declaration to an element, and drops some of a child that moves to another.
    text = etree.tostring(content, encoding="unicode", with_tail=False)
    return etree.fromstring(text.replace(" ", f"{declarations} ", 1))
