"""The watch stores every value of the entries that a release has published to the event stream."""

import json
from contextlib import closing
from pathlib import Path
from typing import Any

import pytest
from msgspec.structs import fields

from router.observe.events import MessageEvent
from router.observe.stream import ENDED
from tests.stored import fixtures
from tests.stored.stream.writer import HOST, entries
from tests.stored.values import differences, load
from watch.process.store import Store
from watch.stream.event_time import Stamp
from watch.stream.listening import StreamEntry

each_fixture = pytest.mark.parametrize("fixture", fixtures("stream"), ids=lambda each: each.name)


def stored(fixture: Path) -> list[StreamEntry]:
    return [
        StreamEntry(offset, each["key"], each["body"].encode())
        for offset, each in enumerate(load(fixture / "entries.json"))
    ]


@each_fixture
def test_the_watch_stores_every_value_of_every_event(fixture: Path, tmp_path: Path) -> None:
    written = load(fixture / "values.json")
    stream = stored(fixture)
    with closing(Store(tmp_path / "watch.sqlite", may_create=True)) as store:
        taken = store.take(stream)
        found = [each.event for each in store.index.following(0, 100).events]
        position = store.position()
    assert (taken.unreadable, taken.untracked, taken.has_gap) == (0, 0, False)
    assert list(differences(written, found)) == []
    assert (position.offset, position.key) == (stream[-1].offset, stream[-1].key)
    assert [worker.is_running for worker in position.time.workers.values()] == [False]


@each_fixture
def test_the_routing_keys_give_the_worker_the_batch_and_its_times(fixture: Path) -> None:
    worker = f"{HOST}/1.0123456789abcdef"
    assert [Stamp.of(entry.key) for entry in stored(fixture)[2:]] == [
        Stamp(worker, number=1, complete_until=1000.0, sent_at=1000.5),
        Stamp(worker, number=2, complete_until=1001.0, sent_at=1001.5),
        Stamp(worker, number=3, complete_until=1002.0, sent_at=1002.5),
        Stamp(worker, number=4, complete_until=ENDED, sent_at=1003.5),
    ]


def format_of(published: list[dict[str, Any]]) -> set[str]:
    """Return the routing keys, the properties, the keys of the events, and their actions."""
    lines = [json.loads(line) for entry in published for line in entry["body"].splitlines()]
    return {
        *(f"{entry['key']} {entry['properties']}" for entry in published),
        *(key for line in lines for key in line),
        *(line["event.action"] for line in lines),
    }


def test_the_format_that_is_written_today_has_a_fixture_with_every_key(tmp_path: Path) -> None:
    today = format_of(entries(tmp_path)) | {field.encode_name for field in fields(MessageEvent)}
    assert today in [format_of(load(each / "entries.json")) for each in fixtures("stream")], (
        "the event stream has a new format: give each new field a value in "
        "tests/stored/stream/writer.py, commit, and run `python -m tests.stored.write stream HEAD`"
    )
