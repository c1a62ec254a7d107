"""`hubex bench sweep`: the router drains the same backlog at every combination of workers and prefetch."""

from collections.abc import Iterable, Sequence
from itertools import product
from pathlib import Path
from typing import Final

from msgspec.structs import replace

from bench.results import ROUTER, Options, Result, ResultFile
from bench.run import Bench, Finished, Say
from deploy.local import LocalCluster
from router.settings.sections import MIB

HEADING: Final = ("workers", "prefetch", "msg/s", "CPU µs/msg", "broker µs/msg", "RSS MiB/worker", "kept")


class Sweep(ResultFile, frozen=True, kw_only=True):
    """One result for each combination."""

    results: tuple[Result, ...]

    @property
    def faults(self) -> tuple[str, ...]:
        return tuple(fault for result in self.results for fault in result.faults)


def combinations(options: Options, workers: Sequence[int], prefetch: Sequence[int]) -> list[Options]:
    return [replace(options, workers=count, prefetch=window) for count, window in product(workers, prefetch)]


def sweep(cluster: LocalCluster, folder: Path, points: Sequence[Options], say: Say, finished: Finished) -> Sweep:
    """Measure each point in a vhost of its own."""
    results: list[Result] = []

    def say_point(text: str, share: float) -> None:
        point = points[len(results)]
        where = f"{point.workers} workers, prefetch {point.prefetch}"
        say(f"{where}: {text}", (len(results) + share) / len(points))

    for index, point in enumerate(points):
        results.append(Bench(cluster, folder / f"point-{index}", point, say_point).run(finished, "sweep"))
    return Sweep(command="sweep", started=results[0].started, results=tuple(results))


def markdown(found: Sweep) -> Iterable[str]:
    """Yield the lines of a Markdown table of medians and their ranges."""
    yield f"| {' | '.join(HEADING)} |"
    yield "|" + "---:|" * len(HEADING)
    for result in found.results:
        yield f"| {' | '.join(_cells(result))} |"


def _cells(result: Result) -> tuple[str, ...]:
    options = result.options
    rate = result.spread(ROUTER, lambda each: each.rate)
    cpu = result.spread(ROUTER, lambda each: each.cpu_us)
    broker = result.spread(ROUTER, lambda each: each.broker_cpu_us)
    largest = max((size for each in result.rounds for size in each.workers_rss_bytes), default=0)
    return (
        str(options.workers or "one a core"),
        str(options.prefetch),
        f"{rate.median:.0f} ({rate.lowest:.0f}–{rate.highest:.0f})",
        f"{cpu.median:.1f} ({cpu.lowest:.1f}–{cpu.highest:.1f})",
        f"{broker.median:.1f}",
        f"{largest / MIB:.0f}",
        "; ".join(result.faults) or "all",
    )
