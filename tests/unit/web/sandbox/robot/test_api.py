"""A robot's story continues the case that the history says was sent."""

from collections.abc import Iterator
from contextlib import closing
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from router.core.directory.clients import Client
from router.tasks import RestartedParts
from tests.support.sandbox_events import line
from tests.unit.validators.support import pack
from web.sandbox import stories
from web.sandbox.messages.contents import message_of
from web.sandbox.messages.store import MessageStore
from web.sandbox.robot.api import StoryRequest, _case_for
from web.sandbox.robot.partner import Robots
from web.shared.failures import log_failure
from web.shared.parties import Party

ROBOT, GUEST, OTHER = (Party(Client(f"fr.health.{name}"), "v", "v3", True) for name in "abc")


@pytest.fixture
def message_store(tmp_path: Path) -> Iterator[MessageStore]:
    with closing(MessageStore(tmp_path / "history")) as made:
        yield made


def case_for(
    message_store: MessageStore, story: str, guest: Party = GUEST, *, continues: bool = True
) -> str:
    """Ask a server that has just started."""
    parties: Any = SimpleNamespace(packs={"v": pack()})
    robots = Robots(parties, message_store, RestartedParts(log_failure))
    return _case_for(robots, ROBOT, guest, StoryRequest(story, continues=continues))


def keep(message_store: MessageStore, story: str, case_id: str, kind: str = "Report") -> str:
    """Store the robot's story, or the guest's cancellation of it, and return the message's id."""
    ids = ROBOT.client.id, GUEST.client.id
    sender, recipient = ids[::-1] if kind == "Cancel" else ids
    body = stories.wrap(stories.content(story, sender, case_id), pack(), sender, recipient, kind)
    row = message_of(body, pack(), "v", sender)
    message_store.keep_robot_copy(row, GUEST.client.id, body)
    return row.id


def test_a_story_continues_the_newest_case_of_its_group_and_client(
    message_store: MessageStore,
) -> None:
    older, newer, fire = (
        case_for(message_store, each) for each in ("chest-case",) * 2 + ("fire-call",)
    )
    assert older != newer, "a case that was never sent is not continued"
    keep(message_store, "chest-case", older)
    keep(message_store, "chest-case", newer)
    keep(message_store, "chest-answer", older)
    keep(message_store, "fire-call", fire)
    assert case_for(message_store, "chest-request") == newer
    assert case_for(message_store, "fire-engaged") == fire
    assert case_for(message_store, "chest-request", OTHER) not in (older, newer)
    assert case_for(message_store, "chest-request", continues=False) not in (older, newer)


def test_a_story_continues_neither_a_refused_nor_a_cancelled_case(
    message_store: MessageStore,
) -> None:
    refused = case_for(message_store, "chest-case")
    message_store.take(
        [line(keep(message_store, "chest-case", refused), "refused", ROBOT.client.id)]
    )
    cancelled = case_for(message_store, "chest-request")
    assert cancelled != refused
    keep(message_store, "chest-case", cancelled)
    keep(message_store, "chest-case", cancelled, "Cancel")
    assert case_for(message_store, "chest-engaged") not in (refused, cancelled)


@pytest.mark.parametrize("story", stories.cards())
def test_each_story_is_valid_in_a_case_of_the_robot(
    message_store: MessageStore, story: str
) -> None:
    for models in map(pack, stories.cards()[story]["packs"]):
        ids = ROBOT.client.id, GUEST.client.id, case_for(message_store, story)
        assert models.validate_message(stories.message(story, models, *ids) or b"").faults == ()
