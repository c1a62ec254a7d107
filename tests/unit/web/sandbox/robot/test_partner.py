"""A robot serves its guests in turn, and says so when it cannot answer."""

import orjson
import pytest

from clientlib.messages import summary, use_case_of
from tests.support.robot import FLOODS, LIMIT_BYTES, OTHER, ROBOT, answers_to, received
from tests.unit.validators.support import pack
from web.sandbox import stories
from web.sandbox.robot.replies import too_large_to_answer
from web.sandbox.robot.turns import MOST_WAITING, PLACE_BYTES, Turns


def test_the_robot_partner_answers_a_client_promptly_while_another_client_floods_it(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    floods, other = (
        stories.message("technical", pack(), guest, ROBOT.id) or b"" for guest in (FLOODS, OTHER)
    )
    messages = [*(received(FLOODS, floods, tag) for tag in range(1, 601)), received(OTHER, other)]
    answered = [summary(body).recipient for body in answers_to(messages, monkeypatch)]
    assert answered.index(OTHER) <= 3
    assert answered.count(FLOODS) >= MOST_WAITING - 1


def test_the_robot_partner_with_a_full_queue_drops_the_newest_message_of_its_busiest_user() -> None:
    turns, half = Turns(), b" " * (MOST_WAITING // 2 - 2) * PLACE_BYTES
    messages = [
        received(FLOODS, half, 1),
        received(FLOODS, half, 2),
        *(received(OTHER, b"", tag) for tag in (3, 4, 5)),
    ]
    assert [[each.tag for each in turns.add(message)] for message in messages] == [
        [],
        [],
        [],
        [],
        [2],
    ]
    assert [turns.take().tag for _ in range(4)] == [1, 3, 4, 5] and not turns
    assert turns.add(received(FLOODS, half * 3)) == [], "a guest's only message always has room"


@pytest.mark.parametrize(
    "story", ("chest-request", "chest-case"), ids=("its answer", "its vehicles")
)
def test_the_robot_partner_sends_one_error_report_when_its_reply_would_be_too_large(
    story: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    body = stories.message(story, pack(), OTHER, ROBOT.id, f"{OTHER}.{'x' * LIMIT_BYTES}") or b""
    acknowledgement, report = answers_to([received(OTHER, body)], monkeypatch)
    error = use_case_of(orjson.loads(report))["error"]
    assert (summary(acknowledgement).use_case, summary(report).recipient) == ("RC-REF", OTHER)
    assert error["referencedDistributionID"] == summary(body).distribution_id
    assert f"exceed {LIMIT_BYTES} bytes" in error["errorCause"]


@pytest.mark.parametrize("version", ("v1", "v2", "v3"))
def test_the_oversized_reply_report_of_the_robot_partner_is_schema_valid(version: str) -> None:
    read = summary(stories.message("technical", pack(), OTHER, ROBOT.id) or b"")
    assert (
        pack(version)
        .validate_message(too_large_to_answer(ROBOT, pack(version), read, LIMIT_BYTES))
        .faults
        == ()
    )
