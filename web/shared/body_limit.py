"""Limits the size of every request body.

No handler runs before the whole body has arrived and is known to be within the limit.
"""

import re
from typing import Final

from starlette.requests import ClientDisconnect, Request
from starlette.types import ASGIApp, Message, Receive, Scope, Send

from web.shared.requests import answer

LARGE_PATHS: Final = re.compile(
    r"/api/(check|convert|names)|/api/c/[^/]+/(messages|preview|robot/replay|recette/books)"
)
"""Paths whose body is a message, an acceptance book, or the ids of all parties on a page.

The hub's message size limit applies.
"""
RUN_PATHS: Final = re.compile(r"/api/c/[^/]+/recette/runs(/\w+)?")
RUN_MAX_BYTES: Final = 8192
"""The body limit for requests about an acceptance run, which may carry a tester's comment."""
OTHER_MAX_BYTES: Final = 512
"""The body limit for all other requests. The largest of them carries an invitation's token."""


class BodyLimit:
    """Middleware that answers 413 to a request whose body is too large.

    Starlette's own limit is not used, because it has no French text and lets the handler run.
    """

    def __init__(self, app: ASGIApp, max_message_bytes: int) -> None:
        self._app = app
        self._max_message_bytes = max_message_bytes

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        if scope["type"] != "http":
            return await self._app(scope, receive, send)
        limits = (LARGE_PATHS, self._max_message_bytes), (RUN_PATHS, RUN_MAX_BYTES)
        limit_bytes = next(
            (most for paths, most in limits if paths.fullmatch(scope["path"])), OTHER_MAX_BYTES
        )
        try:
            body = await _read_body(Request(scope, receive), limit_bytes)
        except ClientDisconnect:
            return None
        if body is None:
            error = {
                "fr": f"Le message dépasse {limit_bytes} octets.",
                "en": f"The message is larger than {limit_bytes} bytes.",
            }
            # Uvicorn discards the rest. Closing the connection instead could lose the answer to a
            # client still sending.
            return await answer({"error": error}, 413)(scope, receive, send)
        unread: list[Message] = [{"type": "http.request", "body": body}]

        async def replay() -> Message:
            return unread.pop() if unread else await receive()

        return await self._app(scope, replay, send)


async def _read_body(request: Request, limit_bytes: int) -> bytes | None:
    """Return the body, or None as soon as its announced or its real size is above the limit."""
    if int(request.headers.get("content-length", 0)) > limit_bytes:
        return None
    body = bytearray()
    async for piece in request.stream():
        body += piece
        if len(body) > limit_bytes:
            return None
    return bytes(body)
