"""Reads and writes the XML of one pack's messages and bare use cases."""

from collections.abc import Mapping, Sequence
from contextlib import suppress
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
from validators.xml.parsing import Parsed, Source, build_tree, screen
from validators.xml.reading import Irregular, NeedsTree, QuickReader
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
    value: Any
    """The parsed form of `json`."""

    def all_faults(self, judged: Sequence[Fault]) -> tuple[Fault, ...]:
        """Return the XML faults, then the schema faults `judged` that have another path or rule."""
        named = {(fault.path, fault.rule) for fault in self.faults}
        return (*self.faults, *(fault for fault in judged if (fault.path, fault.rule) not in named))


class XmlForm:
    """Reads and writes the XML of a model pack. Threads may share an instance."""

    def __init__(
        self, manifest: Manifest, envelope: Object, header: Object, cases: dict[str, Object]
    ) -> None:
        """Build the reader and the writer from the nodes of the envelope, header and use cases."""
        tables = Tables(manifest, envelope, header, cases)
        self._root = tables.root
        self._cases = tables.cases
        self._whole = {tables.root.name: tables.root}
        self._whole_or_bare = tables.cases | self._whole
        slots = [tables.root, *tables.cases.values()]
        self._reader = QuickReader(slots)
        self._writer = Writer(slots)

    def read_message(self, body: bytes) -> XmlReading:
        """Read a whole message. Raises ContentFaults for bad XML, a DOCTYPE or a wrong root.

        Faults within the root element raise nothing, and are returned in the result.
        """
        return self._read(body, self._whole)[0]

    def read_file(self, body: bytes) -> tuple[XmlReading, bool]:
        """Read a whole message or bare content, and return also whether it is a whole message.

        Bare content is read into `{"<root>": {…}}`. Raises like `read_message`.
        """
        return self._read(body, self._whole_or_bare)

    def write_message(self, body: bytes, max_bytes: int = MAX_WRITTEN_BYTES) -> bytes:
        """Convert a valid JSON message of this pack to XML. Raises Unwritable."""
        return self.write_parsed(parse_json(body), max_bytes)

    def write_parsed(self, message: Any, max_bytes: int = MAX_WRITTEN_BYTES) -> bytes:
        """Like `write_message`, for a message that is parsed already."""
        return self._writer.write(self._root.name, message, max_bytes)

    def copy_message(self, body: bytes, max_bytes: int = MAX_WRITTEN_BYTES) -> bytes:
        """Write a valid XML message anew, with only its fields (see `copying`). Raises TooLong."""
        # Free content keeps the blanks between its elements.
        parsed = build_tree(screen(body), self._root.namespace, keep_blanks=True)
        return copy_fields(parsed.root, self._root, max_bytes)

    def write_case(self, value: Any, max_bytes: int = MAX_WRITTEN_BYTES) -> bytes:
        """Convert parsed content without envelope, `{"<root>": {…}}`, to XML. Raises Unwritable."""
        if not isinstance(value, dict) or len(value) != 1 or not value.keys() <= self._cases.keys():
            raise Unwritable("use_case", ", ".join(self._cases), "none")
        ((root, case),) = value.items()
        try:
            return self._writer.write(root, case, max_bytes)
        except Unwritable as error:
            error.within(root)
            raise

    def _read(self, body: bytes, roots: Mapping[str, Slot]) -> tuple[XmlReading, bool]:
        """Read a document with one of these roots. Return also whether it is a whole message."""
        source = screen(body)
        may_be_regular = False
        try:
            name, value = self._reader.read(source)
            if name in roots:
                return self._as_json(roots[name], value)
        except NeedsTree:
            may_be_regular = True
        except Irregular:
            pass

        parsed, slot = self._parse(source, roots)
        if may_be_regular:
            with suppress(Irregular):
                return self._as_json(slot, self._reader.read_with_tree(source, parsed))
        path = "$" if slot is self._root else f"$.{slot.name}"
        return self._as_json(slot, *explain(parsed, slot, path))

    def _parse(self, source: Source, roots: Mapping[str, Slot]) -> tuple[Parsed, Slot]:
        """Return a document's tree, and the slot of its root. Raises ContentFaults."""
        parsed = build_tree(source, self._root.namespace)
        slot = roots.get(etree.QName(parsed.root).localname)
        if slot is None:
            expected = self._whole if roots is self._whole else self._cases
            raise ContentFaults([Fault("$", "root", ", ".join(expected), "element")])
        if slot is not self._root and b"<![CDATA[" in source.body:
            # Whether CDATA tears a text depends on the envelope, which bare content lacks.
            parsed = build_tree(source)
        return parsed, slot

    def _as_json(
        self,
        slot: Slot,
        value: Any,
        faults: tuple[Fault, ...] = (),
        warnings: tuple[Fault, ...] = (),
    ) -> tuple[XmlReading, bool]:
        try:
            json = orjson.dumps(value)
        except orjson.JSONEncodeError:
            # Orjson writes 254 levels; with lists, 256 XML levels may need twice as many.
            json = msgspec.json.encode(value)
        if slot is self._root:
            return XmlReading(json, faults, warnings, value), True
        rooted = b'{"%s":%s}' % (slot.name.encode(), json)
        return XmlReading(rooted, faults, warnings, {slot.name: value}), False
