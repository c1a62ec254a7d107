"""A control room in a `World`, whose outages the watch's own code finds and logs."""

import msgspec
import pytest

from tests.support.history_world import World
from tests.unit.watch.making import CONTENT, HUB, SAMU, answer, event
from watch.history.answers import answer as answer_of
from watch.history.api import HistoryQuery
from watch.history.calendar import day_of
from watch.history.recording import HistoryRecorder
from watch.process.store import Store
from watch.status.client_status import ClientObservation, judge
from watch.status.outages import OutageFinder
from watch.stream.listening import StreamEntry

STEP = 2


class Room:
    """SAMU 50, as a watch judges it every two seconds."""

    def __init__(self, world: World) -> None:
        self.world = world
        self.file = world.folder / "room.sqlite"
        self.store = Store(self.file, may_create=True)
        self.store.database.execute("PRAGMA synchronous = OFF")
        self.is_connected = True
        self.inbox = 0
        self.batches = 0
        self.began = world.now
        self.restart()
        self.wait(10)
        self.began = world.now

    def restart(self) -> None:
        self.finder = OutageFinder()
        self.recorder = HistoryRecorder(self.store.history)
        self.seen = None

    def happens(self, *events) -> None:
        world, store = self.world, self.store
        world.now += STEP
        self.batches += 1
        ms = 1000 * STEP * self.batches
        body = msgspec.json.Encoder().encode_lines(events)
        key = f"hub/0.a:{self.batches}:{ms}:{ms}"
        store.take([StreamEntry(self.batches, key, body, world.now, ms / 1000)])
        seen = ClientObservation(self.is_connected, self.is_connected, self.inbox)
        self.seen = seen.after(self.seen, STEP) if self.seen else seen
        table, now = store.waiting, store.position().time.known_until
        observations = {("v", SAMU.id): self.seen, ("v", HUB.id): ClientObservation(True, True, 0)}
        facts = table.acknowledged_at(), now, world.now, table.failures.all()
        judgement = judge(CONTENT, table.all(), observations, *facts)
        self.pages = self.finder.find(judgement.inboxes, now, world.now)
        table.drop(judgement.gone, now)
        self.recorder.note_outages(self.finder, 1)

    def wait(self, seconds: int) -> None:
        for _ in range(seconds // STEP):
            self.happens()

    def gets(self, name: str) -> None:
        self.happens(event(name, self.world.now))

    def acknowledges(self, name: str) -> None:
        self.happens(answer(name, self.world.now))

    def loses(self, name: str, reason: str) -> None:
        inbox = SAMU.inbox("message")
        self.happens(event(name, self.world.now, "refused", dead_in=inbox, reason=reason))

    def outages(self) -> list[tuple]:
        """Return each outage's kind, start and end, in seconds. One that lasts has no end."""
        query = HistoryQuery(day_of(self.began), day_of(self.began), ("outages",))
        return [
            (
                each.kind,
                pytest.approx(each.since - self.began, abs=3 * STEP),
                None if each.is_lasting else pytest.approx(each.until - self.began, abs=3 * STEP),
            )
            for each in answer_of(self.store.history, query, CONTENT, self.world.now).outages
        ]
