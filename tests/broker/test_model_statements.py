"""What the hub says of silent clients, judged by the model, and controls with false statements
(docs/how-to/contributors/run-the-tests.md#the-model-test)."""

import re

import pytest

from admin.trace.wording import MessageState
from tests.support.model.ledger import Violation
from tests.support.model.oracle import SDIS, B, C, E, Message
from tests.support.model.words import IN_TIME, NOTICE, TRACE, VERDICT
from tests.support.model.world import LOSS_TOLD, MakeWorld, World
from tests.support.sabotage.watch import FAULTS
from tests.support.waiting import wait_until

pytest_plugins = ("tests.support.model.fixtures",)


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


@pytest.mark.parametrize(
    ("sabotage", "invariants", "evidence"),
    [
        ("trace_says_delivered", {TRACE}, "has been emptied"),
        ("says_taken", {NOTICE}, "was taken"),
        ("hung_is_absent", {VERDICT, NOTICE}, f"{B} is not.connected"),
        ("deaf", {IN_TIME, VERDICT}, f"{E}_S1|{C} .* overdue, of at most"),
        ("silent_about_loss", {LOSS_TOLD}, "health says UP"),
    ],
    ids=["trace_says_delivered", "says_taken", "hung_is_absent", "deaf", "silent_about_loss"],
)
def test_the_model_checker_detects_a_false_statement_in_a_sender_warning_or_message_trace(
    make_world: MakeWorld,
    monkeypatch: pytest.MonkeyPatch,
    sabotage: str,
    invariants: set[str],
    evidence: str,
) -> None:
    if sabotage == "trace_says_delivered":  # the commands run in this process
        monkeypatch.setattr(
            MessageState.IN_INBOX, "english", "delivered: its inbox has been emptied since"
        )
    world = make_world(
        sabotage if sabotage == "says_taken" else "poisoned", sabotage * (sabotage in FAULTS)
    )
    with pytest.raises(Violation) as found:
        play_silences(world)
    assert found.value.invariant in invariants, found.value
    assert re.search(evidence, str(found.value)), found.value
