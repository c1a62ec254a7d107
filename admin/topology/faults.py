"""Reasons why a plan is refused before anything is changed: what cannot be changed in place, and
limits that do not fit on the disk. Pure.
"""

from collections.abc import Iterable, Mapping
from typing import Final

from admin.topology.broker_state import Actual, ActualVhost
from admin.topology.desired import MONITORING, DesiredVhost
from admin.topology.rights import is_client_permission, named_in
from router import names
from router.broker.queues import DEFAULT_DISPATCH_MAX_BYTES, own_max_bytes
from router.core.directory.clients import Client
from router.core.directory.version import Content
from router.settings.config import Config
from router.settings.sections import MIB
from router.settings.strict import SettingsFault

_OWN_RECORDS: Final = (names.CASES, names.CASES_COPY, names.PROBE)
"""Queues without messages of clients."""


def vhost_faults(
    desired: DesiredVhost, actual: ActualVhost, *, is_first: bool
) -> Iterable[SettingsFault]:
    """Yield the faults of one vhost. `is_first` means that the directory has no version yet."""
    if is_first:
        yield from _unknown_entries(desired, actual)
    yield from _immutable_faults(desired, actual)


def client_faults(
    config: Config, clients: tuple[Client, ...], actual: Actual
) -> Iterable[SettingsFault]:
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
    """Yield the clients, logins and links that the broker has and the first version lacks: its file
    may be old."""
    owners = {
        inbox: client
        for client in desired.clients.values()
        for inbox in names.all_inboxes(client.id)
    }
    logins = {login for client in desired.clients.values() for login in client.users}
    unknown = []
    for each in filter(is_client_permission, actual.rights):
        inboxes = named_in(each.read)
        if missing := [inbox for inbox in inboxes if inbox not in owners]:
            unknown += [f"client {names.reader_of(inbox)}" for inbox in missing]
        elif each.user not in logins:
            unknown.append(f"login {each.user}")
        else:
            others = (owners[inbox] for inbox in inboxes if each.user not in owners[inbox].users)
            unknown += [f"login {each.user} of {client.id}" for client in others]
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
    """Refuse to drop a vhost that has clients or messages: no worker would read it any more."""
    place = f"vhost {actual.name}"
    if clients := [client.id for client in before.clients if client.is_on(actual.name)]:
        problem = (
            f"is missing, but has clients ({', '.join(clients[:3])}{' …' * (len(clients) > 3)})"
        )
        yield SettingsFault(
            place, problem, "take its clients off it and apply; then remove the vhost"
        )
    elif held := [
        each.name for each in actual.queues if each.messages and each.name not in _OWN_RECORDS
    ]:
        yield SettingsFault(
            place,
            f"is missing, but {held[0]} holds messages",
            "remove it once its queues are empty",
        )


def _immutable_faults(desired: DesiredVhost, actual: ActualVhost) -> Iterable[SettingsFault]:
    queues = {queue.name: queue for queue in actual.queues}
    for queue in desired.queues:
        there = queues.get(queue.name)
        if there and not there.is_as(queue):
            shown = {"durable": there.durable, "auto_delete": there.auto_delete, **there.arguments}
            allowed = (
                f"durable with {_shown(queue.arguments)}; delete it, once it is empty, "
                "and apply again"
            )
            yield SettingsFault(
                f"[{desired.name}] queue {queue.name}", f"exists with {_shown(shown)}", allowed
            )
    exchanges = {exchange.name: exchange for exchange in actual.exchanges}
    for exchange in desired.exchanges:
        have = exchanges.get(exchange.name)
        plain = (
            have
            and have.durable
            and not have.auto_delete
            and not have.internal
            and not have.arguments
        )
        if have and not (plain and have.type == exchange.type):
            where = f"[{desired.name}] exchange {exchange.name}"
            yield SettingsFault(
                where,
                f"exists as {have.type} or with arguments",
                f"durable {exchange.type}, no arguments",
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
    """Return the least disk budget: for the default limits, or if one is set, for a largest message
    in each queue."""
    has_budget = bool(config.topology.disk_budget_bytes)
    dispatch_bytes = config.delivery.max_message_bytes if has_budget else DEFAULT_DISPATCH_MAX_BYTES
    return own_max_bytes(dispatch_bytes, len(content.vhosts))


def budget_faults(config: Config, content: Content, actual: Actual) -> Iterable[SettingsFault]:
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
    return sum(
        queue.message_bytes or 0
        for vhost in actual.vhosts.values()
        for queue in vhost.queues
        if queue.name.startswith(names.HUB_PREFIXES)
    )


def _mib(count: int) -> str:
    return f"{count / MIB:,.0f} MiB"
