"""Describes the exchanges, queues and policies that the hub needs in each vhost. No I/O.

See docs/delivery/limits.md#queue-limits.
"""

from collections.abc import Iterable
from math import ceil
from typing import Final

from msgspec.structs import replace

from router import names
from router.broker.objects import Exchange, Policy, Queue
from router.core.directory.clients import Client, Ordering
from router.core.limits.quota import PARTNER_SHARE, QueueLimits
from router.settings.config import Config
from router.settings.sections import MIB

POLICY_PREFIX: Final = "hub-"
PRIORITY: Final = 100
"""The priority of the hub's policies. Only `overriding_policies` and `bench_policy` are higher.

Policies that others set must have a lower priority.
"""

DELIVERY_LIMIT: Final = 20
"""The delivery limit of dispatch queues and retry queues.

It is above the router's own limit for poison messages (docs/delivery/failures.md#poison-messages).
"""
NO_DELIVERY_LIMIT: Final = 1_000_000
"""A delivery limit that is never reached, for the hub's other queues.

By default RabbitMQ 4.x drops a message after 20 deliveries, and browsing a queue counts as one.
"""
NO_INBOX_DELIVERY_LIMIT: Final = 10**12
"""A delivery limit that no reader reaches before the message expires.

A reader that requeues in a loop can reach `NO_DELIVERY_LIMIT` within an hour.
"""
NACK_DELAY_MS: Final = 10_000
NACK_DELAY: Final[dict[str, str | int]] = {
    "delayed-retry-type": "returned",
    "delayed-retry-min": NACK_DELAY_MS,
    "delayed-retry-max": NACK_DELAY_MS,
}
"""The policy keys that let other messages pass a nacked one. RabbitMQ 4.2 refuses them."""
PROBE_TTL_MS: Final = 1_000
PROBE_MAX_BYTES: Final = MIB
OVERDUE_MAX_BYTES: Final = 16 * MIB
"""The size limit of `hub.overdue`: about fifty thousand requests for notices.

The watch repeats the requests that a full queue rejects.
"""
DIRECTORY_MAX_BYTES: Final = 16 * MIB
"""The size limit of the directory's stream: about a hundred versions with a thousand clients."""
DIRECTORY_STREAM: Final = Queue(names.DIRECTORY, stream_max_bytes=DIRECTORY_MAX_BYTES)
EVENTS_MAX_BYTES: Final = 256 * MIB
"""The size limit of the event stream, and so of what a watch can recover if it loses its file.

The oldest events are deleted first, so a hub without a watch is never blocked.
"""
EVENTS_STREAM: Final = Queue(names.EVENTS, stream_max_bytes=EVENTS_MAX_BYTES, stream_max_age="1D")
HISTORY_STREAMS: Final = (
    Queue(names.HISTORY, stream_max_bytes=128 * MIB, stream_max_age="400D"),
    Queue(names.HISTORY_TODAY, stream_max_bytes=8 * MIB, stream_max_age="1D"),
)
"""The history's copy, and the stream that the watches of release 5 need during an upgrade.

These two are outside `topology.disk_budget_bytes` (docs/delivery/limits.md#queue-limits).
"""
HISTORY_MAX_BYTES: Final = 1024 * MIB
"""The size limit of `hub.history`. A day of 1 000 clients takes about 1 MiB.

A stream's arguments cannot be changed, so `history_policy` overrules the limit among them.
"""
SANDBOX_MAX_BYTES: Final = 16 * MIB
SANDBOX_MAX_MESSAGES: Final = 8192
SANDBOX_TTL_MS: Final = 600_000
"""How long the copies of test clients' messages wait for the web pages to read them.

This is long enough for the pages to restart. If no pages are running, the copies expire.
"""
CASES_MAX_BYTES: Final = 16 * MIB
"""The size limit of `hub.cases`: the vehicle state of about twenty thousand messages."""
CASES_COPY_MAX_BYTES: Final = 4 * MIB
CASES_COPY_MAX_MESSAGES: Final = 8192
"""The length limit of `hub.cases.copy`.

It covers far more than the last 30 s, which is the most that a power cut can lose from the stream.
"""
DEFAULT_DISPATCH_MAX_BYTES: Final = 256 * MIB
"""The size limit of a dispatch queue and of the parking queue, if no disk budget is set.

It holds 80 000 messages that each describe an emergency, or three hours of a large control room's
traffic.
"""
DISPATCH_MIN_BYTES: Final = 1024
"""The message size from which a dispatch queue's length limit is derived.

A length limit is needed because empty messages would never reach the size limit.
"""
RESERVED_DISPATCH_QUEUES: Final = 8
"""The number of full dispatch queues that the disk budget allows for in each vhost.

As with inboxes, the budget assumes that they are never all full at once.
"""
RETRY_SHARE: Final = 0.5
"""The size limit of a retry queue, as a fraction of a dispatch queue's.

It can be smaller because messages wait there for a minute at most.
"""
SMALL_SHARE: Final = 0.25
"""The size limit of the queues that stay nearly empty, as a fraction of a dispatch queue's.

These are the dead-letter queues, which are consumed at once, and the queues for unreadable messages
and unknown routing keys, which are rare.
"""

_PLAIN_QUEUES: Final = (
    names.PARKED,
    names.UNREADABLE,
    names.PROBE,
    *(delay.name for delay in names.RETRY_QUEUES),
)
FANOUT_QUEUES: Final = (*names.DEAD_QUEUES, names.OVERDUE, names.CASES, *_PLAIN_QUEUES)
"""The queues that are each fed by a fanout exchange of the same name."""
DISPATCH_PATTERN: Final = r"^dispatch\.(?!unknown$)"
INBOX_PATTERN: Final = r"^(?!hub\.|dispatch\.).+\.(message|ack|info)$"
"""A pattern that matches every possible inbox, and none of the hub's own queues.

It also matches the inboxes of the ids in `directory.extra_ids`.
"""
ADMINISTRATOR_READ: Final = r"^(hub\.|(?!dispatch\.|.+\.(message|ack|info)$))"
"""The administrator's read permission: everything but the dispatch queues and the inboxes.

The buttons of RabbitMQ's management pages use it (docs/concepts/broker.md#rabbitmqs-own-tools).
"""


def hub_exchanges() -> Iterable[Exchange]:
    """Yield the exchanges that the hub needs in each vhost."""
    yield Exchange(names.UNKNOWN_EXCHANGE, "fanout")
    for queue in FANOUT_QUEUES:
        yield Exchange(queue, "fanout")
    yield Exchange(names.SHARD_EXCHANGE, "direct")
    yield Exchange(names.INBOX_EXCHANGE, "direct")
    yield Exchange(names.ENTRANCE, "topic")


def hub_queues(dispatch_queues: Iterable[str]) -> Iterable[Queue]:
    """Yield the queues that the hub needs in each vhost, except the inboxes."""
    yield Queue(names.UNKNOWN_QUEUE)
    for name in (*names.DEAD_QUEUES, names.OVERDUE):
        yield Queue(name, single_active=True)
    yield Queue(names.CASES, stream_max_bytes=CASES_MAX_BYTES, stream_max_age="1D")
    yield Queue(names.CASES_COPY, single_active=True)
    for name in _PLAIN_QUEUES:
        yield Queue(name)
    for name in dispatch_queues:
        yield Queue(name, single_active=True)


def own_max_bytes(dispatch_bytes: int, vhosts: int) -> int:
    """Return the disk space that the hub's own queues need, given a dispatch queue's limit."""
    fixed_bytes = OVERDUE_MAX_BYTES + PROBE_MAX_BYTES + CASES_MAX_BYTES + CASES_COPY_MAX_BYTES
    # The directory has a copy.
    own_vhost_bytes = 2 * DIRECTORY_MAX_BYTES + EVENTS_MAX_BYTES + SANDBOX_MAX_BYTES
    return vhosts * (ceil(_shares() * dispatch_bytes) + fixed_bytes) + own_vhost_bytes


def dispatch_max_bytes(config: Config, vhosts: int) -> int:
    """Return the size limit of a dispatch queue: the largest that fits the disk budget.

    Without a budget or without vhosts, the limit is `DEFAULT_DISPATCH_MAX_BYTES`.
    """
    if not config.topology.disk_budget_bytes or not vhosts:
        return DEFAULT_DISPATCH_MAX_BYTES
    shared_bytes = max(0, config.topology.disk_budget_bytes - own_max_bytes(0, vhosts))
    return int(shared_bytes // vhosts / _shares())


def _shares() -> float:
    """Return the total capacity of a vhost's variable-size queues, in units of a dispatch queue.

    These are the dispatch queues, the parking queue, the retry queues and the small queues.
    """
    small = (*names.DEAD_QUEUES, names.UNREADABLE, names.UNKNOWN_QUEUE)
    return (
        RESERVED_DISPATCH_QUEUES
        + 1
        + len(names.RETRY_QUEUES) * RETRY_SHARE
        + len(small) * SMALL_SHARE
    )


def queue_limits(config: Config, vhosts: int) -> QueueLimits:
    """Return the size limits of the queues that senders share, given the number of vhosts."""
    dispatch_bytes = dispatch_max_bytes(config, vhosts)
    return QueueLimits(
        config.topology.inbox_max_bytes, int(dispatch_bytes * RETRY_SHARE), dispatch_bytes
    )


def entrance_policy() -> Policy:
    """Return the policy that sets the alternate exchange of `hubsante`, where clients publish.

    The alternate exchange gets each message whose routing key has no binding.
    """
    definition = {"alternate-exchange": names.UNKNOWN_EXCHANGE}
    return Policy(
        f"{POLICY_PREFIX}entrance", names.exactly(names.ENTRANCE), "exchanges", PRIORITY, definition
    )


def hub_policies(config: Config, vhosts: int, can_delay: bool = False) -> Iterable[Policy]:
    """Yield the policies that each vhost needs, given the number of vhosts in the hub.

    `can_delay` says that the broker knows the keys of `NACK_DELAY`.
    """
    dispatch_bytes = dispatch_max_bytes(config, vhosts)
    limits = queue_limits(config, vhosts)
    small_bytes = int(dispatch_bytes * SMALL_SHARE)
    yield entrance_policy()
    yield _dispatch_policy("shard", DISPATCH_PATTERN, dispatch_bytes)
    yield _inbox_policy("inbox", INBOX_PATTERN, limits.inbox_bytes, delays_nacks=can_delay)
    for delay in names.RETRY_QUEUES:
        name = delay.name.removeprefix("hub.retry.")
        pattern = names.exactly(delay.name)
        yield _dead_lettering(
            f"rung-{name}", pattern, limits.retry_bytes, names.SHARD_EXCHANGE, delay.ttl_ms
        )
    yield _dead_letter_policy("dead", names.DEAD_QUEUES, small_bytes, DELIVERY_LIMIT)
    a_day = {"message-ttl": names.KEPT_MAX_MS}
    yield _queue_policy("unreadable", names.exactly(names.UNREADABLE), small_bytes, **a_day)
    yield _queue_policy("overdue", names.exactly(names.OVERDUE), OVERDUE_MAX_BYTES, **a_day)
    yield _dead_lettering(
        "unknown", names.exactly(names.UNKNOWN_QUEUE), small_bytes, names.DEAD_SHARD
    )
    parked = _dead_letters(names.DEAD_PARKED) | a_day
    yield _queue_policy("parked", names.exactly(names.PARKED), limits.parked_bytes, **parked)
    yield _queue_policy(
        "probe", names.exactly(names.PROBE), PROBE_MAX_BYTES, **{"message-ttl": PROBE_TTL_MS}
    )
    newest = _keeping_newest(CASES_COPY_MAX_MESSAGES) | a_day
    yield _queue_policy(
        "cases-copy", names.exactly(names.CASES_COPY), CASES_COPY_MAX_BYTES, **newest
    )


def directory_copy_policy() -> Policy:
    """Return the policy that makes `hub.directory.copy` keep only the newest version."""
    pattern = names.exactly(names.DIRECTORY_COPY)
    return _queue_policy("directory-copy", pattern, DIRECTORY_MAX_BYTES, **_keeping_newest(1))


def history_policy() -> Policy:
    """Return the policy that gives `hub.history` room for all its days."""
    limit: dict[str, str | int] = {"max-length-bytes": HISTORY_MAX_BYTES}
    return Policy(
        f"{POLICY_PREFIX}history", names.exactly(names.HISTORY), "streams", PRIORITY, limit
    )


def sandbox_policy() -> Policy:
    """Return the policy that makes `hub.sandbox` keep only the newest copies.

    That queue holds copies of the test clients' messages, which the web interface displays
    (docs/concepts/data-protection.md#copies-for-the-pages).
    """
    limits = _keeping_newest(SANDBOX_MAX_MESSAGES) | {"message-ttl": SANDBOX_TTL_MS}
    return _queue_policy("sandbox", names.exactly(names.SANDBOX), SANDBOX_MAX_BYTES, **limits)


def overriding_policies(config: Config, vhosts: int, clients: Iterable[Client]) -> Iterable[Policy]:
    """Yield the policies that replace one of `hub_policies` for some queues.

    Inboxes and the parking queue can dead-letter a message with any delivery count, so their
    dead-letter queues must allow for that. A partner hub gets a larger dispatch queue. If it has
    strict ordering, its inboxes delay nothing: a shovel nacks what the remote hub refuses, and
    later messages would overtake that.
    """
    small_bytes = int(dispatch_max_bytes(config, vhosts) * SMALL_SHARE)
    queues = (names.DEAD_INBOX, names.DEAD_PARKED)
    policy = _dead_letter_policy("dead-unlimited", queues, small_bytes, NO_INBOX_DELIVERY_LIMIT)
    yield replace(policy, priority=PRIORITY + 1)

    partners = [client for client in clients if client.speaks_for]
    if not partners:
        return
    if strict := [partner for partner in partners if partner.ordering is Ordering.STRICT]:
        inboxes = names.exactly(*(inbox for partner in strict for inbox in partner.inboxes))
        max_bytes = config.topology.inbox_max_bytes
        policy = _inbox_policy("partner", inboxes, max_bytes, delays_nacks=False)
        yield replace(policy, priority=PRIORITY + 1)

    dispatch_queues = names.exactly(*(partner.dispatch_queue for partner in partners))
    dispatch_bytes = PARTNER_SHARE * dispatch_max_bytes(config, vhosts)
    policy = _dispatch_policy("partner-dispatch", dispatch_queues, dispatch_bytes)
    yield replace(policy, priority=PRIORITY + 1)


def bench_policy(config: Config) -> Policy:
    """Return the policy of the dispatch queues and inboxes of the bench's clients.

    What a load test leaves behind is dropped. As dead letters, it would delay the reports about
    real messages.
    """
    pattern = rf"^(dispatch\.)?{names.escape(names.BENCH_PREFIX)}"
    expiry = {"message-ttl": names.BENCH_TTL_MS}
    policy = _queue_policy("bench", pattern, config.topology.inbox_max_bytes, **expiry)
    return replace(policy, priority=PRIORITY + 1)


def has_nack_delay(policies: Iterable[Policy]) -> bool:
    """Return whether one of the hub's own among a broker's policies delays nacked messages."""
    own = (policy for policy in policies if policy.name.startswith(POLICY_PREFIX))
    return any(NACK_DELAY.keys() <= policy.definition.keys() for policy in own)


def _inbox_policy(name: str, pattern: str, max_bytes: int, delays_nacks: bool) -> Policy:
    more = _dead_letters(names.DEAD_INBOX)
    more |= {"message-ttl": names.KEPT_MAX_MS, "delivery-limit": NO_INBOX_DELIVERY_LIMIT}
    if delays_nacks:
        more |= NACK_DELAY
    return _queue_policy(name, pattern, max_bytes, **more)


def _dispatch_policy(name: str, pattern: str, max_bytes: int) -> Policy:
    policy = _dead_lettering(name, pattern, max_bytes, names.DEAD_SHARD)
    return replace(
        policy,
        definition={**policy.definition, "max-length": max(1, max_bytes // DISPATCH_MIN_BYTES)},
    )


def _dead_letter_policy(
    name: str, queues: Iterable[str], max_bytes: int, old_delivery_limit: int
) -> Policy:
    """Return the policy of dead-letter queues, whose own dead letters go to the unreadable queue.

    `old_delivery_limit` is the limit of the queues from which the messages come. On RabbitMQ 4.3 a
    dead letter keeps its delivery count, so the limit here is twice that.
    """
    more = _dead_letters(names.UNREADABLE) | {"delivery-limit": 2 * old_delivery_limit}
    return _queue_policy(name, names.exactly(*queues), max_bytes, **more)


def _keeping_newest(messages: int) -> dict[str, str | int]:
    """Return the policy keys that keep only the newest `messages`, for a queue of mere copies."""
    return {"overflow": "drop-head", "max-length": messages}


def _dead_letters(exchange: str) -> dict[str, str | int]:
    return {"dead-letter-exchange": exchange, "dead-letter-strategy": "at-least-once"}


def _dead_lettering(
    name: str, pattern: str, max_bytes: int, exchange: str, ttl_ms: int = 0
) -> Policy:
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
