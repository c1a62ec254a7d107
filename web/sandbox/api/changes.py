"""The API that streams the changes of a client's messages and state to an open page."""

import asyncio
from collections.abc import AsyncGenerator
from contextlib import ExitStack
from typing import Final

import msgspec
from starlette.requests import Request
from starlette.responses import Response

from router.phrases import translated
from web.sandbox.api.event_stream import ServerSentEvents
from web.sandbox.state import Sandbox, sandbox_of
from web.shared.fairness import turn
from web.shared.parties import Party
from web.shared.requests import answer, party_of

PING_SECONDS: Final = 15.0
TOGETHER_SECONDS: Final = 0.25
"""The pause after an update of the event stream.

Changes during the pause are sent together, so that even in a flood a page is redrawn only once.
"""


async def stream(request: Request) -> Response:
    """Stream a client's changes as server-sent events.

    `messages` events have their change number as id. `state` events say whether the page or the
    vendor's software acts as the client, whether the page reads the client's inboxes, and whether
    the hub's events are arriving.
    """
    party = await party_of(request)
    shown = request.headers.get("last-event-id") or request.query_params.get("after", "")
    number = int(shown) if shown.isdecimal() else sandbox_of(request).message_store.last_change
    return ServerSentEvents(request, _changes(sandbox_of(request), party, number))


async def stoppage(request: Request) -> Response:
    """Return `why` the hub passes no message, which is null if it passes them.

    A page asks only while a message waits: another machine's router may stand in for this one.
    """
    await party_of(request)
    sandbox = sandbox_of(request)
    return answer({"why": await sandbox.passing.why_not(sandbox.parties.config.http)})


async def _changes(sandbox: Sandbox, party: Party, number: int) -> AsyncGenerator[bytes]:
    """Yield the server-sent events for a party's changes after change `number`, for ever."""
    last_state: object = None
    with ExitStack() as stack:
        # The page lists the messages of all the client's vhosts, so it reads all their inboxes.
        for each in await sandbox.parties.of(party.client.id):
            if each.vhost == party.vhost or (
                party.playable and each.client.receives_on(each.vhost)
            ):
                stack.enter_context(sandbox.mailboxes.looked_at(each))
        while True:
            more = sandbox.message_store.more
            player = sandbox.mailboxes.player(party)
            reading = sandbox.mailboxes.reading(party)
            unheard = translated(sandbox.following.why) if sandbox.following.why else None
            state = {"player": player, "reading": reading, "hub": unheard}
            if state != last_state:
                last_state = state
                yield b"event: state\ndata: %b\n\n" % msgspec.json.encode(state)
            async with turn((_changes, party.client.id)):
                changed = sandbox.message_store.lists.changed_since(
                    number, party.vhost, party.client.id
                )
                changed = sandbox.message_store.with_namesakes(changed, party.client.id)
            # Skip past other clients' changes too, so that they are not scanned again.
            number = changed[-1].changed if changed else sandbox.message_store.last_change
            if changed:
                yield b"event: messages\nid: %d\ndata: %b\n\n" % (
                    number,
                    msgspec.json.encode(changed),
                )
                await asyncio.sleep(TOGETHER_SECONDS)
                continue
            try:
                await asyncio.wait_for(more.wait(), PING_SECONDS)
            except TimeoutError:
                yield b": still here\n\n"
