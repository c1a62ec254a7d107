"""`hubex bench compare`: the throughput and latency of each forwarder, as one table."""

from collections.abc import Iterable, Sequence
from typing import Final, NamedTuple

from msgspec.structs import replace

from bench.accounting.latency import merged, summarize
from bench.reports.benchmark_result import FASTSTREAM, NULL, ROUTER, Result, RunOptions
from bench.reports.tables import markdown_table

REALISTIC: Final = "realistic"
PLAIN: Final = "plain"
HEADING: Final = (
    "nodes",
    "traffic",
    "forwarder",
    "messages/s",
    "CPU, µs a message",
    "latency, ms: median / p99",
    "lost",
    "reordered",
)
LABELS: Final = {ROUTER: "hubex", FASTSTREAM: "FastStream", NULL: "the limit"}


class ForwarderComparison(NamedTuple):
    """The results of all forwarders for one kind of traffic.

    `drains` measures throughput by draining a backlog, and `load` measures latency at a fixed rate.
    """

    traffic: str
    drains: Result
    load: Result


def as_load(options: RunOptions, rate: float, seconds: float) -> RunOptions:
    """Return the options of one round of the same traffic at `rate` messages a second."""
    return replace(options, messages=0, run_up=0, rounds=1, live=True, rate=rate, seconds=seconds)


def markdown(comparisons: Sequence[ForwarderComparison]) -> Iterable[str]:
    """Return the lines of a table with a row for each kind of traffic and forwarder.

    Throughput and CPU time are medians over the drains. Lost and reordered messages are summed over
    the drains and the load.
    """
    rows = [
        _cells(comparison, forwarder)
        for comparison in comparisons
        for forwarder in comparison.drains.options.forwarders
    ]
    return markdown_table(HEADING, rows)


def _cells(comparison: ForwarderComparison, forwarder: str) -> tuple[str, ...]:
    traffic, drains, load = comparison
    rate = drains.spread(forwarder, lambda each: each.rate).median
    cpu_us = drains.spread(forwarder, lambda each: each.cpu_us).median
    latencies = [latency for each in load.of(forwarder) for latency in each.latencies.values()]
    percentiles_ms = summarize(merged(latencies)).percentiles_ms
    ledger_results = [each.verdict for each in (*drains.of(forwarder), *load.of(forwarder))]
    return (
        str(drains.options.nodes),
        traffic,
        LABELS.get(forwarder, forwarder),
        _grouped(rate),
        _grouped(cpu_us) if cpu_us else "-",
        f"{percentiles_ms['50']:.1f} / {percentiles_ms['99']:.0f}",
        _grouped(sum(counts.lost for counts in ledger_results)),
        _grouped(sum(counts.disorder for counts in ledger_results)),
    )


def _grouped(number: float) -> str:
    """Round a number, and put a space between its thousands."""
    return f"{number:,.0f}".replace(",", " ")
