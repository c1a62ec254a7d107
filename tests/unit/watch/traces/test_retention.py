"""What the event index keeps, for how long, and how little of it a search reads."""

import random
import zlib
from collections.abc import Callable
from pathlib import Path
from unittest import mock

import pytest

from router.core.protocol.reference import Reference
from router.observe.events import MessageEvent
from tests.unit.watch.making import HUB, NOW, SAMU, answer, event, take
from tests.unit.watch.traces.playing import DAY, HOUR, Played
from watch.api import Gap, Query
from watch.process.store import FILE_ERRORS, Store, is_damage
from watch.traces import gaps, rate_limit, retention
from watch.traces import index as index_module

FLOODER = "fr.health.flooder"
Flood = Callable[[float], list[MessageEvent]]
chance = random.Random(1)


def test_positions_go_after_a_day_and_the_rest_after_the_days_of_the_setting(
    played: Played,
) -> None:
    played.days = 7
    positions = [event(f"position{n}", use_case="GEO-POS") for n in range(100)]
    rare = event("rare position", use_case="GEO-POS", client=SAMU.id)
    played.add(event("refusal", action="refused"), rare, *positions)
    played.run(DAY, is_quiet=True)
    assert len(played.kept()) == 102
    played.run(2 * HOUR, is_quiet=True)
    assert played.kept() == ["refusal"]
    played.run(6 * DAY - 2 * HOUR, is_quiet=True)
    assert played.kept() == ["refusal"]
    last = played.index.last
    played.run(2 * HOUR, is_quiet=True)
    for table in ("batch", "pack", "block", "term", "party"):
        assert not played.database.execute(f"SELECT * FROM trace_{table}").fetchall()
    played.add(event("next"))
    assert played.index.following(last, 9).events[0].number == last + 1


def test_a_follower_starts_a_day_back(played: Played) -> None:
    played.add(event("old"))
    played.run(2 * DAY, is_quiet=True)
    played.add(event("new"))
    page = played.index.following(0, 9)
    assert [(each.number, each.event) for each in page.events] == [(page.oldest, event("new"))]
    assert played.kept() == ["new", "old"]


def long_id() -> str:
    return chance.randbytes(125).hex()


def of(client: str) -> dict[str, str]:
    return {"sender": client, "client": client}


def nothing(at: float) -> list[MessageEvent]:
    return []


def answered_messages(at: float) -> list[MessageEvent]:
    """Five recipients acknowledge a flood."""
    back = {"recipient": FLOODER, "queue": f"{FLOODER}.in.ack"}
    names = [chance.randbytes(40).hex() for _ in range(300)]
    return [
        each
        for n, name in enumerate(names)
        for each in (
            event(name, at, **of(FLOODER)),
            answer(name, at, **of(f"fr.health.c{n % 5}"), **back),
        )
    ]


def invented_names(at: float) -> list[MessageEvent]:
    return [
        event("x", at, "refused", client=FLOODER, sender=long_id(), recipient=long_id())
        for _ in range(100)
    ]


def large_answers(at: float) -> list[MessageEvent]:
    """They go to a client that has sent something."""
    references = tuple(Reference(long_id()) for _ in range(400))
    return [answer("x", at, **of(FLOODER), queue="fr.health.c3.in.ack", more_references=references)]


def few_long_ids(at: float) -> list[MessageEvent]:
    return [
        event(long_id(), at, message_id=long_id(), case_id=long_id(), **of(FLOODER))
        for _ in range(60)
    ]


def long_positions(at: float) -> list[MessageEvent]:
    return [
        event(long_id(), at, use_case="GEO-POS", case_id=long_id(), **of(FLOODER))
        for _ in range(200)
    ]


def six_clients(at: float) -> list[MessageEvent]:
    return [event(long_id(), at, **of(f"{FLOODER}{n % 6}")) for n in range(420)]


def fill(played: Played, flood: Flood) -> None:
    """Store 40 hours: in each, a case from each of 20 clients, and a flood."""
    for hour in range(40):
        cases = [event(f"case-{hour}-{n}", played.now, **of(f"fr.health.c{n}")) for n in range(20)]
        played.add(*cases, *flood(played.now))
        played.run(HOUR + 1, HOUR + 1, is_quiet=True)


@pytest.mark.parametrize(
    "flood",
    [answered_messages, invented_names, large_answers, few_long_ids, long_positions, six_clients],
)
def test_a_flood_that_fills_the_file_evicts_only_its_own_events(
    played: Played, monkeypatch: pytest.MonkeyPatch, flood: Flood
) -> None:
    monkeypatch.setattr(index_module, "BYTES_MAX", 1_000_000)
    fill(played, flood)
    assert played.index.retention.used_bytes() <= 1_000_000
    assert len(played.kept(sender="fr.health.c3", recipient=SAMU.id)) == 40
    coverage = played.coverage()
    assert coverage.since == NOW
    assert {gap.client.rstrip("012345") for gap in coverage.gaps} == {FLOODER}


def test_a_full_file_drops_the_oldest_events_and_covers_less(
    played: Played, monkeypatch: pytest.MonkeyPatch
) -> None:
    fill(played, nothing)
    monkeypatch.setattr(index_module, "BYTES_MAX", played.index.retention.used_bytes() - 20_000)
    played.trim()
    since = played.coverage().since
    hours = {int(each.split("-")[1]) for each in played.kept()}
    assert since > NOW
    assert hours == {hour for hour in range(40) if NOW + 3601 * hour >= since} != set()


def test_many_days_go_in_steps_that_need_no_second_copy_of_the_file(
    played: Played, file: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(retention, "STEP_BYTES", 100_000)
    monkeypatch.setattr(index_module, "TRIM_SECONDS", 0)
    fill(played, long_positions)
    played.database.execute("PRAGMA secure_delete = ON")  # as in Debian's SQLite
    played.database.execute("PRAGMA wal_checkpoint(TRUNCATE)")
    played.restart(45 * DAY)
    played.now += HOUR
    steps = 0
    while played.index.trim(played.now, played.now, 1):
        steps += 1
        assert Path(f"{file}-wal").stat().st_size < file.stat().st_size / 4
        played.database.execute("PRAGMA wal_checkpoint(TRUNCATE)")
    assert steps > 5 and played.kept() == []


def test_events_beyond_the_rate_limit_leave_a_gap_of_their_client(store: Store) -> None:
    with (
        mock.patch.dict(rate_limit.EVENTS_PER_HOUR, dict.fromkeys(rate_limit.EVENTS_PER_HOUR, 4)),
        mock.patch("time.time", return_value=NOW),
    ):
        take(store, event("1"), event("2"))
        assert store.index.coverage(NOW, True).gaps == []
        take(store, event("3", NOW + 1), event("4", NOW + 2))
    assert store.index.coverage(NOW, True).gaps == [Gap(NOW + 1, NOW + 2, HUB.id)]


def test_a_client_has_a_bounded_number_of_gaps_which_cover_all_that_it_lacks(
    played: Played,
) -> None:
    for _ in range(gaps.MOST_GAPS + 9):
        played.index.note_left_out([event("x", played.now)], played.now)
        played.now += HOUR
    found = played.coverage().gaps
    assert len(found) == gaps.MOST_GAPS and found[0] == Gap(NOW, NOW + 9 * HOUR, HUB.id)


@pytest.mark.parametrize(
    ("query", "count"),
    [
        (Query(sender="fr.health.c7", recipient=SAMU.id, until=1), 1),
        (Query(client="nobody"), 0),
        (Query(outcome="refused"), 0),
        (Query(sender=FLOODER, ending="1234"), 0),
    ],
)
def test_a_search_opens_only_the_blocks_of_its_answer(
    played: Played, query: Query, count: int
) -> None:
    fill(played, answered_messages)
    with mock.patch("zlib.decompress", wraps=zlib.decompress) as opened:
        assert len(played.index.newest(query, NOW + 2).events) == count
    assert opened.call_count == count


def test_a_damaged_block_counts_as_damage_of_the_file(played: Played) -> None:
    fill(played, nothing)
    played.database.execute("UPDATE trace_block SET lines = x'00'")
    with pytest.raises(FILE_ERRORS) as raised:
        played.kept()
    assert is_damage(raised.value)
