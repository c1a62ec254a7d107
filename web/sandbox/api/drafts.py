"""The API that offers recipients, templates and drafts to the compose page."""

from contextlib import suppress

import msgspec
from starlette.requests import Request
from starlette.responses import Response

from clientlib.connect import ClientError
from clientlib.send import fresh_body
from validators.documents import format_of
from web.sandbox import follow_ups, stories
from web.sandbox.api.cases import case_between
from web.sandbox.api.messages import may_read, party_for, row_or_404
from web.sandbox.messages.contents import request_in, written_in
from web.sandbox.specs.kit import robot_for
from web.sandbox.state import sandbox_of
from web.shared.parties import Party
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

    The query selects a copy of an earlier message (`again`), a template (`story`), an empty message
    of a given type (`root`), or what comes next in a case (`action`, with the id of a `request` to
    cancel). The last three continue the `case` as the recipient `to` knows it. A reply names the
    message that it answers (`reply`), and its `status`. Any other new message is an exercise,
    unless it continues a real case.
    """
    party = await playable_of(request)
    body = await (_again if request.query_params.get("again") else _new)(request, party)
    if body is None:
        raise ApiError(404, "Ce message n'est plus là.", "This message is no longer there.")
    return Response(body, media_type="text/plain; charset=utf-8")


async def _again(request: Request, party: Party) -> bytes | None:
    sandbox = sandbox_of(request)
    recipient = request.query_params.get("to", "")
    row = row_or_404(sandbox, party, request.query_params["again"])
    party = await party_for(sandbox, party, row)
    pack = sandbox.parties.packs[party.vhost]
    old = sandbox.message_store.copies.body(row, party.client.id)
    if old is None:
        return None
    with suppress(ClientError):
        new = await off_loop(
            request, lambda: fresh_body(written_in("json", pack, old), party.client.id, recipient)
        )
        return msgspec.json.format(new) if format_of(new) == "json" else new
    return old  # without an envelope it stays as it was sent


async def _new(request: Request, party: Party) -> bytes | None:
    sandbox = sandbox_of(request)
    asked = request.query_params
    pack = sandbox.parties.packs[party.vhost]
    recipient = asked.get("to", "")
    case_id = asked.get("case", "")
    is_real = sandbox.message_store.lists.is_real_case(party.vhost, party.client.id, case_id)
    status = asked.get("status") or ("Actual" if is_real else "Exercise")
    case = await case_between(request, party, case_id, recipient, is_exercise=status == "Exercise")
    if reply := asked.get("reply"):
        answered = await _request_in(request, party, reply)
        case = msgspec.structs.replace(case, answered_request=answered)
    if action := asked.get("action"):
        new = _follow_up(case, (action, party.vhost, asked.get("request", "")))
    elif root := asked.get("root"):
        new = follow_ups.blank(root, pack, case)
    elif asked.get("story") in stories.cards():
        new = follow_ups.story(asked["story"], case)
    else:
        return None
    return stories.wrap(new.content, pack, party.client.id, recipient, new.kind, status)


async def _request_in(request: Request, party: Party, name: str) -> str:
    """Return the id of the request that a message makes, or "". Raises ApiError 404."""
    sandbox = sandbox_of(request)
    row = row_or_404(sandbox, party, name)
    copy = sandbox.message_store.copies.copy(row, party.client.id)
    pack = sandbox.parties.packs.get(copy.vhost) if copy else None
    if copy is None or pack is None or not may_read(sandbox, party, row):
        return ""
    return await off_loop(request, lambda: request_in(copy.body, pack))


def _follow_up(case: follow_ups.KnownCase, wanted: tuple[str, str, str]) -> follow_ups.Draft:
    """Return the draft with this action, vhost and request. Raises ApiError 409."""
    for each in follow_ups.follow_ups(case):
        if (each.action, each.vhost, each.request) == wanted:
            return each.draft
    raise ApiError(
        409,
        "Ce n'est plus possible : le dossier ou la demande est annulé, ou n'est plus gardé.",
        "This is no longer possible: the case or the request is cancelled, or no longer kept.",
    )


async def all_stories(request: Request) -> Response:
    """Return the message templates that the compose page offers, in groups."""
    return answer(stories.groups())
