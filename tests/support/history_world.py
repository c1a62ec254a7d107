"""Plays days of a hub in one process: the watch's real file, on made-up clocks and streams.

A `Watch` does in each step what `watch.process.run` does in a round. The `World` keeps the truth.
"""

import random
from collections import deque
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from datetime import date
from itertools import batched, count
from pathlib import Path
from typing import Any
from unittest.mock import patch

import msgspec

from router.core.directory.clients import Client
from router.core.directory.version import Content
from router.core.directory.vhosts import Vhost
from router.observe.events import MessageEvent
from tests.support.history import delivered, refused
from watch.history.answers import answer
from watch.history.api import HistoryAnswer, HistoryQuery, Topic
from watch.history.calendar import day_of, start_of
from watch.history.copies import Copy
from watch.history.periods import Periods, union
from watch.history.sharing import DaySync
from watch.history.vocabulary import Vocabulary
from watch.process.store import Store
from watch.stream.listening import StreamEntry

HOUR, DAY = 3600, 86_400
FIRST_DAY = date(2026, 3, 25)  # the clocks change four days later
A, B = "fr.health.a", "fr.health.b"
CONTENT = Content((Client(A), Client(B)), vhosts=(Vhost("v", "v3"),))
ORIGIN = 1


@dataclass
class Worker:
    name: str
    started_at: float
    batches: int = 0


class World:
    """Two workers, the broker's two streams, and what has really happened."""

    def __init__(self, folder: Path, seed: int = 0) -> None:
        self.folder = folder
        self.chance = random.Random(seed)
        self.began = self.now = start_of(FIRST_DAY) + 12 * HOUR
        self.skews = {"router 0": 0.0, "router 1": 0.0}
        """How far the wall clock of each router and watch is ahead."""
        self.running_clock = ""
        self.events: deque[tuple[float, StreamEntry]] = deque()
        self.closed_days: list[Copy] = []
        self.room_for_days = 1000
        self.has_dropped = False
        self.workers: list[Worker] = []
        self.watches: list[Watch] = []
        self.ledger: list[tuple[float, MessageEvent]] = []
        """Each event, with its true time."""
        self.routed: Periods = []
        self.observed: Periods = []
        self._numbers = count()
        self._offsets = count()
        self.start_hub()

    @classmethod
    @contextmanager
    def playing(cls, folder: Path, seed: int = 0) -> Iterator[World]:
        world = cls(folder, seed)
        with (
            patch("time.time", lambda: world.now + world.skews.get(world.running_clock, 0)),
            patch("time.monotonic", lambda: world.now - world.began),
        ):
            try:
                yield world
            finally:
                for watch in world.watches:
                    watch.stop()

    def start_hub(self) -> None:
        self.workers = [Worker(f"hub/{n}.{next(self._numbers)}", self.now) for n in range(2)]
        self.step(0.5, messages=0)

    def stop_hub(self, *, is_killed: bool = False) -> None:
        for place in range(len(self.workers)):
            self.send(place, [self.now], is_lost=is_killed, is_last=True)
        self.workers = []

    def kill_worker(self) -> None:
        """Kill a worker that has an unsent event, and replace it."""
        self.send(0, [self.now], is_lost=True)
        self.workers[0] = Worker(f"hub/0.{next(self._numbers)}", self.now)
        self.step(0.5, messages=0)

    def send(
        self, place: int, times: list[float], *, is_lost: bool = False, is_last: bool = False
    ) -> None:
        """Let a worker send a batch with events of these true times."""
        worker = self.workers[place]
        skew = self.skews[f"router {place}"]
        kinds = self.chance.choices((delivered, refused), (4, 1), k=len(times))
        events = [kind(at + skew, A, B, "v") for kind, at in zip(kinds, times, strict=True)]
        self.ledger += zip(times, events, strict=True)
        worker.batches += 1
        ms = int(1000 * (self.now - worker.started_at + 100))
        key = f"{worker.name}:{worker.batches}:{-1000 if is_last else ms}:{ms}"
        if not is_lost:
            body = msgspec.json.Encoder().encode_lines(events)
            self.publish(key, body, self.now + skew, self.now - worker.started_at)

    def publish(self, *fields: Any) -> None:
        self.events.append((self.now, StreamEntry(next(self._offsets), *fields)))
        while self.events[0][0] < self.now - DAY:
            self.events.popleft()

    def step(self, seconds: float, messages: int = 1) -> None:
        """Let time pass. Each worker then sends a batch, and each running watch does a round."""
        before, self.now = self.now, self.now + seconds
        for place in range(len(self.workers)):
            self.send(place, sorted(self.chance.uniform(before, self.now) for _ in range(messages)))
        if self.workers:
            self.routed = union([*self.routed, (before, self.now)])
            if any(watch.store for watch in self.watches):
                self.observed = union([*self.observed, (before, self.now)])
        for watch in self.watches:
            if watch.store:
                watch.round()

    def run(self, seconds: float, step_seconds: float = 900) -> None:
        until = self.now + seconds
        while self.now < until:
            self.step(min(step_seconds, until - self.now))


class Watch:
    def __init__(self, world: World, name: str = "watch") -> None:
        self._world = world
        self.name = name
        self._file = world.folder / f"{name}.sqlite"
        self.store: Any = None
        world.watches.append(self)
        self.start()

    def start(self) -> None:
        world = self._world
        self.store = store = Store(self._file, may_create=True)
        store.database.execute("PRAGMA synchronous = OFF")
        self._exchange = DaySync(store.history, ORIGIN, store.position().clock.sure_at)
        self._seen_days: set[int] = set()
        self._has_observed = False
        self._has_dropped = world.has_dropped
        self.round()

    def stop(self) -> None:
        if self.store:
            self.store.close()
        self.store = None

    def lose_file(self) -> None:
        self.stop()
        for part in self._world.folder.glob(f"{self._file.name}*"):
            part.unlink()

    def round(self) -> None:
        world, store = self._world, self.store
        world.running_clock = self.name
        now = world.now + world.skews.get(self.name, 0)
        world.publish("mark/", b"")
        offset = store.position().offset
        entries = [entry for _, entry in world.events if entry.offset > offset]
        for some in batched(entries, 50, strict=False):
            store.take(some, str, ORIGIN, Vocabulary(CONTENT))
        store.trim(now)
        store.catch_up(now)
        store.observe({A: True, B: False}, {}, is_continued=self._has_observed)
        self._has_observed = True
        self._share()
        world.running_clock = ""

    def _share(self) -> None:
        world = self._world
        for copy in world.closed_days:
            if hash(copy) not in self._seen_days:
                self._seen_days.add(hash(copy))
                self._exchange.take(copy)
        for key in self._exchange.days_to_give(is_active=True, has_dropped=self._has_dropped):
            world.closed_days.append(self._exchange.give(key))
        world.has_dropped |= len(world.closed_days) > world.room_for_days
        del world.closed_days[: -world.room_for_days]

    def ask(self, *topics: Topic, since: date = FIRST_DAY) -> HistoryAnswer:
        now = self._world.now
        return answer(self.store.history, HistoryQuery(since, day_of(now), topics), CONTENT, now)
