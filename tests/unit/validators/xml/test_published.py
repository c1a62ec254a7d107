"""Checks the XML that the hub writes and reads against the published XSDs of v3.

`test_semantics`, `test_round_trip` and `test_differential` check the same rules without those XSDs.
"""

from collections import Counter
from collections.abc import Callable
from functools import cache
from random import Random
from typing import Any

import orjson
import pytest
from hypothesis import given, settings
from hypothesis import strategies as st
from lxml import etree

from tests.unit.validators.generate import DATES, DATES_WITHOUT_PATTERN
from tests.unit.validators.support import REFERENCE, dumped, message_of, needs_reference, pack
from tests.unit.validators.xml.mutations import mutate
from tests.unit.validators.xml.support import all_faults, some_message, xml_faults
from validators import Fault, Unwritable, parse_date_time

FOLDER = REFERENCE / "xsd" / "v3"
pytestmark = [
    needs_reference,
    pytest.mark.ci,
]
EDXL = "{urn:oasis:names:tc:emergency:EDXL:DE:2.0}"
TIMES = [
    *DATES,
    *(date.upper() for date in DATES_WITHOUT_PATTERN),
    "2026-12-18T09:00:00.123Z",
    "2026-12-18T09:00:00+23:59",
]
NUMBERS = [
    5e-05,
    -0.0,
    1e-300,
    1.7e308,
    1e16,
    7.132186626081185e16,
    49.3218,
    2**63,
    -(2**63),
    0,
    123456789.123456789,
]
COUNTS = [0, -0.0, 1e3, 2**31 - 1, -(2**31), 2**31, 2**70]


@cache
def schema(headed: bool) -> etree.XMLSchema:
    return etree.XMLSchema(file=str(FOLDER / f"EDXL-DE-full{'' if headed else '-no-header'}.xsd"))


def judged(body: bytes) -> str:
    """Return the published XSD's error for this body, or "" if it is valid."""
    tree = etree.fromstring(body)
    cases = {case.root: case.header for case in pack().manifest.use_cases}
    found = [
        cases[name]
        for name in (etree.QName(element).localname for element in tree.iter("*"))
        if name in cases
    ]
    judge = schema(found[0] if found else True)
    return "" if judge.validate(tree) else str(judge.error_log[0].message)


def drawn(seed: int) -> Any:
    """Return a random valid message with numbers and times in every form."""
    rnd = Random(seed)
    whole = some_message(pack(), rnd)
    whole["dateTimeSent"], whole["dateTimeExpires"] = rnd.choice(TIMES), rnd.choice(TIMES)
    whole["descriptor"]["language"] = rnd.choice(["fr-FR", "fr_FR", "fr", "en-GB", "", "français"])
    _renumber(message_of(whole), rnd)
    return orjson.loads(dumped(whole))


def _renumber(value: Any, rnd: Random) -> None:
    for key, item in list(value.items() if isinstance(value, dict) else enumerate(value)):
        if isinstance(item, (dict, list)):
            _renumber(item, rnd)
        elif isinstance(item, float) and not item.is_integer():
            # Those that are whole may have to be.
            value[key] = rnd.choice(NUMBERS)
        elif isinstance(item, (int, float)) and not isinstance(item, bool) and abs(item) >= 2**31:
            value[key] = rnd.choice(COUNTS)


def same(value: Any, written: Any) -> bool:
    """Return whether two messages are equivalent.

    Times are compared to the second, `fr_FR` equals `fr-FR`, and free content is compared by its
    names.
    """
    for each in (value, written):
        for name in ("dateTimeSent", "dateTimeExpires"):
            each[name] = int(parse_date_time(each[name]) // 1)
        each["descriptor"]["language"] = each["descriptor"]["language"].replace("_", "-")
        message = message_of(each)
        if "customContent" in message:
            message["customContent"] = None
        message.get("error", {}).pop("sourceMessage", None)
    return bool(value == written)


def test_xml_written_from_random_json_is_valid_against_the_published_xsds_and_reads_back_the_same(
    scale: Callable[[int, int], int],
) -> None:
    seen: Counter[str] = Counter()

    @settings(max_examples=scale(600, 20_000))
    @given(st.integers(0, 2**64 - 1))
    def one(seed: int) -> None:
        value = drawn(seed)
        assert pack().validate_message(dumped(value)).faults == ()
        try:
            body = pack().xml.write_message(dumped(value))
        except Unwritable as refused:
            seen[refused.faults[0].rule] += 1
            return
        assert judged(body) == "", body.decode()
        reading = pack().xml.read_message(body)
        assert all_faults(reading) == ()
        assert same(value, orjson.loads(reading.json))
        seen["written"] += 1

    one()
    assert seen["written"] > 0.3 * seen.total(), seen


FORMS = {
    "dateTime": [
        "2026-12-18T09:00:00.123Z",
        "2026-12-18T09:00:00.5-14:00",
        " 2026-12-18T09:00:00-00:00\n",
    ],
    "decimal": [" 4.50\n", "+.5", "5.", "-0", "0000.00000000000000000005"],
    "int": [" +7 ", "007", "-0", str(-(2**31))],
    "boolean": ["1", "0", " true "],
}
PARTS = {
    "descriptor": [
        "<urgency>Immediate</urgency>",
        "<incidentID>x</incidentID>",
        "<severity> Minor </severity>",
    ],
    "content": ['<link xmlns:xlink="http://www.w3.org/1999/xlink" xlink:type="arc"/>'],
}


def _reformed(tree: Any, rnd: Random) -> None:
    """Rewrite some texts in an equivalent form, and add EDXL-DE elements that the models lack."""
    for element in tree.iter("*"):
        text = element.text or ""
        name = etree.QName(element).localname
        if element.tag.startswith(EDXL):
            if name in PARTS and rnd.random() < 0.3:
                part = rnd.choice(PARTS[name]).replace(" ", f' xmlns="{EDXL[1:-1]}" ', 1)
                part = part if "xmlns=" in part else part.replace(">", f' xmlns="{EDXL[1:-1]}">', 1)
                element.append(etree.fromstring(part))
            elif text.strip() and not len(element) and rnd.random() < 0.3:
                element.text = f"\n {text}\t"
            continue
        if rnd.random() < 0.5 or len(element):
            continue
        if len(text) == 25 and text[10] == "T":
            element.text = rnd.choice(FORMS["dateTime"])
        elif text in ("true", "false"):
            element.text = rnd.choice(FORMS["boolean"])
        elif text.replace("-", "").isdecimal():
            element.text = rnd.choice(FORMS["int"])
        elif text.replace("-", "").replace(".", "").isdecimal():
            element.text = rnd.choice(FORMS["decimal"])


def _known(fault: Fault) -> bool:
    """Return whether a fault is a documented difference (docs/reference/validation.md)."""
    place = fault.path.partition(".message")[0]
    if fault.path.startswith(("$.descriptor", "$.content")) and "message" not in fault.path:
        return fault.rule in ("required", "type", "unknown", "attribute", "min_items")
    in_a_list = fault.path.endswith("]") and fault.rule in ("pattern", "enum")
    return (
        in_a_list
        or fault.rule == "torn"
        or (fault.rule == "attribute" and "XMLSchema-instance" in fault.path + place)
    )


def test_xml_valid_against_the_published_xsds_is_accepted_except_for_known_differences(
    scale: Callable[[int, int], int],
) -> None:
    seen: Counter[str] = Counter()

    @settings(max_examples=scale(600, 20_000))
    @given(st.integers(0, 2**64 - 1))
    def one(seed: int) -> None:
        rnd = Random(seed)
        try:
            tree = etree.fromstring(pack().xml.write_message(dumped(some_message(pack(), rnd))))
        except Unwritable:
            return
        _reformed(tree, rnd)
        for _ in range(rnd.choice([0, 0, 1])):
            mutate(tree, rnd)
        body = etree.tostring(tree, encoding="UTF-8")
        if judged(body):
            seen["refused"] += 1
            return
        faults = xml_faults(body, pack())
        assert [fault for fault in faults if not _known(fault)] == [], body.decode()
        seen["known" if faults else "taken"] += 1

    one()
    assert seen["taken"] > 0.4 * seen.total() and seen["known"] < 0.1 * seen.total(), seen


def test_xml_error_reports_are_valid_against_the_published_xsds() -> None:
    from router.core.directory.clients import Client, Format
    from router.core.message.report import Report, report
    from router.core.protocol.error_codes import Code

    for code in Code:
        told = Report(
            Client("fr.fire.xml", format=Format.XML), "fr.fire.xml", code, "cause \x01", "id"
        )
        assert judged(report(told, "fr.health.hub_1", pack(), 1_750_000_000.5)[1]) == ""


def test_published_xml_samples_stay_valid_after_a_round_trip_through_json() -> None:
    """The samples are bare use cases, each validated against the XSD of its model."""
    cases, seen = {case.root: case.model for case in pack().manifest.use_cases}, 0
    for path in sorted((REFERENCE / "samples" / "examples").rglob("*.xml")):
        body = path.read_bytes()
        root = etree.QName(etree.fromstring(body)).localname
        if root not in cases or xml_faults(body):
            continue
        judge = etree.XMLSchema(file=str(FOLDER / f"{cases[root]}.xsd"))
        written = etree.fromstring(pack().xml.write_case(pack().xml.read_file(body)[0].value))
        assert judge.validate(written), (path.name, judge.error_log)
        seen += 1
    assert seen > 50
