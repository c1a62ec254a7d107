"""`hubex bench sweep`: the same messages through every combination of workers and prefetch."""

from collections.abc import Iterable, Sequence
from itertools import product
from pathlib import Path
from typing import Final

from msgspec.structs import replace

from bench.private_hub.rounds import Bench, Finished, Say
from bench.reports.benchmark_result import ROUTER, Result, ResultSet, RunOptions
from bench.reports.tables import markdown_table
from deploy.local import LocalCluster
from router.settings.sections import MIB

HEADING: Final = (
    "workers",
    "prefetch",
    "msg/s",
    "routers' CPU, µs/msg",
    "broker's CPU, µs/msg",
    "total CPU, µs/msg",
    "each worker's share, %",
    "RSS MiB/worker",
    "kept",
)


def combinations(
    options: RunOptions, workers: Sequence[int], prefetch: Sequence[int]
) -> list[RunOptions]:
    """Return the options for each combination of a worker count and a prefetch."""
    return [
        replace(options, workers=count, prefetch=window)
        for count, window in product(workers, prefetch)
    ]


def sweep(
    cluster: LocalCluster,
    folder: Path,
    points: Sequence[RunOptions],
    say: Say,
    finished: Finished,
) -> ResultSet:
    """Run the bench once for each set of options in `points`."""

    def say_point(text: str, share: float) -> None:
        point = bench.options
        where = f"{point.workers} workers, prefetch {point.prefetch}"
        say(f"{where}: {text}", (points.index(point) + share) / len(points))

    bench = Bench(cluster, folder, points[0], say_point)
    results = bench.run_each(points, finished, "sweep")
    return ResultSet(command="sweep", started=results[0].started, results=results)


def markdown(found: ResultSet) -> Iterable[str]:
    """Return the lines of a Markdown table of medians and their ranges."""
    return markdown_table(HEADING, map(_cells, found.results))


def _cells(result: Result) -> tuple[str, ...]:
    options = result.options
    rate = result.spread(ROUTER, lambda each: each.rate)
    cpu = result.spread(ROUTER, lambda each: each.cpu_us)
    broker = result.spread(ROUTER, lambda each: each.broker_cpu_us)
    total = result.spread(ROUTER, lambda each: each.cpu_us + each.broker_cpu_us)
    largest = max((size for each in result.rounds for size in each.workers_rss_bytes), default=0)
    return (
        str(options.workers or "one a core"),
        str(options.prefetch),
        f"{rate.median:.0f} ({rate.lowest:.0f}–{rate.highest:.0f})",
        f"{cpu.median:.1f} ({cpu.lowest:.1f}–{cpu.highest:.1f})",
        f"{broker.median:.1f}",
        f"{total.median:.1f}",
        _shares(result),
        f"{largest / MIB:.0f}",
        "; ".join(result.faults) or "all",
    )


def _shares(result: Result) -> str:
    """Format each worker's percentage of the last round's messages, with `/` between routers."""
    routers = result.of(ROUTER)[-1].forwarded_by_worker
    total = sum(map(sum, routers)) or 1
    percents = [[f"{100 * count / total:.0f}" for count in workers] for workers in routers]
    return " / ".join(map(" ".join, percents))
