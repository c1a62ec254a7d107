"""The pages of `hubex watch`.

Every page needs `watch.token`, except the two for Prometheus and for probes. These name no client and no message.
"""

import asyncio
import hmac
import time
from collections.abc import Callable, Sequence
from contextlib import closing
from typing import Final, TypeVar

import msgspec
from prometheus_client import CollectorRegistry
from starlette.concurrency import run_in_threadpool
from starlette.requests import Request
from starlette.responses import Response
from starlette.routing import Route
from starlette.types import ASGIApp, Receive, Scope, Send

from router.settings.sections import ConfigError, WatchConfig
from router.status.http import json_response, metrics_route
from watch.api import WAIT_SECONDS_MAX, Events, Query, Summary
from watch.index import Index
from watch.listening import Listener
from watch.metrics import DayMetrics, WatchMetrics
from watch.store import LATE_SECONDS, PAIRS_MAX, Store

MOST_CONNECTIONS: Final = 64
REQUEST_SECONDS: Final = WAIT_SECONDS_MAX + 10.0
POLL_SECONDS: Final = 0.02
OPEN_PATHS: Final = ("/metrics", "/livez")

_T = TypeVar("_T")


class WatchPages:
    """Runs in the server's threads. Each request opens the store by itself."""

    def __init__(self, listener: Listener, metrics: WatchMetrics, open_store: Callable[[], Store]) -> None:
        self._listener, self._metrics, self._open_store = listener, metrics, open_store
        self.last_number = 0
        """The number of the newest stored event. The watch sets it, and requests that wait for an event poll it."""

    def routes(self) -> list[Route]:
        registry, of_clients = CollectorRegistry(), CollectorRegistry()
        of_clients.register(DayMetrics(self._open_store))
        registry.register(self._metrics)
        return [
            metrics_route(registry),
            Route("/metrics/clients", metrics_route(of_clients).endpoint),
            Route("/pairs", self._pairs),
            Route("/events", self._events),
            Route("/totals", self._totals),
            Route("/summary", self._summary),
            Route("/livez", self._livez),
        ]

    async def _events(self, request: Request) -> Response:
        asked = request.query_params
        try:
            query = msgspec.convert({**asked, "id": asked.getlist("id")}, Query, strict=False)
        except msgspec.ValidationError as error:
            return json_response({"error": str(error)}, 400)
        deadline = time.monotonic() + min(query.wait, WAIT_SECONDS_MAX)
        while query.after is not None and self.last_number <= query.after and time.monotonic() < deadline:  # noqa: ASYNC110
            await asyncio.sleep(POLL_SECONDS)
        return json_response(await run_in_threadpool(self._read, lambda store: _search(store, query)))

    def _totals(self, request: Request) -> Response:
        return json_response(self._read(lambda store: Index(store.database).totals()))

    def _summary(self, request: Request) -> Response:
        with closing(self._open_store()) as store:
            daily, inboxes = store.daily, list(store.unanswered.inboxes())
            found = Summary(
                self._listener.hears, daily.last_forwarded_at(), daily.minutes(), store.client_days(), inboxes
            )
        return json_response(found)

    def _pairs(self, request: Request) -> Response:
        pairs = self._read(lambda store: store.pairs(time.time()))
        vhosts = {self._listener.login.vhost: {"hears": self._listener.hears, "why": self._listener.why}}
        return json_response({"late_after_seconds": LATE_SECONDS, "most": PAIRS_MAX, "vhosts": vhosts, "pairs": pairs})

    async def _livez(self, request: Request) -> Response:
        return json_response({"alive": True})

    def _read(self, read: Callable[[Store], _T]) -> _T:
        with closing(self._open_store()) as store:
            return read(store)


def require_token(routes: Sequence[Route], settings: WatchConfig) -> list[Route]:
    """Return the routes, of which all but `OPEN_PATHS` answer 401 to a request without the token."""
    return [each if each.path in OPEN_PATHS else Route(each.path, _TokenCheck(each, settings)) for each in routes]


class _TokenCheck:
    """Reads the token for each request, so that a new one needs no restart. Without a token it refuses everybody."""

    def __init__(self, page: ASGIApp, settings: WatchConfig) -> None:
        self._page, self._settings = page, settings

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        page = self._page
        if not self._is_right(Request(scope).headers.get("authorization", "")):
            page = json_response({"error": "send `Authorization: Bearer <watch.token>`"}, 401)
            page.headers["WWW-Authenticate"] = "Bearer"
        await page(scope, receive, send)

    def _is_right(self, authorization: str) -> bool:
        scheme, _, token = authorization.partition(" ")
        try:
            return scheme.lower() == "bearer" and hmac.compare_digest(
                token.encode(), self._settings.pages_secret().encode()
            )
        except ConfigError:
            return False


def _search(store: Store, query: Query) -> Events:
    index = Index(store.database)
    if query.state:
        return index.find(store.unanswered.find_ids(query, time.time()))
    if query.after is not None:
        return index.following(query.after, query.most)
    return index.find(set(query.id)) if query.id else index.newest(query, time.time())
