"""Finds the changes of the client flags `blocked` and `test` that need special care.

Both flags keep messages from the wrong reader. The rules are in
docs/delivery/workers.md#the-directory, and `planning` and `sides` enforce them. This module does no
I/O.
"""

from collections.abc import Collection, Iterable

from admin.topology.broker_state import Actual, ActualVhost
from admin.topology.operations import (
    DeleteShovel,
    LockOut,
    Operation,
    RevokeInboxes,
    SetRights,
    SetTopicRights,
    Unbind,
)
from admin.topology.rights import NOTHING, is_client_permission, permitted, without_client
from router import names, patterns
from router.core.directory.clients import Client
from router.core.directory.version import Content, Version


def unblocked(before: Version, wanted: Content) -> list[str]:
    """Return the ids of the clients that `wanted` would unblock.

    This includes a client that was blocked when it was removed, and that `wanted` adds again.
    """
    blocked = {client.id for client in _last_known(before) if client.blocked}
    return [client.id for client in wanted.clients if client.id in blocked and not client.blocked]


def blocking_operations(
    operations: Iterable[Operation], content: Content, client_id: str
) -> Iterable[Operation]:
    """Yield those of a plan's operations that complete the block of one client.

    They stop its links and any other reader of its inboxes, and give a login that it shares the
    patterns that the next plan will expect.
    """
    logins = set(next(client.users for client in content.clients if client.id == client_id))
    shovels = set[str]()
    for each in content.shovels:
        if each.link.client == client_id:
            shovels.update(each.sending, each.fetching)
    for operation in operations:
        match operation:
            case DeleteShovel(name=name) if name in shovels:
                yield operation
            case LockOut(user=user) if user in logins:
                yield operation
            case RevokeInboxes(lost=lost) if set(lost).intersection(names.all_inboxes(client_id)):
                if patterns.fits(operation.rights.read) and patterns.fits(operation.topic.write):
                    yield operation
                else:
                    logins.discard(operation.rights.user)  # so that it gets no permission back
                    yield LockOut(operation.rights.user, operation.vhost)
            case SetRights(rights=rights) | SetTopicRights(rights=rights) if rights.user in logins:
                fits = patterns.fits(rights.read) and patterns.fits(rights.write)
                if fits and operation.before is not None:
                    yield operation


def idle_logins(content: Content, client_ids: Collection[str]) -> list[str]:
    """Return those logins of these clients that serve only blocked clients."""
    serving = {login for client in content.clients if not client.blocked for login in client.users}
    logins = {login for each in content.clients if each.id in client_ids for login in each.users}
    return sorted(logins - serving)


def shut_out(actual: Actual, wanted: Content) -> list[str]:
    """Return the ids of clients that `wanted` lets in, but whose inboxes no login may read now.

    Once the directory is lost, such inboxes are the only trace of a block or a removal. A vhost
    without the exchange `hubsante` is ignored: it has never admitted a client, and its inboxes were
    left by a first `apply` that was interrupted.
    """
    opened = [
        vhost
        for vhost in actual.vhosts.values()
        if names.ENTRANCE in {each.name for each in vhost.exchanges}
    ]
    queues = {queue.name for vhost in opened for queue in vhost.queues}
    all_rights = [rights for vhost in opened for rights in vhost.rights]
    reads = {rights.read for rights in all_rights if is_client_permission(rights)}
    readable = {queue for pattern in reads for queue in permitted(pattern, queues)}
    inboxes = {
        each.id: queues.intersection(names.all_inboxes(each.id))
        for each in wanted.clients
        if not each.blocked
    }
    return [client_id for client_id, own in inboxes.items() if own and not own & readable]


def changing_sides(before: Version | None, wanted: Content) -> tuple[Client, ...]:
    """Return the clients whose `test` flag `wanted` changes, as they were before the change.

    A removed client that is added again counts too, because its inboxes were kept.
    """
    is_test = {client.id: client.test for client in wanted.clients}
    known = _last_known(before) if before else ()
    return tuple(client for client in known if is_test.get(client.id, client.test) != client.test)


def inboxes_on_broker(actual: Actual, client: Client) -> list[tuple[str, str]]:
    """Return the vhost and name of each inbox that a client has on the broker.

    This includes inboxes of an earlier naming scheme, and inboxes in vhosts that the client has
    left.
    """
    own = names.all_inboxes(client.id)
    return [(vhost, name) for vhost, name in actual.queues() if name in own]


def closing(actual: Actual, client: Client) -> Iterable[Operation]:
    """Yield the operations that unbind a client's inboxes and disconnect their consumers.

    Afterwards no message enters or leaves the inboxes, and none is unacknowledged.
    """
    own = names.all_inboxes(client.id)
    for vhost in actual.vhosts.values():
        if client.is_on(vhost.name) and vhost.exists:
            yield from (_taking(client, login, vhost) for login in client.users)
        for binding in sorted(vhost.bindings, key=str):
            if binding.source == names.INBOX_EXCHANGE and binding.queue in own:
                yield Unbind(vhost.name, binding)


def _taking(client: Client, login: str, vhost: ActualVhost) -> Operation:
    """Return the operation that revokes a login's access to one client, and to no other."""
    rights = next((each for each in vhost.rights if each.user == login), None)
    topic = next(
        (
            each
            for each in vhost.topic_rights
            if (each.user, each.exchange) == (login, names.ENTRANCE)
        ),
        None,
    )
    if rights and topic:
        rights_left, topic_left = without_client(rights, topic, client.id)
        if rights_left.read != NOTHING:
            return RevokeInboxes(vhost.name, rights_left, topic_left, tuple(sorted(client.inboxes)))
    return LockOut(login, vhost.name)


def _last_known(version: Version) -> Iterable[Client]:
    """Return the version's current clients, and the last known state of each removed client."""
    clients = (*(former.client for former in version.former), *version.content.clients)
    return {client.id: client for client in clients}.values()
