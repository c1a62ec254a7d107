"""The one way to change the directory, and the broker's objects with it.

It changes nothing if it finds a fault, and running it twice is harmless. It reads every change
back, and fails if the broker did not keep one. A command may die after any step: the hub goes on
working, and the next command finishes (`diff` has the order).
"""

import socket
import time
from collections.abc import Callable, Iterable, Mapping, Sequence
from datetime import UTC, datetime
from typing import Final

from msgspec import Struct, field
from msgspec.structs import replace

from admin.topology.broker_state import Actual, read_actual, read_depth, read_vhost
from admin.topology.broker_version import version_faults
from admin.topology.client_flags import (
    changing_sides,
    closing,
    inboxes_on_broker,
    shut_out,
    unblocked,
)
from admin.topology.diff import Plan, has_directory, plan
from admin.topology.members import repair_members
from admin.topology.operations import CreateQueue, DeleteQueue, DeleteSharedQueue, Operation
from admin.topology.summary import SCREEN_LINES, format_operations, listed_clients
from admin.topology.upgrade import undrained_queues
from router import names
from router.broker.management import Management, ManagementError
from router.broker.monitor import ADMINISTRATOR_ENDS, Monitor
from router.core.directory.clients import Client
from router.core.directory.routes import changed_routes
from router.core.directory.sharing import use_case_faults
from router.core.directory.version import (
    Content,
    Former,
    Version,
    changes,
    completed,
    content_of,
    is_due,
    next_version,
)
from router.directory.capacity import capacity_faults, capacity_warnings
from router.directory.faults import declined_faults, directory_faults, kept_faults
from router.directory.file import DirectoryFile
from router.directory.writer import Writer
from router.observe.audit import Audit, AuditError, AuditFact
from router.observe.person import command_person
from router.settings.config import Config
from router.settings.packs import Packs, PacksError
from router.settings.sections import MIB
from router.settings.strict import SettingsError, SettingsFault
from router.settings.tls import file_ends

DISK_FACTS_SECONDS: Final = 15.0
"""A node that has just started needs this long to measure its disk."""
READ_BACK_ATTEMPTS: Final = 10
"""Attempts are a second apart, because the management API may cache its lists for a few seconds."""
SETTLE_SECONDS: Final = 2.0
"""The time for messages and directory versions in transit to arrive."""
DEPTH_READINGS: Final = 8
"""Readings are a second apart: the API still counts messages for a few seconds after they are
acknowledged."""
DRAIN_WAIT_SECONDS: Final = 30.0
STILL_DRAINING: Final = (
    "they still hold messages. The routers of this release deliver those first, "
    "and then the newer ones; run `hubex"
    " topology apply` again afterwards, to delete the empty queues"
)
NOTHING_TO_CHANGE: Final = "nothing to change"
BEGINS_ANEW: Final = (
    "the directory was lost, and begins anew from the file here: rules, "
    "routes and marks that only a newer file has"
    " are not in force until `hubex topology apply --replace` is run with that one"
)

Say = Callable[[str], None]
Edit = Callable[[Version | None], Content]
"""Makes the next content from the version in force (None before the first). It may raise to
refuse."""


class TopologyRefused(SettingsError):
    """The configuration cannot be applied to the broker; `faults` has every reason. Nothing was
    changed."""


class NotKept(ManagementError):
    """The broker accepted a change and does not show it."""

    def __init__(self, operations: tuple[Operation, ...]) -> None:
        super().__init__(
            "the broker did not keep: " + "; ".join(str(operation) for operation in operations)
        )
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
        return (
            f"[{self.membership.vhost}] client {self.membership.client.id} is kept: {self.reason}"
        )


class Applied(Struct, frozen=True):
    """What was done. `before` and `version` are versions of the directory, equal when nothing in it
    changed. `wanted` is what the edit asked for, with each client's routes written out.
    """

    before: Version | None
    version: Version
    wanted: Content
    operations: tuple[Operation, ...]
    kept: tuple[KeptClient, ...] = ()


class Planned(Struct, frozen=True):
    """What `change` will do. `wanted` is what the edit asked for; `version` differs from it by the
    `kept` clients, and by the `leaving` ones, whose rights go in a second version.
    """

    before: Version | None
    wanted: Content
    version: Version
    plan: Plan
    kept: tuple[KeptClient, ...]
    leaving: tuple[Membership, ...]
    routes: tuple[str, ...]
    """A line for each route that changes."""
    notes: tuple[str, ...]
    """A line for each thing in which `wanted` differs from the file or from the edit, for a lost
    directory, and for each limit that is near.
    """

    @property
    def is_new(self) -> bool:
        return self.version is not self.before

    @property
    def changes(self) -> tuple[str, ...]:
        """What the new version changes; empty when there is none."""
        if not self.is_new:
            return ()
        return changes(content_of(self.before), self.version.content) or ("the clients as before",)


class Options(Struct, frozen=True):
    """How a command changes the directory.

    - `action` and `facts` go into the audit log.
    - Removed clients with messages in their inboxes are kept. With `force` they are removed, and
      the messages go back to their senders.
    - `urgent`: also when the audit log cannot be written, when foreign policies overrule the hub's,
      and on a broker of a refused version.
    - `read_packs`: check this machine's model packs, and record their digests. The first version
      always does.
    - `members`: first make the members that queues and streams lack.
    - `file` is the file that is applied. An older one lets no blocked client in.
    - `unblocks` names a client that is let in although the directory is lost and the broker has it
      shut out.
    - `progress(text, share)` shows a long run of operations. These are then summed up, not listed.
    """

    action: str = "topology apply"
    facts: Mapping[str, AuditFact] = field(default_factory=dict)
    force: bool = False
    urgent: bool = False
    read_packs: bool = False
    members: bool = False
    file: DirectoryFile | None = None
    unblocks: str = ""
    progress: Callable[[str, float], None] | None = None


def version_in_force(config: Config, api: Management) -> Version | None:
    """Read the directory as the administrator; None before its first version. Raises
    ManagementError."""
    with Writer(config, print, alone=False) as writer:
        return _lock_and_read(config, api, writer)


def make_plan(
    config: Config, api: Management, edit: Edit, file: DirectoryFile | None = None
) -> Planned:
    """Return what applying a file would do now; its faults are in `plan.faults`. Raises as
    `change`."""
    _check_broker_version(api)
    with Writer(config, print, alone=False) as writer:
        return _planned(
            config, api, writer, edit, Options(read_packs=True, file=file), routes_first=False
        )


def change(
    config: Config, api: Management, edit: Edit, options: Options, say: Say = print
) -> Applied:
    """Write the next version of the directory, and change the broker to fit it. `say` gets a line
    for each step.

    Raises what `edit` does, TopologyRefused, ConfigError or AuditError, when nothing was changed;
    and ManagementError or NotKept, after which the command may be run again.
    """
    if not options.urgent:
        _check_broker_version(api)
    repaired = options.members and repair_members(config, api, say)
    with Writer(config, say) as writer:
        first = last = _planned(config, api, writer, edit, options, routes_first=True)
        repaired = repaired or writer.lacks_last_version
        _carry_out(config, api, writer, first, options, say)
        operations = first.plan.operations
        waits_for_drain = first.version.shared_queues and not options.urgent
        is_drained = waits_for_drain and _wait_until_drained(config, api, first.version, say)
        if first.leaving or is_drained:
            # Check their old inboxes only now: with no route left to them, an empty one stays
            # empty.
            time.sleep(SETTLE_SECONDS)
            last = _planned(
                config,
                api,
                writer,
                lambda _: first.wanted,
                replace(options, file=None),
                routes_first=False,
            )
            _carry_out(config, api, writer, last, options, say)
            operations += last.plan.operations
    if not options.urgent:
        _note_certificate(config, api)
    if not (repaired or operations or first.notes or first.is_new or last.is_new):
        say(NOTHING_TO_CHANGE)
    return Applied(first.before, last.version, first.wanted, operations, last.kept)


def _note_certificate(config: Config, api: Management) -> None:
    """Tell the routers when the administrator's certificate ends: they cannot read its file, and it
    rarely connects."""
    ends = file_ends(config.management.certificate_file, config.broker.ca_file)
    if ends and ends != Monitor(api).administrator_ends(config.hub.vhost):
        api.put("vhosts", config.hub.vhost, body={"description": f"{ADMINISTRATOR_ENDS}{ends}"})


def _carry_out(
    config: Config, api: Management, writer: Writer, planned: Planned, options: Options, say: Say
) -> None:
    todo = planned.plan
    version = planned.version
    if todo.faults and not (options.urgent and set(todo.faults) <= set(todo.overruled)):
        raise TopologyRefused(*todo.faults)
    if todo.operations or planned.is_new:
        _audit(config, planned, options, say)
    for note in planned.notes:
        say(note)
    _perform(config, api, writer, (*todo.lock_out, *todo.make), say, options.progress)
    if not writer.is_locked:
        writer.lock()
        if has_directory(read_vhost(api, config.hub.vhost)):
            raise ManagementError(
                "another command has made the directory meanwhile: run this one again"
            )
    closed = _close_inboxes(config, api, writer, planned)
    if planned.is_new:
        say(f"version {version.number} of the directory: {', '.join(planned.changes)}")
        writer.write(version)
        for route in planned.routes:
            say(f"route of {route}")
    elif writer.lacks_last_version:
        say(
            f"version {version.number} of the directory is stored again: "
            "its stream or its copy had lost it"
        )
        writer.write(version)
    if closed or _ends_upgrade(planned):
        time.sleep(SETTLE_SECONDS)  # the routers read this version
    if closed:
        _open_inboxes(config, api, writer, version)
    at_once = (each for each in todo.take_away if not _is_postponed(each))
    _perform(config, api, writer, (*todo.let_in, *at_once), say, options.progress)
    for operation in todo.take_away:
        if isinstance(operation, DeleteQueue) and _is_idle(writer, operation):
            _perform(config, api, writer, [operation], say)
    for fault in _read_back(config, api, version):
        say(str(fault))
    # For all clients that have left a vhost, because an earlier command may have died before this
    # step.
    for member in _removed_memberships(
        (former.client for former in version.former), version.content
    ):
        _send_back(writer, member, say)


def _ends_upgrade(planned: Planned) -> bool:
    """Return whether the plan deletes shared dispatch queues of release 2.0, which routers should
    leave first."""
    return any(isinstance(operation, DeleteSharedQueue) for operation in planned.plan.take_away)


def _wait_until_drained(config: Config, api: Management, version: Version, say: Say) -> bool:
    """Wait for the routers to empty the shared dispatch queues of release 2.0. Return whether they
    did in time."""
    say("waiting for the routers to empty the shared dispatch queues of release 2.0")
    deadline = time.monotonic() + DRAIN_WAIT_SECONDS
    while undrained_queues(version, _read(config, api, version.shared_queues), datetime.now(UTC)):
        if time.monotonic() >= deadline:
            say(STILL_DRAINING)
            return False
        time.sleep(SETTLE_SECONDS)
    return True


def _audit(config: Config, planned: Planned, options: Options, say: Say) -> None:
    done = [str(operation) for operation in planned.plan.operations]
    try:
        Audit.of(config).note(
            options.action,
            **options.facts,
            force=options.force,
            changes=done,
            directory=planned.changes,
        )
    except AuditError as error:
        if not options.urgent:
            raise
        say(str(error))


def _check_broker_version(api: Management) -> None:
    overview = api.get("overview")
    if faults := version_faults(overview["rabbitmq_version"], overview["cluster_name"]):
        raise TopologyRefused(*faults)


def _planned(
    config: Config,
    api: Management,
    writer: Writer,
    edit: Edit,
    options: Options,
    *,
    routes_first: bool,
) -> Planned:
    """Plan the next version. With `routes_first`, a client that leaves a receiving vhost keeps its
    rights for now."""
    before = _lock_and_read(config, api, writer)
    now = content_of(before)
    wanted = completed(edit(before), before)
    digests, pack_faults = _read_packs(config, wanted, before, options.read_packs)
    if faults := (
        *directory_faults(config, wanted, before.former if before else (), now),
        *pack_faults,
    ):
        raise TopologyRefused(*faults)
    actual = _read(config, api, (vhost.name for vhost in (*now.vhosts, *wanted.vhosts)))
    taken = changes(completed(options.file.content, before), wanted) if options.file else ()
    wanted, blocks = _with_blocks_kept(before, wanted, actual, options)
    is_lost = before is None and has_directory(actual.vhosts[config.hub.vhost])
    notes = (
        *(f"into the file: {change}" for change in listed_clients(taken)),
        *[BEGINS_ANEW] * is_lost,
        *blocks,
    )
    if faults := tuple(_side_faults(api, writer, actual, changing_sides(before, wanted))):
        raise TopologyRefused(*faults)
    going = [
        member
        for member in _removed_memberships(now.clients, wanted)
        if actual.vhosts[member.vhost].exists
    ]
    staying = {client.id for client in wanted.clients}
    leaving = tuple(
        each
        for each in going
        if routes_first and each.client.id in staying and each.client.receives_on(each.vhost)
    )
    # A report cannot go back to anybody. So even `force` leaves a client that stays on the hub its
    # unread reports.
    asked = (
        each
        for each in going
        if each not in leaving and (not options.force or each.client.id in staying)
    )
    kept = tuple(_kept(api, writer, asked, (names.INFO,) if options.force else names.KINDS))
    if faults := tuple(kept_faults(now, wanted, (each.membership.client for each in kept))):
        raise TopologyRefused(*faults)
    content = _with_kept(wanted, (*leaving, *(each.membership for each in kept)))
    at = datetime.now(UTC)
    version = next_version(
        before,
        content,
        by=f"{command_person().name}@{socket.gethostname()}",
        at=at,
        gone=_expired_formers(before, content, actual, at),
        # Start from the clock, so that a file of another hub or of a lost directory matches no
        # version of this one.
        first_number=int(at.timestamp()),
    )
    shared_queues = {
        **_shared_queues_with_ready_messages(writer, before),
        **undrained_queues(before, actual, at),
    }
    version = replace(version, pack_digests=digests, shared_queues=shared_queues)
    if before is not None and _says_the_same(version, before):
        version = before
    # A site that takes larger messages than the default has raised the broker's limit too.
    max_message_bytes = max(config.delivery.max_message_bytes, MIB)
    if faults := tuple(capacity_faults(version, before, max_message_bytes)):
        raise TopologyRefused(*faults)
    notes += tuple(capacity_warnings(version, before, max_message_bytes))
    routes = changed_routes(now.routes(config.hub.id), content.routes(config.hub.id))
    todo = plan(config, version, before, actual)
    return Planned(before, wanted, version, todo, kept, leaving, tuple(routes), notes)


def _shared_queues_with_ready_messages(
    writer: Writer, before: Version | None
) -> dict[str, tuple[str, ...]]:
    """Return the shared dispatch queues of each vhost in which one of them holds a message right
    now.

    The management API's counts stand still while a node is overloaded, so its 0 alone must not
    delete a queue.
    """
    found = {}
    for vhost, queues in before.shared_queues.items() if before else ():
        depths = (writer.depth(vhost, queue) for queue in queues)
        if any(depth is not None and depth.ready for depth in depths):
            found[vhost] = tuple(queues)
    return found


def _says_the_same(version: Version, before: Version) -> bool:
    """Return whether two versions differ only in their number, author, time and list of changes."""
    return before == replace(
        version, number=before.number, by=before.by, at=before.at, changes=before.changes
    )


def _lock_and_read(config: Config, api: Management, writer: Writer) -> Version | None:
    """Return the version in force. The lock is taken now if the hub's own vhost exists."""
    own = config.hub.vhost
    user = config.management.user
    if own not in {vhost["name"] for vhost in api.get("vhosts")}:
        return None
    if (
        own in {right["vhost"] for right in api.get("users", user, "permissions")}
        and not writer.is_locked
    ):
        writer.lock()
    if not has_directory(read_vhost(api, own)):
        return None
    if not writer.is_locked:
        raise ManagementError(
            f"{user!r} may not enter the vhost {own!r}: "
            "give it all rights (rabbitmqctl set_permissions)"
        )
    return writer.read()


def _read_packs(
    config: Config, wanted: Content, before: Version | None, read: bool
) -> tuple[Mapping[str, str], list[object]]:
    """Return the digest of each model pack, and the faults of the packs and of the directory's use
    cases."""
    if before is not None and not read:
        return before.pack_digests, []
    packs = Packs(config.packs.folder)
    digests = dict[str, str]()
    faults = list[object]()
    models = set[str]()
    for name in dict.fromkeys(vhost.pack for vhost in wanted.vhosts):
        try:
            digests[name], pack = packs.load(name)
        except PacksError as error:
            faults += error.faults
        else:
            models |= {case.model for case in pack.manifest.use_cases}
    declined = declined_faults(wanted.clients, models)
    return digests, faults or [*use_case_faults(wanted.sharing, models), *declined]


# ---- the marks `blocked` and `test` --------------------------------------------------------------


def _with_blocks_kept(
    before: Version | None, wanted: Content, actual: Actual, options: Options
) -> tuple[Content, list[str]]:
    """Return `wanted` with the blocks that it may not lift, and a line for each."""
    if before is None:
        ids = [each for each in shut_out(actual, wanted) if each != options.unblocks]
        why = "the directory was lost, and nobody may read its inboxes"
    else:
        ids = (
            unblocked(before, wanted)
            if options.file and options.file.version != before.number
            else []
        )
        why = "the file is older than the directory"
    clients = tuple(
        replace(client, blocked=True) if client.id in ids else client for client in wanted.clients
    )
    lines = [
        f"{each} stays blocked: {why}; `hubex clients unblock {each}` lets it in" for each in ids
    ]
    return replace(wanted, clients=clients), lines


def _side_faults(
    api: Management, writer: Writer, actual: Actual, clients: Iterable[Client]
) -> Iterable[SettingsFault]:
    """Yield a fault for each of these clients, whose `test` changes, that has messages in an
    inbox."""
    for client in clients:
        inboxes = inboxes_on_broker(actual, client)
        counts = (
            (vhost, inbox, _count_messages(api, writer, vhost, inbox)) for vhost, inbox in inboxes
        )
        if held := ", ".join(
            f"[{vhost}] {inbox} holds {count} messages" for vhost, inbox, count in counts if count
        ):
            problem = (
                f"`test` changes, but it was a {'test' if client.test else 'real'} "
                f"client and {held}"
            )
            yield SettingsFault(
                f"client {client.id}", problem, "this change once they are read or have expired"
            )


def _close_inboxes(config: Config, api: Management, writer: Writer, planned: Planned) -> bool:
    """Close the inboxes of the clients whose `test` changes, and count again. Returns whether there
    are such clients.

    The plan's count is not enough: a message may have come since, and the API shows an
    unacknowledged one seconds late. Raises TopologyRefused if there is one; then the inboxes are
    open again.
    """
    before = planned.before
    clients = changing_sides(planned.before, planned.version.content)
    if before is None or not clients:
        return False
    actual = _read(config, api, (vhost.name for vhost in before.content.vhosts))
    _perform(
        config,
        api,
        writer,
        [each for client in clients for each in closing(actual, client)],
        lambda _: None,
    )
    time.sleep(SETTLE_SECONDS)
    if faults := tuple(_side_faults(api, writer, actual, clients)):
        _open_inboxes(config, api, writer, before)
        raise TopologyRefused(*faults)
    return True


def _open_inboxes(config: Config, api: Management, writer: Writer, version: Version) -> None:
    """Give back the bindings and rights that `_close_inboxes` took, as `version` has them."""
    todo = plan(
        config,
        version,
        version,
        _read(config, api, (vhost.name for vhost in version.content.vhosts)),
    )
    _perform(config, api, writer, (*todo.make, *todo.let_in), lambda _: None)


# ---- clients that go -----------------------------------------------------------------------------


def _removed_memberships(were: Iterable[Client], content: Content) -> tuple[Membership, ...]:
    """Return the clients that were on one of the content's vhosts and are no longer."""
    now = {client.id: client for client in content.clients}
    return tuple(
        Membership(client, vhost.name)
        for client in were
        for vhost in content.vhosts
        if client.is_on(vhost.name) and not (client.id in now and now[client.id].is_on(vhost.name))
    )


def _with_kept(wanted: Content, kept: Iterable[Membership]) -> Content:
    """Return `wanted`, with each kept client still on its vhost. It receives where `wanted`
    says."""
    clients = {client.id: client for client in wanted.clients}
    for member in kept:
        now = clients.setdefault(member.client.id, member.client)
        if member.vhost not in now.vhosts:
            clients[now.id] = replace(
                now, vhosts=(member.vhost, *now.vhosts), receives=now.receives or now.vhosts
            )
    return replace(wanted, clients=tuple(clients.values()))


def _kept(
    api: Management, writer: Writer, going: Iterable[Membership], kinds: Sequence[str]
) -> Iterable[KeptClient]:
    for member in going:
        held = {
            inbox: _count_messages(api, writer, member.vhost, inbox)
            for inbox in map(member.client.inbox, kinds)
        }
        if any(held.values()):
            reason = ", ".join(
                f"{inbox} holds {count} messages" for inbox, count in held.items() if count
            )
            yield KeptClient(member, reason)


def _count_messages(api: Management, writer: Writer, vhost: str, queue: str) -> int:
    """Count a queue's messages, including unacknowledged ones.

    Only the management API counts those, a few seconds late, so it is asked repeatedly until it
    says 0.
    """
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


def _send_back(writer: Writer, member: Membership, say: Say) -> None:
    """Report the messages in the inboxes of a removed client to their senders. Its error reports
    stay, in case it comes back.
    """
    for kind in (names.MESSAGE, names.ACK):
        inbox = member.client.inbox(kind)
        depth = writer.depth(member.vhost, inbox)
        if depth is not None and depth.ready and (count := writer.reject_all(member.vhost, inbox)):
            say(f"  [{member.vhost}] {count} messages of {inbox} go back to their senders")


def _expired_formers(
    before: Version | None, wanted: Content, actual: Actual, now: datetime
) -> tuple[Former, ...]:
    """Return the former clients that can be forgotten: they are due, and their queues are empty and
    unread."""
    idle = {
        (vhost.name, queue.name)
        for vhost in actual.vhosts.values()
        for queue in vhost.queues
        if queue.messages == 0 and queue.consumers == 0
    }
    there = {(vhost.name, queue.name) for vhost in actual.vhosts.values() for queue in vhost.queues}
    current = {
        (vhost, inbox)
        for vhost in actual.vhosts
        for client in wanted.clients
        if client.is_on(vhost)
        for inbox in client.inboxes
    }
    undelivered = {
        queue.name
        for vhost in actual.vhosts.values()
        for queue in vhost.queues
        if queue.messages != 0
    }
    return tuple(
        former
        for former in (before.former if before else ())
        if is_due(former, now)
        and former.client.dispatch_queue not in undelivered
        and {(vhost, inbox) for vhost in actual.vhosts for inbox in former.client.inboxes}
        & there - current
        <= idle
    )


# ---- doing it ------------------------------------------------------------------------------------


def _perform(
    config: Config,
    api: Management,
    writer: Writer,
    operations: Sequence[Operation],
    say: Say,
    progress: Callable[[str, float], None] | None = None,
) -> None:
    """Run the operations, checking the lock before each: a process that was suspended has lost
    it."""
    show = progress if len(operations) > SCREEN_LINES else None
    for line in format_operations(operations) if show else ():
        say(line)
    for done, operation in enumerate(operations, 1):
        writer.check()
        if show is None:
            say(str(operation))
        if isinstance(operation, CreateQueue):
            writer.declare(operation.vhost, operation.queue)
        else:
            operation.perform(api, config)
        if show is not None:
            show(f"{done} of {len(operations)} changes", done / len(operations))


def _is_postponed(operation: Operation) -> bool:
    """Return whether an operation waits until the end. Queues are deleted last, each after a fresh
    count."""
    return isinstance(operation, DeleteQueue)


def _is_idle(writer: Writer, operation: DeleteQueue) -> bool:
    """Return whether a queue is empty and has no consumer right now; the plan's figures are seconds
    old."""
    depth = writer.depth(operation.vhost, operation.name)
    return depth is None or not (depth.ready or depth.consumers)


def _read(config: Config, api: Management, vhosts: Iterable[str]) -> Actual:
    """Read the broker's state, again while the free disk is needed and no node has measured it."""
    vhost_names = dict.fromkeys((config.hub.vhost, *vhosts))
    actual = read_actual(api, vhost_names)
    waited = 0.0
    while (
        actual.disk_free_bytes is None
        and not config.topology.disk_budget_bytes
        and waited < DISK_FACTS_SECONDS
    ):
        time.sleep(1.0)
        waited += 1.0
        actual = read_actual(api, vhost_names)
    return actual


def _read_back(config: Config, api: Management, version: Version) -> tuple[SettingsFault, ...]:
    """Raise NotKept when something of the plan is missing on the broker after 10 s. Returns the
    foreign policies that overrule the hub's, because a broker may give a new vhost some of its own.
    """
    lost: tuple[Operation, ...] = ()
    vhost_names = (config.hub.vhost, *(vhost.name for vhost in version.content.vhosts))
    for attempt in range(READ_BACK_ATTEMPTS):
        if attempt:
            time.sleep(1.0)
        left = plan(config, version, version, read_actual(api, vhost_names))
        lost = tuple(operation for operation in left.operations if not _is_postponed(operation))
        if not lost:
            return left.overruled
    raise NotKept(lost)
