"""`hubex bench chaos`: faults under load."""

from typing import Annotated

import typer

from bench.chaos.faults import kinds_of
from bench.chaos.result import TIMELINE_HEADING, InjectedFault, timeline_row
from bench.chaos.result import summary as chaos_summary
from bench.chaos.run import CLIENTS, RATE, ChaosOptions, ChaosRun
from bench.chaos.victims import victims_of
from bench.reports.benchmark_result import (
    write,
)
from bench.reports.tables import table
from cli.bench.options import DEFAULT_RESULTS, Nodes, Results
from cli.bench.outcome import print_and_exit
from cli.bench.private_hub import private_broker
from cli.parts.fail import INCOMPLETE, fail
from cli.parts.terminal import say
from deploy.local import LocalClusterError, Shape
from deploy.local.layout import NODES
from deploy.local.network import check_namespaces


def chaos(
    seed: Annotated[
        int, typer.Option(help="The same seed gives the same faults in the same order.")
    ] = 1,
    minutes: Annotated[
        float,
        typer.Option(
            min=0.1,
            max=1440,
            help="How many minutes to run. Each kind of fault strikes at least once.",
        ),
    ] = 10.0,
    rate: Annotated[
        float, typer.Option(min=1, max=1e6, help="Messages a second; stay below overload.")
    ] = RATE,
    clients: Annotated[
        int, typer.Option(min=2, max=1000, help="The number of clients. Half of them only read.")
    ] = CLIENTS,
    nodes: Nodes = 3,
    results: Results = DEFAULT_RESULTS,
) -> None:
    """Break each part of the hub under load, and check that no message is lost.

    The command kills, freezes and cuts off each part in turn, and simulates a power cut of all
    parts. It accounts for every message that was confirmed to its sender.

    The exit code is 1 if a message was lost or arrived twice without the duplicate flag, if the hub
    did not recover, if a node did not rejoin within five more minutes, or if the hub did not keep
    working without a frozen or cut-off node. The exit code is 3 if nothing went wrong, but a kind
    of fault was left out or never met enough messages. It is 4 if the bench itself failed. In all
    these cases the logs are kept beside the result.
    """
    if nodes not in (1, NODES):
        fail(f"bench chaos: --nodes is 1 or {NODES}")
    with private_broker("chaos", shape=_chaos_shape(nodes)) as (cluster, folder, console):

        def struck(strike: InjectedFault) -> None:
            console.clear()
            say("  ".join(filter(None, timeline_row(strike))))

        whole = False
        kinds = kinds_of(victims_of(cluster))
        options = ChaosOptions(
            seed=seed, seconds=minutes * 60, kinds=kinds, clients=clients, rate=rate
        )
        chaos_run = ChaosRun(cluster, folder, options, console)
        try:
            found = chaos_run.run(struck)
            path = write(found, results)
            whole = not (found.faults or found.unshown)
        finally:
            if not whole:
                console.clear()
                say(
                    f"seed {seed}: logs and journals are in {chaos_run.keep_evidence(results)}",
                    err=True,
                )
    timeline = table([timeline_row(each) for each in found.strikes], TIMELINE_HEADING)
    code = 0
    if found.faults:
        code = 1
    elif found.unshown:
        code = INCOMPLETE
    print_and_exit(("", timeline, *chaos_summary(found), f"written: {path}"), code)


def _chaos_shape(nodes: int) -> Shape:
    """Return the shape of the cluster for `bench chaos`.

    Partitions need network namespaces, so the shape has them if the machine allows it.
    """
    if nodes == 1:
        return Shape()
    try:
        check_namespaces()
    except LocalClusterError as missing:
        say(f"incomplete: partitions between nodes are left out ({missing})", err=True)
        return Shape(nodes, lb=True)
    return Shape(nodes, lb=True, netns=True)
