"""Judges XML by the XML Schema that vendors download."""

from functools import cache

from lxml import etree

from validators import Pack
from web.sandbox.specs.xsd import XLINK, files


def is_valid(pack: Pack, body: bytes) -> bool:
    """Return whether a whole message or a bare use case is valid against the XML Schema."""
    root = etree.fromstring(body)
    # libxml2 does not hold a reference to an attribute to its fixed value: that is done here.
    links = ((etree.QName(element), element.get(f"{{{XLINK}}}type")) for element in root.iter("*"))
    envelope = pack.manifest.envelope
    fixed = all(
        link in (None, "extended" if name.localname == envelope.root else "resource")
        for name, link in links
        if name.namespace == envelope.namespace
    )
    return _schema_of(pack).validate(root) and fixed


@cache
def _schema_of(pack: Pack) -> etree.XMLSchema:
    """Compile the validator of whole messages and bare use cases."""
    made = files(pack)
    parser = etree.XMLParser(no_network=True)
    parser.resolvers.add(_Files(made))
    return etree.XMLSchema(
        etree.fromstring(made["main.xsd"].encode(), parser, base_url="memory:/main.xsd")
    )


class _Files(etree.Resolver):
    def __init__(self, files: dict[str, str]) -> None:
        self._files = files

    def resolve(self, system_url: str, public_id: str, context: object) -> object:  # type: ignore[override]
        return self.resolve_string(self._files[system_url.rpartition("/")[2]], context)  # type: ignore[call-arg]
