"""What the robot sends after a case."""

import pytest

from clientlib.messages import summary
from ihm import stories
from ihm.robot.replies import vehicles_for
from router.core.clients import Client
from router.core.directory import Directory
from router.core.vhosts import FIRE, HEALTH, SHIPPED_PERIMETERS
from tests.unit.validators.support import pack


@pytest.mark.parametrize(("name", "models"), [(HEALTH, ["RS-RI", "RS-SR"]), (FIRE, ["RC-RI", "RC-RI"])])
def test_the_test_robot_sends_vehicles_only_in_use_cases_that_its_vhost_allows(name: str, models: list[str]) -> None:
    robot, perimeter = Client("fr.health.robot"), next(each for each in SHIPPED_PERIMETERS if each.name == name)
    directory = Directory([robot], "v", perimeter=perimeter)
    read = summary(stories.message("chest-request", pack(), "fr.health.samu050", robot.id) or b"")
    bodies = vehicles_for(robot, directory, pack(), read, {"caseId": "fr.health.samu050.EX1"})
    assert [summary(body).use_case for body in bodies] == models
    assert all(map(directory.carries, models))
