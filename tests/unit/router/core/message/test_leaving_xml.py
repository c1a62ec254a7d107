"""Tests that XML leaving the health force is written anew (docs/reference/shared-fields.md)."""

from random import Random
from typing import Any

import pytest
from lxml import etree

from router.core.directory.clients import Client, Format
from router.core.directory.vhost_view import Directory
from router.core.message.envelope import scan_kind
from router.core.message.perimeter import MAY_LEAVE
from router.core.protocol.error_codes import cause
from router.core.routing.decide import decide
from router.core.routing.decisions import Decision, Forward, Refuse
from tests.support.perimeter import full
from tests.unit.router.core.making import NOW, XML, body, delivery, error, reference, rules
from tests.unit.validators.support import PACKS, header, pack
from validators import LEFT_OUT

NAME = b"Verdurel"
SDIS = Client("fr.fire.xml", format=Format.XML)
OTHER_SAMU = Client("fr.health.other", format=Format.XML)
HEALTH_HUB = Client("fr.health.hub", speaks_for=("fr.health",), format=Format.XML)
FIRE_HUB = Client("fr.fire.hub", speaks_for=("fr.fire",), format=Format.XML)
XSI = b'xmlns:i="http://www.w3.org/2001/XMLSchema-instance"'
HIDING_PLACES = {
    "a comment": (b"<senderID>", b"<!-- %b --><senderID>"),
    "a comment in a value": (b"</senderID>", b"<!-- %b --></senderID>"),
    "a comment after the root": (b"</edxlDistribution>", b"</edxlDistribution><!-- %b -->"),
    "an instruction": (b"<edxlDistribution", b"<?nom %b?><edxlDistribution"),
    "incidentDescription": (
        b"</descriptor>",
        b"<incidentDescription>%b</incidentDescription></descriptor>",
    ),
    "keyXMLContent": (b"<embeddedXML", b"<keyXMLContent><a>%b</a></keyXMLContent><embeddedXML"),
    "a link's title": (b"<descriptor ", b'<descriptor xlink:title="%b" '),
    "a schema's location": (b"<message ", b"<message " + XSI + b' i:schemaLocation="a %b" '),
    "an unused namespace": (b"<message ", b'<message xmlns:a="urn:%b" '),
    "a prefix": (b"<message ", b'<message xmlns:%b="urn:a" '),
}
CHECKED_MODELS = [
    (name, case.root)
    for name in PACKS
    for case in pack(name).manifest.use_cases
    if case.model in MAY_LEAVE and case.root not in ("customContent", "error")
]


def element(message: dict[str, Any]) -> dict[str, Any]:
    return {"jsonContent": {"embeddedJsonContent": {"message": message}}}


FREE = element({"customContent": {"a": "b"}})


def xml(sender: Client | str = XML, to: Client | str = SDIS, **changes: Any) -> bytes:
    return pack().xml.write_message(body(sender, to, **changes))


def with_name(plain: bytes, place: str) -> bytes:
    old, new = HIDING_PLACES[place]
    assert old in plain
    return plain.replace(old, new % NAME, 1)


def route(sent: bytes, client: Client = XML, name: str = "v3", **changes: Any) -> Decision:
    kind = {"Ack": 1, "Error": 2}.get(scan_kind(sent), 0)
    given = delivery(sent, client.publish_keys[kind], content_type="application/xml")
    return decide(given, rules(pack(name), (XML, SDIS, OTHER_SAMU), **changes), NOW)


def arriving(sent: bytes, client: Client = XML, name: str = "v3", **changes: Any) -> bytes:
    decision = route(sent, client, name, **changes)
    assert isinstance(decision, Forward), decision
    return decision.body


@pytest.mark.parametrize(("name", "root"), CHECKED_MODELS)
def test_each_model_leaves_with_all_its_fields_and_nothing_else(name: str, root: str) -> None:
    case = full(pack(name).use_cases[root].node, Random(1))
    case.pop("additionalInformation", None)
    is_headed = next(each.header for each in pack(name).manifest.use_cases if each.root == root)
    message = (header() if is_headed else {}) | {root: case}
    plain = pack(name).xml.write_message(body(XML, SDIS, content=[element(message)]))
    for place in HIDING_PLACES:
        assert arriving(with_name(plain, place), name=name) == plain, place


@pytest.mark.parametrize("place", HIDING_PLACES)
def test_an_acknowledgement_and_an_error_report_leave_without_a_hidden_name(place: str) -> None:
    acknowledgement = xml(distributionKind="Ack")
    assert arriving(with_name(acknowledgement, place)) == acknowledgement
    reduced = arriving(with_name(xml(distributionKind="Error", content=[error()]), place))
    assert NAME not in reduced
    assert arriving(with_name(reduced, place)) == reduced


@pytest.mark.parametrize("place", HIDING_PLACES)
def test_a_hidden_name_does_not_pass_either_end_of_a_link(place: str) -> None:
    plain = xml()
    sent = with_name(plain, place)
    health_end = Directory((XML, FIRE_HUB), "test", (), HEALTH_HUB.id)
    assert arriving(sent, directory=health_end) == plain
    fire_end = Directory((SDIS, HEALTH_HUB), "test", (), FIRE_HUB.id)
    assert arriving(sent, HEALTH_HUB, directory=fire_end) == plain


def test_a_partner_hubs_own_report_keeps_its_quote_in_the_java_librarys_namespace() -> None:
    report = error(sourceMessage={"senderID": "a"})
    plain = xml(HEALTH_HUB, distributionKind="Error", content=[report])
    sent = with_name(plain, "a comment")
    for tag in ("message", "error"):
        namespace = etree.QName(etree.fromstring(plain).find(f".//{{*}}{tag}")).namespace
        sent = sent.replace(f'"{namespace}"'.encode(), b'"urn:emergency:"')
    fire_end = Directory((SDIS, HEALTH_HUB), "test", (), FIRE_HUB.id)
    arrived = arriving(sent, HEALTH_HUB, directory=fire_end)
    reading = pack().xml.read_message(arrived)
    assert NAME not in arrived
    assert (reading.json, reading.faults) == (pack().xml.read_message(plain).json, ())


def test_values_keep_the_spelling_that_json_would_change() -> None:
    plain = xml().replace(b"+00:00</dateTimeSent>", b".250Z</dateTimeSent>")
    plain = plain.replace(b"+00:00</sentAt>", b".5Z</sentAt>").replace(b"fr-FR", b"fr_FR")
    plain = plain.replace(b"</reference>", b"<refused>1</refused></reference>")
    sent = plain.replace(b">samu050<", b"> a&#13;\n<![CDATA[<!-- & -->]]> <")
    expected = plain.replace(b">samu050<", b"> a&#13;\n&lt;!-- &amp; --&gt; <")
    assert arriving(with_name(sent, "a comment")) == expected


def test_the_header_and_the_log_tell_of_a_rewriting_only_if_it_changed_something() -> None:
    changed = route(with_name(xml(), "incidentDescription"))
    assert isinstance(changed, Forward) and changed.converted_to is Format.XML
    assert [warning.rule for warning in changed.warnings] == [LEFT_OUT]
    same = route(xml())
    assert isinstance(same, Forward) and same.converted_to is None


def test_xml_that_grows_beyond_the_size_limit_is_refused_with_a_report() -> None:
    sent = xml().replace(b">samu050<", b"><![CDATA[%b]]><" % (b"&" * 1000))
    decision = route(sent, max_message_bytes=len(sent))
    assert isinstance(decision, Refuse) and decision.client == XML
    assert decision.cause == cause("converted_too_large", limit=len(sent))


@pytest.mark.parametrize("place", HIDING_PLACES)
def test_xml_keeps_its_bytes_between_samus_from_a_fire_service_and_as_free_content(
    place: str,
) -> None:
    for client, plain in (
        (XML, xml(XML, OTHER_SAMU)),
        (SDIS, xml(SDIS, XML)),
        (XML, xml(content=[FREE])),
    ):
        sent = with_name(plain, place)
        assert arriving(sent, client) == sent


def test_free_content_stays_whole_and_does_not_shield_the_message_beside_it() -> None:
    free = b'<a unit="m">b<c/>d</a>'
    plain = xml(content=[reference(), FREE]).replace(b"<a>b</a>", free)
    for place in HIDING_PLACES:
        arrived = arriving(with_name(plain, place))
        assert free in arrived and NAME not in arrived, place
        assert pack().xml.read_message(arrived) == pack().xml.read_message(plain)


@pytest.mark.parametrize(
    "free", [b'<a xsi:type="xsd:string">b</a>', b"<a>xsd:string</a>", b'<a><b k=" xsd:int"/></a>']
)
def test_free_content_keeps_the_namespace_of_a_prefix_in_a_value_and_gains_no_other(free):
    declared = (
        b'xmlns:xsi="http://www.w3.org/2001/XMLSchema-instance" '
        b'xmlns:xsd="urn:a?b&amp;c" xmlns:n="urn:%b"' % NAME
    )
    sent = xml(content=[reference(), FREE]).replace(b"<a>b</a>", free)
    arrived = arriving(sent.replace(b"<edxlDistribution ", b"<edxlDistribution %b " % declared))
    assert free in arrived and NAME not in arrived
    assert etree.fromstring(arrived).find(".//{*}a").nsmap["xsd"] == "urn:a?b&c"


def test_free_content_keeps_the_blanks_between_its_elements() -> None:
    free = b"<a><b>chest</b> <b>pain</b>\n</a>"
    assert free in arriving(xml(content=[reference(), FREE]).replace(b"<a>b</a>", free))


def test_free_content_without_a_namespace_gains_none() -> None:
    plain = xml(content=[reference(), FREE])
    base = pack().manifest.base_namespace.encode()
    sent = plain.replace(
        b'<message xmlns="%b"><customContent>' % base,
        b'<f:message xmlns="" xmlns:f="%b"><f:customContent>' % base,
    ).replace(b"</customContent></message>", b"</f:customContent></f:message>")
    assert etree.fromstring(arriving(sent)).findtext(".//a") == "b"
