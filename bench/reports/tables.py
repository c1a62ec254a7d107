"""Formats the results of a bench as tables and as a page of latencies."""

from collections.abc import Iterable, Sequence
from pathlib import Path
from typing import Final

from bench.accounting.latency import PERCENTILES, by_name
from bench.interference import warning_lines
from bench.reports.benchmark_result import (
    FORWARDERS,
    ROUTER,
    UNCONVERTED,
    Result,
    Round,
    RunOptions,
)
from bench.reports.html_pages import percentile_page
from router.settings.sections import MIB

HEADING: Final = (
    "round",
    "forwarder",
    "msg/s",
    "seconds",
    "CPU µs/msg",
    "broker µs/msg",
    "lost",
    "dup unmarked",
    "dup marked",
    "disorder",
    "RSS MiB/worker",
    "ready in s",
)
LATENCY_HEADING: Final = (
    "round",
    "ms",
    "count",
    "mean",
    *(f"p{at:g}" for at in PERCENTILES),
    "max",
)


def row(result: Round) -> tuple[str, ...]:
    """Format one round as a row under `HEADING`."""
    counts = result.verdict
    rss = "/".join(f"{size / MIB:.0f}" for size in result.workers_rss_bytes) or "-"
    return (
        str(result.number),
        result.forwarder,
        f"{result.rate:.0f}",
        f"{result.seconds:.2f}",
        f"{result.cpu_us:.1f}" if result.cpu_seconds else "-",
        f"{result.broker_cpu_us:.1f}",
        *(
            str(n)
            for n in (
                counts.lost,
                counts.unmarked_duplicates,
                counts.marked_duplicates,
                counts.disorder,
            )
        ),
        rss,
        f"{result.ready_seconds:.2f}" if result.ready_seconds else "-",
    )


def table(rows: Sequence[Sequence[str]], heading: Sequence[str] = HEADING) -> str:
    """Format rows under their heading, right-aligned."""
    widths = [max(map(len, column)) for column in zip(heading, *rows, strict=True)]
    lines = (
        "  ".join(cell.rjust(width) for cell, width in zip(cells, widths, strict=True))
        for cells in (heading, *rows)
    )
    return "\n".join(lines)


def markdown_table(heading: Sequence[str], rows: Iterable[Sequence[str]]) -> Iterable[str]:
    """Yield the lines of a Markdown table."""
    yield f"| {' | '.join(heading)} |"
    yield "|" + "---|" * len(heading)
    for cells in rows:
        yield f"| {' | '.join(cells)} |"


def _amount(options: RunOptions) -> str:
    amount = f"{options.seconds:g} s" if options.seconds else f"{options.messages} messages"
    if not options.live:
        return f"a backlog of {amount}"
    return (
        f"{amount} at {options.rate:g} msg/s"
        if options.rate
        else f"{amount} as fast as confirms come"
    )


def latency_rows(rounds: Iterable[Round]) -> list[tuple[str, ...]]:
    """Format the latencies of all rounds, in milliseconds, as rows under `LATENCY_HEADING`."""
    return [
        (
            str(each.number),
            f"{each.forwarder} {name}",
            str(of_name.count),
            *(
                f"{value:.2f}"
                for value in (of_name.mean_ms, *of_name.percentiles_ms.values(), of_name.highest_ms)
            ),
        )
        for each in rounds
        for name, of_name in each.latencies.items()
    ]


def summary(result: Result) -> Iterable[str]:
    """Yield the lines that follow the table: machine, versions, medians and violations."""
    machine = result.machine
    options = result.options
    yield (
        f"machine: {machine.cpu_model}, {machine.cores} cores, "
        f"{machine.memory_bytes / MIB / 1024:.1f} GiB, Linux {machine.kernel}, load before "
        f"{result.load_before:.2f}"
    )
    yield (
        f"versions: Python {machine.python}, "
        + ", ".join(
            f"{name} {version}" for name, version in {**machine.broker, **machine.packages}.items()
        )
    )
    yield (
        f"load: {_amount(options)} of {options.clients} clients, mix {options.mix}, "
        f"{result.body_bytes_mean:.0f} bytes on average as JSON, "
        f"{options.invalid_share:.0%} invalid, "
        f"{options.xml_senders:.0%} of the clients write and {options.xml_share:.0%} read XML, "
        f"{options.converted_share:.0%} write to an older version, nodes {options.nodes}, "
        f"{'with' if options.tls else 'without'} TLS, "
        f"prefetch {options.prefetch}, run-up {options.run_up}, seed {options.seed}"
    )
    for forwarder in (*FORWARDERS, UNCONVERTED):
        if result.of(forwarder):
            rates = result.spread(forwarder, lambda each: each.rate)
            yield (
                f"{forwarder}: median {rates.median:.0f} msg/s "
                f"({rates.lowest:.0f}–{rates.highest:.0f})"
            )
    if result.of(ROUTER):
        cpu = result.spread(ROUTER, lambda each: each.cpu_us)
        yield f"router CPU: median {cpu.median:.1f} µs/message ({cpu.lowest:.1f}–{cpu.highest:.1f})"
        yardstick = result.spread(ROUTER, lambda each: each.yardstick_us)
        ratio = result.spread(ROUTER, lambda each: each.cpu_us / each.yardstick_us)
        yield (
            f"yardstick: one orjson.loads of a body took {yardstick.median:.1f} µs of CPU "
            f"({yardstick.lowest:.1f}–{yardstick.highest:.1f}); router CPU is {ratio} of it"
        )
    for forwarder in (*FORWARDERS[1:], UNCONVERTED):
        if result.of(ROUTER) and result.of(forwarder):
            yield f"router / {forwarder}: {result.ratio(forwarder)}"
    yield from warning_lines(each.interference for each in result.rounds)
    if result.rivals_faults:
        yield f"rivals: {'; '.join(result.rivals_faults)}"
    yield (
        "kept: nothing lost, unmarked or out of order"
        if not result.faults
        else f"BROKEN: {'; '.join(result.faults)}"
    )


def round_tables(result: Result) -> Iterable[str]:
    """Yield a table of the rounds, and one of their latencies if there are any."""
    yield "\n" + table([row(each) for each in result.rounds])
    if rows := latency_rows(result.rounds):
        yield "\n" + table(rows, LATENCY_HEADING)


def write_page(result: Result, path: Path) -> Path | None:
    """Write the latencies as an HTML page beside the result file. Raises OSError.

    Return the page's path, or None if the result has no latencies.
    """
    latencies = by_name((each.forwarder, each.latencies) for each in result.rounds)
    if not latencies:
        return None
    page_file = path.with_suffix(".html")
    page_file.write_text(
        percentile_page(
            f"hubex bench {result.command}, {result.started}", latencies, summary(result)
        ),
        "utf-8",
    )
    return page_file
