"""`hubex bench micro`: the cost of the code, without a broker."""

import subprocess
import sys
from typing import Annotated

import typer

from bench.interference import warning_if_busy
from bench.micro.instructions import (
    SCENARIO_NAMES,
    CountError,
    compare_with_last_release,
    count_instructions,
)
from bench.reports.tables import table
from cli.parts.fail import fail
from cli.parts.terminal import say
from deploy.local.places import checkout


def micro(
    instructions: Annotated[
        bool, typer.Option("--instructions", help="Count a message's instructions, with valgrind.")
    ] = False,
    only: Annotated[str, typer.Option(help="Count only these messages, such as json,ack.")] = "",
) -> None:
    """Time the data path, the commands and the pages with pytest-benchmark, without a broker.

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
        "--benchmark-columns=min,median,max",
    ]
    with warning_if_busy(say):
        code = subprocess.run(command, cwd=folder).returncode
    raise typer.Exit(code)


def _print_instructions(scenarios: list[str]) -> None:
    try:
        counts = count_instructions(scenarios)
    except CountError as error:
        fail(f"bench micro: {error}")
    heading, *rows = compare_with_last_release(scenarios, counts)
    say("Thousands of instructions for one message:")
    say(table(rows, heading))
