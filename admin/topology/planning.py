"""Computes the directory's next version from an edit, or refuses the edit. Changes nothing."""

import socket
from collections.abc import Collection, Mapping
from datetime import UTC, datetime
from typing import Final

from msgspec.structs import replace

from admin.directory.capacity import capacity_faults, capacity_warnings
from admin.directory.faults import declined_faults, directory_faults, kept_faults
from admin.directory.writer import DirectoryWriter
from admin.topology.broker_notes import Notes
from admin.topology.broker_state import Actual, read_vhost_names
from admin.topology.client_flags import (
    changing_sides,
    idle_logins,
    shut_out,
    unblocked,
)
from admin.topology.command import ChangeOptions, Edit, Planned, TopologyRefused
from admin.topology.departures import (
    expired_formers,
    kept_clients,
    may_have_delayed,
    removed_memberships,
    with_kept,
)
from admin.topology.diff import Plan, has_directory, plan
from admin.topology.forces import crossing_warnings
from admin.topology.guest_keys import guest_key_faults
from admin.topology.operations import LockOut
from admin.topology.pack_checks import CheckedPacks, check_packs, new_trials, old_router_faults
from admin.topology.passwords import compare_passwords, created_users, own_users
from admin.topology.reading import lock_and_read, read_broker
from admin.topology.running import (
    wait_for_delayed_messages,
)
from admin.topology.sides import side_faults
from admin.topology.summary import listed_clients
from router import names
from router.broker.management import Management
from router.broker.monitor import Monitor
from router.core.directory.routes import changed_routes
from router.core.directory.sharing import use_case_faults
from router.core.directory.slips import (
    Slip,
    model_slips,
    new_id_slips,
    new_unknown_models,
    policy_slips,
)
from router.core.directory.version import (
    Content,
    NotPossible,
    Version,
    changes,
    completed,
    content_of,
    next_version,
    with_blocked,
)
from router.directory.file import read_directory_file
from router.directory.release import releases_of_routers
from router.observe.audit import AuditError
from router.observe.person import command_person
from router.settings.config import Config
from router.settings.pack_cache import PackCache
from router.settings.sections import MIB
from router.tls.contexts import PkiError
from validators.manifest import Manifest

BEGINS_ANEW: Final = (
    "the directory was lost, and begins anew from the file here: rules, routes and marks that "
    "only a newer file has are not in force until `hubex topology apply --replace` is run with "
    "that one"
)


def plan_change(
    config: Config,
    api: Management,
    writer: DirectoryWriter,
    edit: Edit,
    options: ChangeOptions,
    *,
    routes_first: bool,
) -> Planned:
    """Compute the next version of the directory, and the operations that it needs.

    With `routes_first`, a client that stays on the hub but leaves a vhost on which it receives
    loses only its routes, and keeps its permissions there for now. Raises TopologyRefused.
    """
    before = lock_and_read(config, api, writer)
    current = content_of(before)
    wanted = completed(edit(before), before)
    stored = before.content if before else _last_stored(config, options)
    packs = _read_packs(config, wanted, before, stored, options)
    manifests = packs.manifests
    slips, slip_warnings = _slips(config, before, stored, wanted, options, manifests)
    if faults := (
        *directory_faults(config, wanted, before.former if before else (), stored),
        *slips,
        *packs.faults,
        *_trial_faults(config, api, before, wanted),
    ):
        raise TopologyRefused(*faults)

    # Respect the client flags `blocked` and `test`.
    actual = read_broker(config, api, (vhost.name for vhost in (*current.vhosts, *wanted.vhosts)))
    taken_from_hub = (
        changes(completed(options.file.content, before), wanted) if options.file else ()
    )
    # After the broker's rights: if a block had taken some by then, its note is there by now.
    noted = Notes.BEGUN_BLOCK.read(config, api)
    known = (current if before else wanted).clients
    begun = noted.intersection(client.id for client in known) - {options.unblocks}
    wanted, blocks = _with_blocks_kept(before, wanted, actual, options, begun)
    current = _with_blocked(current, begun)  # A client that must be kept comes from here.
    is_lost = before is None and has_directory(actual.vhosts[config.hub.vhost])
    notes = (
        *(f"into the file: {change}" for change in listed_clients(taken_from_hub)),
        *([BEGINS_ANEW] if is_lost else []),
        *blocks,
        *slip_warnings,
        *packs.warnings,
        *(crossing_warnings(wanted, manifests) if manifests else ()),
    )
    test_logins = Notes.TEST_LOGIN.read(config, api) if config.ihm.vhosts else frozenset[str]()
    if faults := (
        *side_faults(api, writer, actual, changing_sides(before, wanted)),
        *_guest_key_faults(config, before, wanted, test_logins),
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
        wait_for_delayed_messages()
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
        by=_author(),
        at=at,
        gone=expired_formers(before, content, actual, at),
        # Start from the clock, so that a file of another hub or of a lost directory matches no
        # version of this one.
        first_number=int(at.timestamp()),
    )
    version = replace(version, pack_digests=packs.digests)
    if before is not None and _says_the_same(version, before):
        version = before
    # A site that accepts larger messages than the default has raised the broker's limit too.
    max_message_bytes = max(config.delivery.max_message_bytes, MIB)
    if faults := tuple(capacity_faults(version, before, max_message_bytes)):
        raise TopologyRefused(*faults)
    notes += tuple(capacity_warnings(version, before, max_message_bytes))

    routes = changed_routes(current.routes(config.hub.id), content.routes(config.hub.id))
    todo = plan(config, version, before, actual)
    # A block may have died after it had taken the rights, and before it closed the connections.
    closings = map(LockOut, idle_logins(content, begun))
    todo = replace(todo, lock_out=(*todo.lock_out, *closings))
    # Only `topology` changes passwords: another command may run on a machine that lacks the files.
    users = own_users(config) if options.file is not None else created_users(config, todo.make)
    passwords = compare_passwords(config, api, users)
    if options.file is not None and passwords.faults:
        raise TopologyRefused(*passwords.faults)
    todo = replace(todo, make=(*passwords.changes, *map(passwords.without_old_password, todo.make)))
    return Planned(
        before,
        wanted,
        version,
        todo,
        kept,
        leaving,
        tuple(routes),
        notes=notes + passwords.notes,
        can_delay=actual.can_delay,
        password_records=passwords.records,
        begun_blocks=noted,
        test_logins=test_logins,
    )


def plan_block(
    before: Version, client_id: str, hub_id: str, begun: Collection[str] = ()
) -> Planned:
    """Return the version in which one client is flagged as blocked, without any operations.

    Nothing is validated, so that no fault of another client can stop a block. The routers already
    use the rest of the version. The `begun` blocks are flagged too, or a login that those clients
    share with this one would get their rights back. Raises NotPossible if the client is not in the
    directory.
    """
    is_client = any(client.id == client_id for client in before.content.clients)
    if not is_client and (partner := before.content.routes(hub_id).partner_of(client_id)):
        raise NotPossible(
            f"{client_id} is NOT blocked: it is no client, and the partner hub {partner.id} "
            "can still send for it. Stop it with a sharing rule: docs/alerts.md#hubclientfloods"
        )
    wanted = replace(before.content, clients=with_blocked(before.content.clients, client_id, True))
    wanted = _with_blocked(wanted, begun)
    version = before
    if wanted != before.content:
        version = next_version(before, wanted, by=_author(), at=datetime.now(UTC))
    return Planned(
        before, wanted, version, Plan(), kept=(), leaving=(), routes=(), notes=(), can_delay=False
    )


def _slips(
    config: Config,
    before: Version | None,
    stored: Content | None,
    wanted: Content,
    options: ChangeOptions,
    manifests: Mapping[str, Manifest],
) -> tuple[list[Slip], list[str]]:
    """Return the slips of typing for which the change is refused, and a warning for each other.

    An edit of the file is refused for any slip in the policy or in the names of models. Any other
    change, such as `clients remove` or the `apply` at a site's start, is refused only if a rule
    would name an empty group, or a missing client of the hub's own force. So a stored slip does not
    stop it. A slip in an id is refused only while it is new.
    """
    refused = list(new_id_slips(wanted, stored or Content()))
    if manifests:
        refused += new_unknown_models(wanted, stored or Content(), _models_of(manifests))
    warnings = []
    is_edit = stored is None or bool(options.file and before and changes(before.content, wanted))
    for slip in (*policy_slips(wanted, config.hub.id, suggest=True), *model_slips(wanted)):
        if is_edit or slip.names_own_clients(config.hub.id):
            refused.append(slip)
        else:
            warnings.append(f"warning: {slip}. Health is DEGRADED until you mend that in the file")
    return refused, warnings


def _last_stored(config: Config, options: ChangeOptions) -> Content | None:
    """Return what stands for a lost directory: the file's content, if it has ever been applied."""
    file = options.file
    if file is None and config.directory.file.exists():
        file = read_directory_file(config.directory.file, None)
    return completed(file.content, None) if file and file.version else None


def _author() -> str:
    """Return who runs this command and where, as a version of the directory records it."""
    return f"{command_person().name}@{socket.gethostname()}"


def _says_the_same(version: Version, before: Version) -> bool:
    """Return whether two versions differ only in their number, author, time and list of changes."""
    return before == replace(
        version, number=before.number, by=before.by, at=before.at, changes=before.changes
    )


def _read_packs(
    config: Config,
    wanted: Content,
    before: Version | None,
    stored: Content | None,
    options: ChangeOptions,
) -> CheckedPacks:
    """Check the model packs.

    If the packs load, the faults are message types that the directory names and no pack defines. If
    there is a previous version and `read_packs` is not set, that version's digests are returned
    unchecked, and no manifest.
    """
    if before is not None and not options.read_packs:
        return CheckedPacks(before.pack_digests)
    applied = before.pack_digests if before else {}
    files = options.packs or PackCache(config.packs.folder)
    packs = check_packs(files, wanted, stored or Content(), applied)
    if packs.faults:
        return packs
    models = _models_of(packs.manifests)
    declined = declined_faults(wanted.clients, models)
    return replace(packs, faults=(*use_case_faults(wanted.sharing, models), *declined))


def _trial_faults(
    config: Config, api: Management, before: Version | None, wanted: Content
) -> list[str]:
    """Return an error for each new `trial_pack`, if a running router could not read the version."""
    trials = new_trials(wanted, content_of(before))
    if not trials or config.hub.vhost not in read_vhost_names(api):
        return []
    routers = releases_of_routers(Monitor(api).consumers(config.hub.vhost), config.broker.user)
    return list(old_router_faults(trials, routers))


def _models_of(manifests: Mapping[str, Manifest]) -> set[str]:
    return {case.model for manifest in manifests.values() for case in manifest.use_cases}


def _with_blocks_kept(
    before: Version | None,
    wanted: Content,
    actual: Actual,
    options: ChangeOptions,
    begun: frozenset[str],
) -> tuple[Content, list[str]]:
    """Undo in `wanted` each unblocking that is not allowed; return it with a note for each.

    Neither an outdated file nor the loss of the directory may unblock a client. Nor may any change
    undo the `begun` blocks, which the directory does not have yet.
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
    reasons = dict.fromkeys(ids, reason) | {
        client.id: "`hubex clients block` had begun that"
        for client in wanted.clients
        if client.id in begun and not client.blocked
    }
    lines = [
        f"{client_id} stays blocked: {why}; `hubex clients unblock {client_id}` lets it in"
        for client_id, why in reasons.items()
    ]
    return _with_blocked(wanted, reasons), lines


def _with_blocked(content: Content, ids: Collection[str]) -> Content:
    clients = (replace(each, blocked=True) if each.id in ids else each for each in content.clients)
    return replace(content, clients=tuple(clients))


def _guest_key_faults(
    config: Config, before: Version | None, wanted: Content, noted: Collection[str]
) -> list[object]:
    """Return an error for each login that would be real although a guest may have its key.

    A file that cannot be read is an error too.
    """
    try:
        return list(guest_key_faults(config, before, wanted, noted))
    except (AuditError, PkiError, OSError) as error:
        return [error]
