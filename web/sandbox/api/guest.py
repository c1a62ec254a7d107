"""The API that tells a page who its guest is, and the display names of clients."""

from typing import Final

from starlette.requests import Request
from starlette.responses import Response

from web.sandbox.state import sandbox_of
from web.shared.requests import answer, find_guest, guest_of

MOST_NAMES: Final = 2000


async def me(request: Request) -> Response:
    """Return the guest and the clients that they may act as, or null without an invitation."""
    parties = sandbox_of(request).parties
    guest = find_guest(request)
    if guest is None:
        return answer(None)
    clients = [
        {
            "name": party.name,
            "id": party.client.id,
            "vhost": party.vhost,
            "pack": party.pack,
            "playable": party.playable,
            "player": sandbox_of(request).mailboxes.player(party),
        }
        for client_id in guest.clients
        for party in await parties.of(client_id)
    ]
    own_names = parties.names(guest.clients)
    return answer(
        {
            "name": guest.name,
            "is_operator": guest.is_operator,
            "clients": clients,
            "names": own_names,
        }
    )


async def names(request: Request) -> Response:
    """Return the display name of each client id. The request's body has one id on each line."""
    guest_of(request)
    ids = (await request.body()).decode(errors="replace").split("\n", MOST_NAMES)
    return answer(sandbox_of(request).parties.names(ids[:MOST_NAMES]))
