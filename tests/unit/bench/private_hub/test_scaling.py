"""Tests the traffic, the table and the chart of `hubex bench sweep --worker-cores`."""

from collections import Counter
from xml.etree import ElementTree

import pytest
from msgspec.structs import replace

from bench.generator.jobs import sender_of
from bench.private_hub.scaling import TRAFFIC, load_for, scaling_chart, scaling_table
from bench.reports.benchmark_result import ROUTER, Result, ResultSet, RunOptions
from tests.support.bench_results import a_result, a_round


def measured(dominant_share: float, seconds: float, *cpu_seconds: float) -> Result:
    options = load_for(RunOptions(worker_cores=0.1), len(cpu_seconds), dominant_share, 10)
    one_round = replace(a_round(1, ROUTER, seconds), workers_cpu_seconds=cpu_seconds)
    return replace(a_result(one_round), options=options)


FOUND = ResultSet(
    command="sweep",
    started="2026-01-01T00:00:00+0000",
    results=(
        measured(0, 10, 1.0),
        measured(0, 5, 0.5, 0.5),
        measured(1 / 3, 6, 0.6),
        measured(1 / 3, 4, 0.4, 0.2),
    ),
)


@pytest.mark.parametrize(("share", "expected"), [(0, [60] * 5), (1 / 3, [50, 50, 100, 50, 50])])
def test_a_dominant_sender_gets_its_share_and_the_others_share_the_rest_equally(
    share: float, expected: list[int]
) -> None:
    sent = Counter(sender_of(message, 5, share) for message in range(300))
    assert [sent[sender] for sender in range(5)] == expected


def test_the_scaling_table_compares_each_traffic_with_its_own_single_router() -> None:
    rows = list(scaling_table(FOUND))
    assert "| equal senders | 2 | 200 (200–200) | 2.0 | 100 / 100 | 1000 | 0.02 | all |" in rows
    assert "| one sends a third | 2 | 250 (250–250) | 1.5 | 100 / 75 | 600 |" in rows[-1]


def test_the_scaling_chart_is_an_svg_file_that_names_its_lines_and_the_limit() -> None:
    svg = ElementTree.fromstring(scaling_chart(FOUND))
    texts = {text.text for text in svg.iter("{http://www.w3.org/2000/svg}text")}
    assert texts >= {*TRAFFIC.values(), "proportional", "range of the rounds"}
    assert "routers, each limited to 0.1 of a core" in texts
