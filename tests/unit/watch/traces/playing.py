"""Plays hours and days of an index, on clocks that a test can set."""

from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

import pytest

from router.observe.events import MessageEvent
from storage.database import transaction
from tests.unit.watch.making import NOW, event
from watch.api import Coverage, Query
from watch.process.store import Store
from watch.traces.index import Index

HOUR = 3600
DAY = 86_400


class Played:
    """A watch's index. `now` is the true time, and each `…_error` is that of a clock in seconds."""

    def __init__(self, store: Store) -> None:
        self.database = store.database
        self.index = store.index
        self.now = NOW
        self.watch_error = self.router_error = 0.0
        self.days = 30
        self.sent: dict[str, float] = {}
        """The true time of each message that `run` has sent."""
        self._running_seconds = 0.0
        self._readings: list[tuple[float, float]] = []

    def monotonic(self) -> float:
        return self.now - NOW

    @property
    def wall(self) -> float:
        return self.now + self.watch_error

    def restart(self, after_seconds: float = 0) -> None:
        self.now += after_seconds
        self.index = Index(self.database)

    def add(self, *events: MessageEvent) -> None:
        with transaction(self.database):
            self.index.add(events, self.wall)

    def trim(self) -> bool:
        """Trim by the lowest reading of the last hour of running."""
        began = self._running_seconds - HOUR
        self._readings = [each for each in self._readings if each[0] >= began]
        self._readings.append((self._running_seconds, self.wall))
        sure_at = min(reading for _, reading in self._readings) if began >= 0 else 0.0
        return self.index.trim(self.wall, sure_at, self.days)

    def run(self, seconds: float, step: float = HOUR, *, is_quiet: bool = False) -> None:
        """Let time pass, with a message and a trim after each step."""
        for _ in range(round(seconds / step)):
            self.now += step
            self._running_seconds += step
            if not is_quiet:
                self.sent[name := f"m{len(self.sent)}"] = self.now
                self.add(event(name, self.now + self.router_error))
            while self.trim():
                pass

    def run_wrong(self, watch_days: float, router_days: float, *, restarts: bool = False) -> None:
        """Run for half an hour with wrong clocks, and set them right."""
        self.watch_error, self.router_error = watch_days * DAY, router_days * DAY
        self.run(1800, 600)
        self.watch_error = self.router_error = 0.0
        if restarts:
            self.restart()

    def kept(self, **filters: object) -> list[str]:
        found = self.index.newest(Query(most=10_000, **filters), self.now)
        return [each.event.distribution_id for each in found.events]

    def coverage(self, *, is_up_to_date: bool = True) -> Coverage:
        return self.index.coverage(self.wall, is_up_to_date)


@pytest.fixture
def played(file: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Played]:
    with closing(Store(file, may_create=True)) as store:
        store.database.execute("PRAGMA synchronous = OFF")
        made = Played(store)
        monkeypatch.setattr("watch.traces.clock_steps.time", made)
        yield made
