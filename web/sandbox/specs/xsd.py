"""Generates the XML Schema of one version of the data models (a "pack").

Vendors download this schema, and the tests use it as an independent check of the hub's XML parser.
It is derived from the parsed JSON Schemas, and shares nothing else with `validators.xml`.

There is one file for each namespace: the envelope's (`main.xsd`), the message's (the base
namespace), and each message type's.
"""

import re
from decimal import Decimal
from xml.sax.saxutils import escape, quoteattr

from lxml import etree

from validators import Pack
from validators.manifest import UseCase
from validators.model import Array, Boolean, Node, Number, Object, Text

XLINK = "http://www.w3.org/1999/xlink"
DATE = "[0-9]{4}-[0-9]{2}-[0-9]{2}"
DATE_TIME = r"\d{4}-\d{2}-\d{2}[Tt]\d{2}:\d{2}:\d{2}(\.\d+)?([Zz]|[+\-]\d{2}:\d{2})".replace(
    r"\d", "[0-9]"
)
SIMPLE = f"""
<xs:simpleType name="dateTime"><xs:restriction base="xs:dateTime"><xs:pattern \
value=".*(Z|[+\\-]..:..)"/>
</xs:restriction></xs:simpleType>
<xs:simpleType name="envelopeTime"><xs:restriction base="xs:token"><xs:pattern value="{DATE_TIME}"/>
</xs:restriction></xs:simpleType>
<xs:complexType name="open"><xs:sequence>
<xs:any processContents="skip" minOccurs="0" maxOccurs="unbounded"/>
</xs:sequence><xs:anyAttribute processContents="skip"/></xs:complexType>
"""


class _File:
    """Builds one XSD document. Each object becomes a named type, numbered if its name is taken."""

    def __init__(self, namespace: str, token: bool = False) -> None:
        """Start a schema document. With `token`, its texts are `xs:token`, as in the envelope."""
        self.namespace = namespace
        self._token = token
        self._types: dict[int, str] = {}
        self.parts: list[str] = []

    def text(self, imports: dict[str, str]) -> str:
        imported = "".join(
            f'<xs:import namespace="{ns}" schemaLocation="{at}"/>' for ns, at in imports.items()
        )
        prefixes = "".join(f' xmlns:n{i}="{ns}"' for i, ns in enumerate(imports))
        head = (
            '<xs:schema xmlns:xs="http://www.w3.org/2001/XMLSchema" '
            f'xmlns="{self.namespace}"{prefixes}'
        )
        head += f' targetNamespace="{self.namespace}" elementFormDefault="qualified">'
        return head + imported + SIMPLE + "".join(self.parts) + "</xs:schema>"

    def element(self, name: str, node: Node, required: bool) -> str:
        low = int(required)
        high = "1"
        if isinstance(node, Array):
            low = max(node.min_items, 1) if required else 0
            high = "unbounded" if node.max_items is None else str(node.max_items)
            node = node.items
        bounds = f'minOccurs="{low}" maxOccurs="{high}"'
        kind = self._named(node)
        if kind is not None:
            return f'<xs:element name="{name}" type="{kind}" {bounds}/>'
        assert isinstance(node, Text | Number)
        base, facets = self._text_facets(node) if isinstance(node, Text) else _number_facets(node)
        simple = (
            "<xs:simpleType><xs:restriction "
            f'base="{base}">{facets}</xs:restriction></xs:simpleType>'
        )
        return f'<xs:element name="{name}" {bounds}>{simple}</xs:element>'

    def _named(self, node: Node) -> str | None:
        match node:
            case Object():
                return self.type_of(node)
            case Number(integer, limits=()):
                return "xs:int" if integer else "xs:decimal"
            case Boolean():
                return "xs:boolean"
            case Text(codes=None, pattern=None, date_time=False, date=False, limits=()):
                return "xs:token" if self._token else "xs:string"
        return None

    def _text_facets(self, node: Text) -> tuple[str, str]:
        """Return the XSD base type and the facets that describe a text field."""
        facets = "".join(f"<xs:enumeration value={quoteattr(code)}/>" for code in node.codes or ())
        if node.pattern is not None and not node.date_time:
            facets += f'<xs:pattern value="{escape(_xsd_pattern(node.pattern))}"/>'
        if node.date_time:
            return "envelopeTime" if self._token else "dateTime", facets
        if node.date:
            # Several patterns would be alternatives: the field's own stands alone.
            return (
                "xs:date",
                facets if node.pattern is not None else f'{facets}<xs:pattern value="{DATE}"/>',
            )
        facets += "".join(
            f'<xs:{limit.kind.facet} value="{limit.number}"/>' for limit in node.limits
        )
        return "xs:token" if self._token else "xs:string", facets

    def type_of(self, node: Object) -> str:
        if not node.fields and not node.closed:
            return "open"
        if id(node) not in self._types:
            taken = self._types.values()
            name = self._types[id(node)] = (
                node.name if node.name not in taken else f"{node.name}{len(taken)}"
            )
            fields = "".join(
                self.element(n, inner, n in node.required) for n, inner in node.fields.items()
            )
            self.parts.append(
                f'<xs:complexType name="{name}"><xs:sequence>{fields}</xs:sequence>'
                "</xs:complexType>"
            )
        return self._types[id(node)]


def _number_facets(node: Number) -> tuple[str, str]:
    """Return the XSD base type and the facets that describe a number field.

    Integer limits are clamped, because a facet's value must itself be valid in the base type.
    """
    facets = ""
    for limit in node.limits:
        number = min(max(limit.number, -(2**31)), 2**31 - 1) if node.integer else limit.number
        facets += f'<xs:{limit.kind.facet} value="{Decimal(str(number)):f}"/>'
    return "xs:int" if node.integer else "xs:decimal", facets


def _xsd_pattern(pattern: str) -> str:
    """Translate a JSON Schema pattern to XML Schema, whose patterns are always anchored."""
    body = pattern.removeprefix("^") if pattern.startswith("^") else "[\\s\\S]*" + pattern
    body = body.removesuffix("$") if body.endswith("$") else body + "[\\s\\S]*"
    # Here \d is any script's digit.
    body = re.sub(r"(\[[^\]]*)\\d", r"\g<1>0-9", body).replace(r"\d", "[0-9]")
    return re.sub(r"([^\\])-\]", r"\1\\-]", body).replace("(?:", "(")


def case_file(pack: Pack, root: str) -> str:
    """Return the XML Schema of one message type."""
    case = next(case for case in pack.manifest.use_cases if case.root == root)
    return indented(_case(case, pack.classes()[2][root]))


def files(pack: Pack) -> dict[str, str]:
    """Return the XSD files for whole messages and for contents without an envelope, by name.

    `main.xsd` imports all the others.
    """
    return {name: indented(text) for name, text in _files(pack).items()}


def indented(text: str) -> str:
    root = etree.fromstring(text.encode())
    etree.indent(root)
    return etree.tostring(root, encoding="unicode") + "\n"


def _case(case: UseCase, node: Object) -> str:
    file = _File(case.namespace)
    kind = file.type_of(node)
    file.parts.append(f'<xs:element name="{case.root}" type="{kind}"/>')
    return file.text({})


def _files(pack: Pack) -> dict[str, str]:
    manifest = pack.manifest
    envelope, header, cases = pack.classes()
    own = [case for case in manifest.use_cases if case.namespace != manifest.base_namespace]
    return {
        "main.xsd": _envelope(pack, envelope, header, cases),
        "message.xsd": _message(pack, header, cases),
        **{f"{case.root}.xsd": _case(case, cases[case.root]) for case in own},
        "xlink.xsd": (
            f'<xs:schema xmlns:xs="http://www.w3.org/2001/XMLSchema" targetNamespace="{XLINK}">'
            '<xs:attribute name="type" type="xs:string"/></xs:schema>'
        ),
    }


def _message(pack: Pack, header: Object, cases: dict[str, Object]) -> str:
    manifest = pack.manifest
    file = _File(manifest.base_namespace)
    others = [case for case in manifest.use_cases if case.namespace != manifest.base_namespace]
    imports = {case.namespace: f"{case.root}.xsd" for case in others}
    prefix = {namespace: f"n{i}:" for i, namespace in enumerate(imports)}

    def reference(case: UseCase) -> str:
        return f'<xs:element ref="{prefix.get(case.namespace, "")}{case.root}"/>'

    for case in manifest.use_cases:
        if case.namespace == manifest.base_namespace:
            file.parts.append(
                f'<xs:element name="{case.root}" type="{file.type_of(cases[case.root])}"/>'
            )
    fields = "".join(
        file.element(n, inner, n in header.required) for n, inner in header.fields.items()
    )
    headed = "".join(reference(case) for case in manifest.use_cases if case.header)
    bare = "".join(reference(case) for case in manifest.use_cases if not case.header)
    inside = (
        f"<xs:choice><xs:sequence>{fields}<xs:choice>{headed}</xs:choice></xs:sequence>"
        f"{bare}</xs:choice>"
    )
    file.parts.append(
        f'<xs:element name="message"><xs:complexType>{inside}</xs:complexType></xs:element>'
    )
    return file.text(imports)


def _envelope(pack: Pack, envelope: Object, header: Object, cases: dict[str, Object]) -> str:
    manifest = pack.manifest
    file = _File(manifest.envelope.namespace, token=True)
    others = {case.namespace: f"{case.root}.xsd" for case in manifest.use_cases}
    others.pop(manifest.base_namespace, None)
    imports = {manifest.base_namespace: "message.xsd", XLINK: "xlink.xsd", **others}

    def wrapped(name: str, inside: str, link: bool = False, more: str = "") -> str:
        attribute = '<xs:attribute ref="n1:type" fixed="resource"/>' if link else ""
        return (
            f'<xs:element name="{name}"{more}><xs:complexType><xs:sequence>'
            f"{inside}</xs:sequence>{attribute}"
            "</xs:complexType></xs:element>"
        )

    content = wrapped("embeddedXMLContent", '<xs:element ref="n0:message"/>')
    content = wrapped(
        "contentObject", wrapped("contentXML", content), True, ' maxOccurs="unbounded"'
    )
    fields = ""
    for name, node in envelope.fields.items():
        if name == "content":
            fields += wrapped("content", content, True)
        elif name == "descriptor":
            assert isinstance(node, Object)
            inner = "".join(
                file.element(n, child, n in node.required) for n, child in node.fields.items()
            )
            fields += wrapped("descriptor", inner, True)
        else:
            fields += file.element(name, node, name in envelope.required)
    file.parts.append(
        f'<xs:element name="{manifest.envelope.root}"><xs:complexType><xs:sequence>'
        f"{fields}</xs:sequence>"
        '<xs:attribute ref="n1:type" fixed="extended"/></xs:complexType></xs:element>'
    )
    return file.text(imports)
