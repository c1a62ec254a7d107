"""The slow XML reader: it reads as much of a tree as it can and reports every XML-specific fault.

Other faults are preserved in the JSON for the pack's checks to find: an invalid number stays a
string, and an element that must not repeat becomes a list. Elements reported as unknown are
dropped.
"""

from collections import Counter
from collections.abc import Sequence
from typing import Any

from lxml import etree

from validators.faults import LEFT_OUT, MAX_FAULTS, EnoughFaults, Fault, Findings, field_path
from validators.xml.lexical import BLANKS
from validators.xml.parsing import Parsed
from validators.xml.tables import EXTENSION, EXTENSION_NAMESPACE, XLINK, XLINK_TYPE, Class, Slot

_HINTS = frozenset(
    f"{{http://www.w3.org/2001/XMLSchema-instance}}{name}"
    for name in ("schemaLocation", "noNamespaceSchemaLocation")
)
"""Attributes that every schema allows and that say nothing of the message."""

_LINK_TEXTS = frozenset(f"{{{XLINK}}}{name}" for name in ("role", "title", "label"))
"""The XLink attributes that the EDXL-DE envelope allows beside `xlink:type`."""

_NONE = frozenset[str]()
_NAMED_LEVELS = 8
"""The maximum number of levels of free content that a warning's path names.

With full paths, a small message could produce megabytes of warnings.
"""

Location = str | tuple["Location", str, int | None]
"""The location of an element: a JSON path, or (parent's location, field, index).

It is formatted as a path only when a fault needs it.
"""


def explain(
    parsed: Parsed, slot: Slot, path: str
) -> tuple[Any, tuple[Fault, ...], tuple[Fault, ...]]:
    """Read a root element that matches `slot`; return its value, faults and warnings."""
    walk = _Walk(parsed.torn)
    value: Any = {}
    try:
        read_as = walk.namespace_of(parsed.root, slot, path)
        value = walk.element(parsed.root, slot, path, read_as)
    except EnoughFaults:
        pass  # what is listed is refused already; the value is only looked at for further faults
    return value, walk.findings.faults(), tuple(walk.warnings)


class _Walk:
    def __init__(self, torn: frozenset[etree._Element]) -> None:
        self.torn = torn
        self.findings = Findings()
        self.warnings: list[Fault] = []

    def add(self, way: Location, rule: str, expected: str, found: str) -> None:
        """Record a fault. Its path is formatted only if the fault will be listed."""
        self.findings.add("$" if self.findings.full() else _path(way), rule, expected, found)

    def warn(self, way: Location, rule: str, expected: str, found: str) -> None:
        """Record a warning, unless `MAX_FAULTS` warnings are already recorded."""
        if len(self.warnings) < MAX_FAULTS:
            self.warnings.append(Fault(_path(way), rule, expected, found))

    def namespace_of(self, element: etree._Element, slot: Slot, way: Location) -> str | None:
        """Return None if an element's namespace is as expected, or else the namespace found.

        An alias of the expected namespace causes a warning, and any other namespace a fault.
        """
        found = etree.QName(element).namespace or ""
        if found == slot.namespace:
            return None
        if found not in _aliases(element, slot):
            self.add(
                way, "namespace", slot.namespace, "another namespace" if found else "no namespace"
            )
        else:
            self.warn(way, "namespace_alias", slot.namespace, "alias")
        return found

    def element(
        self, element: etree._Element, slot: Slot, way: Location, read_as: str | None
    ) -> Any:
        free = slot.inner is not None and slot.inner.open
        if keys := element.keys():
            if free:
                self.warn(way, LEFT_OUT, "", "attribute")
            else:
                self._attributes(element, keys, slot.link, way)
        text = self._text(element, way)
        if slot.inner is None:
            if len(element):
                return {}  # the pack's check reports the expected type
            return text if slot.convert is None else slot.convert(text)
        if not len(element) and text.strip(BLANKS):
            return text
        if free:
            if _has_text_between(element, list(element)):
                self.add(way, "text", "", "text")
            return self._open(element, slot.inner.lists, way) if len(element) else {}
        return self._class(element, slot.inner, way, read_as)

    def _text(self, element: etree._Element, way: Location) -> str:
        if element in self.torn:
            self.add(way, "torn", "", "text")
        return element.text or ""

    def _attributes(
        self, element: etree._Element, keys: Sequence[str | bytes], link: str | None, way: Location
    ) -> None:
        # Never `items()`: lxml looks each value up by its name, which is quadratic.
        allowed = f"xlink:type={link}" if link else ""
        for name in keys:
            if link is not None and name in _LINK_TEXTS:
                self.warn((way, f"@{name!s}", None), LEFT_OUT, "", "attribute")
                continue
            known = (
                name == XLINK_TYPE
                and link is not None
                and (element.get(name) or "").strip(BLANKS) == link
            )
            if not known and name not in _HINTS:
                self.add((way, f"@{name!s}", None), "attribute", allowed, "attribute")

    def _class(
        self, element: etree._Element, xml_class: Class, way: Location, read_as: str | None
    ) -> Any:
        children = list(element)
        if _has_text_between(element, children):
            self.add(way, "text", "", "text")
        out: dict[str, Any] = {}
        last = -1
        last_name = ""
        tags = [child.tag for child in children]
        names = [_local(tag) for tag in tags]
        repeated = _repeated(names)
        seen = Counter[str]()
        for child, tag, local in zip(children, tags, names, strict=True):
            slot = xml_class.by_element.get(local)
            many = local in repeated or (slot is not None and slot.many)
            index = None
            if many:
                index = seen[local]
                seen[local] = index + 1
            if slot is None and self._is_part(tag, local, xml_class):
                place = xml_class.parts.index(local)
                if place < last:
                    self.add((way, local, index), "order", last_name, "element")
                else:
                    last = place
                    last_name = local
                self.warn((way, local, index), LEFT_OUT, "", "element")
                continue
            if slot is None:
                self.add((way, local, index), "unknown", xml_class.allowed, "element")
                continue
            where: Location = (way, "" if xml_class.wrapped is not None else slot.name, index)
            if slot.position < last:
                self.add(where, "order", last_name, "element")
            else:
                last = slot.position
                last_name = slot.element
            child_read_as: str | None = None
            if xml_class.by_tag.get(tag) is not slot:
                inherited = slot.namespace == xml_class.namespace and _namespace(tag) == read_as
                child_read_as = read_as if inherited else self.namespace_of(child, slot, where)
            _put(out, slot.name, many, self.element(child, slot, where, child_read_as))
        self._header_where_due(out, xml_class, way)
        return out.get(xml_class.wrapped, []) if xml_class.wrapped else out

    @staticmethod
    def _is_part(tag: str, local: str, xml_class: Class) -> bool:
        """Return whether the EDXL-DE standard allows this child element in the given class."""
        return local in xml_class.parts and _namespace(tag) == (
            EXTENSION_NAMESPACE if local == EXTENSION else xml_class.namespace
        )

    def _header_where_due(self, out: dict[str, Any], xml_class: Class, way: Location) -> None:
        cases = xml_class.unheaded & out.keys()
        if not cases:
            return
        for slot in xml_class.order:
            if (
                slot.name in out
                and slot.namespace == xml_class.namespace
                and slot.name not in cases
            ):
                self.add((way, slot.name, None), "unknown", ", ".join(sorted(cases)), "element")

    def _open(
        self, element: etree._Element, lists: frozenset[str], way: Location, level: int = 0
    ) -> Any:
        """Read content that has no schema.

        Attributes, foreign namespaces and text between elements are dropped with a warning.
        """
        children = list(element)
        if level and _has_text_between(element, children):
            self.warn(way, LEFT_OUT, "", "text")
        out: dict[str, Any] = {}
        tags = [child.tag for child in children]
        names = [_local(tag) for tag in tags]
        repeated = _repeated(names)
        own = element.tag[: -len(_local(element.tag))]
        for child, tag, name in zip(children, tags, names, strict=True):
            many = name in repeated or name in lists
            index = len(out.get(name, ())) if many else None
            where: Location = (way, name, index) if level < _NAMED_LEVELS else way
            if tag != own + name:
                self.warn(where, LEFT_OUT, "", "another namespace")
            if child.keys():
                self.warn(where, LEFT_OUT, "", "attribute")
            _put(
                out,
                name,
                many,
                self._open(child, _NONE, where, level + 1)
                if len(child)
                else self._text(child, where),
            )
        return out


def _aliases(element: etree._Element, slot: Slot) -> tuple[str, ...]:
    """Return the namespaces that this element may have in place of its slot's own."""
    if len(element) != 1:
        return slot.aliases
    only_child = _local(element[0].tag)
    return slot.aliases + slot.aliases_by_only_child.get(only_child, ())


def _has_text_between(element: etree._Element, children: list[etree._Element]) -> bool:
    """Return whether there is non-blank text between the child elements."""
    return any(
        text and text.strip(BLANKS) for text in (element.text, *[child.tail for child in children])
    )


def _repeated(names: list[str]) -> frozenset[str]:
    """Return the names that occur more than once."""
    if len(names) < 2 or len(set(names)) == len(names):
        return _NONE
    return frozenset(name for name, count in Counter(names).items() if count > 1)


def _put(out: dict[str, Any], name: str, many: bool, value: Any) -> None:
    if many:
        out.setdefault(name, []).append(value)
    else:
        out[name] = value


def _path(way: Location) -> str:
    """Format a location as a JSON path."""
    steps: list[str] = []
    while not isinstance(way, str):
        way, name, index = way
        steps.append(
            ("" if not name else field_path("", name)) + ("" if index is None else f"[{index}]")
        )
    return way + "".join(reversed(steps))


def _local(tag: str) -> str:
    return tag.rpartition("}")[2]


def _namespace(tag: str) -> str:
    return tag[1:].rpartition("}")[0] if tag.startswith("{") else ""
