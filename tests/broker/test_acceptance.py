"""A running hub as its clients see it: what reaches which inbox, in which format, and what comes
back. Each single check of a message is tested in tests/unit/router/core/routing.

These are the hub's tests in plain `./hubex test`. They are in one file so that one broker and one
hub serve them all.
"""

import json
import re
import time
from collections import Counter
from collections.abc import Callable, Iterator
from datetime import datetime
from random import Random
from typing import Any

import pytest
from lxml import etree

from router import names
from tests.support.hub import A2, BEHIND_PARTNER, PARTNER, POLICE, TWIN, A, B, Hub, S
from tests.support.messages import Body, encoded, in_seconds, inner, message, to_the_second
from tests.support.party import KIND_OF, UNAVAILABLE, Party, error_of, is_marked
from tests.support.perimeter import full
from tests.support.waiting import wait_until

pytestmark = pytest.mark.quick

pytest_plugins = ("tests.support.acceptance",)
DAY_SECONDS = 86_400


def odd_bytes(body: Body) -> bytes:
    """The same message, written as no library of ours would: blanks, escapes, a number with a zero
    too many."""
    text = json.dumps(body, ensure_ascii=True, indent=3)
    return text.replace('": ', '" :\t').replace("/", "\\/").encode() + b"\r\n"


@pytest.mark.parametrize(("sender", "recipient"), [(A, A2), (A2, A)])
def test_a_json_body_is_delivered_byte_for_byte(hub: Hub, sender: str, recipient: str) -> None:
    a, b = hub.party(sender), hub.party(recipient)
    body = odd_bytes(a.message(b))
    a.send(
        body,
        headers={"tracestate": "kept", "x-mine": "not"},
        message_id="m-1",
        correlation_id="c-1",
        app_id="editor",
        priority=3,
    )
    arrived = b.receives(body)
    properties = arrived.properties
    assert properties.content_type == "application/json"
    assert (properties.message_id, properties.correlation_id) == ("m-1", "c-1")
    assert (properties.app_id, properties.priority) == (None, None)
    assert arrived.headers["tracestate"] == "kept" and "x-mine" not in arrived.headers
    assert not arrived.redelivered
    hub.quiet(a, b)


def test_a_fire_service_and_an_ambulance_service_exchange_a_case_and_its_acknowledgement(
    hub: Hub,
) -> None:
    sdis, samu = hub.party(S), hub.party(A)
    case = sdis.message(samu)
    sent = sdis.send(case, key="fr.fire.nexsis.sdis-50.out.message")
    arrived = samu.amqp.take("fr.health.hub.samu050.in.message")
    assert arrived is not None and arrived.body == sent
    acknowledgement = samu.message(sdis, "Ack", about=case["distributionID"])
    sent = samu.send(acknowledgement, key="fr.health.hub.samu050.out.ack")
    arrived = sdis.amqp.take("fr.fire.nexsis.sdis-50.in.ack")
    assert arrived is not None and arrived.body == sent
    hub.quiet(sdis, samu)


@pytest.mark.parametrize("recipient", [S, A2])
def test_each_message_kind_is_delivered_to_the_matching_inbox(hub: Hub, recipient: str) -> None:
    a, b = hub.party(A), hub.party(recipient)
    for kind, inbox in KIND_OF.items():
        b.receives(a.send(a.message(b, kind)), inbox)
        a.receives(b.send(b.message(a, kind)), inbox)
    hub.quiet(a, b)


def test_a_message_expires_in_the_inbox_at_its_expiry_date_and_is_reported_as_a_dead_letter(
    hub: Hub,
) -> None:
    a, b = hub.party(A), hub.party(A2)
    body = a.message(b)
    expires_at, before = datetime.fromisoformat(body["dateTimeExpires"]).timestamp(), time.time()
    arrived = b.receives(a.send(body))
    expiration_seconds = int(arrived.properties.expiration or 0) / 1000
    assert expires_at - time.time() - 1 <= expiration_seconds <= expires_at - before + 1

    # A message with a near date could expire before a busy hub has routed it. So the hub's own
    # copy goes back into the inbox with its time nearly over, and nobody reads it.
    arrived.properties.expiration = "1"
    hub.admin.publish(names.INBOX_EXCHANGE, b.inbox("message"), arrived.body, arrived.properties)
    assert hub.admin.confirm()
    a.reported(500, body["distributionID"], "expired", b.inbox("message"))
    hub.quiet(a, b)


def test_a_message_that_expires_after_the_inbox_ttl_is_delivered_without_an_amqp_expiration(
    hub: Hub,
) -> None:
    a, b = hub.party(A), hub.party(A2)
    body = a.message(b, expires_in_seconds=1.01 * DAY_SECONDS)
    arrived = b.receives(a.send(body, expiration="86400000"))
    assert arrived.properties.expiration is None
    policies = hub.management.get("policies", hub.vhost)
    for inbox in (b.inbox("message"), a.inbox("info")):
        [policy] = [each for each in policies if re.search(each["pattern"], inbox)]
        assert policy["definition"]["message-ttl"] == DAY_SECONDS * 1000
    hub.quiet(a, b)


@pytest.mark.parametrize("kind", ["Report", "Ack"])
def test_a_message_rejected_by_its_recipient_is_reported_to_its_sender_as_a_dead_letter(
    hub: Hub, kind: str
) -> None:
    a, b = hub.party(A), hub.party(S)
    inbox = "ack" if kind == "Ack" else "message"
    sent = a.message(b, kind)
    a.send(sent)
    b.take(inbox, settle="reject")
    a.reported(500, sent["distributionID"], "rejected", b.inbox(inbox), marked=True)
    hub.quiet(a, b)


def test_a_requeued_message_is_redelivered_without_an_error_report(hub: Hub) -> None:
    a, b = hub.party(A), hub.party(S)
    sent = a.send(a.message(b))
    b.take("message", settle="requeue")
    assert b.receives(sent).redelivered
    hub.quiet(a, b)


def _dead_report(hub: Hub, party: Party) -> None:
    refused = party.message("fr.health.nobody")
    party.send(refused)
    report = party.take("info", settle="reject")
    hub.wait_event(
        "discarded", distribution_id=json.loads(report.body)["distributionID"], reason="dead_report"
    )
    hub.quiet(party)


def test_a_dead_lettered_hub_error_report_is_discarded(hub: Hub) -> None:
    before = hub.metric("hubex_messages_discarded_total", reason="dead_report")
    for client in (A, S, A2):
        _dead_report(hub, hub.party(client))
    hub.wait_metric("hubex_messages_discarded_total", before + 3, reason="dead_report")


def test_a_rejected_client_error_report_is_discarded_without_a_further_report(
    hub: Hub,
) -> None:
    a, b = hub.party(A), hub.party(S)
    error = a.message(b, "Error")
    a.send(error)
    b.take("info", settle="reject")
    hub.wait_event("discarded", distribution_id=error["distributionID"], reason="dead_report")
    hub.quiet(a, b)


@pytest.fixture
def unbound(hub: Hub) -> Iterator[Party]:
    """A client whose inbox has lost its binding, so that the broker returns what the router
    publishes to it."""
    party = hub.party("fr.health.samu008")
    binding = {
        "queue": party.inbox("message"),
        "exchange": "hub.inbox",
        "routing_key": party.inbox("message"),
    }
    hub.admin.call("queue_unbind", **binding)
    yield party
    hub.admin.call("queue_bind", **binding)


def test_of_two_messages_with_the_same_amqp_message_id_only_the_unroutable_one_is_reported(
    hub: Hub, unbound: Party
) -> None:
    a, b = hub.party(A), hub.party(A2)
    # Many pairs at once: the unroutable one comes first in every other pair.
    # All have one date, because the hub flags a message that is dated before an earlier one.
    date = {"dateTimeSent": in_seconds(0)}
    pairs = [(a.message(b) | date, a.message(unbound) | date) for _ in range(30)]
    bodies = []
    for number, pair in enumerate(pairs):
        for each in pair if number % 2 else reversed(pair):
            bodies.append((each, a.publish(each, message_id=f"the-same-{number // 2}")))
    assert a.amqp.confirm()
    payloads = {each["distributionID"]: payload for each, payload in bodies}
    for number, (routable, _) in enumerate(pairs):
        arrived = b.receives(payloads[routable["distributionID"]])
        assert arrived.properties.message_id == f"the-same-{number // 2}"
    references = [
        a.report(501, unbound.inbox("message"))["referencedDistributionID"] for _ in pairs
    ]
    assert len(set(references)) == len(pairs)
    assert set(references) == {unroutable["distributionID"] for _, unroutable in pairs}
    hub.quiet(a, b)


MESSAGES = 1000
IN_FLIGHT = 50
How = dict[str, Any]


def _type(body: Body, how: How) -> bytes:
    how["content_type"] = "application/octet-stream"
    return encoded(body)


def _truncated(body: Body, how: How) -> bytes:
    return encoded(body)[:-30]


def _missing(body: Body, how: How) -> bytes:
    del body["dateTimeSent"]
    return encoded(body)


def _unknown(body: Body, how: How) -> bytes:
    inner(body)["createCase"]["wonder"] = 1
    return encoded(body)


def _two_use_cases(body: Body, how: How) -> bytes:
    inner(body)["reference"] = {"distributionID": "fr.health.x_1"}
    return encoded(body)


def _sender(body: Body, how: How) -> bytes:
    body["senderID"] = A2
    return encoded(body)


def _transient(body: Body, how: How) -> bytes:
    how["delivery_mode"] = 1
    return encoded(body)


def _prefix(body: Body, how: How) -> bytes:
    body["distributionID"] = "x-" + body["distributionID"]
    return encoded(body)


def _late(body: Body, how: How) -> bytes:
    body["dateTimeExpires"] = in_seconds(-1)
    return encoded(body)


def _no_inbox(body: Body, how: How) -> bytes:
    body["descriptor"]["explicitAddress"]["explicitAddressValue"] = "fr.health.nobody"
    return encoded(body)


TEN_WAYS: tuple[tuple[Callable[[Body, How], bytes], int], ...] = (
    (_type, 101),
    (_truncated, 102),
    (_missing, 300),
    (_unknown, 300),
    (_two_use_cases, 300),
    (_sender, 200),
    (_transient, 100),
    (_prefix, 300),
    (_late, 400),
    (_no_inbox, 501),
)


def _reports(party: Party, amount: int) -> Counter[tuple[int, str]]:
    """The next reports of an info inbox: (code, reference) of each."""
    found: Counter[tuple[int, str]] = Counter()
    for arrived in party.take_many("info", amount):
        assert not is_marked(arrived)
        error = error_of(json.loads(arrived.body))
        found[error["errorCode"]["statusCode"], error["referencedDistributionID"]] += 1
    return found


def test_a_thousand_messages_with_ten_percent_invalid_are_each_delivered_or_reported(
    hub: Hub,
) -> None:
    senders = [hub.party(f"fr.health.samu{number:03d}") for number in range(1, 9)] + [
        hub.party(TWIN)
    ]
    recipients = [hub.party(A), hub.party(A2), hub.party(S)]
    valid: dict[str, list[bytes]] = {recipient.id: [] for recipient in recipients}
    refused: dict[str, Counter[tuple[int, str]]] = {sender.id: Counter() for sender in senders}
    for number in range(MESSAGES):
        sender, recipient = senders[number % len(senders)], recipients[number % len(recipients)]
        body = sender.message(recipient)
        if number % 10 != 7:
            sent = sender.publish(body)
            valid[recipient.id].append(sent)
        else:
            spoil, code = TEN_WAYS[number // 10 % 10]
            how: How = {}
            payload = spoil(body, how)
            sender.publish(payload, key=sender.key("message"), **how)
            refused[sender.id][code, body["distributionID"]] += 1
        if number % IN_FLIGHT == 0:
            assert all(each.amqp.confirm() for each in senders)
    assert all(each.amqp.confirm() for each in senders)
    assert sum(map(len, valid.values())) == 900
    assert sum(each.total() for each in refused.values()) == 100

    for recipient in recipients:
        amqp, arrived = recipient.amqp, []
        consumer = amqp.consume(recipient.inbox("message"), prefetch=100)
        while len(arrived) < len(valid[recipient.id]):
            each = amqp.next()
            assert each is not None, (
                f"{recipient.id}: {len(arrived)} of {len(valid[recipient.id])} arrived"
            )
            amqp.ack(each)
            assert not is_marked(each) and not each.redelivered
            arrived.append(each.body)
        amqp.cancel(consumer)
        assert Counter(arrived) == Counter(valid[recipient.id]), "missing, twice, or another's"
        for sender in senders:
            own = [body for body in arrived if sender.id.encode() in body[:80]]
            assert own == [
                body for body in valid[recipient.id] if sender.id.encode() in body[:80]
            ], "out of order"
    for sender in senders:
        assert _reports(sender, refused[sender.id].total()) == refused[sender.id]
    # None missing; and none twice, nor anything else, behind all that was sent:
    hub.quiet(*senders, *recipients)


# ---- refusals and partner hubs -------------------------------------------------------------------


def test_an_expired_message_to_an_unknown_recipient_is_refused_as_expired(hub: Hub) -> None:
    a = hub.party(A)
    late = a.message("fr.health.nobody", expires_in_seconds=-0.5)
    a.send(late)
    a.reported(400, late["distributionID"], "dateTimeExpires")
    hub.quiet(a)


def test_an_empty_body_is_refused_with_a_placeholder_id(hub: Hub) -> None:
    a = hub.party(A)
    a.send(b"")
    a.reported(102, UNAVAILABLE)
    hub.quiet(a)


def test_a_partner_hub_may_send_on_behalf_of_its_listed_senders_and_of_nobody_else(
    hub: Hub,
) -> None:
    partner, a, police = hub.party(PARTNER), hub.party(A), hub.party(POLICE)
    for sender in (PARTNER, *BEHIND_PARTNER):
        # A partner hub's ids need not begin with the sender.
        a.receives(partner.send(message(sender, A, identifier=f"case-{sender}")))
    for sender, words in (("fr.fire.sdis34", BEHIND_PARTNER), (POLICE, ("another client",))):
        partner.send(body := message(sender, A))
        partner.reported(200, body["distributionID"], *words)
    hub.quiet(partner, a, police)


def test_a_transient_message_from_a_partner_hub_is_forwarded_and_logged(
    hub: Hub,
) -> None:
    partner, a = hub.party(PARTNER), hub.party(A)
    body = partner.message(a)
    sent = partner.send(body, delivery_mode=1)
    a.receives(sent)
    hub.wait_event("forwarded", distribution_id=body["distributionID"], not_persistent=True)
    hub.quiet(partner, a)


def test_an_unroutable_partner_message_without_an_id_is_reported_with_a_placeholder(
    hub: Hub,
) -> None:
    partner = hub.party(PARTNER)
    partner.send(partner.message("fr.health.nobody", identifier=""))
    partner.reported(501, UNAVAILABLE, "fr.health.nobody is unknown")
    hub.quiet(partner)


def test_a_refused_error_report_is_parked_and_not_answered(hub: Hub) -> None:
    """Two programs that answer each report by a report would never end."""
    a, b = hub.party(A), hub.party(S)
    body = a.message(b, "Error")
    a.send(body, key=a.key("message"))
    parked = hub.wait_event("parked", distribution_id=body["distributionID"])
    assert (parked["status_code"], parked["reason"]) == (300, "report_refused")
    assert body["distributionID"] in hub.hubex("parked", "list", "--config", str(hub.config)).stdout
    assert hub.hubex("parked", "replay", "--all", "--config", str(hub.config)).returncode == 0
    wait_until(
        "it is parked again",
        lambda: len(hub.events("parked", distribution_id=body["distributionID"])) == 2,
    )
    assert hub.clear() == {"hub.parked": 1}
    hub.quiet(a, b)


def test_an_error_report_goes_to_the_routing_key_owner_and_not_to_the_claimed_sender(
    hub: Hub,
) -> None:
    a, other = hub.party(A), hub.party(A2)
    body = other.message(a, expires_in_seconds=-1)
    a.send(body)
    a.reported(200, body["distributionID"])
    hub.quiet(a, other)


def test_a_message_just_under_the_one_mib_limit_is_delivered(hub: Hub) -> None:
    a, b = hub.party(A), hub.party(S)
    body = a.message(b)
    room = 1024 * 1024 - len(encoded(body))
    inner(body)["createCase"]["freetext"] = ["x" * (room - 100)]
    b.receives(a.send(body))
    hub.quiet(a, b)


def test_a_case_in_the_medical_format_sent_to_the_fire_service_is_refused_as_unroutable(
    hub: Hub,
) -> None:
    a, sdis = hub.party(A), hub.party(S)
    body = a.message(sdis)
    header = {name: value for name, value in inner(body).items() if name != "createCase"}
    node = hub.pack.use_cases["createCaseHealth"].node
    body["content"][0]["jsonContent"]["embeddedJsonContent"]["message"] = {
        **header,
        "createCaseHealth": full(node, Random(1)),
    }
    a.send(body)
    a.reported(501, body["distributionID"], "RS-EDA", "envoyez RC-EDA", "send RC-EDA")
    hub.quiet(a, sdis)


def test_an_emergency_case_reaches_the_fire_service_without_its_custom_key_value_fields(
    hub: Hub,
) -> None:
    a, sdis = hub.party(A), hub.party(S)
    body = a.message(sdis)
    expected = encoded(body)
    inner(body)["createCase"]["additionalInformation"] = {
        "customMap": [{"key": "nom", "value": "Verdurel"}]
    }
    a.send(body)
    assert (
        sdis.receives(expected).headers["x-hub-conversion"] == "json; lost: additionalInformation"
    )
    hub.quiet(a, sdis)


# ---- XML -----------------------------------------------------------------------------------------


XML_TYPE = "application/xml"
EDXL = "urn:oasis:names:tc:emergency:EDXL:DE:2.0"


def same(value: Any, elements: list[Any], where: str = "$") -> None:
    """The elements say what a JSON value says, no more and no less: names, texts and repeats, one
    by one."""
    values = value if isinstance(value, list) else [value]
    assert len(values) == len(elements), where
    for one, element in zip(values, elements, strict=True):
        children: dict[str, list[Any]] = {}
        for child in element:
            children.setdefault(etree.QName(child).localname, []).append(child)
        if isinstance(one, dict):
            assert list(children) == [name for name in children if name in one] and len(
                children
            ) == len(one), where
            for name, inside in one.items():
                same(inside, children[name], f"{where}.{name}")
        elif isinstance(one, bool):
            assert element.text == ("true" if one else "false"), where
        elif isinstance(one, int | float):
            assert float(element.text) == one and not children, where
        else:
            assert (element.text or "") == one and not children, where


def same_message(body: Body, xml: bytes) -> None:
    """Envelope, header and use case of an XML message are those of a JSON one."""
    root = etree.fromstring(xml)
    assert root.tag == f"{{{EDXL}}}edxlDistribution"
    for name, value in to_the_second(body).items():
        if name != "content":
            same(value, root.findall(f"{{{EDXL}}}{name}"), name)
    place = "/".join(
        f"{{{EDXL}}}{name}"
        for name in ("content", "contentObject", "contentXML", "embeddedXMLContent")
    )
    (embedded,) = root.findall(place)
    same({"message": inner(body)}, [embedded])


def in_xml(hub: Hub, body: Body) -> bytes:
    return hub.pack.xml.write_message(json.dumps(body).encode())


@pytest.mark.parametrize("kind", ["Report", "Ack", "Error"])
def test_a_json_message_is_converted_for_an_xml_recipient(hub: Hub, kind: str) -> None:
    a, b = hub.party(A), hub.party(B)
    body = a.message(b, kind)
    a.send(
        body, headers={"tracestate": "kept"}, message_id="m-1", content_encoding="utf-8", priority=3
    )
    arrived = b.take(KIND_OF[kind])
    same_message(body, arrived.body)
    properties = arrived.properties
    assert (properties.content_type, properties.content_encoding) == (XML_TYPE, None)
    assert (properties.message_id, properties.priority, properties.delivery_mode) == (
        "m-1",
        None,
        2,
    )
    assert (arrived.headers["tracestate"], arrived.headers["x-hub-conversion"]) == ("kept", "xml")
    hub.quiet(a, b)


@pytest.mark.parametrize("kind", ["Report", "Ack", "Error"])
def test_an_xml_message_is_converted_for_a_json_recipient(hub: Hub, kind: str) -> None:
    a, b = hub.party(A), hub.party(B)
    body = b.message(a, kind)
    b.send(in_xml(hub, body), content_type=XML_TYPE, key=b.key(KIND_OF[kind]))
    arrived = a.take(KIND_OF[kind])
    assert json.loads(arrived.body) == to_the_second(body)
    assert (arrived.properties.content_type, arrived.headers["x-hub-conversion"]) == (
        "application/json",
        "json",
    )
    hub.quiet(a, b)


def test_an_xml_message_reaches_an_xml_recipient_byte_for_byte(hub: Hub) -> None:
    b = hub.party(B)
    odd = (
        in_xml(hub, b.message(b))
        .replace(b"><", b">\r\n\t<")
        .replace(b"\r\n\t</senderID", b"</senderID")
    )
    b.send(odd, content_type="application/xml; charset=UTF-8")
    arrived = b.receives(odd)
    assert arrived.properties.content_type == XML_TYPE
    assert "x-hub-conversion" not in arrived.headers
    hub.quiet(b)


def test_a_partner_hub_message_without_a_content_type_is_read_as_xml(hub: Hub) -> None:
    partner, a = hub.party(PARTNER), hub.party(A)
    body = partner.message(a)
    partner.send(in_xml(hub, body), content_type=None)
    assert json.loads(a.take("message").body) == to_the_second(body)
    hub.quiet(partner, a)


def test_the_refusal_of_an_xml_message_names_both_its_unknown_element_and_its_unknown_attribute(
    hub: Hub,
) -> None:
    b = hub.party(B)
    body = b.message(A)
    root = etree.fromstring(in_xml(hub, body))
    (case,) = (found for found in root.iter() if etree.QName(found).localname == "createCase")
    space = etree.QName(case).namespace
    case.append(etree.Element(f"{{{space}}}notOfTheModel"))
    case.insert(0, case[1])  # out of order
    root.set("mine", "1")
    b.send(etree.tostring(root), content_type=XML_TYPE)
    b.reported(300, body["distributionID"], "notOfTheModel", "mine")
    hub.quiet(b, hub.party(A))


def test_an_xml_message_with_an_external_entity_is_refused(hub: Hub) -> None:
    b = hub.party(B)
    body = b.message(A)
    text = in_xml(hub, body).decode()
    start = text.index("<edxlDistribution")
    doctype = '<!DOCTYPE edxlDistribution [<!ENTITY x SYSTEM "file:///etc/hostname">]>'
    spoiled = text[:start] + doctype + text[start:].replace("</language>", "&x;</language>")
    b.send(spoiled.encode(), content_type=XML_TYPE)
    b.reported(300, body["distributionID"])
    hub.quiet(b, hub.party(A))


def test_conversion_to_xml_replaces_control_characters_and_refuses_fields_that_xml_lacks(
    hub: Hub,
) -> None:
    a, b = hub.party(A), hub.party(B)
    body = a.message(b)
    inner(body)["createCase"]["location"]["name"] = "porte\vcour"
    a.send(body)
    arrived = b.take("message")
    assert (
        b"porte\ncour" in arrived.body
        and arrived.headers["x-hub-conversion"] == "xml; lost: location.name"
    )
    body = a.message(b)
    inner(body)["beside"] = "x"
    a.send(body)
    a.reported(600, body["distributionID"], "message.beside")
    hub.quiet(a, b)


def test_an_xml_client_receives_its_error_reports_in_xml(hub: Hub) -> None:
    b = hub.party(B)
    b.send(b"<no/>", content_type=XML_TYPE)
    b.reported(300, UNAVAILABLE)
    b.send(b.message("fr.health.nobody"))
    b.report(501, "fr.health.nobody is unknown")
    odd = b.message("fr.health.nobody")
    odd["distributionID"] += "\a"
    b.send(odd)
    b.reported(501, odd["distributionID"].replace("\a", "\ufffd"))
    hub.quiet(b)


def test_a_message_rejected_by_an_xml_recipient_is_reported_to_its_sender_as_a_dead_letter(
    hub: Hub,
) -> None:
    a, b = hub.party(A), hub.party(B)
    body = a.message(b)
    a.send(body)
    b.take("message", settle="reject")
    a.reported(500, body["distributionID"], "rejected", marked=True)
    hub.quiet(a, b)


def test_a_rejected_xml_error_report_causes_no_further_report(hub: Hub) -> None:
    b, a = hub.party(B), hub.party(A)
    b.send(b"<no/>", content_type=XML_TYPE)
    b.take("info", settle="reject")
    error = a.message(b, "Error")
    a.send(error)
    b.take("info", settle="reject")
    hub.quiet(a, b)


def test_a_client_may_send_json_or_xml_whatever_format_it_receives(hub: Hub) -> None:
    """The directory says what a client gets; what it sends says its content type."""
    a2, b = hub.party(A2), hub.party(B)
    body = a2.message(b)
    sent = a2.send(in_xml(hub, body), content_type=XML_TYPE, key=a2.key("message"))
    b.receives(sent)
    body = b.message(a2)
    sent = b.send(body)
    a2.receives(sent)
    hub.quiet(a2, b)
