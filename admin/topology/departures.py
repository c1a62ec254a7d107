"""Handles clients that leave a vhost or the hub, so that their unread messages are not lost."""

import time
from collections.abc import Callable, Iterable, Sequence
from datetime import datetime
from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from admin.directory.inboxes import reject_all
from admin.directory.writer import DirectoryWriter
from admin.topology.broker_state import Actual, read_depth
from router import names
from router.broker.management import Management
from router.core.directory.clients import Client
from router.core.directory.version import (
    Content,
    Former,
    Version,
    is_due,
)

DEPTH_READINGS: Final = 8
"""How often to ask the management API whether a queue is empty.

Readings are a second apart: the API still counts messages for a few seconds after they are
acknowledged.
"""


class Membership(Struct, frozen=True):
    """One client's presence in one vhost: its permissions and inboxes there."""

    client: Client
    vhost: str


class KeptClient(Struct, frozen=True):
    """A client that was not removed from a vhost, because its inboxes there still hold messages."""

    membership: Membership
    reason: str

    def __str__(self) -> str:
        return (
            f"[{self.membership.vhost}] client {self.membership.client.id} is kept: {self.reason}"
        )


def removed_memberships(were: Iterable[Client], content: Content) -> tuple[Membership, ...]:
    """Return each vhost membership that a client in `were` had, and that `content` lacks.

    Only the vhosts of `content` are considered.
    """
    now = {client.id: client for client in content.clients}
    removed = []
    for client in were:
        for vhost in content.vhosts:
            stays = client.id in now and now[client.id].is_on(vhost.name)
            if client.is_on(vhost.name) and not stays:
                removed.append(Membership(client, vhost.name))
    return tuple(removed)


def with_kept(wanted: Content, kept: Iterable[Membership]) -> Content:
    """Return `wanted` with each client of `kept` put back on the vhost that it was to leave.

    A client that `wanted` still lists keeps the receiving vhosts that `wanted` gives it.
    """
    clients = {client.id: client for client in wanted.clients}
    for member in kept:
        now = clients.setdefault(member.client.id, member.client)
        if member.vhost not in now.vhosts:
            clients[now.id] = replace(
                now, vhosts=(member.vhost, *now.vhosts), receives=now.receives or now.vhosts
            )
    return replace(wanted, clients=tuple(clients.values()))


def kept_clients(
    api: Management, writer: DirectoryWriter, going: Iterable[Membership], kinds: Sequence[str]
) -> Iterable[KeptClient]:
    """Yield the departing clients that must stay, because an inbox of `kinds` holds messages."""
    for member in going:
        counts = {
            inbox: count_messages(api, writer, member.vhost, inbox)
            for inbox in map(member.client.inbox, kinds)
        }
        if any(counts.values()):
            reason = ", ".join(
                f"{inbox} holds {count} messages" for inbox, count in counts.items() if count
            )
            yield KeptClient(member, reason)


def count_messages(api: Management, writer: DirectoryWriter, vhost: str, queue: str) -> int:
    """Count a queue's messages, including unacknowledged and delayed ones.

    If the queue has ready messages, only their number is returned. Only the management API counts
    the others, and it is a few seconds late. So the API is asked until it says 0, up
    to `DEPTH_READINGS` times. An unknown count is returned as 1.
    """
    for _ in range(DEPTH_READINGS):
        now = writer.depth(vhost, queue)
        if now is None or now.ready:
            return now.ready if now else 0
        counted = read_depth(api, vhost, queue)
        if counted == 0:
            return 0
        time.sleep(1.0)
    return counted or 1


def may_have_delayed(api: Management, writer: DirectoryWriter, member: Membership) -> bool:
    """Return whether a client's inboxes may hold nacked messages that are not ready yet.

    No count shows a message that arrived and was nacked in the last seconds. So the answer is yes
    whenever a router or the client's consumer is connected.
    """
    dead_letters = writer.depth(member.vhost, names.DEAD_INBOX)
    if dead_letters is not None and dead_letters.consumers:
        return True
    for inbox in member.client.inboxes:
        depth = writer.depth(member.vhost, inbox)
        if depth is None:
            continue
        if depth.consumers or (read_depth(api, member.vhost, inbox) or 0) > depth.ready:
            return True
    return False


def send_back(
    api: Management, writer: DirectoryWriter, member: Membership, say: Callable[[str], None]
) -> None:
    """Reject the messages in a removed client's inboxes, so that their senders get error reports.

    The client's own error reports stay in its `info` inbox, in case the client is added again.
    """
    for kind in (names.MESSAGE, names.ACK):
        inbox = member.client.inbox(kind)
        depth = writer.depth(member.vhost, inbox)
        if depth is None or not depth.ready:
            continue
        if count := reject_all(api, writer, member.vhost, inbox):
            say(f"  [{member.vhost}] {count} messages of {inbox} go back to their senders")


def expired_formers(
    before: Version | None, wanted: Content, actual: Actual, now: datetime
) -> tuple[Former, ...]:
    """Return the old entries of removed or changed clients that the directory can forget.

    The directory keeps such an entry (a "former client") while queues or messages may be left. The
    entry is forgotten once its retention time is over, its dispatch queue is empty, and its old
    inboxes are empty and have no consumer.
    """
    queues = actual.queues()
    idle = {key for key, queue in queues.items() if queue.messages == 0 and queue.consumers == 0}
    existing = set(queues)
    current: set[tuple[str, str]] = set()
    for client in wanted.clients:
        for vhost in filter(client.is_on, actual.vhosts):
            current.update((vhost, inbox) for inbox in client.inboxes)
    undelivered = {queue.name for queue in queues.values() if queue.messages != 0}

    def can_be_forgotten(former: Former) -> bool:
        inboxes = {(vhost, inbox) for vhost in actual.vhosts for inbox in former.client.inboxes}
        obsolete_inboxes = inboxes & (existing - current)
        return (
            is_due(former, now)
            and former.client.dispatch_queue not in undelivered
            and obsolete_inboxes <= idle
        )

    return tuple(filter(can_be_forgotten, before.former if before else ()))
