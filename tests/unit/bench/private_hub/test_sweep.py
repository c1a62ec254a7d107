"""Tests the combinations and the result table of `hubex bench sweep`."""

from pathlib import Path

import msgspec
import pytest
from msgspec.structs import replace

from bench.private_hub.forwarders import share_out
from bench.private_hub.sweep import HEADING, combinations, markdown
from bench.reports.benchmark_result import ROUTER, ResultSet, write
from tests.support.bench_results import OPTIONS, a_result, a_round

GOOD = a_result(a_round(1, ROUTER, 1.0), a_round(2, ROUTER, 2.0), a_round(3, ROUTER, 0.5))
BAD = a_result(a_round(1, ROUTER, 1.0, lost=2))
FOUND = ResultSet(command="sweep", started="2026-01-01T00:00:00+0000", results=(GOOD, BAD))


def test_a_parameter_sweep_has_each_combination_once_and_keeps_the_other_options() -> None:
    points = combinations(OPTIONS, (1, 2), (16, 64, 256))
    assert len({(point.workers, point.prefetch) for point in points}) == len(points) == 6
    assert {(point.messages, point.seed, point.forwarders) for point in points} == {
        (1000, 1, OPTIONS.forwarders)
    }


def test_the_parameter_sweep_table_shows_medians_ranges_and_losses() -> None:
    heading, _, good, bad = markdown(FOUND)
    assert heading.count("|") == good.count("|") == len(HEADING) + 1
    assert "| 2 | 64 | 1000 (500–2000) | 40.0 (40.0–40.0) | 100.0 | 140.0 |  | 41 | all |" in good
    assert "router round 1: lost=2" in bad and FOUND.faults == ("router round 1: lost=2",)


def test_a_parameter_sweep_is_written_to_one_json_file_and_read_back_unchanged(
    tmp_path: Path,
) -> None:
    path = write(FOUND, tmp_path)
    assert path.name.endswith("-sweep.json")
    assert msgspec.json.decode(path.read_bytes(), type=ResultSet) == FOUND


def test_the_parameter_sweep_table_shows_the_share_of_each_worker_even_an_idle_one() -> None:
    each = replace(a_round(1, ROUTER, 1.0), forwarded_by_worker=((500, 300), (200, 0)))
    _, _, row = markdown(replace(FOUND, results=(a_result(each),)))
    assert "| 50 30 / 20 0 |" in row


@pytest.mark.parametrize(("workers", "expected"), [(1, [1]), (2, [1, 1]), (3, [2, 1]), (8, [4, 4])])
def test_workers_are_split_between_two_routers_as_evenly_as_possible(
    workers: int, expected: list[int]
) -> None:
    assert share_out(workers, 2) == expected
