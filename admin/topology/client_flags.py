"""Guards the two marks of a client that keep data from the wrong reader: `blocked` and `test`.
Pure.

The rules are in docs/delivery.md#the-directory.
"""

from collections.abc import Iterable

from admin.topology.broker_state import Actual, ActualVhost
from admin.topology.operations import LockOut, Narrow, Operation, Unbind
from admin.topology.rights import NOTHING, is_client_permission, permitted, without_client
from router import names
from router.core.directory.clients import Client
from router.core.directory.version import Content, Version


def unblocked(before: Version, wanted: Content) -> list[str]:
    """Return the clients that `wanted` lets in, and that are blocked, or were when they were
    removed."""
    blocked = {client.id for client in _last_known(before) if client.blocked}
    return [client.id for client in wanted.clients if client.id in blocked and not client.blocked]


def shut_out(actual: Actual, wanted: Content) -> list[str]:
    """Return the clients that `wanted` lets in, and that have inboxes which no client's user may
    read.

    That is all that the broker knows of a block or a removal once the directory is lost. A vhost
    without the exchange `hubsante` has never let anybody in: its inboxes are those of a first
    `apply` that died.
    """
    opened = [
        vhost
        for vhost in actual.vhosts.values()
        if names.ENTRANCE in {each.name for each in vhost.exchanges}
    ]
    queues = {queue.name for vhost in opened for queue in vhost.queues}
    reads = {
        rights.read for vhost in opened for rights in vhost.rights if is_client_permission(rights)
    }
    readable = {queue for pattern in reads for queue in permitted(pattern, queues)}
    inboxes = {
        each.id: queues.intersection(names.all_inboxes(each.id))
        for each in wanted.clients
        if not each.blocked
    }
    return [client_id for client_id, own in inboxes.items() if own and not own & readable]


def changing_sides(before: Version | None, wanted: Content) -> tuple[Client, ...]:
    """Return the clients whose `test` changes, as they were. A removed one counts, because its
    inboxes stay."""
    is_test = {client.id: client.test for client in wanted.clients}
    known = _last_known(before) if before else ()
    return tuple(client for client in known if is_test.get(client.id, client.test) != client.test)


def inboxes_on_broker(actual: Actual, client: Client) -> list[tuple[str, str]]:
    """Return vhost and name of each inbox of a client, also of a former naming and on a vhost that
    it has left."""
    own = names.all_inboxes(client.id)
    return [
        (vhost.name, queue.name)
        for vhost in actual.vhosts.values()
        for queue in vhost.queues
        if queue.name in own
    ]


def closing(actual: Actual, client: Client) -> Iterable[Operation]:
    """Yield the operations after which nothing enters or leaves a client's inboxes, and no reader
    holds a message."""
    own = names.all_inboxes(client.id)
    for vhost in actual.vhosts.values():
        if client.is_on(vhost.name) and vhost.exists:
            yield from (_taking(client, login, vhost) for login in client.users)
        for binding in sorted(vhost.bindings, key=str):
            if binding.source == names.INBOX_EXCHANGE and binding.queue in own:
                yield Unbind(vhost.name, binding)


def _taking(client: Client, login: str, vhost: ActualVhost) -> Operation:
    """Return the operation that takes a client from a login, and leaves the login its other
    clients."""
    rights = next((each for each in vhost.rights if each.user == login), None)
    topic = next(
        (
            each
            for each in vhost.topic_rights
            if (each.user, each.exchange) == (login, names.ENTRANCE)
        ),
        None,
    )
    if rights and topic and (left := without_client(rights, topic, client.id))[0].read != NOTHING:
        return Narrow(vhost.name, *left, tuple(sorted(client.inboxes)))
    return LockOut(login, vhost.name)


def _last_known(version: Version) -> Iterable[Client]:
    """Return the version's clients, and the removed ones as they were last."""
    clients = (*(former.client for former in version.former), *version.content.clients)
    return {client.id: client for client in clients}.values()
