"""What is refused in JSON: each refusal, its code, its cause, its reference,
and that nothing but the report comes of it."""

from collections.abc import Callable
from random import Random
from typing import Any

import pytest

from tests.support.hub import A2, BEHIND_PARTNER, PARTNER, POLICE, A, Hub, S
from tests.support.messages import Body, encoded, in_seconds, inner, message
from tests.support.party import UNAVAILABLE
from tests.support.perimeter import full
from tests.support.waiting import wait_until

pytestmark = pytest.mark.quick

pytest_plugins = ("tests.support.acceptance",)

XML = (
    '<?xml version="1.0" encoding="UTF-8"?>'
    '<edxlDistribution xmlns="urn:oasis:names:tc:emergency:EDXL:DE:2.0">'
    "<distributionID>{identifier}</distributionID><senderID>{sender}</senderID>"
    "<distributionKind>Report</distributionKind></edxlDistribution>"
)


def test_an_already_expired_message_is_refused_as_expired_before_routing(hub: Hub) -> None:
    a, b = hub.party(A), hub.party(A2)
    for seconds in (-0.5, -3600.0, -40 * 86_400.0):
        late = a.message(b, expires_in_seconds=seconds)
        a.send(late)
        a.reported(400, late["distributionID"], "dateTimeExpires")
    hub.quiet(a, b)


# ---- content types and bytes ---------------------------------------------------------------------


@pytest.mark.parametrize(
    "content_type", [None, "", "application/octet-stream", "text/plain", "application/jsonx"]
)
def test_a_message_with_an_unsupported_content_type_is_refused_as_content_type_not_allowed(
    hub: Hub, content_type: str | None
) -> None:
    a, b = hub.party(A), hub.party(A2)
    sent = a.message(b)
    a.send(sent, content_type=content_type)
    a.reported(101, sent["distributionID"], "application/json", "application/xml")
    hub.quiet(a, b)


def test_json_from_a_partner_hub_without_a_content_type_is_refused_as_bad_xml(
    hub: Hub,
) -> None:
    partner, a = hub.party(PARTNER), hub.party(A)
    sent = partner.message(a)
    partner.send(sent, content_type=None)
    partner.reported(300, sent["distributionID"])
    hub.quiet(partner, a)


def test_a_json_body_with_the_xml_content_type_is_refused_as_an_invalid_message(hub: Hub) -> None:
    a, b = hub.party(A), hub.party(A2)
    sent = a.message(b)
    a.send(sent, content_type="application/xml")
    a.reported(300, sent["distributionID"])
    hub.quiet(a, b)


def test_an_xml_body_with_the_json_content_type_is_refused_as_an_unrecognized_format(
    hub: Hub,
) -> None:
    a = hub.party(A)
    identifier = f"{A}_xml-1"
    a.send(XML.format(identifier=identifier, sender=A).encode())
    a.reported(102, identifier)
    hub.quiet(a)


def _latin_1(body: Body) -> bytes:
    return encoded(body).replace("Saint-Lô".encode(), "Saint-Lô".encode("latin-1"))


def _truncated(body: Body) -> bytes:
    return encoded(body)[:-200]


def _surrogate(body: Body) -> bytes:
    return encoded(body).replace("Saint-Lô".encode(), b"\xed\xa0\x80")


@pytest.mark.parametrize("spoil", [_latin_1, _truncated, _surrogate])
def test_malformed_json_is_refused_as_an_unrecognized_format_with_the_id_found_in_it(
    hub: Hub, spoil: Callable[[Body], bytes]
) -> None:
    a, b = hub.party(A), hub.party(A2)
    body = a.message(b)
    a.send(spoil(body))
    a.reported(102, body["distributionID"])
    hub.quiet(a, b)


@pytest.mark.parametrize(
    ("payload", "code"),
    [
        *(
            (payload, 300)
            for payload in (b"[]", b"null", b"{}", b'"distributionID"', b"[" * 100_000)
        ),
        *((payload, 102) for payload in (b"", b"\xff\xfe", b"\0", b"   ", b'{"a":' * 20_000)),
    ],
    ids=[
        "list",
        "null",
        "object",
        "string",
        "deep-list",
        "empty",
        "utf-16-mark",
        "nul",
        "blanks",
        "deep-object",
    ],
)
def test_a_body_without_an_id_is_refused_with_a_placeholder_id(
    hub: Hub, payload: bytes, code: int
) -> None:
    a = hub.party(A)
    a.send(payload)
    a.reported(code, UNAVAILABLE)
    hub.quiet(a)


# ---- the models ----------------------------------------------------------------------------------

ENVELOPE = (
    "distributionID",
    "senderID",
    "dateTimeSent",
    "dateTimeExpires",
    "distributionStatus",
    "distributionKind",
    "descriptor",
    "content",
)


@pytest.mark.parametrize("name", ENVELOPE)
def test_a_message_lacking_an_envelope_field_is_refused_as_invalid_with_the_field_path(
    hub: Hub, name: str
) -> None:
    a, b = hub.party(A), hub.party(A2)
    body = a.message(b)
    reference = body["distributionID"] if name != "distributionID" else UNAVAILABLE
    del body[name]
    a.send(body, key=a.key("message"))
    a.reported(300, reference, f"$.{name}")
    hub.quiet(a, b)


def test_a_refusal_names_every_missing_envelope_field(hub: Hub) -> None:
    a, b = hub.party(A), hub.party(A2)
    body = a.message(b)
    for name in ENVELOPE[1:6]:
        del body[name]
    del body["descriptor"]["language"]
    del body["descriptor"]["explicitAddress"]["explicitAddressValue"]
    a.send(body, key=a.key("message"))
    missing = [f"$.{name}" for name in ENVELOPE[1:6]]
    nested = ["$.descriptor.language", "$.descriptor.explicitAddress.explicitAddressValue"]
    a.reported(300, body["distributionID"], *missing, *nested)
    hub.quiet(a, b)


def _unknown_field(content: Body) -> str:
    content["createCase"]["location"]["colour"] = "blue"
    return "createCase.location.colour"


def _wrong_type(content: Body) -> str:
    content["createCase"]["location"]["city"]["name"] = 7
    return "createCase.location.city.name"


def _bad_code(content: Body) -> str:
    content["createCase"]["location"]["country"] = "ATLANTIS"
    return "createCase.location.country"


def _bad_pattern(content: Body) -> str:
    content["createCase"]["qualification"]["whatsHappen"]["code"] = "C2"
    return "createCase.qualification.whatsHappen.code"


def _missing(content: Body) -> str:
    del content["createCase"]["qualification"]["whatsHappen"]["label"]
    return "createCase.qualification.whatsHappen.label"


def _bad_date(content: Body) -> str:
    content["createCase"]["creation"] = "2024-13-01T00:00:00+01:00"
    return "createCase.creation"


CONTENT = "$.content[0].jsonContent.embeddedJsonContent.message."
SPOILT = (_unknown_field, _wrong_type, _bad_code, _bad_pattern, _missing, _bad_date)


@pytest.mark.parametrize("spoil", SPOILT)
def test_a_refusal_gives_the_path_of_an_invalid_field_but_not_its_value(
    hub: Hub, spoil: Callable[[Body], str]
) -> None:
    a, b = hub.party(A), hub.party(A2)
    body = a.message(b)
    path = spoil(inner(body))
    a.send(body)
    error = a.reported(300, body["distributionID"], CONTENT + path)
    assert "ATLANTIS" not in error["errorCause"] and "blue" not in error["errorCause"], (
        "a value of the payload"
    )
    hub.quiet(a, b)


def test_a_refusal_lists_all_schema_errors_of_the_content(hub: Hub) -> None:
    a, b = hub.party(A), hub.party(A2)
    body = a.message(b)
    paths = [
        CONTENT + spoil(inner(body))
        for spoil in (_unknown_field, _wrong_type, _bad_code, _bad_pattern)
    ]
    a.send(body)
    a.reported(300, body["distributionID"], *paths)
    hub.quiet(a, b)


def _no_use_case(body: Body) -> None:
    del inner(body)["createCase"]


def _an_unknown_use_case(body: Body) -> None:
    inner(body)["createWonder"] = inner(body).pop("createCase")


def _two_use_cases(body: Body) -> None:
    inner(body)["reference"] = {"distributionID": "fr.health.x_1", "step": "RECU"}


def _a_second_element_without(body: Body) -> None:
    body["content"].append({"jsonContent": {"embeddedJsonContent": {"message": {}}}})


@pytest.mark.parametrize(
    "spoil", [_no_use_case, _an_unknown_use_case, _two_use_cases, _a_second_element_without]
)
def test_content_without_exactly_one_known_message_type_is_refused_as_invalid(
    hub: Hub, spoil: Callable[[Body], None]
) -> None:
    a, b = hub.party(A), hub.party(A2)
    body = a.message(b)
    spoil(body)
    a.send(body)
    a.reported(300, body["distributionID"], "$.content")
    hub.quiet(a, b)


# ---- who sends -----------------------------------------------------------------------------------


@pytest.mark.parametrize("sender", [A2, S, "fr.health.hub.samu0500", "fr.health.hub"])
def test_a_sender_id_that_differs_from_the_routing_key_is_refused_as_an_inconsistent_sender(
    hub: Hub, sender: str
) -> None:
    a, b, others = hub.party(A), hub.party("fr.health.samu001"), (hub.party(A2), hub.party(S))
    body = message(sender, b.id)
    a.send(body)
    a.reported(200, body["distributionID"], A)
    hub.quiet(a, b, *others)


@pytest.mark.parametrize("mode", [1, None])
def test_a_transient_message_from_a_health_service_is_refused_for_its_delivery_mode(
    hub: Hub, mode: int | None
) -> None:
    a, b = hub.party(A), hub.party(S)
    body = a.message(b)
    a.send(body, delivery_mode=mode)
    a.reported(100, body["distributionID"], "delivery_mode")
    hub.quiet(a, b)


def test_a_transient_message_from_a_partner_hub_is_forwarded_and_logged(
    hub: Hub,
) -> None:
    partner, a = hub.party(PARTNER), hub.party(A)
    body = partner.message(a)
    sent = partner.send(body, delivery_mode=1)
    a.receives(sent)
    hub.wait_event("forwarded", distribution_id=body["distributionID"], not_persistent=True)
    hub.quiet(partner, a)


@pytest.mark.parametrize(
    "identifier",
    ["{other}_1", "{id}-1", "{id}", "1", "", "{upper}_1", " {id}_1", "x{id}_1"],
    ids=str,
)
def test_a_message_whose_id_does_not_start_with_the_sender_id_is_refused_as_invalid(
    hub: Hub, identifier: str
) -> None:
    a, b = hub.party(A), hub.party(S)
    identifier = identifier.format(id=A, other=A2, upper=A.upper())
    a.send(a.message(b, identifier=identifier))
    a.reported(300, identifier or UNAVAILABLE, "distributionID", f"{A}_")
    hub.quiet(a, b)


@pytest.mark.parametrize("kind", ["Report", "Ack"])
def test_a_message_to_an_unknown_recipient_is_refused_as_unroutable(hub: Hub, kind: str) -> None:
    a = hub.party(A)
    for recipient in ("fr.health.nobody", "fr.health.hub", "fr.fire.nexsis.sdis-51"):
        body = a.message(recipient, kind)
        a.send(body)
        a.reported(501, body["distributionID"], f"{recipient} is unknown")
    hub.quiet(a)


@pytest.mark.parametrize(
    "recipient",
    ["", " ", "a" * 300, "é" * 200, "fr.health.\0", "#", "*", f"dispatch.{A}", "hub.parked"],
)
def test_a_message_with_a_malformed_recipient_id_is_refused_as_unroutable(
    hub: Hub, recipient: str
) -> None:
    a = hub.party(A)
    body = a.message(recipient)
    a.send(body)
    a.reported(501, body["distributionID"])
    hub.quiet(a)


@pytest.mark.parametrize(
    "recipient", [S, "fr.fire.nobody", "fr.health", "fr.healthy.x", "xfr.health.y"]
)
def test_a_message_neither_from_nor_to_a_health_service_is_refused_as_unroutable(
    hub: Hub, recipient: str
) -> None:
    police, fire = hub.party(POLICE), hub.party(S)
    body = police.message(recipient)
    police.send(body)
    police.reported(501, body["distributionID"], "fr.health.")
    hub.quiet(police, fire)


def test_an_unroutable_partner_message_without_an_id_is_reported_with_a_placeholder(
    hub: Hub,
) -> None:
    partner = hub.party(PARTNER)
    partner.send(partner.message("fr.health.nobody", identifier=""))
    partner.reported(501, UNAVAILABLE, "fr.health.nobody is unknown")
    hub.quiet(partner)


@pytest.mark.parametrize("sender", [PARTNER, *BEHIND_PARTNER])
def test_a_partner_hub_may_send_on_behalf_of_its_listed_senders(hub: Hub, sender: str) -> None:
    partner, a = hub.party(PARTNER), hub.party(A)
    a.receives(partner.send(message(sender, A)))
    # Its own ids are its own matter.
    a.receives(partner.send(message(sender, A, identifier=f"case-{sender}")))
    hub.quiet(partner, a)


@pytest.mark.parametrize(
    "sender",
    ["fr.police.pn76", A, "fr.firefly.x", "fr.fire", "fr.fire.sdis34", "fr.health.hub", ""],
)
def test_a_partner_hub_message_for_an_unlisted_sender_is_refused_as_an_inconsistent_sender(
    hub: Hub, sender: str
) -> None:
    partner, a = hub.party(PARTNER), hub.party(A)
    body = message(sender, A)
    partner.send(body)
    partner.reported(200, body["distributionID"], *BEHIND_PARTNER)
    hub.quiet(partner, a)


def test_a_partner_hub_posing_as_another_client_is_refused_as_an_inconsistent_sender(
    hub: Hub,
) -> None:
    partner, a, police = hub.party(PARTNER), hub.party(A), hub.party(POLICE)
    body = message(POLICE, A)
    partner.send(body)
    partner.reported(200, body["distributionID"], POLICE, "another client")
    hub.quiet(partner, a, police)


@pytest.mark.parametrize(
    ("kind", "used", "right"),
    [("Report", "ack", "message"), ("Ack", "info", "ack"), ("Cancel", "info", "message")],
)
def test_a_message_whose_routing_key_does_not_match_its_kind_is_refused_as_invalid(
    hub: Hub, kind: str, used: str, right: str
) -> None:
    a, b = hub.party(A), hub.party(S)
    body = a.message(b, kind)
    a.send(body, key=a.key(used))
    a.reported(300, body["distributionID"], kind, f".{used}", f".{right}")
    hub.quiet(a, b)


@pytest.mark.parametrize(
    ("recipient", "used", "code"), [("fr.health.nobody", "info", 501), (S, "message", 300)]
)
def test_a_refused_error_report_is_parked_and_not_answered(
    hub: Hub, recipient: str, used: str, code: int
) -> None:
    """Two programs that answer each report by a report would never end."""
    a, b = hub.party(A), hub.party(S)
    body = a.message(recipient, "Error")
    a.send(body, key=a.key(used))
    parked = hub.wait_event("parked", distribution_id=body["distributionID"])
    assert (parked["status_code"], parked["reason"]) == (code, "report_refused")
    assert body["distributionID"] in hub.hubex("parked", "list", "--config", str(hub.config)).stdout
    assert hub.hubex("parked", "replay", "--all", "--config", str(hub.config)).returncode == 0
    wait_until(
        "it is parked again",
        lambda: len(hub.events("parked", distribution_id=body["distributionID"])) == 2,
    )
    assert hub.clear() == {"hub.parked": 1}
    hub.quiet(a, b)


# ---- the order of the checks ---------------------------------------------------------------------

Spoil = Callable[[Body, dict[str, Any]], None]


def _type(body: Body, how: dict[str, Any]) -> None:
    how["content_type"] = None


def _invalid(body: Body, how: dict[str, Any]) -> None:
    del body["dateTimeSent"]


def _nobody_of_health(body: Body, how: dict[str, Any]) -> None:
    body["senderID"] = "fr.fire.x"
    body["descriptor"]["explicitAddress"]["explicitAddressValue"] = S


def _sender(body: Body, how: dict[str, Any]) -> None:
    body["senderID"] = A2


def _transient(body: Body, how: dict[str, Any]) -> None:
    how["delivery_mode"] = 1


def _prefix(body: Body, how: dict[str, Any]) -> None:
    body["distributionID"] = "of-nobody"


def _late(body: Body, how: dict[str, Any]) -> None:
    body["dateTimeExpires"] = in_seconds(-5)


def _no_inbox(body: Body, how: dict[str, Any]) -> None:
    body["descriptor"]["explicitAddress"]["explicitAddressValue"] = "fr.health.nobody"


ORDER: list[tuple[Spoil, int]] = [
    (_type, 101),
    (_invalid, 300),
    (_nobody_of_health, 501),
    (_sender, 200),
    (_transient, 100),
    (_prefix, 300),
    (_late, 400),
    (_no_inbox, 501),
]


@pytest.mark.parametrize(
    "first", range(len(ORDER) - 1), ids=[spoil.__name__ for spoil, _ in ORDER[:-1]]
)
def test_a_message_with_several_errors_is_refused_for_the_first_check_in_protocol_order(
    hub: Hub, first: int
) -> None:
    """A message with a fault and all that are checked after it is refused for the first."""
    a, b = hub.party(A), hub.party(S)
    body = a.message(b)
    how: dict[str, Any] = {}
    # The last ones first: of two spoilers of one field the earlier check's stays.
    for spoil, _ in reversed(ORDER[first:]):
        spoil(body, how)
    if ORDER[first][0] is _sender:
        # The wrong sender of the case before would be no health actor either.
        body["senderID"] = A2
    a.send(body, **how)
    a.reported(ORDER[first][1], body["distributionID"])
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
    node = hub.pack._use_cases["createCaseHealth"].node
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
