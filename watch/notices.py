"""Finds overdue messages, and asks the workers to tell their senders (docs/delivery.md#overdue).

A message is judged at the time up to which all events are stored, never by the clock. After a restart or a failure
nothing is judged until the watch has read up to the present.
"""

import asyncio
import sqlite3
import time
from collections import Counter, defaultdict
from collections.abc import Awaitable, Callable, Iterable
from contextlib import suppress
from math import inf
from typing import Final

import msgspec
from aiormq.abc import AbstractChannel
from msgspec import Struct
from msgspec.structs import replace
from pamqp.commands import Basic

from client.connect import RPC_TIMEOUT_SECONDS, BrokerRefusal, connected, refusals
from router import names
from router.broker.directory_reader import DirectoryLink
from router.broker.management import ManagementError
from router.broker.monitor import Monitor
from router.core.clients import Client
from router.core.overdue import Overdue, Reason, Situation, deadline_seconds, has_deadlines, judge
from router.core.version import Content, Version
from router.settings.tls import next_context
from router.status.links import link_states
from watch.database import Transaction
from watch.listening import Listener
from watch.owed import Owed, OwedMessages

ROUND_SECONDS: Final = 0.25
READERS_SECONDS: Final = 2.0
"""Between two readings of who reads which inbox."""
READERS_STALE_SECONDS: Final = 8.0
"""An older reading tells nothing: a recipient may have come back since."""
COUNTED_SECONDS: Final = 6.0
"""The broker counts the messages of a queue every 5 s."""
FIGURES_SECONDS: Final = 1.0
"""The broker is asked about an inbox so often at most."""
AWAY_SECONDS: Final = 5.0
"""A watch that has heard nothing or stood still for so long may be behind."""
ROUND_MAX_MESSAGES: Final = 1000
"""Of each client."""
TURN_MAX_REQUESTS: Final = 100
PUBLISH_SECONDS: Final = 0.5
"""Clients take turns of so many requests, and no turn begins after this time. The rest are due in the next round: a
watch that stores a flood publishes slowly, and another client's notice must not wait for all of the flooder's."""

Inbox = tuple[str, str]
"""Its vhost and its name."""


class _Figures(Struct):
    """What the broker has said since `asked_at`. `connected` has (vhost, user); None: it has not said so."""

    asked_at: float
    depths: dict[Inbox, int | None] = {}
    connected: set[tuple[str, str]] | None = None


class Notices:
    """Belongs to the event loop's thread. Without `monitor`, notices come at the deadline and name no reason."""

    def __init__(
        self, database: sqlite3.Connection, listener: Listener, monitor: Monitor | None, say: Callable[[str], None]
    ) -> None:
        self._database, self._owed = database, OwedMessages(database)
        self._listener, self._login, self._monitor, self._say = listener, listener.login, monitor, say
        self._content: Content | None = None
        self._readers: dict[Inbox, Client] = {}
        self._want_notices: set[str] = set()
        self._readers_at = -inf
        self._broker_back_at = -inf
        """When the broker answered again after a failure. From then on clients have their time to reconnect."""
        self._figures = _Figures(-inf)
        self._present = inf
        """The time up to which the watch must have read before it judges."""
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
        self._want_notices = {client.id for client in content.clients if client.notices and client.reports}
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
                    unread = await asyncio.to_thread(_find_unread, monitor, content, self._readers)
                    with Transaction(self._database):
                        self._owed.set_unread(unread, time.time())
                    self._readers_at = time.monotonic()
                    if self._trouble.get("readers"):
                        self._broker_back_at = time.time()
                    self._tell("readers", "")
                except (ManagementError, sqlite3.Error) as error:
                    self._tell("readers", str(error))
            await asyncio.sleep(READERS_SECONDS if content is not None else ROUND_SECONDS)

    # ---- judging ---------------------------------------------------------------------------------

    async def _judge_often(self) -> None:
        began = -inf
        while True:
            before, began, listener = began, time.monotonic(), self._listener
            if listener.why or max(listener.silent_seconds, began - before) > AWAY_SECONDS:
                self._present = time.time()
            try:
                await self._judge_due()
                self._tell("notices", "")
            except (BrokerRefusal, sqlite3.Error) as error:
                self._tell("notices", str(error))
                await asyncio.sleep(READERS_SECONDS)
            await asyncio.sleep(ROUND_SECONDS)

    async def _judge_due(self) -> None:
        """Judge the messages whose time has come, and publish their notices. Raises BrokerRefusal, sqlite3.Error."""
        content, now = self._content, self._owed.known_until()
        if content is None or now < self._present:
            return
        is_fresh = time.monotonic() - self._readers_at < READERS_STALE_SECONDS
        is_asked = self._monitor is not None and has_deadlines(content.deadlines)
        if is_asked and not is_fresh and not self._trouble.get("readers"):
            return  # the reading that tells the reason is on its way
        if due := self._find_due(content, now):
            if time.time() - self._figures.asked_at > FIGURES_SECONDS:
                self._figures = _Figures(time.time())
            if is_fresh and self._monitor is not None:
                inboxes = {_inbox(message): case.unread_since is not None for message, case in due}
                await asyncio.to_thread(_complete_figures, self._figures, self._monitor, inboxes)
            await self._publish(self._find_reasons(due, now))

    def _find_due(self, content: Content, now: float) -> list[tuple[Owed, Situation]]:
        """Return the messages that may need a notice now, and set when the others are looked at."""
        unread, due = self._owed.unread(), []
        linked = {(link.vhost, link.client) for link in content.links if link.sends}
        with Transaction(self._database):
            for message in self._owed.due(now, ROUND_MAX_MESSAGES):
                seconds = deadline_seconds(content.deadlines, message.use_case)
                reader, since = self._reader(message), unread.get(_inbox(message))
                case = Situation(
                    message.delivered_at,
                    message.delivered_at + seconds,
                    unread_since=since and max(since, self._broker_back_at),
                    is_linked=reader.id != message.recipient or (message.inbox_vhost, reader.id) in linked,
                    acknowledges=reader.acknowledges,
                    expires_at=message.expires_at or inf,
                )
                if not seconds:
                    self._owed.look_again(message, None)
                elif now < case.due_at:
                    self._owed.look_again(message, case.due_at)
                elif self._owed.is_answered_by(message, reader.id):
                    self._owed.look_again(message, None)
                else:
                    due.append((message, case))
        return due

    def _reader(self, message: Owed) -> Client:
        return self._readers.get(_inbox(message)) or Client(message.recipient)

    def _find_reasons(self, due: list[tuple[Owed, Situation]], now: float) -> list[tuple[Owed, Overdue]]:
        """Return the notices that the broker's figures call for, and set when the other messages are looked at."""
        figures, counted_at, notices = self._figures, self._figures.asked_at - COUNTED_SECONDS, []
        oldest = {
            inbox: self._owed.oldest_held_at(*inbox, depth, counted_at)
            for inbox in {_inbox(message) for message, _ in due}
            if (depth := figures.depths.get(inbox)) is not None
        }
        with Transaction(self._database):
            for message, known in due:
                inbox = _inbox(message)
                is_counted = inbox in oldest and message.delivered_at <= counted_at
                case = replace(
                    known,
                    in_inbox=message.delivered_at >= oldest[inbox] if is_counted else None,
                    unread_since=None if figures.connected is None else known.unread_since,
                    is_connected=_is_connected(self._reader(message), message.inbox_vhost, figures),
                )
                reason = judge(case, now)
                if reason is Reason.UNKNOWN and inbox in oldest:  # the broker's next figures have the reason
                    self._owed.look_again(message, message.delivered_at + COUNTED_SECONDS)
                elif reason is not None and message.client not in self._want_notices:
                    self._owed.look_again(message, None, reason)  # the operator's page needs the reason all the same
                elif reason is not None:
                    overdue = Overdue(
                        message.id,
                        message.sender,
                        message.recipient,
                        reason,
                        since=int(case.unread_since or case.delivered_at),
                        has_expired=now >= case.expires_at,
                        use_case=message.use_case,
                        case_id=self._owed.case_of(message),
                        delivered_at=int(message.delivered_at),
                    )
                    notices.append((message, overdue))
                elif now < case.due_at:  # the next figures may tell otherwise
                    self._owed.look_again(message, min(case.due_at, now + READERS_SECONDS))
                else:  # its recipient never acknowledges, and owes nothing once it is known to have taken it
                    is_open = case.in_inbox is None and self._monitor is not None
                    self._owed.look_again(message, now + READERS_SECONDS if is_open else None)
        return notices

    async def _publish(self, notices: list[tuple[Owed, Overdue]]) -> None:
        """Publish each request in the vhost of its message. A crash before the confirm repeats it, with the same id."""
        vhosts = {message.vhost for message, _ in notices}
        await _finish_all(self._publish_in(vhost, notices) for vhost in vhosts)

    async def _publish_in(self, vhost: str, notices: list[tuple[Owed, Overdue]]) -> None:
        login = replace(self._login, vhost=vhost)
        async with connected(login) as connection, refusals(login):
            channel = await connection.channel(timeout=RPC_TIMEOUT_SECONDS, on_return_raises=True)
            ends_at = time.monotonic() + PUBLISH_SECONDS
            for turn in in_turns(each for each in notices if each[0].vhost == vhost):
                await _finish_all(self._ask(channel, *each) for each in turn)
                if time.monotonic() > ends_at:
                    break

    async def _ask(self, channel: AbstractChannel, message: Owed, overdue: Overdue) -> None:
        if not self._owed.is_waiting(message):  # acknowledged while the broker was asked
            return
        properties = Basic.Properties(
            content_type="application/json",
            delivery_mode=2,
            headers={names.HEADER_CLIENT: message.client},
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


def in_turns(notices: Iterable[tuple[Owed, Overdue]]) -> Iterable[list[tuple[Owed, Overdue]]]:
    """Group notices so that each group has the next `TURN_MAX_REQUESTS` of each client."""
    turns, counts = defaultdict[int, list[tuple[Owed, Overdue]]](list), Counter[str]()
    for message, overdue in notices:
        turns[counts[message.client] // TURN_MAX_REQUESTS].append((message, overdue))
        counts[message.client] += 1
    return turns.values()


async def _finish_all(work: Iterable[Awaitable[None]]) -> None:
    """Run all at once and to their end, so that one that fails holds up no other. Then raise the first error."""
    for result in await asyncio.gather(*work, return_exceptions=True):
        if result is not None:
            raise result


def _inbox(message: Owed) -> Inbox:
    return message.inbox_vhost, message.inbox


def _find_unread(monitor: Monitor, content: Content, readers: dict[Inbox, Client]) -> list[Inbox]:
    """Return the inboxes that have no consumer, or whose link is down. Raises ManagementError."""
    read = {(vhost.name, each.queue.name) for vhost in content.vhosts for each in monitor.consumers(vhost.name)}
    links = link_states(content.shovels, monitor)
    is_up = {(each.link.vhost, each.link.client): each.is_sending for each in links if each.link.sends}
    return [inbox for inbox, reader in readers.items() if not is_up.get((inbox[0], reader.id), inbox in read)]


def _is_connected(reader: Client, vhost: str, figures: _Figures) -> bool:
    return not reader.blocked and any((vhost, login) in (figures.connected or ()) for login in reader.users)


def _complete_figures(figures: _Figures, monitor: Monitor, is_unread: dict[Inbox, bool]) -> None:
    """Ask the broker what the figures lack about these inboxes. What it does not answer is left out."""
    with suppress(ManagementError):
        if figures.connected is None and any(is_unread.values()):
            figures.connected = {(each.vhost, each.user) for each in monitor.connections()}
        for inbox in is_unread.keys() - figures.depths.keys():
            figures.depths[inbox] = monitor.depth(*inbox)
