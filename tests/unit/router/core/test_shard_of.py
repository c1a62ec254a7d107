"""The shard of a client: one function, the same everywhere and for ever."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from router.core.assignment import SHARDS_MAX, shard_number, shard_of
from router.names import shard_queue

IDS = tuple(f"fr.health.hub.samu{n:03d}" for n in range(400))


def test_known_client_ids_keep_their_shard_numbers() -> None:
    """Running hubs have these clients' messages in these shards: when this test fails, the code is wrong."""
    assert [shard_of(client_id, 8) for client_id in ("fr.health.hub.samu050", "fr.fire.nexsis.sdis-50", "a")] == [
        4,
        2,
        6,
    ]


def test_adding_shards_moves_clients_only_to_the_new_shards() -> None:
    moved = 0
    for client_id in IDS:
        before, after = shard_of(client_id, 8), shard_of(client_id, 12)
        assert after == before or after >= 8
        moved += after != before
    assert 0.2 * len(IDS) < moved < 0.47 * len(IDS)  # a third of them, by expectation


def test_clients_are_spread_evenly_over_the_shards() -> None:
    counts = [sum(shard_of(client_id, 8) == shard for client_id in IDS) for shard in range(8)]
    assert min(counts) > 25 and max(counts) < 80  # 50 by expectation


@given(st.text(max_size=20), st.integers(1, SHARDS_MAX))
def test_every_client_id_maps_to_a_shard_within_range(client_id: str, shards: int) -> None:
    assert 0 <= shard_of(client_id, shards) < shards


@pytest.mark.parametrize("shards", [0, -1, 101])
def test_a_number_of_shards_out_of_range_is_refused(shards: int) -> None:
    with pytest.raises(ValueError, match="allowed are 1 to 100"):
        shard_of("a", shards)


def test_the_shard_number_is_parsed_from_a_dispatch_queue_name() -> None:
    assert [shard_number(shard_queue(shard)) for shard in (0, 7, 99)] == [0, 7, 99]
    for other in ("dispatch.unknown", "dispatch.", "hub.parked", "07", "dispatch.-1"):
        assert shard_number(other) is None
