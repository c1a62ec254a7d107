"""Tests the checklist of first steps on the getting-started page."""

import pytest

from web.sandbox.connection.sheet import checklist
from web.sandbox.messages.rows import Software


@pytest.mark.parametrize(
    ("readers", "is_done"),
    [
        ({"15-15": 3, "15-18": 3}, True),
        ({"15-15": 3, "15-18": 0}, False),
        ({"15-15": 2}, False),
        ({}, False),
    ],
)
def test_the_onboarding_checklist_ticks_reading_only_if_each_inbox_of_each_vhost_is_read(
    readers: dict[str, int], is_done: bool
) -> None:
    software = Software(has_sent=False, has_acknowledged=False, was_acknowledged=False)
    done = {step.name: step.done for step in checklist("MonLRM", readers, software)}
    assert done["reads"] is is_done
