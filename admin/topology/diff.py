"""Plans the operations that take the broker from its actual state to the desired state.

This module does no I/O. Invariant: a command may die after any operation without stopping the hub.
The order of the operations ensures that:

1. Logins lose access to the clients that are blocked, removed or no longer theirs.
2. The objects that the next version of the directory needs are created, policies before the queues
   that they limit.
3. `apply.change` writes the version, and the routers learn its clients.
4. Clients are let in: the exchange `hubsante` is created, then its bindings, the users, and last
   their permissions.
5. Objects that are no longer needed are deleted, but only if the hub created them.
"""

import re
from collections import Counter
from collections.abc import Container, Iterable, Mapping, Sequence, Set
from functools import partial

from msgspec import Struct
from msgspec.structs import replace

from admin.topology import operations
from admin.topology.broker_state import Actual, ActualQueue, ActualVhost
from admin.topology.desired import MONITORING, DesiredVhost, desired_vhosts
from admin.topology.faults import (
    budget_faults,
    client_faults,
    dropped_vhost_faults,
    monitor_faults,
    vhost_faults,
)
from admin.topology.operations import Operation
from admin.topology.rights import (
    is_client_permission,
    login_rights,
    login_topic_rights,
    named_in,
    permitted,
)
from router import names
from router.broker.foreign_policies import find_overruling_policies
from router.broker.objects import Binding, Rights, UserLimits
from router.broker.queues import INBOX_PATTERN, POLICY_PREFIX
from router.core.directory.version import Version, content_of
from router.settings.config import Config
from router.settings.strict import SettingsFault


class Plan(Struct, frozen=True):
    """The operations to run, grouped by step, and the reasons (`faults`) not to run any of them.

    `overruled` is the part of `faults` that is caused by foreign policies which would lose or
    refuse messages; a client can be blocked in spite of these. `left_alone` has a line for each
    foreign queue or user, and for each obsolete queue that stays because it is in use.
    """

    lock_out: tuple[Operation, ...] = ()
    make: tuple[Operation, ...] = ()
    let_in: tuple[Operation, ...] = ()
    take_away: tuple[Operation, ...] = ()
    faults: tuple[SettingsFault, ...] = ()
    overruled: tuple[SettingsFault, ...] = ()
    left_alone: tuple[str, ...] = ()

    @property
    def operations(self) -> tuple[Operation, ...]:
        """All operations, in the order in which they run."""
        return (*self.lock_out, *self.make, *self.let_in, *self.take_away)


def has_directory(own: ActualVhost) -> bool:
    """Return whether a first version of the directory has been written to the hub's own vhost.

    The sign is the router's permission to read the directory, which is granted only after the first
    version. Reading the stream itself would take 30 s if it is empty.
    """
    return any(map(_lets_router_read_directory, own.rights))


def _lets_router_read_directory(rights: Rights) -> bool:
    """Return whether `rights` is the router's permission in the hub's own vhost, in any release.

    The watch may read the directory too, but it gets its permission before the first version is
    written. The two are distinguished by the events, which only the watch may read.
    """
    if is_client_permission(rights):  # and spare the parsing of thousands of patterns
        return False
    readable = named_in(rights.read)
    return names.DIRECTORY in readable and names.EVENTS not in readable


def plan(config: Config, version: Version, before: Version | None, actual: Actual) -> Plan:
    """Plan the operations that take the broker from `actual` to what `version` needs.

    `before` is the directory version now in force, if there is one.
    """
    desired = desired_vhosts(config, version, actual.can_delay)
    content = version.content
    faults = [*client_faults(config, content.clients, actual), *monitor_faults(config, actual)]
    for dropped in (each for each in content_of(before).vhosts if content.vhost(each.name) is None):
        faults += dropped_vhost_faults(content_of(before), actual.vhosts[dropped.name])
    served = Counter(login for client in content.clients for login in client.users)

    making: list[Operation] = []
    lock_out: list[Operation] = []
    take_away: list[Operation] = []
    left_alone: list[str] = []
    overruling: list[SettingsFault] = []
    for vhost in desired:
        actual_vhost = actual.vhosts[vhost.name]
        faults += vhost_faults(vhost, actual_vhost, is_first=before is None)
        losses = (*_lock_outs(vhost, actual_vhost), *_narrowings(vhost, actual_vhost))
        lock_out += losses
        making += _make(vhost, _after(losses, actual_vhost), actual, config, served)
        take_away += _take(vhost, actual_vhost)
        left_alone += _left_alone(vhost, actual_vhost)
        overruling += find_overruling_policies(
            vhost.name,
            vhost.policies,
            actual_vhost.policies,
            actual_vhost.operator_policies,
            vhost.queues,
        )
    take_away += _users_to_delete(config, actual, version, before)
    if any(_uses_disk(operation) for operation in making):
        faults += budget_faults(config, content, actual)

    # Operations that admit a client must wait until the routers know that client.
    known_users = {*config.own_users, *(served.keys() - _logins_that_gain(version, before))}
    making = list(_unique_users(making))
    new_vhosts = {
        name
        for name, actual_vhost in actual.vhosts.items()
        if all(each.name != names.ENTRANCE for each in actual_vhost.exchanges)
    }
    lets_in = partial(
        _lets_in, known=known_users, own_users=config.own_users, new_vhosts=new_vhosts
    )
    return Plan(
        lock_out=tuple(lock_out),
        make=tuple(operation for operation in making if not lets_in(operation)),
        let_in=tuple(operation for operation in making if lets_in(operation)),
        take_away=tuple(take_away),
        faults=(*faults, *overruling),
        overruled=tuple(overruling),
        left_alone=tuple(left_alone),
    )


def _logins_that_gain(version: Version, before: Version | None) -> set[str]:
    """Return the logins that get a client or a routing key which the routers may not know yet."""
    had, has = (
        {
            (login, client.id, client.key_name)
            for client in content.clients
            for login in client.users
        }
        for content in (content_of(before), version.content)
    )
    return {login for login, _, _ in has - had}


def _lets_in(
    operation: Operation, known: Set[str], own_users: Container[str], new_vhosts: Set[str]
) -> bool:
    """Return whether an operation admits a client or reader, and so must follow the new version."""
    match operation:
        case operations.PutShovel():
            return True
        case operations.CreateExchange(exchange=exchange):
            return exchange.name == names.ENTRANCE
        case operations.Bind(binding=binding):
            return binding.source == names.ENTRANCE
        case operations.CreateUser(user=user) | operations.SetUserLimits(user=user):
            return user not in known
        case operations.SetRights(rights=rights) if _lets_router_read_directory(rights):
            return True  # see `has_directory`
        case operations.SetTopicRights(rights=rights) | operations.SetRights(rights=rights):
            # RabbitMQ 4.3 refuses a topic permission on an exchange that does not exist yet, and
            # the ordinary permission must be set after the topic permission.
            return rights.user not in (own_users if operation.vhost in new_vhosts else known)
    return False


# ---- making --------------------------------------------------------------------------------------


def _make(
    desired: DesiredVhost,
    actual: ActualVhost,
    broker: Actual,
    config: Config,
    served: Mapping[str, int],
) -> Iterable[Operation]:
    """Yield the operations that create or update what a vhost lacks.

    `served` maps each login to the number of its clients on the whole hub.
    """
    name = desired.name
    if not actual.exists:
        yield operations.CreateVhost(name)
    admin, *others = desired.rights
    yield from _set_rights(name, [admin], actual)
    policies = {policy.name: policy for policy in actual.policies}
    for policy in desired.policies:
        if policies.get(policy.name) != policy:
            yield operations.PutPolicy(name, policy, policies.get(policy.name))
    have_exchanges = {exchange.name for exchange in actual.exchanges}
    have_queues = {queue.name for queue in actual.queues}
    yield from (
        operations.CreateExchange(name, each)
        for each in desired.exchanges
        if each.name not in have_exchanges
    )
    yield from (
        operations.CreateQueue(name, each)
        for each in desired.queues
        if each.name not in have_queues
    )
    yield from (
        operations.Bind(name, each) for each in desired.bindings if each not in actual.bindings
    )
    for user in (rights.user for rights in others if rights.user not in broker.users):
        yield operations.CreateUser(
            user, _has_password(config, user), MONITORING if user == config.monitor.user else ""
        )
    yield from _set_limits(
        {login: served[login] for login in desired.logins}, broker.user_limits, config
    )
    # Set topic permissions first: a user with write permission and no topic permission may use any
    # routing key.
    topics = {(rights.user, rights.exchange): rights for rights in actual.topic_rights}
    for topic in desired.topic_rights:
        if topic not in actual.topic_rights:
            yield operations.SetTopicRights(name, topic, topics.get((topic.user, topic.exchange)))
    yield from _set_rights(name, others, actual)
    shovels = {shovel.name: shovel for shovel in actual.shovels}
    for shovel in desired.shovels:
        if shovels.get(shovel.name) != shovel:
            yield operations.PutShovel(name, shovel, is_new=shovel.name not in shovels)


def _set_limits(
    served: Mapping[str, int], limits: Mapping[str, UserLimits] | None, config: Config
) -> Iterable[Operation]:
    """Yield the operations that give each login the sum of its clients' connection limits.

    `limits` is None, and nothing is yielded, if the broker does not support limits for users.

    A platform that serves several clients may open separate connections for each of them.
    """
    if limits is None:
        return
    for user, count in served.items():
        wanted = UserLimits(
            count * config.topology.client_max_connections,
            config.topology.max_channels(count),
        )
        if limits.get(user) != wanted:
            yield operations.SetUserLimits(user, wanted, limits.get(user))


def _has_password(config: Config, user: str) -> bool:
    for own in (config.broker, config.monitor, config.watch):
        if user == own.user:
            return bool(own.password_file)
    return bool(config.directory.clients_password_file)


def _set_rights(vhost: str, wanted: Iterable[Rights], actual: ActualVhost) -> Iterable[Operation]:
    before = {rights.user: rights for rights in actual.rights}
    for rights in wanted:
        if before.get(rights.user) != rights:
            yield operations.SetRights(vhost, rights, before.get(rights.user))


def _unique_users(making: Iterable[Operation]) -> Iterable[Operation]:
    """Drop repeated operations, so that a user of several vhosts is created and limited once."""
    seen: set[tuple[type[Operation], str]] = set()
    for operation in making:
        if isinstance(operation, operations.CreateUser | operations.SetUserLimits):
            if (type(operation), operation.user) in seen:
                continue
            seen.add((type(operation), operation.user))
        yield operation


def _uses_disk(operation: Operation) -> bool:
    """Return whether an operation may reserve disk space: any policy, or a queue of the hub.

    A client's inboxes and dispatch queue do not count (see the disk budget in `faults`).
    """
    if isinstance(operation, operations.CreateQueue):
        name = operation.queue.name
        return name.startswith(names.HUB_PREFIXES) and names.client_of_dispatch_queue(name) is None
    return isinstance(operation, operations.PutPolicy)


# ---- taking away ---------------------------------------------------------------------------------


def _lock_outs(desired: DesiredVhost, actual: ActualVhost) -> Iterable[operations.LockOut]:
    """Return a `LockOut` for each user that has client permissions but serves no client now."""
    let_in = {rights.user for rights in desired.rights}
    have = {rights.user for rights in actual.rights if is_client_permission(rights)}
    have |= {rights.user for rights in actual.topic_rights if rights.exchange == names.ENTRANCE}
    return (operations.LockOut(user, desired.name) for user in sorted(have - let_in))


def _narrowings(
    desired: DesiredVhost, actual: ActualVhost
) -> Iterable[operations.LockOut | operations.RevokeInboxes]:
    """Yield the operations that stop each remaining login from reading inboxes of other clients.

    These operations only revoke. A login gets its new clients in a later step.
    """
    reads = {rights.user: rights.read for rights in actual.rights}
    # An interrupted command may have left connections open: see `lockout.narrow`.
    unclosed = {
        topic.user: named_in(topic.read)
        for topic in actual.topic_rights
        if topic.exchange == names.ENTRANCE
    }
    going = {queue.name for queue in _unwanted_queues(desired, actual) if not _in_use(queue)}
    queues = {queue.name for queue in actual.queues} - going
    for login, namings in desired.logins.items():
        read = reads.get(login, "")
        own = {inbox for client in namings for inbox in client.inboxes}
        readable = (
            queues.intersection(named) if (named := named_in(read)) else permitted(read, queues)
        )
        if lost := tuple(sorted({*readable, *unclosed.get(login, ())} - own)):
            ids = {client.id for client in namings if permitted(read, client.inboxes)}
            if kept := [client for client in namings if client.id in ids]:
                yield operations.RevokeInboxes(
                    desired.name, login_rights(login, kept), login_topic_rights(login, kept), lost
                )
            else:
                yield operations.LockOut(login, desired.name)


def _after(
    losses: Sequence[operations.LockOut | operations.RevokeInboxes], actual: ActualVhost
) -> ActualVhost:
    """Return the vhost as it will be once these permissions have been revoked."""
    narrowed = [each for each in losses if isinstance(each, operations.RevokeInboxes)]
    users = {
        each.user if isinstance(each, operations.LockOut) else each.rights.user for each in losses
    }
    rights = {each for each in actual.rights if each.user not in users} | {
        each.rights for each in narrowed
    }
    topics = {each for each in actual.topic_rights if each.user not in users} | {
        each.topic for each in narrowed
    }
    return replace(actual, rights=frozenset(rights), topic_rights=frozenset(topics))


def _take(desired: DesiredVhost, actual: ActualVhost) -> Iterable[Operation]:
    """Yield the deletions of the hub's shovels, policies, bindings and queues that are obsolete.

    A queue is deleted only if it is an inbox or a dispatch queue, is empty, and has no consumer.
    """
    links = {shovel.name for shovel in desired.shovels}
    for shovel in actual.shovels:
        if shovel.name.startswith(names.LINK_PREFIX) and shovel.name not in links:
            yield operations.DeleteShovel(desired.name, shovel.name)
    wanted = {policy.name for policy in desired.policies}
    for policy in actual.policies:
        if policy.name.startswith(POLICY_PREFIX) and policy.name not in wanted:
            yield operations.DeletePolicy(desired.name, policy.name)
    # Unbind before deleting a queue, so that a publish to it is returned instead of being deleted
    # with it.
    for binding in sorted(
        actual.bindings - {*desired.bindings}, key=lambda each: (each.source, each.queue, each.key)
    ):
        if _is_hub_binding(binding):
            yield operations.Unbind(desired.name, binding)
    for queue in _unwanted_queues(desired, actual):
        if not _in_use(queue):
            yield operations.DeleteQueue(desired.name, queue.name)


def _is_hub_binding(binding: Binding) -> bool:
    """Return whether a binding is the hub's own, which a plan may therefore delete.

    A binding from `hubsante` to a foreign queue is not the hub's, and is left alone.
    """
    is_dispatching = binding.source == names.ENTRANCE and binding.queue.startswith(
        names.DISPATCH_PREFIX
    )
    return is_dispatching or binding.source.startswith("hub.")


def _unwanted_queues(desired: DesiredVhost, actual: ActualVhost) -> list[ActualQueue]:
    wanted = {queue.name for queue in desired.queues}
    return [
        queue for queue in actual.queues if queue.name not in wanted and _is_replaceable(queue.name)
    ]


def _is_replaceable(queue: str) -> bool:
    """Return whether a queue is an inbox or a dispatch queue."""
    return (
        re.search(INBOX_PATTERN, queue) is not None
        or names.client_of_dispatch_queue(queue) is not None
    )


def _in_use(queue: ActualQueue) -> bool:
    return queue.messages != 0 or queue.consumers != 0


def _users_to_delete(
    config: Config, actual: Actual, version: Version, before: Version | None
) -> Iterable[Operation]:
    """Return a deletion for each login that no longer serves any client.

    A user that has tags, or permissions in other vhosts than the hub's, is kept.
    """
    kept = {*actual.other_rights, *config.own_users}
    kept |= {login for client in version.content.clients for login in client.users}
    all_rights = [rights for vhost in actual.vhosts.values() for rights in vhost.rights]
    had = {rights.user for rights in all_rights if is_client_permission(rights)}
    # The login of a blocked client has no permissions, so only the directory can identify it.
    former = (each.client for each in (*version.former, *(before.former if before else ())))
    had |= {login for client in (*content_of(before).clients, *former) for login in client.users}
    return (
        operations.DeleteUser(user)
        for user in sorted(had - kept)
        if not actual.users.get(user, ("?",))
    )


def _left_alone(desired: DesiredVhost, actual: ActualVhost) -> Iterable[str]:
    """Yield a line for each queue or user of a vhost that is not desired, but is not deleted."""
    known = {names.DIRECTORY_LOCK, names.EVENTS_LOCK, *(queue.name for queue in desired.queues)}
    unwanted = _unwanted_queues(desired, actual)
    for queue in unwanted:
        if _in_use(queue):
            yield (
                f"[{desired.name}] queue {queue.name}: nobody's any more, "
                "it goes once it is empty and unread"
            )
    known |= {queue.name for queue in unwanted}
    for queue in actual.queues:
        if queue.name not in known:
            yield f"[{desired.name}] queue {queue.name}: not the hub's"
    ours = {each.user for each in desired.rights} | {
        each.user for each in _lock_outs(desired, actual)
    }
    for user in sorted({each.user for each in actual.rights} - ours):
        yield f"[{desired.name}] user {user}: not the hub's, but has rights here"
