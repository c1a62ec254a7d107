"""The fast reader remembers start tags. What it remembers never changes a result."""

from collections.abc import Iterator
from typing import Any

import pytest
from lxml import etree

from examples import MESSAGES
from tests.support.seeds import chance
from tests.unit.validators.support import pack
from validators import ContentFaults
from validators.xml import XmlForm, form, reading
from validators.xml.parsing import Source

INDENTED = (MESSAGES / "tests/xml/rc-eda.xml").read_bytes()
COMPACT = etree.tostring(etree.fromstring(INDENTED, etree.XMLParser(remove_blank_text=True)))
TEXT = b">CTA-0412<"
SIGNS = (
    *(
        b"<",
        b">",
        b"/",
        b"&",
        b" ",
        b"\x00",
        b"\x0b",
        b"\r",
        b"'",
        b'"',
        b"x",
        b"<>",
        b"</>",
        b"><",
    ),
    *(b"]]>", b"&nbsp;", b"&#0;", b"&#x110000;", b"&#99999999999999999999;", b"&#xD800;", b"&#32;"),
    *(b"\xef\xbf\xbe", b"\xef\xbb\xbf", b"<a/>", b"</a>", b"<?p?>", b"<!---->", b"<![CDATA[<]]>"),
)


def new_form() -> XmlForm:
    return XmlForm(pack().manifest, *pack().classes())


def outcome(xml: XmlForm, body: bytes) -> Any:
    try:
        return xml.read_message(body)
    except ContentFaults as refused:
        return refused.faults


@pytest.fixture
def practised() -> XmlForm:
    """A form whose fast reader knows all start tags of both samples."""
    xml = new_form()
    assert xml.read_message(INDENTED) == xml.read_message(COMPACT)
    return xml


@pytest.fixture
def slow(monkeypatch: pytest.MonkeyPatch) -> XmlForm:
    """A form that reads everything with the slow reader."""

    def give_up(_: Source) -> None:
        raise reading.Irregular

    xml = new_form()
    monkeypatch.setattr(xml._reader, "read", give_up)
    return xml


def damaged(count: int) -> Iterator[bytes]:
    """Yield the samples with a few bytes added, replaced or removed, mostly at a tag's border."""
    rnd = chance("damaged XML")
    for _ in range(count):
        body = rnd.choice((INDENTED, COMPACT))
        for _ in range(rnd.choice((1, 1, 2))):
            at = body.find(rnd.choice((b"<", b">", b"")), rnd.randrange(len(body)))
            at = max(at + rnd.choice((0, 1, 1)), 0)
            body = body[:at] + rnd.choice((b"", *SIGNS)) + body[at + rnd.choice((0, 0, 1, 30)) :]
        yield body


def test_damaged_xml_has_the_result_of_the_slow_reader(practised: XmlForm, slow: XmlForm) -> None:
    for body in damaged(2000):
        assert outcome(practised, body) == outcome(slow, body), body


@pytest.mark.parametrize(
    "body",
    [
        COMPACT.replace(b"</senderCaseId>", b"</caseId>"),
        COMPACT.replace(
            b"<senderCaseId>CTA-0412</senderCaseId>", b">senderCaseId<1>/senderCaseId<"
        ),
        COMPACT.removesuffix(b"</edxlDistribution>"),
        COMPACT + COMPACT,
        b"x" + COMPACT,
        b'<?xml version="2.0"?>' + COMPACT,
        b"<?p " + COMPACT + b"?>",
    ],
    ids=["end tag", "swapped brackets", "cut", "twice", "text first", "version", "no root"],
)
def test_known_tags_do_not_make_xml_well_formed(practised: XmlForm, body: bytes) -> None:
    assert [fault.rule for fault in outcome(practised, body)] == ["xml"]


@pytest.mark.parametrize("start", [b"<a>", b"<a><?p?>", b"<?p?><a>", b"\xef\xbb\xbf<a><?p?>"])
def test_a_known_document_inside_another_root_is_refused(practised: XmlForm, start: bytes) -> None:
    assert [fault.rule for fault in outcome(practised, start + COMPACT + b"</a>")] == ["root"]


@pytest.mark.parametrize(
    ("written", "text"),
    [
        (b"T > 39 &lt; 41", "T > 39 < 41"),
        (b"&amp;lt; &apos;&quot;", "&lt; '\""),
        (b"&#233;&#xE9;&#x0000e9;&#128;&#13;", "ééé\x80\r"),
        (b"&#" + b"0" * 5000 + b"65;", "A"),
        (b" a\r\nb ", " a\nb "),
    ],
    ids=["brackets", "entities", "numbers", "zeros", "line end"],
)
def test_a_known_document_is_read_without_a_tree(
    practised: XmlForm, monkeypatch: pytest.MonkeyPatch, written: bytes, text: str
) -> None:
    monkeypatch.delattr(form, "build_tree")
    value = practised.read_message(INDENTED.replace(TEXT, b">" + written + b"<")).value
    message = value["content"][0]["jsonContent"]["embeddedJsonContent"]["message"]
    assert message["createCase"]["senderCaseId"] == text


@pytest.mark.parametrize(
    ("old", "new"),
    [
        (b"<senderCaseId>", b'<senderCaseId xmlns:a="urn:a>b">'),
        (b"<senderCaseId>", b"<senderCaseId xmlns:a='urn:\"' xmlns:b='urn:>'>"),
        (b'"urn:emergency:eda:1.9:createCase"', b'"urn:other"'),
        (b"http://www.w3.org/1999/xlink", b"urn:other"),
        (b'<content xlink:type="resource">', b"<content>"),
        (b"<senderCaseId>CTA-0412</senderCaseId>", b"<senderCaseId/>"),
        (b"<senderCaseId>CTA-0412</senderCaseId>", b"<senderCaseId/>x"),
    ],
)
def test_a_changed_start_tag_is_judged_anew_each_time(
    practised: XmlForm, slow: XmlForm, old: bytes, new: bytes
) -> None:
    body = COMPACT.replace(old, new)
    assert body != COMPACT
    assert outcome(practised, body) == outcome(practised, body) == outcome(slow, body)
    assert outcome(practised, COMPACT) == outcome(slow, COMPACT)


def test_invented_start_tags_are_forgotten(
    practised: XmlForm, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(reading, "REMEMBERED_BYTES", 100_000)
    expected = practised.read_message(COMPACT)
    for number in range(50):
        body = COMPACT.replace(b" xlink:type", b' xmlns:a%d="urn:a" xlink:type' % number, 1)
        assert practised.read_message(body) == expected
    assert len(practised._reader._roots) < 10
