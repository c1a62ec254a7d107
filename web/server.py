"""The web server that `hubex ihm` runs.

This module puts together the pages of three audiences: the hub's operators (`operators/`), software
vendors who test their clients (`sandbox/`), and the public (`public/`).
"""

import asyncio
import logging
import sqlite3
import sys
import time
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager
from functools import partial
from importlib.resources import files
from pathlib import Path
from typing import Final
from urllib.parse import urlsplit

import uvicorn
from starlette.applications import Starlette
from starlette.middleware import Middleware
from starlette.middleware.gzip import GZipMiddleware
from starlette.requests import Request
from starlette.responses import FileResponse, Response
from starlette.routing import Mount, Route
from starlette.types import ASGIApp, Message, Receive, Scope, Send
from yarl import URL

from router.broker.monitor import monitor_of
from router.core.directory.version import ChangeKind, Version
from router.settings.config import Config
from router.settings.pack_folders import pack_folders
from router.tasks import RestartedParts, TaskScope
from web.operators import operations, report
from web.operators.counters import SharedCounters
from web.operators.overview import Overview
from web.public.serving import Public, is_public
from web.sandbox.api import routes as client_api
from web.sandbox.connection.mailboxes import Mailboxes
from web.sandbox.connection.players import Players
from web.sandbox.messages.following import Following
from web.sandbox.messages.sent_copies import SentCopies
from web.sandbox.messages.store import MessageStore
from web.sandbox.recette import api as recette_api
from web.sandbox.recette.ack_check import AckCheck
from web.sandbox.recette.cutting import Cutter, Cutting
from web.sandbox.recette.runner import Runner
from web.sandbox.recette.store import RunStore
from web.sandbox.robot import api as robot_api
from web.sandbox.robot.partner import Robots
from web.sandbox.specs import serving
from web.sandbox.specs.site import SpecsSite
from web.sandbox.state import Sandbox
from web.shared import error_answers
from web.shared.access import Access
from web.shared.body_limit import BodyLimit
from web.shared.client_paths import ClientPaths
from web.shared.failures import divert_exception, log_failure, public_faults
from web.shared.fairness import SWITCH_SECONDS
from web.shared.hub import Hub
from web.shared.login import CALLBACK, LoginRoutes
from web.shared.parties import Parties
from web.shared.signed_invitations import signing_key
from web.shared.static_files import CompressedFiles

PAGES: Final = Path(str(files("web") / "pages"))
VENDOR: Final = Path(str(files("web") / "vendor"))
TRIM_SECONDS: Final = 60.0
STOP_SECONDS: Final = 3
HEADERS: Final = {
    b"content-security-policy": (
        b"default-src 'self'; img-src 'self' data:; frame-ancestors 'none'; base-uri 'none'"
    ),
    b"x-content-type-options": b"nosniff",
    b"referrer-policy": b"no-referrer",
    b"cache-control": b"no-cache",
}


class SecurityMiddleware:
    """Middleware that adds security headers and refuses cross-site requests."""

    def __init__(self, app: ASGIApp, address: str) -> None:
        self._app = app
        # Normalise the address as a browser does: lower case, and without the default port.
        self._origin = str(URL(address))

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        async def send_with_headers(message: Message) -> None:
            if message["type"] == "http.response.start":
                own = dict(message["headers"])  # a report has a policy of its own
                message["headers"] = [
                    *message["headers"],
                    *(each for each in HEADERS.items() if each[0] not in own),
                ]
            await send(message)

        if scope["type"] == "http" and _is_foreign(Request(scope), self._origin):
            await Response("This page belongs to another site.\n", 403)(
                scope, receive, send_with_headers
            )
        else:
            await self._app(scope, receive, send_with_headers)


def _is_foreign(request: Request, own_origin: str) -> bool:
    """Return whether a page of another site made the request, going by its Origin header.

    A request without that header is allowed, because browsers omit the header only for reads. The
    login callback and the public API are allowed from any site.
    """
    # The login callback comes from the identity provider's site. Its `state` protects it.
    if request.scope["path"] == CALLBACK:
        return False
    if is_public(request.scope["path"]):
        return False
    origin = request.headers.get("origin")
    if origin in (None, own_origin):
        return False
    # Host is only the second choice, because a proxy may put its upstream's address there.
    return urlsplit(origin).netloc != request.headers.get("host")


async def _alive(parts: RestartedParts, _: Request) -> Response:
    """Answer the liveness probe with "ok", and a line for each part that has failed recently.

    The status stays 200, because a restart of the process would interrupt the parts that work.
    """
    return Response("\n".join(["ok", *public_faults(parts)]) + "\n")


async def _page(request: Request) -> Response:
    """Serve the single-page application, which renders whatever its URL names."""
    return FileResponse(PAGES / "index.html")


def application(config: Config, cutter: Cutter | None = None) -> Starlette:
    """Build the web application with all its routes and background tasks.

    Only a demo gives a `cutter`. Raises SettingsError if the configuration, its packs or its
    database file are unusable.
    """
    access = Access(config.ihm.file, partial(signing_key, config))
    message_store = MessageStore(config.ihm.file)
    parts = RestartedParts(log_failure)
    parties = Parties(config, parts)
    public = Public(parties)
    players = Players(config.ihm.file)
    following = Following(parties, message_store, access)
    mailboxes = Mailboxes(parties, message_store, players, parts)
    robots = Robots(parties, message_store, parts)
    recette = Runner(RunStore(config.ihm.file), parties, robots, message_store)
    ack_check = AckCheck(recette, parties)
    parties.before_use = partial(
        _forget_former_holders, config, access, message_store, recette.store
    )
    folders = pack_folders(config.packs.folder)
    packs_by_name = {name: parties.pack_files.load(name)[1] for name in folders}

    @asynccontextmanager
    async def lifespan(_: Starlette) -> AsyncIterator[None]:
        jobs: dict[str, Callable[[], Awaitable[None]]] = {
            "events": following.run,
            "acceptance runs": recette.run,
            "acknowledgement checks": ack_check.run,
            "history trimming": partial(_trim_often, message_store),
        }
        if config.ihm.vhosts:
            jobs["sent copies"] = SentCopies(parties, message_store).run
        if config.ihm.robots:
            jobs["robots"] = robots.run
        if cutter is not None:
            jobs["cuts"] = Cutting(cutter, recette, parties, robots, parts).run

        tasks = TaskScope(partial(parts.failed, "pages"))
        for part, job in jobs.items():
            tasks.spawn_forever(parts.run(part, job))
        try:
            yield
        finally:
            await tasks.cancel_tasks()
            await mailboxes.close()
            await public.close()
            await parties.close()
            players.close()
            recette.store.close()
            message_store.close()
            access.close()

    app = Starlette(
        routes=[
            Route("/livez", partial(_alive, parts)),
            *client_api.ROUTES,
            *operations.ROUTES,
            *report.ROUTES,
            *robot_api.ROUTES,
            *LoginRoutes(config).routes(),
            *public.routes(),
            *recette_api.ROUTES,
            *serving.ROUTES,
            Mount("/pages", CompressedFiles(directory=PAGES)),
            Mount("/vendor", CompressedFiles(directory=VENDOR)),
            *(
                Mount(f"/packs/{name}", CompressedFiles(directory=folder))
                for name, folder in folders.items()
            ),
            *(Route(path, _page) for path in ("/", "/c/{rest:path}", "/verifier", "/exploitation")),
            *(Route(path, _page) for path in ("/exploitation/messages", "/recette/{rest:path}")),
            Route("/exploitation/rapport", _page),
        ],
        middleware=[
            Middleware(ClientPaths),
            Middleware(SecurityMiddleware, config.ihm.address),
            Middleware(BodyLimit, config.delivery.max_message_bytes),
            # The default level, 9, takes over twice as long, and saves only 4 % of a long list.
            Middleware(GZipMiddleware, minimum_size=1000, compresslevel=6),
        ],
        exception_handlers=error_answers.HANDLERS,
        lifespan=lifespan,
    )

    # Each folder's handlers find their own state here, so no folder imports another audience.
    app.state.hub = Hub(parties, access)
    app.state.overview = Overview(config, monitor_of(config))
    app.state.counters = SharedCounters(config)
    app.state.sandbox = Sandbox(parties, message_store, mailboxes, robots, following, packs_by_name)
    app.state.robots = robots
    app.state.recette = recette
    app.state.ack_check = ack_check
    app.state.can_cut = cutter is not None
    app.state.specifications = SpecsSite(config, parties.vhosts)
    return app


def _forget_former_holders(
    config: Config, access: Access, message_store: MessageStore, store: RunStore, version: Version
) -> None:
    """Delete the stored data that a new version of the directory makes private.

    A removed client's id may be given to another organisation, so the invitations, acceptance runs
    and message bodies of the id's former holder are deleted. So are the bodies of every client that
    is not a test client of the sandbox.
    """
    access.withdraw(removed_at := version.removed_at)
    ended = {
        change.name: change.at.timestamp()
        for change in version.changes
        if change.did is not ChangeKind.CHANGED and change.name in removed_at
    }
    store.forget(ended)
    outside = (
        each.id
        for each in version.content.clients
        if not (each.test and any(map(each.is_on, config.ihm.vhosts)))
    )
    message_store.forget_contents(ended | dict.fromkeys(outside, float("inf")))


async def _trim_often(message_store: MessageStore) -> None:
    """Delete old messages from the message store every minute, until cancelled."""
    while True:
        try:
            message_store.trim(time.time())
        except sqlite3.Error:
            pass  # busy, or a full disk: a guest who sends a message will see the error
        await asyncio.sleep(TRIM_SECONDS)


def http_server(app: Starlette, host: str, port: int) -> uvicorn.Server:
    """Return a server that never logs the text of an exception, which may quote a message."""
    for logger in ("uvicorn.error", "asyncio"):
        logging.getLogger(logger).addFilter(divert_exception)
    settings = uvicorn.Config(
        app,
        host=host,
        port=port,
        timeout_graceful_shutdown=STOP_SECONDS,
        log_level="warning",
        access_log=False,
        server_header=False,
    )
    return uvicorn.Server(settings)


def serve(config: Config, cutter: Cutter | None = None) -> None:
    """Serve until SIGTERM or SIGINT. Raises SettingsError."""
    server = http_server(application(config, cutter), config.ihm.host, config.ihm.port)
    sys.setswitchinterval(SWITCH_SECONDS)
    server.run()
