"""Finds overdue messages, and asks the workers to tell their senders (docs/delivery.md#overdue).

A message is judged at the time up to which all events are stored, never by the clock. So a watch that is behind, after
a restart or a failure, sends no notice about a message whose acknowledgement it has not read yet.
"""

import asyncio
import sqlite3
import time
from collections.abc import Callable, Iterable
from typing import Final

import msgspec
from msgspec import Struct
from msgspec.structs import replace
from pamqp.commands import Basic

from admin.watch.database import Transaction
from admin.watch.owed import Owed, OwedMessages
from client.connect import RPC_TIMEOUT_SECONDS, BrokerRefusal, Login, connected, refusals
from router import names
from router.broker.directory_reader import DirectoryLink
from router.broker.management import ManagementError
from router.broker.monitor import Monitor
from router.core.clients import Client
from router.core.overdue import Overdue, Reason, Situation, deadline_seconds, due_at, has_deadlines, judge
from router.core.version import Content, Version
from router.settings.tls import next_context
from router.status.links import link_states

ROUND_SECONDS: Final = 0.25
READERS_SECONDS: Final = 2.0
"""Between two readings of who reads which inbox."""
READERS_STALE_SECONDS: Final = 8.0
"""An older reading tells nothing: a recipient may have come back since."""
COUNTED_SECONDS: Final = 6.0
"""The broker counts the messages of a queue every 5 s."""
ROUND_MAX_MESSAGES: Final = 2000

Inbox = tuple[str, str]
"""Its vhost and its name."""


class _Figures(Struct):
    """What the broker says of the inboxes of one round. `connected` has (vhost, user); None: it did not answer."""

    depths: dict[Inbox, int]
    connected: set[tuple[str, str]] | None


class Notices:
    """Belongs to the event loop's thread. Without `monitor`, notices come at the deadline and name no reason."""

    def __init__(
        self, database: sqlite3.Connection, login: Login, monitor: Monitor | None, say: Callable[[str], None]
    ) -> None:
        self._database, self._owed = database, OwedMessages(database)
        self._login, self._monitor, self._say = login, monitor, say
        self._content: Content | None = None
        self._readers: dict[Inbox, Client] = {}
        self._clients: dict[str, Client] = {}
        self._readers_at = float("-inf")
        self._trouble: dict[str, str] = {}
        self.sent = dict.fromkeys(Reason, 0)

    @property
    def is_working(self) -> bool:
        """Whether the last attempt to read the directory, and to publish, succeeded."""
        return not (self._trouble.get("directory") or self._trouble.get("notices"))

    def directory(self) -> Content | None:
        """Return the directory in force; None until it was read."""
        return self._content

    async def run(self) -> None:
        """Follow the directory and judge messages until cancelled."""
        login = self._login
        link = DirectoryLink(
            login.url, lambda: next_context(login.tls), self._take, lambda why: self._tell("directory", why)
        )
        async with asyncio.TaskGroup() as tasks:
            for work in (link.run(), self._read_readers_often(), self._judge_often()):
                tasks.create_task(work)

    def _take(self, version: Version) -> None:
        self._content = content = version.content
        self._clients = {client.id: client for client in content.clients}
        self._readers = {(vhost, each.inbox(names.MESSAGE)): each for each in content.clients for vhost in each.vhosts}
        self._tell("directory", "")

    def _tell(self, part: str, why: str) -> None:
        if why != self._trouble.get(part, ""):
            self._say(f"{part}: {why or 'working again'}")
        self._trouble[part] = why

    # ---- who reads -------------------------------------------------------------------------------

    async def _read_readers_often(self) -> None:
        while True:
            content, monitor = self._content, self._monitor
            if content is not None and monitor is not None and has_deadlines(content.deadlines):
                try:
                    began, inboxes = time.monotonic(), dict(self._readers)
                    unread = await asyncio.to_thread(_find_unread, monitor, content, inboxes)
                    with Transaction(self._database):
                        self._owed.set_unread(unread, time.time())
                    self._readers_at = began
                    self._tell("readers", "")
                except (ManagementError, sqlite3.Error) as error:
                    self._tell("readers", str(error))
            await asyncio.sleep(READERS_SECONDS if content is not None else ROUND_SECONDS)

    # ---- judging ---------------------------------------------------------------------------------

    async def _judge_often(self) -> None:
        while True:
            try:
                await self.judge_due()
            except (BrokerRefusal, sqlite3.Error) as error:
                self._tell("notices", str(error))
                await asyncio.sleep(READERS_SECONDS)
            await asyncio.sleep(ROUND_SECONDS)

    async def judge_due(self) -> None:
        """Judge the messages whose time has come, and publish their notices. Raises BrokerRefusal, sqlite3.Error."""
        if (content := self._content) is None:
            return
        now = self._owed.known_until()
        is_fresh = time.monotonic() - self._readers_at < READERS_STALE_SECONDS
        is_asked = self._monitor is not None and has_deadlines(content.deadlines)
        if is_asked and not is_fresh and not self._trouble.get("readers"):
            return  # the reading that tells the reason is on its way
        monitor = self._monitor if is_fresh else None
        unread, due = self._owed.unread() if is_fresh else {}, list[tuple[Owed, float]]()
        with Transaction(self._database):
            for message in self._owed.due(now, ROUND_MAX_MESSAGES):
                deadline_at = self._deadline_at(message, content)
                if deadline_at is None:
                    self._owed.look_again(message, None)
                elif (at := due_at(message.delivered_at, deadline_at, unread.get(_inbox(message)))) > now:
                    self._owed.look_again(message, min(at, now + READERS_SECONDS))
                else:
                    due.append((message, deadline_at))
        if due:
            await self._publish(await self._find_reasons(monitor, due, unread, content, now))

    def _deadline_at(self, message: Owed, content: Content) -> float | None:
        """Return by when a message must be acknowledged; None if its sender gets no notice about it."""
        seconds, publisher = deadline_seconds(content.deadlines, message.use_case), self._clients.get(message.client)
        if not seconds or publisher is None or not publisher.notices:
            return None
        return min(message.delivered_at + seconds, message.expires_at or float("inf"))

    async def _find_reasons(
        self,
        monitor: Monitor | None,
        due: list[tuple[Owed, float]],
        unread: dict[Inbox, float],
        content: Content,
        now: float,
    ) -> list[tuple[Owed, Overdue]]:
        counted_at, inboxes = time.time() - COUNTED_SECONDS, {_inbox(message) for message, _ in due}
        figures = await asyncio.to_thread(_read_figures, monitor, inboxes, bool(inboxes & unread.keys()))
        oldest = {
            inbox: self._owed.oldest_held_at(*inbox, depth, counted_at) for inbox, depth in figures.depths.items()
        }
        linked, notices = {(link.vhost, link.client) for link in content.links}, []
        with Transaction(self._database):
            for message, deadline_at in due:
                inbox = _inbox(message)
                reader = self._readers.get(inbox) or Client(message.recipient)
                is_counted = inbox in oldest and message.delivered_at <= counted_at
                case = Situation(
                    message.delivered_at,
                    deadline_at,
                    in_inbox=message.delivered_at >= oldest[inbox] if is_counted else None,
                    unread_since=None if figures.connected is None else unread.get(inbox),
                    is_linked=(message.inbox_vhost, reader.id) in linked,
                    is_connected=(message.inbox_vhost, reader.id) in (figures.connected or ()),
                    acknowledges=reader.acknowledges,
                )
                if (reason := judge(case, now)) is not None:
                    since = int(case.unread_since or 0)
                    notices.append((message, Overdue(message.id, message.sender, message.recipient, reason, since)))
                elif case.in_inbox is False:  # it was taken: only its acknowledgement can be overdue
                    self._owed.look_again(message, deadline_at if now < deadline_at else None)
                else:
                    self._owed.look_again(message, now + READERS_SECONDS if self._monitor else None)
        return notices

    async def _publish(self, notices: list[tuple[Owed, Overdue]]) -> None:
        """Publish each request in the vhost of its message. A crash before the confirm repeats it, with the same id."""
        refused: BrokerRefusal | None = None
        for vhost in {message.vhost for message, _ in notices}:
            try:
                await self._publish_in(vhost, [each for each in notices if each[0].vhost == vhost])
            except BrokerRefusal as error:  # a vhost that fails must not hold up the others
                refused = error
        if refused is not None:
            raise refused
        if notices:
            self._tell("notices", "")

    async def _publish_in(self, vhost: str, notices: list[tuple[Owed, Overdue]]) -> None:
        login = replace(self._login, vhost=vhost)
        async with connected(login) as connection, refusals(login):
            channel = await connection.channel(timeout=RPC_TIMEOUT_SECONDS, on_return_raises=True)
            for message, overdue in notices:
                if not self._owed.is_waiting(message):  # acknowledged while the broker was asked
                    continue
                properties = Basic.Properties(
                    content_type="application/json",
                    delivery_mode=2,
                    headers={names.HEADER_CLIENT: message.client, names.HEADER_UNREPORTED: names.REASON_OVERDUE},
                )
                await channel.basic_publish(
                    msgspec.json.encode(overdue),
                    exchange=names.OVERDUE,
                    mandatory=True,
                    properties=properties,
                    timeout=RPC_TIMEOUT_SECONDS,
                )
                self._owed.look_again(message, None, overdue.reason)
                self.sent[overdue.reason] += 1


def _inbox(message: Owed) -> Inbox:
    return message.inbox_vhost, message.inbox


def _find_unread(monitor: Monitor, content: Content, readers: dict[Inbox, Client]) -> list[Inbox]:
    """Return the inboxes that have no consumer, or whose link is down. Raises ManagementError."""
    read = {(vhost.name, each.queue.name) for vhost in content.vhosts for each in monitor.consumers(vhost.name)}
    is_up = {(each.link.vhost, each.link.client): not each.why for each in link_states(content.links, monitor)}
    return [inbox for inbox, reader in readers.items() if not is_up.get((inbox[0], reader.id), inbox in read)]


def _read_figures(monitor: Monitor | None, inboxes: Iterable[Inbox], with_connections: bool) -> _Figures:
    """Ask the broker. What it does not answer is left out."""
    figures = _Figures({}, None)
    if monitor is None:
        return figures
    try:
        figures.connected = {(each.vhost, each.user) for each in (monitor.connections() if with_connections else ())}
        for inbox in inboxes:
            if (depth := monitor.depth(*inbox)) is not None:
                figures.depths[inbox] = depth
    except ManagementError:
        pass
    return figures
