"""What the robot sends after a case."""

import pytest

from clientlib.messages import summary
from router.core.directory.clients import Client
from router.core.directory.vhost_view import Directory
from router.core.directory.vhosts import FIRE, HEALTH, SHIPPED_PERIMETERS
from tests.unit.validators.support import pack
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
