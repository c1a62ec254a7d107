"""`hubex bench sweep`: the same load with each number of workers and each prefetch."""

from collections.abc import Iterable
from pathlib import Path
from typing import Annotated

import typer
from msgspec.structs import replace

from bench.interference import warning_lines
from bench.private_hub.compare import as_load
from bench.private_hub.scaling import measure_scaling, scaling_chart, scaling_table
from bench.private_hub.sweep import combinations, markdown
from bench.private_hub.sweep import sweep as sweep_points
from bench.realistic_mix import with_realistic_mix
from bench.reports.benchmark_result import (
    DEFAULT_PREFETCH,
    ResultSet,
    RunOptions,
    write,
)
from cli.bench.options import DEFAULT_RESULTS, Messages, Results, Rounds, Seconds
from cli.bench.outcome import print_and_exit
from cli.bench.private_hub import cluster_shape, private_broker
from cli.parts.fail import fail

Values = Annotated[str, typer.Option(help="The prefetch counts to try, separated by commas.")]


def sweep(
    workers: Annotated[
        str, typer.Option(help="The total numbers of workers to try, separated by commas.")
    ] = "1,2",
    prefetch: Values = "",
    worker_cores: Annotated[
        float,
        typer.Option(
            min=0,
            max=1,
            help="Measure scaling: each worker is a separate router with this share of a core.",
        ),
    ] = 0.0,
    routers: Annotated[
        int, typer.Option(min=1, max=8, help="The number of routers; more than one needs --rate.")
    ] = 1,
    messages: Messages = 20_000,
    rate: Annotated[
        float, typer.Option(min=0, max=1e6, help="Messages a second; 0 drains a backlog instead.")
    ] = 0.0,
    seconds: Seconds = 20.0,
    rounds: Rounds = 3,
    results: Results = DEFAULT_RESULTS,
) -> None:
    """Measure every combination of worker count and prefetch.

    The command sends a realistic mix of messages over TLS, and reports the rate, the CPU time and
    each worker's share. Without --prefetch, it tries 8, 16, 32, 64 and 128.

    With --worker-cores, such as 0.05, even a small machine shows how much more traffic more routers
    carry: with equal senders, and with one that sends a third. Each load then lasts roughly
    --seconds, whatever --messages says, and has one prefetch. The command also writes a chart.

    The exit code is 1 if a message was lost, arrived twice without the duplicate flag, or arrived
    out of order. It is 4 if the bench itself failed.
    """
    worker_counts = _numbers("workers", workers, 64)
    default_prefetch = str(DEFAULT_PREFETCH) if worker_cores else "8,16,32,64,128"
    prefetches = _numbers("prefetch", prefetch or default_prefetch, 2000)
    if worker_cores:
        if rate or routers > 1 or len(prefetches) > 1:
            fail("bench sweep: --worker-cores takes no --rate, no --routers and one --prefetch")
        limited = RunOptions(rounds=rounds, prefetch=prefetches[0], worker_cores=worker_cores)
        return _sweep_routers(with_realistic_mix(limited), worker_counts, seconds, results)
    if routers > 1 and not rate:
        fail("bench sweep: several routers need --rate: a backlog ends before they share it")
    options = with_realistic_mix(
        RunOptions(messages=messages, run_up=messages // 10, routers=routers)
    )
    if rate:
        options = as_load(options, rate, seconds)
    points = combinations(replace(options, rounds=rounds), worker_counts, prefetches)
    with private_broker("sweep", cluster_shape("sweep", options)) as (broker, folder, console):
        found = sweep_points(broker, folder, points, console, console.finished)
        path = write(found, results)
    _end_sweep(found, markdown(found), f"written: {path}")


def _sweep_routers(options: RunOptions, counts: list[int], seconds: float, results: Path) -> None:
    with private_broker("sweep", cluster_shape("sweep", options)) as (broker, folder, console):
        found = measure_scaling(
            broker,
            folder,
            options,
            router_counts=counts,
            seconds=seconds,
            say=console,
            finished=console.finished,
        )
        path = write(found, results)
        chart_file = path.with_suffix(".svg")
        chart_file.write_text(scaling_chart(found), "utf-8")
    _end_sweep(found, scaling_table(found), f"written: {path} and {chart_file}")


def _end_sweep(found: ResultSet, rows: Iterable[str], written: str) -> None:
    machine = found.results[0].machine
    load_before = found.results[0].load_before
    about = f"machine: {machine.cpu_model}, {machine.cores} cores, load before {load_before:.2f}"
    busy = warning_lines(each.interference for result in found.results for each in result.rounds)
    print_and_exit((*rows, about, *busy, written), 1 if found.faults else 0)


def _numbers(name: str, text: str, most: int) -> list[int]:
    parts = text.split(",")
    values = [
        int(part) for part in parts if part.isascii() and part.isdigit() and 1 <= int(part) <= most
    ]
    if len(values) != len(parts):
        fail(
            f"bench sweep: --{name} is a list of numbers from 1 to {most}, with commas between, "
            f"not {text!r}"
        )
    return values
