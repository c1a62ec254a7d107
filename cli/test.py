"""`hubex test`: the suite of the checkout that hubex runs from."""

import os
import sys
from typing import Annotated, Final

import typer

from cli.parts.fail import fail
from deploy.local.places import checkout

LANES: Final = ("--dist", "loadfile", "--no-loadscope-reorder", "--max-worker-restart", "0")
"""A file stays in one process, and the short unit tests come last to fill the gaps."""
NIGHTLY: Final = ("--nightly", "-o", "faulthandler_timeout=1800")
"""Nightly tests may run for a quarter of an hour without counting as hung."""
DEPLOYED: Final = ("--deployed", "-o", "faulthandler_timeout=1800", "-rP")
"""A passing test prints what it has measured."""


def register(app: typer.Typer) -> None:
    app.command(context_settings={"allow_extra_args": True, "ignore_unknown_options": True})(test)


def test(
    context: typer.Context,
    full: Annotated[
        bool, typer.Option("--full", help="The tests that a change must pass to land.")
    ] = False,
    since: Annotated[
        str,
        typer.Option(
            "--since",
            metavar="COMMIT",
            help="The long tests of what has changed since this commit.",
        ),
    ] = "",
    nightly: Annotated[
        bool, typer.Option("--nightly", help="All tests, with bigger numbers: hours.")
    ] = False,
    deployed: Annotated[
        bool,
        typer.Option(
            "--deployed", help="deploy/ on real Kubernetes, Docker and Elasticsearch. Needs root."
        ),
    ] = False,
) -> None:
    """Run the quick tests, or all tests in the given paths. Further arguments go to pytest."""
    folder = checkout()
    if folder is None:
        fail(
            "there are no tests here: hubex was installed from a wheel; "
            "use the ./hubex of a checkout"
        )
    if full + nightly + deployed + bool(since) > 1:
        fail("choose one of --full, --since, --nightly and --deployed")
    # The tests of --full often wait for timers, so three share two cores. The long ones are loads
    # and floods.
    processes = "3" if full else "2"
    # The tests of a file share a lane, and starting two takes longer than most files.
    lanes = (
        () if deployed or any(".py" in word for word in context.args) else ("-n", processes, *LANES)
    )
    size: tuple[str, ...] = (
        NIGHTLY if nightly else (f"--since={since}",) if since else ("--full",) if full else ()
    )
    size = DEPLOYED if deployed else size
    os.chdir(folder)
    os.execv(
        sys.executable,
        [sys.executable, "-P", "-m", "pytest", "--install", *lanes, *size, *context.args],
    )
