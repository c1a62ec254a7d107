"""Shows on the compose page ("Écrire") what the recipient of a message would get.

The preview runs the router's own decision code. Nothing is sent or stored.
"""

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
    """What the hub would do with a message.

    `refused` is the reason for which the message would not be delivered, or "". `messages` are what
    the recipient would get, as JSON in the models of `pack`. `left_out` is the cause in the error
    report about vehicles or statuses that a conversion would drop. `lost` and `filled` name the
    fields that a conversion would lose or fill in.
    """

    refused: str = ""
    pack: str = ""
    conversion: str = ""
    messages: tuple[object, ...] = ()
    lost: tuple[str, ...] = ()
    filled: tuple[str, ...] = ()
    left_out: str = ""


async def preview(request: Request) -> Response:
    """Return what the hub would do if the client published the request's body."""
    party = await playable_of(request)
    rules = await hub_of(request).parties.rules(party.vhost)
    if rules is None:
        raise ApiError(404, "Ce vhost n'existe plus.", "This vhost is gone.")
    body = await request.body()
    return await off_loop(request, lambda: answer(preview_of(rules, party.client, body)))


def preview_of(rules: Rules, client: Client, body: bytes) -> Preview:
    """Return what the hub would do with a message now.

    The answer assumes that the hub has stored no vehicles from earlier messages of the same
    emergency case.
    """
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
