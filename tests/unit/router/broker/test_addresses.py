"""A connection reaches the second address of a name whose first machine is switched off."""

import asyncio
import select
import socket
from collections.abc import Callable, Iterator
from contextlib import suppress

import pytest
import uvloop
from yarl import URL

from deploy.pki.fetching import download
from router import http_client
from router.amqp.reader import OFFERED_FRAME_BYTES, Inbound
from router.broker.connection import CONNECT_TIMEOUT_SECONDS, Link, ignore
from router.broker.management import Management
from router.broker.transport import NEXT_ADDRESS_SECONDS, FrameTransport
from tests.support.keep_alive_server import KeepAliveServer
from tests.support.waiting import PATIENCE_SECONDS


@pytest.fixture
def silent() -> Iterator[socket.socket]:
    """A listener that answers no attempt to connect, until the test accepts one connection."""
    with (
        socket.create_server(("127.0.0.1", 0), backlog=0) as listener,
        # Linux does not answer a connection for which the backlog has no room.
        socket.create_connection(listener.getsockname()),
    ):
        yield listener


def addresses_of(*listeners: socket.socket) -> list[tuple[object, ...]]:
    return [(each.family, each.type, 0, "", each.getsockname()) for each in listeners]


def runner_with(*listeners: socket.socket) -> asyncio.Runner:
    """Return a runner with a worker's event loop, on which `hub.example` has these addresses."""

    class Loop(uvloop.Loop):
        async def getaddrinfo(self, host: str, *more: object, **named: object) -> object:
            if host == "hub.example":
                return addresses_of(*listeners)
            return await super().getaddrinfo(host, *more, **named)

    return asyncio.Runner(loop_factory=Loop)


def amqp_peer(*listeners: socket.socket, later: Callable[[], None] = lambda: None) -> object:
    """Connect to a name that has these addresses, and return the peer."""

    async def connect() -> object:
        asyncio.get_running_loop().call_later(2 * NEXT_ADDRESS_SECONDS, later)
        transport = FrameTransport(Inbound(OFFERED_FRAME_BYTES, 0), print, print, print)
        async with asyncio.timeout(CONNECT_TIMEOUT_SECONDS):
            _, writer = await transport.create(URL("amqp://hub.example:5672/"))
        peer = writer.get_extra_info("peername")
        assert writer.get_extra_info("socket").getsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY)
        writer.close()
        await writer.wait_closed()
        return peer

    with runner_with(*listeners) as runner:
        return runner.run(connect())


def test_an_amqp_connection_reaches_the_second_address(silent: socket.socket) -> None:
    with socket.create_server(("127.0.0.1", 0)) as alive:
        assert amqp_peer(silent, alive) == alive.getsockname()


@pytest.mark.parametrize("refusing_addresses", (0, 1))
def test_an_amqp_connection_waits_for_a_slow_address_if_no_other_answers(
    silent: socket.socket, refusing_addresses: int
) -> None:
    with socket.socket() as refusing:
        refusing.bind(("127.0.0.1", 0))
        others = [refusing] * refusing_addresses
        peer = amqp_peer(silent, *others, later=lambda: silent.accept()[0].close())
    assert peer == silent.getsockname()


@pytest.mark.parametrize("turns", range(12))
def test_a_cancel_at_any_turn_after_the_second_address_has_won_ends_the_opening_and_its_socket(
    silent: socket.socket, turns: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("router.broker.transport.NEXT_ADDRESS_SECONDS", 0.01)

    async def open_and_cancel(alive: socket.socket) -> None:
        link = Link(URL("amqp://u:p@hub.example:5672/v"), 0, ignore, ignore, ignore)
        opening = asyncio.create_task(link.open())
        while not select.select([alive], [], [], 0)[0]:  # noqa: ASYNC110 - it counts turns
            await asyncio.sleep(0)
        for _ in range(turns):
            await asyncio.sleep(0)
        opening.cancel()
        # An opening that has missed the cancel goes on until its own timeout.
        await asyncio.wait([opening], timeout=CONNECT_TIMEOUT_SECONDS / 2)
        assert opening.cancelled()
        with alive.accept()[0] as peer, suppress(ConnectionResetError):
            peer.settimeout(PATIENCE_SECONDS)
            while await asyncio.to_thread(peer.recv, 100):
                pass

    with socket.create_server(("127.0.0.1", 0)) as alive, runner_with(silent, alive) as runner:
        runner.run(open_and_cancel(alive))


def test_http_requests_reach_the_second_address(
    silent: socket.socket, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(http_client, "ADDRESS_MAX_SECONDS", 0.5)
    with KeepAliveServer() as alive:
        found = addresses_of(silent, alive.socket)
        monkeypatch.setattr(socket, "getaddrinfo", lambda *_, **__: found)
        assert Management("http://hub.example", "u", "p").get("nodes") == {}
        assert download("http://pki.example/list.crl", "") == b"{}"
