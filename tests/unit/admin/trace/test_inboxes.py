"""A message that nobody answered is called delivered once its inbox was seen empty, and not before."""

from datetime import timedelta
from typing import Any

import pytest
from msgspec.structs import replace

from admin.trace.inboxes import DRAINED, FIGURES_OLD, with_inboxes
from admin.trace.story import IN_INBOX, describe_messages, find_related_events
from router.broker.management import Management, Unreachable
from router.names import DEAD_INBOX
from router.observe.events import message_event
from tests.unit.admin.trace.making import BEGAN, SAMU, Remembered, acknowledged, at, common, passed

INBOX = f"{SAMU}.in.message"
LATER = BEGAN + FIGURES_OLD + timedelta(seconds=1)


class Api(Management):
    """Queues by their depth; None: the broker does not tell it."""

    def __init__(self, depths: dict[str, int | None]) -> None:
        self.depths, self.asked = depths, 0

    def get(self, *path: str, **query: str) -> Any:
        self.asked += 1
        kind, vhost, queue = path
        assert (kind, vhost) == ("queues", "v")
        if queue not in self.depths:
            raise Unreachable("away")
        depth = self.depths[queue]
        return {} if depth is None else {"messages": depth}


@pytest.mark.parametrize(
    "depths, after, state",
    [
        ({INBOX: 0, DEAD_INBOX: 0}, LATER, DRAINED),
        ({INBOX: 1, DEAD_INBOX: 0}, LATER, IN_INBOX),
        ({INBOX: 0, DEAD_INBOX: 1}, LATER, IN_INBOX),  # it may be the one that died
        ({INBOX: 0, DEAD_INBOX: 0}, BEGAN + FIGURES_OLD, IN_INBOX),  # the figure may be of before it came
        ({INBOX: None, DEAD_INBOX: 0}, LATER, IN_INBOX),
        ({}, LATER, IN_INBOX),
    ],
)
def test_an_inbox_that_was_emptied_has_been_read(depths: dict[str, int | None], after: Any, state: str) -> None:
    messages = describe_messages(find_related_events(Remembered(*passed("a_1")).find, "a_1"))
    assert [message.state for message in with_inboxes(messages, Api(depths), after)] == [state]


def test_an_inbox_is_asked_once_and_not_for_what_is_known() -> None:
    lines = [line for number in range(5) for line in passed(f"a_{number}", case_id="c")]
    api = Api({INBOX: 0, DEAD_INBOX: 0})
    found = with_inboxes(describe_messages(find_related_events(Remembered(*lines).find, "c")), api, LATER)
    assert {message.state for message in found} == {DRAINED} and api.asked == 2
    answered = describe_messages(find_related_events(Remembered(*passed("a_1"), *acknowledged("a_1")).find, "a_1"))
    away = Api({})
    assert with_inboxes(answered[:1], away, LATER) == answered[:1] and away.asked == 0


def test_the_inbox_of_a_converted_message_is_looked_for_in_its_recipients_vhost() -> None:
    received, forwarded = passed("a_1", vhost="w")
    messages = describe_messages(
        find_related_events(Remembered(received, replace(forwarded, inbox_vhost="v")).find, "a_1")
    )
    assert with_inboxes(messages, Api({INBOX: 0, DEAD_INBOX: 0}), LATER)[0].state == DRAINED


def test_a_recorded_notice_does_not_hide_that_the_inbox_was_emptied() -> None:
    notice = message_event("unreported", at=at(10), unreported="inbox_full", **common("a_1"))
    (message,) = with_inboxes(describe_messages([*passed("a_1"), notice]), Api({INBOX: 0, DEAD_INBOX: 0}), LATER)
    assert message.state == DRAINED
