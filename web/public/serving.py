"""The routes of /health and of the public list of recipients (the "annuaire").

These routes need no login, and any site's scripts may read them. All callers share one cached
result, which is computed in dedicated threads. Strangers can therefore neither load the broker nor
delay the other pages.
"""

import asyncio
import time
from collections import Counter
from collections.abc import Awaitable, Callable, Coroutine
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from html import escape
from typing import Any, Final

import orjson
from starlette.middleware import Middleware
from starlette.middleware.cors import CORSMiddleware
from starlette.requests import Request
from starlette.responses import HTMLResponse, RedirectResponse, Response
from starlette.routing import Route

from admin.health import fetch_health
from router.broker.listings import QueueDepth
from router.broker.management import ManagementError, Unreachable
from router.broker.monitor import Monitor, monitor_of
from router.core.directory.version import Content
from router.http_client import reused_connections
from router.phrases import phrase_of
from router.status.reasons import Why
from router.tasks import TaskScope
from web.public.annuaire import (
    CLIENTS_PATH,
    INVALID_PERIMETER,
    OPENAPI,
    PERIMETERS,
    Entry,
    entries_of,
)
from web.public.health import (
    HealthSnapshot,
    HealthStatus,
    fire_partners,
    national_health,
    queues_to_be_read,
)
from web.shared.causes import BrokerView
from web.shared.failures import log_failure
from web.shared.parties import Parties
from web.shared.requests import ApiError, answer, plain_page

SPECS_PATH: Final = "/annuaire/api/specs"
SERVICE: Final = "SAMU Hub Annuaire"
KEPT_SECONDS: Final = 3.0
TIMEOUT_SECONDS: Final = 4.0
"""The timeout of each query to the router or the broker.

It is short, so that a monitoring system gets the answer DOWN before its own timeout.
"""


def is_public(path: str) -> bool:
    """Return whether a URL path belongs to /health or to the public list of recipients."""
    return path == "/health" or path.startswith("/annuaire/")


class CachedResult[T]:
    """Shares one result among all callers until the result is `KEPT_SECONDS` old.

    Cancelling a caller does not cancel the computation.
    """

    def __init__(
        self,
        read: Callable[[], Coroutine[Any, Any, T]],
        clock: Callable[[], float] = time.monotonic,
    ) -> None:
        self._read = read
        self._clock = clock
        self._scope = TaskScope(partial(log_failure, "public pages"))
        self._task: asyncio.Task[T] | None = None
        self._ended_at = float("-inf")

    async def get(self) -> T:
        if self._task is None or (
            self._task.done() and self._clock() - self._ended_at >= KEPT_SECONDS
        ):
            self._task = self._scope.spawn(self._take())
        return await asyncio.shield(self._task)

    async def close(self) -> None:
        """Stop a computation that is still running."""
        await self._scope.cancel_tasks()

    async def _take(self) -> T:
        try:
            return await self._read()
        finally:
            self._ended_at = self._clock()


class Public:
    """Serves /health and the public list of recipients. Use it only on the event loop's thread."""

    def __init__(self, parties: Parties) -> None:
        """Raise ConfigError if the monitoring user's secret cannot be read."""
        self._parties = parties
        self._monitor = monitor_of(parties.config, TIMEOUT_SECONDS)
        self._threads = ThreadPoolExecutor(2, "hubex-public")
        self._entries = CachedResult(self._read_entries)
        self._health = CachedResult(self._read_health)

    def routes(self) -> list[Route]:
        pages: dict[str, Callable[[Request], Awaitable[Response]]] = {
            "/health": self._hub_health,
            "/annuaire/health": self._annuaire_health,
            CLIENTS_PATH: self._clients,
            f"{CLIENTS_PATH}/{{perimeter}}": self._clients,
            SPECS_PATH: _to_specs_page,
            f"{SPECS_PATH}/swagger": _specs_page,
            f"{SPECS_PATH}/openapi.json": _openapi,
        }
        # No cookie is read here, so a list of allowed origins would protect nothing.
        anybody = [Middleware(CORSMiddleware, allow_origins=["*"], allow_headers=["*"])]
        return [
            Route(path, page, methods=["GET", "OPTIONS"], middleware=anybody)
            for path, page in pages.items()
        ]

    async def close(self) -> None:
        """Stop computing the answers."""
        await self._entries.close()
        await self._health.close()

    async def _hub_health(self, _: Request) -> Response:
        return answer(await self._health.get())

    async def _annuaire_health(self, _: Request) -> Response:
        if await self._entries.get() is None:
            return answer({"status": HealthStatus.DOWN, "service": SERVICE}, 503)
        return answer({"status": HealthStatus.UP, "service": SERVICE})

    async def _clients(self, request: Request) -> Response:
        perimeter = request.path_params.get("perimeter")
        if perimeter not in (None, *PERIMETERS):
            return answer(INVALID_PERIMETER, 400)
        if (entries := await self._entries.get()) is None:
            raise ApiError(
                503, "L'annuaire n'a pas encore pu être lu.", "The directory could not be read yet."
            )
        return answer(
            [entry for entry in entries if perimeter is None or entry.perimeters[perimeter]]
        )

    async def _read_entries(self) -> list[Entry] | None:
        content = await self._parties.content_in_force()
        return None if content is None else entries_of(content, self._parties.config.hub.id)

    async def _read_health(self) -> dict[str, Any]:
        in_thread = asyncio.get_running_loop().run_in_executor
        report = in_thread(self._threads, fetch_health, self._parties.config.http, TIMEOUT_SECONDS)
        content = await self._parties.content_in_force() or Content()
        broker, shovels = await in_thread(self._threads, ask_broker, self._monitor, content)
        return national_health(HealthSnapshot(content, await report, broker, shovels))


@reused_connections()
def ask_broker(
    monitor: Monitor | None, content: Content
) -> tuple[BrokerView, frozenset[tuple[str, str]]]:
    """Query the broker for its part of a `HealthSnapshot`. Blocks.

    Return the broker's figures, and the vhost and name of each shovel that moves messages. If the
    broker cannot be asked, nothing is raised, and the `error` of the figures gives the reason.

    The function lists consumers, which costs the broker far less than listing all queues.
    """
    if monitor is None:
        return BrokerView(error=Why.NO_MONITOR()), frozenset()
    partners = {client.id for client in fire_partners(content)}
    queues = list[QueueDepth]()
    links = [link for link in content.links if link.client in partners and link.fetches]
    # Without a vhost no other question would show whether the broker answers.
    needs_connections = not content.vhosts or partners - {link.client for link in links}
    try:
        for vhost in (each.name for each in content.vhosts):
            counts = Counter(consumer.queue.name for consumer in monitor.consumers(vhost))
            counts.update(dict.fromkeys(queues_to_be_read(content, vhost), 0))
            queues += (QueueDepth(name, vhost, consumers=count) for name, count in counts.items())
        connected = frozenset(
            (each.vhost, each.user) for each in (monitor.connections() if needs_connections else ())
        )
        linked = {link.vhost for link in links}
        moving: set[tuple[str, str]] = set()
        for vhost in linked:
            moving.update((vhost, each.name) for each in monitor.shovels(vhost) if each.is_moving)
    except ManagementError as error:
        return BrokerView(
            error=phrase_of(error), is_unreachable=isinstance(error, Unreachable)
        ), frozenset()
    return BrokerView(connected, tuple(queues)), frozenset(moving)


async def _openapi(_: Request) -> Response:
    return answer(OPENAPI)


async def _to_specs_page(_: Request) -> Response:
    return RedirectResponse(f"{SPECS_PATH}/swagger", 302)


async def _specs_page(_: Request) -> Response:
    """Show the OpenAPI document as a plain page, at the URL of the national hub's Swagger UI."""
    paths = (
        f"<h2>GET {path}</h2><p>{escape(each['get']['summary'])}</p>"
        for path, each in OPENAPI["paths"].items()
    )
    links = ", ".join(f'<a href="{CLIENTS_PATH}/{name}">{name}</a>' for name in PERIMETERS)
    schemas = orjson.dumps(OPENAPI["components"]["schemas"], option=orjson.OPT_INDENT_2).decode()
    description = escape(OPENAPI["info"]["description"])
    content = f"""<h1>Annuaire</h1><p>{description}</p>{"".join(paths)}<p>{links}</p>
<h2><a href="{SPECS_PATH}/openapi.json">openapi.json</a></h2><pre>{escape(schemas)}</pre>"""
    return HTMLResponse(plain_page("Annuaire", content))
