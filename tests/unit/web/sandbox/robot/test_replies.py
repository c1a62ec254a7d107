"""What the robot sends after a case."""

import time

import orjson
import pytest

from clientlib.messages import summary, use_case_of
from router.core.directory.clients import Client
from router.core.directory.vhost_view import Directory
from router.core.directory.vhosts import FIRE, HEALTH, SHIPPED_PERIMETERS
from tests.unit.validators.support import pack
from validators.case import fold_case
from web.sandbox import stories
from web.sandbox.robot.replies import vehicles_for


@pytest.mark.parametrize(
    ("name", "models"), [(HEALTH, ["RS-RI", "RS-SR"]), (FIRE, ["RC-RI", "RC-RI"])]
)
def test_the_robot_partner_sends_vehicles_only_in_message_types_that_its_vhost_allows(
    name: str, models: list[str]
) -> None:
    robot, perimeter = (
        Client("fr.health.robot"),
        next(each for each in SHIPPED_PERIMETERS if each.name == name),
    )
    directory = Directory([robot], "v", perimeter=perimeter)
    read = summary(stories.message("chest-request", pack(), "fr.health.samu050", robot.id) or b"")
    bodies = vehicles_for(robot, directory, pack(), read, {"caseId": "fr.health.samu050.EX1"})
    assert [summary(body).use_case for body in bodies] == models
    assert all(map(directory.carries, models))


@pytest.mark.parametrize(
    ("robot_id", "sender_id", "version"),
    [
        ("fr.health.robot", "fr.health.samu050", "v3"),
        ("fr.health.robot", "fr.fire.sdis050", "v3"),
        ("fr.fire.robot", "fr.health.samu050", "v3"),
        ("fr.health.robot-v2", "fr.health.samu050", "v2"),
    ],
)
def test_a_robot_that_sends_its_vehicles_twice_for_one_case_does_not_contradict_itself(
    robot_id: str, sender_id: str, version: str
) -> None:
    """Each start of a kit's client opens the same case again."""
    robot, models = Client(robot_id), pack(version)
    directory = Directory([robot, Client(sender_id)], "v")
    read = summary(stories.message("fire-call", models, sender_id, robot_id) or b"")
    # Without their envelopes, messages of the same second keep their order.
    contents = [
        use_case_of(orjson.loads(body))
        for _ in range(2)
        for body in vehicles_for(robot, directory, models, read, {"caseId": f"{sender_id}.EX1"})
    ]
    assert len(contents) == 4
    assert fold_case(contents, time.time(), [models]).contradictions == []
