"""`hubex bench`: measure the hub on a private broker, and break it on purpose."""

import subprocess
import sys
import traceback
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager
from importlib.util import find_spec
from pathlib import Path
from typing import Annotated, Final

import typer
from msgspec.structs import replace

from bench.chaos.faults import kinds_of
from bench.chaos.result import TIMELINE_HEADING, Strike, timeline_row
from bench.chaos.result import summary as chaos_summary
from bench.chaos.run import CLIENTS, RATE, ChaosOptions, ChaosRun
from bench.chaos.victims import victims_of
from bench.failure import BenchFailure, LoadError, describe
from bench.messages.bodies import parse_mix
from bench.micro.instructions import (
    SCENARIO_NAMES,
    CountError,
    compare_with_last_release,
    count_instructions,
)
from bench.private_hub.compare import PLAIN, REALISTIC, Comparison, as_load
from bench.private_hub.compare import markdown as comparison_table
from bench.private_hub.rounds import Bench
from bench.private_hub.scaling import measure_scaling, scaling_chart, scaling_table
from bench.private_hub.soak import soak as soak_router
from bench.private_hub.sweep import combinations, markdown
from bench.private_hub.sweep import sweep as sweep_points
from bench.realistic_mix import MIX as REALISTIC_MIX
from bench.realistic_mix import with_realistic_mix
from bench.reports.benchmark_result import (
    DEFAULT_PREFETCH,
    FASTSTREAM,
    FORWARDERS,
    ROUTER,
    SHOVEL,
    SHOVEL_TCP,
    UNCONVERTED,
    Options,
    ResultSet,
    Round,
    write,
)
from bench.reports.tables import round_tables, summary, table, write_page
from bench.running_hub.load_test import Plan
from cli.app import add_group
from cli.parts import load_test
from cli.parts.fail import INCOMPLETE, INTERRUPTED, fail, failing, tell, when_terminated
from cli.parts.terminal import progress_bar, say
from deploy.local import BrokerNotFound, LocalCluster, LocalClusterError, Shape
from deploy.local.layout import NODES
from deploy.local.network import check_namespaces
from deploy.local.places import checkout, state_root, temporary_cluster
from router.broker.management import ManagementError
from router.errors import BrokerError
from router.settings.strict import SettingsError

DEFAULT_RESULTS: Final = Path("bench/results")
DEFAULT_MESSAGES = 50_000
DRAIN_ROUNDS = 5
BENCH_FAILED: Final = 4
"""The exit code when the bench crashed or could not observe the hub; 1 is for the hub's failure."""
EXPECTED_ERRORS: Final = (
    LocalClusterError,
    BrokerNotFound,
    LoadError,
    BrokerError,
    ManagementError,
    SettingsError,
    OSError,
    ValueError,
)
AGAINST: Final = {
    "shovel": (SHOVEL,),
    "shovel-tcp": (SHOVEL_TCP,),
    "both": (SHOVEL, SHOVEL_TCP),
    "unconverted": (UNCONVERTED,),
    "none": (),
}

Results = Annotated[Path, typer.Option(help="Folder of the result file.")]
Nodes = Annotated[int, typer.Option(help="Nodes of the broker: 1, or 3 behind a balancer.")]
Messages = Annotated[
    int, typer.Option(min=100, max=2_000_000, help="Messages measured in each round.")
]
Rounds = Annotated[int, typer.Option(min=1, max=50, help="Times that each measurement is made.")]
Seconds = Annotated[float, typer.Option(min=1, max=86_400, help="Time of each load at --rate.")]
Values = Annotated[str, typer.Option(help="The prefetch counts to try, separated by commas.")]


def register(app: typer.Typer) -> None:
    add_group(
        app,
        "bench",
        "Measure the hub on a private broker, or load-test a running hub.",
        commands=[run, compare, sweep, soak, chaos, micro],
    )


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
    hub: load_test.Hubs = None,
    vhost: load_test.Vhosts = None,
    ca: load_test.Authority = None,
    certificate: load_test.Certificate = None,
    key: load_test.Key = None,
    pack: load_test.PackName = "v3",
    p99_ms: load_test.LatencyLimit = 1000.0,
    wait_seconds: load_test.Wait = 90.0,
) -> None:
    """Measure the latency under load, or with --prefill how fast a backlog is drained.

    The exit code is 1 if a message was lost, arrived twice without the duplicate flag, or arrived
    out of order. It is 4 if the bench itself failed.

    The load goes to a private broker, unless --hub names a running hub. The exit code is then also
    1 if a message did not arrive or no rate held, and 3 if no rate held for a reason other than the
    hub's capacity. See docs/how-to/load-test-your-hub.md.
    """
    load_test.check_options(context)
    all_rates = load_test.parse_rates(rates)
    if hub:
        with failing(*EXPECTED_ERRORS, prefix="bench run: "), _reporting_own_failure("run"):
            plan = Plan(
                rates=all_rates,
                step_seconds=seconds,
                p99_limit_ms=p99_ms,
                wait_seconds=wait_seconds,
                mix=mix or REALISTIC_MIX,
                pack=pack,
                seed=seed,
            )
            address = load_test.address_of(hub, vhost or [], ca, certificate, key)
            load_test.run(address, vhost or [], plan, results)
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
    options = Options(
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
        _result_if_interrupted("run", results) as benches,
        _broker("run", _shape("run", options)) as (broker, folder, console),
    ):
        bench = Bench(broker, folder, options, console)
        benches.append(bench)
        found = bench.run(console.finished)
        path = write(found, results)
        page = write_page(found, path)
    written = f"written: {path}" + (f" and {page}" if page else "")
    _end((*round_tables(found), *summary(found), written), 1 if found.faults else 0)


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
    plain = Options(
        messages=messages,
        run_up=messages // 10,
        rounds=rounds,
        forwarders=chosen,
        nodes=nodes,
    )
    comparisons = []
    with _result_if_interrupted("compare", results) as benches:
        if ROUTER in chosen:
            realistic = with_realistic_mix(plain)
            comparisons.append(_compare_on(REALISTIC, realistic, rate, seconds, benches))
        comparisons.append(_compare_on(PLAIN, plain, rate, seconds, benches))

    measured = tuple(result for each in comparisons for result in (each.drains, each.load))
    found = ResultSet(command="compare", started=measured[0].started, results=measured)
    path = write(found, results)
    lines = [line for result in measured for line in (*round_tables(result), *summary(result))]
    lines += ["", *comparison_table(comparisons), "", f"written: {path}"]
    for each in comparisons:
        page = write_page(each.load, path.with_stem(f"{path.stem}-{each.traffic}"))
        lines.append(f"written: {page}")
    _end(lines, 1 if found.faults else 0)


def _compare_on(
    traffic: str, options: Options, rate: float, seconds: float, benches: list[Bench]
) -> Comparison:
    """Start a broker for one kind of traffic, and measure a backlog and a steady load on it."""
    with _broker("compare", _shape("compare", options)) as (broker, folder, console):
        say(f"{traffic} traffic", err=True)
        variants = (options, as_load(options, rate, seconds))
        bench = Bench(broker, folder, options, console)
        benches.append(bench)
        drains, load = bench.run_each(variants, console.finished, "compare")
    return Comparison(traffic, drains, load)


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
        limited = Options(rounds=rounds, prefetch=prefetches[0], worker_cores=worker_cores)
        return _sweep_routers(with_realistic_mix(limited), worker_counts, seconds, results)
    if routers > 1 and not rate:
        fail("bench sweep: several routers need --rate: a backlog ends before they share it")
    options = with_realistic_mix(Options(messages=messages, run_up=messages // 10, routers=routers))
    if rate:
        options = as_load(options, rate, seconds)
    points = combinations(replace(options, rounds=rounds), worker_counts, prefetches)
    with _broker("sweep", _shape("sweep", options)) as (broker, folder, console):
        found = sweep_points(broker, folder, points, console, console.finished)
        path = write(found, results)
    _end_sweep(found, markdown(found), f"written: {path}")


def _sweep_routers(options: Options, counts: list[int], seconds: float, results: Path) -> None:
    with _broker("sweep", _shape("sweep", options)) as (broker, folder, console):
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
    _end((*rows, about, written), 1 if found.faults else 0)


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
    with _broker("soak") as (broker, folder, console):
        options = Options(live=True, rate=rate)
        found = soak_router(broker, folder, options, hours * 3600, console, console.finished)
        path = write(found, results)
    growing = found.growing or ("no process of the router grows",)
    lines = (*round_tables(found.result), *summary(found.result), *growing, f"written: {path}")
    _end(lines, 1 if found.growing or found.result.faults else 0)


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
    with _broker("chaos", shape=_chaos_shape(nodes)) as (cluster, folder, console):

        def struck(strike: Strike) -> None:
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
    _end(("", timeline, *chaos_summary(found), f"written: {path}"), code)


def micro(
    instructions: Annotated[
        bool, typer.Option("--instructions", help="Count a message's instructions, with valgrind.")
    ] = False,
    only: Annotated[str, typer.Option(help="Count only these messages, such as json,ack.")] = "",
) -> None:
    """Time each part of the data path with pytest-benchmark, without a broker.

    Run this on an idle machine, and read the column Min. The counts of --instructions do not depend
    on the machine's load.
    """
    if instructions:
        return _print_instructions(only.split(",") if only else list(SCENARIO_NAMES))
    if only:
        fail("bench micro: --only needs --instructions")
    folder = checkout()
    if folder is None:
        fail("bench micro: hubex was installed from a wheel; use the ./hubex of a checkout")
    command = [
        sys.executable,
        "-P",
        "-m",
        "pytest",
        "bench/micro",
        "--benchmark-sort=min",
        "--benchmark-columns=min,median",
    ]
    raise typer.Exit(subprocess.run(command, cwd=folder).returncode)


def _print_instructions(scenarios: list[str]) -> None:
    try:
        counts = count_instructions(scenarios)
    except CountError as error:
        fail(f"bench micro: {error}")
    heading, *rows = compare_with_last_release(scenarios, counts)
    say("Thousands of instructions for one message:")
    say(table(rows, heading))


# ---- what they share -----------------------------------------------------------------------------


class Console:
    """Shows progress on standard error: a bar on a terminal, or else a line for each new step."""

    def __init__(self, bar: Callable[[str, float], None] | None) -> None:
        self._bar = bar
        self._last = ""

    def __call__(self, text: str, share: float) -> None:
        """Show the progress. `share` is the part of the work that is done, from 0 to 1."""
        if self._bar is not None:
            self._bar(text, share)
        elif text != self._last:
            say(text, err=True)
        self._last = text

    def finished(self, each: Round) -> None:
        self.clear()
        kept = "; ".join(each.verdict.faults) or "all kept"
        say(f"  {each.forwarder}: {each.rate:.0f} msg/s in {each.seconds:.2f} s, {kept}")

    def clear(self) -> None:
        if self._bar is not None:
            self._bar("", 1.0)


@contextmanager
def _broker(
    command: str, shape: Shape | None = None
) -> Iterator[tuple[LocalCluster, Path, Console]]:
    """Yield a new local cluster of this shape, a folder for the bench's files, and the console.

    The cluster is temporary. An expected error in the block ends the command with one line.
    """
    # SIGTERM must end the router and the broker too.
    when_terminated(lambda number, _: sys.exit(128 + number))
    with (
        failing(*EXPECTED_ERRORS, prefix=f"bench {command}: "),
        _reporting_own_failure(command),
        progress_bar() as bar,
        temporary_cluster(state_root(), "bench", shape) as cluster,
    ):
        (folder := cluster.folder / "bench").mkdir()
        yield cluster, folder, Console(bar)


@contextmanager
def _result_if_interrupted(command: str, folder: Path) -> Iterator[list[Bench]]:
    """Yield a list for the command's benches. On a signal, give the rounds that they finished."""
    benches: list[Bench] = []
    try:
        yield benches
    except (SystemExit, typer.Exit) as end:
        if isinstance(end, SystemExit) or end.exit_code == INTERRUPTED:
            measured = tuple(each for bench in benches for each in bench.so_far if each.rounds)
            say(f"interrupted; finished rounds: {sum(len(each.rounds) for each in measured)}")
            for result in measured:
                say("\n".join((*round_tables(result), *summary(result))))
            if measured:
                name = f"{command}-interrupted"
                found = ResultSet(command=name, started=measured[0].started, results=measured)
                say(f"written: {write(found, folder)}")
        raise


@contextmanager
def _reporting_own_failure(command: str) -> Iterator[None]:
    """Print the ledger that an error carries, and end the command if the bench is to blame."""
    try:
        yield
    except typer.Exit:
        raise
    except BaseException as error:
        for note in getattr(error, "__notes__", ()):
            say(note)
        if isinstance(error, BenchFailure):
            tell(f"bench {command}: the bench itself failed: {error}")
            if error.hub_faults:
                _end([f"BROKEN before that: {'; '.join(error.hub_faults)}"], 1)
        elif isinstance(error, (*EXPECTED_ERRORS, KeyboardInterrupt, SystemExit)):
            raise
        else:
            traceback.print_exc()
            tell(f"bench {command}: the bench itself failed: {describe(error)}")
        raise typer.Exit(BENCH_FAILED) from None


def _shape(command: str, options: Options) -> Shape:
    """Return the shape of the cluster that the options ask for, or end the command."""
    if options.nodes not in (1, NODES):
        fail(f"bench {command}: --nodes is 1 or {NODES}")
    return Shape(options.nodes, lb=options.nodes > 1, tls=options.tls)


def _end(lines: Iterable[str], code: int) -> None:
    for line in lines:
        say(line)
    raise typer.Exit(code)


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
