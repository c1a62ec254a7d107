"""Lists the variants in which a message may be written (docs/reference/validation.md).

Both `test_semantics.py` files check the hub with these tables, and the clients are tested with
every variant that the hub accepts (`accepted`). Add a new variant here, so that the hub cannot
accept something that its clients cannot read.
"""

import json
import re
from collections.abc import Callable, Iterator
from typing import Any

from tests.unit.validators.support import (
    OWN,
    dumped,
    envelope_of,
    header,
    own_bodies,
    own_message,
    pack,
    wrapped,
)

# ---- JSON ----------------------------------------------------------------------------------------

TAKEN = ""


def whole(message: str, encoding: str = "utf-8") -> bytes:
    """Return a message whose `message` object is this JSON text; `HEADER` stands for the header."""
    text = message.replace("HEADER", json.dumps(header())[1:-1])
    return dumped(envelope_of("@")).decode().replace('"@"', text).encode(encoding)


def noreq(fields: str) -> bytes:
    return whole(f'{{"technicalNoreq": {{{fields}}}}}')


DEEP = "[" * 1_100 + "]" * 1_100
REFERENCE_BODY = json.dumps(own_bodies()["reference"])

# entry, body, whether the reference takes it, our rule
ENTRIES = [
    (1, whole('{"customContent": {"x": NaN}}'), True, "json"),
    (1, whole('{"customContent": {"x": -Infinity}}'), True, "json"),
    (2, whole('{"customContent": {"x": 1e999}}'), True, "json"),
    (3, noreq(r'"optionalStringField": "\ud800"'), True, "surrogate"),
    (4, b"\xef\xbb\xbf" + noreq(""), True, "json"),
    (5, whole(f'{{"customContent": {{"x": {DEEP}}}}}'), True, "json"),
    (5, whole(f'{{"customContent": {{"x": {"[" * 700 + "]" * 700}}}}}'), True, TAKEN),
    (6, whole('{"technicalNoreq": {}}', "utf-16"), True, "utf8"),
    (7, whole('{"technicalNoreq": {}, "reference": {}}'), False, "use_case"),
    (
        7,
        whole(f'{{HEADER, "technicalNoreq": {{}}, "reference": {REFERENCE_BODY}}}'),
        False,
        "use_case",
    ),
    (8, noreq('"integerField": "x", "integerField": 1'), True, TAKEN),
    (8, noreq('"integerField": 1, "integerField": "x"'), False, "type"),
    (8, b'{"senderID": "fr.health.x",' + noreq("")[1:], True, "repeated"),
    (8, whole('{"technicalNoreq": {}, "\\u0074echnicalNoreq": {}}'), True, "repeated"),
    (26, whole('{"technicalNoreq": {}}, "Message": {"reference": {}}'), True, "repeated"),
    (26, whole('{"technicalNoreq": {}, "cu\u017ftomContent": {}}'), True, "repeated"),
    (9, noreq('"integerField": 1.0'), True, TAKEN),
    (9, noreq('"integerField": 1e2'), True, TAKEN),
    (9, noreq('"integerField": 1.5'), False, "type"),
    (10, noreq('"integerField": 18446744073709551616'), True, TAKEN),
    (10, noreq(f'"integerField": {"9" * 300}, "numberField": 0.{"1" * 5000}'), True, TAKEN),
    (11, noreq('"datetimeField": "2016-12-31T23:59:60+00:00"'), False, "format"),
    (11, noreq('"datetimeField": "0000-01-01T00:00:00+00:00"'), False, "format"),
    (11, noreq('"datetimeField": "2024-01-01T24:00:00+00:00"'), False, "format"),
    (12, noreq(r'"phoneNumberField": "0600\n"'), False, "pattern"),
    (13, whole('{"technicalNoreq": {}, "beside": [{}]}'), True, TAKEN),
    (14, whole('{"technicalNoreq": {}, "messageId": 1, "sender": null}'), True, TAKEN),
]
JSON_SPELLINGS: dict[str, Callable[[str], str]] = {
    "reversed": lambda text: json.dumps(dict(reversed(json.loads(text).items()))),
    "indented": lambda text: f"\n {json.dumps(json.loads(text), indent=1)}\n".replace(
        "\n", "\r\n\t"
    ),
    "escapes": lambda text: (
        text.replace('"d', r'"\u0064').replace("fr.", r"\u0066r.").replace("/", r"\/")
    ),
}

# ---- XML -----------------------------------------------------------------------------------------

NOREQ = "urn:emergency:eda:1.9:technicalNoreq"


def bare(inside: str, namespace: str = NOREQ) -> bytes:
    return f'<technicalNoreq xmlns="{namespace}">{inside}</technicalNoreq>'.encode()


def own() -> bytes:
    return (OWN / "xml" / "rc-eda.xml").read_bytes()


def in_message(inside: str) -> bytes:
    """Return a whole message around a hand-written use case."""
    body = pack().xml.write_message(dumped(wrapped("technicalNoreq", {}))).decode()
    return body.replace(f'<technicalNoreq xmlns="{NOREQ}"></technicalNoreq>', inside).encode()


ALIAS = b"urn:emergency:cisu:3.0"


def with_short_namespace(xml: bytes, element: bytes = b"message") -> bytes:
    """Put an element under `urn:emergency:`, as the national library does a report's `message`."""
    changed, count = re.subn(rb'(<%b xmlns="urn:emergency:)[^"]+' % element, rb"\1", xml)
    assert count
    return changed


PARTS = [
    (
        "</distributionKind>",
        "behind",
        '<extension xmlns="urn:oasis:names:tc:emergency:edxl:extension:1.0"/>',
    ),
    ("<language>", "before", "<combinedConfidentiality>Unclassified</combinedConfidentiality>"),
    ("</language>", "behind", "<senderRole><x/></senderRole><recipientRole/><keyword/><keyword/>"),
    (
        "</explicitAddress>",
        "behind",
        "<targetAreas/><urgency>Immediate</urgency><incidentID>1</incidentID><link/>",
    ),
    ("</contentObject>", "behind", "<link/>"),
    (
        "<contentXML>",
        "before",
        "<contentDescriptor><contentDescription>x</contentDescription></contentDescriptor>",
    ),
    ("</contentXML>", "behind", "<other><x/></other>"),
    ("<embeddedXMLContent>", "before", "<keyXMLContent><x/></keyXMLContent>"),
    ("</content>", "behind", "<other><x/></other>"),
]


INTEGERS = [(" 7\n", 7), ("+7", 7), ("007", 7), ("-0", 0), (str(2**31 - 1), 2**31 - 1)]
NUMBERS = [("1.50", 1.5), (".5", 0.5), ("5.", 5), ("9" * 30, 1e30), (" -2 ", -2)]
BOOLEANS = [("1", True), ("0", False), (" true ", True), ("false", False)]
DATE_TIMES = [
    ("2024-03-12T08:11:02.5+01:00", "2024-03-12T08:11:02+01:00"),
    ("2024-03-12T07:11:02Z", "2024-03-12T07:11:02+00:00"),
    ("\n 2024-03-12T07:11:02.123456789Z\t", "2024-03-12T07:11:02+00:00"),
    ("2024-03-12T07:11:02.1234Z", "2024-03-12T07:11:02+00:00"),
    ("2024-03-12T07:11:02-00:00", "2024-03-12T07:11:02-00:00"),
]
FREE_CONTENTS = ['<a id="1"/>', "<a>x<b/></a>", '<a><b xmlns="urn:x"/></a>']
RARE_NAMES = [
    "<prix€>1 €</prix€><xmlns>l'un</xmlns><\U0001f691/><a\u203f/>",
    """<€:a xmlns:€="urn:x" b='">' c€="" c_x20ac_=""/>"""
    """<?€ '>?><!-- " --><d><![CDATA[<']]></d><€/>""",
]
"""Names that the fifth edition of XML 1.0 allows, but the parsers of Python and Java refuse."""
LINK_TEXTS = ["title", "role", "label"]
SECTIONS = [
    ("<![CDATA[a]]>", "a"),
    (" <![CDATA[ <x> ]]>", "  <x> "),
    ("<![CDATA[a]]]]><![CDATA[>]]> b", "a]]> b"),
]
SENDERS = [
    ("<![CDATA[fr.fire.nexsis.sdis-24]]>", []),
    ("fr.fire.nexsis.sdis-24<!-- a -->", []),
    ("fr.fire.nexsis.<!-- a -->sdis-24", ["torn"]),
    ("fr.fire.nexsis.sdis-2<![CDATA[4]]>", ["torn"]),
    ("<![CDATA[fr.fire.nexsis.sdis-2]]>4", ["torn"]),
    ("<![CDATA[fr.fire.nexsis.sdis-2]]><![CDATA[4]]>", ["torn"]),
]
ENCODINGS = ["UTF-8", "utf-8", "utf8", "US-ASCII", "utf-16", "UTF-16"]


def with_part(place: str, side: str, part: str) -> bytes:
    return (
        own().decode().replace(place, place + part if side == "behind" else part + place).encode()
    )


def indented(text: str) -> str:
    envelope, start, content = text.partition("<content ")
    return re.sub(r"<(\w+)>([^<>\s]+)</\1>", r"<\1>\n  \2\t</\1>", envelope) + start + content


def _texts(template: str) -> Callable[[str], str]:
    return lambda text: re.sub(r"(?<=>)[^<>&\s]+(?=</)", template, text)


def _prolog(prolog: str) -> Callable[[str], str]:
    return lambda text: prolog + text.partition("?>")[2]


_HINT = 'xmlns:xsi="http://www.w3.org/2001/XMLSchema-instance" xsi:schemaLocation="urn:x x.xsd"'
_DECOY = "<distributionID>decoy</distributionID><error><senderID>decoy</senderID></error>"
XML_SPELLINGS: dict[str, Callable[[str], str]] = {
    "30 indented": indented,
    "30 indented on Windows": lambda text: indented(text).replace("\n", "\r\n"),
    "30 blanks as references": lambda text: text.replace("<senderID>", "<senderID>&#13;&#x20;"),
    "18 alias": lambda text: text.replace('"urn:emergency:eda:1.9"', f'"{ALIAS.decode()}"'),
    "22 schemaLocation": lambda text: text.replace(
        "<edxlDistribution ", f"<edxlDistribution {_HINT} "
    ),
    "23 comments behind texts": _texts(r"\g<0><!-- a --><?b c?>"),
    "23 decoys": lambda text: text.replace(
        "<distributionID>", f"<!--{_DECOY}--><?distributionID x?><distributionID>"
    ),
    "23 comment first": _prolog("\n <!-- <!DOCTYPE x> --><?b?>"),
    "27 sections": _texts(r"<![CDATA[\g<0>]]>"),
    "29 decoys": lambda text: text.replace(
        "<contentXML>", f"<contentXML><keyXMLContent>{_DECOY}</keyXMLContent>"
    ),
    **{
        f"24 {name}": _prolog(f"\ufeff<?xml version='1.0' encoding='{name}'?>")
        for name in ENCODINGS
    },
    "24 long declaration": _prolog(
        f'<?xml version="1."{" " * 200}encoding="utf-16" standalone="yes" ?>'
    ),
    "prefixes": lambda text: re.sub(r"<(/?)(?=\w)", r"<\1é.1:", text).replace(
        "xmlns=", "xmlns:é.1="
    ),
    "references": lambda text: text.replace(">fr.", ">&#102;&#x72;."),
    "blanks in tags": lambda text: re.sub(r"(</?\w+)>", "\\1\n >", text),
}
"""Other ways to write the same message.

A variant's name begins with its entry in docs/reference/validation.md, if it has one.
"""

# ---- all that the hub takes ----------------------------------------------------------------------

ID_ENDINGS = ['/ "é" <&> \\', "a  b\nc ", "\u00a0", "\u0085\u2028x", "\U0001f691\ufffd", "x" * 190]


def accepted() -> Iterator[tuple[str, bytes]]:
    """Yield a name and a whole message for each form. All ids begin like that of `own_message`."""
    yield from ((f"{entry} JSON", body) for entry, body, _, rule in ENTRIES if rule == TAKEN)
    yield from _xml_contents()
    for name, value in {"case": dumped(own_message()), **_answers()}.items():
        xml = pack().xml.write_message(value).decode()
        yield from ((f"{how}, {name}", spell(xml).encode()) for how, spell in XML_SPELLINGS.items())
        yield from (
            (f"{how}, {name}", spell(value.decode()).encode())
            for how, spell in JSON_SPELLINGS.items()
        )
    refusal, report = (pack().xml.write_message(_answers()[name]) for name in ("refusal", "report"))
    yield "31 alias on message", with_short_namespace(report)
    yield "31 alias on error", with_short_namespace(report, b"error")
    yield "indented reference", re.sub(rb"(?<=<distributionID>)[^<]+", rb"\n \g<0>\n", refusal)
    for text, _ in BOOLEANS:
        yield "15 refused", refusal.replace(b">true<", f">{text}<".encode())
    for ending in ID_ENDINGS:
        yield (
            "unusual id",
            dumped(own_message() | {"distributionID": own_message()["distributionID"] + ending}),
        )


def _answers() -> dict[str, bytes]:
    def answer(kind: str, root: str, *changes: dict[str, Any]) -> bytes:
        contents = [wrapped(root, own_bodies()[root] | each)["content"][0] for each in changes]
        return dumped(own_message() | {"distributionKind": kind, "content": contents})

    return {
        "refusal": answer("Ack", "reference", {"refused": True}),
        "two acknowledgements": answer(
            "Ack", "reference", {}, {"distributionID": "second", "step": "ERREUR"}
        ),
        "report": answer("Error", "error", {}),
    }


def _xml_contents() -> Iterator[tuple[str, bytes]]:
    fields = {
        "integer": INTEGERS,
        "number": NUMBERS,
        "boolean": BOOLEANS,
        "optionalString": SECTIONS,
    }
    for name, table in fields.items():
        for text, _ in table:
            yield f"15 {name}", in_message(bare(f"<{name}Field>{text}</{name}Field>").decode())
    for text, _ in DATE_TIMES:
        yield "28 date", own().replace(b"2024-03-12T08:11:02+01:00", text.encode())
    for entry, table in (
        (20, [_DECOY, "<a>" * 200 + "</a>" * 200, f"<{'a' * 2000}/>"]),
        (21, FREE_CONTENTS + RARE_NAMES),
    ):
        for inside in table:
            yield f"{entry} free", in_message(f"<customContent>{inside}</customContent>")
    for part in PARTS:
        yield "29 part", with_part(*part)
    for name in LINK_TEXTS:
        yield (
            "29 link",
            own().replace(b"<descriptor ", b'<descriptor xlink:%s="x" ' % name.encode()),
        )
    for sender in (sender for sender, faults in SENDERS if not faults):
        yield (
            "27 sender",
            own().replace(b"<senderID>fr.fire.nexsis.sdis-24<", f"<senderID>{sender}<".encode()),
        )
