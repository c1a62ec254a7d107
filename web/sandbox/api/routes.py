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
from web.sandbox.openapi import PromisedRoute, openapi
from web.sandbox.promised_answers import Failure, MessageDetail, MessagePage, Validation

_CHECKING: Final = {
    "pack": "The model pack; by default `v3`.",
    "lang": "The language of the findings: `fr`, the default, or `en`.",
}

ROUTES: Final = [
    Route("/api/me", me),
    Route("/api/errors", errors),
    Route("/api/names", names, methods=["POST"]),
    PromisedRoute(
        "/api/c/{client}/messages",
        messages,
        name="listMessages",
        summary="List the client's newest messages.",
        query={
            "words": "Text that a message's id, case id, model or parties must have.",
            "before": "The `at` of the last message of the previous page.",
        },
        answers={200: MessagePage},
    ),
    Route("/api/c/{client}/messages", publish, methods=["POST"]),
    PromisedRoute(
        "/api/c/{client}/messages/{id:path}",
        message,
        name="getMessage",
        summary="Get the state and the answers of one of the client's messages.",
        answers={200: MessageDetail},
    ),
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
    PromisedRoute(
        "/api/check",
        check,
        name="check",
        summary="Validate a message or a bare use case.",
        takes=bytes,
        query=_CHECKING,
        answers={200: Validation},
    ),
    PromisedRoute(
        "/api/convert",
        convert,
        name="convert",
        summary="Convert a valid message from JSON to XML, or from XML to JSON.",
        takes=bytes,
        query=_CHECKING,
        answers={200: str, 422: (Validation, Failure)},
    ),
    Route("/api/openapi.json", openapi),
]
