"""`hubex bench compare`: the router beside other forwarders."""

from importlib.util import find_spec
from typing import Annotated

import typer

from bench.interference import warning_lines
from bench.private_hub.compare import PLAIN, REALISTIC, ForwarderComparison, as_load
from bench.private_hub.compare import markdown as comparison_table
from bench.private_hub.rounds import Bench
from bench.realistic_mix import with_realistic_mix
from bench.reports.benchmark_result import (
    FASTSTREAM,
    FORWARDERS,
    ROUTER,
    ResultSet,
    RunOptions,
    write,
)
from bench.reports.tables import round_tables, summary, write_page
from cli.bench.options import DEFAULT_RESULTS, Messages, Nodes, Results, Rounds, Seconds
from cli.bench.outcome import print_and_exit, result_if_interrupted
from cli.bench.private_hub import cluster_shape, private_broker
from cli.parts.fail import fail
from cli.parts.terminal import say


def compare(
    messages: Messages = 20_000,
    rate: Annotated[
        float, typer.Option(min=1, max=1e6, help="Messages a second while latency is measured.")
    ] = 300.0,
    seconds: Seconds = 10.0,
    rounds: Rounds = 3,
    forwarders: Annotated[
        str, typer.Option(help="Measure only these forwarders, separated by commas.")
    ] = "",
    nodes: Nodes = 1,
    results: Results = DEFAULT_RESULTS,
) -> None:
    """Compare the router's throughput and latency with those of other forwarders.

    The router is first measured with a realistic mix of messages over TLS. Then the router, the
    broker's shovel and FastStream (a development dependency) are measured with plain JSON cases.

    The exit code is 1 if the router or the shovel broke a delivery guarantee. It is 4 if the bench
    itself failed.
    """
    chosen = tuple(forwarders.split(",")) if forwarders else FORWARDERS
    if unknown := sorted(set(chosen) - set(FORWARDERS)):
        fail(f"bench compare: there is no {', '.join(unknown)}; there are {', '.join(FORWARDERS)}")
    if FASTSTREAM in chosen and find_spec("faststream") is None:
        fail("bench compare: FastStream is not installed: install requirements/dev.lock")
    plain = RunOptions(
        messages=messages,
        run_up=messages // 10,
        rounds=rounds,
        forwarders=chosen,
        nodes=nodes,
    )
    comparisons = []
    with result_if_interrupted("compare", results) as benches:
        if ROUTER in chosen:
            realistic = with_realistic_mix(plain)
            comparisons.append(_compare_on(REALISTIC, realistic, rate, seconds, benches))
        comparisons.append(_compare_on(PLAIN, plain, rate, seconds, benches))

    measured = tuple(result for each in comparisons for result in (each.drains, each.load))
    found = ResultSet(command="compare", started=measured[0].started, results=measured)
    path = write(found, results)
    lines = [line for result in measured for line in (*round_tables(result), *summary(result))]
    busy = warning_lines(each.interference for result in measured for each in result.rounds)
    lines += ["", *comparison_table(comparisons), "", *busy, f"written: {path}"]
    for each in comparisons:
        page = write_page(each.load, path.with_stem(f"{path.stem}-{each.traffic}"))
        lines.append(f"written: {page}")
    print_and_exit(lines, 1 if found.faults else 0)


def _compare_on(
    traffic: str, options: RunOptions, rate: float, seconds: float, benches: list[Bench]
) -> ForwarderComparison:
    """Start a broker for one kind of traffic, and measure a backlog and a steady load on it."""
    with private_broker("compare", cluster_shape("compare", options)) as (broker, folder, console):
        say(f"{traffic} traffic", err=True)
        variants = (options, as_load(options, rate, seconds))
        bench = Bench(broker, folder, options, console)
        benches.append(bench)
        drains, load = bench.run_each(variants, console.finished, "compare")
    return ForwarderComparison(traffic, drains, load)
