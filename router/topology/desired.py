"""What the broker should have, by the configuration and the directory. Pure.

The rules for queues and policies are in docs/delivery.md#queue-limits.
"""

from collections.abc import Iterable, Mapping
from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from router import names
from router.core.assignment import shard_of
from router.core.delivery import KEPT_MAX_MS
from router.core.directory import Client
from router.core.version import Version
from router.settings.config import Config
from router.settings.sections import MIB
from router.topology.broker_state import Binding, Exchange, Policy, Queue, Rights, Shovel, TopicRights
from router.topology.links import link_shovels

POLICY_PREFIX: Final = "hub-"
PRIORITY: Final = 100
"""Of the hub's policies, whose patterns overlap in one case (`partner_policies`). Foreign ones need a lower one."""

DELIVERY_LIMIT: Final = 20
"""For queues that dead-letter, above the router's own limit (docs/delivery.md#poison-messages)."""
DEAD_LETTER_DELIVERY_LIMIT: Final = 2 * DELIVERY_LIMIT
"""For the queues of dead letters, where each of the router's deliveries counts twice."""
NO_DELIVERY_LIMIT: Final = 1_000_000
"""For queues without a dead-letter exchange: 4.x drops messages after 20 deliveries, and browsing a queue counts."""
PROBE_TTL_MS: Final = 1_000
PROBE_MAX_BYTES: Final = MIB
DIRECTORY_MAX_BYTES: Final = 16 * MIB
"""Some hundred versions of a directory with a thousand clients."""
CASES_MAX_BYTES: Final = 16 * MIB
"""What some twenty thousand messages told of vehicles."""

MONITORING: Final = "monitoring"
"""The tag of the monitoring user. It sees queues, policies and shovels only in vhosts that it may enter, so it gets
rights there that allow nothing."""
NOTHING: Final = "^$"
LISTENER: Final = r"^hub\.events\."
"""Queues that listeners of the event stream declare."""
LISTENER_READ: Final = r"^hub\.events($|\.)"
EVERYTHING: Final = ".*"
ROUTER_WRITE: Final = r"^hub\."
ROUTER_READ: Final = r"^(dispatch\.[0-9]+|dispatch\.unknown|hub\.(dead\.(inbox|shard|parked)|directory|cases|parked))$"
CLIENT_WRITE: Final = names.exactly(names.ENTRANCE)
INBOX_PATTERN: Final = r"^(?!hub\.|dispatch\.).+\.(message|ack|info)$"
"""Every possible name of an inbox, with ids of `directory.extra_ids` too, and none of the hub's own queues."""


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


def desired_vhost(config: Config, name: str, version: Version) -> DesiredVhost:
    here = tuple(client for client in version.clients if client.is_on(name))
    ids = {client.id for client in here}
    former = [each.client for each in version.former if each.client.is_on(name)]
    renamed: dict[str, list[Client]] = {client.id: [] for client in here}
    for client in former:
        if client.id in ids:
            renamed[client.id].append(client)
    removed = tuple({client.id: client for client in former if client.id not in ids}.values())
    let_in = tuple(client for client in here if not client.blocked)
    shards = tuple(names.shard_queue(shard) for shard in range(version.shards))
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
                    *_key_bindings(here, renamed, version.shards),
                )
            )
        ),
        policies=(*partner_policies(config, here), *hub_policies(config)),
        rights=(
            Rights(config.management.user, EVERYTHING, EVERYTHING, EVERYTHING),
            Rights(config.broker.user, NOTHING, ROUTER_WRITE, ROUTER_READ),
            Rights(config.watch.user, LISTENER, LISTENER, LISTENER_READ),
            *([Rights(config.monitor.user, NOTHING, NOTHING, NOTHING)] if config.monitor.configured else []),
            *(client_rights(client, *renamed[client.id]) for client in let_in),
        ),
        topic_rights=tuple(client_topic_rights(client, *renamed[client.id]) for client in let_in),
        shovels=tuple(link_shovels(config, name, {client.id: client for client in here})),
    )


def client_rights(*namings: Client) -> Rights:
    """A client declares nothing, publishes to `hubsante` only and reads its own inboxes only. `namings`: the client,
    and its former forms as long as their queues exist."""
    inboxes = dict.fromkeys(inbox for client in namings for inbox in client.inboxes)
    return Rights(namings[0].id, NOTHING, CLIENT_WRITE, names.exactly(*inboxes))


def client_topic_rights(*namings: Client) -> TopicRights:
    """A client publishes with its own routing keys only."""
    keys = dict.fromkeys(key for client in namings for key in client.publish_keys)
    return TopicRights(namings[0].id, names.ENTRANCE, names.exactly(*keys), NOTHING)


def is_clients(rights: Rights) -> bool:
    """True for the rights of a client, whichever it is."""
    return rights.configure == NOTHING and rights.write == CLIENT_WRITE


def hub_exchanges() -> Iterable[Exchange]:
    yield Exchange(names.UNKNOWN_EXCHANGE, "fanout")
    for queue in (
        *names.DEAD_QUEUES,
        names.PARKED,
        names.UNREADABLE,
        names.PROBE,
        names.CASES,
        *(delay.name for delay in names.RETRY_QUEUES),
    ):
        yield Exchange(queue, "fanout")
    yield Exchange(names.EVENTS, "topic")
    yield Exchange(names.SHARD_EXCHANGE, "direct")
    yield Exchange(names.INBOX_EXCHANGE, "direct")
    yield Exchange(names.ENTRANCE, "topic")


def hub_queues(shards: Iterable[str]) -> Iterable[Queue]:
    """All queues except the inboxes."""
    yield Queue(names.UNKNOWN_QUEUE)
    for name in names.DEAD_QUEUES:
        yield Queue(name, single_active=True)
    yield Queue(names.DIRECTORY, stream_max_bytes=DIRECTORY_MAX_BYTES)
    yield Queue(names.CASES, stream_max_bytes=CASES_MAX_BYTES, stream_max_age="1D")
    for name in (names.PARKED, names.UNREADABLE, names.PROBE, *(delay.name for delay in names.RETRY_QUEUES)):
        yield Queue(name)
    for name in shards:
        yield Queue(name, single_active=True)


def _hub_bindings(shards: tuple[str, ...]) -> Iterable[Binding]:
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
    """A removed client still gets the reports about its own messages. All other messages for it go back to their
    senders."""
    inboxes = (inbox for client in clients for inbox in client.inboxes)
    for inbox in (*inboxes, *(client.inbox(names.INFO) for client in removed)):
        yield Binding(names.INBOX_EXCHANGE, inbox, inbox)


def _key_bindings(clients: Iterable[Client], renamed: Mapping[str, list[Client]], shards: int) -> Iterable[Binding]:
    for client in clients:
        queue = names.shard_queue(shard_of(client.id, shards))
        for naming in (client, *renamed[client.id]):
            for key in naming.publish_keys:
                yield Binding(names.ENTRANCE, queue, key)


def hub_policies(config: Config) -> Iterable[Policy]:
    limits = config.topology
    yield Policy(
        f"{POLICY_PREFIX}entrance",
        names.exactly(names.ENTRANCE),
        "exchanges",
        PRIORITY,
        {"alternate-exchange": names.UNKNOWN_EXCHANGE},
    )
    yield _dead_lettering("shard", r"^dispatch\.[0-9]+$", limits.shard_max_bytes, names.DEAD_SHARD)
    ttl_ms = config.delivery.inbox_ttl_seconds * 1000
    yield _dead_lettering("inbox", INBOX_PATTERN, limits.inbox_max_bytes, names.DEAD_INBOX, ttl_ms)
    for delay in names.RETRY_QUEUES:
        name = delay.name.removeprefix("hub.retry.")
        pattern = names.exactly(delay.name)
        yield _dead_lettering(f"rung-{name}", pattern, limits.rung_max_bytes, names.SHARD_EXCHANGE, delay.ttl_ms)
    unreadable = _dead_letters(names.UNREADABLE) | {"delivery-limit": DEAD_LETTER_DELIVERY_LIMIT}
    yield _queue_policy("dead", names.exactly(*names.DEAD_QUEUES), limits.dead_max_bytes, **unreadable)
    a_day = {"message-ttl": KEPT_MAX_MS}
    yield _queue_policy("unreadable", names.exactly(names.UNREADABLE), limits.dead_max_bytes, **a_day)
    yield _dead_lettering("unknown", names.exactly(names.UNKNOWN_QUEUE), limits.unknown_max_bytes, names.DEAD_SHARD)
    yield _queue_policy(
        "parked",
        names.exactly(names.PARKED),
        limits.parked_max_bytes,
        **_dead_letters(names.DEAD_PARKED),
        **a_day,
    )
    yield _queue_policy("probe", names.exactly(names.PROBE), PROBE_MAX_BYTES, **{"message-ttl": PROBE_TTL_MS})


def partner_policies(config: Config, clients: Iterable[Client]) -> Iterable[Policy]:
    """For the inboxes of partner hubs. A shovel gives back what the far hub has no room for, and gets it again at once:
    with a delivery limit it would go back to its sender within a moment."""
    inboxes = [inbox for client in clients if client.speaks_for for inbox in client.inboxes]
    if inboxes:
        ttl_ms, max_bytes = config.delivery.inbox_ttl_seconds * 1000, config.topology.inbox_max_bytes
        policy = _dead_lettering("partner", names.exactly(*inboxes), max_bytes, names.DEAD_INBOX, ttl_ms)
        limits = {**policy.definition, "delivery-limit": NO_DELIVERY_LIMIT}
        yield replace(policy, priority=PRIORITY + 1, definition=limits)


def _dead_letters(exchange: str) -> dict[str, str | int]:
    return {"dead-letter-exchange": exchange, "dead-letter-strategy": "at-least-once"}


def _dead_lettering(name: str, pattern: str, max_bytes: int, exchange: str, ttl_ms: int = 0) -> Policy:
    more = _dead_letters(exchange) | ({"message-ttl": ttl_ms} if ttl_ms else {})
    return _queue_policy(name, pattern, max_bytes, **{"delivery-limit": DELIVERY_LIMIT, **more})


def _queue_policy(name: str, pattern: str, max_bytes: int, **more: str | int) -> Policy:
    definition: dict[str, str | int] = {
        "overflow": "reject-publish",
        "max-length-bytes": max_bytes,
        "delivery-limit": NO_DELIVERY_LIMIT,
        "queue-leader-locator": "balanced",
        **more,
    }
    return Policy(f"{POLICY_PREFIX}{name}", pattern, "queues", PRIORITY, definition)
