"""The attacks of a hostile client, one by one and judged by the model, and their controls
(docs/how-to/contributors/run-the-tests.md#the-model-test)."""

from dataclasses import replace

import pytest

from router.core.routing.crash_markers import POISON_CRASHES
from tests.support.model.ledger import (
    NEVER_BEHIND_POSITIONS,
    OWN_QUOTA_ONLY,
    READER_NEVER_REFUSED,
    Violation,
)
from tests.support.model.machine import NOBODY, Step
from tests.support.model.oracle import (
    HOSTILE,
    KIB,
    LOOPS_BEHIND,
    PARTNER,
    SPOKEN_FOR,
    A,
    B,
    C,
    E,
    Inbox,
    Message,
)
from tests.support.model.world import NOTHING_WAITS, SERVED, SET_ASIDE, MakeWorld, World
from tests.support.needs import RABBITMQ_4_3

pytest_plugins = ("tests.support.model.fixtures",)

NEIGHBOURS = (
    *(Message(client, vhost, E, "RS-DR") for client, vhost in ((B, "v3"), (C, "v3"), (A, "v2"))),
    Message(B, "v3", HOSTILE, "RS-DR", rejected=True),
    Message(C, "v3", HOSTILE, "RS-ERROR", "Error"),
)
VALID = Message(HOSTILE, "v3", E, "RS-DR")
REFUSED = (
    replace(VALID, to=NOBODY),
    replace(VALID, flaw="invalid"),
    Message(HOSTILE, "v3", NOBODY, "RS-ERROR", "Error"),
)
THROUGH_PARTNER = Message(PARTNER, "fire", C, "RS-DR")
LOOP = replace(THROUGH_PARTNER, speaks_as=LOOPS_BEHIND, padding_bytes=64 * KIB)
BESIDE_LOOP = tuple(replace(THROUGH_PARTNER, speaks_as=party) for party in SPOKEN_FOR[PARTNER])
POSITION = replace(VALID, use_case="GEO-POS")
ATTACKS = {
    "few refused": Step("flood", (E, REFUSED, 2, NEIGHBOURS)),
    "many refused": Step("flood", (E, REFUSED, 200, NEIGHBOURS)),  # more than a worker has in hand
    "large": Step("flood", (E, (VALID, replace(VALID, padding_bytes=64 * KIB)), 80, NEIGHBOURS)),
    "behind a partner": Step("flood", (C, (LOOP,), 40, BESIDE_LOOP)),
    "positions": Step("send_behind_positions", (POSITION, 150, replace(VALID, client=B))),
    # An honest client.
    "read at once": Step("send_in_turn", (replace(VALID, client=B, padding_bytes=64 * KIB), 80)),
    "purge": Step("purge", (HOSTILE, "v3", (Message(B, "v3", HOSTILE, "RS-DR"),) * 3)),
    "poison": Step("poison", (replace(VALID, poison=True), NEIGHBOURS)),
}


def play(world: World, attack: str) -> None:
    """Play a story in which the hostile client's `info` inbox is full, and it attacks once."""
    world.begin()
    world.fill_inbox(Inbox(HOSTILE, "v3", "info"))
    ATTACKS[attack].play(world)
    world.end()


def test_well_behaved_clients_are_still_served_during_each_attack_by_a_hostile_client(
    make_world: MakeWorld,
) -> None:
    world = make_world()
    for attack in ATTACKS:
        play(world, attack)
    recorded = "300", "501", "501 quota", "500 poison", "notice", "client's report"
    assert all(world.outcomes[f"{each} recorded"] for each in recorded), world.outcomes
    assert world.outcomes["worker died"] >= POISON_CRASHES


@pytest.mark.parametrize(
    ("sabotage", "attack", "invariants"),
    [
        ("waits_for_room", "few refused", {NOTHING_WAITS}),
        ("no_quota", "large", {SERVED, NOTHING_WAITS}),
        ("one_quota", "large", {OWN_QUOTA_ONLY}),
        ("one_sender", "behind a partner", {OWN_QUOTA_ONLY}),
        pytest.param(
            "no_priority",
            "positions",
            {NEVER_BEHIND_POSITIONS},
            marks=pytest.mark.needs(RABBITMQ_4_3),
        ),
        ("daily_quota", "read at once", {READER_NEVER_REFUSED}),
        ("forgetful", "poison", {SET_ASIDE}),
    ],
)
def test_model_checker_detects_a_bug_that_lets_one_client_hurt_another(
    make_world: MakeWorld, sabotage: str, attack: str, invariants: set[str]
) -> None:
    world = make_world(sabotage)
    with pytest.raises(Violation) as found:
        play(world, attack)
    assert found.value.invariant in invariants, found.value
    assert "not within" not in str(found.value), "an outcome must show it, and not a wait"
