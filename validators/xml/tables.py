"""Derives from a pack's JSON Schemas which children each XML element has, and in which order.

JSON arrays become repeated elements. The envelope differs from its JSON form in some names and in
one level: `content` holds a `contentObject` for each item of the JSON list
(docs/protocol.md#formats).
"""

from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from functools import cached_property
from typing import Any, Final

from validators.manifest import Manifest, UseCase
from validators.model import Array, Boolean, Node, Number, Object, Text
from validators.xml import lexical

XLINK: Final = "http://www.w3.org/1999/xlink"
XLINK_TYPE: Final = f"{{{XLINK}}}type"
XML_NAMES: Final = {"jsonContent": "contentXML", "embeddedJsonContent": "embeddedXMLContent"}
CONTENT = "content"
CONTENT_OBJECT = "contentObject"
DESCRIPTOR = "descriptor"
MESSAGE = "message"
EXTENSION_NAMESPACE: Final = "urn:oasis:names:tc:emergency:edxl:extension:1.0"
EXTENSION: Final = "extension"
ENVELOPE_PARTS: Final[Mapping[str, tuple[str, ...]]] = {
    "edxlDistribution": (
        *(
            "distributionID",
            "senderID",
            "dateTimeSent",
            "dateTimeExpires",
            "distributionStatus",
            "distributionKind",
        ),
        *(EXTENSION, DESCRIPTOR, CONTENT, "other"),
    ),
    DESCRIPTOR: (
        *(
            "combinedConfidentiality",
            "language",
            "senderRole",
            "recipientRole",
            "keyword",
            "explicitAddress",
        ),
        *(
            "targetAreas",
            "urgency",
            "severity",
            "certainty",
            "incidentID",
            "incidentDescription",
            "link",
            EXTENSION,
        ),
    ),
    CONTENT: (CONTENT_OBJECT, "link"),
    CONTENT_OBJECT: ("contentDescriptor", "contentXML", "other"),
    "contentXML": ("keyXMLContent", "embeddedXMLContent"),
}
"""The children that EDXL-DE 2.0 allows in each envelope element, in order.

Most of them have no JSON equivalent and are not converted.
"""
ERROR_NAMESPACES: Final = ("urn:emergency:",)
"""The namespaces that only an error report may have (docs/protocol.md#formats).

The national Java library 3.x writes the report's `message` under such a namespace. The hub also
accepts it on the `error` inside.
"""
SOURCE_MESSAGE: Final = "sourceMessage"
"""The field that quotes a received message: the only open object with a known structure."""

Convert = Callable[[str], Any]


@dataclass(eq=False)
class Class:
    """The children that an XML element allows. `order` lists their slots in the required order.

    An `open` class allows any child, and treats those in `lists` as lists even if there is only
    one. `unheaded` are the use cases without a header, which must be the only child.
    """

    namespace: str
    order: list[Slot] = field(default_factory=list)
    by_tag: dict[str, Slot] = field(default_factory=dict)
    by_element: dict[str, Slot] = field(default_factory=dict)
    open: bool = False
    lists: frozenset[str] = frozenset()
    unheaded: frozenset[str] = frozenset()
    parts: tuple[str, ...] = ()
    """For an envelope element, all children that EDXL-DE allows, in order.

    A child that has no slot is skipped when reading.
    """
    wrapped: str | None = None
    """The name of the JSON list, if this element only wraps that list's items."""

    def add(self, slot: Slot) -> None:
        self.order.append(slot)
        self.by_tag[f"{{{slot.namespace}}}{slot.element}"] = slot
        self.by_element[slot.element] = slot

    def set_parts(self, parts: tuple[str, ...]) -> None:
        """Position each slot by its index in `parts`, if all slots are in `parts`."""
        if self.by_element.keys() <= set(parts):
            self.parts = parts
            for slot in self.order:
                slot.position = parts.index(slot.element)

    @cached_property
    def allowed(self) -> str:
        """The allowed elements, for error messages. Read it only after all slots are added."""
        return ", ".join(self.by_element)


@dataclass(eq=False)
class Slot:
    """A child element and its JSON field `name`.

    It holds either the elements of `inner`, or a text that `convert` turns into its JSON value.
    """

    name: str
    element: str
    namespace: str
    position: int
    many: bool
    convert: Convert | None
    inner: Class | None
    kind: Node
    aliases: tuple[str, ...] = ()
    aliases_by_only_child: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    """Further aliases of the namespace, for an element that holds nothing but the named child."""
    link: str | None = None
    """The value of the `xlink:type` attribute, which is always written but optional on input."""


class Tables:
    """The XML structure of a pack.

    `root` is the slot of the envelope, and `cases` has the slot of each use case by root element.
    """

    def __init__(
        self, manifest: Manifest, envelope: Object, header: Object, cases: dict[str, Object]
    ) -> None:
        self._made: dict[tuple[int, str, bool], Class] = {}
        self._manifest = manifest
        self._lists = frozenset(
            name for name, node in envelope.fields.items() if isinstance(node, Array)
        )
        self.cases = {
            case.root: self._slot(case.root, cases[case.root], case.namespace, len(header.fields))
            for case in manifest.use_cases
        }
        self._aliases_by_case = {
            case.root: own_aliases(case) for case in manifest.use_cases if own_aliases(case)
        }
        for root, slot in self.cases.items():
            slot.aliases = (*manifest.namespace_aliases, *self._aliases_by_case.get(root, ()))
        self._message = self._message_class(header)
        entry = manifest.envelope
        self.root = self._slot(entry.root, envelope, entry.namespace, 0)
        self.root.link = "extended"

    def _message_class(self, header: Object) -> Class:
        xml_class = Class(self._manifest.base_namespace)
        for position, (name, node) in enumerate(header.fields.items()):
            xml_class.add(self._slot(name, node, xml_class.namespace, position))
        for slot in self.cases.values():
            xml_class.add(slot)
        xml_class.unheaded = frozenset(
            case.root for case in self._manifest.use_cases if not case.header
        )
        return xml_class

    def _slot(self, name: str, node: Node, namespace: str, position: int) -> Slot:
        many = isinstance(node, Array)
        inside = node.items if isinstance(node, Array) else node
        in_envelope = namespace == self._manifest.envelope.namespace
        if in_envelope and name == CONTENT and many:
            return self._content(node, namespace, position)
        inner = self._class(inside, namespace, name) if isinstance(inside, Object) else None
        element = XML_NAMES.get(name, name) if in_envelope else name
        convert = lexical.token if in_envelope and isinstance(inside, Text) else _convert(inside)
        slot = Slot(
            name=name,
            element=element,
            namespace=namespace,
            position=position,
            many=many,
            convert=convert,
            inner=inner,
            kind=inside,
        )
        if in_envelope and name == DESCRIPTOR:
            slot.link = "resource"
        elif in_envelope and name == MESSAGE:
            slot.namespace = self._manifest.base_namespace
            slot.inner = self._message
            slot.aliases = self._manifest.namespace_aliases
            slot.aliases_by_only_child = self._aliases_by_case
        return slot

    def _content(self, node: Node, namespace: str, position: int) -> Slot:
        inner = Class(namespace, wrapped=CONTENT, parts=ENVELOPE_PARTS[CONTENT])
        item = self._slot(CONTENT_OBJECT, node, namespace, 0)
        item.name = CONTENT
        item.link = "resource"
        inner.add(item)
        return Slot(
            name=CONTENT,
            element=CONTENT,
            namespace=namespace,
            position=position,
            many=False,
            convert=None,
            inner=inner,
            kind=node,
            link="resource",
        )

    def _class(self, node: Object, namespace: str, name: str) -> Class:
        source = name == SOURCE_MESSAGE
        key = (id(node), namespace, source)
        if key not in self._made:
            # Before its fields: a class may contain itself.
            xml_class = self._made[key] = Class(namespace)
            if node.is_free:
                xml_class.open = True
                xml_class.lists = self._lists if source else frozenset()
            for position, (field_name, inner) in enumerate(node.fields.items()):
                xml_class.add(self._slot(field_name, inner, namespace, position))
            if namespace == self._manifest.envelope.namespace:
                xml_class.set_parts(ENVELOPE_PARTS.get(XML_NAMES.get(name, name), ()))
        return self._made[key]


def own_aliases(case: UseCase) -> tuple[str, ...]:
    """Return the namespaces that only this use case may have in place of its own."""
    return ERROR_NAMESPACES if case.model == "RS-ERROR" else ()


def _convert(node: Node) -> Convert | None:
    match node:
        case Number(integer):
            return lexical.integer if integer else lexical.number
        case Boolean():
            return lexical.boolean
        case Text(date_time=True):
            return lexical.date_time
        case Text(date=True):
            return lexical.date
    return None
