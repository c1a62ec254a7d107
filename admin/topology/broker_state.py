"""Reads the broker's current objects, users and free disk space from the management API."""

from collections.abc import Iterable, Mapping
from typing import Any

from msgspec import Struct, field

from admin.topology.answers import (
    FeatureFlag,
    ListedBinding,
    ListedLimits,
    NodeFacts,
    User,
    VhostRights,
)
from admin.topology.broker_version import all_nodes_can_delay
from router.broker.listings import Named
from router.broker.management import Management, NotFound
from router.broker.objects import (
    Binding,
    Policy,
    Queue,
    Rights,
    Shovel,
    TopicRights,
    UserLimits,
)
from router.broker.queues import has_nack_delay


class ActualQueue(Struct, frozen=True):
    """A queue as the management API lists it.

    `messages` is up to 10 s old, or None if the broker has not counted the messages yet.
    """

    name: str
    durable: bool = True
    auto_delete: bool = False
    arguments: dict[str, Any] = field(default_factory=dict)
    messages: int | None = None
    message_bytes: int | None = None
    consumers: int = 0

    def is_as(self, wanted: Queue) -> bool:
        """Return whether the properties that are fixed at declaration match those of `wanted`."""
        return self.durable and not self.auto_delete and self.arguments == wanted.arguments


class ActualExchange(Struct, frozen=True):
    """An exchange as the management API lists it."""

    name: str
    type: str
    durable: bool = True
    auto_delete: bool = False
    internal: bool = False
    arguments: dict[str, Any] = field(default_factory=dict)


class ActualVhost(Struct, frozen=True):
    """The objects that a vhost has now. `exists` is False if the vhost itself is missing."""

    name: str
    exists: bool = True
    exchanges: tuple[ActualExchange, ...] = ()
    queues: tuple[ActualQueue, ...] = ()
    bindings: frozenset[Binding] = frozenset()
    policies: tuple[Policy, ...] = ()
    operator_policies: tuple[Policy, ...] = ()
    rights: frozenset[Rights] = frozenset()
    topic_rights: frozenset[TopicRights] = frozenset()
    shovels: tuple[Shovel, ...] = ()


class Actual(Struct, frozen=True):
    """A snapshot of the broker, which `diff` compares with the desired state.

    - `users` maps each user to its tags.
    - `other_rights` names the users that have permissions in vhosts other than the hub's.
    - `disk_free_bytes` is the fullest node's free space above its `disk_free_limit`, or None if no
      node has measured it.
    - `user_limits` is None if the broker does not support limits for users.
    - `can_delay` says that every node is known to be able to delay a nacked message.
    """

    vhosts: Mapping[str, ActualVhost]
    users: Mapping[str, tuple[str, ...]]
    other_rights: frozenset[str] = frozenset()
    disk_free_bytes: int | None = None
    user_limits: Mapping[str, UserLimits] | None = None
    can_delay: bool = False

    def queues(self) -> dict[tuple[str, str], ActualQueue]:
        """Return the queues of all vhosts, by vhost and name."""
        vhosts = self.vhosts.values()
        return {(vhost.name, queue.name): queue for vhost in vhosts for queue in vhost.queues}


def read_actual(api: Management, vhosts: Iterable[str]) -> Actual:
    """Read the broker's users, its free disk and these vhosts. Raises ManagementError."""
    ours = tuple(vhosts)
    there = read_vhost_names(api)
    users = {user.name: user.tags for user in api.read(list[User], "users")}
    rights = api.read(list[VhostRights], "permissions")
    elsewhere = {right.user for right in rights if right.vhost not in ours}
    actual_vhosts = {
        name: read_vhost(api, name) if name in there else ActualVhost(name, False) for name in ours
    }
    nodes = api.read(list[NodeFacts], "nodes", columns=",".join(NodeFacts.__struct_fields__))
    # RabbitMQ cannot be downgraded, so a delay that is in force stays while a node is away.
    is_delaying = any(has_nack_delay(vhost.policies) for vhost in actual_vhosts.values())
    return Actual(
        vhosts=actual_vhosts,
        users=users,
        other_rights=frozenset(elsewhere),
        disk_free_bytes=_disk_free_bytes(nodes),
        user_limits=_user_limits(api),
        can_delay=is_delaying
        or all_nodes_can_delay(nodes, api.read(list[FeatureFlag], "feature-flags")),
    )


def read_vhost_names(api: Management) -> set[str]:
    """Return the names of all the broker's vhosts. Raises ManagementError."""
    return {vhost.name for vhost in api.read(list[Named], "vhosts", columns="name")}


def read_vhost(api: Management, name: str) -> ActualVhost:
    """Read the objects of an existing vhost. Raises ManagementError."""
    exchange_columns = ",".join(ActualExchange.__struct_fields__)
    queue_columns = ",".join(ActualQueue.__struct_fields__)
    return ActualVhost(
        name=name,
        exchanges=api.read(tuple[ActualExchange, ...], "exchanges", name, columns=exchange_columns),
        queues=api.read_long_list(tuple[ActualQueue, ...], "queues", name, columns=queue_columns),
        bindings=frozenset(
            Binding(binding.source, binding.destination, binding.routing_key)
            for binding in api.read_long_list(list[ListedBinding], "bindings", name)
            if binding.source and binding.destination_type == "queue"
        ),
        policies=read_policies(api, name),
        operator_policies=read_policies(api, name, "operator-policies"),
        rights=api.read(frozenset[Rights], "vhosts", name, "permissions"),
        topic_rights=api.read(frozenset[TopicRights], "vhosts", name, "topic-permissions"),
        shovels=api.read(tuple[Shovel, ...], "parameters", "shovel", name),
    )


def read_policies(api: Management, vhost: str, which: str = "policies") -> tuple[Policy, ...]:
    """Read a vhost's "policies" or "operator-policies". Raises ManagementError."""
    return api.read(tuple[Policy, ...], which, vhost)


def read_depth(api: Management, vhost: str, queue: str) -> int | None:
    """Count a queue's ready, unacknowledged and dead-lettered messages, as of up to 10 s ago.

    Return None if they have not been counted yet, and 0 if the queue does not exist.
    """
    try:
        # With `name`, the answer is not empty while the broker has no count.
        answer = api.get("queues", vhost, queue, columns="name,messages")
    except NotFound:
        return 0
    messages = answer.get("messages")
    return messages if isinstance(messages, int) else None


def _user_limits(api: Management) -> dict[str, UserLimits] | None:
    try:
        answer = api.read(list[ListedLimits], "user-limits")
    except NotFound:
        return None
    limits = {each.user: each.value for each in answer}
    return {
        user: UserLimits(value.get("max-connections", 0), value.get("max-channels", 0))
        for user, value in limits.items()
    }


def _disk_free_bytes(nodes: Iterable[NodeFacts]) -> int | None:
    free = [
        max(0, node.disk_free - node.disk_free_limit)
        for node in nodes
        if node.running
        and isinstance(node.disk_free, int)
        and isinstance(node.disk_free_limit, int)
    ]
    return min(free, default=None)
