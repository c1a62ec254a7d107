"""Tests of the transport, which turns deliveries into events and passes other frames to aiormq."""

import asyncio
from collections.abc import Callable
from typing import Any

import pytest
from pamqp import frame
from pamqp.commands import Basic

from router.amqp.reader import HEARTBEAT_FRAME
from router.broker.transport import KEEPALIVE_SECONDS, FrameProtocol
from tests.unit.router.amqp import wire


class Socket(asyncio.Transport):
    """A fake asyncio transport that notes the calls made to it."""

    def __init__(self) -> None:
        super().__init__()
        self.aborted = 0

    def abort(self) -> None:
        self.aborted += 1

    def is_closing(self) -> bool:
        return self.aborted > 0


class Reader(asyncio.StreamReader):
    """aiormq's reader, which keeps what it is fed for the test."""

    def __init__(self) -> None:
        super().__init__()
        self.fed = b""

    def feed_data(self, data: bytes) -> None:
        self.fed += data


class Ends:
    """A connected `FrameProtocol`, with the callbacks that it made and its output for aiormq."""

    def __init__(self) -> None:
        self.now = 50.0
        self.told: list[Any] = []
        self.reader = Reader()
        self.socket = Socket()
        self.protocol = FrameProtocol(
            self.reader,
            wire.inbound(),
            lambda events: self.told.append(list(events)),
            lambda writable: self.told.append(writable),
            lambda why: self.told.append(why),
        )
        self.protocol._clock = lambda: self.now
        self.protocol._fed_at = self.protocol.received_at = self.now
        self.protocol.connection_made(self.socket)

    def read(self) -> bytes:
        """Return the bytes that were passed to aiormq since the last call."""
        found, self.reader.fed = self.reader.fed, b""
        return found


def staged(work: Callable[[Ends], None]) -> None:
    async def run() -> None:
        ends = Ends()
        work(ends)
        ends.protocol.connection_lost(None)

    asyncio.run(run())


def test_the_transport_handles_deliveries_synchronously_and_passes_other_frames_to_aiormq() -> None:
    def work(ends: Ends) -> None:
        data, event = wire.deliver(1, b"body")
        other = frame.marshal(Basic.QosOk(), wire.CONSUMING)
        ends.protocol.data_received(data[:10])
        assert ends.told == [] and ends.read() == b""
        ends.protocol.data_received(data[10:] + other)
        assert ends.told == [[event]] and ends.read() == other

    staged(work)


def test_a_heartbeat_frame_goes_to_aiormq_without_emitting_an_event() -> None:
    def work(ends: Ends) -> None:
        ends.protocol.data_received(HEARTBEAT_FRAME)
        assert ends.told == [] and ends.read() == HEARTBEAT_FRAME

    staged(work)


def test_aiormq_gets_one_heartbeat_a_second_while_all_traffic_bypasses_it() -> None:
    def work(ends: Ends) -> None:
        hot, _ = wire.ack(1)
        beats = 0
        for _ in range(100):
            ends.now += KEEPALIVE_SECONDS / 10
            ends.protocol.data_received(hot)
            beats += ends.read().count(HEARTBEAT_FRAME)
        assert 9 <= beats <= 10
        assert ends.protocol.received_at == ends.now

    staged(work)


def test_a_corrupt_frame_aborts_the_connection_and_is_reported_once() -> None:
    def work(ends: Ends) -> None:
        ends.protocol.data_received(b"\x01\x00\x01\x00\x00\x00\x02ab\x00")
        assert ends.socket.aborted == 1
        assert ends.told == ["a frame without its end octet"]
        ends.protocol.connection_lost(ConnectionResetError())
        ends.protocol.fail("again")
        assert ends.told == ["a frame without its end octet"]

    staged(work)


@pytest.mark.parametrize(
    "error, why",
    ((None, "connection lost"), (ConnectionResetError("secret"), "ConnectionResetError")),
)
def test_a_lost_connection_is_reported_with_the_class_of_its_exception_but_not_its_text(
    error: Exception | None, why: str
) -> None:
    def work(ends: Ends) -> None:
        ends.protocol.connection_lost(error)
        assert ends.told == [why]

    staged(work)


def test_the_transport_reports_when_socket_writing_pauses_and_resumes() -> None:
    def work(ends: Ends) -> None:
        ends.protocol.pause_writing()
        ends.protocol.resume_writing()
        assert ends.told == [False, True]

    staged(work)


def test_the_transport_handles_frame_events_before_other_event_loop_callbacks() -> None:
    async def run() -> None:
        order: list[str] = []
        loop = asyncio.get_running_loop()
        protocol = FrameProtocol(
            asyncio.StreamReader(),
            wire.inbound(),
            lambda found: order.append("event"),
            lambda _: None,
            lambda _: None,
        )
        protocol.connection_made(Socket())
        loop.call_soon(order.append, "loop")
        protocol.data_received(wire.ack(1)[0])
        assert order == ["event"]
        await asyncio.sleep(0)
        assert order == ["event", "loop"]
        protocol.connection_lost(None)

    asyncio.run(run())
