"""`hubex bench soak`: hours of load, to find leaks."""

from typing import Annotated

import typer

from bench.private_hub.soak import soak as soak_router
from bench.reports.benchmark_result import (
    RunOptions,
    write,
)
from bench.reports.tables import round_tables, summary
from cli.bench.options import DEFAULT_RESULTS, Results
from cli.bench.outcome import print_and_exit
from cli.bench.private_hub import private_broker


def soak(
    rate: Annotated[float, typer.Option(min=1, max=1e6, help="Messages a second.")] = 300.0,
    hours: Annotated[
        float, typer.Option(min=0.005, max=240, help="How many hours the load lasts.")
    ] = 1.0,
    results: Results = DEFAULT_RESULTS,
) -> None:
    """Load one router for hours, and watch its memory and open file descriptors.

    The exit code is 1 if a process grows by more than 5 % and 2 MiB, or by more than 2 descriptors,
    or is restarted. It is also 1 if a delivery guarantee was broken. It is 4 if the bench itself
    failed.
    """
    with private_broker("soak") as (broker, folder, console):
        options = RunOptions(live=True, rate=rate)
        found = soak_router(broker, folder, options, hours * 3600, console, console.finished)
        path = write(found, results)
    growing = found.growing or ("no process of the router grows",)
    lines = (*round_tables(found.result), *summary(found.result), *growing, f"written: {path}")
    print_and_exit(lines, 1 if found.growing or found.result.faults else 0)
