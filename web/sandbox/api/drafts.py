"""The API that offers recipients, templates and drafts to the compose page."""

from contextlib import suppress

from starlette.requests import Request
from starlette.responses import Response

from clientlib.connect import ClientError
from clientlib.send import fresh_body
from web.sandbox import stories
from web.sandbox.api.messages import row_or_404
from web.sandbox.messages.contents import written_in
from web.sandbox.specs.kit import robot_for
from web.sandbox.state import sandbox_of
from web.shared.requests import ApiError, answer, off_loop, party_of, playable_of


async def peers(request: Request) -> Response:
    """Return the ids of the clients that this client can write to.

    Robots come first, then the clients of the same vhost, then the others that have a route. The
    first id is the page's default recipient. Clients that the rules between test clients and real
    clients exclude are left out.
    """
    party = await party_of(request)
    directory = await sandbox_of(request).parties.directory(party.vhost)
    everybody = (
        client_id
        for each in (await sandbox_of(request).parties.directories()).values()
        for client_id in each.by_id
    )
    routes = filter(None, map(directory.route, dict.fromkeys((*directory.by_id, *everybody))))
    allowed = (route.reader.id for route in routes if party.client.may_exchange_with(route.reader))
    config = sandbox_of(request).parties.config
    first = robot_for(config, directory, party.client)
    others = (client_id for client_id in allowed if client_id != party.client.id)
    return answer(
        sorted(
            others, key=lambda client_id: (client_id != first, client_id not in config.ihm.robots)
        )
    )


async def draft(request: Request) -> Response:
    """Return a JSON message for the page's text editor, with new ids and dates.

    The query selects a template (`story`, which may continue a `case`), an empty message of a given
    type (`root`), or a copy of an earlier message (`again`). A reply names the `status` of what
    it answers. Any other new message is an exercise, unless it continues a real case.
    """
    party = await playable_of(request)
    sandbox = sandbox_of(request)
    asked = request.query_params
    pack = sandbox.parties.packs[party.vhost]
    recipient = asked.get("to", "")
    case_id = asked.get("case", "")
    is_real = sandbox.history.lists.is_real_case(party.vhost, party.client.id, case_id)
    status = asked.get("status") or ("Actual" if is_real else "Exercise")
    if identifier := asked.get("again", ""):
        body = old = sandbox.history.copies.body(
            row_or_404(sandbox, party, identifier), party.client.id
        )
        with suppress(ClientError):  # without an envelope it stays as it was sent
            body = await off_loop(
                request,
                lambda: (
                    old and fresh_body(written_in("json", pack, old), party.client.id, recipient)
                ),
            )
    elif root := asked.get("root", ""):
        body = stories.empty(root, pack, party.client.id, recipient, status=status)
    else:
        body = stories.message(
            asked.get("story", ""), pack, party.client.id, recipient, case_id, status=status
        )
    if body is None:
        raise ApiError(404, "Ce message n'est plus là.", "This message is no longer there.")
    return Response(body, media_type="text/plain; charset=utf-8")


async def all_stories(request: Request) -> Response:
    """Return the message templates that the compose page offers, in groups."""
    return answer(stories.groups())
