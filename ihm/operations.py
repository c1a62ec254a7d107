"""The API of the pages about the whole hub: overview, search and map. None shows a message's content."""

import asyncio
from collections.abc import AsyncGenerator
from contextlib import suppress
from typing import Any, Final

import msgspec
import orjson
from starlette.requests import Request
from starlette.responses import Response

from admin.trace.search import by_id, by_parties
from admin.trace.story import Message as Traced
from admin.watch.api import EventsError
from admin.watch.state import State
from client.connect import ClientError
from ihm.event_stream import EventStream
from ihm.hub import Hub
from ihm.requests import ApiError, answer, guest_of, hub_of, number_of
from router.settings.strict import SettingsError

MAP_SECONDS: Final = 0.25
DIRECTORY_SECONDS: Final = 2.0


def _require_operator(request: Request) -> None:
    if not guest_of(request).is_operator:
        raise ApiError(404, "Cette page est celle des exploitants.", "This page is for operators.")


async def overview(request: Request) -> Response:
    """Return the figures of the whole hub, to operators only."""
    _require_operator(request)
    hub = hub_of(request)
    # The page matters most when the broker is away. Then the vhosts are those that were last read.
    with suppress(ClientError, SettingsError, TimeoutError):
        await asyncio.wait_for(hub.parties.directories(), DIRECTORY_SECONDS)
    return answer(await asyncio.to_thread(hub.overview.figures, [vhost.name for vhost in hub.parties.vhosts]))


async def operations(request: Request) -> Response:
    """Search the messages of all clients as `hubex trace` does, for operators only. `notes` say what is missing."""
    _require_operator(request)
    asked, config, notes = request.query_params, hub_of(request).parties.config, list[str]()
    if identifier := asked.get("id", ""):
        try:
            found = await asyncio.to_thread(by_id, config, identifier, notes.append)
        except EventsError as error:
            raise ApiError(502, f"Aucun journal ne peut être lu : {error}", f"No log can be read: {error}") from None
    else:
        parties, since_seconds = (asked.get("from", ""), asked.get("to", "")), number_of(request, "since", 600)
        try:
            found, cut = await asyncio.to_thread(by_parties, config, *parties, since_seconds)
        except EventsError as error:
            raise ApiError(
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
    """Stream the flows between clients as server-sent events, four times a second: sender, recipient, state, count."""
    guest_of(request)
    return EventStream(request, _flows(hub_of(request)))


async def _flows(hub: Hub) -> AsyncGenerator[bytes, None]:
    with hub.following.counted() as counts:
        while True:
            await asyncio.sleep(MAP_SECONDS)
            shown = [[*key, count] for key, count in counts.items()]
            counts.clear()
            yield b"data: %b\n\n" % orjson.dumps(shown) if shown else b": \n\n"
