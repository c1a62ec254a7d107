"""`hubex bench run`: one load or backlog on a private hub, or the load test of a running hub."""

from typing import Annotated, Final

import typer

from bench.messages.bodies import parse_mix
from bench.private_hub.rounds import Bench
from bench.realistic_mix import MIX as REALISTIC_MIX
from bench.reports.benchmark_result import (
    DEFAULT_PREFETCH,
    ROUTER,
    SHOVEL,
    SHOVEL_TCP,
    UNCONVERTED,
    RunOptions,
    write,
)
from bench.reports.tables import round_tables, summary, write_page
from bench.running_hub.load_test import LoadPlan
from cli.bench import running_hub
from cli.bench.options import DEFAULT_RESULTS, Nodes, Results
from cli.bench.outcome import (
    EXPECTED_ERRORS,
    print_and_exit,
    reporting_own_failure,
    result_if_interrupted,
)
from cli.bench.private_hub import cluster_shape, private_broker
from cli.parts.fail import fail, failing

DEFAULT_MESSAGES = 50_000
DRAIN_ROUNDS = 5
AGAINST: Final = {
    "shovel": (SHOVEL,),
    "shovel-tcp": (SHOVEL_TCP,),
    "both": (SHOVEL, SHOVEL_TCP),
    "unconverted": (UNCONVERTED,),
    "none": (),
}


def run(
    context: typer.Context,
    messages: Annotated[
        int, typer.Option(min=0, max=2_000_000, help="Messages in each round; 0 means 50000.")
    ] = 0,
    seconds: Annotated[
        float,
        typer.Option(
            min=0,
            max=86_400,
            help="Run the load for this many seconds, instead of a number of messages.",
        ),
    ] = 0.0,
    rates: Annotated[
        str,
        typer.Option(
            "--rate",
            metavar="RATE",
            help="Messages a second; 0 means as fast as the broker confirms. With --hub, rising "
            "rates such as 100,200,400 each last --seconds.",
        ),
    ] = "0",
    prefill: Annotated[
        bool, typer.Option("--prefill", help="Drain a backlog instead of a load.")
    ] = False,
    rounds: Annotated[
        int,
        typer.Option(
            min=0, max=50, help="The number of rounds; 0 means 5 for a backlog and 1 for a load."
        ),
    ] = 0,
    clients: Annotated[
        int, typer.Option(min=2, max=500, help="Clients, each sending to the next.")
    ] = 50,
    workers: Annotated[
        int, typer.Option(min=0, max=64, help="Worker processes; 0 means one for each core.")
    ] = 0,
    prefetch: Annotated[
        int, typer.Option(min=1, max=2000, help="Unacknowledged messages of each client.")
    ] = DEFAULT_PREFETCH,
    seed: Annotated[int, typer.Option(help="The same seed gives the same messages.")] = 1,
    mix: Annotated[
        str,
        typer.Option(
            help="The messages to send: rc-eda (3.3 KB), first, all, or sample=weight,... By "
            "default rc-eda, and with --hub a realistic mix."
        ),
    ] = "",
    invalid_share: Annotated[
        float, typer.Option(min=0, max=1, help="Share of invalid messages.")
    ] = 0.0,
    xml_share: Annotated[
        float, typer.Option(min=0, max=1, help="Share of the clients that read XML.")
    ] = 0.0,
    xml_senders: Annotated[
        float, typer.Option(min=0, max=1, help="Share of the clients that write XML.")
    ] = 0.0,
    converted_share: Annotated[
        float,
        typer.Option(min=0, max=1, help="Share of the clients that write to an older version."),
    ] = 0.0,
    size: Annotated[
        int, typer.Option(min=0, max=10_000_000, help="Pad smaller bodies to this many bytes.")
    ] = 0,
    against: Annotated[
        str,
        typer.Option(
            help=(
                "What to compare with: shovel, shovel-tcp, both, unconverted or none. By "
                "default both for a backlog, and none for a load."
            )
        ),
    ] = "",
    results: Results = DEFAULT_RESULTS,
    nodes: Nodes = 1,
    hub: running_hub.Hubs = None,
    vhost: running_hub.Vhosts = None,
    ca: running_hub.Authority = None,
    certificate: running_hub.Certificate = None,
    key: running_hub.Key = None,
    pack: running_hub.PackName = "v3",
    p99_ms: running_hub.LatencyLimit = 1000.0,
    wait_seconds: running_hub.Wait = 90.0,
) -> None:
    """Measure the latency under load, or with --prefill how fast a backlog is drained.

    The exit code is 1 if a message was lost, arrived twice without the duplicate flag, or arrived
    out of order. It is 4 if the bench itself failed.

    The load goes to a private broker, unless --hub names a running hub. The exit code is then also
    1 if a message did not arrive or no rate held, and 3 if no rate held for a reason other than the
    hub's capacity. See docs/how-to/load-test-your-hub.md.
    """
    running_hub.check_options(context)
    all_rates = running_hub.parse_rates(rates)
    if hub:
        with failing(*EXPECTED_ERRORS, prefix="bench run: "), reporting_own_failure("run"):
            plan = LoadPlan(
                rates=all_rates,
                step_seconds=seconds,
                p99_limit_ms=p99_ms,
                wait_seconds=wait_seconds,
                mix=mix or REALISTIC_MIX,
                pack=pack,
                seed=seed,
            )
            address = running_hub.address_of(hub, vhost or [], ca, certificate, key)
            running_hub.run(address, vhost or [], plan, results)
    if len(all_rates) > 1:
        fail("bench run: rising rates need --hub")
    rate = all_rates[0]
    mix = mix or "rc-eda"
    routers_alone = invalid_share or xml_share or xml_senders or converted_share
    if converted_share:
        default_against = "unconverted"
    elif prefill and not routers_alone:
        default_against = "both"
    else:
        default_against = "none"
    against = against or default_against
    if against not in AGAINST:
        fail(f"bench run: --against is one of {', '.join(AGAINST)}, not {against!r}")
    if prefill and (rate or seconds):
        fail("bench run: a drain has no --rate and no --seconds: leave them out, or --prefill")
    if seconds and messages:
        fail("bench run: give --seconds or a number of messages, not both")
    if routers_alone and AGAINST[against] not in ((), (UNCONVERTED,)):
        fail(
            "bench run: only the router refuses and converts: "
            "with invalid messages or XML say --against none"
        )
    if converted_share and mix == "rc-eda":
        fail("bench run: RC-EDA has no older version: with --converted-share say --mix rs-eda")
    try:
        parse_mix(mix)
    except ValueError as error:
        fail(f"bench run: {error}")
    messages = messages or (0 if seconds else DEFAULT_MESSAGES)
    options = RunOptions(
        messages=messages,
        run_up=messages // 10,
        rounds=rounds or (DRAIN_ROUNDS if prefill else 1),
        clients=clients,
        workers=workers,
        prefetch=prefetch,
        seed=seed,
        mix=mix,
        forwarders=(ROUTER, *AGAINST[against]),
        live=not prefill,
        seconds=seconds,
        rate=rate,
        invalid_share=invalid_share,
        xml_share=xml_share,
        xml_senders=xml_senders,
        converted_share=converted_share,
        size_bytes=size,
        nodes=nodes,
    )
    with (
        result_if_interrupted("run", results) as benches,
        private_broker("run", cluster_shape("run", options)) as (broker, folder, console),
    ):
        bench = Bench(broker, folder, options, console)
        benches.append(bench)
        found = bench.run(console.finished)
        path = write(found, results)
        page = write_page(found, path)
    written = f"written: {path}" + (f" and {page}" if page else "")
    print_and_exit((*round_tables(found), *summary(found), written), 1 if found.faults else 0)
