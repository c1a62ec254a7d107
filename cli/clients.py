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
from admin.clients.sheet import sheet_with_sample
from admin.clients.state import HEADING, read_states
from admin.national.choices import Choices
from admin.national.importing import import_files
from admin.topology.apply import Options, change
from admin.topology.blocking import block as block_client
from admin.topology.blocking import unblock as unblock_client
from admin.topology.file import first_content, follow
from cli.app import add_group
from cli.parts.authority import require_authority_machine
from cli.parts.fail import fail, failing, tell
from cli.parts.kit import write_kit
from cli.parts.settings import ConfigFile, settings_of
from cli.parts.terminal import print_table, say
from clientlib.connect import ClientError, directory_in_force
from router.broker.management import ManagementError, management_of
from router.core.directory.clients import Format, Naming
from router.core.directory.version import Content, NotPossible, Version, completed
from router.observe.audit import AuditFact
from router.settings.packs import pack_of
from router.settings.tls import PkiError

NationalFiles = Annotated[
    list[Path],
    typer.Argument(
        metavar="FILE...", help="Clients in YAML or CSV, Helm values, supported.messages.csv."
    ),
]
ImportVhosts = Annotated[
    list[str] | None,
    typer.Option("--vhost", metavar="V", help="For new clients of a file that names no versions."),
]
Id = Annotated[str, typer.Argument(metavar="ID", help="The client's id.")]
Ids = Annotated[list[str], typer.Argument(metavar="ID...", help="The ids of the clients.")]
Vhosts = Annotated[
    list[str] | None,
    typer.Option("--vhost", metavar="V", help="Where it may connect; a new client needs one."),
]
Force = Annotated[
    bool, typer.Option("--force", help="Send what its inboxes hold back to the senders.")
]


def register(app: typer.Typer) -> None:
    about = (
        "Who is on the hub. `audit.log` beside its file (`directory.file`) has who changed what."
    )
    add_group(app, "clients", about, add, move, remove, block, unblock, list_, import_)


def add(
    id: Id,
    vhost: Vhosts = None,
    editor: Annotated[str, typer.Option(help="Who makes its software.")] = "",
    format: Annotated[
        Format | None,
        typer.Option(help="What it reads; by default json for fr.health., xml for partner hubs."),
    ] = None,
    naming: Annotated[
        Naming | None, typer.Option(help="Names of its queues and keys; by default in-out.")
    ] = None,
    test: Annotated[
        bool, typer.Option("--test", help="A new test client, cut off from all real ones.")
    ] = False,
    login: Annotated[
        list[str] | None,
        typer.Option(
            metavar="CN",
            help="The common name of a certificate that acts for it; by default its id.",
        ),
    ] = None,
    kit: Annotated[
        Path | None, typer.Option(metavar="DIR", help="Write all that its editor needs there.")
    ] = None,
    config: ConfigFile = None,
) -> None:
    """Put a client on the hub: directory, queues, user and rights. Print what its editor needs for
    each of its vhosts.

    With --kit it is files instead: certificate, samples, and clients in Python, Node and Java that
    run. A hub with a private authority (`hubex pki`) makes the certificate. With several vhosts,
    each has a folder.

    It may send as soon as the command ends. Repeated, the command changes nothing. A client that
    exists gets the editor, the format, further vhosts and logins; its naming stays, and so do its
    routes (`hubex clients move`). Of several vhosts of one perimeter, a new client receives on the
    first.
    """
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
            settings, management_of(settings), changed, Options("clients add", facts), say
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
            write_kit(settings, done.version, id, kit)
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


def move(
    id: Id,
    to: Annotated[
        str, typer.Option(metavar="VHOST", help="Where it shall receive; one of its vhosts.")
    ],
    away_from: Annotated[
        str,
        typer.Option(
            "--from",
            metavar="VHOST",
            help="Between 15-15 and 15-18: where it shall no longer receive.",
        ),
    ] = "",
    force: Annotated[
        bool, typer.Option("--force", help="Also while nobody reads its inboxes there.")
    ] = False,
    config: ConfigFile = None,
) -> None:
    """Let a client receive on another vhost: its messages, acknowledgements and error reports.

    Its software must be subscribed to its three inboxes there. It can still read its old inboxes
    and send on its old vhost. The same command goes back.
    """
    with _failing():
        settings = settings_of(config)
        move_client(settings, management_of(settings), id, to, away_from, force, say)


def remove(ids: Ids, force: Force = False, config: ConfigFile = None) -> None:
    """Take clients off the hub at once: no rights, no connections, and nothing new is sent to them.

    What they had sent is still delivered and reported. Their empty queues are deleted by the first
    `topology apply` after a day. With an unknown id, nobody is removed. A client whose inboxes hold
    messages stays, and the command ends with exit code 2.
    """
    with _failing():
        settings = settings_of(config)

        def changed(before: Version | None) -> Content:
            content = first_content(settings, before)
            gone = before.removed_at if before else {}
            return replace(content, clients=without_clients(content.clients, ids, gone))

        facts: dict[str, AuditFact] = {"client": ids}
        api = management_of(settings)
        done = change(settings, api, changed, Options("clients remove", facts, force), say)
        follow(settings, done, ids, tell)
        if done.kept:
            fail(f"{'; '.join(map(str, done.kept))}; `--force` sends them back")


def block(id: Id, config: ConfigFile = None) -> None:
    """Take a client's rights and connections away at once. Its inboxes and what it sent before
    stay.

    It works for certificates of any authority, and lasts until `unblock`. A login that it shares
    with other clients connects again for those.
    """
    with _failing():
        settings = settings_of(config)
        block_client(settings, management_of(settings), id, say)


def unblock(id: Id, config: ConfigFile = None) -> None:
    """Give a blocked client its rights back.

    A certificate that was revoked stays revoked.
    """
    with _failing():
        settings = settings_of(config)
        unblock_client(settings, management_of(settings), id, say)


def list_(config: ConfigFile = None) -> None:
    """List the clients with what the broker knows of them; figures are up to 10 s old."""
    with _failing():
        settings = settings_of(config)
        content = asyncio.run(directory_in_force(settings)).content
        print_table(
            [state.row() for state in read_states(management_of(settings), content, _now())],
            HEADING,
        )


def import_(
    files: NationalFiles,
    vhost: ImportVhosts = None,
    nexsis_pack: Annotated[
        str, typer.Option(metavar="PACK", help="The models in which NexSIS receives.")
    ] = "",
    add_vehicles: Annotated[
        bool,
        typer.Option(
            "--add-vehicles", help="Let RC-RI pass on 15-nexsis, although the CSV lacks it."
        ),
    ] = False,
    notices: Annotated[
        bool, typer.Option("--notices", help="Tell these clients when a case is overdue.")
    ] = False,
    config: ConfigFile = None,
) -> None:
    """Write the national hub's vhosts, clients and routes into the directory's file
    (docs/reference/national.md).

    Each key is applied or named. If one cannot be applied and would change who gets what, nothing
    is written.

    A second import shows what changed; it removes no client, and keeps what the files cannot say.

    `hubex topology apply` then puts it all in force.
    """
    with _failing():
        choices = Choices(tuple(dict.fromkeys(vhost or ())), nexsis_pack, add_vehicles, notices)
        import_files(settings_of(config), files, choices, say)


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
