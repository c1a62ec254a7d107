"""Shows on the compose page ("Écrire") what the recipient of a message would get.

The preview runs the router's own decision code. Nothing is sent or stored.
"""

from datetime import datetime

import orjson
from msgspec import Struct
from msgspec.structs import replace
from starlette.requests import Request
from starlette.responses import Response

from admin.route import decision_before_conversion
from clientlib.messages import summary
from router.core.directory.clients import Client
from router.core.routing.decisions import Convert, Discard, Forward, Refuse, Relay, Retry, Rules
from router.core.routing.relay import convert_for_reader, needs_fleet
from validators import Pack
from validators.documents import judge
from web.sandbox.messages.contents import as_published
from web.sandbox.messages.store import MessageStore
from web.sandbox.state import sandbox_of
from web.shared.parties import Party
from web.shared.requests import ApiError, answer, hub_of, off_loop, playable_of


class Preview(Struct, frozen=True):
    """What the hub would do with a message.

    `refused` is the reason for which the message would not be delivered, or "". `messages` are what
    the recipient would get, as JSON in the models of `pack`. `left_out` is the cause in the error
    report about vehicles or statuses that a conversion would drop. `lost` and `filled` name the
    fields that a conversion would lose or fill in.

    `needs_case` says that the outcome depends on the vehicles which the sender has announced in the
    case. Only the routers know those, so the other fields assume that there are none. A refusal is
    then no fact, and stands in `refused_if_first`.

    `id_used_for` are the recipients that already have a message of the client with this id.
    """

    refused: str = ""
    pack: str = ""
    conversion: str = ""
    messages: tuple[object, ...] = ()
    lost: tuple[str, ...] = ()
    filled: tuple[str, ...] = ()
    left_out: str = ""
    needs_case: bool = False
    refused_if_first: str = ""
    id_used_for: tuple[str, ...] = ()


async def preview(request: Request) -> Response:
    """Return what the hub would do if the client published the request's body."""
    party = await playable_of(request)
    rules = await hub_of(request).parties.rules(party.vhost)
    if rules is None:
        raise ApiError(404, "Ce vhost n'existe plus.", "This vhost is gone.")
    body = await request.body()
    found = await off_loop(request, lambda: preview_of(rules, party.client, body))
    identifier = await off_loop(request, lambda: summary(body).distribution_id)
    found = replace(
        found, id_used_for=_reached_by(sandbox_of(request).message_store, party, identifier)
    )
    return await off_loop(request, lambda: answer(found))


def _reached_by(message_store: MessageStore, party: Party, identifier: str) -> tuple[str, ...]:
    """Return the recipients to which the hub has delivered a client's messages with this id."""
    client = party.client.id
    row = message_store.lists.message(party.vhost, client, identifier)
    if row is None or row.publisher != client:
        return ()
    statuses = message_store.status(row, client), *message_store.namesakes(row, client)
    return tuple(each.subject.recipient for each in statuses if each and each.is_with_recipient)


def preview_of(rules: Rules, client: Client, body: bytes) -> Preview:
    """Return what the hub would do with a message now."""
    if client.blocked:
        return Preview(
            "Ce client est bloqué : il ne peut pas publier. / This client is blocked: "
            "it cannot publish."
        )
    decision = decision_before_conversion(
        rules, client, as_published(client, rules.pack, body), datetime.now().astimezone()
    )
    if not isinstance(decision, Convert):
        return _described(decision, rules)
    found = _described(convert_for_reader(decision, None, rules), rules)
    if needs_fleet(decision):
        return replace(found, needs_case=True, refused="", refused_if_first=found.refused)
    return found


def _described(decision: Forward | Relay | Refuse | Retry | Discard, rules: Rules) -> Preview:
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
