"""Stories on a real hub, judged by a model, and controls with wrong routes
(docs/how-to/contributors/run-the-tests.md#the-model-test)."""

import secrets
import time
from collections import Counter
from collections.abc import Iterator
from dataclasses import replace

import pytest

from tests.support.model.ledger import Violation
from tests.support.model.machine import NOBODY, explore
from tests.support.model.oracle import BEHIND, NEXSIS, PARTNER, SDIS, A, B, C, E, Message
from tests.support.model.world import MakeWorld

pytest_plugins = ("tests.support.model.fixtures",)

TOUR_SEED, STORY_SEED, LONG_SEED = 4, 1, 2
NIGHTLY_SECONDS = 20 * 60
WRONG_INBOX = "a message goes where its recipient reads"
WRONG_REPORT_INBOX = "a report goes where its sender reads"


def test_a_fixed_simulation_that_uses_every_kind_of_action_keeps_the_delivery_invariants(
    make_world: MakeWorld,
) -> None:
    world = make_world()
    explore(world, TOUR_SEED, tour=True)
    assert any(sent.needs_notice for sent in world.ledger.sent.values())
    assert (
        world.outcomes["traced as acknowledged"] and world.outcomes["judged not_acknowledging"]
    ), world.outcomes


def test_a_random_simulation_with_a_fixed_seed_keeps_the_delivery_invariants(
    make_world: MakeWorld,
) -> None:
    explore(make_world(), STORY_SEED, tour=False)


@pytest.mark.ci
def test_multi_message_acknowledgements_work_and_a_one_way_sharing_rule_survives_a_power_cut(
    make_world: MakeWorld,
) -> None:
    world = make_world()
    world.begin()
    world.change_policy("north-only-listens")  # B may write to nobody
    world.stop_reading(B)
    world.send(
        *[Message(C, "v3", B, "RS-DR", acknowledged_by=B)] * 5,
        Message(E, "v3", SDIS, "RS-RI", vehicles=2),
    )
    world.resume_reading(B)
    world.expect_due()
    world.ask_hub()
    assert (
        world.outcomes["several acknowledged at once"]
        and world.outcomes["traced as acknowledged"] >= 5
    )
    world.stop_reading(A)
    world.send(Message(C, "v3", A, "RS-DR"))
    world.expect_notices()
    world.cut_power()
    world.send(
        Message(B, "v3", C, "RS-DR"),
        Message(C, "v3", SDIS, "RS-DR"),
        Message(B, "v3", C, "RS-ERROR", "Error"),
    )
    world.end()
    assert world.outcomes["501"] == 1 and not world.outcomes["loss reported"]


def test_messages_whose_recipient_keeps_losing_its_connection_are_delivered_or_reported(
    make_world: MakeWorld,
) -> None:
    world = make_world()
    world.begin()
    for client in (PARTNER, SDIS):
        world.stop_reading(client)
        case = Message(C, "fire", client, "RS-DR")
        world.send(case, replace(case, rejected=True))
        world.expect_settled()
        world.break_repeatedly(client, 45)
    world.end()
    assert world.outcomes["500"] == 2, "only the rejected messages are reported"


def draw_seeds() -> Iterator[int]:
    deadline = time.monotonic() + NIGHTLY_SECONDS
    while time.monotonic() < deadline:
        yield secrets.randbelow(10**6)


def test_simulations_with_other_seeds_keep_the_delivery_invariants(
    make_world: MakeWorld,
    pytestconfig: pytest.Config,
    capsys: pytest.CaptureFixture[str],
    nightly: bool,
) -> None:
    world, played = make_world(), Counter[str]()
    given = pytestconfig.getoption("--hypothesis-seed")
    if given or nightly:
        seeds = [int(given)] if given else draw_seeds()
        stories = ((seed, tour) for seed in seeds for tour in (False, True))
    else:
        stories = iter([(LONG_SEED, True)])
    for seed, tour in stories:
        with capsys.disabled():
            print(f"\nseed {seed}{', each rule once' if tour else ''}", end="", flush=True)
        played += explore(world, seed, tour=tour)
    with capsys.disabled():
        print(f"\nsteps: {dict(played.most_common())}\nread: {dict(world.outcomes.most_common())}")


# ---- controls ------------------------------------------------------------------------------------


def test_the_fixed_simulation_detects_an_injected_routing_bug_and_names_its_seed(
    make_world: MakeWorld,
) -> None:
    with pytest.raises(Violation, match=f"seed {TOUR_SEED}, ") as found:
        explore(make_world("newest_vhost"), TOUR_SEED, tour=True, shrinks=False)
    # A message may also be refused, because it may not go to the wrong vhost.
    invariants = WRONG_INBOX, WRONG_REPORT_INBOX, "a report is true"
    assert found.value.invariant in invariants, found.value


WRONG_ROUTES = {
    "one_vhost": (Message(B, "v3", E, "RS-DR"), WRONG_INBOX),
    "old_inbox": (Message(C, "v2", NOBODY, "RS-DR"), WRONG_REPORT_INBOX),
    "credulous": (
        Message(SDIS, "fire", C, "RC-REF", "Ack", speaks_as=BEHIND),
        "nobody has what is forbidden",
    ),
    "force_by_id": (
        Message(C, "fire", NEXSIS, "RC-EDA"),
        "no patient's data leave the health force",
    ),
}
"""For each sabotage, a message that shows it and the invariant that it breaks."""


@pytest.mark.parametrize("sabotage", WRONG_ROUTES)
def test_model_checker_detects_a_reintroduced_hub_bug(make_world: MakeWorld, sabotage: str) -> None:
    message, invariant = WRONG_ROUTES[sabotage]
    world = make_world(sabotage)
    world.begin()
    world.send(message)
    with pytest.raises(Violation) as found:
        world.expect_due()
    assert found.value.invariant == invariant, found.value
