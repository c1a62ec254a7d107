"""Tests the bench's HTML pages and their charts."""

import re
from xml.etree import ElementTree

import pytest
from msgspec.structs import replace

from bench.accounting.journal import RecordKind
from bench.accounting.latency import Latency, measure
from bench.accounting.ledger import FAULTS
from bench.interference import CoreTime
from bench.reports.html_pages import (
    LEDGER_LABELS,
    POINTS_MAX,
    curve,
    html_report,
    percentile_page,
    thinned,
)
from bench.reports.load_test_result import Bottleneck, Circumstances, LoadResult, RateStep, Sample
from tests.support.bench_results import FORMATS, MACHINE, MS, record, verdict

LOADS_OR_RUNS = re.compile(r"<script|src=|href=|url\(|@import")


def strokes(page: str) -> dict[str | None, int]:
    """Return the number of unbroken lines in each chart, by its title."""
    charts = map(ElementTree.fromstring, re.findall(r"<svg.*?</svg>", page, re.DOTALL))
    return {
        svg.findtext("{*}title"): len(svg.findall(".//{*}path[@class='line reactive nofill']"))
        for svg in charts
    }


def latency(count: int) -> Latency:
    sent = [record(RecordKind.PUBLISHED, number, 0) for number in range(count)]
    read = [record(RecordKind.RECEIVED, number, 1 + number / 10) for number in range(count)]
    return measure(sent, read, FORMATS, 0, MS)["json"]


def test_the_latency_percentile_curve_rises_up_to_the_maximum() -> None:
    points = curve(latency(1000))
    assert points == sorted(points) and points[-1][0] == pytest.approx(3)
    assert points[-1][1] == pytest.approx(100.9, rel=1e-2)
    assert all(y == pytest.approx(1 + 100 * (1 - 10**-x), abs=4) for x, y in points)


def test_the_latency_page_has_every_curve_and_no_scripts_or_external_resources() -> None:
    text = percentile_page(
        "a <bench>", {"router json": latency(500), "shovel": latency(9)}, ["machine: A & B"]
    )
    assert strokes(text) == {"Latency by percentile": 2}
    assert "a &lt;bench&gt;" in text and "A &amp; B" in text and "router json" in text
    assert not LOADS_OR_RUNS.search(text)


def test_plotting_without_latency_data_raises_an_error() -> None:
    with pytest.raises(ValueError, match="no latency"):
        percentile_page("x", {}, [])


def a_load(seconds: int = 60, outage: range = range(0)) -> LoadResult:
    """Return a run whose rate rises every 20 s. Nothing arrives during `outage`."""
    samples = []
    for second in range(seconds):
        rate = 400 * (1 + second // 20)
        sample = Sample(
            seconds=second + 1, asked_rate=rate, sent_rate=rate, arrived_rate=rate,
            p50_ms=5 + second, p99_ms=20 + 9 * second, outstanding=second, connections_down=0,
        )  # fmt: skip
        if second in outage:
            sample = replace(sample, arrived_rate=0, p50_ms=None, p99_ms=None)
        samples.append(sample)
    steps = tuple(
        RateStep(
            rate=sample.asked_rate, start_seconds=sample.seconds - 1, seconds=20, due=8000,
            arrived=8000, latency=sample.p99_ms and latency(int(sample.p99_ms)), held=True,
            bound=Bottleneck.NONE, generator_cpu_share=0.2,
        )
        for sample in samples[::20]
    )  # fmt: skip
    circumstances = Circumstances(
        addresses=("mq.example.org:5671",), vhosts=("<vhost>",), tls=True, clients=10,
        converted_clients=1, mix="rs-eda", p99_limit_ms=1000, generator=MACHINE,
    )  # fmt: skip
    return LoadResult(
        command="run", started="2026-01-01T00:00:00+0000", verdict="The hub held.", passed=True,
        interrupted=False, highest_held_rate=1200, bound=Bottleneck.NONE, steps=steps,
        samples=tuple(samples), ledger=verdict(), not_arrived=0, circumstances=circumstances,
        unserved_clients=0,
    )  # fmt: skip


def test_the_report_has_the_verdict_and_four_charts_and_loads_nothing() -> None:
    page = html_report(a_load())
    assert strokes(page) == {
        "Rate over time": 3,
        "Latency over time": 3,
        "Latency against rate": 3,
        "Outstanding over time": 2,
    }
    assert 'passed">The hub held.' in page and "&lt;vhost&gt;" in page
    assert not LOADS_OR_RUNS.search(page) and 'class="fault"' not in page


def test_the_report_draws_no_latency_across_an_outage() -> None:
    assert strokes(html_report(a_load(outage=range(25, 30))))["Latency over time"] == 5


@pytest.mark.parametrize(
    ("seconds", "silent", "charts"), [(0, 0, 0), (1, 0, 4), (5, 5, 2), (5, 2, 3)]
)
def test_the_report_of_a_short_or_silent_run_has_only_the_charts_with_data(
    seconds: int, silent: int, charts: int
) -> None:
    assert len(strokes(html_report(a_load(seconds, range(silent))))) == charts


def test_the_report_names_lost_messages_and_counts_those_under_way_apart() -> None:
    page = html_report(replace(a_load(), ledger=verdict(lost=2), not_arrived=7, passed=False))
    assert re.search(r'"fault">\s*<th>Lost.*fr.health.a_1.*\s*<td>2<', page)
    assert re.search(r"<tr>\s*<th>Not arrived.*\s*<td>7<", page)
    assert set(FAULTS) <= set(LEDGER_LABELS)


@pytest.mark.parametrize("bound", Bottleneck)
def test_the_report_blames_the_hub_only_for_a_step_that_the_hub_bounded(bound: Bottleneck) -> None:
    result = a_load(2)
    page = html_report(replace(result, steps=(replace(result.steps[0], held=False, bound=bound),)))
    assert ("or the network to it, missed the limit" in page) == (bound is Bottleneck.HUB)


def test_thinning_a_day_of_samples_keeps_one_second_of_peak_dip_or_gap() -> None:
    unusual = {1000: 900.0, 2000: 0.0, 3000: None}
    kept = thinned([(second, unusual.get(second, 5.0)) for second in range(86_400)])
    assert len(kept) <= POINTS_MAX and set(unusual.items()) <= set(kept)


def test_the_report_warns_only_if_the_machine_was_busy_in_a_step() -> None:
    calm = a_load()
    steps = tuple(replace(each, interference=CoreTime(10, 4).interference()) for each in calm.steps)
    assert "the machine was busy" not in html_report(calm)
    assert "other processes took 40%" in html_report(replace(calm, steps=steps))
