"""Finds the reasons to refuse a plan before anything is changed.

Examples are objects that cannot be changed in place, and queue limits that do not fit on the disk.
This module does no I/O.
"""

from collections.abc import Iterable, Mapping
from typing import Final

from admin.topology.broker_state import Actual, ActualVhost
from admin.topology.desired import MONITORING, DesiredVhost
from admin.topology.rights import is_client_permission, named_in
from router import names, patterns
from router.broker.queues import DEFAULT_DISPATCH_MAX_BYTES, own_max_bytes
from router.core.directory.clients import Client
from router.core.directory.version import Content
from router.settings.config import Config
from router.settings.sections import MIB
from router.settings.strict import SettingsFault

_OWN_RECORDS: Final = (names.CASES, names.CASES_COPY, names.PROBE)
"""The queues that hold only the hub's own data, and never a client's message."""


def vhost_faults(
    desired: DesiredVhost, actual: ActualVhost, *, is_first: bool
) -> Iterable[SettingsFault]:
    """Yield the reasons to refuse the plan for one vhost.

    `is_first` means that the directory has no version yet.
    """
    if any(names.is_shared_dispatch_queue(queue.name) for queue in actual.queues):
        yield SettingsFault(
            f"vhost {desired.name}",
            "has numbered dispatch queues, which clients share",
            "a dispatch queue for each client (docs/how-to/upgrade.md#stored-data)",
        )
    if is_first:
        yield from _unknown_entries(desired, actual)
    yield from _immutable_faults(desired, actual)
    yield from _too_long_patterns(desired, actual)


def client_faults(
    config: Config, clients: tuple[Client, ...], actual: Actual
) -> Iterable[SettingsFault]:
    """Yield an error for each client login that is one of the hub's own users, or has tags."""
    for client in clients:
        for login in client.users:
            place = f"client {client.id}" + (f", login {login}" if client.logins else "")
            if login in config.own_users:
                other = "another login" if client.logins else "another id"
                yield SettingsFault(place, "has the name of one of the hub's own users", other)
            elif tags := actual.users.get(login):
                yield SettingsFault(
                    place, f"its broker user has the tags {','.join(tags)}", "a user without tags"
                )


def monitor_faults(config: Config, actual: Actual) -> Iterable[SettingsFault]:
    """Refuse an existing monitoring user with the wrong tags, which `apply` does not change."""
    tags = actual.users.get(config.monitor.user)
    if config.monitor.configured and tags is not None and tags != (MONITORING,):
        problem = f"its broker user has {'the tags ' + ','.join(tags) if tags else 'no tag'}"
        yield SettingsFault("monitor.user", problem, f"a user with the tag {MONITORING} alone")


def _unknown_entries(desired: DesiredVhost, actual: ActualVhost) -> Iterable[SettingsFault]:
    """Yield an error for each client, login or link that is on the broker but not in `desired`.

    This guards the directory's first version, which may come from an outdated file.
    """
    owners = {
        inbox: client
        for client in desired.clients.values()
        for inbox in names.all_inboxes(client.id)
    }
    logins = {login for client in desired.clients.values() for login in client.users}
    unknown = []
    for rights in filter(is_client_permission, actual.rights):
        inboxes = named_in(rights.read)
        if missing := [inbox for inbox in inboxes if inbox not in owners]:
            unknown += [f"client {names.reader_of(inbox)}" for inbox in missing]
        elif rights.user not in logins:
            unknown.append(f"login {rights.user}")
        else:
            others = (owners[inbox] for inbox in inboxes if rights.user not in owners[inbox].users)
            unknown += [f"login {rights.user} of {client.id}" for client in others]
    if not desired.shovels and any(
        shovel.name.startswith(names.LINK_PREFIX) for shovel in actual.shovels
    ):
        unknown.append("a link")
    for what in sorted(set(unknown)):
        allowed = (
            "`hubex topology apply` first, "
            "with the file that was applied last or with it added to this one"
        )
        yield SettingsFault(
            f"[{actual.name}] {what}", "is on the broker, and not in the directory here", allowed
        )


def dropped_vhost_faults(before: Content, actual: ActualVhost) -> Iterable[SettingsFault]:
    """Refuse to drop a vhost that has clients or messages: no worker would read it any more.

    A queue whose messages the broker has not counted yet is a reason to refuse too.
    """
    place = f"vhost {actual.name}"
    clients = [client.id for client in before.clients if client.is_on(actual.name)]
    queues = [queue for queue in actual.queues if queue.name not in _OWN_RECORDS]
    non_empty = [queue.name for queue in queues if queue.messages]
    # A queue has no count just after a restart of the broker, and while it has no leader.
    uncounted = [queue.name for queue in queues if queue.messages is None]
    if clients:
        problem = (
            f"is missing, but has clients ({', '.join(clients[:3])}{' …' * (len(clients) > 3)})"
        )
        yield SettingsFault(
            place, problem, "take its clients off it and apply; then remove the vhost"
        )
    elif non_empty:
        yield SettingsFault(
            place,
            f"is missing, but {non_empty[0]} holds messages",
            "remove it once its queues are empty",
        )
    elif uncounted:
        yield SettingsFault(
            place,
            f"is missing, but the broker has not counted the messages of {uncounted[0]} yet",
            "apply again in a few seconds",
        )


def _immutable_faults(desired: DesiredVhost, actual: ActualVhost) -> Iterable[SettingsFault]:
    """Yield an error for each queue or exchange that exists with other properties than desired."""
    queues = {queue.name: queue for queue in actual.queues}
    for queue in desired.queues:
        existing_queue = queues.get(queue.name)
        if existing_queue and not existing_queue.is_as(queue):
            shown = {
                "durable": existing_queue.durable,
                "auto_delete": existing_queue.auto_delete,
                **existing_queue.arguments,
            }
            allowed = (
                f"durable with {_shown(queue.arguments)}; delete it, once it is empty, "
                "and apply again"
            )
            yield SettingsFault(
                f"[{desired.name}] queue {queue.name}", f"exists with {_shown(shown)}", allowed
            )
    exchanges = {exchange.name: exchange for exchange in actual.exchanges}
    for exchange in desired.exchanges:
        existing_exchange = exchanges.get(exchange.name)
        is_plain = (
            existing_exchange
            and existing_exchange.durable
            and not existing_exchange.auto_delete
            and not existing_exchange.internal
            and not existing_exchange.arguments
        )
        if existing_exchange and not (is_plain and existing_exchange.type == exchange.type):
            where = f"[{desired.name}] exchange {exchange.name}"
            yield SettingsFault(
                where,
                f"exists as {existing_exchange.type} or with arguments",
                f"durable {exchange.type}, no arguments",
            )


def _too_long_patterns(desired: DesiredVhost, actual: ActualVhost) -> Iterable[SettingsFault]:
    """Yield an error for each new permission or policy that is too long for the broker."""
    problem = f"their names do not fit into the broker's {patterns.MAX_BYTES} bytes for a pattern"
    new_permissions = [
        *((each.user, each.read) for each in desired.rights if each not in actual.rights),
        *(
            (each.user, each.write)
            for each in desired.topic_rights
            if each not in actual.topic_rights
        ),
    ]
    for login in sorted({user for user, pattern in new_permissions if not patterns.fits(pattern)}):
        yield SettingsFault(
            f"[{desired.name}] login {login}",
            f"acts for too many clients: {problem}",
            "several logins for these clients, or one partner hub that speaks for them",
        )
    new_policy_patterns = {each.pattern for each in desired.policies}
    new_policy_patterns -= {each.pattern for each in actual.policies}
    if not all(map(patterns.fits, new_policy_patterns)):
        yield SettingsFault(
            f"vhost {desired.name}", f"has too many partner hubs: {problem}", "fewer partner hubs"
        )


def _shown(values: Mapping[str, object]) -> str:
    return ", ".join(f"{key}={value}" for key, value in values.items())


# ---- the disk ------------------------------------------------------------------------------------
#
# The budget is half of what the broker's fullest node has free above its `disk_free_limit`, because
# every node holds a copy of every quorum queue; or `topology.disk_budget_bytes`.
# - The hub's own queues of all vhosts, each at its byte limit, must fit into it together. They must
#   still take messages when everything else is stuck, so their limits count as reserved. Bytes that
#   are in them already count as free. Of the clients' dispatch queues, only
#   `RESERVED_DISPATCH_QUEUES` count.
# - One inbox at its limit must fit into it too. Inboxes reserve nothing: hundreds are never full at
#   once, and if they were, the broker's disk alarm would stop publishers before anything is lost.


def needed_bytes(config: Config, content: Content) -> int:
    """Return the smallest disk budget, in bytes, that holds the hub's own queues.

    Without `topology.disk_budget_bytes`, the queues have their default limits. With it, the limits
    shrink to fit, down to one message of the largest size in each queue.
    """
    has_budget = bool(config.topology.disk_budget_bytes)
    dispatch_bytes = config.delivery.max_message_bytes if has_budget else DEFAULT_DISPATCH_MAX_BYTES
    return own_max_bytes(dispatch_bytes, len(content.vhosts))


def budget_faults(config: Config, content: Content, actual: Actual) -> Iterable[SettingsFault]:
    """Yield an error if the hub's own queues, or one full inbox, exceed the disk budget.

    It is an error too if no budget is configured and no node reports its free disk space.
    """
    budget = config.topology.disk_budget_bytes
    if not budget:
        if actual.disk_free_bytes is None:
            yield SettingsFault(
                "topology", "no broker node reports its free disk", "set topology.disk_budget_bytes"
            )
            return
        budget = (actual.disk_free_bytes + _own_bytes_now(actual)) // 2
    wanted = needed_bytes(config, content)
    if wanted > budget:
        yield SettingsFault(
            "topology",
            f"the hub's own queues need {_mib(wanted)} in {len(content.vhosts)} vhosts, "
            f"the disk budget is {_mib(budget)}",
            "more disk, or another topology.disk_budget_bytes, to which their limits are fitted",
        )
    if config.topology.inbox_max_bytes > budget:
        yield SettingsFault(
            "topology.inbox_max_bytes",
            f"one full inbox of {_mib(config.topology.inbox_max_bytes)} does not fit in "
            f"{_mib(budget)}",
            f"at most {budget}",
        )


def _own_bytes_now(actual: Actual) -> int:
    own = [queue for queue in actual.queues().values() if queue.name.startswith(names.HUB_PREFIXES)]
    return sum(queue.message_bytes or 0 for queue in own)


def _mib(count: int) -> str:
    return f"{count / MIB:,.0f} MiB"
