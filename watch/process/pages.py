"""The HTTP endpoints of `hubex watch`.

Every endpoint needs the token of `watch.token_file`, except `OPEN_PATHS`. Those serve Prometheus
and the probes, and reveal nothing about any single message.
"""

import asyncio
import hmac
import time
from collections.abc import Callable, Sequence
from contextlib import closing
from math import inf
from pathlib import Path
from typing import Final

import msgspec
from starlette.concurrency import run_in_threadpool
from starlette.requests import Request
from starlette.responses import Response
from starlette.routing import Route
from starlette.types import ASGIApp, Receive, Scope, Send

from router.settings.sections import ConfigError, WatchConfig
from router.status.http import json_response, metrics_route
from watch.api import WAIT_SECONDS_MAX, EventsError, Query, WatchSummary
from watch.history.api import ANSWER_SECONDS
from watch.process.history_pages import HistoryPages
from watch.process.metrics import WatchFindings
from watch.process.search import search
from watch.process.store import FILE_ERRORS, Store, Unusable, is_damage

MOST_CONNECTIONS: Final = 64
REQUEST_SECONDS: Final = max(WAIT_SECONDS_MAX, ANSWER_SECONDS) + 10.0
POLL_SECONDS: Final = 0.02
OPEN_PATHS: Final = ("/metrics", "/livez", "/readyz")


class WatchPages:
    """The request handlers, run in the server's threads. Each request opens its own `Store`."""

    def __init__(self, findings: WatchFindings, file: Path) -> None:
        self._findings = findings
        self._file = file

    def routes(self) -> list[Route]:
        return [
            metrics_route(self._findings.registry),
            Route("/events", self._events),
            Route("/summary", lambda _: json_response(self._read(self._summarise))),
            *HistoryPages(self._findings, self._read).routes(),
            Route("/livez", self._livez),
            Route("/readyz", self._readyz),
        ]

    async def _events(self, request: Request) -> Response:
        parameters = request.query_params
        try:
            lists = {key: parameters.getlist(key) for key in ("id", "vhost")}
            query = msgspec.convert({**parameters, **lists}, Query, strict=False)
        except msgspec.ValidationError as error:
            return json_response({"error": str(error)}, 400)
        deadline = time.monotonic() + min(query.wait, WAIT_SECONDS_MAX)
        while (  # noqa: ASYNC110
            query.after is not None
            and self._findings.last_number <= query.after
            and time.monotonic() < deadline
        ):
            await asyncio.sleep(POLL_SECONDS)
        return json_response(
            await run_in_threadpool(self._read, lambda store: search(store, self._findings, query))
        )

    def _summarise(self, store: Store) -> WatchSummary:
        day = store.daily
        now = time.time()
        content = self._findings.content
        hears = self._findings.hears
        statuses = self._findings.statuses
        return WatchSummary(
            hears,
            day.last_forwarded_at(now),
            day.minutes(now),
            day.clients((client.id for client in (content.clients if content else ())), now),
            statuses,
            day.latency(now),
            store.index.numbering,
        )

    async def _livez(self, request: Request) -> Response:
        return json_response({"alive": True})

    async def _readyz(self, request: Request) -> Response:
        """Answer 200 once the watch has caught up with the stream for the first time.

        The watch stays ready while the broker is down, because `hubex trace` still needs it.
        """
        is_ready = self._findings.heard_at > -inf
        return json_response({"ready": is_ready}, 200 if is_ready else 503)

    def _read[T](self, read: Callable[[Store], T]) -> T:
        """Open the store and return the result of `read`. Raises EventsError.

        If the file is damaged, also ask the event loop to rebuild it.
        """
        try:
            with closing(Store(self._file)) as store:
                return read(store)
        except FILE_ERRORS as error:
            # The event loop notices an `Unusable` file by itself.
            if is_damage(error) and not isinstance(error, Unusable):
                self._findings.damage = str(error)
            raise EventsError(f"its file cannot be read: {error}") from None


def require_token(routes: Sequence[Route], settings: WatchConfig) -> list[Route]:
    """Wrap all routes but `OPEN_PATHS`, so that they answer 401 to a request without the token."""
    return [
        route if route.path in OPEN_PATHS else Route(route.path, _TokenCheck(route, settings))
        for route in routes
    ]


class _TokenCheck:
    """ASGI middleware that checks the bearer token, and turns an EventsError into a 503.

    It reads the configured token for each request, so a new token needs no restart. If no token is
    configured, it refuses every request.
    """

    def __init__(self, page: ASGIApp, settings: WatchConfig) -> None:
        self._page = page
        self._settings = settings

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        page = self._page
        if not self._has_valid_token(Request(scope).headers.get("authorization", "")):
            page = json_response({"error": "send `Authorization: Bearer <watch.token>`"}, 401)
            page.headers["WWW-Authenticate"] = "Bearer"
        try:
            await page(scope, receive, send)
        except EventsError as error:
            await json_response({"error": str(error)}, 503)(scope, receive, send)

    def _has_valid_token(self, authorization: str) -> bool:
        scheme, _, token = authorization.partition(" ")
        try:
            return scheme.lower() == "bearer" and hmac.compare_digest(
                token.encode(), self._settings.pages_secret().encode()
            )
        except ConfigError:
            return False
