"""No message passes between a test client and a real one, unless the directory allows the pair."""

import pytest
from msgspec.structs import replace

from admin.clients.changes import without_clients
from admin.route import describe_route
from router import names
from router.cause import Cause
from router.conversions.convert import Side
from router.core.directory.clients import Client, Format, Rule, faults_of
from router.core.directory.vhosts import HEALTH
from router.core.protocol.error_codes import Code
from router.core.routing.decide import decide
from router.core.routing.decisions import Convert, Decision, Forward, Refuse
from tests.unit.router.core.making import (
    NOW,
    SAMU,
    SAMU2,
    body,
    content_of,
    delivery,
    rules,
    rules_between,
)

GUEST = replace(SAMU, test=True)
FIRE = Client("fr.fire.hub", format=Format.JSON, speaks_for=("fr.fire",))
BEHIND = Client("fr.fire.sdis-99")


def sent(
    clients: tuple[Client, ...], publisher: Client, payload: bytes, kind: str = names.MESSAGE
) -> Decision:
    return decide(
        delivery(payload, names.in_out_key(publisher.id, kind)), rules(clients=clients), NOW
    )


def is_kept_apart(decision: Decision) -> bool:
    return (
        isinstance(decision, Refuse)
        and decision.code is Code.UNROUTABLE_MESSAGE
        and "real_peers" in decision.cause
    )


@pytest.mark.parametrize("kind", names.KIND_OF_DISTRIBUTION)
@pytest.mark.parametrize("status", ("Actual", "Exercise"))
def test_messages_between_a_test_client_and_a_real_client_are_refused_unless_allowed(
    kind: str, status: str
) -> None:
    for sender, recipient in ((GUEST, SAMU2), (SAMU2, GUEST)):
        payload = body(
            sender,
            recipient,
            distributionKind=kind,
            distributionStatus=status,
            content=content_of(kind),
        )
        message = sender, payload, names.KIND_OF_DISTRIBUTION[kind]
        assert is_kept_apart(sent((GUEST, SAMU2), *message))
        assert is_kept_apart(sent((replace(GUEST, real_peers=(FIRE.id,)), SAMU2, FIRE), *message))
        assert isinstance(sent((replace(GUEST, real_peers=(SAMU2.id,)), SAMU2), *message), Forward)
        assert isinstance(sent((GUEST, replace(SAMU2, test=True)), *message), Forward)


def test_test_client_isolation_also_covers_parties_behind_a_partner_hub() -> None:
    for publisher, payload in ((GUEST, body(GUEST, BEHIND)), (FIRE, body(BEHIND, GUEST))):
        assert is_kept_apart(sent((GUEST, FIRE), publisher, payload))
        assert is_kept_apart(sent((SAMU, replace(FIRE, test=True)), publisher, payload))
        assert isinstance(
            sent((replace(GUEST, real_peers=(FIRE.id,)), FIRE), publisher, payload), Forward
        )


def test_test_client_isolation_also_applies_across_vhosts() -> None:
    def decided(sender: Client) -> Decision:
        between = rules_between(Side("v3", HEALTH), Side("v2", HEALTH), (sender,), (SAMU2,))
        return decide(delivery(body(sender, SAMU2), sender.publish_keys[0]), between, NOW)

    assert is_kept_apart(decided(GUEST))
    assert isinstance(decided(replace(GUEST, real_peers=(SAMU2.id,))), Convert)


def test_removing_a_client_also_removes_the_permissions_of_test_clients_to_reach_it() -> None:
    assert without_clients((replace(GUEST, real_peers=(SAMU2.id,)), SAMU2), {SAMU2.id}, ()) == (
        GUEST,
    )


def test_a_refusal_between_a_test_and_a_real_client_names_both_in_the_log_and_in_the_cli() -> None:
    decision = sent((GUEST, SAMU2), GUEST, body(GUEST, SAMU2))
    assert isinstance(decision, Refuse) and isinstance(decision.cause, Cause)
    assert decision.cause.logged == decision.cause
    answer = describe_route(rules(clients=(GUEST, SAMU2)), GUEST, GUEST.id, SAMU2.id)
    assert (
        not answer.passes
        and f"{GUEST.id} is a test client and {SAMU2.id} a real one" in answer.facts[0][1]
    )


@pytest.mark.parametrize(
    "client", (replace(SAMU, real_peers=(SAMU2.id,)), replace(GUEST, real_peers=("fr.health.x",)))
)
def test_the_directory_rejects_real_peers_set_on_a_real_client_or_naming_an_unknown_client(
    client: Client,
) -> None:
    assert [fault.rule for fault in faults_of((client, SAMU2))] == [Rule.REAL_PEERS]
