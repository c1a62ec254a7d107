"""Tests of the circuit breaker's half-open probe, on a fake connection."""

import asyncio
from collections.abc import Awaitable, Callable
from typing import Any

import pytest
from msgspec.structs import replace
from yarl import URL

from router.amqp.properties import encode_halves, own
from router.amqp.reader import Confirm, Event, ReceivedMessage
from router.broker import half_open_probe as module
from router.broker.half_open_probe import ProbeLink
from router.core.publishing.outcomes import Outcome, OutputKind
from router.core.publishing.outputs import Output
from router.core.routing.delivery import Delivery
from router.errors import BrokerError
from tests.support.virtual_time import run_in_virtual_time
from tests.unit.router.core.making import delivery
from tests.unit.router.session.stage import Channel, Publish, publishes


class FakeLink:
    """A stand-in for the `Link` that a probe uses."""

    made: list[FakeLink] = []
    refuses = False

    def __init__(
        self, url: URL, most: int, on_events: Any, on_writable: Any, on_lost: Any, tls: Any
    ) -> None:
        self.tell: Callable[[list[Event]], None] = on_events
        self.lost: Callable[[str], None] = on_lost
        self.max_frame_bytes = 4096
        self.aborted = 0
        self.written: list[Publish] = []
        self.gate: asyncio.Event | None = None
        FakeLink.made.append(self)

    async def open(self) -> None:
        if FakeLink.refuses:
            raise BrokerError("no")

    async def channel(self, confirms: bool) -> Channel:
        assert confirms
        await asyncio.sleep(0)
        return Channel(5)

    def write(self, data: bytes) -> None:
        self.written += publishes(data)

    def abort(self) -> None:
        self.aborted += 1


def output(name: str = "a") -> Output:
    given: Delivery = delivery(name.encode())
    halves = encode_halves(own("application/json"), b"", None)
    return Output(OutputKind.FORWARD, given, "hub.inbox", "x.in.message", *halves, name.encode())


def confirm(number: int = 1, stored: bool = True) -> Confirm:
    return Confirm(5, number, False, stored)


def returned(publish: Publish) -> ReceivedMessage:
    return ReceivedMessage(
        channel=5,
        tag=0,
        redelivered=False,
        reply_code=312,
        exchange=publish.exchange,
        routing_key=publish.key,
        raw_properties=publish.raw,
        body=publish.body,
    )


async def until_written(count: int = 1) -> FakeLink:
    for _ in range(100):
        if FakeLink.made and len(FakeLink.made[-1].written) >= count:
            return FakeLink.made[-1]
        await asyncio.sleep(0)
    raise AssertionError("nothing was published")


def tried(
    work: Callable[[ProbeLink], Awaitable[None]],
    monkeypatch: pytest.MonkeyPatch,
    timeout: float = 5.0,
) -> None:
    monkeypatch.setattr(module, "Link", FakeLink)
    monkeypatch.setattr(FakeLink, "made", [])
    monkeypatch.setattr(FakeLink, "refuses", False)
    run_in_virtual_time(work(ProbeLink(URL("amqp://x"), 1000, timeout)))  # type: ignore[arg-type]


@pytest.mark.parametrize(
    "stored, is_returned, outcome",
    (
        (True, False, Outcome.CONFIRMED),
        (False, False, Outcome.NACKED),
        (True, True, Outcome.RETURNED),
    ),
)
def test_an_inbox_probe_returns_the_outcome_that_the_broker_answers(
    stored: bool, is_returned: bool, outcome: Outcome, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def work(probe: ProbeLink) -> None:
        task = asyncio.ensure_future(probe.attempt(output()))
        link = await until_written()
        events: list[Event] = [returned(link.written[0])] if is_returned else []
        link.tell([*events, confirm(stored=stored)])
        assert await task is outcome
        assert link.aborted == 0

    tried(work, monkeypatch)


def test_successive_inbox_probes_share_one_connection_and_ignore_answers_to_earlier_probes(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    async def work(probe: ProbeLink) -> None:
        for number in (1, 2, 3):
            task = asyncio.ensure_future(probe.attempt(output()))
            link = await until_written(number)
            assert link.written[-1].number == number and len(FakeLink.made) == 1
            # Of an earlier probe: no answer to this one.
            link.tell([confirm(number - 1), returned(link.written[0])])
            await asyncio.sleep(0)
            assert not task.done() or number == 1
            if number > 1:
                link.tell([confirm(number)])
                assert await task is Outcome.CONFIRMED
            else:
                link.tell([confirm(number)])
                assert await task is Outcome.RETURNED

    tried(work, monkeypatch)


def test_an_inbox_probe_that_times_out_closes_its_connection_and_the_next_one_reconnects(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    async def work(probe: ProbeLink) -> None:
        assert await probe.attempt(output()) is Outcome.SILENT
        assert FakeLink.made[0].aborted == 1
        task = asyncio.ensure_future(probe.attempt(output()))
        for _ in range(10):
            await asyncio.sleep(0)
        FakeLink.made[1].tell([confirm(1)])
        assert await task is Outcome.CONFIRMED
        assert [len(link.written) for link in FakeLink.made] == [1, 1]

    tried(work, monkeypatch, timeout=0.02)


def test_an_inbox_probe_fails_when_its_connection_is_refused_or_lost(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    async def work(probe: ProbeLink) -> None:
        FakeLink.refuses = True
        assert await probe.attempt(output()) is Outcome.FAILED
        FakeLink.refuses = False
        task = asyncio.ensure_future(probe.attempt(output()))
        link = await until_written()
        link.lost("gone")
        assert await task is Outcome.FAILED

    tried(work, monkeypatch)


def test_an_inbox_probe_fails_on_an_unreadable_basic_return(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    async def work(probe: ProbeLink) -> None:
        task = asyncio.ensure_future(probe.attempt(output()))
        link = await until_written()
        link.tell([replace(returned(link.written[0]), raw_properties=b"\x00\x00")])
        assert await task is Outcome.FAILED

    tried(work, monkeypatch)


def test_cancelling_an_inbox_probe_aborts_its_connection(monkeypatch: pytest.MonkeyPatch) -> None:
    async def work(probe: ProbeLink) -> None:
        task = asyncio.ensure_future(probe.attempt(output()))
        link = await until_written()
        task.cancel()
        with pytest.raises(asyncio.CancelledError):
            await task
        assert link.aborted == 1

    tried(work, monkeypatch)


def test_a_late_close_of_an_old_connection_does_not_fail_the_next_inbox_probe(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    async def work(probe: ProbeLink) -> None:
        assert await probe.attempt(output()) is Outcome.SILENT
        probe._timeout_seconds = 5.0
        task = asyncio.ensure_future(probe.attempt(output()))
        await asyncio.sleep(0)
        FakeLink.made[0].lost("cut")  # the socket of the first one says so only now
        for _ in range(10):
            await asyncio.sleep(0)
        FakeLink.made[1].tell([confirm(1)])
        assert await task is Outcome.CONFIRMED

    tried(work, monkeypatch, timeout=0.02)


def test_an_inbox_probe_fails_when_its_connection_closes_right_after_opening(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """The connection ends after the broker's last answer, before the probe's task resumes."""

    async def ends(link: FakeLink, confirms: bool) -> Channel:
        link.lost("reset")
        return Channel(5)

    async def work(probe: ProbeLink) -> None:
        assert await probe.attempt(output()) is Outcome.FAILED

    monkeypatch.setattr(FakeLink, "channel", ends)
    tried(work, monkeypatch)
