"""Times the draining of a backlog, with marker messages at the front and back of each queue.

A marker is an ordinary message from the client that owns the dispatch queue, so it keeps its place
there. The front markers are preceded by a run-up (warm-up) of equally many messages in each queue,
during which the forwarder starts and connects. The first front marker to arrive starts the clock,
and the last back marker stops it. Run-up and markers go to one inbox that is read meanwhile, so the
number of run-up messages within the measured time is known exactly.
"""

import asyncio
import contextlib
import time
from collections.abc import Callable, Mapping, Sequence
from typing import Final, NamedTuple

from msgspec.structs import replace
from yarl import URL

from bench.failure import BenchFailure, LoadError
from bench.generator.amqp import Publisher, Reader, properties
from bench.generator.jobs import SenderRoute, Target
from bench.interference import CoreTime
from bench.messages.bodies import Bodies
from bench.messages.parsing import read
from router.errors import BrokerError
from router.names import ENTRANCE, KINDS, MESSAGE, SHARD_EXCHANGE, dispatch_queue

FRONT: Final = 0
"""The number of a front marker, relative to the round's first number.

The run-up messages have the numbers below it.
"""
BACK: Final = 1
STORE_SECONDS: Final = 60.0
BATCH: Final = 200
"""The number of run-up messages in flight on one connection: 660 KB of 3.3 KB bodies."""
NUMBERS_PER_SECOND: Final = 1_000_000
"""Markers are numbered by the clock, which gives them fewer digits than the load's messages."""


class CpuReading(NamedTuple):
    """A monotonic time, and the CPU time used until then."""

    seconds: float
    broker_cpu_seconds: float
    forwarder_cpu_seconds: float
    cpu_seconds_by_worker: Mapping[int, float] = {}
    """The keys are the workers' pids."""
    core_time: CoreTime = CoreTime()

    @property
    def nanoseconds(self) -> int:
        """The time in the unit of the journals."""
        return int(self.seconds * 1e9)


class Drain(NamedTuple):
    """A measured drain, from the first front marker to the last back marker.

    `run_up_left` counts the run-up messages and markers that arrived in between.
    """

    begin: CpuReading
    end: CpuReading
    run_up_left: int


def with_own_key(route: SenderRoute) -> SenderRoute:
    """Return the route of markers for a forwarder that finds the inbox by the routing key alone.

    The sender's own keys lead to the recipient of its load. The name of its dispatch queue is the
    only other key that reaches that queue, through `SHARD_EXCHANGE`.
    """
    keys = dict.fromkeys(KINDS, dispatch_queue(route.sender))
    return replace(route, keys=keys, inboxes=dict.fromkeys(KINDS, route.inboxes[MESSAGE]))


class Markers:
    """Publishes and awaits the markers and the run-up of one round.

    `routes` has one route for each sender of the load, all to the same recipient.
    """

    def __init__(
        self, target: Target, routes: Sequence[SenderRoute], bodies: Bodies, run_up: int
    ) -> None:
        self._target = target
        self._routes = routes
        self._bodies = bodies
        self._run_up = run_up // len(routes)
        self._first = int(time.time()) * NUMBERS_PER_SECOND
        self._fronts: set[str] = set()
        self._backs: set[str] = set()
        self._arrived = self._arrived_before = 0
        self._begin: CpuReading | None = None
        self._end: CpuReading | None = None
        self._now: Callable[[], CpuReading]
        self._done = asyncio.Event()
        self._lost = ""

    async def publish_front(self) -> None:
        """Publish the run-up and a front marker to each queue, and wait for the confirms.

        Raises BrokerError or TimeoutError.
        """
        for route in self._routes:
            await self._publish(
                route, range(self._first + FRONT - self._run_up, self._first + FRONT + 1)
            )

    async def publish_back(self) -> None:
        """Publish a back marker to each queue, and wait for the confirms.

        Raises BrokerError or TimeoutError.
        """
        for route in self._routes:
            await self._publish(route, range(self._first + BACK, self._first + BACK + 1))

    async def _publish(self, route: SenderRoute, numbers: range) -> None:
        answered = asyncio.Event()
        is_nacked = False

        def on_confirm(_: None, stored: bool) -> None:
            nonlocal is_nacked
            is_nacked |= not stored
            if not stored or not publisher.in_flight:
                answered.set()

        url, exchange = self._way_in(route)
        publisher: Publisher[None] = Publisher(url, on_confirm, lambda _: answered.set())
        await publisher.open()
        try:
            for start in range(0, len(numbers), BATCH):
                answered.clear()
                for number in numbers[start : start + BATCH]:
                    message = self._bodies.message(
                        0, route.sender, route.recipient, number, sent_at=time.time()
                    )
                    raw = properties(
                        message.content_type, message.delivery_mode, f"{route.sender}_{number}"
                    )
                    publisher.publish(exchange, route.keys[message.kind], raw, message.body, None)
                publisher.flush()
                await asyncio.wait_for(answered.wait(), STORE_SECONDS)
                if is_nacked or publisher.in_flight:
                    raise BrokerError("a marker was not stored")
        finally:
            await publisher.close()

    def _way_in(self, route: SenderRoute) -> tuple[URL, str]:
        """Return the URL and the exchange with which to publish on a route.

        The key from `with_own_key` needs the router's user, because no client may publish with it.
        """
        if route.keys[MESSAGE] == dispatch_queue(route.sender):
            target = self._target
            return target.address.url(target.router_user, target.router_password), SHARD_EXCHANGE
        return self._url(route.sender), ENTRANCE

    async def watch(
        self,
        begin: Callable[[], None],
        now: Callable[[], CpuReading],
        check: Callable[[], None],
        seconds: float,
    ) -> Drain:
        """Read the markers' inbox, call `begin` (it may block), and wait for the last back marker.

        `now` is called when the measured time starts and ends, and `check` every second. Raises
        BrokerError if the inbox cannot be opened. Raises LoadError after `seconds`, if the
        connection is lost, or if run-up messages are missing. Errors of `begin` and `check`
        propagate.
        """
        self._now = now
        reader = Reader(self._url(self._routes[0].recipient), self._take, self._reader_lost)
        await reader.open(set(self._routes[0].inboxes.values()), 300)
        try:
            await asyncio.to_thread(begin)
            deadline = time.monotonic() + seconds
            while not self._done.is_set():
                await asyncio.to_thread(check)
                if self._lost:
                    raise BenchFailure(f"the markers' inbox could not be read: {self._lost}")
                if time.monotonic() > deadline:
                    seen = (
                        f"{len(self._fronts)} front and {len(self._backs)} back markers of "
                        f"{len(self._routes)}"
                    )
                    raise LoadError(
                        f"the drain did not end in {seconds:.0f} s: {seen} have arrived"
                    )
                with contextlib.suppress(TimeoutError):
                    await asyncio.wait_for(self._done.wait(), 1.0)
        finally:
            await reader.close()
        return self.drain()

    def drain(self) -> Drain:
        """Return the measurement once the last back marker has arrived.

        Raises LoadError if run-up messages are missing.
        """
        assert self._begin is not None and self._end is not None  # `_take` set both
        missing = len(self._routes) * (self._run_up + 2) - self._arrived
        if missing > 0:
            raise LoadError(
                f"{missing} messages of the run-up did not arrive before the markers behind them"
            )
        return Drain(self._begin, self._end, self._arrived - self._arrived_before)

    def _url(self, user: str) -> URL:
        return self._target.address.url(user, self._target.clients_password)

    def _reader_lost(self, reason: str) -> None:
        self._lost = reason

    def _take(self, _queue: str, raw_properties: bytes, body: bytes, _redelivered: bool) -> None:
        arrival = read(raw_properties, body)
        if arrival is None:
            return
        which = arrival.number - self._first
        if -self._run_up <= which <= BACK:
            self._arrived += 1
        if which == FRONT:
            if self._begin is None:
                self._begin = self._now()
                self._arrived_before = self._arrived
            self._fronts.add(arrival.client)
        elif which == BACK:
            self._backs.add(arrival.client)
            if len(self._backs) == len(self._routes) and self._end is None:
                self._end = self._now()
                self._done.set()
