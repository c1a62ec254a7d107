"""Compares our XML validation with the derived XSD, and the fast reader with the slow reader."""

from collections import Counter
from collections.abc import Callable
from random import Random

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st
from lxml import etree

from tests.support.xsd import is_valid
from tests.unit.validators.support import dumped
from tests.unit.validators.xml.mutations import mutate
from tests.unit.validators.xml.support import PACKS, some_message, xml_faults
from validators import Pack, Unwritable
from validators.xml.explaining import explain
from validators.xml.parsing import parse, screen
from validators.xml.reading import Irregular

pytestmark = pytest.mark.ci


def some_xml(pack: Pack, rnd: Random) -> bytes | None:
    """Return a random valid message or use case as XML, or None if XML cannot carry it."""
    whole = some_message(pack, rnd)
    if rnd.random() < 0.2:
        whole["content"] *= 2
    try:
        if rnd.random() < 0.7:
            return pack.xml.write_message(dumped(whole))
        message = whole["content"][0]["jsonContent"]["embeddedJsonContent"]["message"]
        root = next(name for name in message if name in pack.use_cases)
        return pack.xml.write_case({root: message[root]})
    except Unwritable:
        return None


def both_walks_agree(pack: Pack, body: bytes) -> None:
    parsed = parse(body)
    slot = {pack.xml._root.element: pack.xml._root, **pack.xml._cases}.get(
        etree.QName(parsed.root).localname
    )
    assert slot is not None
    value, faults, warnings = explain(parsed, slot, "$")
    try:
        assert (pack.xml._reader.read_with_tree(screen(body), parsed), (), ()) == (
            value,
            faults,
            warnings,
        )
    except Irregular:
        pass


@pytest.mark.parametrize("version", PACKS)
def test_xml_validation_agrees_with_the_generated_xsd_on_random_messages(
    version: str, scale: Callable[[int, int], int]
) -> None:
    """The fast and the slow XML reader must also agree with each other."""
    pack = PACKS[version]()
    seen: Counter[str] = Counter()

    @settings(max_examples=scale(250, 5_000))
    @given(st.integers(0, 2**64 - 1))
    def one(seed: int) -> None:
        rnd = Random(seed)
        body = some_xml(pack, rnd)
        if body is None:
            return
        tree = etree.fromstring(body)
        for _ in range(rnd.choice([0, 0, 1, 1, 1, 2])):
            mutate(tree, rnd)
        body = etree.tostring(tree, encoding="UTF-8")
        expected = is_valid(pack, body)
        faults = xml_faults(body, pack)
        seen["valid" if expected else "refused"] += 1
        assert (faults == ()) == expected, (faults, body.decode())
        assert len({(fault.path, fault.rule) for fault in faults}) == len(faults), (
            "a fault is named twice"
        )
        both_walks_agree(pack, body)

    one()
    total = seen["valid"] + seen["refused"]
    assert min(seen["valid"], seen["refused"]) >= 0.2 * total, seen
