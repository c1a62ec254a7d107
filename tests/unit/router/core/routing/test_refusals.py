"""Tests each check of the protocol: its order, what it refuses, its error code and its text."""

from typing import Any

import orjson
import pytest
from msgspec.structs import replace

from router import names
from router.core.directory.clients import Client, Format, Ordering
from router.core.protocol.error_codes import Code, cause
from router.core.protocol.message_ids import redact
from router.core.routing.decide import decide
from router.core.routing.decisions import Decision, Forward, Refuse
from router.core.routing.parking import park
from router.core.routing.refusals import unroutable
from tests.support.decisions import KEY, REFERENCE, RULES, decided, forwarded, refused
from tests.support.repeated import Place, doubled
from tests.unit.router.core.making import (
    CLIENTS,
    DAY_SECONDS,
    MAX_MESSAGE_BYTES,
    NOW,
    POLICE,
    SAMU,
    SAMU2,
    SDIS,
    EasyPack,
    body,
    delivery,
    envelope,
    pack,
    reference,
    rules,
    when,
)


class Case:
    """A message with one defect. Two cases can be combined into a message with both defects."""

    def __init__(self, code: int, says: str, key: str | None = None, **changes: Any) -> None:
        self.code, self.says, self.key = code, says, key
        self.properties = {
            name: changes.pop(name) for name in ("content_type", "delivery_mode") if name in changes
        }
        self.changes = changes


def addressed(value: str) -> dict[str, Any]:
    return {
        "language": "fr-FR",
        "explicitAddress": {"explicitAddressScheme": "hubex", "explicitAddressValue": value},
    }


NO_ACTOR = {"senderID": "fr.police.x", "descriptor": addressed("fr.fire.y")}
IN_ORDER = {
    "content type": Case(101, cause("content_type"), content_type="text/plain"),
    "envelope": Case(300, "$.distributionStatus", distributionStatus="Perhaps"),
    "no health actor": Case(501, cause("no_own_actor", force="fr.health."), **NO_ACTOR),
    "sender": Case(200, cause("sender", client=SAMU.id), senderID=SAMU2.id),
    "persistent": Case(100, cause("not_persistent"), delivery_mode=1),
    "prefix": Case(300, cause("id_prefix", prefix=f"{SAMU.id}_"), distributionID="other_1"),
    "kind": Case(
        300,
        cause("kind_of_key", kind="Report", used="ack", wanted="message"),
        key=SAMU.publish_keys[1],
        distributionKind="Report",
    ),
    "error kind": Case(
        300,
        cause("error_kind", use_case="RC-REF"),
        key=SAMU.publish_keys[2],
        distributionKind="Error",
    ),
    "expiry": Case(400, cause("expired", now="2025-06-15 15:06:40 UTC"), dateTimeExpires=when(-1)),
}


def judged(*cases: Case) -> Refuse:
    changes: dict[str, Any] = {}
    properties: dict[str, Any] = {}
    key = KEY
    for case in reversed(cases):
        changes.update(case.changes)
        properties.update(case.properties)
        key = case.key or key
    return refused(body(**changes), key, **properties)


@pytest.mark.parametrize("name", IN_ORDER)
def test_each_message_check_refuses_with_its_error_code_and_reason(name: str) -> None:
    case = IN_ORDER[name]
    decision = judged(case)
    assert decision.code == case.code and case.says in decision.cause
    assert (decision.client, decision.client_id) == (SAMU, SAMU.id)
    assert decision.reference == case.changes.get("distributionID", REFERENCE)


@pytest.mark.parametrize(
    "first, second", [(a, b) for at, a in enumerate(IN_ORDER) for b in list(IN_ORDER)[at + 1 :]]
)
def test_a_message_that_fails_two_checks_is_refused_by_the_earlier_one(
    first: str, second: str
) -> None:
    """If both cases change the same field, the first case's value is used.

    A message without a health actor also has a wrong sender.
    """
    decision = judged(IN_ORDER[first], IN_ORDER[second])
    assert decision.code == IN_ORDER[first].code and IN_ORDER[first].says in decision.cause


def test_a_message_that_fails_all_checks_is_refused_by_the_first() -> None:
    decision = judged(*IN_ORDER.values())
    assert decision.code == 101 and decision.reference == "other_1"


@pytest.mark.parametrize("seconds", (0, -1, -DAY_SECONDS))
def test_an_expired_message_is_refused_as_expired_before_routing(seconds: float) -> None:
    decision = refused(body(dateTimeExpires=when(seconds)))
    assert (decision.code, decision.reference) == (Code.EXPIRED_MESSAGE_BEFORE_ROUTING, REFERENCE)


@pytest.mark.parametrize(
    "content_type",
    (
        None,
        "application/octet-stream",
        "text/xml",
        "application/jsonx",
        "json",
        ";application/json",
    ),
)
def test_a_missing_or_unsupported_content_type_is_refused_as_content_type_not_allowed(
    content_type: str | None,
) -> None:
    decision = refused(body(), content_type=content_type)
    assert (decision.code, decision.reference) == (Code.NOT_ALLOWED_CONTENT_TYPE, REFERENCE)


@pytest.mark.parametrize(
    "content_type", (None, "text/xml", "text/plain", "application/octet-stream")
)
def test_a_body_without_a_supported_content_type_is_read_as_xml_only_if_another_force_sent_it(
    content_type: str | None,
) -> None:
    sent = body(SDIS, SAMU)
    decision = forwarded(
        pack().xml.write_message(sent), SDIS.publish_keys[0], content_type=content_type
    )
    assert (decision.body, decision.converted_to) == (sent, Format.JSON)
    assert (
        refused(sent, SDIS.publish_keys[0], content_type=content_type).code == Code.INVALID_MESSAGE
    )
    assert refused(body(), content_type=content_type).code == Code.NOT_ALLOWED_CONTENT_TYPE


@pytest.mark.parametrize(
    "payload, content_type, code",
    (
        (body(), "application/xml", 300),
        (
            b"<edxlDistribution><distributionID>fr.health.hub.samu050_1</distributionID>",
            "application/json",
            102,
        ),
    ),
)
def test_a_body_that_does_not_match_its_content_type_is_refused_with_its_id(
    payload: bytes, content_type: str, code: int
) -> None:
    decision = refused(payload, content_type=content_type)
    assert (decision.code, decision.reference, decision.client) == (code, REFERENCE, SAMU)


@pytest.mark.parametrize(
    "payload, found",
    (
        (b"", names.NO_REFERENCE),
        (b"\xff\xfe\x00", names.NO_REFERENCE),
        (b"\xef\xbb\xbf" + body(), REFERENCE),
        (body().replace(b"fr-FR", b"fr-\xe9"), REFERENCE),
        (body().replace(b"hubex", b"hub\xe9x", 1), REFERENCE),
        (body()[:-1], REFERENCE),
        (body()[: len(body()) // 2], REFERENCE),
        (body() + b"}", REFERENCE),
        (body().replace(b'"Actual"', b"Actual"), REFERENCE),
        (
            body(content=None)[:-1] + b',"content":' + b"[" * 20_000 + b"]" * 20_000 + b"}",
            REFERENCE,
        ),
        (b'{"content":1e999,' + body()[1:], REFERENCE),
        (b'{"content":"\xff",' + body()[1:], REFERENCE),
        (b'{"\\u0063ontent":1e999,' + body()[1:], REFERENCE),
    ),
)
def test_invalid_json_is_refused_as_unrecognised_format_with_any_id_found_in_it(
    payload: bytes, found: str
) -> None:
    decision = refused(payload)
    assert (decision.code, decision.reference, decision.client) == (
        Code.UNRECOGNIZED_MESSAGE_FORMAT,
        found,
        SAMU,
    )


@pytest.mark.parametrize(
    "payload, found",
    (
        (b"[]", names.NO_REFERENCE),
        (b"null", names.NO_REFERENCE),
        (b"{}", names.NO_REFERENCE),
        (b"[" + body() + b"]", REFERENCE),
        (b"[" * 100_000, names.NO_REFERENCE),  # too many values: it is not parsed at all
    ),
)
def test_json_that_is_not_a_message_is_refused_as_invalid_with_any_id_found_in_it(
    payload: bytes, found: str
) -> None:
    decision = refused(payload)
    assert (decision.code, decision.reference, decision.client) == (
        Code.INVALID_MESSAGE,
        found,
        SAMU,
    )


REQUIRED = sorted(envelope())


@pytest.mark.parametrize("field", REQUIRED)
def test_a_refusal_names_the_missing_envelope_field(field: str) -> None:
    decision = refused(body(**{field: None}))
    assert decision.code == Code.INVALID_MESSAGE and field in decision.cause
    # "Failing that, found in the raw bytes": there it is the id that the RC-REF inside refers to.
    assert decision.reference == (
        "fr.fire.nexsis.sdis-50_1" if field == "distributionID" else REFERENCE
    )


def test_a_refusal_names_all_missing_fields_in_french_and_english() -> None:
    decision = refused(
        body(distributionStatus=None, distributionKind=None, dateTimeSent=None, descriptor={})
    )
    for half in decision.cause.split(" / "):
        for field in (
            "distributionStatus",
            "distributionKind",
            "dateTimeSent",
            "explicitAddress",
            "language",
        ):
            assert field in half
    assert "obligatoire" in decision.cause and "required" in decision.cause


SPOILT = {
    "unknown field": (reference(surprise="secret value"), "reference.surprise"),
    "wrong type": (reference(refused="secret value"), "reference.refused"),
    "bad code": (reference(step="SECRET VALUE"), "reference.step"),
}


@pytest.mark.parametrize("name", SPOILT)
def test_a_refusal_gives_the_path_of_an_invalid_field_but_not_its_value(name: str) -> None:
    element, path = SPOILT[name]
    decision = refused(body(content=[element]))
    assert (decision.code, decision.reference) == (Code.INVALID_MESSAGE, REFERENCE)
    assert f"$.content[0].jsonContent.embeddedJsonContent.message.{path}" in decision.cause
    assert "secret" not in decision.cause.lower()
    assert decision.facts.distribution_id == REFERENCE


def test_a_refusal_lists_all_schema_errors_of_the_content() -> None:
    element = reference(surprise=1, step="x", refused="y")
    message = element["jsonContent"]["embeddedJsonContent"]["message"]
    message["sentAt"] = "2025-06-15T15:06:40Z"  # the model wants an offset in digits
    text = refused(body(content=[element])).cause
    for path in ("sentAt", "reference.surprise", "reference.step", "reference.refused"):
        assert path in text
    elements = [reference(), reference(step="x"), reference(refused=1)]
    text = refused(body(content=elements)).cause
    assert "$.content[1]" in text and "$.content[2]" in text and "$.content[0]" not in text


def test_content_without_exactly_one_message_type_is_refused_as_invalid() -> None:
    none, two = reference(), reference()
    del none["jsonContent"]["embeddedJsonContent"]["message"]["reference"]
    two["jsonContent"]["embeddedJsonContent"]["message"]["error"] = {}
    for content in ([none], [two], [reference(), none], [], {}, "x", [7]):
        decision = refused(body(content=content))
        assert (decision.code, decision.reference) == (Code.INVALID_MESSAGE, REFERENCE)
        assert decision.cause.count(" / ") >= 1


def test_a_forged_sender_id_is_refused_as_sender_mismatch_to_the_owner_of_the_routing_key() -> None:
    decision = refused(body(SAMU2, SDIS))
    assert (decision.code, decision.client, decision.client_id) == (
        Code.SENDER_INCONSISTENCY,
        SAMU,
        SAMU.id,
    )
    assert decision.reference == f"{SAMU2.id}_1"


@pytest.mark.parametrize("first", (False, True))
@pytest.mark.parametrize("escaped", (False, True))
def test_a_duplicate_json_key_is_refused_as_invalid_and_named_in_the_report(
    escaped: bool, first: bool
) -> None:
    """A recipient that used the other value could see another sender, or a forbidden use case."""
    address: Place = ("descriptor", "explicitAddress", "explicitAddressValue")
    message: Place = ("content", 0, "jsonContent", "embeddedJsonContent", "message")
    for place, again in (
        (("senderID",), SAMU2.id),
        (address, SAMU2.id),
        (message, {}),
        (("content",), []),
    ):
        decision = refused(doubled(envelope(), place, again, escaped=escaped, first=first))
        assert (
            decision.code == 300
            and f"{place[-1]}: field that stands more than once" in decision.cause
        )


def test_an_envelope_with_reordered_keys_or_escapes_is_forwarded_unchanged() -> None:
    turned = dict(reversed(envelope().items()))
    for payload in (orjson.dumps(turned), body().replace(b'"hubex"', rb'"\"hub\u0065x\""')):
        assert forwarded(payload).body == payload


def test_a_transient_message_from_a_health_client_is_refused() -> None:
    for mode in (None, 1):
        assert refused(body(), delivery_mode=mode).code == Code.DELIVERY_MODE_INCONSISTENCY


@pytest.mark.parametrize(
    "identifier", ("other_1", SAMU.id, f"{SAMU.id}-1", f"x{SAMU.id}_1", f"{SAMU.id}0_1", "")
)
def test_a_health_message_whose_id_does_not_start_with_the_sender_id_is_refused(
    identifier: str,
) -> None:
    decision = refused(body(distributionID=identifier))
    assert decision.code == Code.INVALID_MESSAGE and f"{SAMU.id}_" in decision.cause


def test_a_message_returned_as_unroutable_is_refused_as_unroutable() -> None:
    decision = forwarded(body(SAMU, SDIS))
    back = unroutable(decision)
    assert (back.code, back.client, back.reference) == (Code.UNROUTABLE_MESSAGE, SAMU, REFERENCE)
    assert back.cause == cause("no_inbox", queue=SDIS.inbox("message"))
    assert back.facts == decision.facts


@pytest.mark.parametrize(
    "recipient",
    (
        "fr.health.nowhere",
        "",
        "*",
        "#",
        "hub.parked",
        "fr.x\x00",
        "fr.\u2028é",
        "fr.health." + "é" * 300,
    ),
)
def test_a_message_to_an_unknown_recipient_is_refused_as_unroutable(recipient: str) -> None:
    decision = refused(body(SAMU, recipient))
    assert decision.code == Code.UNROUTABLE_MESSAGE and len(decision.facts.recipient) <= 256
    assert decision.cause == cause("unknown_recipient", recipient=recipient[:256])


@pytest.mark.parametrize("recipient", ("fr.fire.y", "fr.healthy.y", "fr.health", "xfr.health.y"))
def test_a_message_with_neither_a_health_sender_nor_a_health_recipient_is_unroutable(
    recipient: str,
) -> None:
    decision = refused(body(POLICE, recipient), POLICE.publish_keys[0])
    assert (decision.code, decision.cause) == (
        Code.UNROUTABLE_MESSAGE,
        cause("no_own_actor", force="fr.health."),
    )
    assert decision.client is POLICE


@pytest.mark.parametrize(
    "kind, key_kind", (("Report", "ack"), ("Ack", "message"), ("Error", "ack"), ("Cancel", "info"))
)
def test_a_routing_key_that_does_not_match_the_message_kind_is_refused_as_invalid(
    kind: str, key_kind: str
) -> None:
    decision = refused(body(distributionKind=kind), f"{SAMU.id}.out.{key_kind}")
    assert decision.code == Code.INVALID_MESSAGE
    assert kind in decision.cause and f".{key_kind}" in decision.cause


def test_a_message_with_a_cc_header_is_refused_as_sender_mismatch_before_any_other_check() -> None:
    for copies in (["fr.health.samu76.out.message"], [], "x"):
        for payload, content_type in ((body(), "application/json"), (b"not json", "text/plain")):
            decision = refused(payload, headers={"CC": copies}, content_type=content_type)
            assert (decision.code, decision.cause) == (Code.SENDER_INCONSISTENCY, cause("copies"))


@pytest.mark.parametrize("priority", (None, 4, 5, 255))
def test_no_priority_is_refused_even_in_strict_order(priority: int | None) -> None:
    strict = rules(EasyPack(), (replace(SAMU, ordering=Ordering.STRICT), SDIS))
    assert isinstance(decide(delivery(body(), priority=priority), strict, NOW), Forward)
    assert forwarded(body(), priority=priority)


@pytest.mark.parametrize(
    "recipient", (SDIS.id, "fr.police.cic50"), ids=("a client", "behind a partner hub")
)
def test_a_body_above_the_size_limit_of_its_recipient_is_refused_as_unroutable(
    recipient: str,
) -> None:
    payload = body(SAMU, recipient)
    reader = (
        SDIS
        if recipient == SDIS.id
        else Client("fr.police.hub", format=Format.JSON, speaks_for=("fr.police",))
    )

    def decided_by(limit_bytes: int) -> Decision:
        return decide(
            delivery(payload),
            rules(EasyPack(), (SAMU, replace(reader, max_message_bytes=limit_bytes))),
            NOW,
        )

    assert isinstance(decided_by(len(payload)), Forward)
    decision = decided_by(len(payload) - 1)
    assert isinstance(decision, Refuse) and decision.code is Code.UNROUTABLE_MESSAGE
    assert f"{reader.id} accepts at most {len(payload) - 1} bytes" in decision.cause


def test_a_body_above_the_size_limit_of_the_hub_is_refused_as_invalid() -> None:
    at_most = body().ljust(MAX_MESSAGE_BYTES)
    assert len(at_most) == MAX_MESSAGE_BYTES and forwarded(at_most)
    decision = refused(at_most + b" ")
    assert (decision.code, decision.cause) == (300, cause("too_large", limit=MAX_MESSAGE_BYTES))
    assert decision.reference.startswith(REFERENCE) and len(decision.reference) <= 256


def test_a_message_with_unreadable_properties_is_refused_as_invalid() -> None:
    decision = refused(body(), raw=b"\xff\xff")
    assert (decision.code, decision.cause, decision.reference) == (
        300,
        cause("properties"),
        REFERENCE,
    )


def test_overlong_ids_are_truncated_to_256_characters_in_logs_and_reports() -> None:
    long = f"{SAMU.id}_" + "e" * 400
    assert forwarded(body(distributionID=long[:256])).facts.distribution_id == long[:256]
    assert len(refused(body(distributionID=long, dateTimeExpires=when(-1))).reference) == 256
    too_long = refused(body(distributionID=long * 100))
    assert too_long.reference == too_long.facts.distribution_id == long[:256]


def test_a_free_text_id_is_redacted_in_logs_but_kept_in_the_report_to_its_sender() -> None:
    sentence = f"{SAMU.id}_M. Dupont Jean, douleur thoracique"
    decision = forwarded(body(distributionID=sentence))
    assert decision.facts.distribution_id == redact(sentence) != sentence
    assert unroutable(decision).reference == sentence
    assert park(delivery(body()), RULES, "x", decision.facts).reference == sentence
    expired = refused(body(distributionID=sentence, dateTimeExpires=when(-1)))
    assert (expired.reference, expired.facts.distribution_id) == (sentence, redact(sentence))
    recipient = "fr.health.M. Dupont"
    address = {"explicitAddressScheme": "hubex", "explicitAddressValue": recipient}
    stranger = refused(body(descriptor={"language": "fr-FR", "explicitAddress": address}))
    assert (
        stranger.facts.recipient == redact(recipient)
        and stranger.facts.distribution_id == REFERENCE
    )
    answer = body(distributionKind="Ack").replace(f"{SDIS.id}_1".encode(), b"Mme Durand")
    assert decided(answer).facts.references == redact("Mme Durand")


def test_a_registered_client_id_with_unusual_characters_is_not_redacted() -> None:
    odd = Client("fr.health.samu+é")
    address = {"explicitAddressScheme": "hubex", "explicitAddressValue": odd.id}
    payload = body(descriptor={"language": "fr-FR", "explicitAddress": address})
    assert decide(delivery(payload), rules(clients=(*CLIENTS, odd)), NOW).facts.recipient == odd.id
