"""Fill and read the watch's file."""

from contextlib import closing
from itertools import count
from pathlib import Path
from typing import Any, get_type_hints
from unittest import mock

import msgspec

from router.observe.events import MessageEvent
from storage.database import transaction
from tests.stored.databases import NOW, Database
from tests.stored.events import HUB, SAMU, SDIS, TO_SDIS, answer, event, event_with_every_field
from watch.api import Query
from watch.process.store import Store
from watch.process.tables import STEPS
from watch.stream.listening import StreamEntry

OTHER_SDIS = "fr.fire.nexsis.sdis-14"


def fill(file: Path) -> None:
    offsets = count(100)

    def take(worker: str, batch: int, *events: MessageEvent) -> None:
        key = f"{worker}:{batch}:{1000 * batch - 250}:{1000 * batch}"
        body = msgspec.json.Encoder().encode_lines(events)
        entry = StreamEntry(next(offsets), key, body, NOW - 3600 + batch, batch)
        assert not store.take([entry], lambda party: party.partition(".sdis")[0], 7).unreadable

    with closing(Store(file, may_create=True)) as store:
        _replace_chance(store)
        take("hub1/0.old", 1, event("lost", 1))
        take("hub1/0.old", 2)
        take("hub1/0.old", 3)
        store.leave_stream(directory_origin=6)
        take("hub1/0.new", 1, event("doubtful", 2))
        take("hub1/0.new", 3, *_waiting())  # batch 2 is missing
        for batch, each in enumerate([*_ended(), *_refused()], 4):
            take("hub1/0.new", batch, each)
        take("hub2/0.new", 1)
        take("hub2/0.new", 2)
        with transaction(store.database):
            tally = store.tally()
            tally.count_presence({SAMU: True, HUB: False}, NOW - 900, 30.0)
            tally.count_presence({SAMU: False, HUB: True}, NOW, 12.5)
            store.add(tally, 7)
            _fill_chunks(store)
            store.history.settle(7, until=NOW - 3595)
            store.observe(
                {SAMU: True}, {SAMU: NOW + 9e6}, is_continued=True
            )  # stays in the journal
            store.catch_up(NOW)
            _read_clock(store)


def _read_clock(store: Store) -> None:
    position = store.position()
    for passed_seconds in (0.0, 10.0):
        position.clock.read(NOW, passed_seconds)
    store._set_position(position)


def _fill_chunks(store: Store) -> None:
    """Put all events so far into chunks, and leave one more waiting."""
    with mock.patch("watch.traces.index.CHUNK_EVENTS", 1):
        store.index.add([event("position", 1003, use_case="GEO-POS")], NOW)
    store.index.add([event("unpacked", 1004)], NOW)
    store.index.note_left_out([event("left-out", 1005)], NOW)


def _replace_chance(store: Store) -> None:
    """Fix what a new file takes from SQLite's own clock and random numbers."""
    store.database.execute("UPDATE newest SET number = ?", (int(NOW * 1e6),))
    store.database.execute("UPDATE newest SET numbering = 4711")


def _waiting() -> list[MessageEvent]:
    return [
        event("waits", 10, duration_ns=2_000_000),
        event("exercise", 11, exercise=True, life_ms=600_000, inbox_vhost="15-15_v2.1"),
        event("overdue", 12),
        event("overdue", 13, action="noticed"),
        event("resent", 14),
        event("resent", 15),
        answer("resent", 16, action="refused", status_code=300),
        event("parked", 17, action="parked", status_code=500),
    ]


def _ended() -> list[MessageEvent]:
    from_sdis = {"sender": SDIS, "client": HUB, "recipient": SAMU, "queue": f"{SAMU}.ack"}
    return [
        event("acknowledged", 70),
        answer("acknowledged", 72.5),
        answer("not-yet-heard-of", 73),
        event("rejected", 74, **TO_SDIS),
        answer("rejected", 75, **from_sdis, kind="Error"),
        event("taken-by-another", 76, **TO_SDIS | {"recipient": OTHER_SDIS}),
        answer("taken-by-another", 77, **from_sdis | {"sender": OTHER_SDIS}),
        event("expired", 78),
        event("expired", 79, action="refused", dead_in=f"{SAMU}.message", reason="expired"),
    ]


def _refused() -> list[MessageEvent]:
    return [
        event("forbidden", 1000, action="refused", status_code=404, rule="no-medical-notes"),
        answer("unread", 1001, action="refused", over_quota=True),
        event_with_every_field(1002.125),
    ]


def read(file: Path) -> dict[str, list[Any]]:
    with closing(Store(file, may_create=True)) as store:
        index = store.index
        page = index.following(0, 100)
        ids = sorted({each for found in page.events for each in found.event.ids})
        queries = {
            "refused": Query(outcome="refused"),
            "unreported": Query(outcome="unreported"),
            "sender": Query(sender=SAMU),
            "recipient": Query(recipient=SDIS),
            "client": Query(client=OTHER_SDIS),
            "use case": Query(use_case="RC-REF"),
            "since": Query(since=3000),
        }
        history = store.history
        return {
            "position": [store.position()],
            "events": page.events,
            "numbers": [index.oldest, index.last],
            "found by id": [(each, _numbers(index.find({each}))) for each in ids],
            "found by query": [
                (name, _numbers(index.newest(query, NOW))) for name, query in queries.items()
            ],
            "waiting": list(store.waiting.all()),
            "failed": list(store.waiting.failed()),
            "acknowledged at": sorted(store.waiting.acknowledged_at().items()),
            "clients": store.daily.clients([SAMU, HUB, "fr.health.samu140"], NOW),
            "minutes": store.daily.minutes(NOW),
            "latency": store.daily.latency(NOW),
            "last forwarded at": [store.daily.last_forwarded_at(NOW)],
            "failures": store.waiting.failures.all(),
            "history": [msgspec.to_builtins(history.day(key)) for key in sorted(history.weights())],
            "history's journal": list(history.journal().values()),
            "history's coverage": [history.coverage()],
            "numbering": [index.numbering],
        }


def _numbers(page: Any) -> list[int]:
    """Return the places of some events among all events."""
    return [each.number - page.oldest for each in page.events]


DATABASE = Database(
    "watch.sqlite",
    STEPS,
    (MessageEvent, get_type_hints(Store.position)["return"]),
    fill,
    read,
    always_empty=frozenset({"event", "term", "event_layout.first_number"}),
)
write = DATABASE.write
