"""The options and the output of `hubex bench run --hub`. No configuration of a hub is read here."""

import asyncio
import signal
from collections.abc import Sequence
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Annotated, Final, Literal, NoReturn
from urllib.parse import urlsplit

import typer

from bench.generator.amqp import Address
from bench.reports.benchmark_result import write
from bench.reports.html_pages import html_report
from bench.reports.load_test_result import Bottleneck, LoadResult, RateStep, Sample
from bench.reports.tables import table
from bench.running_hub.discovery import find_clients
from bench.running_hub.load_test import TTL_SECONDS, LoadPlan, LoadTest
from bench.running_hub.verdict import failures
from cli.parts.fail import INCOMPLETE, INTERRUPTED, fail, when_terminated
from cli.parts.terminal import say

AMQPS_PORT: Final = 5671
RATE_MAX: Final = 1_000_000
HUB_OPTIONS: Final = ("hub", "vhost", "ca", "certificate", "key", "pack", "p99_ms", "wait_seconds")
SHARED_OPTIONS: Final = ("rates", "seconds", "mix", "seed", "results")
STEP_HEADING: Final = ("msg/s", "due", "arrived", "p50 ms", "p99 ms", "generator busy", "held")
NOT_HELD: Final = {
    Bottleneck.NONE: "interrupted",
    Bottleneck.HUB: "no (hub or network)",
    Bottleneck.GENERATOR: "no (generator)",
    Bottleneck.LOGIN: "no (login)",
}

Hubs = Annotated[
    list[str] | None,
    typer.Option(
        metavar="HOST[:PORT]",
        help="Load the running hub at this address; repeat it for each balancer.",
    ),
]
Vhosts = Annotated[
    list[str] | None,
    typer.Option(metavar="V", help="With --hub: the vhosts, as given to `clients add --bench`."),
]
Authority = Annotated[
    Path | None,
    typer.Option(metavar="FILE", help="With --hub: the authority of the hub's certificate."),
]
Certificate = Annotated[
    Path | None,
    typer.Option(metavar="FILE", help="With --hub: the certificate of the bench's clients."),
]
Key = Annotated[
    Path | None,
    typer.Option(metavar="FILE", help="With --hub: the key, if the certificate's file lacks it."),
]
PackName = Annotated[
    Literal["v1", "v2", "v3"], typer.Option(help="With --hub: the models of the first vhost.")
]
LatencyLimit = Annotated[
    float,
    typer.Option(min=1, max=120_000, help="With --hub: the p99 latency up to which a rate holds."),
]
Wait = Annotated[
    float,
    typer.Option(
        min=1,
        max=TTL_SECONDS / 2,
        help="With --hub: stop waiting for missing messages after this long without an arrival.",
    ),
]


def check_options(context: typer.Context) -> None:
    """End the command if it was given an option that its kind of run would ignore."""
    has_hub = bool(context.params["hub"])
    for option in context.command.params:
        source = context.get_parameter_source(option.name or "")
        if source is None or source.name == "DEFAULT" or option.name in SHARED_OPTIONS:
            continue
        if has_hub and option.name not in HUB_OPTIONS:
            fail(f"bench run: {option.opts[0]} is for a private broker, and does not go with --hub")
        if not has_hub and option.name in HUB_OPTIONS:
            fail(f"bench run: {option.opts[0]} needs --hub")


def parse_rates(text: str) -> tuple[float, ...]:
    """Parse the value of --rate, or end the command."""
    wrong = (
        f"bench run: --rate is a number up to {RATE_MAX}, or rising ones (100,200), not {text!r}"
    )
    try:
        rates = [float(part) for part in text.split(",")]
    except ValueError:
        fail(wrong)
    if rates != sorted(set(rates)) or not all(0 <= rate <= RATE_MAX for rate in rates):
        fail(wrong)
    return tuple(rates)


def address_of(
    hubs: Sequence[str],
    vhosts: Sequence[str],
    ca: Path | None,
    certificate: Path | None,
    key: Path | None,
) -> Address:
    """Return the way into the hub that the options describe, or end the command."""
    if ca is None or certificate is None or len(vhosts) not in (1, 2):
        fail("bench run: --hub needs --ca, --certificate, and one or two --vhost")
    (host, port), *alternatives = map(_endpoint, hubs)
    return Address(
        host,
        port,
        vhosts[0],
        ca_file=str(ca),
        certificate_file=str(certificate),
        key_file=str(key or ""),
        alternatives=tuple(alternatives),
        fails_over=True,
    )


def _endpoint(text: str) -> tuple[str, int]:
    wrong = f"bench run: --hub is HOST or HOST:PORT, not {text!r}"
    try:
        parts = urlsplit(f"//{text}")
        port = parts.port or AMQPS_PORT
        (parts.hostname or "").encode("idna")  # the resolver's own error would not name the option
    except ValueError:
        fail(wrong)
    if not parts.hostname or parts.netloc != text:
        fail(wrong)
    return parts.hostname, port


def run(address: Address, vhosts: Sequence[str], plan: LoadPlan, results: Path) -> NoReturn:
    """Run the load test, write and print its result, and end the command."""
    clients = asyncio.run(find_clients(address, vhosts))
    results.mkdir(parents=True, exist_ok=True)
    # The journals grow with each message, and the system's temporary folder may be in memory.
    with TemporaryDirectory(prefix="journals-", dir=results) as folder:
        test = LoadTest(address, clients, plan, Path(folder), _show)
        signal.signal(signal.SIGINT, lambda *_: test.interrupt())
        when_terminated(lambda *_: test.interrupt())
        result = test.run()
    path = write(result, results)
    page = path.with_suffix(".html")
    page.write_text(html_report(result), encoding="utf-8")
    say(table([_row(step) for step in result.steps], STEP_HEADING))
    for line in (result.verdict, *result.warnings):
        say(line)
    say(f"written: {path} and {page}")
    raise typer.Exit(_exit_code(result))


def _exit_code(result: LoadResult) -> int:
    if result.passed:
        return 0
    if result.unserved_clients or failures(result.ledger, result.not_arrived, result.interrupted):
        return 1
    if result.interrupted:
        return INTERRUPTED
    return 1 if result.bound is Bottleneck.HUB else INCOMPLETE


def _show(sample: Sample) -> None:
    line = (
        f"{sample.seconds:4.0f} s  sent {sample.sent_rate:.0f} of {sample.asked_rate:g}/s  "
        f"arrived {sample.arrived_rate:.0f}/s  "
        f"p99 {_ms(sample.p99_ms)} ms  outstanding {sample.outstanding}"
    )
    if sample.connections_down:
        line += f"  connections down {sample.connections_down}"
    say(line, err=True)


def _row(step: RateStep) -> tuple[str, ...]:
    percentiles_ms = step.latency.percentiles_ms if step.latency else {}
    return (
        f"{step.rate:g}",
        str(step.due),
        str(step.arrived),
        _ms(percentiles_ms.get("50")),
        _ms(percentiles_ms.get("99")),
        f"{step.generator_cpu_share:.0%}",
        "yes" if step.held else NOT_HELD[step.bound],
    )


def _ms(milliseconds: float | None) -> str:
    return "-" if milliseconds is None else f"{milliseconds:.1f}"
