"""Tests that conversion cannot inflate a message without bound.

See docs/concepts/conversions.md#size.
"""

import tracemalloc

import pytest
from msgspec.structs import replace

from router.conversions.refusals import refusal
from router.core.protocol.error_codes import cause
from router.core.routing.decide import decide
from router.core.routing.decisions import Convert, Decision, Forward, Refuse, Relay
from router.core.routing.relay import convert_for_reader
from router.settings.sections import MIB
from tests.support import growing
from tests.support.growing import (
    COSTLY,
    FIRE,
    FIRE_XML,
    TOO_LARGE,
    V2_XML,
    V3,
    V3_XML,
    decided,
    rc_ri,
    send,
)
from tests.support.waiting import no_stall
from tests.unit.router.conversions import making
from tests.unit.router.conversions.making import SENT
from tests.unit.router.core.making import NOW, delivery
from validators import Unwritable

PEAK_MAX_BYTES = 40 * MIB
"""The memory limit for one message. The costliest message needs 30 MiB.

A mebibyte of `&` becomes five in XML, and one emoji makes Python use four bytes per character.
"""
CAUSES = (
    refusal("outputs_too_large", limit=2 * MIB).cause,
    cause("converted_too_large", limit=MIB),
)


@pytest.fixture(scope="module", autouse=True)
def _compiled() -> None:
    for rules in growing.hub().values():
        rules.pack.compile()


def decided_within_bounds(sent: growing.Sent) -> Decision:
    assert len(sent.body) <= MIB
    with no_stall():
        decided(sent)
    tracemalloc.start()
    try:
        decision = decided(sent)
        assert tracemalloc.get_traced_memory()[1] < PEAK_MAX_BYTES
    finally:
        tracemalloc.stop()
    return decision


@pytest.mark.parametrize("name", TOO_LARGE)
def test_a_message_that_conversion_would_inflate_is_refused_within_the_memory_limit(
    name: str,
) -> None:
    sent = TOO_LARGE[name]()
    refused = decided_within_bounds(sent)
    assert isinstance(refused, Refuse) and refused.cause in CAUSES
    assert refused.code == (501 if sent.sender == growing.V1 else 600)


@pytest.mark.ci
@pytest.mark.parametrize("name", COSTLY)
def test_a_message_that_is_costly_to_process_is_routed_or_refused_within_resource_limits(
    name: str,
) -> None:
    decision = decided_within_bounds(COSTLY[name]())
    if isinstance(decision, Refuse):
        assert decision.code == 600 and len(decision.cause) < 10_000
    else:
        assert isinstance(decision, Forward | Relay)
        assert sum(len(warning.path) for warning in decision.warnings) < MIB // 2


@pytest.mark.parametrize("recipient", (V3, V3_XML, V2_XML))
def test_a_list_of_300_vehicles_is_converted_with_all_their_statuses(recipient: str) -> None:
    described = {
        "requestId": "fr.fire.sdis76.cgo.request.0b4f5b1e-52b4-4c0e-9d55-6f1d1c7b8a90",
        "orgId": "fr.fire.sdis76.cgo",
        "centerName": "Centre d'incendie et de secours de Rouen Gambetta",
        "name": "VSAV 76-22D8",
        "team": {"medicalLevel": "SECOURS", "name": "Équipe A"},
        "position": {"datetime": SENT, "coord": {"lat": 49.443232, "lon": 1.099971}},
        "contact": {"type": "TEL", "details": "+33600000000"},
        "freetext": [
            "Trois équipiers, lot de sauvetage ; engagé sur le secteur nord de l'accident."
        ]
        * 3,
    }
    sent = send(FIRE, recipient, rc_ri(300, **described), distributionID=f"{FIRE}_{'0' * 36}")
    relay = decided(sent)
    assert isinstance(relay, Relay), relay
    assert len(relay.bodies) == 301 and sum(map(len, relay.bodies)) < 1.2 * MIB


@pytest.mark.parametrize("recipient", (V3, V3_XML))
def test_conversion_output_is_limited_to_exactly_twice_the_maximum_message_size(
    recipient: str,
) -> None:
    rules = growing.hub()["fire"]
    convert = decide(
        delivery(send(FIRE, recipient, rc_ri(20)).body, f"{FIRE}.out.message"), rules, NOW
    )
    assert isinstance(convert, Convert)
    relay = convert_for_reader(convert, None, rules)
    assert isinstance(relay, Relay)
    half_bytes = (sum(map(len, relay.bodies)) + 1) // 2
    assert convert_for_reader(convert, None, replace(rules, max_message_bytes=half_bytes)) == relay
    refused = convert_for_reader(convert, None, replace(rules, max_message_bytes=half_bytes - 1))
    assert (
        isinstance(refused, Refuse)
        and refused.cause == refusal("outputs_too_large", limit=2 * half_bytes - 2).cause
    )


def test_a_vehicle_status_in_a_case_with_450_vehicles_converts_to_far_below_the_size_limit() -> (
    None
):
    listed = decided(send(V3, FIRE_XML, growing.rs_ri(growing.vehicles(450))))
    assert isinstance(listed, Relay)
    (first,) = growing.vehicles(1)
    status = {"caseId": "fr.fire.f.K1", "resourceId": first["resourceId"], "state": first["state"]}
    relay = decided(send(V3, FIRE_XML, {"resourcesStatus": status}), listed.fleet)
    assert isinstance(relay, Relay) and relay.bodies[0].count(b"<resource>") == 450
    assert len(relay.bodies[0]) < MIB // 4


def test_the_xml_writer_refuses_a_message_that_would_expand_beyond_the_size_limit() -> None:
    with pytest.raises(Unwritable) as raised:
        making.pack("v3").xml.write_message(TOO_LARGE["name around each item in XML"]().body)
    assert raised.value.faults[0].rule == "xml_size"
