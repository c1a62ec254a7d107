"""Tests the messages of the demo's rescue."""

from datetime import UTC, datetime

import pytest

from demo.script import ControlRoom, Script
from demo.story import _STORY_LASTS
from tests.unit.validators.support import pack
from validators.case import fold_case


@pytest.mark.parametrize("opened_by", [ControlRoom.FIRE, ControlRoom.SAMU])
@pytest.mark.parametrize("generation", ["v1", "v2", "v3"])
def test_the_rescue_of_the_demo_does_not_contradict_itself(
    generation: str, opened_by: ControlRoom
) -> None:
    now = datetime(2026, 3, 1, tzinfo=UTC)
    script = Script("fr.fire.a", "fr.health.b", generation, opened_by, "EX1", now - _STORY_LASTS)
    contents = [scene.use_case for scene in script.write_scenes()]
    case = fold_case(contents, now.timestamp(), [pack(generation), pack("v3")])
    assert (len(case.vehicles), case.contradictions) == (2, [])
