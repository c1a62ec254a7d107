"""Tests clients whose force and key do not follow from their id (docs/protocol.md#names)."""

from typing import Any

import orjson
import pytest
from msgspec.structs import replace

from router import names
from router.core.directory.clients import Client, Format, Naming, Ordering, Rule, faults_of
from router.core.directory.sharing import Sharing, SharingPolicy, SharingRule
from router.core.directory.vhost_view import Directory
from router.core.publishing import outputs
from router.core.routing.decide import decide
from router.core.routing.decisions import Decision, Forward, Refuse
from router.core.routing.delivery import Role
from router.core.routing.parking import park
from tests.support.conversions import SAMPLES
from tests.unit.router.conversions.making import whole
from tests.unit.router.core.making import (
    NOW,
    SAMU,
    body,
    decoded,
    delivery,
    error,
    report_for,
    rules,
)

NEXSIS = Client(
    "fr.health.fire",
    naming=Naming.FLAT,
    format=Format.JSON,
    key="fr.fire.sga",
    force="fr.fire",
    speaks_for=("fr.fire", "fr.cisu"),
)
SDIS = "fr.fire.sdisZ"
CLIENTS = (SAMU, NEXSIS)


def decided(payload: bytes, client: Client = SAMU, kind: int = 0, **changes: Any) -> Decision:
    return decide(
        delivery(payload, client.publish_keys[kind]), rules(clients=CLIENTS, **changes), NOW
    )


def test_a_client_with_a_health_id_may_be_a_partner_hub_only_if_configured_as_another_force() -> (
    None
):
    assert faults_of(CLIENTS) == ()
    assert {fault.rule for fault in faults_of((replace(NEXSIS, force=""),))} == {Rule.SPEAKS_FOR}


@pytest.mark.parametrize("recipient", (SDIS, NEXSIS.id))
def test_a_case_loses_its_custom_key_value_pairs_for_a_fire_service_that_has_a_health_id(
    recipient: str,
) -> None:
    case = SAMPLES["RC-EDA"]["createCase"] | {
        "additionalInformation": {"customMap": [{"key": "k", "value": "Dupont"}]}
    }
    decision = decided(whole({"createCase": case}, SAMU.id, recipient, f"{SAMU.id}_1"))
    assert isinstance(decision, Forward) and decision.queue == "fr.health.fire.message"
    assert b"Dupont" not in decision.body


@pytest.mark.parametrize("recipient", (SDIS, NEXSIS.id))
def test_an_error_report_loses_its_texts_for_a_fire_service_client_that_has_a_health_id(
    recipient: str,
) -> None:
    decision = decided(
        body(SAMU, recipient, distributionKind="Error", content=[error(errorCause="Dupont")]),
        kind=2,
    )
    assert isinstance(decision, Forward) and b"Dupont" not in decision.body


@pytest.mark.parametrize(
    ("sender", "recipient"), ((SDIS, NEXSIS.id), (NEXSIS.id, SDIS), (NEXSIS.id, NEXSIS.id))
)
def test_a_fire_service_client_with_a_health_id_cannot_send_to_other_fire_services(
    sender: str, recipient: str
) -> None:
    decision = decided(body(sender, recipient), NEXSIS)
    assert isinstance(decision, Refuse) and "is of this hub's force" in decision.cause


@pytest.mark.parametrize("recipient", (SDIS, NEXSIS.id))
@pytest.mark.parametrize(
    "policy",
    (
        (SharingRule("no", False, recipients=("fr.fire.*",)),),
        (SharingRule("health", True, recipients=("fr.health.*",)), SharingRule("no", False)),
    ),
)
def test_the_sharing_policy_matches_a_client_by_its_configured_emergency_service(
    policy: tuple[SharingRule, ...], recipient: str
) -> None:
    decision = decided(body(SAMU, recipient), sharing=Sharing(SharingPolicy(rule=policy), CLIENTS))
    assert isinstance(decision, Refuse) and decision.rule == "no"


def test_copies_of_a_message_sent_with_a_custom_routing_key_carry_the_client_id() -> None:
    given, in_use = delivery(body(SDIS, SAMU), "fr.fire.sga"), rules(clients=CLIENTS)
    given.decision = decision = decide(given, in_use, NOW)
    assert isinstance(decision, Forward)
    parked = outputs.build_parked_copy(given, park(given, in_use, "poison"), in_use, NOW)
    for copy in (
        outputs.forward(given, decision, in_use, NOW),
        outputs.retry(given, "why", NOW),
        parked,
    ):
        assert copy is not None
        headers = decoded(copy.first, copy.last).headers
        assert headers is not None and headers[names.HEADER_CLIENT] == NEXSIS.id
        back = delivery(copy.body, "dispatch.00", exchange=names.SHARD_EXCHANGE, headers=headers)
        assert isinstance(decide(back, in_use, NOW), Forward)


def test_a_dead_letter_is_reported_to_its_original_sender_when_the_routing_key_is_custom() -> None:
    headers = {
        names.HEADER_CLIENT: NEXSIS.id,
        "x-death": [{"reason": "expired", "queue": SAMU.inboxes[0]}],
    }
    dead = delivery(
        body(SDIS, SAMU), "q", role=Role.DEAD_INBOX, exchange=names.DEAD_INBOX, headers=headers
    )
    refused = decide(dead, in_use := rules(clients=CLIENTS), NOW)
    assert isinstance(refused, Refuse)
    report = report_for(dead, refused, in_use, NOW)
    assert report is not None and report.queue == "fr.health.fire.info"
    assert (
        orjson.loads(report.body)["descriptor"]["explicitAddress"]["explicitAddressValue"] == SDIS
    )


def test_a_former_custom_routing_key_still_maps_to_its_client() -> None:
    now = replace(NEXSIS, key="fr.fire.new", ordering=Ordering.STRICT)
    directory = Directory((SAMU, now), "test", former=(NEXSIS,))
    assert directory.owners["fr.fire.sga"].client == directory.owners["fr.fire.new"].client == now
    assert directory.strict_ids == {"fr.fire.sga", "fr.fire.new", NEXSIS.id}


def test_a_health_services_case_for_an_unknown_fire_service_is_refused_as_unknown_recipient() -> (
    None
):
    payload = whole(SAMPLES["RS-EDA"], SAMU.id, SDIS, f"{SAMU.id}_1")
    decision = decide(delivery(payload), rules(clients=(SAMU,)), NOW)
    assert isinstance(decision, Refuse) and f"{SDIS} is unknown" in decision.cause
