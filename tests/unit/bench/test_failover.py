"""Tests how the load generator reaches a hub that has several addresses."""

import asyncio
import socket
from itertools import islice

import pytest

from bench.amqp import Address
from router.amqp.reader import OFFERED_FRAME_BYTES, Inbound
from router.broker.connection import CONNECT_TIMEOUT_SECONDS
from router.broker.transport import FrameTransport


async def peer_of(address: Address) -> object:
    transport = FrameTransport(Inbound(OFFERED_FRAME_BYTES, 0), print, print, print)
    async with asyncio.timeout(CONNECT_TIMEOUT_SECONDS):
        _, writer = await transport.create(address.url("user", ""))
    peer = writer.get_extra_info("peername")
    writer.close()
    await writer.wait_closed()
    return peer


def test_the_generator_connects_to_the_second_address_when_the_first_is_silent(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    with (
        socket.create_server(("127.0.0.1", 0), backlog=0) as silent,
        # Linux does not answer a connection for which the backlog has no room.
        socket.create_connection(silent.getsockname()),
        socket.create_server(("127.0.0.1", 0)) as alive,
    ):
        found = [(each.family, each.type, 0, "", each.getsockname()) for each in (silent, alive)]
        monkeypatch.setattr(socket, "getaddrinfo", lambda *_: found)
        hub = Address("mq.example.org", 5672, "vhost", fails_over=True)
        assert asyncio.run(peer_of(hub)) == alive.getsockname()


def test_a_client_tries_every_other_balancer_before_it_returns_to_one() -> None:
    hub = Address("a", 1, "vhost", alternatives=(("b", 2), ("c", 3)))
    tried = [(url.host, url.port) for url in islice(hub.urls_in_turn("user", ""), 30)]
    assert set(tried[:3]) == set(hub.endpoints)
    assert tried == tried[:3] * 10
