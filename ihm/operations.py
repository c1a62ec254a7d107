"""What happens on the whole hub, without any content: states for its operators, and the map."""

import asyncio
from collections.abc import AsyncGenerator
from typing import Any, Final

import msgspec
import orjson
from starlette.requests import Request
from starlette.responses import Response

from admin.trace.search import by_id, by_parties
from admin.trace.state import State
from admin.trace.story import Message as Traced
from ihm.event_stream import EventStream
from ihm.hub import Hub
from ihm.requests import Wrong, answer, guest_of, hub_of, number_of
from router.observe.hub_index import EventsError

MAP_SECONDS: Final = 0.25


async def operations(request: Request) -> Response:
    """Messages of all clients, for operators, as `hubex trace` tells them: by any id, or by sender, recipient and time;
    never a body. `notes` say what limits the answer."""
    if not guest_of(request).is_operator:
        raise Wrong(404, "Cette page est celle des exploitants.", "This page is for operators.")
    asked, config, notes = request.query_params, hub_of(request).parties.config, list[str]()
    if identifier := asked.get("id", ""):
        try:
            found = await asyncio.to_thread(by_id, config, identifier, notes.append)
        except EventsError as error:
            raise Wrong(502, f"Aucun journal ne peut être lu : {error}", f"No log can be read: {error}") from None
    else:
        parties, since_seconds = (asked.get("from", ""), asked.get("to", "")), number_of(request, "since", 600)
        try:
            found, cut = await asyncio.to_thread(by_parties, config, *parties, since_seconds)
        except EventsError as error:
            raise Wrong(
                502,
                f"Cette machine seulement : cherchez un identifiant, dans son journal. ({error})",
                f"This machine only: search an id, in its log. ({error})",
            ) from None
        if cut:
            notes.append(cut)
    return answer({"notes": notes, "messages": [_with_command(message) for message in reversed(found)]})


def _with_command(message: Traced) -> dict[str, Any]:
    which = f"show {message.distribution_id}" if message.distribution_id else "list"
    command = {"command": f"hubex parked {which}"} if message.outcome is State.PARKED else {}
    return {**msgspec.to_builtins(message), **command}


async def flows(request: Request) -> Response:
    """Messages between clients as server-sent events, four times a second: sender, recipient, state, how many."""
    guest_of(request)
    return EventStream(request, _flows(hub_of(request)))


async def _flows(hub: Hub) -> AsyncGenerator[bytes, None]:
    with hub.following.counted() as counts:
        while True:
            await asyncio.sleep(MAP_SECONDS)
            shown = [[*key, count] for key, count in counts.items()]
            counts.clear()
            yield b"data: %b\n\n" % orjson.dumps(shown) if shown else b": \n\n"
