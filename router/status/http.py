"""The HTTP server of `hubex run` and `hubex watch`: Starlette and uvicorn in their own thread.

No HTTP client can slow the hub down: by default connections are few, serve one request each, and
are closed after 5 s. An exception in a handler gives a 500 without details.
"""

import asyncio
import socket
import threading
from collections.abc import Sequence
from typing import Any, Final

import msgspec
import uvicorn
from prometheus_client import CollectorRegistry
from prometheus_client.exposition import choose_encoder
from starlette.applications import Starlette
from starlette.requests import Request
from starlette.responses import Response
from starlette.routing import Route
from uvicorn.protocols.http.h11_impl import H11Protocol

REQUEST_SECONDS: Final = 5.0
MOST_CONNECTIONS: Final = 16
REQUEST_HEAD_MAX_BYTES: Final = 64 * 1024
STOP_SECONDS: Final = 1.0
_HEADERS: Final = [
    ("Connection", "close"),
    ("Cache-Control", "no-store"),
    ("X-Content-Type-Options", "nosniff"),
]


class HttpServer:
    """An HTTP server that binds its port when created, and answers between `serve` and `stop`."""

    def __init__(
        self,
        host: str,
        port: int,
        *,
        most_connections: int = MOST_CONNECTIONS,
        request_seconds: float = REQUEST_SECONDS,
    ) -> None:
        """Bind the port, or raise OSError. Every connection is cut after `request_seconds`."""
        family, _, _, _, address = socket.getaddrinfo(
            host, port, type=socket.SOCK_STREAM, flags=socket.AI_PASSIVE
        )[0]
        self._socket = socket.socket(family)
        try:
            self._socket.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            self._socket.bind(address)
            self._socket.listen()
        except OSError:
            self._socket.close()
            raise
        self.port: int = self._socket.getsockname()[1]
        self._protocol = _limited_protocol(most_connections, request_seconds)
        self._running: tuple[uvicorn.Server, threading.Thread] | None = None

    def serve(self, routes: Sequence[Route]) -> None:
        """Start answering. Synchronous handlers may block: Starlette runs them in threads."""

        async def not_found(request: Request, error: Exception) -> Response:
            return json_response({"paths": [route.path for route in routes]}, 404)

        config = uvicorn.Config(
            Starlette(routes=routes, exception_handlers={404: not_found}),
            http=self._protocol,
            ws="none",
            lifespan="off",
            headers=_HEADERS,
            server_header=False,
            proxy_headers=False,
            h11_max_incomplete_event_size=REQUEST_HEAD_MAX_BYTES,
            # uvicorn would print the text of an exception, which may hold a value of a message.
            log_config=None,
            log_level="critical",
        )
        server = uvicorn.Server(config)
        thread = threading.Thread(
            target=lambda: asyncio.run(server.serve([self._socket])), name="hubex-http", daemon=True
        )
        self._running = server, thread
        thread.start()

    def stop(self) -> None:
        """Stop listening. Answers that are under way may be cut off."""
        if self._running is None:
            self._socket.close()
            return
        server, thread = self._running
        server.should_exit = server.force_exit = True
        thread.join(STOP_SECONDS)


def _limited_protocol(most_connections: int, request_seconds: float) -> type[H11Protocol]:
    """Return uvicorn's HTTP protocol with limits on the number and lifetime of connections.

    uvicorn's own limits apply only after a client has sent a whole request.
    """

    class Limited(H11Protocol):
        def connection_made(self, transport: asyncio.Transport) -> None:  # type: ignore[override]
            super().connection_made(transport)
            seconds = request_seconds if len(self.connections) <= most_connections else 0.0
            self._deadline = self.loop.call_later(seconds, transport.abort)

        def connection_lost(self, exc: Exception | None) -> None:
            self._deadline.cancel()
            super().connection_lost(exc)

    return Limited


def json_response(body: Any, status: int = 200) -> Response:
    return Response(msgspec.json.encode(body) + b"\n", status, media_type="application/json")


def metrics_route(registry: CollectorRegistry) -> Route:
    """Return the route of /metrics, which answers in the format that the scraper accepts."""

    def metrics(request: Request) -> Response:
        encode, content_type = choose_encoder(request.headers.get("accept", ""))
        return Response(encode(registry), headers={"Content-Type": content_type})

    return Route("/metrics", metrics)
