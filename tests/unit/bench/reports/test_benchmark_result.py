"""Tests the statistics, summary and result file of a bench."""

from pathlib import Path

import msgspec
import pytest
from msgspec.structs import replace

from bench.interference import CoreTime
from bench.reports.benchmark_result import NULL, ROUTER, SHOVEL, Result, Spread, write
from bench.reports.tables import row, summary, table
from tests.support.bench_results import a_result, a_round

GOOD = a_result(
    a_round(1, ROUTER, 1.0),
    a_round(1, SHOVEL, 1.0),
    a_round(2, ROUTER, 2.0),
    a_round(2, SHOVEL, 1.0),
    a_round(3, ROUTER, 0.5),
    a_round(3, SHOVEL, 1.0),
)


def test_a_bench_round_computes_its_rate_and_cpu_time_per_message() -> None:
    each = a_round(1, ROUTER, 0.5)
    assert (
        each.rate == 2000
        and each.cpu_us == pytest.approx(40)
        and each.broker_cpu_us == pytest.approx(100)
    )


def test_bench_results_give_the_median_with_the_lowest_and_highest_value() -> None:
    rates = GOOD.spread(ROUTER, lambda each: each.rate)
    assert (rates.median, rates.lowest, rates.highest) == (1000, 500, 2000)
    assert GOOD.ratio(SHOVEL) == Spread(1.0, 0.5, 2.0)


def test_the_bench_table_lists_every_round_and_the_summary_gives_machine_versions_and_medians() -> (
    None
):
    text = table([row(each) for each in GOOD.rounds])
    assert len(text.splitlines()) == 7 and len({len(line) for line in text.splitlines()}) == 1
    assert "40/41" in text and "shovel" in text
    lines = "\n".join(summary(GOOD))
    for expected in (
        "A CPU",
        "3.10.8",
        "aiormq 7.2",
        "median 1000 msg/s (500–2000)",
        "40.0 µs/message",
        "5.00 (5.00–5.00) of it",
        "1.00 (0.50",
    ):
        assert expected in lines
    assert "nothing lost" in lines and GOOD.faults == ()


def test_the_bench_summary_names_the_round_in_which_the_router_lost_messages() -> None:
    bad = a_result(
        a_round(1, ROUTER, 1.0), a_round(1, SHOVEL, 1.0), a_round(2, ROUTER, 1.0, lost=3)
    )
    assert bad.faults == ("router round 2: lost=3",)
    assert "BROKEN: router round 2: lost=3" in list(summary(bad))


def test_message_loss_by_a_compared_forwarder_is_reported_without_failing_the_bench() -> None:
    beside = a_result(a_round(1, ROUTER, 1.0), a_round(1, NULL, 1.0, lost=2))
    assert beside.faults == () and beside.rivals_faults == ("null round 1: lost=2",)
    assert "rivals: null round 1: lost=2" in list(summary(beside))


def test_a_bench_result_is_written_to_a_json_file_and_read_back_unchanged(tmp_path: Path) -> None:
    path = write(GOOD, tmp_path / "results")
    assert path.suffix == ".json" and msgspec.json.decode(path.read_bytes(), type=Result) == GOOD


def test_a_round_on_a_busy_machine_gets_a_warning_in_the_summary_and_the_file(
    tmp_path: Path,
) -> None:
    busy = replace(a_round(1, ROUTER, 1.0), interference=CoreTime(2, 1).interference())
    result = a_result(busy, a_round(2, ROUTER, 1.0))
    warning = "the machine was busy: other processes took 50%"
    assert f"WARNING: in 1 of 2 measurements, {warning}" in "\n".join(summary(result))
    assert warning in write(result, tmp_path).read_text()
    assert "WARNING" not in "\n".join(summary(GOOD))
