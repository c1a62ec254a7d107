"""Watches that share their history count no event twice, and say what nobody has counted."""

import random
from collections.abc import Iterator
from contextlib import ExitStack, closing
from datetime import date
from pathlib import Path

import msgspec
import pytest
from msgspec.structs import replace

from admin.history import days_in
from router.broker.management import ManagementError
from router.core.directory.clients import Client
from router.core.directory.version import Content
from router.core.directory.vhosts import Vhost
from storage.database import transaction
from tests.support.history import delivered, entry, refused
from watch.history.answers import answer
from watch.history.api import HistoryAnswer, HistoryQuery, Period
from watch.history.calendar import start_of
from watch.history.copies import Assembler, Copy
from watch.history.counting import NO_NAMES, Vocabulary
from watch.history.tables import Checkpoint
from watch.process.store import Store
from watch.stream.listening import StreamEntry
from watch.traces.rate_limit import RateLimiter

A, B = "fr.health.a", "fr.health.b"
CONTENT = Content((Client(A), Client(B)), vhosts=(Vhost("v", "v3"),))
KNOWN = Vocabulary(CONTENT)
DAY = date(2025, 3, 3)
START = start_of(DAY)
STREAM = [entry(n, [delivered(START + 100 * n, A, B, "v")]) for n in range(1, 11)]


@pytest.fixture
def stores(tmp_path: Path) -> Iterator[list[Store]]:
    with ExitStack() as stack:
        yield [
            stack.enter_context(closing(Store(tmp_path / name, may_create=True))) for name in "ab"
        ]


def read(store: Store, entries: list[StreamEntry], origin: int = 1, names=KNOWN) -> None:
    store.take(entries, str, origin, names)


def checkpoint_of(store: Store) -> Checkpoint:
    history = store.history
    history.fold()
    whole = Checkpoint(list(map(history.day, history.weights())), history.coverage())
    return Copy.of_checkpoint(whole).checkpoint()


def ask(store: Store, now: float = START + 1000) -> HistoryAnswer:
    return answer(store.history, HistoryQuery(DAY, DAY), CONTENT, now)


def count(store: Store) -> int:
    return sum(row.delivered for row in ask(store).rows)


def test_a_new_watch_counts_on_from_a_checkpoint_although_the_stream_has_lost_its_start(stores):
    old, new = stores
    read(old, STREAM[:6])
    new.history.adopt(checkpoint_of(old))
    read(new, STREAM[3:])
    assert count(new) == 10
    assert ask(new).missing == [Period(START, START + 100)]


def test_the_time_between_a_checkpoint_and_the_streams_start_is_missing(stores):
    old, new = stores
    read(old, STREAM[:3])
    new.history.adopt(checkpoint_of(old))
    read(new, STREAM[6:])
    assert count(new) == 7
    assert ask(new).missing[1:] == [Period(START + 300, START + 700)]


def test_a_watch_does_not_follow_one_that_has_missed_events(stores):
    whole, late = stores
    read(whole, STREAM[:8])
    read(late, STREAM[7:])
    whole.history.adopt(checkpoint_of(late))
    read(whole, STREAM)
    late.history.adopt(checkpoint_of(whole))
    assert count(whole) == count(late) == 10


@pytest.mark.parametrize("seed", range(20))
def test_checkpoints_in_any_order_count_nothing_twice_even_under_other_names(stores, seed):
    chance = random.Random(seed)
    checkpoints = []
    for _ in range(12):
        which = chance.randrange(2)
        read(stores[which], STREAM[: chance.randrange(11)], names=(KNOWN, NO_NAMES)[which])
        checkpoints.append(checkpoint_of(stores[which]))
        chance.choice(stores).history.adopt(chance.choice(checkpoints))
    for store in stores:
        read(store, STREAM)
        assert count(store) == 10


def test_a_restored_day_adds_once_to_that_of_the_new_broker(stores):
    old, new = stores
    read(old, STREAM[:6])
    read(new, [entry(1, [delivered(START + 900, A, B, "v")], "hub/0.new")], origin=2)
    for day in 2 * checkpoint_of(old).days:
        new.history.merge(day)
    assert count(new) == 7


def test_an_idle_hub_is_seen_but_dropped_batches_and_a_killed_workers_end_are_missing(stores):
    store, _ = stores
    read(store, [STREAM[0], replace(STREAM[2], offset=2), replace(STREAM[3], offset=3)])
    store.history.catch_up(START + 500, START + 500, 1)
    read(store, [replace(entry(5, []), offset=4), replace(entry(1, [], "hub/0.b"), offset=5)])
    for at in (START + 510, START + 5000):
        store.history.catch_up(at, at, 1)
    assert ask(store, START + 5001).missing == [
        Period(START, START + 300),
        Period(START + 500, START + 510),
    ]


@pytest.mark.parametrize("comes_back", [True, False])
def test_a_silent_workers_time_is_missing_unless_it_comes_back_with_its_events(stores, comes_back):
    store, _ = stores
    read(store, STREAM[:2])
    for second in range(201, 205):
        store.history.catch_up(START + second, START + second, 1)
    assert ask(store, START + 205).missing == [Period(START, START + 205)]
    for number in range(3, 40):
        read(store, [entry(number, [])] if comes_back else [])
        store.history.catch_up(START + 202 + number, START + 202 + number, 1)
    assert ask(store, START + 242).missing == [Period(START, START + (100 if comes_back else 221))]


def test_events_beyond_the_rate_limit_count_and_no_marker_is_in_the_tables(stores, monkeypatch):
    store, _ = stores
    marked = {"client": A, "distribution_id": "MARK", "case_id": "MARK", "cause": "MARK"}
    flood = [refused(START, f"MARK{n}", f"MARK{n}", "v", **marked) for n in range(100)]
    monkeypatch.setattr(RateLimiter, "admit", lambda *_: False)
    assert not store.take([entry(1, flood)], str, 1, KNOWN).kept
    assert ask(store).rows[0].refused == len(flood)
    assert b"MARK" not in msgspec.json.encode(checkpoint_of(store))
    assert store.database.execute("SELECT count(*) FROM history_key").fetchone() < (10,)


def test_a_day_is_kept_for_400_days(stores):
    store, _ = stores
    read(store, STREAM)
    for days, kept in ((400, 10), (401, 0)):
        with transaction(store.database):
            store.history.trim(START + 86_400 * days + 7200)
        assert count(store) == kept
    assert store.database.execute("SELECT count(*) FROM history_key").fetchone() == (0,)


def test_large_copies_are_joined_from_mixed_pieces_and_an_unfinished_one_is_left_out():
    copies = [Copy("checkpoint", random.Random(n).randbytes(200_000)) for n in range(3)]
    pieces = [piece for row in zip(*(it.pieces() for it in copies), strict=True) for piece in row]
    assert Assembler().take(StreamEntry(0, *piece) for piece in pieces[:-1]) == copies[:2]


def test_a_damaged_backup_is_refused_with_its_line(stores):
    store, _ = stores
    read(store, STREAM)
    line = msgspec.json.encode(Copy.of_day(checkpoint_of(store).days[0]))
    assert len(days_in(line + b"\r\n\r\n")) == 1
    with pytest.raises(ManagementError, match="line 2"):
        days_in(line + b"\n" + line[:-20])
