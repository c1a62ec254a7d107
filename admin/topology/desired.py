"""What the broker should have, by the configuration and the directory. Pure."""

from collections.abc import Iterable, Mapping
from typing import Final

from msgspec import Struct

from admin.topology.links import link_shovels
from router import names
from router.broker.objects import Binding, Exchange, Policy, Queue, Rights, Shovel, TopicRights
from router.broker.queues import (
    DIRECTORY_STREAM,
    events_policy,
    hub_exchanges,
    hub_policies,
    hub_queues,
    partner_policies,
)
from router.core.assignment import shard_of
from router.core.clients import Client
from router.core.version import Version
from router.settings.config import Config

MONITORING: Final = "monitoring"
"""The tag of the monitoring user. It sees queues, policies and shovels only in vhosts that it may enter, so it gets
rights there that allow nothing."""
NOTHING: Final = "^$"
EVENTS_ONLY: Final = names.exactly(names.EVENTS)
EVERYTHING: Final = ".*"
ROUTER_WRITE: Final = r"^hub\."
ROUTER_READ: Final = r"^(dispatch\.[0-9]+|dispatch\.unknown|hub\.(dead\.(inbox|shard|parked)|cases|parked))$"
DIRECTORY_READ: Final = names.exactly(names.DIRECTORY)
CLIENT_WRITE: Final = names.exactly(names.ENTRANCE)


class DesiredVhost(Struct, frozen=True):
    """All objects of one vhost. A blocked client has no rights."""

    name: str
    clients: Mapping[str, Client]
    exchanges: tuple[Exchange, ...]
    queues: tuple[Queue, ...]
    bindings: tuple[Binding, ...]
    policies: tuple[Policy, ...]
    rights: tuple[Rights, ...]
    topic_rights: tuple[TopicRights, ...]
    shovels: tuple[Shovel, ...]


def desired_vhosts(config: Config, version: Version) -> list[DesiredVhost]:
    """Return the hub's own vhost, then those of the directory."""
    listed = dict.fromkeys(vhost.name for vhost in version.content.vhosts if vhost.name != config.hub.vhost)
    return [_own_vhost(config), *(desired_vhost(config, name, version) for name in listed)]


def _own_vhost(config: Config) -> DesiredVhost:
    """Return the vhost of the directory and of the watch's queue. No client has rights in it."""
    rights = (
        Rights(config.management.user, EVERYTHING, EVERYTHING, EVERYTHING),
        Rights(config.broker.user, NOTHING, EVENTS_ONLY, DIRECTORY_READ),
        Rights(config.watch.user, NOTHING, NOTHING, names.exactly(names.EVENTS, names.DIRECTORY)),
        *([Rights(config.monitor.user, NOTHING, NOTHING, NOTHING)] if config.monitor.configured else []),
    )
    return DesiredVhost(
        name=config.hub.vhost,
        clients={},
        exchanges=(Exchange(names.EVENTS, "fanout"),),
        # Two watches would get half of the events each.
        queues=(DIRECTORY_STREAM, Queue(names.EVENTS, single_active=True)),
        bindings=(Binding(names.EVENTS, names.EVENTS, ""),),
        policies=(events_policy(),),
        rights=rights,
        topic_rights=(),
        shovels=(),
    )


def desired_vhost(config: Config, name: str, version: Version) -> DesiredVhost:
    here = tuple(client for client in version.content.clients if client.is_on(name))
    ids = {client.id for client in here}
    former = [each.client for each in version.former if each.client.is_on(name)]
    renamed: dict[str, list[Client]] = {client.id: [] for client in here}
    for client in former:
        if client.id in ids:
            renamed[client.id].append(client)
    removed = tuple({client.id: client for client in former if client.id not in ids}.values())
    let_in = tuple(client for client in here if not client.blocked)
    shards = tuple(names.shard_queue(shard) for shard in range(version.content.shards))
    inboxes = (inbox for client in (*here, *former) for inbox in client.inboxes)
    return DesiredVhost(
        name=name,
        clients={client.id: client for client in here},
        exchanges=tuple(hub_exchanges()),
        queues=(*hub_queues(shards), *map(Queue, dict.fromkeys(inboxes))),
        bindings=tuple(
            dict.fromkeys(
                (
                    *_hub_bindings(shards),
                    *_inbox_bindings((*here, *(client for each in renamed.values() for client in each)), removed),
                    *_key_bindings(here, renamed, version.content.shards),
                )
            )
        ),
        policies=(*partner_policies(config, here), *hub_policies(config)),
        rights=(
            Rights(config.management.user, EVERYTHING, EVERYTHING, EVERYTHING),
            Rights(config.broker.user, NOTHING, ROUTER_WRITE, ROUTER_READ),
            Rights(config.watch.user, NOTHING, names.exactly(names.OVERDUE), NOTHING),
            *([Rights(config.monitor.user, NOTHING, NOTHING, NOTHING)] if config.monitor.configured else []),
            *(client_rights(client, *renamed[client.id]) for client in let_in),
        ),
        topic_rights=tuple(client_topic_rights(client, *renamed[client.id]) for client in let_in),
        shovels=tuple(link_shovels(config.hub.id, version.content.links, name, {client.id: client for client in here})),
    )


def client_rights(*namings: Client) -> Rights:
    """Return a client's permissions: declare nothing, publish only to `hubsante`, read only its own inboxes.

    `namings` are the client and its former namings whose queues still exist.
    """
    inboxes = dict.fromkeys(inbox for client in namings for inbox in client.inboxes)
    return Rights(namings[0].id, NOTHING, CLIENT_WRITE, names.exactly(*inboxes))


def client_topic_rights(*namings: Client) -> TopicRights:
    """Return the topic permissions that limit a client to its own routing keys."""
    keys = dict.fromkeys(key for client in namings for key in client.publish_keys)
    return TopicRights(namings[0].id, names.ENTRANCE, names.exactly(*keys), NOTHING)


def is_client_permission(rights: Rights) -> bool:
    """Return whether these are client permissions."""
    return rights.configure == NOTHING and rights.write == CLIENT_WRITE


def _hub_bindings(shards: tuple[str, ...]) -> Iterable[Binding]:
    yield Binding(names.OVERDUE, names.DEAD_PARKED, "")
    yield Binding(names.UNKNOWN_EXCHANGE, names.UNKNOWN_QUEUE, "")
    for name in (
        *names.DEAD_QUEUES,
        names.PARKED,
        names.UNREADABLE,
        names.PROBE,
        names.CASES,
        *(delay.name for delay in names.RETRY_QUEUES),
    ):
        yield Binding(name, name, "")
    # Retry queues dead-letter each message back to the queue that it came from.
    for name in (*shards, names.UNKNOWN_QUEUE, *names.DEAD_QUEUES):
        yield Binding(names.SHARD_EXCHANGE, name, name)


def _inbox_bindings(clients: Iterable[Client], removed: Iterable[Client]) -> Iterable[Binding]:
    """Yield the inboxes' bindings. A removed client keeps only that of `info`, for reports about its own messages."""
    inboxes = (inbox for client in clients for inbox in client.inboxes)
    for inbox in (*inboxes, *(client.inbox(names.INFO) for client in removed)):
        yield Binding(names.INBOX_EXCHANGE, inbox, inbox)


def _key_bindings(clients: Iterable[Client], renamed: Mapping[str, list[Client]], shards: int) -> Iterable[Binding]:
    for client in clients:
        queue = names.shard_queue(shard_of(client.id, shards))
        for naming in (client, *renamed[client.id]):
            for key in naming.publish_keys:
                yield Binding(names.ENTRANCE, queue, key)
