"""The routes of the public specification pages, and of a client's starter kit for its guests."""

import asyncio
from collections.abc import Sequence
from mimetypes import guess_type
from typing import Final

from starlette.concurrency import run_in_threadpool
from starlette.exceptions import HTTPException
from starlette.requests import Request
from starlette.responses import RedirectResponse, Response
from starlette.routing import Route

from admin.downloads import begin_download
from router.core.directory.clients import Client, clients_of_login
from router.observe.audit import Audit
from router.settings.config import Config
from router.tls.contexts import PkiError, certificate_file
from web.sandbox.connection.players import Player
from web.sandbox.specs.kit import kit, zipped
from web.sandbox.specs.site import SpecsSite
from web.sandbox.state import sandbox_of
from web.shared.fairness import turn
from web.shared.parties import Party
from web.shared.requests import ApiError, find_guest, guest_of, off_loop, party_of


async def _to_folder(_: Request) -> Response:
    """Redirect to `/specs/`, since the pages' links are relative."""
    return RedirectResponse("/specs/")


async def _file(request: Request) -> Response:
    """Serve a file of the specifications.

    These requests wait in a line of their own, apart from the guest's other requests, because some
    files take a second to generate the first time.
    """
    async with turn((_file, find_guest(request))):
        return await run_in_threadpool(_read, request)


def _read(request: Request) -> Response:
    site: SpecsSite = request.app.state.specifications
    parties = sandbox_of(request).parties
    if site.vhosts != parties.vhosts:
        site = request.app.state.specifications = SpecsSite(parties.config, parties.vhosts)
    name = request.path_params["name"] or "index.html"
    try:
        content = site.read(name)
    except KeyError:
        raise HTTPException(404) from None
    if name == "index.html":  # here the pages have a hub to ask who the guest is
        content = content.replace(b" data-exported", b"")
    return Response(content, media_type=guess_type(name)[0] or "application/octet-stream")


async def _kit(request: Request) -> Response:
    """Serve a client's starter kit as a ZIP file, and note the download in the audit log.

    The kit is the one that `hubex clients add --kit` writes. If it is for a test client, the web
    pages then stop reading that client's inboxes, so that the vendor's own software receives the
    messages.
    """
    party = await party_of(request)
    sandbox = sandbox_of(request)
    config = sandbox.parties.config
    all_rules = {
        name: rules
        for name in await sandbox.parties.directories()
        if (rules := await sandbox.parties.rules(name))
    }
    if party.vhost not in all_rules:
        raise HTTPException(404)
    try:
        identity = await asyncio.to_thread(
            _identity, config, party, sandbox.parties.content.clients
        )
        content = await off_loop(
            request, lambda: zipped(kit(config, all_rules, party.vhost, party.client, identity))
        )
    except (OSError, PkiError) as error:
        raise ApiError(
            500,
            f"Un certificat ne peut être lu : {error}",
            f"A certificate cannot be read: {error}",
        ) from None
    if party.playable:
        await sandbox.mailboxes.set_player(party, Player.SOFTWARE)
    guest = guest_of(request)
    with begin_download(Audit.of(config, guest.person), guest.name, party.client.id, identity):
        # Check the invitation again. `revoke` ends the invitation and then reads the audit log,
        # so either `revoke` finds this download, or this check refuses the kit.
        guest_of(request, party)
    headers = {"Content-Disposition": f'attachment; filename="{party.client.id}.zip"'}
    return Response(content, media_type="application/zip", headers=headers)


def _identity(config: Config, party: Party, clients: Sequence[Client]) -> bytes:
    """Return a test client's certificate and key in PEM.

    Return b"" if they must not be given out, or if this machine has no file with them.

    A test client's guest may already act as that client, so the key grants nothing new. The key of
    a shared login is never returned, because it would open other clients' inboxes.
    """
    folder = config.directory.clients_certificates
    own = (
        login
        for login in party.client.users
        if clients_of_login(login, clients) == [party.client.id]
    )
    files = (certificate_file(folder, login) for login in own if folder and party.playable)
    return next((file.read_bytes() for file in files if file.is_file()), b"")


ROUTES: Final = [
    Route("/specs", _to_folder),
    Route("/specs/{name:path}", _file),
    Route("/api/c/{client}/kit", _kit),
]
