"""`hubex clients`: add, move, block, remove and list the hub's clients."""

import asyncio
from collections.abc import Iterable
from contextlib import AbstractContextManager
from datetime import UTC, datetime
from pathlib import Path
from typing import Annotated
from uuid import uuid4

import typer
from msgspec.structs import replace

from admin.clients.changes import Wanted, with_client, without_clients
from admin.clients.move import move as move_client
from admin.clients.reject import reject_message
from admin.clients.sheet import sheet_with_sample
from admin.clients.state import HEADING, read_states, with_last_certificates
from admin.national.choices import Choices
from admin.national.importing import import_files
from admin.topology.apply import change
from admin.topology.blocking import block as block_client
from admin.topology.blocking import unblock as unblock_client
from admin.topology.command import ChangeOptions
from admin.topology.file import first_content, follow
from bench.running_hub.clients import BENCH_LOGIN, bench_ids, with_bench_clients
from cli.app import add_group
from cli.parts.authority import require_authority_machine
from cli.parts.fail import fail, failing, interrupt_when_terminated, tell
from cli.parts.kit import write_kit
from cli.parts.settings import ConfigFile, settings_of
from cli.parts.terminal import AsJson, print_json, print_table, progress_bar, say
from clientlib.connect import ClientError, directory_in_force
from router.broker.management import ManagementError, management_of
from router.core.directory.clients import Format, Naming
from router.core.directory.version import Content, NotPossible, Version, completed
from router.observe.audit import AuditFact
from router.settings.pack_cache import PackCache, pack_of
from router.tls.contexts import PkiError
from watch.asking import EventsError
from watch.history.api import HistoryClient

NationalFiles = Annotated[
    list[Path],
    typer.Argument(
        metavar="FILE...", help="Clients in YAML or CSV, Helm values, supported.messages.csv."
    ),
]
ImportVhosts = Annotated[
    list[str] | None,
    typer.Option(
        "--vhost", metavar="V", help="The vhost for new clients, if their file names no versions."
    ),
]
Id = Annotated[str, typer.Argument(metavar="ID", help="The client's id.")]
Ids = Annotated[list[str] | None, typer.Argument(metavar="ID...", help="The ids of the clients.")]
Vhosts = Annotated[
    list[str] | None,
    typer.Option(
        "--vhost",
        metavar="V",
        help="A vhost that the client may connect to; required for a new client.",
    ),
]
Force = Annotated[
    bool,
    typer.Option("--force", help="Return the messages in the client's inboxes to their senders."),
]


def register(app: typer.Typer) -> None:
    commands = (add, move, remove, block, unblock, reject, list_, import_)
    add_group(app, "clients", commands)


def add(
    id: Annotated[str, typer.Argument(metavar="ID", help="The client's id.")] = "",
    vhost: Vhosts = None,
    editor: Annotated[str, typer.Option(help="The vendor of the client's software.")] = "",
    format: Annotated[
        Format | None,
        typer.Option(
            help="The format that the client receives; by default json for ids in fr.health, "
            "and xml for partner hubs."
        ),
    ] = None,
    naming: Annotated[
        Naming | None,
        typer.Option(help="How the client's queues and routing keys are named; by default in-out."),
    ] = None,
    test: Annotated[
        bool,
        typer.Option(
            "--test",
            help="Make the new client a test client, which is cut off from all real clients.",
        ),
    ] = False,
    login: Annotated[
        list[str] | None,
        typer.Option(
            metavar="CN",
            help="The common name of a certificate that acts for the client; by default the "
            "client's id.",
        ),
    ] = None,
    kit: Annotated[
        Path | None,
        typer.Option(
            metavar="DIR", help="Write everything that the client's vendor needs into this folder."
        ),
    ] = None,
    bench: Annotated[
        int | None,
        typer.Option(
            metavar="N",
            help="Instead of ID, add N test clients for `hubex bench run --hub`, with one login "
            f"(by default {BENCH_LOGIN}).",
        ),
    ] = None,
    config: ConfigFile = None,
) -> None:
    """Add a client to the hub, with its queues, broker user and rights.

    The command prints what the client's vendor needs to connect to each vhost. With --kit it writes
    files instead: a certificate, samples, and working clients in Python, Node and Java, in one
    folder for each vhost if there are several. The certificate is issued only by a hub with a
    private authority (`hubex pki`).

    The client may send as soon as the command ends. Repeating the command changes nothing. For an
    existing client, it sets the vendor (--editor) and the format, and adds vhosts and logins; the
    naming and the routes stay (see `hubex clients move`). A new client with several vhosts of one
    perimeter receives on the first of them.
    """
    if bench is not None:
        if id or editor or format or naming or kit:
            fail("clients add: --bench goes only with --vhost and --login")
        return _add_bench_clients(bench, vhost or [], login or [BENCH_LOGIN], config)
    if not id:
        fail("clients add: give the client's ID")
    with _failing():
        settings = settings_of(config)
        if kit is not None:
            require_authority_machine(settings)
        vhosts = tuple(dict.fromkeys(vhost or ()))
        logins = tuple(dict.fromkeys(login or ()))
        wanted = Wanted(id, vhosts, editor, format, naming, test, logins)

        def changed(before: Version | None) -> Content:
            content = completed(first_content(settings, before), before)
            _check_known(content, wanted.vhosts)
            return with_client(content, wanted)

        options = {
            "vhosts": wanted.vhosts,
            "editor": editor,
            "format": format or "",
            "naming": naming or "",
        }
        facts: dict[str, AuditFact] = {
            "client": id,
            **options,
            "test": test,
            "logins": wanted.logins,
        }
        done = change(
            settings, management_of(settings), changed, ChangeOptions("clients add", facts), say
        )
        follow(settings, done, [id], tell)
        if any(each.id == id and each.blocked for each in done.version.content.clients):
            say(f"{id} is blocked: it cannot connect until `hubex clients unblock {id}`")
        if id in done.version.removed_at:
            say(
                f"{id} was removed before: "
                "its certificates of that time work until they are revoked"
            )
        if kit is not None:
            write_kit(settings, done.version, PackCache(settings.packs.folder), id, kit)
            return
        directories = [
            each for each in done.version.directories(settings.hub.id).values() if id in each.by_id
        ]
        for directory in directories:
            pack = pack_of(settings, directory)
            say("\n" + sheet_with_sample(settings, directory, id, pack, str(uuid4()), _now()))
        say("")
        for name in (
            each.vhost for each in directories if not each.by_id[id].receives_on(each.vhost)
        ):
            say(
                f"{id} may send on {name}, "
                f"and receives there after `hubex clients move {id} --to {name}`"
            )


def _add_bench_clients(
    count: int, vhosts: list[str], logins: list[str], config: Path | None
) -> None:
    with _failing(), progress_bar() as bar:
        settings = settings_of(config)

        def changed(before: Version | None) -> Content:
            content = completed(first_content(settings, before), before)
            _check_known(content, vhosts)
            return with_bench_clients(content, count, vhosts, logins, settings.hub.id)

        facts: dict[str, AuditFact] = {"bench": str(count), "vhosts": vhosts, "logins": logins}
        options = ChangeOptions("clients add", facts, progress=bar)
        done = change(settings, management_of(settings), changed, options, say)
        follow(settings, done, bench_ids(done.version.content), tell)
    say(f"`hubex bench run --hub` can use {count} clients, with the certificate of {logins[0]}.")


def move(
    id: Id,
    to: Annotated[
        str,
        typer.Option(
            metavar="VHOST",
            help="The vhost on which the client is to receive; it must be one of the client's "
            "vhosts.",
        ),
    ],
    away_from: Annotated[
        str,
        typer.Option(
            "--from",
            metavar="VHOST",
            help="For a move between 15-15 and 15-18: the vhost on which the client stops "
            "receiving.",
        ),
    ] = "",
    force: Annotated[
        bool,
        typer.Option("--force", help="Move the client even if its new inboxes have no consumer."),
    ] = False,
    config: ConfigFile = None,
) -> None:
    """Make a client receive its messages, acknowledgements and error reports on another vhost.

    The client's software must already be subscribed to its three inboxes there. The client can
    still read its old inboxes, and send on its old vhost. Use the same command to move it back.
    """
    with _failing():
        settings = settings_of(config)
        move_client(settings, management_of(settings), id, to, away_from, force, say)


def remove(
    ids: Ids = None,
    force: Force = False,
    bench: Annotated[
        bool,
        typer.Option(
            "--bench", help="Instead of ID, remove the bench's clients and their messages."
        ),
    ] = False,
    config: ConfigFile = None,
) -> None:
    """Remove clients from the hub.

    The clients lose their rights and connections, and nothing new is sent to them. Messages that
    they have already sent are still delivered or reported. Their empty queues are deleted by the
    first `topology apply` after a day.

    If one id is unknown, no client is removed. A client whose inboxes hold messages is kept, and
    the exit code is then 2.
    """
    if bench == bool(ids):
        fail("clients remove: give either the clients' ids or --bench")
    with _failing(), progress_bar() as bar:
        settings = settings_of(config)
        leaving = ids or bench_ids(asyncio.run(directory_in_force(settings)).content)

        def changed(before: Version | None) -> Content:
            content = first_content(settings, before)
            gone = before.removed_at if before else {}
            return replace(content, clients=without_clients(content.clients, leaving, gone))

        facts: dict[str, AuditFact] = {"client": leaving}
        api = management_of(settings)
        options = ChangeOptions("clients remove", facts, force or bench, progress=bar)
        done = change(settings, api, changed, options, say)
        follow(settings, done, leaving, tell)
        if done.kept:
            fail(f"{'; '.join(map(str, done.kept))}; `--force` sends them back")


def block(id: Id, config: ConfigFile = None) -> None:
    """Take away a client's rights and close its connections, at once.

    The client's inboxes stay, and so do the messages that it has already sent. A block works for
    certificates of any authority, and lasts until `unblock`. A login that the client shares with
    other clients can reconnect for those.
    """
    with _failing():
        settings = settings_of(config)
        block_client(settings, management_of(settings), id, say)


def unblock(id: Id, config: ConfigFile = None) -> None:
    """Give a blocked client its rights back.

    A certificate that was revoked stays revoked.
    """
    interrupt_when_terminated()
    with _failing():
        settings = settings_of(config)
        unblock_client(settings, management_of(settings), id, say)


def reject(
    id: Id,
    message: Annotated[
        str, typer.Argument(metavar="MESSAGE", help="The message's distributionID.")
    ],
    config: ConfigFile = None,
) -> None:
    """Take a message that crashes a client's software out of its inbox.

    Stop that software first. The message's sender gets an error report, and the other messages keep
    their order.
    """
    with _failing():
        settings = settings_of(config)
        reject_message(settings, management_of(settings), id, message, say)


def list_(json: AsJson = False, config: ConfigFile = None) -> None:
    """List the clients with the broker's figures about them, which are up to 10 s old.

    --json adds each client's vendor and contacts. It has an object for each row, that is, for each
    connection of a client, or for a client that is not connected to one of its vhosts. The latter
    has the end of the certificate that the client last showed to `hubex watch`.

    The column LIBRARY is empty for all clients while the broker cannot show what one of them has
    announced, such as a property whose key is not in UTF-8.
    """
    with _failing():
        settings = settings_of(config)
        content = asyncio.run(directory_in_force(settings)).content
        states = read_states(management_of(settings), content, _now())
    if json:
        try:
            states = with_last_certificates(states, HistoryClient(settings.watch), _now())
        except EventsError as error:
            tell(f"{error}: the certificate of a client that is not connected is unknown")
        clients = {client.id: client for client in content.clients}
        return print_json([state.as_json(clients[state.client_id]) for state in states])
    print_table([state.row() for state in states], HEADING)


def import_(
    files: NationalFiles,
    vhost: ImportVhosts = None,
    nexsis_pack: Annotated[
        str, typer.Option(metavar="PACK", help="The model pack in which NexSIS receives messages.")
    ] = "",
    add_vehicles: Annotated[
        bool,
        typer.Option(
            "--add-vehicles", help="Let RC-RI pass on 15-nexsis, although the CSV lacks it."
        ),
    ] = False,
    notices: Annotated[
        bool, typer.Option("--notices", help="Notify these clients when a case is overdue.")
    ] = False,
    config: ConfigFile = None,
) -> None:
    """Import the national hub's vhosts, clients and routes into the directory's file.

    Each key of the imported files is either applied or listed as not applied. If a key cannot be
    applied and would change who receives what, nothing is written. See docs/reference/national.md.

    A second import shows what has changed. It removes no client, and keeps the settings that the
    imported files cannot express.

    Run `hubex topology apply` afterwards to put the result in force.
    """
    with _failing():
        choices = Choices(tuple(dict.fromkeys(vhost or ())), nexsis_pack, add_vehicles, notices)
        import_files(settings_of(config, required=False), files, choices, say)


# ---- what they share -----------------------------------------------------------------------------


def _failing() -> AbstractContextManager[None]:
    return failing(NotPossible, ManagementError, ClientError, PkiError)


def _check_known(content: Content, vhosts: Iterable[str]) -> None:
    """Raise NotPossible for a vhost that the directory does not have."""
    known = [vhost.name for vhost in content.vhosts]
    if unknown := [vhost for vhost in vhosts if vhost not in known]:
        raise NotPossible(
            f"unknown vhost {unknown[0]!r}; the directory has: {', '.join(known) or 'none'}"
        )


def _now() -> datetime:
    return datetime.now(UTC)
