"""The time of each request of the pages that needs no broker, for a nation and ten times that.

The pages are handed the directory, and ask a served watch. Min is the time of a repeated request,
and Max usually that of the first one.
"""

import asyncio
import gzip
import json
import socket
import threading
import time
from collections.abc import Iterator
from contextlib import ExitStack, closing
from datetime import UTC, datetime
from functools import cache
from http.client import HTTPConnection
from pathlib import Path
from typing import Final

import pytest
import uvicorn
from msgspec import Struct
from pytest_benchmark.fixture import BenchmarkFixture

from bench.micro import history, nation, traces
from bench.micro.served import ROUNDS, served
from router.core.directory.version import Version, next_version
from router.observe.events import MessageEvent
from router.settings.config import Config, load_config
from watch.history.calendar import day_of
from web.sandbox.messages.store import MessageStore
from web.server import application
from web.shared.access import Access

EVENTS_PER_CLIENT: Final = 20
OWN: Final = "/api/c/{client}"
GETS: Final = (
    *("/", "/livez", "/pages/look.css", "/api/login", "/api/me", "/api/stories", "/packs"),
    *("/health", "/annuaire/health", "/annuaire/api/clients", "/annuaire/api/clients/15-15"),
    *("/api/overview", "/api/overview/counters", "/api/report?since=30d", "/api/errors?since=30d"),
    *(
        f"/api/report?since=30d&table={name}"
        for name in ("clients", "outages", "errors", "trial_errors")
    ),
    *("/api/operations?since=2592000", "/api/operations?id={id}"),
    *("/api/operations?since=2592000&state=refused", "/api/openapi.json", "/rapport/"),
    *("/specs/", "/specs/data/protocol.json", "/specs/data/v2-v3.json"),
    *(f"/specs/data/v3/{name}.json" for name in ("models", "codes", "asyncapi")),
    *(f"{OWN}/{name}" for name in ("peers", "facts", "kit", "robot", "stoppage", "messages")),
    *(f"{OWN}/{name}" for name in ("messages?words=nobody", "messages/{id}", "cases/{case}")),
    f"{OWN}/draft?to={nation.ROBOT}&story=fire-call&case={{case}}",
    *(f"{OWN}/recette{name}" for name in ("", "/runs/{run}", "/report.html?run={run}")),
)
POSTS: Final = ("/api/check", "/api/convert", f"{OWN}/preview")
"""The requests whose body is a message."""


class Visitor(Struct):
    """An operator who is also the sandbox's guest. `names` fill the gaps in a request's path."""

    port: int
    token: str
    names: dict[str, str]

    def ask(self, path: str, body: bytes | None = None) -> bytes:
        """Send a GET, or a POST of `body`, and accept a compressed answer as a browser does."""
        headers = {"Authorization": f"Bearer {self.token}", "Accept-Encoding": "gzip"}
        with closing(HTTPConnection("127.0.0.1", self.port)) as connection:
            method = "GET" if body is None else "POST"
            connection.request(method, path.format_map(self.names), body, headers)
            answer = connection.getresponse()
            content = answer.read()
        assert answer.status == 200, content
        return gzip.decompress(content) if answer.getheader("Content-Encoding") else content


def fill_sandbox(file: Path, count: int) -> MessageEvent:
    """Store `count` events in the pages' message store, and return the guest's only message."""
    events = list(traces.make_events(count))
    first = events[0]
    first.vhost = nation.VHOST
    first.client = first.sender = nation.GUEST
    with closing(MessageStore(file)) as store:
        store.take(events)
    return first


def serve(stack: ExitStack, config: Config) -> int:
    """Serve the pages without their background tasks, and return their port."""
    listening = stack.enter_context(socket.create_server(("127.0.0.1", 0)))
    # The application's databases belong to the thread that first calls this.
    app = cache(lambda: application(config))
    server = uvicorn.Server(
        uvicorn.Config(app, factory=True, lifespan="off", ws="none", log_config=None)
    )

    async def run() -> None:
        await server.serve([listening])
        async with app().router.lifespan_context(app()):
            pass  # its end closes the databases

    thread = threading.Thread(target=lambda: asyncio.run(run()))
    thread.start()
    stack.callback(thread.join)
    stack.callback(setattr, server, "should_exit", True)
    return int(listening.getsockname()[1])


@pytest.fixture(scope="module", params=nation.SIZES)
def clients(request: pytest.FixtureRequest) -> int:
    return int(request.param)


@pytest.fixture(scope="module")
def visitor(clients: int, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Visitor]:
    folder = tmp_path_factory.mktemp("pages")
    version = next_version(None, nation.content(clients), by="bench", at=datetime.now(UTC))

    async def directory_in_force(_: Config) -> Version:
        return version

    watch_file = folder / "watch.sqlite"
    history.fill(watch_file, day_of(time.time()), 30, history.directory_of(clients))
    traces.fill(watch_file, EVENTS_PER_CLIENT * clients)
    with ExitStack() as stack:
        patch = stack.enter_context(pytest.MonkeyPatch.context())
        patch.setattr("web.shared.parties.directory_in_force", directory_in_force)
        stack.enter_context(served(watch_file, folder, version.content))
        with (folder / "hubex.toml").open("a") as settings:
            settings.write(stack.enter_context(nation.absent_hub()))
            settings.write(f'[ihm]\nvhosts = ["{nation.VHOST}"]\nrobots = ["{nation.ROBOT}"]\n')
        config = load_config(folder / "hubex.toml", {})
        own = fill_sandbox(config.ihm.file, EVENTS_PER_CLIENT * clients)
        with closing(Access(config.ihm.file, lambda: b"")) as access:
            token = access.invite("alice", (nation.GUEST,), is_operator=True)

        names = {"client": nation.GUEST, "id": own.distribution_id, "case": own.case_id}
        visitor = Visitor(serve(stack, config), token, names)
        book = json.loads(visitor.ask(f"{OWN}/recette"))["books"][0]["key"]
        order = json.dumps({"book": book, "number": 0, "is_skipped": True}).encode()
        names["run"] = json.loads(visitor.ask(f"{OWN}/recette/runs", order))["id"]
        yield visitor


@pytest.mark.parametrize("path", [*GETS, *POSTS])
def test_benchmark_times_a_request_of_the_pages(
    benchmark: BenchmarkFixture, clients: int, visitor: Visitor, path: str
) -> None:
    draft = f"{OWN}/draft?to={nation.ROBOT}&story=fire-call"
    body = visitor.ask(draft) if path in POSTS else None
    benchmark.group = f"pages, {clients} clients"
    benchmark.name = path
    benchmark.pedantic(visitor.ask, (path, body), rounds=ROUNDS)  # type: ignore[no-untyped-call]


def test_benchmark_times_the_names_of_all_clients(
    benchmark: BenchmarkFixture, clients: int, visitor: Visitor
) -> None:
    body = "\n".join(nation.client_ids(clients)).encode()
    benchmark.group = f"pages, {clients} clients"
    benchmark.name = "/api/names"
    benchmark.pedantic(visitor.ask, ("/api/names", body), rounds=ROUNDS)  # type: ignore[no-untyped-call]
