"""`hubex test`: runs the tests of the checkout that hubex runs from."""

import os
import sys
from typing import Annotated, Final

import typer

from cli.parts.fail import fail
from cli.parts.supervisor import run_and_clean_up
from deploy.local.places import checkout

XDIST_OPTIONS: Final = ("--dist", "loadfile", "--no-loadscope-reorder", "--max-worker-restart", "0")
"""The tests of a file run in one worker, and the short unit tests come last to fill the gaps."""
NIGHTLY: Final = ("--nightly", "-o", "faulthandler_timeout=1800")
"""Nightly tests may run for a quarter of an hour without counting as hung."""
DEPLOYED: Final = ("--deployed", "-o", "faulthandler_timeout=1800", "-rP")
"""With `-rP`, a passing test prints what it has measured."""


def register(app: typer.Typer) -> None:
    app.command(context_settings={"allow_extra_args": True, "ignore_unknown_options": True})(test)


def test(
    context: typer.Context,
    full: Annotated[
        bool, typer.Option("--full", help="Run the tests that a change must pass to land.")
    ] = False,
    since: Annotated[
        str,
        typer.Option(
            "--since",
            metavar="COMMIT",
            help="Run the long tests of what has changed since this commit.",
        ),
    ] = "",
    nightly: Annotated[
        bool, typer.Option("--nightly", help="Run all tests with larger loads. This takes hours.")
    ] = False,
    deployed: Annotated[
        bool,
        typer.Option(
            "--deployed",
            help="Test deploy/ on real Kubernetes, Docker and Elasticsearch. Needs root.",
        ),
    ] = False,
) -> None:
    """Run the quick tests, or all tests in the given paths.

    Further arguments go to pytest. Ctrl-C stops the tests, and a second Ctrl-C kills them at once.
    No broker or router that the tests started is left running.
    """
    folder = checkout()
    if folder is None:
        fail(
            "there are no tests here: hubex was installed from a wheel; "
            "use the ./hubex of a checkout"
        )
    if full + nightly + deployed + bool(since) > 1:
        fail("choose one of --full, --since, --nightly and --deployed")

    options = ["--install"]
    # The tests of a file run in one worker, and starting workers takes longer than most files do.
    names_a_file = any(".py" in word for word in context.args)
    if not deployed and not names_a_file:
        # The tests of --full often wait for timers, so three workers can share two cores.
        options += ["-n", "3" if full else "2", *XDIST_OPTIONS]
    if deployed:
        options += DEPLOYED
    elif nightly:
        options += NIGHTLY
    elif since:
        options.append(f"--since={since}")
    elif full:
        options.append("--full")

    os.chdir(folder)
    command = [sys.executable, "-P", "-m", "pytest", *options, *context.args]
    raise typer.Exit(run_and_clean_up(command))
