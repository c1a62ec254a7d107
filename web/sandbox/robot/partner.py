"""Runs the robots, which are the clients listed in `ihm.robots`, on the broker.

A robot is an ordinary test client (docs/how-to/editors/test-with-the-robot.md). It serves all
guests at once, and distinguishes them by the publisher that the broker has authenticated. The
behaviour that one guest chooses therefore changes nothing for another guest.
"""

import asyncio
import sqlite3
import time
from collections import OrderedDict
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager, suppress
from enum import Enum, StrEnum, auto
from functools import partial
from hashlib import sha256
from typing import Any, Final

import orjson
from aiormq.abc import AbstractChannel

from clientlib.acknowledge import answer_to
from clientlib.connect import (
    RPC_TIMEOUT_SECONDS,
    BrokerRefusal,
    ClientError,
    Login,
    as_in_force,
    client_login,
    connected,
    refusals,
)
from clientlib.inboxes import Inboxes, LongSilence, Received
from clientlib.messages import Summary, summary, use_case_of
from clientlib.send import kind_of, publish
from router import names
from router.observe.crash_output import traceback_of
from router.observe.logs import complain_on_stderr
from router.settings.strict import SettingsError
from router.tasks import RestartedParts, TaskScope, cancel_all
from validators.documents import judge
from web.sandbox.messages.contents import message_of
from web.sandbox.messages.store import MessageStore
from web.sandbox.robot.cases import News, Rescue, RobotCase, news_in
from web.sandbox.robot.replies import answer_to_request, too_large_to_answer, vehicles_for
from web.sandbox.robot.turns import MOST_WAITING, Turns
from web.shared.fairness import resting
from web.shared.parties import Parties, Party

AGAIN_SECONDS: Final = 2.0
VEHICLE_SECONDS: Final = 3.0
"""The delay from a case to the departure of its vehicles, and from departure to arrival."""
MOST_RESCUES: Final = 5
"""The most cases of one guest for which vehicles are being sent at the same time.

Without this limit, a load test would be answered by three times as many messages as it sends.
"""
MOST_REMEMBERED: Final = 10_000
PREFETCH: Final = 2 * MOST_WAITING
"""A robot's prefetch. It exceeds `MOST_WAITING`, so the robot sees the messages behind a flood."""


class Behaviour(StrEnum):
    """How the robots treat one client."""

    ANSWERS = "answers"
    REFUSES = "refuses"
    SILENT = "silent"
    TWICE = "twice"


class Claim(Enum):
    """How a script, such as an acceptance run, wants a robot to answer a received message."""

    NONE = auto()
    """The message does not belong to the script, so the robot behaves as usual."""
    ACKNOWLEDGE = auto()
    SILENCE = auto()


Script = Callable[[Party, Received, Summary, dict[str, Any]], Claim]
"""A hook that sees each message before a robot answers it.

The arguments are the robot, the delivery, and the message's summary and parsed JSON. If the hook
raises sqlite3.Error, the message is redelivered.
"""


class MessageTooLarge(ValueError):
    """A robot's message exceeds the size limit, and is not published.

    Publishing it would make the broker close the robot's channel, which serves all guests.
    """


@contextmanager
def surviving(then: Callable[[str], None] = lambda _: None) -> Iterator[None]:
    """Log and suppress an unexpected exception, and pass the name of its type to `then`.

    One guest's message or acceptance book must not stop a task that serves all guests. ClientError,
    SettingsError and sqlite3.Error are raised as usual, because a retry may succeed.
    """
    try:
        yield
    except ClientError, SettingsError, sqlite3.Error:
        raise
    except Exception as error:
        complain_on_stderr(
            f"the robot gives up on a message: {type(error).__name__} in {traceback_of(error)}"
        )
        then(type(error).__name__)


class Robots:
    """Runs the robots of one `hubex ihm`. Use it only on the event loop's thread.

    `behaviours` has the behaviour that each client has chosen, by client id. It is lost at restart.
    """

    def __init__(
        self, parties: Parties, message_store: MessageStore, parts: RestartedParts
    ) -> None:
        self._parties = parties
        self.message_store = message_store
        self._parts = parts
        self._tasks = TaskScope(partial(parts.failed, "robots"))
        self.behaviours: dict[str, Behaviour] = {}
        self.script: Script = lambda *_: Claim.NONE
        self._channels: dict[str, tuple[AbstractChannel, Login]] = {}
        self._troubles: dict[str, str] = {}
        self._rescues: dict[str, dict[asyncio.Task[None], Rescue]] = {}
        self._answered: OrderedDict[bytes, None] = OrderedDict()
        self._cases: OrderedDict[bytes, RobotCase] = OrderedDict()
        self._started_at = time.time()

    async def run(self) -> None:
        """Run each robot on each vhost where it receives, until cancelled.

        Robots are started and stopped as the directory changes. A robot that fails is started
        again, and the others are not disturbed.
        """
        playing: dict[Party, asyncio.Task[None]] = {}
        try:
            while True:
                # While the broker is unreachable, the robots that already run keep reconnecting.
                with suppress(ClientError, SettingsError):
                    wanted = await self._all()
                    await cancel_all(
                        *(playing.pop(robot) for robot in playing.keys() - set(wanted))
                    )
                    for robot in set(wanted) - playing.keys():
                        playing[robot] = self._tasks.spawn_forever(
                            self._parts.run(f"robot: {robot.name}", partial(self._play, robot))
                        )
                await asyncio.sleep(AGAIN_SECONDS)
        finally:
            await self._tasks.cancel_tasks()

    async def partners_of(self, party: Party) -> list[Party]:
        """Return the robots that a client can exchange messages with on its vhost.

        For a client of the health service, the robots of other services (such as fire) come first.
        Any other client gets only the health service's robots. Raises ClientError or SettingsError.
        """
        return sorted(
            (
                robot
                for robot in await self._all()
                if robot.vhost == party.vhost and (robot.client.is_health or party.client.is_health)
            ),
            key=lambda robot: robot.client.is_health == party.client.is_health,
        )

    def trouble_of(self, robot_name: str) -> str:
        """Return why a robot (`CLIENT@VHOST`) cannot send now, or ""."""
        return (
            ""
            if robot_name in self._channels
            else self._troubles.get(robot_name, "it is connecting")
        )

    async def send(self, robot: Party, body: bytes, copies: int = 1) -> None:
        """Publish a message `copies` times as a robot, and wait for each confirm.

        Raises ClientError or MessageTooLarge.
        """
        if len(body) > self._parties.config.delivery.max_message_bytes:
            raise MessageTooLarge
        read = summary(body)
        for number in range(copies):
            if reason := self.trouble_of(robot.name):
                raise BrokerRefusal(f"the robot {robot.client.id} is not connected: {reason}")
            await publish(*self._channels[robot.name], robot.client, kind_of(read), body)
            if number == 0:  # only what was really sent is stored
                self._keep_copy(robot, read.recipient, robot.client.id, body)

    def copies_for(self, client_id: str) -> int:
        """Return how many times the robots send each message to this client."""
        return 2 if self.behaviours.get(client_id) is Behaviour.TWICE else 1

    def _keep_copy(self, robot: Party, guest: str, publisher: str, body: bytes) -> None:
        """Store a body for the pages of the client `guest`, unless it may be a real client.

        See docs/concepts/data-protection.md.
        """
        # If the robot has no real peers, the router lets only test clients write to it. That
        # includes a new test client that the cached directory does not have yet.
        if not robot.client.real_peers or any(
            each.test and each.id == guest for each in self._parties.content.clients
        ):
            message = message_of(body, self._parties.packs[robot.vhost], robot.vhost, publisher)
            with suppress(sqlite3.Error):  # on a full disk the robot still answers
                self.message_store.keep_robot_copy(message, guest, body)

    async def _all(self) -> list[Party]:
        ihm = self._parties.config.ihm
        active = []
        for robot_id in ihm.robots:
            for robot in await self._parties.of(robot_id):
                is_in_sandbox = robot.client.test and robot.vhost in ihm.vhosts
                if is_in_sandbox and robot.client.receives_on(robot.vhost):
                    active.append(robot)
        return active

    async def _play(self, robot: Party) -> None:
        """Keep one robot connected and answering, until cancelled."""
        config = self._parties.config
        while True:
            try:
                login = client_login(config, robot.client, robot.vhost)
                async with (
                    connected(login) as connection,
                    Inboxes(
                        connection, login, await as_in_force(config, robot.client), PREFETCH
                    ) as inboxes,
                ):
                    async with refusals(login):
                        self._channels[robot.name] = (
                            await connection.channel(timeout=RPC_TIMEOUT_SECONDS),
                            login,
                        )
                    await self._serve(robot, inboxes)
            except LongSilence:
                continue
            except (ClientError, SettingsError, sqlite3.Error) as error:
                self._troubles[robot.name] = str(error)
            except Exception as error:
                self._troubles[robot.name] = f"internal error ({type(error).__name__})"
                raise
            finally:
                self._channels.pop(robot.name, None)
            await asyncio.sleep(AGAIN_SECONDS)

    async def _serve(self, robot: Party, inboxes: Inboxes) -> None:
        """Handle the guests' messages in round-robin order, until an error is raised.

        After the error, the broker redelivers the messages that were still waiting. If too many
        messages wait, those that `Turns` drops are removed from the inbox without an answer.
        """
        turns = Turns()
        while True:
            for _ in range(max(inboxes.arrived, 0 if turns else 1)):
                for surplus in turns.add(await inboxes.next()):
                    await inboxes.done(surplus)
            received = turns.take()
            async with resting():
                with surviving():
                    try:
                        await self._react(robot, received)
                    except MessageTooLarge:
                        await self._report_too_large(robot, received.read)
                await inboxes.done(received)

    async def _report_too_large(self, robot: Party, read: Summary) -> None:
        """Send an error report in place of an answer that would be too large."""
        limit_bytes = self._parties.config.delivery.max_message_bytes
        await self.send(
            robot,
            too_large_to_answer(robot.client, self._parties.packs[robot.vhost], read, limit_bytes),
        )

    async def _react(self, robot: Party, received: Received) -> None:
        """Answer one received message as the script, or else the sender's chosen behaviour, says.

        By default, the robot acknowledges the message, and then does what `RobotCase` decides. It
        never answers an acknowledgement or an error report.
        """
        pack = self._parties.packs[robot.vhost]
        guest = received.publisher
        if received.first_seen_at < self._parties.removed_at.get(guest, 0):
            return  # the sender was removed, and its id may now belong to somebody else
        if guest:
            self._keep_copy(robot, guest, guest, received.body)
        text = judge(pack, received.body).json or b"{}"
        envelope = orjson.loads(text)
        read = summary(text)
        claim = self.script(robot, received, read, envelope)
        behaviour = (
            self.behaviours.get(guest, Behaviour.ANSWERS)
            if claim is Claim.NONE
            else Behaviour.ANSWERS
        )
        if received.kind != names.MESSAGE or not read.sender or not read.distribution_id:
            return
        identity = _key(robot.name, guest, read.distribution_id, read.distribution_kind)
        news = None if identity in self._answered else news_in(envelope, read, pack)
        refuses = behaviour is Behaviour.REFUSES
        if news and not refuses:
            # Also in silence, and before any `await`: no vehicle follows a cancellation.
            self.case_of(robot, guest, read.status, news.case_id).heed_ending(news)
        if claim is Claim.SILENCE or behaviour is Behaviour.SILENT:
            return
        copies = 2 if behaviour is Behaviour.TWICE else 1
        await self.send(robot, answer_to(read, robot.client.id, pack, refused=refuses), copies)
        if news and claim is Claim.NONE and not refuses:
            (content,) = use_case_of(envelope).values()
            await self._follow_up(robot, guest, read, news, content, copies)
            _remember(self._answered, identity, None)

    def case_of(self, robot: Party, guest: str, status: str, case_id: str) -> RobotCase:
        """Return what a robot remembers of a case, on all its vhosts. Raises sqlite3.Error.

        `status` is the distributionStatus, since an exercise may reuse a real case's id.
        """
        key = _key(robot.client.id, guest, status, case_id)
        case = self._cases.get(key) or self._recalled(robot, guest, status, case_id)
        _remember(self._cases, key, case)
        return case

    def _recalled(self, robot: Party, guest: str, status: str, case_id: str) -> RobotCase:
        """Rebuild a case from the stored copies of what the robot read before a restart."""
        case = RobotCase()
        for copy in self.message_store.copies.read_by_robots(guest, case_id, self._started_at):
            pack = self._parties.packs.get(copy.vhost)
            if pack is None:
                continue
            text = judge(pack, copy.body).json or b"{}"
            read = summary(text)
            if (read.recipient, read.status) == (robot.client.id, status):
                news = news_in(orjson.loads(text), read, pack)
                if news and news.case_id == case_id:
                    case.recall(news)
        return case

    async def _follow_up(
        self,
        robot: Party,
        guest: str,
        read: Summary,
        news: News,
        content: dict[str, Any],
        copies: int,
    ) -> None:
        """Answer a request, and start the vehicles that a case or a request calls for."""
        pack = self._parties.packs[robot.vhost]
        directory = await self._parties.directory(robot.vhost)
        reaction = self.case_of(robot, guest, read.status, news.case_id).react(news)
        if rescue := reaction.rescue:
            # Start before the answer is sent. If that fails, the redelivered request is not new.
            rescues = self._rescues.setdefault(guest, {})
            rescue.is_over = sum(not each.is_over for each in rescues.values()) >= MOST_RESCUES
            if not rescue.is_over:
                vehicles = vehicles_for(robot.client, directory, pack, read, content)
                task = self._tasks.spawn(self._send_slowly(robot, read, rescue, vehicles, copies))
                rescues[task] = rescue
                task.add_done_callback(rescues.pop)
        if reaction.is_granted is not None:
            answer = answer_to_request(
                robot.client, pack, read, content, is_granted=reaction.is_granted
            )
            try:
                if answer:
                    await self.send(robot, answer, copies)
            except MessageTooLarge:
                if rescue:
                    rescue.is_over = True
                raise

    async def _send_slowly(
        self, robot: Party, about: Summary, rescue: Rescue, bodies: Iterable[bytes], copies: int
    ) -> None:
        """Send one message every few seconds, unless the rescue is called off meanwhile.

        Each message is retried for a minute, which is enough for a broker to restart. After that
        minute, the message is skipped. A message that is too large is replaced by an error report,
        and ends the series.
        """
        await asyncio.sleep(VEHICLE_SECONDS)
        for body in bodies:
            until = time.monotonic() + 60
            while time.monotonic() < until and not rescue.is_over:
                with suppress(ClientError):
                    try:
                        await self.send(robot, body, copies)
                    except MessageTooLarge:
                        await self._report_too_large(robot, about)
                        rescue.is_over = True
                    until = 0
                await asyncio.sleep(VEHICLE_SECONDS)
        rescue.is_over = True


def _key(*parts: str) -> bytes:
    """Return a key of fixed size, since a guest chooses how long its ids are."""
    return sha256(orjson.dumps(parts)).digest()


def _remember[Value](memory: OrderedDict[bytes, Value], key: bytes, value: Value) -> None:
    """Store a value, and forget the least recently stored one if there are too many."""
    memory[key] = value
    memory.move_to_end(key)
    if len(memory) > MOST_REMEMBERED:
        memory.popitem(last=False)
