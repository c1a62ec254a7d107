"""Watches that share their history count no event twice, and say what nobody has counted."""

import random
from collections.abc import Iterator
from contextlib import ExitStack, closing
from datetime import date
from pathlib import Path

import msgspec
import pytest
from msgspec.structs import replace

from admin.history_backup import days_in
from router.broker.management import ManagementError
from router.core.directory.clients import Client
from router.core.directory.version import Content
from router.core.directory.vhosts import Vhost
from storage.database import transaction
from tests.support.history import delivered, entry, refused
from watch.history.answers import answer
from watch.history.api import EpochPeriod, HistoryAnswer, HistoryQuery
from watch.history.calendar import start_of
from watch.history.copies import Assembler, Copy
from watch.history.days import Day
from watch.history.vocabulary import NO_NAMES, Vocabulary
from watch.process.store import Store
from watch.stream.listening import StreamEntry
from watch.traces.rate_limit import RateLimiter

A, B = "fr.health.a", "fr.health.b"
CONTENT = Content((Client(A), Client(B)), vhosts=(Vhost("v", "v3"),))
KNOWN = Vocabulary(CONTENT)
DAY = date(2025, 3, 3)
START = start_of(DAY)


def batch(number: int, seconds: float, events=(), worker: str = "hub/0.a") -> StreamEntry:
    """Return a batch that is sent some seconds after `START`."""
    key = f"{worker}:{number}:{int(1000 * seconds)}:{int(1000 * seconds)}"
    return replace(
        entry(number, events), key=key, clock_at=START + seconds, routing_seconds=seconds
    )


STREAM = [batch(n, 100 * n, [delivered(START + 100 * n, A, B, "v")]) for n in range(1, 11)]


@pytest.fixture
def stores(tmp_path: Path) -> Iterator[list[Store]]:
    with ExitStack() as stack:
        yield [
            stack.enter_context(closing(Store(tmp_path / name, may_create=True))) for name in "ab"
        ]


def read(store: Store, entries: list[StreamEntry], origin: int = 1, names=KNOWN) -> None:
    store.take(entries, str, origin, names)


def day_of(store: Store, origin: int = 1) -> Day:
    store.history.settle(origin)
    return Copy.of_day(store.history.day((DAY, origin))).day()


def ask(store: Store, now: float = START + 1000) -> HistoryAnswer:
    return answer(store.history, HistoryQuery(DAY, DAY), CONTENT, now)


def count(store: Store) -> int:
    return sum(row.delivered for row in ask(store).rows)


def test_of_two_copies_the_fuller_wins_with_the_periods_that_it_covers(stores):
    early, late = stores
    read(early, STREAM[:4])
    read(late, STREAM[7:])
    for store in stores:
        for day in [day_of(each) for each in stores]:
            store.history.merge(day, 1)
        assert count(store) == 4
        assert ask(store).missing == [
            EpochPeriod(START, START + 100),
            EpochPeriod(START + 400, START + 1000),
        ]


def test_copies_with_equally_many_other_messages_do_not_add_their_periods(stores):
    early, late = stores
    read(early, STREAM[:3])
    read(late, STREAM[7:])
    late.history.merge(day_of(early), 1)
    assert count(late) == 3
    assert sum(each.until - each.since for each in ask(late).missing) == 800


@pytest.mark.parametrize("seed", range(10))
def test_copies_in_any_order_count_nothing_twice_even_under_other_names(stores, seed):
    chance = random.Random(seed)
    copies = []
    for end in sorted(chance.choices(range(1, 11), k=6)):
        for store, names in zip(stores, (KNOWN, NO_NAMES), strict=True):
            read(store, STREAM[:end], names=names)
        copies.append(day_of(chance.choice(stores)))
        chance.choice(stores).history.merge(chance.choice(copies), 1)
    for store in stores:
        read(store, STREAM)
        assert count(store) == 10


def test_a_restored_day_adds_once_to_that_of_the_new_broker(stores):
    old, new = stores
    read(old, STREAM[:6])
    read(new, [entry(1, [delivered(START + 900, A, B, "v")], "hub/0.new")], origin=2)
    for day in 2 * [day_of(old)]:
        new.history.merge(day, 2)
    assert count(new) == 7


def test_an_idle_hub_is_seen_but_dropped_batches_and_a_killed_workers_end_are_missing(stores):
    store, _ = stores
    batches = batch(1, 100), batch(3, 300), batch(4, 500), batch(1, 510, worker="hub/0.b")
    for offset, each in enumerate((*batches, batch(2, 5000, worker="hub/0.b"))):
        read(store, [replace(each, offset=offset)])
    assert ask(store, START + 5001).missing == [
        EpochPeriod(START, START + 300),
        EpochPeriod(START + 498, START + 510),
    ]


@pytest.mark.parametrize("comes_back", [True, False])
def test_a_silent_workers_time_is_missing_unless_it_comes_back_with_its_events(stores, comes_back):
    store, _ = stores
    read(store, STREAM[:2])

    def hear(number: int, worker: str) -> None:
        each = batch(number, 200 + 3 * number, worker=worker)
        read(store, [replace(each, offset=store.position().offset + 1)])

    for number in range(1, 5):
        hear(number, "hub/1.a")
    assert ask(store, START + 212).missing[1:] == [EpochPeriod(START + 198, START + 212)]
    for number in range(5, 40):
        hear(number, "hub/1.a")
        if comes_back:
            key = f"hub/0.a:{number - 2}:1:{1000 * (200 + 3 * number)}"
            read(store, [StreamEntry(store.position().offset + 1, key, b"")])
    lost = [] if comes_back else [EpochPeriod(START + 198, START + 260)]
    assert ask(store, START + 317).missing[1:] == lost


def test_a_worker_whose_batches_were_only_held_up_refutes_an_outage(stores):
    store, _ = stores
    restarted = replace(batch(1, 400, worker="hub/1.b"), routing_seconds=1)
    query = HistoryQuery(DAY, DAY, ("outages",))
    outages = []
    for offset, each in enumerate((batch(1, 100), restarted, batch(2, 401))):
        read(store, [replace(each, offset=offset)])
        outages.append(answer(store.history, query, CONTENT, START + 402).hub_outages)
    assert [[(it.since, it.until) for it in each] for each in outages] == [
        [],
        [(START + 100, START + 399)],
        [],
    ]


def test_events_beyond_the_rate_limit_count_and_no_marker_is_in_the_tables(stores, monkeypatch):
    store, _ = stores
    marked = {"client": A, "distribution_id": "MARK", "case_id": "MARK", "cause": "MARK"}
    flood = [refused(START, f"MARK{n}", f"MARK{n}", "v", **marked) for n in range(100)]
    monkeypatch.setattr(RateLimiter, "admit", lambda *_: False)
    assert not store.take([entry(1, flood)], str, 1, KNOWN).kept
    assert ask(store).rows[0].refused == len(flood)
    assert b"MARK" not in msgspec.json.encode(day_of(store))
    assert store.database.execute("SELECT count(*) FROM history_key").fetchone() < (12,)


def test_a_day_is_kept_for_400_days(stores):
    store, _ = stores
    read(store, STREAM)
    for days, kept in ((400, 10), (401, 0)):
        with transaction(store.database):
            store.history.trim(START + 86_400 * days + 7200, 1)
        assert count(store) == kept
    assert store.database.execute("SELECT count(*) FROM history_key").fetchone() == (0,)


def test_large_copies_are_joined_from_mixed_pieces_and_an_unfinished_one_is_left_out():
    copies = [Copy("checkpoint", random.Random(n).randbytes(200_000)) for n in range(3)]
    pieces = [piece for row in zip(*(it.pieces() for it in copies), strict=True) for piece in row]
    assert Assembler().take(StreamEntry(0, *piece) for piece in pieces[:-1]) == copies[:2]


def test_a_restore_skips_a_damaged_day_and_names_it(stores):
    store, _ = stores
    read(store, STREAM)
    copy = Copy.of_day(day_of(store))
    good, cut = (
        msgspec.json.encode(each) for each in (copy, replace(copy, packed=copy.packed[:9]))
    )
    told = []
    lines = [cut, b"\xef\xbb\xbf" + good + b"\r\n", b"\r\n", good[:-20]]
    assert list(days_in(lines, told.append)) == [copy]
    assert told == [
        f"line 1 of the history's file is damaged: the day {DAY} is skipped",
        "line 4 of the history's file is damaged: it is skipped",
    ]


def test_a_file_without_any_day_is_refused_before_anything_is_restored():
    with pytest.raises(ManagementError, match="no line"):
        days_in([b"[[client]]\n"], pytest.fail)
