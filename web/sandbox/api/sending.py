"""The API with which a page sends a message or an acknowledgement as its client."""

import asyncio
import sqlite3
from typing import Final

import msgspec
from starlette.requests import Request
from starlette.responses import Response

from clientlib.acknowledge import RECEIVED
from clientlib.connect import ClientError
from clientlib.messages import summary
from clientlib.send import send
from router.names import MESSAGE
from router.observe.audit import Audit
from router.settings.strict import SettingsError
from watch.state import State
from web.sandbox.api.messages import party_for, row_or_404
from web.sandbox.connection.software import PAGE_CONNECTION_NAME
from web.sandbox.messages.acknowledgements import valid_acknowledgement
from web.sandbox.messages.contents import as_published, published_message
from web.sandbox.state import sandbox_of
from web.shared.parties import Party
from web.shared.requests import ApiError, answer, guest_of, off_loop, playable_of

SEND_SECONDS: Final = 30.0


async def publish(request: Request) -> Response:
    """Publish a body as the client, valid or not, and answer once the broker has confirmed it."""
    party = await playable_of(request)
    body = await request.body()
    return await _send_as_client(request, party, body, request.query_params.get("kind", ""))


async def acknowledge(request: Request) -> Response:
    """Send the message that acknowledges a received message to its sender.

    Its field `step` says how far the message was processed, for example RECU (received). Raises
    ApiError 422 if the client's models cannot carry that step.
    """
    party = await playable_of(request)
    sandbox = sandbox_of(request)
    row = row_or_404(sandbox, party, request.path_params["id"])
    party = await party_for(sandbox, party, row)
    body = sandbox.message_store.copies.body(row, party.client.id)
    if body is None or row.recipient != party.client.id:
        raise ApiError(
            409, "Ce message n'a pas été reçu ici.", "This message was not received here."
        )
    step = request.query_params.get("step", RECEIVED)
    read = await off_loop(request, lambda: summary(body))
    pack = sandbox.parties.packs[party.vhost]
    answered = valid_acknowledgement(read, party.client.id, pack, step)
    if answered is None:
        raise ApiError(
            422,
            f"Pas envoyé : cet acquittement serait invalide dans les modèles {party.pack}.",
            f"Not sent: this acknowledgement would be invalid in the models {party.pack}.",
        )
    return await _send_as_client(request, party, answered, "")


async def _send_as_client(request: Request, party: Party, written: bytes, kind: str) -> Response:
    """Audit, store and publish a body as the client, and answer with the message's id.

    Raises ApiError: 504 if the broker does not confirm in time, and 502 if sending fails.
    """
    sandbox = sandbox_of(request)
    guest = guest_of(request)
    pack = sandbox.parties.packs[party.vhost]
    body = await off_loop(request, lambda: as_published(party.client, pack, written))
    row = await off_loop(
        request, lambda: published_message(body, pack, party.vhost, party.client.id)
    )
    state = State.UNKNOWN if sandbox.following.why else State.SENT
    row = msgspec.structs.replace(row, state=state)
    # A body whose kind cannot be read is sent all the same, so that the hub says what is wrong.
    kind = kind or (await off_loop(request, lambda: summary(body))).kind or MESSAGE
    try:
        with Audit.of(sandbox.parties.config, guest.person).begin(
            "ihm send", guest=guest.name, client=party.client.id, id=row.id
        ):
            sandbox.message_store.keep_body(row, party.client.id, body)
            async with asyncio.timeout(SEND_SECONDS):
                await send(
                    sandbox.parties.config,
                    party.client.id,
                    body,
                    kind=kind,
                    vhost=party.vhost,
                    connection_name=PAGE_CONNECTION_NAME,
                )
    except TimeoutError:
        raise ApiError(
            504,
            "Le broker n'a pas confirmé : le message est peut-être parti. Renvoyez le même.",
            "The broker did not confirm: the message may have left. Send the same again.",
        ) from None
    except (ClientError, SettingsError, OSError, sqlite3.Error) as error:
        raise ApiError(502, f"Pas envoyé : {error}", f"Not sent: {error}") from None
    return answer({"id": row.id})
