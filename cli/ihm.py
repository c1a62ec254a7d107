"""`hubex ihm`: serves the web pages, and manages the invitations to them.

IHM is French for user interface.
"""

import asyncio
import shlex
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from datetime import UTC, datetime
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

from cli.parts.fail import fail, failing, tell, unknown
from cli.parts.settings import ConfigFile, settings_of
from cli.parts.terminal import AsJson, print_json, say
from clientlib.display import printable
from router.settings.config import Config
from router.settings.strict import SettingsError
from router.tls.contexts import PkiError

if TYPE_CHECKING:
    from admin.downloads import Download
    from router.observe.audit import Begun
    from web.shared.access import Access, Guest


def register(app: typer.Typer) -> None:
    group = typer.Typer(invoke_without_command=True)
    group.callback()(run)
    for command in (invite, revoke, guests):
        group.command()(command)
    app.add_typer(group, name="ihm")


def run(context: typer.Context, config: ConfigFile = None) -> None:
    """Without a subcommand, the pages are served until Ctrl-C. Guests enter by invitation. So do
    operators, unless `login.issuer` names their identity provider.
    """
    context.obj = config
    if context.invoked_subcommand is not None:
        return
    from web.server import serve

    with failing():
        settings = settings_of(config)
        say(f"hubex ihm: {settings.ihm.address}/", err=True)
        serve(settings)


def serve_demo() -> None:
    """Serve the pages of the demo whose configuration file is the process's argument.

    No command leads here, so that no site's pages can cut a client's connections.
    """
    from demo.cutter import DemoCutter
    from web.sandbox.connection.software import PAGE_CONNECTION_NAME
    from web.server import serve

    config = Path(sys.argv[1])
    serve(settings_of(config), DemoCutter(config.parent, PAGE_CONNECTION_NAME))


def invite(
    context: typer.Context,
    clients: Annotated[
        list[str] | None,
        typer.Argument(metavar="CLIENT…", help="The clients that the guest may act as."),
    ] = None,
    guest: Annotated[
        str, typer.Option("--for", help="Who is invited: a name, for the audit log.")
    ] = "",
    operator: Annotated[
        bool,
        typer.Option(
            "--operator", help="Also give access to the overview and to the states of all messages."
        ),
    ] = False,
    days: Annotated[
        int,
        typer.Option(
            min=1,
            max=366,
            help="How many days the invitation lasts. Choose more for a vendor's CI.",
        ),
    ] = 7,
    config: ConfigFile = None,
) -> None:
    """Print an invitation link. Anybody who has the link may enter until it expires."""
    if not guest:
        fail("the guest has no name: give --for NAME")
    if not clients and not operator:
        fail("name at least one client, or say --operator")
    with _access(context, config) as (settings, access):
        if operator and settings.login.issuer:
            fail(
                "operators log in by the identity provider, not by invitation: "
                f"{settings.ihm.address}/login"
            )
        _refuse_unknown(settings, clients or [])
        with _begin(settings, "ihm invite", guest=guest, clients=clients or [], operator=operator):
            token = access.invite(guest, tuple(clients or ()), operator, days * 86_400)
        say(f"{settings.ihm.address}/#{token}")


def _refuse_unknown(settings: Config, clients: list[str]) -> None:
    """End the command if a client is neither in this machine's file nor in the directory in force.

    A machine that has no such file and cannot ask the broker knows no client, and only warns.
    """
    from clientlib.connect import ClientError, directory_in_force
    from router.directory.file import listed_content

    known = {client.id for client in listed_content(settings).clients}
    if known.issuperset(clients):
        return
    try:
        known |= {each.id for each in asyncio.run(directory_in_force(settings)).content.clients}
    except (ClientError, SettingsError) as error:
        tell(f"the directory in force cannot be read to check the clients' ids: {error}")
        if not known:
            return
    for client in clients:
        if client not in known:
            fail(unknown("the directory has no client", client, known))


def revoke(
    context: typer.Context,
    guest: Annotated[
        str, typer.Argument(metavar="NAME", help="The name of the guest or operator.")
    ],
    config: ConfigFile = None,
) -> None:
    """End all invitations and logins of a name, at once, in every browser.

    Run it on the machine that has made the invitation. A login by the identity provider is on the
    machine that has served it (docs/how-to/open-the-pages.md#on-three-machines).

    The command also lists the private keys that this guest downloaded, even if the invitation has
    expired. Those keys work until their certificates are revoked.
    """
    from admin.downloads import downloaded_keys
    from router.observe.audit import Audit, AuditOutcome

    with _access(context, config) as (settings, access):
        with _begin(settings, "ihm revoke", guest=guest) as begun:
            if not (ended := access.revoke(guest)):
                begun.end(AuditOutcome.FAILURE)
        if ended:
            say(
                f"{ended} invitations or logins ended"
                if ended > 1
                else "1 invitation or login ended"
            )
        keys = downloaded_keys(Audit.of(settings), guest)
    if keys:
        with failing(PkiError):
            say("\n".join(_key_advice(settings, keys)))
    elif ended:
        say("The audit log shows no key that this guest downloaded.")
    else:
        fail(f"nobody is invited or logged in by this name: {printable(guest)}")


def _key_advice(settings: Config, keys: list[Download]) -> Iterator[str]:
    """Yield lines that list a guest's certificates, then commands to disable the valid ones."""
    from cli.parts.authority import authority_of

    authority = authority_of(None, settings)
    now = datetime.now(UTC)
    issued = {each.serial: each for each in authority.issued()} if authority.exists() else {}
    served_folder = Path(settings.directory.clients_certificates).resolve()
    # Client -> the logins to revoke; None: `hubex pki` did not issue it.
    exposed: dict[str, list[str | None]] = {}
    yield "This guest downloaded these certificates, with their private keys:"
    for key in keys:
        known = issued.get(key.serial)
        is_over = known is not None and not known.valid(now)
        yield f"  {key.client}"
        yield f"    serial {key.serial}{' (revoked or expired)' if is_over else ''}"
        if not is_over:
            exposed.setdefault(key.client, []).append(known.name if known else None)
    if exposed:
        yield "A key logs in to the broker until its certificate is revoked. To end that:"
        for client, logins in exposed.items():
            if is_own := all(logins):
                for login in dict.fromkeys(map(shlex.quote, filter(None, logins))):
                    yield f"  hubex pki revoke {login}"
                    yield f"  hubex pki issue {login}"
            else:
                yield f"  hubex clients block {client}"
                yield "  # revoke it in your PKI, and give each broker node the new revocation list"
            if not is_own or authority.file(client).parent.resolve() != served_folder:
                yield "  # put the new certificate and key into directory.clients_certificates"
            yield f"  hubex clients unblock {client}"
        yield "Everybody else who uses such a key then needs the new kit."


def guests(context: typer.Context, json: AsJson = False, config: ConfigFile = None) -> None:
    """List the current guests and logins, and when they expire."""
    from web.shared.access import in_force

    with _access(context, config) as (settings, access):
        rights = (in_force(each, bool(settings.login.issuer)) for each in access.guests())
        invited = list(filter(None, rights))
    if json:
        return print_json([_as_json(guest) for guest in invited])
    for guest in invited:
        until = f"{datetime.fromtimestamp(guest.ends_at, UTC).astimezone():%d.%m. %H:%M %Z}"
        who = ", ".join((*guest.clients, *["operator"] * guest.is_operator))
        say(f"{printable(guest.name)}  until {until}  {who}")


def _as_json(guest: Guest) -> dict[str, object]:
    """Return what a list may show of a guest, which has nothing of its token."""
    return {
        "name": guest.name,
        "clients": guest.clients,
        "is_operator": guest.is_operator,
        "ends_at": datetime.fromtimestamp(guest.ends_at, UTC),
    }


@contextmanager
def _access(context: typer.Context, config: Path | None) -> Iterator[tuple[Config, Access]]:
    from web.shared.access import Access
    from web.shared.signed_invitations import signing_key

    with failing():
        settings = settings_of(config or context.obj)
        access = Access(settings.ihm.file, signing_key(settings))
        try:
            yield settings, access
        finally:
            access.close()


def _begin(settings: Config, action: str, **facts: str | list[str] | bool) -> Begun:
    from router.observe.audit import Audit

    return Audit.of(settings).begin(action, **facts)
