"""Each background task of the pages works again after an unexpected error."""

import asyncio
import inspect
import socket
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, nullcontext
from pathlib import Path
from typing import Any
from unittest.mock import AsyncMock, Mock

import pytest
from msgspec.structs import replace

from router.core.directory.clients import Client
from router.settings.config import load_config
from router.tasks import RECENT_SECONDS
from tests.support.virtual_time import run_in_virtual_time
from web import server
from web.sandbox.connection import mailboxes
from web.sandbox.connection.mailboxes import Mailboxes, ReaderState
from web.sandbox.connection.players import Player
from web.sandbox.messages.following import Following
from web.sandbox.messages.sent_copies import SentCopies
from web.sandbox.messages.store import MessageStore
from web.sandbox.recette.runner import Runner
from web.sandbox.robot import partner
from web.sandbox.robot.partner import Robots
from web.shared.parties import Parties, Party

GUEST, OTHER_GUEST, ROBOT, OTHER_ROBOT = (
    Party(Client(f"fr.health.{name}", test=True), "v", "v3", True) for name in "abcd"
)
PATIENT = "Dupont"


async def wait_for_ever(*_: object) -> None:
    await asyncio.Event().wait()


@pytest.fixture
def app(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Any:
    """Return the real application, with two robots, and a broker and a watch that stay silent."""
    for module in (mailboxes, partner):
        inboxes = Mock(arrived=0, next=wait_for_ever)
        monkeypatch.setattr(module, "client_login", Mock())
        monkeypatch.setattr(module, "as_in_force", AsyncMock())
        monkeypatch.setattr(module, "connected", lambda _: nullcontext(AsyncMock()))
        monkeypatch.setattr(module, "Inboxes", Mock(return_value=nullcontext(inboxes)))
    monkeypatch.setattr(Following, "_take_next", wait_for_ever)
    monkeypatch.setattr(SentCopies, "_consume", wait_for_ever)
    monkeypatch.setattr(Robots, "_all", AsyncMock(return_value=[ROBOT, OTHER_ROBOT]))
    monkeypatch.setattr(Mailboxes, "player", lambda *_: Player.PAGE)
    monkeypatch.setattr(server, "pack_folders", lambda _: {})
    monkeypatch.chdir(tmp_path)
    config = load_config(None, {})
    ihm = replace(
        config.ihm, file=tmp_path / "ihm.sqlite", vhosts=("v",), robots=(ROBOT.client.id,)
    )
    return server.application(replace(config, ihm=ihm))


@asynccontextmanager
async def running(app: Any) -> AsyncIterator[None]:
    """Enter the block after five seconds with two open pages. No task may outlive the block."""
    looked_at = app.state.sandbox.mailboxes.looked_at
    async with app.router.lifespan_context(app):
        with looked_at(GUEST), looked_at(OTHER_GUEST):
            await asyncio.sleep(5)
            yield
    assert asyncio.all_tasks() == {asyncio.current_task()}


async def liveness(app: Any) -> str:
    route = next(route for route in app.routes if route.path == "/livez")
    response = await route.endpoint(None)
    assert response.status_code == 200
    return str(response.body.decode())


def fail_once(monkeypatch: pytest.MonkeyPatch, owner: type, method: str) -> Mock:
    """Make the first call of a method fail, and return a mock that counts all calls."""
    original = getattr(owner, method)
    calls = Mock()

    def call(*arguments: object) -> Any:
        calls()
        if calls.call_count == 1:
            raise KeyError(PATIENT)
        return original(*arguments)

    async def call_in_task(*arguments: object) -> Any:
        return await call(*arguments)

    is_async = inspect.iscoroutinefunction(original)
    monkeypatch.setattr(owner, method, call_in_task if is_async else call)
    return calls


@pytest.mark.parametrize(
    ("part", "owner", "method"),
    (
        ("events", Following, "_take_next"),
        ("sent copies", SentCopies, "_consume"),
        ("history trimming", MessageStore, "trim"),
        ("acceptance runs", Runner, "_publish_often"),
        ("acceptance runs", Runner, "_keep_time"),
        ("robots", Robots, "_all"),
        ("robot", Robots, "_serve"),
        ("mailbox", Mailboxes, "_read"),
        ("mailbox attendant", Mailboxes, "player"),
    ),
)
def test_a_task_that_fails_once_is_reported_and_works_again(
    part: str,
    owner: type,
    method: str,
    app: Any,
    monkeypatch: pytest.MonkeyPatch,
    capfd: pytest.CaptureFixture[str],
) -> None:
    calls = fail_once(monkeypatch, owner, method)
    sandbox = app.state.sandbox

    async def scenario() -> None:
        async with running(app):
            assert calls.call_count > 1
            assert all(sandbox.mailboxes.reading(each).is_on for each in (GUEST, OTHER_GUEST))
            assert not any(sandbox.robots.trouble_of(each.name) for each in (ROBOT, OTHER_ROBOT))
            assert (await liveness(app)).startswith(f"ok\n{part} failed")
            await asyncio.sleep(RECENT_SECONDS)
            assert await liveness(app) == "ok\n"

    run_in_virtual_time(scenario())
    (logged,) = capfd.readouterr().err.splitlines()
    assert part in logged and "KeyError" in logged and PATIENT not in logged


def test_a_mailbox_and_a_robot_that_always_fail_do_not_disturb_the_others(
    app: Any, monkeypatch: pytest.MonkeyPatch
) -> None:
    logins: list[str] = []

    def login(config: object, client: Client, *_: object) -> None:
        if client in (GUEST.client, ROBOT.client):
            raise KeyError(PATIENT)
        logins.append(client.id)

    for module in (mailboxes, partner):
        monkeypatch.setattr(module, "client_login", login)
    sandbox = app.state.sandbox

    async def scenario() -> None:
        async with running(app):
            await asyncio.sleep(2 * RECENT_SECONDS)
            assert sandbox.mailboxes.reading(GUEST) == ReaderState(why="internal error (KeyError)")
            assert sandbox.robots.trouble_of(ROBOT.name) == "internal error (KeyError)"
            assert sandbox.mailboxes.reading(OTHER_GUEST).is_on
            assert not sandbox.robots.trouble_of(OTHER_ROBOT.name)
            answer = await liveness(app)
            assert "mailbox failed" in answer and "robot failed" in answer
            assert "fr.health" not in answer

    run_in_virtual_time(scenario())
    assert sorted(logins) == [OTHER_GUEST.client.id, OTHER_ROBOT.client.id]


def test_a_failed_read_of_the_directory_is_reported_and_repeated(
    app: Any, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(Parties, "_read", AsyncMock(side_effect=[KeyError, None]))

    async def scenario() -> None:
        async with running(app):
            with pytest.raises(KeyError):
                await app.state.hub.parties.directories()
            assert await app.state.hub.parties.directories() == {}
            assert "directory failed" in await liveness(app)

    run_in_virtual_time(scenario())


def test_an_error_in_a_handler_is_logged_without_its_text(
    app: Any, capfd: pytest.CaptureFixture[str]
) -> None:
    async def fail(_: object) -> None:
        raise KeyError(PATIENT)

    app.router.add_route("/fail", fail)
    http = server.http_server(app, "127.0.0.1", 0)

    async def ask(listening: socket.socket) -> bytes:
        async with asyncio.TaskGroup() as tasks:
            tasks.create_task(http.serve([listening]))
            reader, writer = await asyncio.open_connection(*listening.getsockname())
            writer.write(b"GET /fail HTTP/1.0\r\n\r\n")
            answer = await reader.read()
            writer.close()
            http.should_exit = True
        return answer

    with socket.create_server(("127.0.0.1", 0)) as listening:
        assert asyncio.run(ask(listening)).startswith(b"HTTP/1.1 500")
    logged = capfd.readouterr().err
    assert "KeyError" in logged and PATIENT not in logged
