"""Random stories on a real hub, judged by a model
(docs/how-to/contributors/run-the-tests.md#the-model-test)."""

import faulthandler
import secrets
import time
from collections import Counter
from collections.abc import Callable, Iterator
from dataclasses import replace
from pathlib import Path

import pytest

from admin.trace import story
from deploy.local import LocalCluster
from router.core.routing.crash_markers import POISON_CRASHES
from tests.support.hub import MIB, Hub
from tests.support.model.ledger import OWN_QUOTA_ONLY, READER_NEVER_REFUSED, Violation
from tests.support.model.machine import NOBODY, Step, explore
from tests.support.model.oracle import (
    HOSTILE,
    INBOX_MAX_BYTES,
    KIB,
    SDIS,
    A,
    B,
    C,
    E,
    Inbox,
    Message,
)
from tests.support.model.site import WORKERS
from tests.support.model.words import IN_TIME, NOTICE, TRACE, VERDICT
from tests.support.model.world import LOSS_TOLD, NOTHING_WAITS, SERVED, World
from tests.support.sabotage.watch import FAULTS
from tests.support.shell import Shell
from tests.support.waiting import wait_until

FIXED_SEED = 4
BY_A_WRONG_ROUTE = {
    "a message goes where its recipient reads",
    "a report goes where its sender reads",
    "a report is true",
}
"""What a wrong route breaks: a message or a report arrives in the wrong vhost, or a message is
refused because it may not go there.
"""
MakeWorld = Callable[..., World]


@pytest.fixture
def make_world(
    cluster: LocalCluster, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> Iterator[MakeWorld]:
    """Return `make_world(sabotage)`, to be called once. By default the router's only fault is that
    poison kills it."""
    limits = {"inbox_max_bytes": INBOX_MAX_BYTES, "disk_budget_bytes": 8192 * MIB}
    hub = Hub(cluster, tmp_path, (), vhost="model", topology=limits, workers={"count": WORKERS})
    made: list[World] = []

    def make(sabotage: str = "poisoned", watch_sabotage: str = "") -> World:
        # A run may be long, and each of its waits has a deadline.
        faulthandler.cancel_dump_traceback_later()
        made.append(World(hub, Shell(tmp_path, capsys), sabotage, watch_sabotage))
        return made[-1]

    yield make
    for world in made:
        world.close()


def test_a_fixed_simulation_that_uses_every_kind_of_action_keeps_the_delivery_invariants(
    make_world: MakeWorld,
) -> None:
    world = make_world()
    explore(world, FIXED_SEED, tour=True)
    assert any(sent.needs_notice for sent in world.ledger.sent.values())
    assert (
        world.outcomes["traced as acknowledged"] and world.outcomes["judged not_acknowledging"]
    ), world.outcomes


@pytest.mark.long
def test_random_scenarios_from_new_seeds_keep_the_delivery_invariants(
    make_world: MakeWorld,
    pytestconfig: pytest.Config,
    capsys: pytest.CaptureFixture[str],
    nightly: bool,
) -> None:
    world, played = make_world(), Counter[str]()
    minutes, given = (
        pytestconfig.option.model_minutes or (20 if nightly else 2),
        pytestconfig.option.model_seed,
    )
    deadline = time.monotonic() + 60 * minutes
    seeds = iter(lambda: secrets.randbelow(10**6), None) if given is None else [given]
    for seed, tour in ((seed, tour) for seed in seeds for tour in (False, True)):
        if given is None and time.monotonic() > deadline:
            break
        with capsys.disabled():
            print(f"\nseed {seed}{', each rule once' if tour else ''}", end="", flush=True)
        played += explore(world, seed, tour=tour)
    with capsys.disabled():
        print(f"\nsteps: {dict(played.most_common())}\nread: {dict(world.outcomes.most_common())}")


@pytest.mark.long
@pytest.mark.parametrize(
    ("sabotage", "invariants"),
    [
        ("newest_vhost", BY_A_WRONG_ROUTE),
        ("old_inbox", {"a report goes where its sender reads"}),
        ("credulous", {"nobody has what is forbidden"}),
        ("force_by_id", {"no patient's data leave the health force"}),
        ("one_vhost", BY_A_WRONG_ROUTE),
    ],
)
def test_model_checker_detects_a_reintroduced_hub_bug(
    make_world: MakeWorld, capsys: pytest.CaptureFixture[str], sabotage: str, invariants: set[str]
) -> None:
    world = make_world(sabotage)
    with pytest.raises(Violation) as found:
        # With seed 3, a wrong force shows first in the code of a report, before any data leave.
        for seed in range(5 if sabotage == "force_by_id" else 3, 20):
            explore(world, seed, tour=True)
    with capsys.disabled():
        print(f"\n{found.value}")
    assert found.value.invariant in invariants


# ---- the hostile client's attacks, one by one ----------------------------------------------------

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
ATTACKS = {
    "few refused": Step("flood", (E, REFUSED, 2, NEIGHBOURS)),
    "many refused": Step("flood", (E, REFUSED, 200, NEIGHBOURS)),  # more than a worker has in hand
    "large": Step("flood", (E, (VALID, replace(VALID, padding_bytes=64 * KIB)), 80, NEIGHBOURS)),
    # An honest client.
    "read at once": Step("send_in_turn", (replace(VALID, client=B, padding_bytes=64 * KIB), 80)),
    "poison": Step("poison", (replace(VALID, poison=True), NEIGHBOURS)),
}


def play(world: World, attack: str) -> None:
    """Play a story in which the hostile client's `info` inbox is full, and it attacks once."""
    world.begin()
    world.fill_inbox(Inbox(HOSTILE, "v3", "info"))
    ATTACKS[attack].play(world)
    world.end()


@pytest.mark.long
def test_well_behaved_clients_are_still_served_during_each_attack_by_a_hostile_client(
    make_world: MakeWorld,
) -> None:
    world = make_world()
    for attack in ATTACKS:
        play(world, attack)
    recorded = "300", "501", "501 quota", "500 poison", "notice", "client's report"
    assert all(world.outcomes[f"{each} recorded"] for each in recorded), world.outcomes
    assert world.outcomes["worker died"] >= POISON_CRASHES


@pytest.mark.long
@pytest.mark.parametrize(
    ("sabotage", "attack", "invariants"),
    [
        ("waits_for_room", "few refused", {NOTHING_WAITS}),
        ("no_quota", "large", {SERVED, NOTHING_WAITS}),
        ("one_quota", "large", {OWN_QUOTA_ONLY}),
        ("daily_quota", "read at once", {READER_NEVER_REFUSED}),
        # On a fast machine the broker's delivery limit parks the neighbours before their time is
        # over.
        ("forgetful", "poison", {SERVED, "nobody is delayed by a third"}),
    ],
)
def test_model_checker_detects_a_bug_that_lets_one_client_hurt_another(
    make_world: MakeWorld, sabotage: str, attack: str, invariants: set[str]
) -> None:
    with pytest.raises(Violation) as found:
        play(make_world(sabotage), attack)
    assert found.value.invariant in invariants, found.value


# ---- the hub's words -----------------------------------------------------------------------------


def play_silences(world: World) -> None:
    """Play a story in which a client acknowledges, one lets a stranger do so, one hangs, one is
    away, and at last the broker is lost.
    """
    world.begin()
    world.ask_hub()
    for by in (C, C, C, C, C, B):
        world.send(Message(E, "v3", C, "RS-DR", acknowledged_by=by))
        world.expect_due()
    world.stop_reading(B)
    world.hang_up(SDIS)
    world.send(Message(C, "v3", B, "RS-DR"), Message(C, "fire", SDIS, "RS-DR"))
    world.expect_notices()
    world.restore_broker()
    world.end()


@pytest.mark.long
def test_warnings_and_traces_about_unresponsive_clients_agree_with_the_reference_model(
    make_world: MakeWorld,
) -> None:
    play_silences(world := make_world())
    said = "judged not_acknowledging", "judged not_reading", "judged not_connected", "loss reported"
    assert [each for each in said if not world.outcomes[each]] == []
    # A sender may have its report before the watch has the event.
    wait_until(
        "a trace shows the loss", lambda: world.ask_hub() or world.outcomes["traced as lost"]
    )


@pytest.mark.long
def test_one_way_rules_and_multi_message_acknowledgements_still_work_after_a_power_cut(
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


@pytest.mark.long
@pytest.mark.parametrize(
    ("sabotage", "invariants"),
    [
        ("trace_says_delivered", {TRACE}),
        ("says_taken", {NOTICE}),
        ("hung_is_absent", {VERDICT, NOTICE}),
        ("deaf", {IN_TIME, VERDICT}),
        ("silent_about_loss", {LOSS_TOLD}),
    ],
)
def test_the_model_checker_detects_a_false_statement_in_a_sender_warning_or_message_trace(
    make_world: MakeWorld, monkeypatch: pytest.MonkeyPatch, sabotage: str, invariants: set[str]
) -> None:
    if sabotage == "trace_says_delivered":  # the commands run in this process
        monkeypatch.setattr(story, "IN_INBOX", "delivered: its inbox has been emptied since")
    world = make_world(
        sabotage if sabotage == "says_taken" else "poisoned", sabotage * (sabotage in FAULTS)
    )
    with pytest.raises(Violation) as found:
        play_silences(world)
    print(found.value)
    assert found.value.invariant in invariants
