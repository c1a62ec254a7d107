"""Simulates what a bench command measures: the hub, the load's two processes and the clock.

The simulation writes real journals. So everything from the journals to the exit code is the real
code, and a test can spoil one fact of an otherwise healthy run.
"""

import signal
import time
from bisect import insort
from collections import Counter
from collections.abc import Callable, Iterator
from contextlib import ExitStack, closing, contextmanager, nullcontext
from pathlib import Path
from typing import Final, NamedTuple
from unittest.mock import Mock

import pytest

from bench.accounting.journal import NOWHERE, JournalWriter, RecordKind
from bench.accounting.ledger import DEAD_LETTERED
from bench.failure import BenchFailure
from bench.generator.amqp import Address
from bench.generator.jobs import ReadJob, SendJob, Target
from bench.generator.processes import ABANDON_STEP, BURST, NEXT_STEP, PROBE, STOP
from bench.messages.bodies import Bodies
from deploy.local import Shape
from tests.support.bench_results import MACHINE

TARGET: Final = Target(Address("127.0.0.1", 1, "v"))
SECOND_NS: Final = 10**9
DIGEST: Final = 7
UNLIMITED_RATE: Final = 100.0
"""The messages a second of a load that publishes as fast as confirms come."""
BURST_MESSAGES: Final = 60
MODULES_WITH_A_CLOCK: Final = (
    "bench.chaos.run",
    "bench.chaos.tail",
    "bench.generator.load_run",
    "bench.generator.processes",
    "bench.private_hub.rounds",
    "bench.private_hub.soak",
    "bench.running_hub.load_test",
)


class Arrival(NamedTuple):
    """What a recipient reads. `place` is the inbox, or the status code of an error report."""

    at_ns: int
    client: int
    number: int
    place: int = 0
    kind: RecordKind = RecordKind.RECEIVED
    digest: int = DIGEST
    marked: bool = False


Handling = Callable[[Arrival], list[Arrival]]
"""Turns the right arrival of a message into what the hub really delivers."""

LEDGER_FAULTS: Final[dict[str, Handling]] = {
    "lost": lambda right: [],
    "unmarked_duplicates": lambda right: [right, right],
    "disorder": lambda right: [right._replace(at_ns=right.at_ns + SECOND_NS // 2)],
    "misdelivered": lambda right: [right._replace(place=1)],
    "wrongly_refused": lambda right: [right._replace(kind=RecordKind.REPORTED, place=400)],
    "altered": lambda right: [right._replace(digest=DIGEST + 1)],
    "strangers": lambda right: [right, right._replace(client=NOWHERE)],
}
"""For each count of faults in the ledger, a handling that raises this count and no other."""


def dead_letter(right: Arrival) -> list[Arrival]:
    return [right._replace(kind=RecordKind.REPORTED, place=DEAD_LETTERED)]


def flagged_duplicate(right: Arrival) -> list[Arrival]:
    return [right, right._replace(marked=True)]


class SimulatedProcess:
    """Stands in for the `ChildProcess` of the senders or of the recipients."""

    pid = 0
    why = ""
    last_cause = ""
    longest_stall_seconds = 0.0

    def __init__(self, send: Callable[[str], None], end: Callable[[], None]) -> None:
        self.send = send
        self.end = end
        self.counts: Counter[str] = Counter()
        self.has_crashed = False
        self.can_finish = True

    def check(self) -> None:
        if self.has_crashed:
            raise BenchFailure("a process of the load has crashed")

    def wait_done(self, _seconds: float) -> bool:
        self.check()
        return self.can_finish


class Simulation:
    """A hub that is healthy until a test changes it. It also stands in for the module `time`.

    The first sender sends the whole load, and every sender sends probes.
    """

    strftime = staticmethod(time.strftime)

    def __init__(self) -> None:
        self.latency_seconds = 0.01
        self.cut_off_senders: set[int] = set()
        """The senders whose messages the broker neither confirms nor delivers."""
        self.before_stop: Callable[[], object] = lambda: None
        """Is called when the bench stops the senders."""
        self.loads = 0
        """The number of loads that the bench has started."""
        self._now_ns = 1000 * SECOND_NS
        self._actions: dict[tuple[int, int], Callable[[], object]] = {}
        self._next_handling: Handling | None = None
        self._paused_until_ns = 0
        self._under_way: list[Arrival] = []
        self._unsent = 0.0
        self._journals = ExitStack()
        self._is_loading = False
        self.recipients = SimulatedProcess(lambda _: None, self.end_load)

    # ---- for the tests ---------------------------------------------------------------------------

    def midway(self, action: Callable[[], object], *, load: int = 1, message: int = 10) -> None:
        """Call `action` before this message of this load is published. Both count from 1."""
        self._actions[load, message] = action

    def mishandle_one(self, handling: Handling, *, load: int = 1) -> None:
        """Treat one message in the middle of this load in this way."""
        self.midway(lambda: self.mishandle_next(handling), load=load)

    def mishandle_next(self, handling: Handling) -> None:
        self._next_handling = handling

    def pause(self, seconds: float) -> None:
        """Deliver none of the messages that are published from now on, for this time."""
        self._paused_until_ns = self._now_ns + int(seconds * SECOND_NS)

    def publish(self, count: int) -> None:
        """Publish more messages at once."""
        for _ in range(count):
            self._publish(0, self._now_ns)

    # ---- the clock -------------------------------------------------------------------------------

    def monotonic_ns(self) -> int:
        return self._now_ns

    def monotonic(self) -> float:
        return self._now_ns / SECOND_NS

    def time(self) -> float:
        return 1.7e9 + self.monotonic()

    def sleep(self, seconds: float) -> None:
        """Move the clock, and publish and deliver what becomes due."""
        until_ns = self._now_ns + int(seconds * SECOND_NS)
        while self._unsent and self._next_due_ns <= until_ns:
            self._now_ns = self._next_due_ns
            self._next_due_ns += self._interval_ns
            self._unsent -= 1
            self._paced += 1
            self._actions.pop((self.loads, self._paced), lambda: None)()
            self._publish(0, self._now_ns)
        self._now_ns = until_ns
        if self._is_loading:
            self._deliver()

    # ---- the load's processes --------------------------------------------------------------------

    def start_process(self, _module: str, job: SendJob | ReadJob, _: Path) -> SimulatedProcess:
        if isinstance(job, ReadJob):
            self.recipients.counts["connected"] = len(job.mailboxes)
            return self.recipients
        self.loads += 1
        self._is_loading = True
        self._job = job
        self._steps = iter(job.steps)
        self._paced = 0
        self._sent = self._journals.enter_context(closing(JournalWriter(Path(job.journal))))
        arrivals_journal = JournalWriter(Path(job.arrivals_journal))
        self._read = self._journals.enter_context(closing(arrivals_journal))
        self.senders = SimulatedProcess(self._obey, self.end_load)
        self.senders.counts.update(connected=len(job.routes), models=1)
        if not job.steps:
            self._pace(job.rate or UNLIMITED_RATE, job.count or float("inf"))
        return self.senders

    def end_load(self) -> None:
        self._is_loading = False
        self._unsent = 0
        self._under_way.clear()
        self.recipients.counts.clear()
        self._journals.close()

    def _obey(self, command: str) -> None:
        if command == NEXT_STEP:
            self._pace(*next(self._steps))
        elif command == PROBE:
            for client in range(len(self._job.routes)):
                self._publish(client, self._now_ns)
        elif command == BURST:
            self.pause(1.0)
            self.publish(BURST_MESSAGES)
        elif command == ABANDON_STEP:
            self._unsent = 0
        elif command == STOP:
            self._unsent = 0
            self.before_stop()
            self.sleep(0)

    def _pace(self, rate: float, count: float) -> None:
        self._next_due_ns = self._now_ns
        self._interval_ns = int(SECOND_NS / rate)
        self._unsent = count

    def _publish(self, client: int, due_ns: int) -> None:
        self.senders.counts["published"] += 1
        number = self.senders.counts["published"]
        self._sent.add(RecordKind.PUBLISHED, client, number, digest=DIGEST, nanoseconds=due_ns)
        if client in self.cut_off_senders:
            return
        self.senders.counts["confirmed"] += 1
        self._sent.add(RecordKind.CONFIRMED, client, number, nanoseconds=due_ns)
        at_ns = max(due_ns + int(self.latency_seconds * SECOND_NS), self._paused_until_ns)
        right = Arrival(at_ns, client, number)
        for arrival in self._next_handling(right) if self._next_handling else [right]:
            insort(self._under_way, arrival)
        self._next_handling = None

    def _deliver(self) -> None:
        while self._under_way and self._under_way[0].at_ns <= self._now_ns:
            at_ns, client, number, place, kind, digest, marked = self._under_way.pop(0)
            self._read.add(kind, client, number, place, digest, marked, at_ns)
            self.recipients.counts[kind.name.lower()] += 1
        self._sent.flush()
        self._read.flush()
        self.recipients.counts["flushed_ns"] = self._now_ns


@contextmanager
def simulating(monkeypatch: pytest.MonkeyPatch, folder: Path) -> Iterator[Simulation]:
    """Let the bench's commands run on a simulation, and afterwards restore the signal handlers."""
    simulation = Simulation()
    for module in MODULES_WITH_A_CLOCK:
        monkeypatch.setattr(f"{module}.time", simulation)
    for module in ("chaos.run", "private_hub.rounds", "running_hub.load_test"):
        monkeypatch.setattr(f"bench.{module}.describe_machine", lambda _: MACHINE)
    monkeypatch.setattr("bench.generator.load_run.ChildProcess", simulation.start_process)

    # Precise histograms, charts and bodies would take most of each test's time.
    for module in ("accounting.latency", "running_hub.timeline"):
        monkeypatch.setattr(f"bench.{module}.DIGITS", 1)
    monkeypatch.setattr("bench.reports.tables.percentile_page", lambda *_: "")
    monkeypatch.setattr("cli.bench.running_hub.html_report", lambda _: "")
    one_body = Bodies(1, simulation.time(), count=1)
    for module in ("private_hub.rounds", "running_hub.load_test"):
        monkeypatch.setattr(f"bench.{module}.Bodies", lambda *_, **__: one_body)

    def temporary_cluster(_root: Path, _name: str, shape: Shape | None) -> nullcontext[Mock]:
        shape = shape or Shape()
        (cluster_folder := folder / f"cluster-{simulation.loads}").mkdir()
        node = Mock(folder=cluster_folder, short_name="node", stream_sizes=dict)
        cluster = Mock(folder=cluster_folder, nodes=[node] * shape.nodes)
        cluster.status.return_value.pids = {}
        cluster.balancer.folder = cluster_folder
        cluster.network = Mock() if shape.netns else None
        return nullcontext(cluster)

    monkeypatch.setattr("cli.bench.private_hub.temporary_cluster", temporary_cluster)

    # A signal that the command does not handle must fail one test, and not end pytest.
    handlers = {
        signal.SIGINT: signal.signal(signal.SIGINT, signal.default_int_handler),
        signal.SIGTERM: signal.signal(signal.SIGTERM, lambda *_: None),
        signal.SIGHUP: signal.signal(signal.SIGHUP, lambda *_: None),
    }
    try:
        yield simulation
    finally:
        simulation.end_load()
        for number, handler in handlers.items():
            signal.signal(number, handler)
