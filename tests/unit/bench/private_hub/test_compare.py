"""Tests the table of `hubex bench compare` and its realistic mix."""

from collections import Counter
from pathlib import Path

from hdrh.histogram import HdrHistogram  # type: ignore[import-untyped]
from msgspec.structs import replace

from bench import realistic_mix as realistic
from bench.accounting.latency import DIGITS, HIGHEST_US, LOWEST_US, Latency, summarize
from bench.generator.jobs import ring, routes_of
from bench.private_hub.compare import PLAIN, ForwarderComparison, markdown
from bench.private_hub.hub import make_clients, with_older_recipients
from bench.reports.benchmark_result import ROUTER, SHOVEL, RunOptions
from router.core.directory.clients import Format
from tests.support.bench_results import a_result, a_round

GUIDE = Path(__file__).parents[4] / "docs/how-to/contributors/measure.md"


def latency(microseconds: int, count: int) -> Latency:
    histogram = HdrHistogram(LOWEST_US, HIGHEST_US, DIGITS)
    histogram.record_value(microseconds, count)
    return summarize(histogram)


def test_the_comparison_table_merges_latencies_and_sums_lost_messages_over_all_rounds() -> None:
    drains = a_result(
        a_round(1, ROUTER, 0.5, lost=1),
        a_round(2, ROUTER, 0.25),
        a_round(3, ROUTER, 2.0),
        a_round(1, SHOVEL, 1.0),
    )
    by_format = {"json": latency(2000, 90), "xml": latency(30_000, 10)}
    load = a_result(
        replace(a_round(1, ROUTER, 1.0, lost=2), latencies=by_format),
        replace(a_round(1, SHOVEL, 1.0), latencies={"json": latency(1000, 100)}),
    )
    _, _, router, shovel = markdown([ForwarderComparison(PLAIN, drains, load)])
    assert router == "| 1 | plain | hubex | 2 000 | 40 | 2.0 / 30 | 3 | 0 |"
    assert shovel == "| 1 | plain | shovel | 1 000 | - | 1.0 / 1 | 0 | 0 |"


def test_the_realistic_message_mix_gives_each_kind_of_conversion_a_tenth_of_the_senders() -> None:
    options = realistic.with_realistic_mix(RunOptions())
    clients = make_clients(options.clients, options.xml_share)
    pairs = with_older_recipients(ring(clients), options.converted_share)
    routes = routes_of(pairs, options.xml_senders)
    kinds = Counter(
        (route.xml, recipient.wire_format is Format.XML, bool(recipient.vhosts))
        for route, (_, recipient) in zip(routes, pairs, strict=True)
    )
    assert kinds == {
        (False, False, False): 35,
        (True, False, False): 5,
        (False, True, False): 5,
        (False, False, True): 5,
    }


def test_the_guide_states_the_share_of_each_sample_in_the_realistic_mix() -> None:
    guide = GUIDE.read_text(encoding="utf-8")
    assert sum(realistic.PERCENT_BY_SAMPLE.values()) == 100
    for sample, percent in realistic.PERCENT_BY_SAMPLE.items():
        assert f"({sample.upper()}) | {percent} % |" in guide
