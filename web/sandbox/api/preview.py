"""Tells "Écrire" what the recipient of a message would get, by the router's own decision. Nothing
is sent or kept."""

from datetime import datetime

import orjson
from msgspec import Struct
from starlette.requests import Request
from starlette.responses import Response

from admin.route import decision_about
from router.core.directory.clients import Client
from router.core.routing.decisions import Forward, Refuse, Relay, Rules
from validators import Pack
from validators.documents import judge
from web.sandbox.messages.contents import as_published
from web.shared.requests import ApiError, answer, hub_of, off_loop, playable_of


class Preview(Struct, frozen=True):
    """`refused` says why it would not be delivered, or is "". `messages` are in JSON, in the models
    `pack`. `left_out` is the cause of the report about each vehicle or status that would not
    arrive.
    """

    refused: str = ""
    pack: str = ""
    conversion: str = ""
    messages: tuple[object, ...] = ()
    lost: tuple[str, ...] = ()
    filled: tuple[str, ...] = ()
    left_out: str = ""


async def preview(request: Request) -> Response:
    party = await playable_of(request)
    rules = await hub_of(request).parties.rules(party.vhost)
    if rules is None:
        raise ApiError(404, "Ce vhost n'existe plus.", "This vhost is gone.")
    body = await request.body()
    return await off_loop(request, lambda: answer(preview_of(rules, party.client, body)))


def preview_of(rules: Rules, client: Client, body: bytes) -> Preview:
    """Return what becomes of a message sent now, as if the hub knew no vehicle of its case yet."""
    if client.blocked:
        return Preview(
            "Ce client est bloqué : il ne peut pas publier. / This client is blocked: "
            "it cannot publish."
        )
    decision = decision_about(
        rules, client, as_published(client, rules.pack, body), datetime.now().astimezone()
    )
    match decision:
        case Refuse():
            return Preview(str(decision.cause))
        case Forward():
            messages = (_read(rules.pack, decision.body),)
            return Preview(
                "", rules.pack.name, decision.converted_to or "", messages, decision.lost
            )
        case Relay():
            pack = rules.other_vhosts[decision.vhost].pack
            all_of_them = tuple(_read(pack, each) for each in decision.bodies)
            left_out = str(decision.left_out.cause) if decision.left_out else ""
            conversion = f"{decision.conversion}, {decision.format}"
            return Preview(
                "", pack.name, conversion, all_of_them, decision.lost, decision.filled, left_out
            )
    return Preview(
        f"Le hub ne peut pas le router ({decision.reason}). "
        f"/ The hub cannot route it ({decision.reason})."
    )


def _read(pack: Pack, body: bytes) -> object:
    return orjson.loads(judge(pack, body).json or b"null")
