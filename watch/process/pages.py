"""The HTTP endpoints of `hubex watch`.

Every endpoint needs the token of `watch.token_file`, except `OPEN_PATHS`. Those serve Prometheus
and the probes, and reveal nothing about any single message.
"""

import asyncio
import hmac
import time
from collections.abc import Callable, Sequence
from contextlib import closing
from itertools import islice
from math import inf
from operator import attrgetter
from pathlib import Path
from typing import Any, Final

import msgspec
from msgspec.structs import replace
from starlette.concurrency import run_in_threadpool
from starlette.requests import Request
from starlette.responses import Response
from starlette.routing import Route
from starlette.types import ASGIApp, Receive, Scope, Send

from router.core.directory.version import Content
from router.settings.sections import ConfigError, WatchConfig
from router.status.http import json_response, metrics_route
from watch.api import (
    IDS_MAX,
    OVERDUE,
    WAIT_SECONDS_MAX,
    WAITING,
    Events,
    EventsError,
    Query,
    Summary,
)
from watch.process.history_pages import HistoryPages
from watch.process.metrics import Findings
from watch.process.store import FILE_ERRORS, Store, Unusable, is_damage
from watch.traces.index import DAY_SECONDS
from watch.traces.parties import PARTIES, party_test

MOST_CONNECTIONS: Final = 64
REQUEST_SECONDS: Final = WAIT_SECONDS_MAX + 10.0
POLL_SECONDS: Final = 0.02
OPEN_PATHS: Final = ("/metrics", "/livez", "/readyz")

_FIELDS: Final = ("id", "sender", "client", "recipient", "use_case", "at")
_MessageTest = Callable[[dict[str, Any]], bool]


class WatchPages:
    """The request handlers, run in the server's threads. Each request opens its own `Store`."""

    def __init__(self, findings: Findings, file: Path) -> None:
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
            query = msgspec.convert(
                {**parameters, "id": parameters.getlist("id")}, Query, strict=False
            )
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
            await run_in_threadpool(self._read, lambda store: self._search(store, query))
        )

    def _search(self, store: Store, query: Query) -> Events:
        index = store.index
        now = time.time()
        content = self._findings.content or Content(())
        if query.state:
            found = self._in_state(store, query, _message_test(query, content, now))
        elif query.after is not None:
            return index.following(query.after, query.most)
        else:
            found = index.find(set(query.id)) if query.id else index.newest(query, now, content)
        return replace(found, coverage=index.coverage(now, self._findings.hears))

    def _in_state(self, store: Store, query: Query, passes: _MessageTest) -> Events:
        """Return the events of the messages in the query's state, and those of their answers."""
        judgement = self._findings.judgement
        rowids = set(judgement.late if query.state == OVERDUE else judgement.awaited)
        judged = (
            attrgetter(*_FIELDS)(each) for each in store.waiting.all() if each.rowid in rowids
        )
        rows = judged if query.state in (OVERDUE, WAITING) else store.waiting.failed()
        messages = filter(passes, (dict(zip(_FIELDS, row, strict=True)) for row in rows))
        newest = list(islice(messages, IDS_MAX))
        keys = {(each["id"], each["recipient"]) for each in newest}
        ids = {identifier for identifier, _ in keys}
        # A message stays in the hub for a day at most, so it has no older events.
        since = min((each["at"] for each in newest), default=inf) - DAY_SECONDS
        found = store.index.find(ids, since)
        # One id may have gone to several recipients. An undecoded message's event names none.
        keys |= {(identifier, "") for identifier in ids}
        own = [
            each
            for each in found.events
            if each.event.references or (each.event.distribution_id, each.event.recipient) in keys
        ]
        return replace(found, events=own)

    def _summarise(self, store: Store) -> Summary:
        day = store.daily
        now = time.time()
        content = self._findings.content
        hears = self._findings.hears
        statuses = self._findings.statuses
        return Summary(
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


def _message_test(query: Query, content: Content, now: float) -> _MessageTest:
    """Return a test of whether a message passes the filters by id, party, time and use case."""
    parties = [
        (party_test(getattr(query, key), content), fields)
        for key, fields in PARTIES.items()
        if getattr(query, key)
    ]

    def passes(message: dict[str, Any]) -> bool:
        return (
            (not query.id or message["id"] in query.id)
            and all(any(means(message[field]) for field in fields) for means, fields in parties)
            and (query.until or -inf) <= now - message["at"] <= (query.since or inf)
            and query.use_case in ("", message["use_case"])
        )

    return passes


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
