"""Plays messages to a robot, and collects what it answers."""

import asyncio
from collections import deque
from collections.abc import Sequence
from types import SimpleNamespace
from typing import Any

import pytest

from clientlib.connect import ClientError
from clientlib.inboxes import Received
from clientlib.messages import summary
from router.core.directory.clients import Client
from router.core.directory.vhost_view import Directory
from router.tasks import RestartedParts
from tests.unit.validators.support import pack
from web.sandbox.messages.store import MessageStore
from web.sandbox.robot import partner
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
    message_store: MessageStore | None = None,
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
    robots = partner.Robots(around, message_store or around, RestartedParts(log_failure))
    robot = Party(client, "v", version, True)
    robots._channels[robot.name] = around, around
    asyncio.run(serve())
    assert not inbox.unsettled
    return sent
