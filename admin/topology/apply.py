"""Writes a new version of the client directory, and changes the broker's objects to match.

Every command that changes the directory goes through `change`.

Invariants: nothing is changed if the plan is refused. Running a command twice is harmless. Every
change is read back, and the command fails if the broker did not keep it. A command may die after
any step: the hub goes on working, and the next command finishes the work. `diff` explains the order
of the steps.
"""

import socket
import time
from collections.abc import Callable, Iterable, Mapping, Sequence
from datetime import UTC, datetime
from typing import Final

from msgspec import Struct, field
from msgspec.structs import replace

from admin.directory.capacity import capacity_faults, capacity_warnings
from admin.directory.faults import declined_faults, directory_faults, kept_faults
from admin.directory.writer import DirectoryWriter
from admin.topology.broker_state import Actual, read_actual, read_vhost
from admin.topology.broker_version import version_faults, version_warnings
from admin.topology.client_flags import (
    changing_sides,
    closing,
    inboxes_on_broker,
    shut_out,
    unblocked,
)
from admin.topology.departures import (
    KeptClient,
    Membership,
    count_messages,
    expired_formers,
    kept_clients,
    may_have_delayed,
    removed_memberships,
    send_back,
    with_kept,
)
from admin.topology.diff import Plan, has_directory, plan
from admin.topology.forces import crossing_warnings
from admin.topology.guest_keys import guest_key_faults
from admin.topology.members import repair_members
from admin.topology.old_routers import new_format, old_router_faults
from admin.topology.operations import CreateQueue, DeleteQueue, Operation
from admin.topology.summary import SCREEN_LINES, format_operations, listed_clients
from router import names
from router.broker.management import Management, ManagementError
from router.broker.monitor import ADMINISTRATOR_ENDS, Monitor
from router.broker.queues import NACK_DELAY_MS
from router.core.directory.clients import Client
from router.core.directory.routes import changed_routes
from router.core.directory.sharing import use_case_faults
from router.core.directory.version import (
    Content,
    Version,
    changes,
    completed,
    content_of,
    next_version,
)
from router.directory.file import DirectoryFile
from router.directory.release import releases_of_routers
from router.observe.audit import Audit, AuditError, AuditFact
from router.observe.person import command_person
from router.settings.config import Config
from router.settings.packs import Packs, PacksError
from router.settings.sections import MIB
from router.settings.strict import SettingsError, SettingsFault
from router.settings.tls import PkiError, file_ends
from validators.manifest import Manifest

DISK_FACTS_SECONDS: Final = 15.0
"""How long to wait for a node that has just started to report its free disk space."""
READ_BACK_ATTEMPTS: Final = 10
"""How often to look for a change on the broker before concluding that it was lost.

Attempts are a second apart, because the management API may cache its lists for a few seconds.
"""
SETTLE_SECONDS: Final = 2.0
"""How long to wait for messages and directory versions that are in transit to arrive."""
DELAYED_SECONDS: Final = NACK_DELAY_MS / 1000 + SETTLE_SECONDS
"""After this time a nacked message is ready again or, if nacked anew, counted by the API."""
NOTHING_TO_CHANGE: Final = "nothing to change"
BEGINS_ANEW: Final = (
    "the directory was lost, and begins anew from the file here: rules, routes and marks that "
    "only a newer file has are not in force until `hubex topology apply --replace` is run with "
    "that one"
)

Say = Callable[[str], None]
"""A function that shows one line of text to the operator."""
Edit = Callable[[Version | None], Content]
"""A function that computes the directory's next content from the version in force.

Its argument is None if the directory has no version yet. It may raise to refuse the change.
"""


class TopologyRefused(SettingsError):
    """The configuration cannot be applied to the broker. Usually nothing was changed.

    `faults` lists every reason. A refusal can also come after some steps have run: see `change`.
    """


class NotKept(ManagementError):
    """The broker accepted some operations, but their result was missing when it was read back."""

    def __init__(self, operations: tuple[Operation, ...]) -> None:
        super().__init__(
            "the broker did not keep: " + "; ".join(str(operation) for operation in operations)
        )
        self.operations = operations


class Applied(Struct, frozen=True):
    """The result of `change`.

    `before` and `version` are the directory's versions before and after the command; they are equal
    if the directory did not change. `wanted` is the content that the edit asked for, with each
    client's routes written out.
    """

    before: Version | None
    version: Version
    wanted: Content
    operations: tuple[Operation, ...]
    kept: tuple[KeptClient, ...] = ()


class Planned(Struct, frozen=True):
    """The next version of the directory, and the operations that make the broker match it.

    `wanted` is the content that the edit asked for. `version` may still contain two kinds of
    clients that `wanted` takes off a vhost: `kept` clients have unread messages there, and
    `leaving` clients lose their routes now and their permissions in a second version.
    """

    before: Version | None
    wanted: Content
    version: Version
    plan: Plan
    kept: tuple[KeptClient, ...]
    leaving: tuple[Membership, ...]
    routes: tuple[str, ...]
    """One line of text for each route that changes."""
    notes: tuple[str, ...]
    """Remarks for the operator, one on a line.

    They say where `wanted` differs from the file or from the edit, that the directory was lost,
    that a vhost carries models which may not leave the health services, or that a limit is nearly
    reached.
    """
    can_delay: bool
    """Whether the broker delays nacked messages."""

    @property
    def is_new(self) -> bool:
        """Whether the plan writes a new version of the directory."""
        return self.version is not self.before

    @property
    def changes(self) -> tuple[str, ...]:
        """The new version's changes as lines of text; empty if there is no new version."""
        if not self.is_new:
            return ()
        return changes(content_of(self.before), self.version.content) or ("the clients as before",)


class Options(Struct, frozen=True):
    """The options with which a command changes the directory.

    - `action` and `facts` are written to the audit log.
    - `force` removes a client even if its inboxes hold messages, which are reported to their
      senders as undelivered. Without it, such a client is kept.
    - `urgent` goes ahead even if the audit log cannot be written, if foreign policies overrule the
      hub's, or if the broker's version is one that the hub refuses.
    - `read_packs` checks this machine's model packs, and stores their digests in the version. The
      first version always does so.
    - `members` first creates the missing members (replicas) of quorum queues and streams.
    - `file` is the directory file being applied. An outdated file cannot unblock a client.
    - `unblocks` names a client to let in even though the directory is lost and the broker's
      permissions show the client as blocked.
    - `progress(text, share)` displays the progress of a long list of operations, which are then
      summarised instead of listed.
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
    """Read the directory's current version as the administrator.

    Returns None if the directory has no version yet. Raises ManagementError.
    """
    with DirectoryWriter(config, print, alone=False) as writer:
        return _lock_and_read(config, api, writer)


def make_plan(
    config: Config, api: Management, edit: Edit, file: DirectoryFile | None = None
) -> Planned:
    """Return what `change` would do now, without changing anything.

    Reasons to refuse the plan are in the result's `plan.faults`. Raises the same errors as
    `change`.
    """
    _check_broker_version(api)
    with DirectoryWriter(config, print, alone=False) as writer:
        return _planned(
            config, api, writer, edit, Options(read_packs=True, file=file), routes_first=False
        )


def change(
    config: Config, api: Management, edit: Edit, options: Options, say: Say = print
) -> Applied:
    """Write the next version of the directory, and change the broker to match it.

    `say` is called with one line for each step.

    No version is written if the directory does not change. A second version is written if a client
    that stays on the hub leaves a vhost on which it receives.

    Raises TopologyRefused, ConfigError, AuditError or an error of `edit` if the change is refused.
    Nothing was changed then, unless the refusal concerns the second version, or comes from the last
    check of a client whose `test` flag changes. Missing members may have been created too. Raises
    ManagementError or NotKept if the work was interrupted; the command may then be run again.
    """
    if not options.urgent:
        for warning in _check_broker_version(api):
            say(warning)
    repaired = options.members and repair_members(config, api, say)
    with DirectoryWriter(config, say) as writer:
        first = last = _planned(config, api, writer, edit, options, routes_first=True)
        repaired = repaired or writer.lacks_last_version
        _carry_out(config, api, writer, first, options, say)
        operations = first.plan.operations
        if first.leaving:
            # Check the old inboxes of the leaving clients only now: with no route left to it, an
            # empty inbox stays empty.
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
    """Store the expiry date of the administrator's certificate where the routers can read it.

    Nothing is stored without a certificate. The date goes into the description of the hub's own
    vhost. The routers cannot read the certificate's file, and the administrator is rarely
    connected.
    """
    ends = file_ends(config.management.certificate_file, config.broker.ca_file)
    if ends and ends != Monitor(api).administrator_ends(config.hub.vhost):
        api.put("vhosts", config.hub.vhost, body={"description": f"{ADMINISTRATOR_ENDS}{ends}"})


def _carry_out(
    config: Config,
    api: Management,
    writer: DirectoryWriter,
    planned: Planned,
    options: Options,
    say: Say,
) -> None:
    """Audit a plan, run its operations in order, write its version, and read the result back.

    Raises TopologyRefused first if the plan has faults, except that an urgent command ignores
    foreign policies. At the end, the messages in the inboxes of removed clients are rejected, so
    that their senders get error reports.
    """
    todo = planned.plan
    version = planned.version
    may_ignore_faults = options.urgent and set(todo.faults) <= set(todo.overruled)
    if todo.faults and not may_ignore_faults:
        raise TopologyRefused(*todo.faults)
    if todo.operations or planned.is_new:
        _audit(config, planned, options, say)
    for note in planned.notes:
        say(note)

    # Ask before the clients are disconnected.
    going = removed_memberships(content_of(planned.before).clients, version.content)
    must_wait = planned.can_delay and any(may_have_delayed(api, writer, each) for each in going)

    # Revoke permissions, and create the objects that the new version needs.
    _perform(config, api, writer, (*todo.lock_out, *todo.make), say, options.progress)
    if not writer.is_locked:
        writer.lock()
        if has_directory(read_vhost(api, config.hub.vhost)):
            raise ManagementError(
                "another command has made the directory meanwhile: run this one again"
            )

    # Write the version.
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
    if closed:
        time.sleep(SETTLE_SECONDS)  # give the routers time to read this version
        _open_inboxes(config, api, writer, version)

    # Let clients in, and delete what is no longer needed.
    at_once = (step for step in todo.take_away if not _is_postponed(step))
    _perform(config, api, writer, (*todo.let_in, *at_once), say, options.progress)
    for operation in todo.take_away:
        if isinstance(operation, DeleteQueue) and _is_idle(writer, operation):
            _perform(config, api, writer, [operation], say)

    for fault in _read_back(config, api, version):
        say(str(fault))
    if must_wait:
        time.sleep(DELAYED_SECONDS)
    # Look at every client that has ever left a vhost, because an earlier command may have died
    # before this step.
    for member in removed_memberships(
        (former.client for former in version.former), version.content
    ):
        send_back(writer, member, say)


def _audit(config: Config, planned: Planned, options: Options, say: Say) -> None:
    """Write the plan to the audit log. Only an urgent command goes on if that fails."""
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


def _check_broker_version(api: Management) -> list[str]:
    """Return the warnings about the broker's version. Raises TopologyRefused if it is unsafe."""
    overview = api.get("overview")
    version = overview["rabbitmq_version"]
    if faults := version_faults(version):
        raise TopologyRefused(*faults)
    return version_warnings(version, overview["cluster_name"])


def _planned(
    config: Config,
    api: Management,
    writer: DirectoryWriter,
    edit: Edit,
    options: Options,
    *,
    routes_first: bool,
) -> Planned:
    """Compute the next version of the directory, and the operations that it needs.

    With `routes_first`, a client that stays on the hub but leaves a vhost on which it receives
    loses only its routes, and keeps its permissions there for now. Raises TopologyRefused.
    """
    before = _lock_and_read(config, api, writer)
    current = content_of(before)
    wanted = completed(edit(before), before)
    digests, manifests, pack_faults = _read_packs(config, wanted, before, options.read_packs)
    if faults := (
        *directory_faults(config, wanted, before.former if before else (), current),
        *pack_faults,
    ):
        raise TopologyRefused(*faults)

    # Respect the client flags `blocked` and `test`.
    actual = _read(config, api, (vhost.name for vhost in (*current.vhosts, *wanted.vhosts)))
    taken_from_hub = (
        changes(completed(options.file.content, before), wanted) if options.file else ()
    )
    wanted, blocks = _with_blocks_kept(before, wanted, actual, options)
    is_lost = before is None and has_directory(actual.vhosts[config.hub.vhost])
    notes = (
        *(f"into the file: {change}" for change in listed_clients(taken_from_hub)),
        *([BEGINS_ANEW] if is_lost else []),
        *blocks,
        *(crossing_warnings(wanted, manifests) if manifests else ()),
    )
    if faults := (
        *_side_faults(api, writer, actual, changing_sides(before, wanted)),
        *_guest_key_faults(config, before, wanted),
    ):
        raise TopologyRefused(*faults)

    # Find the clients that cannot leave a vhost yet.
    going = [
        member
        for member in removed_memberships(current.clients, wanted)
        if actual.vhosts[member.vhost].exists
    ]
    staying = {client.id for client in wanted.clients}
    leaving = tuple(
        candidate
        for candidate in going
        if routes_first
        and candidate.client.id in staying
        and candidate.client.receives_on(candidate.vhost)
    )
    # An error report has no sender to return to. So a client that stays on the hub is kept in a
    # vhost where it has unread reports, even with `force`.
    to_check = tuple(
        candidate
        for candidate in going
        if candidate not in leaving and (not options.force or candidate.client.id in staying)
    )
    kinds = (names.INFO,) if options.force else names.KINDS
    kept = tuple(kept_clients(api, writer, to_check, kinds))
    seem_empty = [each for each in to_check if all(each != known.membership for known in kept)]
    if actual.can_delay and any(may_have_delayed(api, writer, each) for each in seem_empty):
        time.sleep(DELAYED_SECONDS)
        kept += tuple(kept_clients(api, writer, seem_empty, kinds))
    if faults := tuple(
        kept_faults(current, wanted, (candidate.membership.client for candidate in kept))
    ):
        raise TopologyRefused(*faults)
    content = with_kept(wanted, (*leaving, *(candidate.membership for candidate in kept)))

    # Build the version.
    at = datetime.now(UTC)
    version = next_version(
        before,
        content,
        by=f"{command_person().name}@{socket.gethostname()}",
        at=at,
        gone=expired_formers(before, content, actual, at),
        # Start from the clock, so that a file of another hub or of a lost directory matches no
        # version of this one.
        first_number=int(at.timestamp()),
    )
    version = replace(version, pack_digests=digests)
    if before is not None and _says_the_same(version, before):
        version = before
    if needed_format := new_format(before, version, manifests):
        consumers = Monitor(api).consumers(config.hub.vhost)
        routers = releases_of_routers(consumers, config.broker.user)
        if faults := tuple(old_router_faults(needed_format, routers)):
            raise TopologyRefused(*faults)
    # A site that accepts larger messages than the default has raised the broker's limit too.
    max_message_bytes = max(config.delivery.max_message_bytes, MIB)
    if faults := tuple(capacity_faults(version, before, max_message_bytes)):
        raise TopologyRefused(*faults)
    notes += tuple(capacity_warnings(version, before, max_message_bytes))

    routes = changed_routes(current.routes(config.hub.id), content.routes(config.hub.id))
    todo = plan(config, version, before, actual)
    return Planned(
        before,
        wanted,
        version,
        todo,
        kept,
        leaving,
        tuple(routes),
        notes=notes,
        can_delay=actual.can_delay,
    )


def _says_the_same(version: Version, before: Version) -> bool:
    """Return whether two versions differ only in their number, author, time and list of changes."""
    return before == replace(
        version, number=before.number, by=before.by, at=before.at, changes=before.changes
    )


def _lock_and_read(config: Config, api: Management, writer: DirectoryWriter) -> Version | None:
    """Take the directory's lock, and return the version in force, or None if there is none.

    On a new broker the lock cannot be taken yet, because it lives in the hub's own vhost. Raises
    ManagementError if there is a directory, but the administrator has no permission in that vhost.
    """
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
) -> tuple[Mapping[str, str], Mapping[str, Manifest], list[object]]:
    """Return the digest and the manifest of each model pack, and the errors in the packs.

    If the packs load, the errors are message types that the directory names and no pack defines. If
    there is a previous version and `read` is not set, that version's digests are returned
    unchecked, and no manifest.
    """
    if before is not None and not read:
        return before.pack_digests, {}, []
    packs = Packs(config.packs.folder)
    digests = dict[str, str]()
    faults = list[object]()
    manifests = dict[str, Manifest]()
    for name in dict.fromkeys(vhost.pack for vhost in wanted.vhosts):
        try:
            digests[name], pack = packs.load(name)
        except PacksError as error:
            faults += error.faults
        else:
            manifests[name] = pack.manifest
    models = {case.model for manifest in manifests.values() for case in manifest.use_cases}
    declined = declined_faults(wanted.clients, models)
    return digests, manifests, faults or [*use_case_faults(wanted.sharing, models), *declined]


# ---- the client flags `blocked` and `test` -------------------------------------------------------


def _with_blocks_kept(
    before: Version | None, wanted: Content, actual: Actual, options: Options
) -> tuple[Content, list[str]]:
    """Undo in `wanted` each unblocking that is not allowed; return it with a note for each.

    Neither an outdated file nor the loss of the directory may unblock a client.
    """
    if before is None:
        ids = [client_id for client_id in shut_out(actual, wanted) if client_id != options.unblocks]
        reason = "the directory was lost, and nobody may read its inboxes"
    else:
        ids = (
            unblocked(before, wanted)
            if options.file and options.file.version != before.number
            else []
        )
        reason = "the file is older than the directory"
    clients = tuple(
        replace(client, blocked=True) if client.id in ids else client for client in wanted.clients
    )
    lines = [
        f"{client_id} stays blocked: {reason}; `hubex clients unblock {client_id}` lets it in"
        for client_id in ids
    ]
    return replace(wanted, clients=clients), lines


def _side_faults(
    api: Management, writer: DirectoryWriter, actual: Actual, clients: Iterable[Client]
) -> Iterable[SettingsFault]:
    """Yield an error for each of `clients` that has messages in an inbox.

    The callers pass the clients whose `test` flag changes: real messages must not reach a test
    client, nor test messages a real client.
    """
    for client in clients:
        inboxes = inboxes_on_broker(actual, client)
        counts = (
            (vhost, inbox, count_messages(api, writer, vhost, inbox)) for vhost, inbox in inboxes
        )
        if contents := ", ".join(
            f"[{vhost}] {inbox} holds {count} messages" for vhost, inbox, count in counts if count
        ):
            problem = (
                f"`test` changes, but it was a {'test' if client.test else 'real'} "
                f"client and {contents}"
            )
            yield SettingsFault(
                f"client {client.id}", problem, "this change once they are read or have expired"
            )


def _guest_key_faults(config: Config, before: Version | None, wanted: Content) -> list[object]:
    """Return an error for each login that would be real although a guest may have its key.

    A file that cannot be read is an error too.
    """
    try:
        return list(guest_key_faults(config, before, wanted))
    except (AuditError, PkiError, OSError) as error:
        return [error]


def _close_inboxes(
    config: Config, api: Management, writer: DirectoryWriter, planned: Planned
) -> bool:
    """Close the inboxes of clients whose `test` flag changes, and check that they are empty.

    Returns whether there are such clients. The count taken while planning is not enough: a message
    may have arrived since, and the API shows an unacknowledged message seconds late. If an inbox
    holds a message, the inboxes are reopened and TopologyRefused is raised.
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
    time.sleep(DELAYED_SECONDS if planned.can_delay else SETTLE_SECONDS)
    if faults := tuple(_side_faults(api, writer, actual, clients)):
        _open_inboxes(config, api, writer, before)
        raise TopologyRefused(*faults)
    return True


def _open_inboxes(
    config: Config, api: Management, writer: DirectoryWriter, version: Version
) -> None:
    """Restore the bindings and permissions of `version` that `_close_inboxes` removed."""
    todo = plan(
        config,
        version,
        version,
        _read(config, api, (vhost.name for vhost in version.content.vhosts)),
    )
    _perform(config, api, writer, (*todo.make, *todo.let_in), lambda _: None)


# ---- running the operations ----------------------------------------------------------------------


def _perform(
    config: Config,
    api: Management,
    writer: DirectoryWriter,
    operations: Sequence[Operation],
    say: Say,
    progress: Callable[[str, float], None] | None = None,
) -> None:
    """Run the operations in order, and show them or their progress to the operator.

    The directory's lock is checked before each operation, because a process that was suspended may
    have lost it.
    """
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
    """Return whether an operation runs last: a queue is deleted only after a fresh count."""
    return isinstance(operation, DeleteQueue)


def _is_idle(writer: DirectoryWriter, operation: DeleteQueue) -> bool:
    """Return whether a queue has no ready message and no consumer right now, or is gone.

    The figures on which the plan was based are several seconds old.
    """
    depth = writer.depth(operation.vhost, operation.name)
    return depth is None or not (depth.ready or depth.consumers)


def _read(config: Config, api: Management, vhosts: Iterable[str]) -> Actual:
    """Read the broker's state in these vhosts and in the hub's own vhost.

    If no disk budget is configured, wait until a node has reported its free disk space.
    """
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
    """Check that the broker matches `version`; raise NotKept if it still does not after 10 s.

    Returns the foreign policies that overrule the hub's. They are looked for again here, because a
    broker may add policies of its own to a new vhost.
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
