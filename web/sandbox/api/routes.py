"""Lists the URLs of a client's API, each with its handler."""

from typing import Final

from starlette.routing import Route

from web.sandbox.api.cases import case
from web.sandbox.api.changes import stoppage, stream
from web.sandbox.api.checking import check, convert, packs
from web.sandbox.api.connection import choose_player, sheet
from web.sandbox.api.drafts import all_stories, draft, peers
from web.sandbox.api.errors import errors
from web.sandbox.api.guest import me, names
from web.sandbox.api.messages import message, messages
from web.sandbox.api.preview import preview
from web.sandbox.api.sending import acknowledge, publish

ROUTES: Final = [
    Route("/api/me", me),
    Route("/api/errors", errors),
    Route("/api/names", names, methods=["POST"]),
    Route("/api/c/{client}/messages", messages),
    Route("/api/c/{client}/messages", publish, methods=["POST"]),
    Route("/api/c/{client}/messages/{id:path}", message),
    Route("/api/c/{client}/messages/{id:path}/ack", acknowledge, methods=["POST"]),
    Route("/api/c/{client}/cases/{id:path}", case),
    Route("/api/c/{client}/player", choose_player, methods=["POST"]),
    Route("/api/c/{client}/stream", stream),
    Route("/api/c/{client}/stoppage", stoppage),
    Route("/api/c/{client}/peers", peers),
    Route("/api/c/{client}/draft", draft),
    Route("/api/c/{client}/preview", preview, methods=["POST"]),
    Route("/api/c/{client}/facts", sheet),
    Route("/packs", packs),
    Route("/api/stories", all_stories),
    Route("/api/check", check, methods=["POST"]),
    Route("/api/convert", convert, methods=["POST"]),
]
