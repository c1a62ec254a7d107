"""Hub time: the seconds in which the hub has worked, as the stream of events shows them
(docs/delivery.md#hub-time).

Pure. It follows the monotonic clock of one worker at a time, so no step of a wall clock moves it,
and every watch finds the same time at the same place of the stream.
"""

from typing import Final

from msgspec import Struct

from router.observe.stream import ENDED

TICK_MAX_SECONDS: Final = 3.0
"""A longer silence of all workers counts as this. If only the pacer is silent for so long, another
one takes over."""
SILENT_SECONDS: Final = 20.0
"""A worker that stands still while others go on for so long is dead or cut off: nothing waits for
it any more."""
WORKERS_MAX: Final = 256


class Stamp(Struct, frozen=True):
    """The routing key of a batch (`router.observe.event_publisher`). Times are seconds of its
    worker's clock."""

    stream: str
    number: int
    complete_until: float
    sent_at: float

    @classmethod
    def of(cls, key: str) -> "Stamp":
        """Read a routing key. Raises ValueError."""
        stream, number, *times_ms = key.split(":")  # hubex 1.0 wrote one time
        complete_ms, sent_ms = (times_ms * 2)[:2]
        return cls(stream, int(number), int(complete_ms) / 1000, int(sent_ms) / 1000)


class _Worker(Struct):
    """One process. `last` is its last batch that completed more events; `heard_at` and
    `known_until` are hub time."""

    number: int
    last: Stamp
    heard_at: float
    known_until: float
    is_running: bool = True
    unpaced_seconds: float = 0.0


class EventTime(Struct):
    """`now` is the time of the last batch. The events of all workers are stored up to
    `known_until`."""

    now: float = 0.0
    known_until: float = 0.0
    pacer: str = ""
    workers: dict[str, _Worker] = {}

    def hear(self, stamp: Stamp) -> int:
        """Note a batch, and return by how much its stream advanced: 0 for a repetition, above 1
        after a gap."""
        worker = self.workers.get(stamp.stream) or self._add(stamp)
        if (step := stamp.number - worker.number) <= 0:
            return 0
        worker.number = stamp.number
        if stamp.complete_until == ENDED:
            worker.is_running = False
        elif stamp.complete_until > worker.last.complete_until:
            self._tick(stamp.stream, min(stamp.sent_at - worker.last.sent_at, TICK_MAX_SECONDS))
            # A batch may be long on its way, but it was sent after the one before had been stored.
            worker.known_until = worker.heard_at - (stamp.sent_at - stamp.complete_until)
            worker.last = stamp
            worker.heard_at = self.now
            worker.is_running = True
            self.known_until = max(
                self.known_until, min(each.known_until for each in self._awaited())
            )
        return step

    def _awaited(self) -> list[_Worker]:
        return [
            each
            for each in self.workers.values()
            if each.is_running and each.heard_at > self.now - SILENT_SECONDS
        ]

    def _tick(self, stream: str, seconds: float) -> None:
        """Count the pacer's seconds. One that takes over adds none of its own: the old one may have
        counted them."""
        pacer = self.workers.get(self.pacer)
        worker = self.workers[stream]
        worker.unpaced_seconds += seconds
        if worker is pacer:
            self.now += seconds
        elif pacer is not None and pacer.is_running and worker.unpaced_seconds <= TICK_MAX_SECONDS:
            return
        self.pacer = stream
        # After a take-over too, or two workers take over from each other for ever.
        for each in self.workers.values():
            each.unpaced_seconds = 0.0

    def _add(self, stamp: Stamp) -> _Worker:
        """Add a process, and wait no longer for the one that it replaces."""
        for stream, each in self.workers.items():
            if stream.rpartition(".")[0] == stamp.stream.rpartition(".")[0]:
                each.is_running = False
        if len(self.workers) >= WORKERS_MAX:
            del self.workers[min(self.workers, key=lambda stream: self.workers[stream].heard_at)]
        worker = self.workers[stamp.stream] = _Worker(stamp.number - 1, stamp, self.now, self.now)
        return worker
