"""Tests the checks of a converted message, and which messages share a vehicle state."""

from typing import Any

import orjson
import pytest
from msgspec.structs import replace

from router.conversions.convert import FIRE_PERIMETER, Side
from router.core.directory.clients import Client
from router.core.directory.sharing import Sharing, SharingPolicy, SharingRule
from router.core.protocol.error_codes import Code
from router.core.routing.decide import decide
from router.core.routing.decisions import Convert, Refuse, Relay
from router.core.routing.relay import (
    build_fleet_key,
    convert_for_reader,
    hash_case,
    is_about_vehicles,
)
from tests.support.conversions import SAMPLES
from tests.unit.router.conversions.making import use_case_in, whole
from tests.unit.router.core.making import (
    MAX_MESSAGE_BYTES,
    NOW,
    SAMU,
    SAMU2,
    SDIS,
    body,
    delivery,
    error,
    rules_between,
)
from tests.unit.router.session.two_vhosts import AMBULANCE, CASE, vehicle

HEALTH, FIRE = Side("v3"), Side("v3", FIRE_PERIMETER)
ENGINE = vehicle("a", "DEPART")


def sample(use_case: str, reader: Client) -> bytes:
    return whole(SAMPLES[use_case], SAMU.id, reader.id)


def vehicles(*listed: dict[str, Any]) -> bytes:
    return whole({"resourcesInfo": {"caseId": CASE, "resource": listed}}, SAMU.id, SDIS.id)


def converted(
    payload: bytes, reader: Client, there: Side, here: Side = HEALTH, **changes: Any
) -> tuple[Convert, Relay | Refuse]:
    """Return both decisions on a message from SAMU to a reader in another vhost."""
    rules = replace(rules_between(here, there, [SAMU], [reader]), **changes)
    convert = decide(delivery(payload, SAMU.id), rules, NOW)
    assert isinstance(convert, Convert), convert
    return convert, convert_for_reader(convert, None, rules, NOW)


@pytest.mark.parametrize(
    ("reader", "there", "drops"),
    [(SAMU2, HEALTH, False), (SAMU2, FIRE, True), (SDIS, HEALTH, True), (SDIS, FIRE, True)],
)
def test_a_relay_drops_amqp_properties_when_it_leaves_the_health_services_or_changes_perimeter(
    reader: Client, there: Side, drops: bool
) -> None:
    _, relay = converted(body(SAMU, reader), reader, there)
    assert (relay.vhost, relay.queue) == ("there", reader.inboxes[0])
    assert relay.drops_properties is drops


@pytest.mark.parametrize(
    "payload",
    [
        sample("RS-EDA-MAJ", SDIS),
        vehicles({name: ENGINE[name] for name in ENGINE if name != "state"}),
    ],
    ids=("no rules for the model", "no vehicle is left"),
)
def test_each_kind_of_failed_conversion_has_the_same_rule(payload: bytes) -> None:
    _, decision = converted(payload, SDIS, FIRE)
    refusal = decision.left_out if isinstance(decision, Relay) else decision
    assert refusal.code is Code.MESSAGE_CONVERSION_ERROR
    assert refusal.broken_rules == (("", "no_conversion"),)
    assert refusal.cause.logged


def test_a_health_case_reaches_a_fire_service_only_after_its_conversion_to_their_model() -> None:
    _, relay = converted(sample("RS-EDA", SDIS), SDIS, FIRE)
    assert [[*use_case_in(each)] for each in relay.bodies] == [["createCase"]] and relay.lost
    _, refused = converted(sample("RS-EDA", SDIS), SDIS, HEALTH)
    assert (refused.code, refused.client.id) == (Code.UNROUTABLE_MESSAGE, SAMU.id)
    assert refused.reference == f"{SAMU.id}_1"


@pytest.mark.parametrize("here", [HEALTH, FIRE], ids=str)
def test_an_error_report_loses_its_text_for_a_fire_service_that_reads_the_health_models(
    here: Side,
) -> None:
    report = body(SAMU, SDIS, distributionKind="Error", content=[error(errorCause="Dupont")])
    _, relay = converted(report, SDIS, HEALTH, here)
    assert b"Dupont" not in relay.bodies[0] and relay.lost


@pytest.mark.parametrize(
    ("reader", "forbidden"),
    [
        (replace(SDIS, declines=("RC-EDA",)), "EMSI"),
        (replace(SDIS, max_message_bytes=100), "EMSI"),
        (SDIS, "RC-EDA"),
    ],
    ids=["declined", "too large", "sharing policy"],
)
def test_a_converted_message_is_refused_if_declined_too_large_or_forbidden_by_the_sharing_policy(
    reader: Client, forbidden: str
) -> None:
    sharing = Sharing(SharingPolicy(rule=(SharingRule("no", False, use_cases=(forbidden,)),)), ())
    _, refused = converted(sample("RS-EDA", reader), reader, FIRE, sharing=sharing)
    assert (refused.code, refused.is_declined) == (Code.UNROUTABLE_MESSAGE, bool(reader.declines))
    assert refused.rule == ("no" if forbidden == "RC-EDA" else "")


def test_an_error_report_that_is_refused_after_its_conversion_gets_no_error_report() -> None:
    reader = replace(SAMU2, max_message_bytes=100)
    report = body(SAMU, reader, distributionKind="Error", content=[error()])
    _, refused = converted(report, reader, HEALTH)
    assert (refused.client, refused.client_id) == (None, SAMU.id)


def test_the_sender_is_told_of_a_vehicle_that_the_conversion_left_out() -> None:
    _, complete = converted(vehicles(ENGINE), SDIS, FIRE)
    _, partial = converted(vehicles(ENGINE, AMBULANCE), SDIS, FIRE)
    assert complete.left_out is None and complete.fleet is not None
    assert len(partial.bodies) == 1 and partial.left_out.client.id == SAMU.id


@pytest.mark.parametrize(
    ("use_case", "there", "uses_state"),
    [
        ("RS-RI", FIRE, True),
        ("RS-SR", FIRE, True),
        ("RS-EDA", FIRE, False),
        ("RS-RI", HEALTH, False),
    ],
)
def test_only_vehicle_messages_to_the_fire_perimeter_use_the_vehicle_state(
    use_case: str, there: Side, uses_state: bool
) -> None:
    convert, _ = converted(sample(use_case, SAMU2), SAMU2, there)
    assert is_about_vehicles(convert) is bool(build_fleet_key(convert)) is uses_state


def test_vehicle_state_is_keyed_by_sender_recipient_case_and_distribution_status() -> None:
    def key(
        root: str = "resourcesInfo",
        case: str = CASE,
        sender: str = SAMU.id,
        recipient: str = SDIS.id,
        status: str = "Actual",
    ) -> str:
        message = orjson.loads(whole({root: {"caseId": case}}, sender, recipient))
        return hash_case(orjson.dumps(message | {"distributionStatus": status}))

    assert key() == key(root="resourcesStatus")
    others = {key(case="x"), key(sender="x"), key(recipient="x"), key(status="Exercise")}
    assert len(others | {key()}) == 5


def test_a_health_case_is_relayed_to_a_health_service_in_another_vhost() -> None:
    _, relay = converted(sample("RS-EDA", SAMU2), SAMU2, HEALTH)
    assert [use_case_in(each) for each in relay.bodies] == [SAMPLES["RS-EDA"]]


def test_a_list_of_vehicles_is_refused_if_their_state_would_not_fit_into_one_message(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr("router.core.routing.fleets._OVERHEAD_BYTES", MAX_MESSAGE_BYTES)
    _, refused = converted(vehicles(ENGINE), SDIS, FIRE)
    assert refused.code is Code.MESSAGE_CONVERSION_ERROR
