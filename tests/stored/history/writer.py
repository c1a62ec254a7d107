"""Write the history as the broker and a backup hold it: the copy of a closed day."""

from contextlib import closing
from datetime import UTC, date, datetime
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import get_args

import msgspec

from router.core.directory.clients import Client
from router.core.directory.version import Change, ChangeKind, Content, Version
from router.core.directory.vhosts import Vhost
from tests.stored.databases import NOW, stopped_clock
from tests.stored.events import HUB, SAMU, VHOST, answer, event
from tests.stored.values import save
from watch.history import answers, days
from watch.history.api import HistoryAnswer, HistoryQuery, Topic
from watch.history.calendar import day_of
from watch.history.copies import Copy
from watch.history.recording import HistoryRecorder
from watch.history.vocabulary import Vocabulary
from watch.process.store import Store
from watch.stream.listening import StreamEntry

CONTENT = Content((Client(SAMU), Client(HUB, speaks_for=(HUB,))), vhosts=(Vhost(VHOST, "v3"),))
"""The directory with which the days are read. It has forgotten their vendors."""
BEGAN = NOW - 3600
DAY: date = day_of(BEGAN)
ORIGIN = 7


def make_day() -> days.Day:
    content = Content(
        (Client(SAMU, "Acme"), Client(HUB, "Best", speaks_for=(HUB,))), vhosts=CONTENT.vhosts
    )
    refusal = {"action": "refused", "status_code": 300}
    tried = {"trial_pack": "3.4.1", "trial_outcome": "refused", "trial_faults": (("name", "enum"),)}
    converted = {"lost": "name", "delivered_as": ("RS-EDA",)}
    # By its number: when the batch was sent, how long its worker had routed, and its events.
    batches = {
        1: (
            4,
            4,
            [event("case", 1, **converted, **tried, duration_ns=2_000_000), answer("case", 3)],
        ),
        2: (20, 20, [event("held", 19, action="parked")]),
        4: (61, 61, [event("bad", 60, **refusal, faults=(("name", "type"),))]),
        5: (91, 5, [event("held", 90, possible_duplicate=True, replayed=True)]),
        6: (92, 6, [event("old", 91, **refusal, faults=(("", "no_conversion"),))]),
    }
    at = datetime.fromtimestamp(BEGAN, UTC)
    added = tuple(Change(each, ChangeKind.ADDED, 1, "", at) for each in (SAMU, HUB))
    with (
        TemporaryDirectory() as folder,
        stopped_clock(),
        closing(Store(Path(folder, "watch.sqlite"), may_create=True)) as store,
    ):
        for offset, (number, (seconds, routed, events)) in enumerate(batches.items()):
            key = f"hub1/0.a:{number}:{1000 * seconds}:{1000 * seconds}"
            body = msgspec.json.Encoder().encode_lines(events)
            entry = StreamEntry(offset, key, body, BEGAN + seconds, routed)
            store.take([entry], str, ORIGIN, Vocabulary(content, {"name"}))
            store.observe({SAMU: True}, {SAMU: NOW + 9e6}, is_continued=True)
        version = Version(number=1, by="", at=at, content=content, changes=added)
        HistoryRecorder(store.history).note_vendors(version, NOW, ORIGIN)
        outage = days.Additions()
        outage.add_period(days.OUTAGES, BEGAN + 10, BEGAN + 50, (SAMU, "unread"))
        store.history.append(outage, ORIGIN)
        store.history.settle(ORIGIN)
        return store.history.day((DAY, ORIGIN))


def read(saved: list[days.Day]) -> HistoryAnswer:
    """Return the answers of a new watch that has taken these days."""
    by = "sender", "recipient", "model", "version", "recipient_version"
    with (
        TemporaryDirectory() as folder,
        closing(Store(Path(folder, "watch.sqlite"), may_create=True)) as store,
    ):
        for day in saved:
            store.history.merge(day, ORIGIN)
        query = HistoryQuery(DAY, DAY, get_args(Topic), by)
        return answers.answer(store.history, query, CONTENT, NOW)


def write(folder: Path) -> None:
    day = make_day()
    (folder / "history-backup.jsonl").write_bytes(msgspec.json.encode(Copy.of_day(day)) + b"\n")
    save(folder / "values.json", read([day]))
