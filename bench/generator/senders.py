"""The senders of a load, in their own process: `python -m bench.generator.senders`.

A message that is not confirmed is resent with a new number. The dateTimeSent of each message is the
time of its publish. At a fixed rate, messages are scheduled ("due") by the clock; a message that
waits for its connection or is resent keeps its scheduled time.
"""

import asyncio
import time
from collections import Counter, deque
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Final, NamedTuple
from zlib import crc32

from bench.accounting.journal import NOWHERE, RECORD_BYTES, JournalWriter, RecordKind, records
from bench.failure import run_with_tasks
from bench.generator.amqp import Publisher, properties
from bench.generator.jobs import SenderRoute, SendJob, sender_of
from bench.generator.processes import (
    ABANDON_STEP,
    BURST,
    END,
    NEXT_STEP,
    PROBE,
    STATUS_SECONDS,
    STOP,
    Commands,
    main,
    report,
)
from bench.messages.bodies import Bodies, acknowledging
from clientlib.send import CONFIRM_TIMEOUT_SECONDS
from router.broker.backoff import Backoff
from router.errors import BrokerError
from router.names import ACK, ENTRANCE
from router.tasks import TaskScope

TICK_SECONDS: Final = 0.001
"""The scheduler's interval. Up to this much of a measured latency is the load generator's own."""
ENDLESS: Final = 1 << 62
BACK_OFF_MOST_SECONDS: Final = 1.0
"""The longest pause before reconnecting. It is short, to measure how soon the hub is back."""
NACK_PAUSE_SECONDS: Final = 0.2
CONNECTING_AT_ONCE: Final = 8
UNANSWERED_MAX: Final = 1000
"""The most cases that a client remembers to acknowledge. A mix may have too few RC-REF for all."""
BURST_ROUNDS: Final = 10
BURST_SECONDS: Final = 0.1
"""A burst is spread over this time, which is less than the hub needs to forward it."""


class UnconfirmedPublish(NamedTuple):
    """An unconfirmed publish.

    `like` is the number of the message's first publish, and `due` its scheduled time in ns.
    """

    number: int
    like: int
    due: int


class Sender:
    """Publishes the messages of one client.

    `due` has the scheduled times (ns) of its unsent messages, and `again` the publishes to resend.
    """

    def __init__(self, index: int, route: SenderRoute, run: Load) -> None:
        self._index = index
        self._route = route
        self._run = run
        self._number = run.job.first_number - 1
        self.due: deque[int] = deque()
        self.remaining = 0
        """The number of messages left to send in a load without a fixed rate."""
        self.again: deque[UnconfirmedPublish] = deque()
        self.probes: deque[int] = deque()
        """The `like` of each probe that is still to be sent."""
        self.cases_under_way: set[int] = set()
        self.unanswered: deque[str] = deque(maxlen=UNANSWERED_MAX)
        """The ids of the cases that this client has received and not acknowledged yet."""
        self._last_answered = ""
        self._publisher: Publisher[UnconfirmedPublish] | None = None
        self._pump_planned = False
        self._paused_until = 0.0
        self.why = "not connected yet"

    @property
    def idle(self) -> bool:
        """Whether every publish is confirmed."""
        publisher = self._publisher
        return not self.again and (publisher is None or not publisher.in_flight)

    @property
    def in_flight(self) -> int:
        return self._publisher.in_flight if self._publisher is not None else 0

    @property
    def connected(self) -> bool:
        return self._publisher is not None

    async def live(self) -> None:
        """Publish until cancelled, reconnecting as needed."""
        backoff = Backoff(BACK_OFF_MOST_SECONDS)
        target = self._run.job.target
        for url in target.address.urls_in_turn(self._route.sender, target.clients_password):
            lost: asyncio.Future[str] = asyncio.get_running_loop().create_future()
            publisher: Publisher[UnconfirmedPublish] = Publisher(url, self._answered, _once(lost))
            try:
                async with self._run.connecting:
                    await publisher.open()
            except BrokerError as error:
                self.why = error.what
                await asyncio.sleep(backoff.seconds())
                continue
            self.why = ""
            self._publisher = publisher
            self._run.count_connected()
            self.pump()
            try:
                self.why = await lost
            finally:
                # Unconfirmed publishes are sent again first, in their order.
                self.again.extendleft(reversed(publisher.unconfirmed))
                self._publisher = None
                await publisher.close()
            await asyncio.sleep(backoff.seconds())

    def reconnect_if_silent(self) -> None:
        """Drop the connection if confirms have stopped, so that the sender reconnects.

        Every client must do this: after a node was frozen, the broker may never answer.
        """
        if self._publisher is not None and self._publisher.silent_seconds > CONFIRM_TIMEOUT_SECONDS:
            self._publisher.cut("no confirm came")

    def plan_pump(self) -> None:
        """Schedule one call of `pump`, unless a call is already scheduled."""
        if not self._pump_planned:
            self._pump_planned = True
            asyncio.get_running_loop().call_soon(self.pump)

    def pump(self) -> None:
        """Publish waiting messages while the confirm window and the socket have capacity.

        Nothing is published without a connection, or during the pause after a nack.
        """
        self._pump_planned = False
        publisher = self._publisher
        if publisher is None or time.monotonic() < self._paused_until:
            return
        free_slots = self._run.job.window - publisher.in_flight
        while free_slots > 0 and publisher.writable and self._next(publisher):
            free_slots -= 1
        # The ledger must be able to learn of a publish before it learns of the arrival.
        self._run.journal.flush()
        publisher.flush()

    def _next(self, publisher: Publisher[UnconfirmedPublish]) -> bool:
        """Publish the next message; return False if there is none."""
        if self.again:
            note = self.again.popleft()
            self._publish(publisher, RecordKind.RESENT, note.like, note.due)
        elif self.due:
            self._publish(publisher, RecordKind.PUBLISHED, 0, self.due.popleft())
        elif self.probes:
            like = self.probes.popleft()
            self._publish(publisher, RecordKind.PUBLISHED, like, time.monotonic_ns())
        elif self.remaining:
            self.remaining -= 1
            self._publish(publisher, RecordKind.PUBLISHED, 0, time.monotonic_ns())
        else:
            return False
        return True

    def _publish(
        self,
        publisher: Publisher[UnconfirmedPublish],
        kind: RecordKind,
        like: int,
        due_nanoseconds: int,
    ) -> None:
        run = self._run
        route = self._route
        self._number += 1
        number = self._number
        note = UnconfirmedPublish(number, like or number, due_nanoseconds)
        message = run.bodies.message(
            self._index, route.sender, route.recipient, number, note.like, route.xml, time.time()
        )
        if message.is_case and run.job.steps:
            self.cases_under_way.add(number)
        elif message.kind == ACK:
            # Without a new case, the acknowledgement is a further one for the last case.
            if self.unanswered:
                self._last_answered = self.unanswered.popleft()
            if self._last_answered:
                message = acknowledging(message, self._last_answered)
        place = NOWHERE if message.refusal else run.places[route.inboxes[message.kind]]
        raw = properties(message.content_type, message.delivery_mode, f"{route.sender}_{number}")
        digest = 0 if route.converted else crc32(message.body)
        run.journal.add(kind, self._index, number, place, digest, nanoseconds=due_nanoseconds)
        run.counts[kind] += 1
        publisher.publish(ENTRANCE, route.keys[message.kind], raw, message.body, note)

    def _answered(self, note: UnconfirmedPublish, stored: bool) -> None:
        run = self._run
        if stored:
            run.journal.add(RecordKind.CONFIRMED, self._index, note.number)
            run.counts[RecordKind.CONFIRMED] += 1
        else:
            # A full queue refused it.
            run.journal.add(RecordKind.NACKED, self._index, note.number)
            run.counts[RecordKind.NACKED] += 1
            self.again.append(note)
            self._paused_until = time.monotonic() + NACK_PAUSE_SECONDS
            asyncio.get_running_loop().call_later(NACK_PAUSE_SECONDS, self.plan_pump)
        self.plan_pump()


class Load:
    """Runs all senders of a load, and schedules their messages."""

    def __init__(self, job: SendJob) -> None:
        self.job = job
        self.bodies = Bodies(
            job.seed, job.started, job.mix, job.invalid_share, job.bodies, job.size_bytes,
            xml=any(route.xml for route in job.routes), pack=job.pack,
        )  # fmt: skip
        self._model_count = len(self.bodies.one_of_each_model(0))
        self.places: Mapping[str, int] = {queue: index for index, queue in enumerate(job.inboxes)}
        self.connecting = asyncio.Semaphore(CONNECTING_AT_ONCE)
        self.all_connected = asyncio.Event()
        self.counts: Counter[RecordKind] = Counter()
        self.journal = JournalWriter(Path(job.journal))
        self.senders = [Sender(index, route, self) for index, route in enumerate(job.routes)]

    async def run(self, commands: Commands) -> None:
        """Send until END, or until all is confirmed after STOP or after `count` messages."""
        try:
            await run_with_tasks(lambda tasks: self._send(commands, tasks))
        finally:
            self.journal.close()
        self._report(done=True)

    async def _send(self, commands: Commands, tasks: TaskScope) -> None:
        for sender in self.senders:
            tasks.spawn_forever(sender.live())
        if self.job.steps:
            tasks.spawn(self._follow_steps(commands, tasks))
            tasks.spawn_forever(self._note_arrived_cases())
        else:
            tasks.spawn(self._pace(commands, tasks))
        while not commands.has(END):
            self._report()
            if self._finished(commands):
                return
            for sender in self.senders:
                sender.reconnect_if_silent()
            await commands.wait(STATUS_SECONDS)

    def count_connected(self) -> None:
        """Note a new connection. The rate's clock starts when all senders are connected."""
        if all(sender.connected for sender in self.senders):
            self.all_connected.set()

    def _finished(self, commands: Commands) -> bool:
        stopping = commands.has(STOP)
        if stopping or commands.has(ABANDON_STEP):
            for sender in self.senders:
                sender.due.clear()
                sender.remaining = 0
        enough = self.job.count and self.counts[RecordKind.PUBLISHED] >= self.job.count
        return bool(stopping or enough) and all(sender.idle for sender in self.senders)

    async def _pace(self, commands: Commands, tasks: TaskScope) -> None:
        """Schedule the messages: by the clock at a fixed rate, or else all at once."""
        job = self.job
        if not job.rate:
            self._share_out(job.count or ENDLESS)
            return
        await self.all_connected.wait()
        await self._send_at(job.rate, job.count or ENDLESS, commands, tasks)

    async def _follow_steps(self, commands: Commands, tasks: TaskScope) -> None:
        """Send each step, and each round of probes, when the parent asks for it."""
        steps = probes = 0
        while not commands.has(STOP):
            if probes < commands.count(PROBE):
                probes += 1
                for index, sender in enumerate(self.senders):
                    sender.probes.extend(self.bodies.one_of_each_model(index))
                    sender.plan_pump()
            elif steps < commands.count(NEXT_STEP):
                rate, count = self.job.steps[steps]
                steps += 1
                await self._send_at(rate, count, commands, tasks)
            else:
                await commands.wait(STATUS_SECONDS)

    async def _note_arrived_cases(self) -> None:
        """Tell each client which cases it has received, so that it acknowledges those."""
        routes = self.job.routes
        by_id = {route.sender: sender for route, sender in zip(routes, self.senders, strict=True)}
        read_bytes = 0
        while True:
            await asyncio.sleep(STATUS_SECONDS)
            for record in records(Path(self.job.arrivals_journal), read_bytes):
                read_bytes += RECORD_BYTES
                if record.kind != RecordKind.RECEIVED or record.client == NOWHERE:
                    continue
                under_way = self.senders[record.client].cases_under_way
                if record.number in under_way:
                    under_way.remove(record.number)
                    route = routes[record.client]
                    by_id[route.recipient].unanswered.append(f"{route.sender}_{record.number}")

    async def _send_at(self, rate: float, count: int, commands: Commands, tasks: TaskScope) -> None:
        """Make `count` messages due by the clock, or fewer if the load is stopped."""
        begun = time.monotonic_ns()
        planned = 0
        bursts = 0
        interval = 1_000_000_000 / rate
        while not (commands.has(STOP) or commands.has(ABANDON_STEP)) and planned < count:
            now = time.monotonic_ns()
            while (due := begun + int(planned * interval)) <= now and planned < count:
                self._make_due(planned, due)
                planned += 1
            if bursts < commands.count(BURST):
                bursts += 1
                tasks.spawn(self._burst(now))
            await asyncio.sleep(TICK_SECONDS)

    async def _burst(self, due: int) -> None:
        """Make `burst` messages due now, a few of each sender at a time.

        If each sender published its share at once, the last recipient's wait would look like an
        outage caused by the failure that a chaos run injects.
        """
        for at in range(BURST_ROUNDS):
            for index in range(
                self.job.burst * at // BURST_ROUNDS, self.job.burst * (at + 1) // BURST_ROUNDS
            ):
                self._make_due(index, due)
            await asyncio.sleep(BURST_SECONDS / BURST_ROUNDS)

    def _make_due(self, index: int, nanoseconds: int) -> None:
        sender = self.senders[sender_of(index, len(self.senders), self.job.dominant_share)]
        sender.due.append(nanoseconds)
        sender.plan_pump()

    def _share_out(self, count: int) -> None:
        """Give each sender its part of the messages, to be sent as fast as confirms come."""
        for index, sender in enumerate(self.senders):
            sender.remaining += count // len(self.senders) + (index < count % len(self.senders))
            sender.pump()

    def _report(self, done: bool = False) -> None:
        self.journal.flush()
        senders = self.senders
        report(
            {
                **{kind.name.lower(): count for kind, count in self.counts.items()},
                "models": self._model_count,
                "in_flight": sum(sender.in_flight for sender in senders),
                "waiting": sum(len(sender.due) + len(sender.again) for sender in senders),
                "connected": sum(sender.connected for sender in senders),
                "why": next((sender.why for sender in senders if sender.why), ""),
                "done": done,
            }
        )


def _once(future: asyncio.Future[str]) -> Callable[[str], None]:
    def lost(reason: str) -> None:
        if not future.done():
            future.set_result(reason)

    return lost


async def run(job: SendJob, commands: Commands) -> None:
    await Load(job).run(commands)


if __name__ == "__main__":
    main(SendJob, run)
