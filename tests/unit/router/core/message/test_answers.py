"""Tests answers (acknowledgements and error reports) under one-way rules, and their references."""

from typing import Any

import orjson
import pytest
from msgspec.structs import replace

from router.conversions.convert import Side
from router.core.directory.clients import Client, Format
from router.core.directory.sharing import Sharing, SharingPolicy, SharingRule
from router.core.message.answers import WITHHELD_CAUSE
from router.core.protocol.message_ids import REFERENCES_MAX_BYTES, redact
from router.core.publishing import outputs
from router.core.routing.decide import decide
from router.core.routing.decisions import Convert, Decision, Facts, Forward, Refuse, Relay, Rules
from router.core.routing.relay import convert_for_reader
from router.observe.stream import BATCH_MAX_BYTES
from tests.unit.router.core.making import (
    NOW,
    SAMU,
    SAMU2,
    SDIS,
    XML,
    body,
    decoded,
    delivery,
    error,
    pack,
    reference,
    rules,
    rules_between,
)

SECRET = "INVENTE Jean 1950"
PROPERTIES: dict[str, Any] = {
    "correlation_id": SECRET,
    "message_id": SECRET,
    "headers": {"tracestate": SECRET},
}
ONE_WAY = SharingRule("one-way", False, senders=(SAMU.id,))
CLIENTS = (SAMU, SAMU2, XML, SDIS)


def ruled(*sharing: SharingRule, clients: tuple[Client, ...] = CLIENTS) -> Rules:
    return rules(clients=clients, sharing=Sharing(SharingPolicy(rule=sharing), clients))


def answer(to: Client, *content: dict[str, Any], kind: str = "Ack", **changes: Any) -> bytes:
    return body(SAMU, to, distributionKind=kind, content=list(content), **changes)


def decided(payload: bytes, in_force: Rules, kind: str = "ack", **properties: Any) -> Decision:
    return decide(delivery(payload, f"{SAMU.id}.out.{kind}", **properties), in_force, NOW)


def smuggling(content: dict[str, Any]) -> dict[str, Any]:
    """Return an answer with a secret wherever the models allow a free text."""
    embedded = content["jsonContent"]["embeddedJsonContent"]
    embedded["note"] = embedded["message"]["note"] = SECRET
    if "reference" in embedded["message"]:
        party = {"name": SECRET, "URI": SECRET}
        embedded["message"] |= {"messageId": SECRET, "sender": party, "recipient": [party]}
    return content


def referenced(facts: Facts) -> list[str]:
    return [facts.references, *(each.about for each in facts.more_references)]


ANSWERS = (
    ("Ack", "ack", reference(refused=True, errorDistributionID=SECRET)),
    ("Error", "info", error(errorCause=SECRET, sourceMessage={"a": SECRET})),
)


@pytest.mark.parametrize("to", (SAMU2, XML), ids=("json", "xml"))
@pytest.mark.parametrize(("kind", "key", "content"), ANSWERS, ids=("acknowledgement", "report"))
def test_a_reply_in_a_direction_that_the_policy_forbids_arrives_valid_but_without_free_text(
    to: Client, kind: str, key: str, content: dict[str, Any]
) -> None:
    given = delivery(
        answer(to, smuggling(content), kind=kind), f"{SAMU.id}.out.{key}", **PROPERTIES
    )
    decision = decide(given, in_force := ruled(ONE_WAY), NOW)
    assert isinstance(decision, Forward), decision
    output = outputs.forward(given, decision, in_force, NOW)
    assert SECRET.encode() not in output.first + output.last + output.body
    text = pack().xml.read_message(output.body).json if to.format is Format.XML else output.body
    assert pack().validate_message(text).faults == () and b"fr.fire.nexsis.sdis-50_1" in text
    assert (WITHHELD_CAUSE if kind == "Error" else '"refused":true') in text.decode()


def test_a_reply_in_a_forbidden_direction_also_loses_its_free_text_between_two_vhosts() -> None:
    between = rules_between(Side("v3", "15-15"), Side("v3", "15-15"), [SAMU], [SAMU2])
    in_force = replace(between, sharing=Sharing(SharingPolicy(rule=(ONE_WAY,)), (SAMU, SAMU2)))
    given = delivery(answer(SAMU2, smuggling(reference())), f"{SAMU.id}.out.ack", **PROPERTIES)
    convert = decide(given, in_force, NOW)
    assert isinstance(convert, Convert), convert
    made = convert_for_reader(convert, None, in_force)
    assert isinstance(made, Relay), made
    (output,) = outputs.relay(given, made, in_force, NOW)
    assert SECRET.encode() not in output.first + output.last + output.body


def test_free_text_hidden_in_the_ids_of_a_reply_does_not_pass_in_a_forbidden_direction() -> None:
    content = reference(distributionID=SECRET), error(referencedDistributionID=SECRET)
    decision = decided(
        answer(SAMU2, *content, distributionID=f"{SAMU.id}_{SECRET}"), ruled(ONE_WAY)
    )
    assert isinstance(decision, Forward) and SECRET.encode() not in decision.body
    assert decision.body.count(redact(SECRET).encode()) == 2


def test_a_reply_that_the_sharing_policy_allows_arrives_unchanged() -> None:
    payload = answer(SAMU2, smuggling(reference()))
    decision = decided(payload, ruled(SharingRule("acks", True, use_cases=("RC-REF",)), ONE_WAY))
    assert (
        isinstance(decision, Forward) and decision.body == payload and not decision.drops_properties
    )


def test_a_policy_that_allows_only_one_message_type_also_allows_replies_to_such_messages() -> None:
    cases = SharingRule("cases", True, senders=(SAMU2.id,), use_cases=("RS-EDA",))
    assert isinstance(
        decided(answer(SAMU2, reference()), ruled(cases, SharingRule("rest", False))), Forward
    )


def test_a_reply_bundled_with_other_content_does_not_pass_in_a_forbidden_direction() -> None:
    other = {"jsonContent": {"embeddedJsonContent": {"message": {"customContent": {"a": SECRET}}}}}
    for payload, key in (
        (answer(SAMU2, reference(), other), "ack"),
        (body(SAMU, SAMU2), "message"),
    ):
        decision = decided(payload, ruled(ONE_WAY), key)
        assert isinstance(decision, Refuse) and decision.rule == ONE_WAY.name


@pytest.mark.parametrize(
    "in_force",
    (
        ruled(SharingRule("one-way", False)),
        ruled(ONE_WAY, clients=(SAMU, replace(SAMU2, blocked=True))),
    ),
    ids=("nothing may come the other way", "its recipient is blocked"),
)
def test_a_reply_in_a_forbidden_direction_is_refused_if_its_recipient_may_not_send_either(
    in_force: Rules,
) -> None:
    decision = decided(answer(SAMU2, reference()), in_force)
    assert isinstance(decision, Refuse) and decision.rule == "one-way"


@pytest.mark.parametrize(("to", "are_kept"), ((SDIS, False), (SAMU2, True)))
def test_amqp_ids_and_headers_of_a_health_sender_reach_only_health_recipients_in_its_vhost(
    to: Client, are_kept: bool
) -> None:
    given = delivery(body(SAMU, to), **PROPERTIES)
    decision = decide(given, in_force := ruled(), NOW)
    assert isinstance(decision, Forward)
    output = outputs.forward(given, decision, in_force, NOW)
    read = decoded(output.first, output.last)
    found = read.correlation_id, read.message_id, (read.headers or {}).get("tracestate")
    assert [each == SECRET for each in found] == [are_kept] * 3


# ---- references ----------------------------------------------------------------------------------


def test_each_acknowledgement_in_one_envelope_is_read_with_its_own_refused_flag() -> None:
    content = reference(distributionID="a_1"), reference(distributionID="a_2:hub-2", refused=True)
    facts = decided(answer(SAMU2, *content), ruled()).facts
    assert referenced(facts) == ["a_1", "a_2"]
    assert (facts.ack_refused, facts.more_references[0].refused) == (False, True)


def test_the_references_of_a_huge_acknowledgement_are_capped_to_fit_one_batch_of_events() -> None:
    content = (reference(distributionID=f"{number:0256}") for number in range(1700))
    facts = decided(answer(SAMU2, *content), rules(max_message_bytes=2**20)).facts
    assert 1000 < len(facts.more_references) < 1700
    assert BATCH_MAX_BYTES + REFERENCES_MAX_BYTES < 2**20 - 64 * 1024


@pytest.mark.parametrize(
    ("sent", "answered"), (("a_1", "\n  a_1\n"), ("a_1 ", "a_1"), (" a_é 1\n", "a_é 1"))
)
def test_an_id_is_compared_without_the_whitespace_that_xml_adds_or_removes(
    sent: str, answered: str
) -> None:
    assert decided(
        answer(SAMU2, reference(distributionID=answered)), ruled()
    ).facts.references == redact(sent)


@pytest.mark.parametrize("is_xml", (False, True))
@pytest.mark.parametrize(
    ("right", "wrong"),
    (
        (b"Actual", b"Bogus"),
        (b"2025-06-15T16", b"tomorrow"),
        (b"RECU", b"VU"),
        (b"fr.health.samu76", b"fr.health.x"),
    ),
)
def test_a_refused_acknowledgement_names_the_messages_that_it_answers(
    right: bytes, wrong: bytes, is_xml: bool
) -> None:
    payload = answer(
        SAMU2, reference(distributionID="a_1", step="RECU"), reference(distributionID="a_2")
    )
    written = pack().xml.write_message(payload) if is_xml else orjson.dumps(orjson.loads(payload))
    content_type = "application/xml" if is_xml else "application/json"
    decision = decided(written.replace(right, wrong), ruled(), content_type=content_type)
    assert isinstance(decision, Refuse)
    assert (decision.facts.kind, referenced(decision.facts)) == ("Ack", ["a_1", "a_2"])


@pytest.mark.parametrize(
    ("content", "right", "wrong"),
    (
        (reference(distributionID="a/1"), b'"Ack"', b'"Report"'),
        (reference(distributionID="a/1"), b'"Ack"', b'"ACK"'),
        (reference(distributionID="a/1", step="VU"), b"a/1", rb"a\/1"),
        (error(referencedDistributionID="a/1"), b"Actual", b"Bogus"),
    ),
)
def test_the_id_that_a_refused_reply_refers_to_is_read_whatever_its_kind_and_json_escapes(
    content: dict[str, Any], right: bytes, wrong: bytes
) -> None:
    decision = decided(answer(SAMU2, content).replace(right, wrong), ruled())
    assert isinstance(decision, Refuse) and referenced(decision.facts) == ["a/1"]


def test_the_address_fields_and_status_code_of_a_reply_leak_nothing_in_a_forbidden_direction() -> (
    None
):
    content = error(errorCode={"statusCode": 150017512, "statusString": "X"})
    address = {"explicitAddressScheme": "Dupont", "explicitAddressValue": SAMU2.id}
    payload = answer(
        SAMU2, content, kind="Error", descriptor={"language": "Dupont", "explicitAddress": address}
    )
    decision = decided(payload, ruled(ONE_WAY), "info")
    assert (
        isinstance(decision, Forward)
        and b"Dupont" not in decision.body
        and b"150017512" not in decision.body
    )


@pytest.mark.parametrize("blocked", (SAMU, SAMU2))
def test_no_reply_passes_in_a_forbidden_direction_if_either_client_is_blocked(
    blocked: Client,
) -> None:
    clients = tuple(replace(each, blocked=each is blocked) for each in CLIENTS)
    assert isinstance(decided(answer(SAMU2, reference()), ruled(ONE_WAY, clients=clients)), Refuse)


def test_a_reply_in_a_forbidden_direction_is_refused_for_a_remote_party_that_may_not_send() -> None:
    partner = replace(SDIS, id="fr.fire.hub", speaks_for=("fr.fire",))
    silent = SharingRule("silent", False, senders=(SDIS.id,))
    in_force = ruled(ONE_WAY, silent, clients=(SAMU, partner))
    assert isinstance(decided(answer(SDIS, reference()), in_force), Refuse)


def test_free_text_in_the_language_of_a_reply_does_not_pass_in_a_forbidden_direction() -> None:
    payload = answer(SAMU2, reference()).replace(b"fr-FR", SECRET.encode())
    made = decided(payload, ruled(ONE_WAY))
    assert orjson.loads(made.body)["descriptor"]["language"] == "und"
