"""Keeps a client's name in one piece in the API's addresses, although a vhost may have a slash.

The server decodes a path before it is routed, so `%2F` would end the name.
"""

from typing import Final
from urllib.parse import unquote

from starlette.requests import HTTPConnection
from starlette.types import ASGIApp, Receive, Scope, Send

_PREFIX: Final = b"/api/c/"


class ClientPaths:
    """Middleware that leaves the name after `/api/c/` encoded. `client_name` decodes it."""

    def __init__(self, app: ASGIApp) -> None:
        self._app = app

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        raw_path: bytes = scope.get("raw_path") or b""
        if raw_path.startswith(_PREFIX):
            name, slash, rest = raw_path.removeprefix(_PREFIX).partition(b"/")
            path = (_PREFIX + name + slash).decode("ascii") + unquote(rest)
            scope = {**scope, "path": path}
        await self._app(scope, receive, send)


def client_name(request: HTTPConnection) -> str:
    """Return the `client@vhost` that a request's address names."""
    return unquote(request.path_params["client"])
