"""Reads and writes the XML of one pack's messages and bare use cases."""

from collections.abc import Mapping, Sequence
from typing import Any

import msgspec
import orjson
from lxml import etree

from validators.faults import ContentFaults, Fault
from validators.manifest import Manifest
from validators.model import Object
from validators.reading import parse as parse_json
from validators.xml.copying import copy_fields
from validators.xml.explaining import explain
from validators.xml.parsing import Parsed, parse
from validators.xml.reading import Irregular, QuickReader
from validators.xml.tables import Slot, Tables
from validators.xml.writing import MAX_WRITTEN_BYTES, Unwritable, Writer


class XmlReading(msgspec.Struct, frozen=True):
    """The result of converting XML to JSON.

    `json` is as much as could be converted. `faults` and `warnings` are the XML-specific ones only:
    the message is valid if there are no `faults` and the pack also accepts `json`.
    """

    json: bytes
    faults: tuple[Fault, ...]
    warnings: tuple[Fault, ...]
    value: Any = None
    """The parsed form of `json`, if the fast reader has read a whole message."""

    def all_faults(self, judged: Sequence[Fault]) -> tuple[Fault, ...]:
        """Return the XML faults, then the schema faults `judged` that have another path or rule."""
        named = {(fault.path, fault.rule) for fault in self.faults}
        return (*self.faults, *(fault for fault in judged if (fault.path, fault.rule) not in named))


class XmlForm:
    """Reads and writes the XML of a model pack. Instances are immutable and safe to share."""

    def __init__(
        self, manifest: Manifest, envelope: Object, header: Object, cases: dict[str, Object]
    ) -> None:
        """Build the reader and the writer from the nodes of the envelope, header and use cases."""
        tables = Tables(manifest, envelope, header, cases)
        self._root = tables.root
        self._root_tag = f"{{{tables.root.namespace}}}{tables.root.element}"
        self._cases = tables.cases
        slots = [tables.root, *tables.cases.values()]
        self._reader = QuickReader(slots)
        self._writer = Writer(slots)

    def read_message(self, body: bytes) -> XmlReading:
        """Read a whole message. Raises ContentFaults for bad XML, a DOCTYPE or a wrong root.

        Faults within the root element raise nothing, and are returned in the result.
        """
        parsed = parse(body, self._root.namespace)
        if parsed.root.tag != self._root_tag:
            self._known(parsed.root, {self._root.element: self._root})
        return self._read(parsed, self._root, "$")

    def read_case(self, body: bytes) -> XmlReading:
        """Read XML content that has no envelope into `{"<root>": {…}}`.

        Raises like `read_message`.
        """
        return self._read_case(parse(body))

    def read_file(self, body: bytes) -> tuple[XmlReading, bool]:
        """Read a whole message or bare content, and return also whether it is a whole message.

        Raises like `read_message`.
        """
        parsed = parse(body, self._root.namespace)
        if etree.QName(parsed.root).localname == self._root.element:
            return self._read(parsed, self._root, "$"), True
        # Whether CDATA tears a text depends on the envelope, which bare content lacks.
        return (self.read_case(body) if b"<![CDATA[" in body else self._read_case(parsed)), False

    def _read_case(self, parsed: Parsed) -> XmlReading:
        slot = self._known(parsed.root, self._cases)
        reading = self._read(parsed, slot, f"$.{slot.name}")
        json = b'{"%s":%s}' % (slot.name.encode(), reading.json)
        return XmlReading(json, reading.faults, reading.warnings)

    def write_message(self, body: bytes, max_bytes: int = MAX_WRITTEN_BYTES) -> bytes:
        """Convert a valid JSON message of this pack to XML. Raises Unwritable."""
        return self.write_parsed(parse_json(body), max_bytes)

    def write_parsed(self, message: Any, max_bytes: int) -> bytes:
        """Like `write_message`, for a message that is parsed already."""
        return self._writer.write(self._root.name, message, max_bytes)

    def copy_message(self, body: bytes, max_bytes: int = MAX_WRITTEN_BYTES) -> bytes:
        """Write a valid XML message anew, with only its fields (see `copying`). Raises TooLong."""
        return copy_fields(parse(body, self._root.namespace).root, self._root, max_bytes)

    def write_case(self, body: bytes, max_bytes: int = MAX_WRITTEN_BYTES) -> bytes:
        """Convert content that has no envelope, `{"<root>": {…}}`, to XML. Raises Unwritable."""
        value = parse_json(body)
        if not isinstance(value, dict) or len(value) != 1 or not value.keys() <= self._cases.keys():
            raise Unwritable("use_case", ", ".join(self._cases), "none")
        ((root, case),) = value.items()
        try:
            return self._writer.write(root, case, max_bytes)
        except Unwritable as error:
            error.within(root)
            raise

    def _known(self, root: etree._Element, slots: Mapping[str, Slot]) -> Slot:
        slot = slots.get(etree.QName(root).localname)
        if slot is None:
            raise ContentFaults([Fault("$", "root", ", ".join(slots), "element")])
        return slot

    def _read(self, parsed: Parsed, slot: Slot, path: str) -> XmlReading:
        try:
            value = self._reader.read(parsed)
            return XmlReading(orjson.dumps(value), (), (), value)
        except Irregular:
            value, faults, warnings = explain(parsed, slot, path)
        try:
            return XmlReading(orjson.dumps(value), faults, warnings)
        except orjson.JSONEncodeError:
            # Orjson writes 254 levels; with lists, 256 XML levels may need twice as many.
            return XmlReading(msgspec.json.encode(value), faults, warnings)
