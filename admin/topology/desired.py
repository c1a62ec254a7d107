"""What the broker should have, by the configuration and the directory. Pure."""

from collections.abc import Iterable, Mapping, Sequence
from typing import Final

from msgspec import Struct

from admin.topology.links import link_shovels
from admin.topology.rights import NOTHING, login_rights, login_topic_rights
from router import names
from router.broker.objects import Binding, Exchange, Policy, Queue, Rights, Shovel, TopicRights
from router.broker.queues import (
    DIRECTORY_STREAM,
    EVENTS_STREAM,
    FANOUT_QUEUES,
    directory_copy_policy,
    hub_exchanges,
    hub_policies,
    hub_queues,
    partner_policies,
    sandbox_policy,
)
from router.core.directory.clients import Client
from router.core.directory.version import Version
from router.settings.config import Config

MONITORING: Final = "monitoring"
"""The tag of the monitoring user. It sees queues, policies and shovels only in vhosts that it may
enter, so it gets rights there that allow nothing.
"""
EVERYTHING: Final = ".*"
ROUTER_WRITE: Final = r"^hub\.|\.(message|ack|info)$"
"""Since RabbitMQ 4.2.7, asking an inbox for its depth needs some right on it. This one reads
nothing."""
ROUTER_READ: Final = (
    r"^(dispatch\..+|hub\.(dead\.(inbox|shard|parked)|cases|cases\.copy|overdue|parked|probe))$"
)
OWN_VHOST_READ: Final = (names.DIRECTORY, names.DIRECTORY_COPY, names.SANDBOX)
"""What the router and the watch may read in the hub's own vhost. The pages log in as either of
them."""


class DesiredVhost(Struct, frozen=True):
    """All objects of one vhost. `logins` has the clients that each login acts for, with their
    former namings. Nobody acts for a blocked client.
    """

    name: str
    clients: Mapping[str, Client]
    logins: Mapping[str, Sequence[Client]]
    exchanges: tuple[Exchange, ...]
    queues: tuple[Queue, ...]
    bindings: tuple[Binding, ...]
    policies: tuple[Policy, ...]
    rights: tuple[Rights, ...]
    topic_rights: tuple[TopicRights, ...]
    shovels: tuple[Shovel, ...]


def desired_vhosts(config: Config, version: Version) -> list[DesiredVhost]:
    """Return the hub's own vhost, then those of the directory."""
    listed = dict.fromkeys(
        vhost.name for vhost in version.content.vhosts if vhost.name != config.hub.vhost
    )
    return [_own_vhost(config), *(desired_vhost(config, name, version) for name in listed)]


def _own_vhost(config: Config) -> DesiredVhost:
    """Return the vhost of the directory and of the events. No client has rights in it."""
    rights = (
        Rights(config.management.user, EVERYTHING, EVERYTHING, EVERYTHING),
        Rights(
            config.broker.user,
            NOTHING,
            names.exactly(names.EVENTS, names.SANDBOX),
            names.exactly(*OWN_VHOST_READ),
        ),
        Rights(
            config.watch.user,
            names.exactly(names.EVENTS_LOCK),
            names.exactly(names.EVENTS),
            names.exactly(names.EVENTS, *OWN_VHOST_READ),
        ),
        *(
            [Rights(config.monitor.user, NOTHING, NOTHING, NOTHING)]
            if config.monitor.configured
            else []
        ),
    )
    return DesiredVhost(
        name=config.hub.vhost,
        clients={},
        logins={},
        exchanges=(Exchange(names.EVENTS, "fanout"), Exchange(names.SANDBOX, "fanout")),
        queues=(DIRECTORY_STREAM, Queue(names.DIRECTORY_COPY), EVENTS_STREAM, Queue(names.SANDBOX)),
        bindings=(
            Binding(names.EVENTS, names.EVENTS, ""),
            Binding(names.SANDBOX, names.SANDBOX, ""),
        ),
        policies=(directory_copy_policy(), sandbox_policy()),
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
    logins: dict[str, list[Client]] = {}
    for client in here:
        for login in () if client.blocked else client.users:
            logins.setdefault(login, []).extend((client, *renamed[client.id]))
    # A former client keeps its queue, so that what it has sent is still delivered or reported.
    dispatch_queues = tuple(client.dispatch_queue for client in (*here, *removed))
    vhosts = len(version.content.vhosts)
    inboxes = (inbox for client in (*here, *former) for inbox in client.inboxes)
    return DesiredVhost(
        name=name,
        clients={client.id: client for client in here},
        logins=logins,
        exchanges=tuple(hub_exchanges()),
        queues=(*hub_queues(dispatch_queues), *map(Queue, dict.fromkeys(inboxes))),
        bindings=tuple(
            dict.fromkeys(
                (
                    *_hub_bindings(dispatch_queues),
                    *_inbox_bindings(
                        (*here, *(client for each in renamed.values() for client in each)), removed
                    ),
                    *_key_bindings(here, renamed),
                )
            )
        ),
        policies=(*partner_policies(config, vhosts, here), *hub_policies(config, vhosts)),
        rights=(
            Rights(config.management.user, EVERYTHING, EVERYTHING, EVERYTHING),
            Rights(config.broker.user, NOTHING, ROUTER_WRITE, ROUTER_READ),
            Rights(config.watch.user, NOTHING, names.exactly(names.OVERDUE), NOTHING),
            *(
                [Rights(config.monitor.user, NOTHING, NOTHING, NOTHING)]
                if config.monitor.configured
                else []
            ),
            *(login_rights(login, namings) for login, namings in logins.items()),
        ),
        topic_rights=tuple(login_topic_rights(login, namings) for login, namings in logins.items()),
        shovels=tuple(link_shovels(config.hub.id, version.content, name)),
    )


def _hub_bindings(dispatch_queues: tuple[str, ...]) -> Iterable[Binding]:
    yield Binding(names.UNKNOWN_EXCHANGE, names.UNKNOWN_QUEUE, "")
    for name in FANOUT_QUEUES:
        yield Binding(name, name, "")
    yield Binding(names.CASES, names.CASES_COPY, "")
    # Retries and replays reach a queue by its name. A client's retries return through
    # `dispatch.unknown`.
    for name in (*dispatch_queues, names.UNKNOWN_QUEUE, *names.DEAD_QUEUES, names.OVERDUE):
        yield Binding(names.SHARD_EXCHANGE, name, name)


def _inbox_bindings(clients: Iterable[Client], removed: Iterable[Client]) -> Iterable[Binding]:
    """Yield the inboxes' bindings. A removed client keeps only that of `info`, for reports about
    its own messages."""
    inboxes = (inbox for client in clients for inbox in client.inboxes)
    for inbox in (*inboxes, *(client.inbox(names.INFO) for client in removed)):
        yield Binding(names.INBOX_EXCHANGE, inbox, inbox)


def _key_bindings(
    clients: Iterable[Client], renamed: Mapping[str, list[Client]]
) -> Iterable[Binding]:
    for client in clients:
        for naming in (client, *renamed[client.id]):
            for key in naming.publish_keys:
                yield Binding(names.ENTRANCE, client.dispatch_queue, key)
