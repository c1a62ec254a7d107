"""Tests the load generator's publisher and consumer on a fake connection."""

import asyncio
from collections.abc import Callable
from types import SimpleNamespace
from typing import Any

import pytest
from yarl import URL

from bench.generator import amqp
from bench.generator.amqp import Publisher, Reader, properties
from router.amqp import writer
from router.amqp.properties import parse
from router.amqp.reader import Confirm, Event, ReceivedMessage

URL_ = URL("amqp://127.0.0.1:1/v")


class FakeLink:
    """A fake connection that exposes its callbacks and records the bytes written."""

    made: list[FakeLink] = []

    def __init__(
        self,
        url: URL,
        _max: int,
        on_events: Callable[[list[Event]], None],
        on_writable: Any,
        on_lost: Any,
    ) -> None:
        self.events, self.writable, self.lost = on_events, on_writable, on_lost
        self.max_frame_bytes = 131_072
        self.written: list[bytes] = []
        self.channels: list[Any] = []
        FakeLink.made.append(self)

    async def open(self) -> None: ...

    async def channel(self, confirms: bool) -> Any:
        async def answer(*_: Any, **__: Any) -> None: ...

        closing = asyncio.get_running_loop().create_future()
        number = len(self.channels) + 1
        channel = SimpleNamespace(
            number=number, closing=closing, basic_qos=answer, basic_consume=answer
        )
        self.channels.append(channel)
        return channel

    def write(self, data: bytes) -> None:
        self.written.append(data)

    def abort(self) -> None: ...

    async def close(self) -> None: ...


@pytest.fixture(autouse=True)
def _links(monkeypatch: pytest.MonkeyPatch) -> None:
    FakeLink.made = []
    monkeypatch.setattr(amqp, "Link", FakeLink)


def test_the_router_parses_the_properties_encoded_by_the_load_generator() -> None:
    read = parse(properties("application/json", 2, "fr.health.a_7"))
    assert read.content_type == "application/json" and read.persistent
    assert not parse(properties("application/json", 1, "x")).persistent
    assert b"fr.health.a_7" in properties("application/json", 2, "fr.health.a_7")
    parse(properties("application/json", 2, "x" * 400))


async def published(
    count: int,
) -> tuple[Publisher[int], FakeLink, list[tuple[int, bool]], list[str]]:
    """Return a publisher with publishes 1 to `count` in flight, its link, and its callback logs."""
    answers: list[tuple[int, bool]] = []
    losses: list[str] = []
    publisher: Publisher[int] = Publisher(
        URL_, lambda note, stored: answers.append((note, stored)), losses.append
    )
    await publisher.open()
    for note in range(1, count + 1):
        publisher.publish("hubsante", "key", b"\x00\x00", b"body", note)
    return publisher, FakeLink.made[0], answers, losses


@pytest.mark.parametrize(
    ("confirms", "answers"),
    [
        ([(1, False, True), (2, False, True)], [(1, True), (2, True)]),
        ([(3, True, True)], [(1, True), (2, True), (3, True)]),
        ([(2, False, True), (4, True, True)], [(2, True), (1, True), (3, True), (4, True)]),
        (
            [(4, True, True), (3, True, True), (5, False, False)],
            [(1, True), (2, True), (3, True), (4, True), (5, False)],
        ),
        (
            [(2, True, False), (5, True, True)],
            [(1, False), (2, False), (3, True), (4, True), (5, True)],
        ),
        (
            [(5, False, True), (5, False, True), (5, True, True)],
            [(5, True), (1, True), (2, True), (3, True), (4, True)],
        ),
    ],
)
def test_the_bench_publisher_settles_each_publish_once_for_single_and_multiple_confirms(
    confirms: list[tuple[int, bool, bool]], answers: list[tuple[int, bool]]
) -> None:
    async def play() -> None:
        publisher, link, seen, _ = await published(5)
        for number, multiple, stored in confirms:
            link.events([Confirm(1, number, multiple, stored)])
        assert seen == answers
        assert publisher.unconfirmed == [
            note for note in range(1, 6) if note not in [note for note, _ in answers]
        ]
        assert publisher.in_flight == 5 - len(answers)

    asyncio.run(play())


def test_the_bench_publisher_writes_buffered_publishes_in_one_flush() -> None:
    async def play() -> None:
        publisher, link, _, _ = await published(3)
        assert link.written == []
        publisher.flush()
        publisher.flush()
        assert len(link.written) == 1 and link.written[0].count(b"body") == 3

    asyncio.run(play())


def test_the_bench_publisher_reports_a_lost_connection_once_and_not_after_its_own_close() -> None:
    async def play() -> None:
        _, link, _, losses = await published(1)
        link.lost("gone")
        link.lost("again")
        assert losses == ["gone"]
        publisher, link, _, losses = await published(1)
        link = FakeLink.made[-1]
        await publisher.close()
        link.lost("closed")
        assert losses == [] and publisher.unconfirmed == [1]

    asyncio.run(play())


def test_the_bench_publisher_treats_a_closed_channel_as_a_lost_connection() -> None:
    async def play() -> None:
        _, link, _, losses = await published(1)
        link.channels[0].closing.set_result(None)
        await asyncio.sleep(0)
        assert losses == ["channel closed"]

    asyncio.run(play())


def test_the_bench_publisher_times_broker_silence_only_while_confirms_are_outstanding(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    now = 100.0
    monkeypatch.setattr(amqp.time, "monotonic", lambda: now)

    async def play() -> list[float]:
        nonlocal now
        publisher, link, _, losses = await published(2)
        silences = [publisher.silent_seconds]
        for seconds, confirm in (
            (20.0, Confirm(1, 1, False, True)),
            (5.0, Confirm(1, 2, False, True)),
        ):
            now += seconds
            silences.append(publisher.silent_seconds)
            link.events([confirm])
            silences.append(publisher.silent_seconds)
        now += 60.0
        publisher.publish("hubsante", "key", b"\x00\x00", b"body", 3)
        silences.append(publisher.silent_seconds)
        publisher.cut("silent")
        assert losses == ["silent"]
        return silences

    assert asyncio.run(play()) == [0.0, 20.0, 0.0, 5.0, 0.0, 0.0]


def test_the_bench_publisher_is_unwritable_while_its_socket_is_full() -> None:
    async def play() -> None:
        publisher, link, _, _ = await published(0)
        link.writable(False)
        assert not publisher.writable
        link.writable(True)
        assert publisher.writable

    asyncio.run(play())


def test_the_bench_consumer_acks_the_newest_delivery_of_each_channel_in_one_write() -> None:
    async def play() -> None:
        taken: list[tuple[str, bytes]] = []
        reader = Reader(
            URL_, lambda queue, _raw, body, _again: taken.append((queue, body)), lambda _: None
        )
        await reader.open(["one", "two"], 10)
        link = FakeLink.made[0]
        link.events(
            [
                ReceivedMessage(
                    channel=c,
                    tag=tag,
                    redelivered=False,
                    reply_code=0,
                    exchange="x",
                    routing_key="k",
                    raw_properties=b"",
                    body=b"%d" % tag,
                )
                for c, tag in ((1, 1), (2, 1), (1, 2))
            ]
        )
        assert taken == [("one", b"1"), ("two", b"1"), ("one", b"2")]
        assert link.written == [writer.ack(1, 2, True) + writer.ack(2, 1, True)]
        link.events([Confirm(1, 1, False, True)])
        assert len(link.written) == 1
        await reader.close()

    asyncio.run(play())


def test_the_bench_consumer_reports_a_closed_channel() -> None:
    async def play() -> None:
        losses: list[str] = []
        reader = Reader(URL_, lambda *_: None, losses.append)
        await reader.open(["one"], 10)
        FakeLink.made[0].channels[0].closing.set_result(None)
        await asyncio.sleep(0)
        assert losses == ["channel of one closed"]

    asyncio.run(play())
