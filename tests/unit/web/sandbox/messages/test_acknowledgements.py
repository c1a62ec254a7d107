"""Tests that a page acknowledges only in ways that its client's models can carry."""

import pytest

from clientlib.messages import Summary
from tests.support.sandbox_events import RECIPIENT, SENDER
from tests.unit.validators.support import pack
from web.sandbox.messages.acknowledgements import STEPS, steps_for, valid_acknowledgement
from web.sandbox.messages.rows import new_message


@pytest.mark.parametrize(
    ("name", "offered"), [("v1", ["RECU"]), ("v2", ["RECU"]), ("v3", list(STEPS))]
)
def test_only_the_steps_that_a_pack_can_carry_are_offered_and_written(
    name: str, offered: list[str]
) -> None:
    message = new_message("v", f"{SENDER}_1", SENDER, RECIPIENT, SENDER)
    assert steps_for(message, pack(name)) == offered
    received = Summary("application/json", message.id, SENDER)
    for step in (*STEPS, "no step"):
        body = valid_acknowledgement(received, RECIPIENT, pack(name), step)
        assert (body is not None) == (step in offered)
        assert body is None or not pack(name).validate_message(body).faults


def test_a_message_without_a_sender_has_no_acknowledgement() -> None:
    received = Summary("application/json", f"{SENDER}_1")
    assert valid_acknowledgement(received, RECIPIENT, pack(), "RECU") is None
