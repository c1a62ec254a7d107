"""What the event index keeps, for how long, and how little of it a search reads."""

import random
import zlib
from unittest import mock

import pytest

from storage.database import transaction
from tests.unit.watch.making import HUB, NOW, SAMU, answer, event, take
from watch.api import Gap, Query
from watch.process.store import FILE_ERRORS, Store, is_damage
from watch.traces import index as index_module
from watch.traces import rate_limit
from watch.traces.index import DAY_SECONDS as DAY

FLOODER = "fr.health.flooder"


def kept(store: Store) -> list[str]:
    return [each.event.distribution_id for each in store.index.newest(Query(), NOW).events]


def test_positions_go_after_a_day_and_the_rest_after_the_days_of_the_setting(store: Store) -> None:
    refusal = event("refusal", action="refused", cause="why")
    take(store, refusal, event("position", use_case="GEO-POS"))
    store.trim(NOW + DAY - 1, 7)
    assert kept(store) == ["position", "refusal"]
    store.trim(NOW + 7 * DAY - 1, 7)
    assert [each.event for each in store.index.find({"refusal", "position"}).events] == [refusal]
    last = store.index.last
    store.trim(NOW + 7 * DAY + 1, 7)
    for table in ("batch", "pack", "block", "term", "party"):
        assert not store.database.execute(f"SELECT * FROM trace_{table}").fetchall()
    take(store, event("next"))
    assert store.index.following(last, 9).events[0].number == last + 1


def test_a_follower_starts_a_day_back(store: Store) -> None:
    take(store, event("old", NOW - 2 * DAY))
    take(store, event("new"))
    store.trim(NOW)
    page = store.index.following(0, 9)
    assert [(each.number, each.event) for each in page.events] == [(page.oldest, event("new"))]
    assert kept(store) == ["new", "old"]


def fill(store: Store, flood: int) -> None:
    """Store 40 hours: in each, a case from each of 20 clients, and a flood with its answers."""
    chance = random.Random(1)
    for hour in range(40):
        at = NOW + 3601 * hour
        events = [
            event(f"case-{hour}-{n}", at, sender=f"fr.health.c{n}", client=f"fr.health.c{n}")
            for n in range(20)
        ]
        for n in range(flood):
            name = chance.randbytes(40).hex()
            events.append(event(name, at, sender=FLOODER, client=FLOODER))
            events.append(answer(name, at, client=f"fr.health.c{n % 20}", recipient=FLOODER))
        with transaction(store.database):
            store.index.add(events, at)


def test_a_flood_that_fills_the_file_evicts_only_its_own_events(
    store: Store, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(index_module, "BYTES_MAX", 1_200_000)
    fill(store, flood=300)
    store.trim(NOW + 2 * DAY)
    assert store.index._used_bytes() <= 1_200_000
    assert (
        len(
            store.index.newest(
                Query(sender="fr.health.c3", use_case="RC-EDA", recipient=SAMU.id), NOW
            ).events
        )
        == 40
    )
    coverage = store.index.coverage(NOW + 2 * DAY, True)
    assert (coverage.since, [gap.client for gap in coverage.gaps]) == (NOW, [FLOODER])


def test_a_full_file_drops_the_oldest_events_and_covers_less(
    store: Store, monkeypatch: pytest.MonkeyPatch
) -> None:
    fill(store, flood=0)
    monkeypatch.setattr(index_module, "BYTES_MAX", store.index._used_bytes() - 20_000)
    store.trim(NOW + 2 * DAY)
    since = store.index.coverage(NOW + 2 * DAY, True).since
    hours = {int(each.split("-")[1]) for each in kept(store)}
    assert (
        since > NOW and hours == {hour for hour in range(40) if NOW + 3601 * hour > since} != set()
    )


def test_events_beyond_the_rate_limit_leave_a_gap_of_their_client(store: Store) -> None:
    with mock.patch.dict(rate_limit.EVENTS_PER_HOUR, dict.fromkeys(rate_limit.EVENTS_PER_HOUR, 4)):
        take(store, event("1"), event("2"))
        assert store.index.coverage(NOW, True).gaps == []
        take(store, event("3", NOW + 1), event("4", NOW + 2))
    assert store.index.coverage(NOW, True).gaps == [Gap(NOW + 1, NOW + 2, HUB.id)]


@pytest.mark.parametrize(
    ("query", "count"),
    [
        (Query(sender="fr.health.c3", recipient=SAMU.id, until=1), 1),
        (Query(client="nobody"), 0),
        (Query(outcome="refused"), 0),
        (Query(sender=FLOODER, ending="1234"), 0),
    ],
)
def test_a_search_opens_only_the_blocks_of_its_answer(
    store: Store, query: Query, count: int
) -> None:
    fill(store, flood=100)
    with mock.patch("zlib.decompress", wraps=zlib.decompress) as opened:
        assert len(store.index.newest(query, NOW + 2).events) == count
    assert opened.call_count <= 4 * count  # of 200: c3 also acknowledges the flood


def test_a_damaged_block_counts_as_damage_of_the_file(store: Store) -> None:
    fill(store, flood=0)
    store.database.execute("UPDATE trace_block SET lines = x'00'")
    with pytest.raises(FILE_ERRORS) as raised:
        kept(store)
    assert is_damage(raised.value)
