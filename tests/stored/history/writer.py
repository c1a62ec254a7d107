"""Write the history as the broker and a backup hold it: a closed day, and a checkpoint."""

from contextlib import closing
from datetime import date
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import get_args

import msgspec

from router.core.directory.clients import Client
from router.core.directory.version import Content
from router.core.directory.vhosts import Vhost
from tests.stored.databases import NOW
from tests.stored.events import HUB, SAMU, VHOST, answer, event
from tests.stored.values import save
from watch.history import answers, days
from watch.history.api import HistoryAnswer, HistoryQuery, Topic
from watch.history.calendar import day_of
from watch.history.copies import Copy
from watch.history.counting import Vocabulary, count_presence
from watch.history.tables import Checkpoint
from watch.process.store import Store
from watch.stream.listening import StreamEntry

CONTENT = Content((Client(SAMU), Client(HUB, speaks_for=(HUB,))), vhosts=(Vhost(VHOST, "v3"),))
DAY: date = day_of(NOW - 3600)


def make_checkpoint() -> Checkpoint:
    batches = {
        1: [event("case", 1, lost="name", duration_ns=2_000_000), answer("case", 3)],
        3: [event("bad", 60, action="refused", status_code=300, faults=(("name", "type"),))],
        4: [event("again", 90, possible_duplicate=True)],
    }
    entries = [
        StreamEntry(number, f"hub1/0.a:{number}:1:1", msgspec.json.Encoder().encode_lines(events))
        for number, events in batches.items()
    ]
    observed = count_presence({SAMU: True}, {SAMU: NOW + 9e6}, NOW - 3500, 30)
    observed.extend(days.OUTAGES, (SAMU, "unread"), NOW - 3590, NOW - 3590, NOW - 3550)
    with (
        TemporaryDirectory() as folder,
        closing(Store(Path(folder, "watch.sqlite"), may_create=True)) as store,
    ):
        store.take(entries, str, 7, Vocabulary(CONTENT, {"name"}))
        store.history.append(observed, 7)
        store.history.fold()
        return Checkpoint([store.history.day((DAY, 7))], store.history.coverage())


def read(store: Store) -> HistoryAnswer:
    by = "sender", "recipient", "model", "version", "recipient_version"
    return answers.answer(store.history, HistoryQuery(DAY, DAY, get_args(Topic), by), CONTENT, NOW)


def write(folder: Path) -> None:
    checkpoint = make_checkpoint()
    line = msgspec.json.encode(Copy.of_day(checkpoint.days[0]))
    (folder / "history-backup.jsonl").write_bytes(line + b"\n")
    (folder / "checkpoint.json").write_bytes(msgspec.json.encode(Copy.of_checkpoint(checkpoint)))
    with (
        TemporaryDirectory() as temporary,
        closing(Store(Path(temporary, "watch.sqlite"), may_create=True)) as store,
    ):
        store.history.adopt(checkpoint)
        save(folder / "values.json", read(store))
