"""The one way to change the clients directory, and the broker's objects with it.

Nothing is changed while there is a fault. A second time changes nothing. What the broker accepted and did not keep is
an error. A command may die after any step: the hub goes on working, and the next command finishes (`diff` has the
order).
"""

import socket
import time
from collections.abc import Callable, Iterable
from datetime import UTC, datetime
from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from admin.topology.broker_state import Actual, read_actual, read_depth, read_vhost
from admin.topology.broker_version import version_faults
from admin.topology.diff import Plan, is_open, plan
from admin.topology.operations import DeleteQueue, Operation
from admin.topology.writer import Writer
from router import names
from router.broker.management import Management, ManagementError
from router.core.clients import Client, faults_of
from router.core.sharing import policy_faults, use_case_faults
from router.core.version import Content, Former, Version, changes, content_of, is_due, next_version
from router.observe.audit import Audit, AuditError, AuditFact, account
from router.settings.config import Config
from router.settings.packs import Packs
from router.settings.strict import SettingsError, SettingsFault

DISK_FACTS_SECONDS: Final = 15.0
"""A node that has just started needs so long to measure its disk."""
READ_BACK_ATTEMPTS: Final = 10
"""A second apart: the management API may cache its lists for a few seconds."""
SETTLE_SECONDS: Final = 2.0
"""After this time messages and directory versions on their way have arrived."""
DEPTH_READINGS: Final = 8
"""A second apart: the API counts messages for some seconds after a client has acknowledged them."""
NOTHING_TO_CHANGE: Final = "nothing to change"

Edit = Callable[[Version | None], Content]
"""Makes the next content from the version in force (None before the first). It may raise to refuse."""


class TopologyRefused(SettingsError):
    """The broker cannot be as configured; `faults` has every reason. Nothing was changed."""


class NotKept(ManagementError):
    """The broker accepted a change and does not show it."""

    def __init__(self, operations: tuple[Operation, ...]) -> None:
        super().__init__("the broker did not keep: " + "; ".join(str(operation) for operation in operations))
        self.operations = operations


class Membership(Struct, frozen=True):
    """A client in a vhost."""

    client: Client
    vhost: str


class KeptClient(Struct, frozen=True):
    """A client that should leave a vhost, but has messages there."""

    membership: Membership
    reason: str

    def __str__(self) -> str:
        return f"[{self.membership.vhost}] client {self.membership.client.id} is kept: {self.reason}"


class Applied(Struct, frozen=True):
    """What was done. `before` and `version` are versions of the directory, equal when nothing in it changed."""

    before: Version | None
    version: Version
    operations: tuple[Operation, ...]
    kept: tuple[KeptClient, ...] = ()


class Planned(Struct, frozen=True):
    """What `change` will do."""

    before: Version | None
    versions: dict[str, Version]
    """By vhost; they differ only in the model pack."""
    plan: Plan
    kept: tuple[KeptClient, ...]
    is_new: bool

    @property
    def version(self) -> Version:
        return max(self.versions.values(), key=lambda version: version.number)

    @property
    def changes(self) -> tuple[str, ...]:
        """What the new version changes; empty when there is none."""
        if not self.is_new:
            return ()
        return changes(content_of(self.before), content_of(self.version)) or ("the clients as before",)


def make_plan(config: Config, api: Management, edit: Edit) -> Planned:
    """What `change` would do now; its faults are in `plan.faults`. Changes nothing. Raises as `change`."""
    _check_broker_version(api)
    with Writer(config, print, alone=False) as writer:
        return _planned(config, api, writer, edit, force=False)


def change(
    config: Config,
    api: Management,
    edit: Edit,
    *,
    action: str = "topology apply",
    facts: dict[str, AuditFact] | None = None,
    force: bool = False,
    urgent: bool = False,
    shards: int = 0,
    before_write: Callable[[Writer], None] = lambda _: None,
    say: Callable[[str], None] = print,
) -> Applied:
    """Write the next version of the directory, and change the broker to fit the configuration and that version.

    - `action` and `facts` go into the audit log; `say` gets a line for each step.
    - Removed clients with messages in their inboxes are kept, and returned. With `force` they are removed, and the
      messages go back to their senders.
    - `urgent`: also when the audit log cannot be written, when foreign policies overrule the hub's, and on a broker
      of a refused version.
    - `shards`: another number of dispatch queues. `before_write` makes sure that the hub is at rest (`reshard`).

    Raises what `edit` does, TopologyRefused, PacksError, ConfigError or AuditError, when nothing was changed; and
    ManagementError or NotKept, after which the command may be run again.
    """
    if not urgent:
        _check_broker_version(api)
    with Writer(config, say) as writer:
        planned = _planned(config, api, writer, edit, force=force, shards=shards)
        todo, before = planned.plan, planned.before
        if todo.faults and not (urgent and set(todo.faults) <= set(todo.overruled)):
            raise TopologyRefused(*todo.faults)
        told = planned.changes
        if todo.operations or planned.is_new:
            done = [str(operation) for operation in todo.operations]
            try:
                Audit.of(config).note(action, **(facts or {}), force=force, changes=done, directory=told)
            except AuditError as error:
                if not urgent:
                    raise
                say(str(error))
        _perform(config, api, writer, (*todo.lock_out, *todo.make), say)
        _join_new_vhosts(config, api, writer)
        before_write(writer)
        if planned.is_new:
            say(f"version {planned.version.number} of the clients directory: {', '.join(told)}")
            writer.write(planned.versions)
        if shards:
            time.sleep(SETTLE_SECONDS)  # a router that was started meanwhile reads this version and ends
        at_once = (each for each in todo.take_away if not _is_postponed(each))
        _perform(config, api, writer, (*todo.let_in, *at_once), say)
        for operation in todo.take_away:
            if isinstance(operation, DeleteQueue) and _is_idle(writer, operation):
                _perform(config, api, writer, [operation], say)
        for fault in _read_back(config, api, planned):
            say(str(fault))
        # For all clients that have left a vhost, because an earlier command may have died before this step.
        for member in _off(config, (former.client for former in planned.version.former), planned.version.clients):
            _send_back(writer, member, say)
    if not todo.operations and not planned.is_new:
        say(NOTHING_TO_CHANGE)
    return Applied(before, planned.version, todo.operations, planned.kept)


def _check_broker_version(api: Management) -> None:
    overview = api.get("overview")
    if faults := version_faults(overview["rabbitmq_version"], overview["cluster_name"]):
        raise TopologyRefused(*faults)


def _planned(
    config: Config,
    api: Management,
    writer: Writer,
    edit: Edit,
    *,
    force: bool,
    shards: int = 0,
) -> Planned:
    packs = Packs(config.packs.folder)
    digests = {vhost.name: (vhost.pack, packs.load(vhost.pack)[0]) for vhost in config.vhosts}
    for vhost in sorted(_entered(config, api)):
        writer.join(vhost)
    actual = _read(config, api)
    in_use = {vhost.name for vhost in actual.vhosts.values() if is_open(vhost)}
    if shut := sorted(in_use - writer.joined):
        who = f"{config.management.user!r} may not enter the vhost {shut[0]!r}"
        raise ManagementError(f"{who}: give it all rights there (rabbitmqctl set_permissions)")
    now = writer.read(in_use)
    before = max(now.values(), key=lambda version: version.number, default=None)
    wanted = edit(before)
    going = _off(config, before.clients if before else (), wanted.clients)
    kept = () if force else tuple(_kept(api, writer, (member for member in going if member.vhost in now)))
    wanted = _with_kept(wanted, kept)
    at = datetime.now(UTC)
    gone = _gone(before, wanted, actual, at)
    number = shards or (before.shards if before else config.topology.shards)
    version = next_version(
        before,
        wanted,
        shards=number,
        by=f"{account()}@{socket.gethostname()}",
        at=at,
        gone=gone,
        # So a file of another hub, or of a directory that was lost, has the number of no version of this one.
        first_number=int(at.timestamp()),
    )
    versions = {name: replace(version, pack=pack, pack_sha256=sha) for name, (pack, sha) in digests.items()}
    is_new = any(vhost not in now or _differ(now[vhost], each) for vhost, each in versions.items())
    if before is not None and not is_new:
        versions = now
    todo = plan(config, version, before, actual, resharding=bool(shards))
    models = {case.model for vhost in config.vhosts for case in packs.load(vhost.pack)[1].manifest.use_cases}
    faults = (*_content_faults(config, version, models), *todo.faults)
    return Planned(before, versions, replace(todo, faults=faults), kept, is_new)


def _differ(now: Version, then: Version) -> bool:
    """True when they differ in more than their author and time."""
    return replace(now, number=0, by="", at=then.at, changes=()) != replace(then, number=0, by="", changes=())


def _content_faults(config: Config, version: Version, models: set[str]) -> Iterable[object]:
    """The faults of the clients and their policy. Former clients count too, because nobody may get their names yet."""
    ids = {client.id for client in version.clients}
    removed = {each.client.id: each.client for each in version.former if each.client.id not in ids}
    there = (*version.clients, *(replace(client, speaks_for=()) for client in removed.values()))
    yield from faults_of(there, config.ids)
    yield from policy_faults(version.sharing, version.clients, config.hub.id)
    yield from use_case_faults(version.sharing, models)


# ---- vhosts ---------------------------------------------------------------------------------------


def _entered(config: Config, api: Management) -> set[str]:
    """The configured vhosts that the administrator already has rights in."""
    rights = api.get("users", config.management.user, "permissions")
    return {str(right["vhost"]) for right in rights} & {vhost.name for vhost in config.vhosts}


def _join_new_vhosts(config: Config, api: Management, writer: Writer) -> None:
    """Join the vhosts that this command has made. Raises ManagementError when another command made one at the same
    time."""
    for vhost in sorted({vhost.name for vhost in config.vhosts} - writer.joined):
        writer.join(vhost)
        if is_open(read_vhost(api, vhost)):
            raise ManagementError(f"another command has made the vhost {vhost!r} meanwhile: run this one again")


# ---- clients that go ------------------------------------------------------------------------------


def _off(config: Config, were: Iterable[Client], are: Iterable[Client]) -> tuple[Membership, ...]:
    """The clients that were on a vhost and are no longer."""
    now = {client.id: client for client in are}
    return tuple(
        Membership(client, vhost.name)
        for client in were
        for vhost in config.vhosts
        if client.is_on(vhost.name) and not (client.id in now and now[client.id].is_on(vhost.name))
    )


def _with_kept(wanted: Content, kept: Iterable[KeptClient]) -> Content:
    """`wanted`, but the kept clients stay on all vhosts that they are on."""
    clients = {client.id: client for client in wanted.clients}
    for client in (each.membership.client for each in kept):
        now = clients.get(client.id, client)
        vhosts = client.vhosts and tuple(dict.fromkeys((*client.vhosts, *now.vhosts)))
        clients[client.id] = replace(now, vhosts=vhosts)
    return Content(tuple(clients.values()), wanted.sharing)


def _kept(api: Management, writer: Writer, going: Iterable[Membership]) -> Iterable[KeptClient]:
    for member in going:
        held = {inbox: _held(api, writer, member.vhost, inbox) for inbox in member.client.inboxes}
        if any(held.values()):
            reason = ", ".join(f"{inbox} holds {count} messages" for inbox, count in held.items() if count)
            yield KeptClient(member, reason)


def _held(api: Management, writer: Writer, vhost: str, queue: str) -> int:
    """How many messages a queue holds, unacknowledged ones included. Only the API counts those, some seconds late, so
    it is asked until it says 0."""
    counted: int | None = 0
    for _ in range(DEPTH_READINGS):
        now = writer.depth(vhost, queue)
        if now is None or now.ready:
            return now.ready if now else 0
        counted = read_depth(api, vhost, queue)
        if counted == 0:
            return 0
        time.sleep(1.0)
    return counted or 1


def _send_back(writer: Writer, member: Membership, say: Callable[[str], None]) -> None:
    """Report the messages in the inboxes of a removed client to their senders. Its error reports stay, in case it comes
    back."""
    for kind in (names.MESSAGE, names.ACK):
        inbox = member.client.inbox(kind)
        depth = writer.depth(member.vhost, inbox)
        if depth is not None and depth.ready and (count := writer.reject_all(member.vhost, inbox)):
            say(f"  [{member.vhost}] {count} messages of {inbox} go back to their senders")


def _gone(before: Version | None, wanted: Content, actual: Actual, now: datetime) -> tuple[Former, ...]:
    """Former clients that are due to be forgotten, and whose queues are empty and have no consumer."""
    idle = {
        (vhost.name, queue.name)
        for vhost in actual.vhosts.values()
        for queue in vhost.queues
        if queue.messages == 0 and queue.consumers == 0
    }
    there = {(vhost.name, queue.name) for vhost in actual.vhosts.values() for queue in vhost.queues}
    current = {
        (vhost, inbox) for vhost in actual.vhosts for client in wanted.clients if client.is_on(vhost)
        for inbox in client.inboxes
    }  # fmt: skip
    return tuple(
        former
        for former in (before.former if before else ())
        if is_due(former, now)
        and {(vhost, inbox) for vhost in actual.vhosts for inbox in former.client.inboxes} & there - current <= idle
    )


# ---- doing it -------------------------------------------------------------------------------------


def _perform(
    config: Config, api: Management, writer: Writer, operations: Iterable[Operation], say: Callable[[str], None]
) -> None:
    """Each only while no other command may change the directory: a process that was suspended has lost the lock."""
    for operation in operations:
        writer.check()
        say(str(operation))
        operation.perform(api, config)


def _is_postponed(operation: Operation) -> bool:
    """Queues are deleted last, each after a fresh count of its messages."""
    return isinstance(operation, DeleteQueue)


def _is_idle(writer: Writer, operation: DeleteQueue) -> bool:
    """Checked again, because the plan's figures are some seconds old."""
    depth = writer.depth(operation.vhost, operation.name)
    return depth is None or not (depth.ready or depth.consumers)


def _read(config: Config, api: Management) -> Actual:
    """Read the broker's state, again while the free disk is needed and no node has measured it."""
    names = [vhost.name for vhost in config.vhosts]
    actual = read_actual(api, names)
    waited = 0.0
    while actual.disk_free_bytes is None and not config.topology.disk_budget_bytes and waited < DISK_FACTS_SECONDS:
        time.sleep(1.0)
        waited += 1.0
        actual = read_actual(api, names)
    return actual


def _read_back(config: Config, api: Management, planned: Planned) -> tuple[SettingsFault, ...]:
    """Raise NotKept when something of the plan is missing on the broker after 10 s. Returns the foreign policies that
    overrule the hub's, because a broker may give a new vhost some of its own."""
    lost: tuple[Operation, ...] = ()
    for attempt in range(READ_BACK_ATTEMPTS):
        if attempt:
            time.sleep(1.0)
        left = plan(config, planned.version, planned.version, read_actual(api, [vhost.name for vhost in config.vhosts]))
        lost = tuple(operation for operation in left.operations if not _is_postponed(operation))
        if not lost:
            return left.overruled
    raise NotKept(lost)
