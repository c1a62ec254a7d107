"""The watch's file stores each stream entry once and atomically, and is rebuilt if unusable."""

import sqlite3
import time
from contextlib import closing
from pathlib import Path
from unittest.mock import patch

import pytest

from router.settings.config import Config
from router.settings.sections import WatchConfig
from tests.unit.watch.making import NOW, answer, entry, event, take, waiting_ids
from watch.process.run import Watch
from watch.process.store import ASIDE, FILE_ERRORS, Store, is_damage
from watch.stream.listening import BARRIER_PREFIX, StreamEntry


def test_the_event_database_ignores_repeated_stream_entries_and_batches(store: Store) -> None:
    first = entry(0, event("1"))
    taken = store.take(
        [
            first,
            first,
            StreamEntry(1, f"{BARRIER_PREFIX}x", b""),
            entry(2, event("1"), number=1),
            StreamEntry(3, "?", b"?"),
        ]
    )
    assert (len(taken.events), taken.unreadable, taken.has_gap) == (1, 1, False)
    assert (store.position().offset, store.position().key) == (3, "?")


@pytest.mark.parametrize("after", (entry(1, event("2"), number=3), entry(9, event("2"), number=2)))
def test_a_gap_in_the_event_stream_marks_earlier_pending_messages_as_uncertain(
    store: Store, after: StreamEntry
) -> None:
    take(store, event("1"))
    assert store.take([after]).has_gap
    assert [(message.id, message.is_doubtful) for message in store.waiting.all()] == [
        ("2", False),
        ("1", True),
    ]


def test_a_refusal_that_release_2_0_logged_with_an_obsolete_flag_is_read_as_a_plain_refusal(
    store: Store,
) -> None:
    refusal = event("1", action="refused", status_code=501)
    batch = entry(0, refusal)
    body = batch.body.replace(b"}\n", b',"hubex.over_budget":true}\n')
    assert body != batch.body and store.take([StreamEntry(0, batch.key, body)]).events == [refusal]


def test_a_stream_offset_skipped_by_the_broker_is_not_treated_as_lost_events(store: Store) -> None:
    take(store, event("1"))
    assert not store.take([entry(2, event("2"), number=2)]).has_gap


def test_a_failed_write_to_the_event_database_is_rolled_back_completely(store: Store) -> None:
    store.database.execute(
        "CREATE TEMP TRIGGER full BEFORE UPDATE ON position BEGIN SELECT raise(FAIL, 'full'); END"
    )
    with pytest.raises(sqlite3.Error) as raised:
        take(store, event("1"))
    assert not is_damage(raised.value)
    assert (waiting_ids(store), store.index.following(0, 9).events, store.position().offset) == (
        [],
        [],
        -1,
    )


def test_after_broker_data_loss_messages_count_as_lost_unless_answered_or_resent(
    store: Store,
) -> None:
    take(
        store,
        *map(event, "1234"),
        event("1", action="noticed"),
        event("5", action="parked"),
        answer("4"),
    )
    store.take([], directory_origin=1)
    assert store.leave_stream(directory_origin=2) == 4 and store.position().offset == -1
    store.take([entry(0, answer("2"), event("3"), number=2)])
    found = [(message.id, message.is_lost, message.is_told) for message in store.waiting.all()]
    assert sorted(found) == [("1", True, False), ("3", False, False), ("5", True, False)]
    store.take([entry(1, event("1", action="lost"), event("3", action="lost"), number=3)])
    assert waiting_ids(store) == ["3", "5"]


@pytest.mark.parametrize(
    "known_origin", (1, None), ids=("the same directory", "no directory known")
)
def test_a_truncated_event_stream_makes_waiting_messages_uncertain_but_not_lost(
    store: Store, known_origin: int | None
) -> None:
    first = entry(0, event("1"))
    store.take([first, entry(1, event("2"))], directory_origin=known_origin)
    assert store.leave_stream(directory_origin=1) is None
    again = store.take([first, entry(1, event("3"), number=3)])
    assert [each.distribution_id for each in again.events] == ["3"]
    found = [(message.id, message.is_lost, message.is_doubtful) for message in store.waiting.all()]
    assert sorted(found) == [("1", False, True), ("2", False, True), ("3", False, False)]


@pytest.mark.parametrize("damage", ("header", "version", "foreign"))
def test_an_unusable_event_database_is_replaced_and_the_old_file_is_kept_for_an_hour(
    file: Path, damage: str
) -> None:
    with closing(
        sqlite3.connect(file) if damage == "foreign" else Store(file, may_create=True).database
    ) as database:
        database.execute(
            "CREATE TABLE other (one)" if damage == "foreign" else "PRAGMA user_version = 7"
        )
    if damage == "header":
        file.write_bytes(bytes(100) + file.read_bytes()[100:])
    before, aside = file.read_bytes(), Path(f"{file}{ASIDE}")
    with (
        closing(Watch(Config(watch=WatchConfig(file=file)))) as watch,
        closing(Store(file)) as store,
    ):
        watch.take([entry(0, event("1"))])
        assert waiting_ids(store) == ["1"] and aside.stat().st_size == len(before)
        later = aside.stat().st_ctime + 4000
        store.trim(later)
        assert aside.exists()  # the clock may be wrong
        for hours in (2, 4):
            with patch("time.monotonic", return_value=time.monotonic() + 3600 * hours):
                store.trim(later)
    assert not aside.exists()


@pytest.mark.parametrize("damage", ("pages", "position", "removed"))
def test_corruption_of_an_open_event_database_is_recognised_as_damage(
    file: Path, damage: str
) -> None:
    with closing(Store(file, may_create=True)) as store:
        take(store, event("1"))
        if damage == "position":
            store.database.execute("UPDATE position SET json = 'x'")
        query = "SELECT rootpage FROM sqlite_schema WHERE name = 'trace_batch'"
        (page,) = store.database.execute(query).fetchone()
    if damage == "pages":
        with file.open("r+b") as opened:
            opened.seek(4096 * (page - 1))
            opened.write(bytes(4096))
    with closing(Store(file)) as store, pytest.raises(Exception) as raised:  # noqa: PT011, PT012
        if damage == "removed":
            file.unlink()
        take(store, event("2"))
        store.trim(0.0)
    assert is_damage(raised.value)


@pytest.mark.parametrize("text", (b"RC-EDA", b"CREATE TABLE waiting"))
def test_invalid_utf8_in_the_event_database_is_recognised_as_damage(
    file: Path, text: bytes
) -> None:
    with closing(Store(file, may_create=True)) as store:
        take(store, event("1"))
    file.write_bytes(file.read_bytes().replace(text, text[:-9] + b"\xff" * len(text[-9:])))
    with pytest.raises(FILE_ERRORS) as raised, closing(Store(file)) as store:
        list(store.waiting.all())
    assert is_damage(raised.value)


def test_a_corrupt_message_state_in_the_database_does_not_crash_the_delivery_watch(
    store: Store,
) -> None:
    take(store, event("1"), answer("1"))
    store.database.execute("UPDATE ended SET state = '-cknowledged'")
    take(store, event("1", NOW + 9), answer("1", NOW + 10), answer("1", NOW + 11))
    assert waiting_ids(store) == []


def test_the_event_database_is_readable_only_by_its_owner(store: Store, file: Path) -> None:
    take(store, event("1"))
    assert {path.stat().st_mode & 0o777 for path in file.parent.iterdir()} == {0o600}
