"""Simulated time and simulated inboxes, in which the real `Measuring` runs without an event
loop."""

from collections import defaultdict, deque
from collections.abc import Callable, Coroutine, Generator
from heapq import heappop, heappush
from itertools import count
from types import SimpleNamespace
from typing import Any

from router.broker.listings import ReadyMessages
from router.core.limits.quota import QueueMeasurement
from router.session import connections, measuring

Task = Coroutine[Any, Any, Any]


class Sleep:
    """Suspends a task of `Tasks` for so many simulated seconds."""

    def __init__(self, seconds: float) -> None:
        self._seconds = seconds

    def __await__(self) -> Generator[float]:
        yield self._seconds


class Tasks:
    """Runs coroutines by a simulated clock. While one runs, `measuring` and `connections` use it
    too."""

    def __init__(self, clock: Callable[[], float]) -> None:
        self._clock = clock
        self._sleeping: list[tuple[float, int, Task]] = []
        self._order = count()
        self._modules = {
            "time": SimpleNamespace(monotonic=clock),
            "asyncio": SimpleNamespace(sleep=Sleep),
        }

    def run(self, task: Task) -> None:
        """Run a coroutine until it sleeps or ends."""
        namespaces = (vars(measuring), vars(connections))
        before = {name: namespaces[0][name] for name in self._modules}
        for namespace in namespaces:
            namespace.update(self._modules)
        try:
            seconds = task.send(None)
        except StopIteration:
            return
        finally:
            for namespace in namespaces:
                namespace.update(before)
        heappush(self._sleeping, (self._clock() + seconds, next(self._order), task))

    @property
    def next_at(self) -> float:
        """When the first sleeping task wakes."""
        return self._sleeping[0][0] if self._sleeping else float("inf")

    def wake_next(self) -> None:
        self.run(heappop(self._sleeping)[2])


class Inbox:
    """A queue in which positions leave last, as on RabbitMQ 4.3.

    While `keeps_up` is true, its recipient reads each message at once.
    """

    def __init__(self) -> None:
        self.keeps_up = True
        self.consumers = 1
        self.size_bytes = 0
        self._normal: deque[int] = deque()
        self._positions: deque[int] = deque()

    def __len__(self) -> int:
        return len(self._normal) + len(self._positions)

    def store(self, size_bytes: int, messages: int = 1, is_position: bool = False) -> None:
        if not self.keeps_up:
            (self._positions if is_position else self._normal).extend([size_bytes] * messages)
            self.size_bytes += size_bytes * messages

    def read(self, messages: int | None = None) -> None:
        """Take the next messages, by default all."""
        for _ in range(len(self) if messages is None else min(messages, len(self))):
            self.size_bytes -= (self._normal or self._positions).popleft()

    def lose_reader(self) -> None:
        self.keeps_up, self.consumers = False, 0

    def regain_reader(self) -> None:
        self.keeps_up, self.consumers = True, 1
        self.read()

    @property
    def depth(self) -> QueueMeasurement:
        return QueueMeasurement(len(self), self.consumers)

    @property
    def ready(self) -> ReadyMessages:
        return ReadyMessages(self.size_bytes, len(self._normal), len(self._positions))


class Broker:
    """Answers the questions of `Measuring` about its queues."""

    def __init__(self) -> None:
        self.queues: defaultdict[tuple[str, str], Inbox] = defaultdict(Inbox)
        """By vhost and name."""
        self.answer_seconds = 0.0
        self.distort: Callable[[QueueMeasurement], QueueMeasurement | None] = lambda depth: depth
        """Turns a true depth into the answer."""
        self.depth_questions = 0
        self.size_questions = 0

    async def depth(
        self, vhost: str, queue: str, timeout_seconds: float
    ) -> QueueMeasurement | None:
        self.depth_questions += 1
        if self.answer_seconds:
            await Sleep(min(self.answer_seconds, timeout_seconds))
        return (
            None
            if self.answer_seconds > timeout_seconds
            else self.distort(self.queues[vhost, queue].depth)
        )

    async def ready_messages(self, vhost: str, queue: str) -> ReadyMessages:
        self.size_questions += 1
        return self.queues[vhost, queue].ready
