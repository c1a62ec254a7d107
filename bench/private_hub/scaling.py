"""`hubex bench sweep --worker-cores`: how much more traffic more routers carry.

Each router has one worker, which is limited to a small share of a core so that the broker has CPU
to spare. All messages are due at once, and the clock runs until the last one has arrived. So the
busiest router sets the rate, as it would in service (docs/reference/figures.md#workers).
"""

from collections.abc import Iterable, Iterator, Sequence
from itertools import product
from pathlib import Path
from statistics import fmean
from typing import Final

from msgspec.structs import replace

from bench.private_hub.cpu_limit import cpu_limit
from bench.private_hub.forwarders import RouterForwarder
from bench.private_hub.rounds import Bench, Finished, Say
from bench.reports.benchmark_result import MICRO, ROUTER, Result, ResultSet, Round, RunOptions
from bench.reports.charts import Axis, Line, Point, chart
from bench.reports.tables import markdown_table
from deploy.local import LocalCluster

EQUAL: Final = 0.0
TRAFFIC: Final = {EQUAL: "equal senders", 1 / 3: "one sends a third"}
"""The name of each kind of traffic, by the share of its dominant sender."""
AT_ONCE_RATE: Final = 1e6
"""Makes all messages due at once. With no rate, some senders would begin before others connect."""
ASSUMED_RATE_PER_CORE: Final = 1000
"""Only decides how many messages are sent, so that all loads last about equally long."""
HEADING: Final = (
    "traffic",
    "routers",
    "messages/s",
    "speed-up",
    "limit used, %: busiest / mean",
    "workers' CPU, µs a message",
    "broker's cores",
    "kept",
)


def load_for(
    options: RunOptions, routers: int, dominant_share: float, seconds: float
) -> RunOptions:
    """Return the options of a load that keeps the busiest of `routers` at work about `seconds`."""
    busiest_share = dominant_share + (1 - dominant_share) / routers
    messages = ASSUMED_RATE_PER_CORE * options.worker_cores * seconds / busiest_share
    return replace(
        options,
        routers=routers,
        workers=routers,
        dominant_share=dominant_share,
        live=True,
        rate=AT_ONCE_RATE,
        messages=max(round(messages), options.clients),
    )


def measure_scaling(
    cluster: LocalCluster,
    folder: Path,
    options: RunOptions,
    *,
    router_counts: Sequence[int],
    seconds: float,
    say: Say,
    finished: Finished,
) -> ResultSet:
    """Measure each kind of traffic with each number of routers, `options.rounds` times."""
    counts = sorted(set(router_counts))
    rounds: dict[RunOptions, list[Round]] = {
        load_for(options, count, share, seconds): [] for share, count in product(TRAFFIC, counts)
    }

    def say_step(text: str, _share: float = 0.0) -> None:
        done = sum(map(len, rounds.values()))
        where = f"{bench.options.routers} routers, {TRAFFIC[bench.options.dominant_share]}"
        say(f"{where}: {text}", done / (len(rounds) * options.rounds))

    def play() -> Iterator[Round]:
        # Each round has every count, so that a change of the machine's speed affects them all.
        for number, count in product(range(1, options.rounds + 1), counts):
            loads = [load for load in rounds if load.routers == count]
            bench.options = loads[0]
            say_step("starting")
            for load, result in _on_new_routers(bench, number, loads):
                rounds[load].append(result)
                finished(result)
                yield result

    # The queues must hold the largest load.
    bench = Bench(cluster, folder, max(rounds, key=lambda load: load.messages), say_step)
    whole = bench.measured("sweep", play)
    results = (replace(whole, options=load, rounds=tuple(rounds[load])) for load in rounds)
    return ResultSet(command="sweep", started=whole.started, results=tuple(results))


def _on_new_routers(
    bench: Bench, number: int, loads: Sequence[RunOptions]
) -> list[tuple[RunOptions, Round]]:
    """Start routers, let them share out the queues, and measure each load under the CPU limit."""
    measured = []
    with RouterForwarder(bench.hub, bench.folder, loads[0]) as routers:
        routers.start()
        # A single router waits too: its frequent listings after a start would use up its CPU.
        routers.wait_until_settled()
        for load in loads:
            bench.options = load
            with cpu_limit(routers.worker_pids(), load.worker_cores):
                measured.append((load, bench.load_round(number, routers)))
        routers.stop()
    return measured


def scaling_table(found: ResultSet) -> Iterable[str]:
    """Return the lines of a Markdown table of medians. A speed-up is over the fewest routers."""
    rows = []
    for share in TRAFFIC:
        results = _with_share(found, share)
        rows += [_cells(result, _rate(results[0])) for result in results]
    return markdown_table(HEADING, rows)


def scaling_chart(found: ResultSet) -> str:
    """Return an SVG of the median rate by the number of routers, with the range of the rounds."""
    lines = []
    for share, name in TRAFFIC.items():
        points = [(each.options.routers, _rate(each)) for each in _with_share(found, share)]
        lines.append(Line(name, points, has_dots=True))
    bars: list[Point] = []
    for result in found.results:
        count = result.options.routers
        rate = result.spread(ROUTER, lambda each: each.rate)
        bars += [(count, rate.lowest), (count, rate.highest), (count, None)]
    lines.append(Line("range of the rounds", bars))
    equal = _with_share(found, EQUAL)
    counts = [result.options.routers for result in equal]
    rate_per_router = _rate(equal[0]) / counts[0]
    proportional = [(count, count * rate_per_router) for count in counts]
    lines.append(Line("proportional", proportional, is_reference=True))
    routers = Axis(
        f"routers, each limited to {equal[0].options.worker_cores:g} of a core",
        ticks={count: str(count) for count in counts},
    )
    return chart("Throughput by number of routers", routers, Axis("messages a second"), lines)


def _with_share(found: ResultSet, dominant_share: float) -> list[Result]:
    return [each for each in found.results if each.options.dominant_share == dominant_share]


def _rate(result: Result) -> float:
    return result.spread(ROUTER, lambda each: each.rate).median


def _cells(result: Result, base_rate: float) -> tuple[str, ...]:
    options = result.options

    def percents_of_limit(each: Round) -> list[float]:
        limit_seconds = options.worker_cores * each.seconds
        return [100 * used / limit_seconds for used in each.workers_cpu_seconds]

    rate = result.spread(ROUTER, lambda each: each.rate)
    busiest = result.spread(ROUTER, lambda each: max(percents_of_limit(each)))
    mean = result.spread(ROUTER, lambda each: fmean(percents_of_limit(each)))
    cpu = result.spread(ROUTER, lambda each: sum(each.workers_cpu_seconds) / each.messages)
    broker_cores = result.spread(ROUTER, lambda each: each.broker_cpu_seconds / each.seconds)
    return (
        TRAFFIC[options.dominant_share],
        str(options.routers),
        f"{rate.median:.0f} ({rate.lowest:.0f}–{rate.highest:.0f})",
        f"{rate.median / base_rate:.1f}",
        f"{busiest.median:.0f} / {mean.median:.0f}",
        f"{cpu.median * MICRO:.0f}",
        f"{broker_cores.median:.2f}",
        "; ".join(result.faults) or "all",
    )
