"""A robot serves its guests in turn, and says so when it cannot answer."""

import asyncio
from collections import deque
from collections.abc import Sequence
from types import SimpleNamespace
from typing import Any

import orjson
import pytest

from clientlib.connect import ClientError
from clientlib.inboxes import Received
from clientlib.messages import summary, use_case_of
from router.core.directory.clients import Client
from router.core.directory.vhost_view import Directory
from router.tasks import RestartedParts
from tests.unit.validators.support import pack
from web.sandbox import stories
from web.sandbox.messages.history import History
from web.sandbox.robot import partner
from web.sandbox.robot.replies import too_large_to_answer
from web.sandbox.robot.turns import MOST_WAITING, PLACE_BYTES, Turns
from web.shared.failures import log_failure
from web.shared.parties import Party

ROBOT, FLOODS, OTHER = Client("fr.health.robot"), "fr.health.floods", "fr.health.other"
LIMIT_BYTES = 8192


def received(guest: str, body: bytes, tag: int = 0) -> Received:
    return Received("q", "message", body, summary(body), False, False, tag, publisher=guest)


class Inbox:
    """A fake inbox with the robot's prefetch, which loses the connection when it is empty."""

    def __init__(self, messages: list[Received]) -> None:
        self.ready, self.unsettled = deque(messages), set[int]()

    @property
    def arrived(self) -> int:
        return min(len(self.ready), partner.PREFETCH - len(self.unsettled))

    async def next(self) -> Received:
        if not self.ready:
            raise ClientError("lost")
        self.unsettled.add(self.ready[0].tag)
        return self.ready.popleft()

    async def done(self, message: Received) -> None:
        self.unsettled.remove(message.tag)


def answers_to(
    messages: list[Received],
    monkeypatch: pytest.MonkeyPatch,
    *,
    once_left: Sequence[Received] = (),
    version: str = "v3",
    client: Client = ROBOT,
    history: History | None = None,
) -> list[bytes]:
    """Return what the robot publishes for these messages, all of which it must acknowledge.

    The messages `once_left` arrive just after the robot's first list of vehicles.
    """
    later = list(once_left)
    sent: list[bytes] = []

    async def publish(*arguments: Any) -> None:
        sent.append(arguments[-1])
        if summary(sent[-1]).use_case in ("RS-RI", "RC-RI"):
            while later:
                await robots._react(robot, later.pop(0))

    async def directory(vhost: str) -> Directory:
        return Directory([client], vhost)

    async def serve() -> None:
        with pytest.raises(ClientError):
            await robots._serve(robot, inbox)
        is_served.set()
        while tasks := [task for tasks in robots._rescues.values() for task in tasks]:
            await asyncio.wait(tasks)

    async def pause(seconds: float) -> None:
        """Stand in for the vehicles' delay, which lasts until the inbox is empty."""
        await is_served.wait()

    monkeypatch.setattr(partner, "publish", publish)
    is_served = asyncio.Event()
    monkeypatch.setattr(partner, "asyncio", SimpleNamespace(sleep=pause))
    config = SimpleNamespace(delivery=SimpleNamespace(max_message_bytes=LIMIT_BYTES))
    around: Any = SimpleNamespace(
        removed_at={}, packs={"v": pack(version)}, config=config, directory=directory
    )
    around.keep_robot_copy = lambda *_: None
    around.copies = SimpleNamespace(read_by_robots=lambda *_: [])
    inbox: Any = Inbox(messages)
    robots = partner.Robots(around, history or around, RestartedParts(log_failure))
    robot = Party(client, "v", version, True)
    robots._channels[robot.name] = around, around
    asyncio.run(serve())
    assert not inbox.unsettled
    return sent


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
        pack(version).check_message(too_large_to_answer(ROBOT, pack(version), read, LIMIT_BYTES))
        == ()
    )
