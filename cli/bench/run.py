"""`hubex bench run`: one load or backlog on a private hub, or the load test of a running hub."""

from pathlib import Path

import typer

from bench.private_hub.rounds import Bench
from bench.realistic_mix import MIX as REALISTIC_MIX
from bench.reports.benchmark_result import DEFAULT_PREFETCH, RunOptions, write
from bench.reports.tables import round_tables, summary, write_page
from bench.running_hub.load_test import LoadPlan
from cli.bench import run_options, running_hub
from cli.bench.options import DEFAULT_RESULTS, Nodes, Results
from cli.bench.outcome import (
    EXPECTED_ERRORS,
    print_and_exit,
    reporting_own_failure,
    result_if_interrupted,
)
from cli.bench.private_hub import cluster_shape, private_broker
from cli.parts.fail import fail, failing


def run(
    context: typer.Context,
    messages: run_options.MessageCount = 0,
    seconds: run_options.Duration = 0.0,
    rates: run_options.Rates = "0",
    prefill: run_options.Prefill = False,
    rounds: run_options.RoundCount = 0,
    clients: run_options.Clients = 50,
    workers: run_options.Workers = 0,
    prefetch: run_options.Prefetch = DEFAULT_PREFETCH,
    seed: run_options.Seed = 1,
    mix: run_options.Mix = "",
    invalid_share: run_options.InvalidShare = 0.0,
    xml_share: run_options.XmlReaderShare = 0.0,
    xml_senders: run_options.XmlSenderShare = 0.0,
    converted_share: run_options.ConvertedShare = 0.0,
    size: run_options.BodyBytes = 0,
    against: run_options.Against = "",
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
    asked = RunOptions(
        messages=messages,
        rounds=rounds,
        clients=clients,
        workers=workers,
        prefetch=prefetch,
        seed=seed,
        mix=mix,
        live=not prefill,
        seconds=seconds,
        rate=all_rates[0],
        invalid_share=invalid_share,
        xml_share=xml_share,
        xml_senders=xml_senders,
        converted_share=converted_share,
        size_bytes=size,
        nodes=nodes,
    )
    _run_on_private_hub(run_options.completed(asked, against), results)


def _run_on_private_hub(options: RunOptions, results: Path) -> None:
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
