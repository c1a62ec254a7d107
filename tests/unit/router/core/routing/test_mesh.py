"""Tests routing and error reports between two hubs, each of which is a client of the other."""

from typing import Any

import orjson
import pytest

from router.core.directory.clients import Client, Format
from router.core.directory.sharing import Sharing, SharingPolicy, SharingRule
from router.core.directory.vhost_view import Directory
from router.core.protocol.error_codes import Code
from router.core.routing.decide import decide
from router.core.routing.decisions import Decision, Forward, Refuse, Rules
from router.core.routing.parking import park
from router.names import INFO
from tests.unit.router.core.making import (
    NOW,
    EasyPack,
    body,
    delivery,
    error,
    pack,
    report_for,
    rules,
)

SAMU, SDIS = Client("fr.health.hub.samu050"), Client("fr.fire.sdis-50", format=Format.JSON)
TO_FIRE = Client("fr.fire.hub", format=Format.JSON, speaks_for=("fr.fire",))
TO_POLICE = Client("fr.police.hub", format=Format.JSON, speaks_for=("fr.police",))
TO_HEALTH = Client("fr.health.hub", speaks_for=("fr.health",))


def hub(hub_id: str, *clients: Client, **changes: Any) -> Rules:
    changes.setdefault("pack_in_use", EasyPack())
    return rules(directory=Directory(clients, "test", (), hub_id), **changes)


HEALTH = hub("fr.health.hub", SAMU, TO_FIRE, TO_POLICE)
FIRE = hub("fr.fire.hub", SDIS, TO_HEALTH)


def decided(
    by: Rules, client: Client, sender: Client | str, recipient: Client | str, **changes: Any
) -> Decision:
    kind = 2 if changes.get("distributionKind") == "Error" else 0
    return decide(delivery(body(sender, recipient, **changes), client.publish_keys[kind]), by, NOW)


def test_a_message_and_its_reply_are_routed_across_two_linked_hubs() -> None:
    ways = (
        (HEALTH, SAMU, SAMU, SDIS, TO_FIRE.inbox("message")),
        (FIRE, TO_HEALTH, SAMU, SDIS, SDIS.inbox("message")),
        (FIRE, SDIS, SDIS, SAMU, TO_HEALTH.inbox("message")),
        (HEALTH, TO_FIRE, SDIS, SAMU, SAMU.inbox("message")),
    )
    for by, client, sender, recipient, inbox in ways:
        found = decided(by, client, sender, recipient)
        assert isinstance(found, Forward) and found.queue == inbox, found


@pytest.mark.parametrize(
    ("client", "sender", "recipient", "code"),
    [
        # Through us to a third.
        (TO_POLICE, "fr.police.pn75", "fr.fire.sdis-50", Code.UNROUTABLE_MESSAGE),
        # And back to where it came from.
        (TO_FIRE, "fr.fire.sdis-50", "fr.fire.sdis-14", Code.UNROUTABLE_MESSAGE),
        (TO_FIRE, SAMU.id, SAMU.id, Code.SENDER_INCONSISTENCY),  # in the name of our own force
        (TO_FIRE, "fr.police.pn75", SAMU.id, Code.SENDER_INCONSISTENCY),
    ],
)
def test_a_hub_refuses_transit_traffic_and_forged_senders_from_a_partner_hub(
    client: Client, sender: str, recipient: str, code: Code
) -> None:
    found = decided(HEALTH, client, sender, recipient)
    assert isinstance(found, Refuse) and found.code == code, found


def test_an_unknown_health_recipient_is_refused_instead_of_being_routed_to_a_partner_hub() -> None:
    found = decided(HEALTH, TO_FIRE, SDIS, "fr.health.nobody")
    assert isinstance(found, Refuse) and "fr.health.nobody is unknown" in found.cause


@pytest.mark.parametrize("sender", ("fr.fire.sdis-50", SAMU.id))
def test_an_error_report_is_addressed_to_the_original_sender_behind_a_partner_hub(
    sender: str,
) -> None:
    """This also holds for unreadable and parked messages. A forged sender is never addressed."""
    addressed = sender if sender.startswith("fr.fire.") else TO_FIRE.id
    readable = body(sender, "fr.police.x")
    for payload in (readable, readable[:-1], readable.replace(b'"senderID":', b'"senderID" : ')):
        given = delivery(payload, TO_FIRE.publish_keys[0])
        refused = decide(given, HEALTH, NOW)
        assert isinstance(refused, Refuse)
        for decision in (refused, park(given, HEALTH, "reason")):
            report = report_for(given, decision, HEALTH, NOW)
            assert report is not None and report.queue == TO_FIRE.inbox(INFO)
            told = orjson.loads(report.body)
            assert told["descriptor"]["explicitAddress"]["explicitAddressValue"] == addressed
            assert told["senderID"] == "fr.health.hub"


def test_an_xml_error_report_is_addressed_to_the_original_sender_behind_a_partner_hub() -> None:
    reads_xml = Client(TO_FIRE.id, speaks_for=("fr.fire",))
    by = hub("fr.health.hub", SAMU, reads_xml, pack_in_use=pack())
    payload = pack().xml.write_message(body(SDIS, "fr.health.nobody"))
    given = delivery(payload, reads_xml.publish_keys[0], content_type="application/xml")
    report = report_for(given, park(given, by, "reason"), by, NOW)
    assert report is not None and b"<explicitAddressValue>fr.fire.sdis-50</" in report.body


def test_an_error_report_from_a_partner_hub_is_forwarded_and_never_causes_another_report() -> None:
    report = {"distributionKind": "Error", "content": [error()]}
    found = decided(FIRE, TO_HEALTH, TO_HEALTH, SDIS, **report)
    assert isinstance(found, Forward) and found.queue == SDIS.inbox(INFO)
    for recipient in ("fr.fire.gone", TO_FIRE.id, "fr.police.x"):
        found = decided(FIRE, TO_HEALTH, TO_HEALTH, recipient, **report)
        if isinstance(found, Forward):  # to a queue that is not there
            assert found.queue == f"{recipient}.in.info" and found.facts.kind == "Error"
        else:
            assert isinstance(found, Refuse) and found.client is None


def test_a_sharing_rule_matches_both_a_partner_hub_and_the_parties_behind_it() -> None:
    for party in ("fr.fire.sdis-50", "fr.fire.*", TO_FIRE.id, "group:partners"):
        clients = (
            SAMU,
            Client(TO_FIRE.id, format=Format.JSON, speaks_for=("fr.fire",), groups=("partners",)),
        )
        policy = SharingPolicy(None, (SharingRule("closed", False, recipients=(party,)),))
        found = decided(
            hub("fr.health.hub", *clients, sharing=Sharing(policy, clients)), SAMU, SAMU, SDIS
        )
        assert isinstance(found, Refuse) and found.rule == "closed", party
