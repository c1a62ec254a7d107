"""Event time: a clock that advances only while the workers' events arrive. No I/O.

The watch measures the age of messages with this clock, so that an outage of the hub or a backlog of
events makes no client look late (docs/delivery/watch.md#event-time).

The clock follows the monotonic clock of one worker at a time, called the pacer. So a step of a wall
clock does not move it, and every watch computes the same time at the same stream offset.
"""

from typing import Final

from msgspec import Struct

from router.observe.stream import ENDED

TICK_MAX_SECONDS: Final = 3.0
"""The most that one batch advances the clock, however long all workers were silent.

If only the pacer is silent for this long, another worker becomes the pacer.
"""
SILENT_SECONDS: Final = 20.0
"""A worker that is silent this long while others report is taken for dead or cut off.

`EventTime.known_until` then advances without that worker.
"""
WORKERS_MAX: Final = 256


class Stamp(Struct, frozen=True):
    """The parsed routing key of a batch of events (see `router.observe.event_publisher`).

    `stream` identifies the worker process, and `number` counts its batches. The worker has sent all
    its events up to `complete_until`. Both times are seconds of the worker's own clock.
    """

    stream: str
    number: int
    complete_until: float
    sent_at: float

    @classmethod
    def of(cls, key: str) -> Stamp:
        """Parse a routing key. Raises ValueError."""
        stream, number, complete_ms, sent_ms = key.split(":")
        return cls(stream, int(number), int(complete_ms) / 1000, int(sent_ms) / 1000)


class _Worker(Struct):
    """What the clock knows about one worker process.

    `last` is the last batch that advanced `complete_until`. `heard_at` and `known_until` are event
    time. `unpaced_seconds` is the worker's own time since the pacer last reported.
    """

    number: int
    last: Stamp
    heard_at: float
    known_until: float
    is_running: bool = True
    unpaced_seconds: float = 0.0


class EventTime(Struct):
    """The clock, which is stored with the watch's position in the stream.

    `now` is the event time of the last batch. `known_until` is the watermark: the events of all
    workers up to this time are stored.
    """

    now: float = 0.0
    known_until: float = 0.0
    pacer: str = ""
    workers: dict[str, _Worker] = {}

    def hear(self, stamp: Stamp) -> int:
        """Advance the clock by a batch, and return by how much the worker's batch number rose.

        The result is 0 for a duplicate, 1 for the next batch, and more if batches are missing.
        """
        worker = self.workers.get(stamp.stream) or self._add(stamp)
        if (step := stamp.number - worker.number) <= 0:
            return 0
        worker.number = stamp.number
        if stamp.complete_until == ENDED:
            worker.is_running = False
        elif stamp.complete_until > worker.last.complete_until:
            self._tick(stamp.stream, min(stamp.sent_at - worker.last.sent_at, TICK_MAX_SECONDS))
            # A batch may be delayed, but the worker sent it after its previous batch was stored.
            worker.known_until = worker.heard_at - (stamp.sent_at - stamp.complete_until)
            worker.last = stamp
            worker.heard_at = self.now
            worker.is_running = True
            self.known_until = max(
                self.known_until, min(each.known_until for each in self._awaited())
            )
        return step

    def _awaited(self) -> list[_Worker]:
        """Return the live workers, whose events the watermark must wait for."""
        return [
            each
            for each in self.workers.values()
            if each.is_running and each.heard_at > self.now - SILENT_SECONDS
        ]

    def _tick(self, stream: str, seconds: float) -> None:
        """Advance `now` if this worker is the pacer, or make it the pacer if that one is silent.

        A new pacer adds no time when it takes over, because the old pacer may have counted it.
        """
        pacer = self.workers.get(self.pacer)
        worker = self.workers[stream]
        worker.unpaced_seconds += seconds
        if worker is pacer:
            self.now += seconds
        elif pacer is not None and pacer.is_running and worker.unpaced_seconds <= TICK_MAX_SECONDS:
            return
        self.pacer = stream
        # Reset after a take-over too, or two workers would take over from each other for ever.
        for each in self.workers.values():
            each.unpaced_seconds = 0.0

    def _add(self, stamp: Stamp) -> _Worker:
        """Register a new worker process, and stop waiting for the process that it replaces."""
        for stream, each in self.workers.items():
            if stream.rpartition(".")[0] == stamp.stream.rpartition(".")[0]:
                each.is_running = False
        if len(self.workers) >= WORKERS_MAX:
            del self.workers[min(self.workers, key=lambda stream: self.workers[stream].heard_at)]
        worker = self.workers[stamp.stream] = _Worker(stamp.number - 1, stamp, self.now, self.now)
        return worker
