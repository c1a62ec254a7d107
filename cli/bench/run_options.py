"""The options of `hubex bench run` for a private hub: their help, defaults and checks."""

from typing import Annotated, Final

import typer
from msgspec.structs import replace

from bench.messages.bodies import parse_mix
from bench.reports.benchmark_result import ROUTER, SHOVEL, SHOVEL_TCP, UNCONVERTED, RunOptions
from cli.parts.fail import fail

DEFAULT_MESSAGES = 50_000
DRAIN_ROUNDS = 5
AGAINST: Final = {
    "shovel": (SHOVEL,),
    "shovel-tcp": (SHOVEL_TCP,),
    "both": (SHOVEL, SHOVEL_TCP),
    "unconverted": (UNCONVERTED,),
    "none": (),
}

MessageCount = Annotated[
    int, typer.Option(min=0, max=2_000_000, help="Messages in each round; 0 means 50000.")
]
Duration = Annotated[
    float,
    typer.Option(
        min=0,
        max=86_400,
        help="Run the load for this many seconds, instead of a number of messages.",
    ),
]
Rates = Annotated[
    str,
    typer.Option(
        "--rate",
        metavar="RATE",
        help="Messages a second; 0 means as fast as the broker confirms. With --hub, rising "
        "rates such as 100,200,400 each last --seconds.",
    ),
]
Prefill = Annotated[bool, typer.Option("--prefill", help="Drain a backlog instead of a load.")]
RoundCount = Annotated[
    int,
    typer.Option(
        min=0, max=50, help="The number of rounds; 0 means 5 for a backlog and 1 for a load."
    ),
]
Clients = Annotated[int, typer.Option(min=2, max=500, help="Clients, each sending to the next.")]
Workers = Annotated[
    int, typer.Option(min=0, max=64, help="Worker processes; 0 means one for each core.")
]
Prefetch = Annotated[
    int, typer.Option(min=1, max=2000, help="Unacknowledged messages of each client.")
]
Seed = Annotated[int, typer.Option(help="The same seed gives the same messages.")]
Mix = Annotated[
    str,
    typer.Option(
        help="The messages to send: rc-eda (3.3 KB), first, all, or sample=weight,... By "
        "default rc-eda, and with --hub a realistic mix."
    ),
]
InvalidShare = Annotated[float, typer.Option(min=0, max=1, help="Share of invalid messages.")]
XmlReaderShare = Annotated[
    float, typer.Option(min=0, max=1, help="Share of the clients that read XML.")
]
XmlSenderShare = Annotated[
    float, typer.Option(min=0, max=1, help="Share of the clients that write XML.")
]
ConvertedShare = Annotated[
    float,
    typer.Option(min=0, max=1, help="Share of the clients that write to an older version."),
]
BodyBytes = Annotated[
    int, typer.Option(min=0, max=10_000_000, help="Pad smaller bodies to this many bytes.")
]
Against = Annotated[
    str,
    typer.Option(
        help=(
            "What to compare with: shovel, shovel-tcp, both, unconverted or none. By "
            "default both for a backlog, and none for a load."
        )
    ),
]


def completed(asked: RunOptions, against: str) -> RunOptions:
    """Return the options with a default for each 0 or "", or end the command if they conflict."""
    against = against or _default_against(asked)
    if against not in AGAINST:
        fail(f"bench run: --against is one of {', '.join(AGAINST)}, not {against!r}")
    messages = asked.messages or (0 if asked.seconds else DEFAULT_MESSAGES)
    options = replace(
        asked,
        messages=messages,
        run_up=messages // 10,
        rounds=asked.rounds or (1 if asked.live else DRAIN_ROUNDS),
        mix=asked.mix or "rc-eda",
        forwarders=(ROUTER, *AGAINST[against]),
    )
    _check(options)
    return options


def _default_against(options: RunOptions) -> str:
    if options.converted_share:
        return "unconverted"
    return "none" if options.live or _needs_the_router(options) else "both"


def _needs_the_router(options: RunOptions) -> bool:
    """Return whether some messages must be refused or converted, which no shovel can do."""
    return any(
        (options.invalid_share, options.xml_share, options.xml_senders, options.converted_share)
    )


def _check(options: RunOptions) -> None:
    if not options.live and (options.rate or options.seconds):
        fail("bench run: a drain has no --rate and no --seconds: leave them out, or --prefill")
    if options.seconds and options.messages:
        fail("bench run: give --seconds or a number of messages, not both")
    if _needs_the_router(options) and not {ROUTER, UNCONVERTED}.issuperset(options.forwarders):
        fail(
            "bench run: only the router refuses and converts: "
            "with invalid messages or XML say --against none"
        )
    if options.converted_share and options.mix == "rc-eda":
        fail("bench run: RC-EDA has no older version: with --converted-share say --mix rs-eda")
    try:
        parse_mix(options.mix)
    except ValueError as error:
        fail(f"bench run: {error}")
