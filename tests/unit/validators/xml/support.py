"""Helpers for the XML tests: validating an XML text, and normalising it for comparison."""

from functools import cache, partial
from random import Random
from typing import Any

import orjson
from lxml import etree

from tests.unit.validators.generate import value_of
from tests.unit.validators.support import PACK_FOLDER, envelope_of, header, pack
from validators import ContentFaults, Fault, Pack, XmlReading, load_pack


@cache
def _pack(version: str) -> Pack:
    return load_pack(PACK_FOLDER.parent / version)


PACKS = {version: partial(_pack, version) for version in ("v1", "v2", "v3")}


def is_whole(body: bytes) -> bool:
    """Return whether an XML text is a whole message rather than a bare use case."""
    return b"edxlDistribution" in body


def all_faults(reading: XmlReading, of: Pack | None = None) -> tuple[Fault, ...]:
    """Return the faults of a whole message that was read from XML."""
    return reading.all_faults((of or pack()).validate_message(reading.json).faults)


def xml_faults(body: bytes, of: Pack | None = None) -> tuple[Fault, ...]:
    """Return all faults of a whole message or a bare use case, or () if it is valid."""
    judge = of or pack()
    try:
        if is_whole(body):
            return all_faults(judge.xml.read_message(body), judge)
        reading = judge.xml.read_file(body)[0]
    except ContentFaults as refused:
        return refused.faults
    ((root, case),) = orjson.loads(reading.json).items()
    return reading.all_faults(judge.use_cases[root].validate(case, f"$.{root}").faults)


def canonical(body: bytes) -> bytes:
    """Return the exclusive canonical form, without comments and white space between elements."""
    parser = etree.XMLParser(remove_blank_text=True, remove_comments=True)
    return etree.tostring(etree.fromstring(body, parser), method="c14n", exclusive=True)


def some_message(pack: Pack, rnd: Random) -> Any:
    root, model = rnd.choice(list(pack.use_cases.items()))
    headed = root in pack._headed
    return envelope_of({**(header() if headed else {}), root: value_of(model.node, rnd)})
