"""`hubex test`: runs the tests of the checkout that hubex runs from."""

import os
import secrets
import sys
import tempfile
from pathlib import Path
from typing import Annotated, Final

import typer

from cli.parts.fail import fail
from cli.parts.supervisor import run_and_clean_up
from deploy.local.broker_command import cache, is_plain_path
from deploy.local.places import checkout

XDIST_OPTIONS: Final = ("--dist", "loadfile", "--no-loadscope-reorder", "--max-worker-restart", "0")
"""The tests of a file run in one worker, and the short unit tests come last to fill the gaps."""
PATIENT: Final = ("-o", "faulthandler_timeout=1800")
"""Tests outside CI may run for half an hour without counting as hung."""


def register(app: typer.Typer) -> None:
    app.command(context_settings={"allow_extra_args": True, "ignore_unknown_options": True})(test)


def test(
    context: typer.Context,
    ci: Annotated[
        bool,
        typer.Option("--ci", help="Run the tests that .ci/run adds, on RabbitMQ 4.3. Needs root."),
    ] = False,
    long: Annotated[
        bool,
        typer.Option(
            "--long", help="Run the tests that CI leaves out, on RabbitMQ 4.3. Needs root."
        ),
    ] = False,
    deployed: Annotated[
        bool,
        typer.Option(
            "--deployed",
            help="Test deploy/ on real Kubernetes, Docker and Elasticsearch. Needs root.",
        ),
    ] = False,
    nightly: Annotated[
        bool, typer.Option("--nightly", help="Use new random seeds and larger numbers.")
    ] = False,
) -> None:
    """Further arguments go to pytest. Ctrl-C stops the tests, and a second Ctrl-C kills them at
    once. No broker or router that the tests started is left running.
    """
    folder = checkout()
    if folder is None:
        fail(
            "there are no tests here: hubex was installed from a wheel; "
            "use the ./hubex of a checkout"
        )
    if ci + long + deployed > 1:
        fail("choose one of --ci, --long and --deployed")
    on_production_broker = ci or long
    if on_production_broker and os.geteuid() != 0:
        fail("these tests need root, because RabbitMQ 4.3 runs in a chroot: use sudo")

    options = ["--install"]
    # The tests of a file run in one worker, and starting workers takes longer than most files do.
    names_a_file = any(".py" in word for word in context.args)
    if not deployed and not names_a_file:
        # Tests on a broker often wait for timers, so three workers can share two cores.
        options += ["-n", "3" if on_production_broker else "2", *XDIST_OPTIONS]
    if on_production_broker:
        options.append("--tier=ci" if ci else "--tier=long")
    if deployed:
        # With -rP, a passing test prints what it has measured.
        options += ["--deployed", "-rP"]
    if nightly:
        options.append("--nightly")
    if long or deployed or nightly:
        options += PATIENT

    # The order of a set of strings depends on this seed. tests/support/seeds.py uses it too.
    seed = os.environ.setdefault("PYTHONHASHSEED", str(secrets.randbits(32)) if nightly else "0")
    if nightly:
        typer.echo(f"To repeat the seeds of this run, set PYTHONHASHSEED={seed}.")

    choose_temporary_folder()
    os.chdir(folder)
    command = [sys.executable, "-P", "-m", "pytest", *options, *context.args]
    if on_production_broker:
        command = ["/bin/sh", "tests/support/unstable.sh", str(cache() / "unstable"), *command]
    raise typer.Exit(run_and_clean_up(command))


def choose_temporary_folder() -> None:
    """Point TMPDIR into the cache if programs cannot run from the usual temporary folder.

    Some tests install or write programs there. That needs a plain path, and a mount without
    `noexec`. The cache has both, or RabbitMQ could not run.
    """
    usual = Path(tempfile.gettempdir())
    is_noexec = sys.platform == "linux" and os.statvfs(usual).f_flag & os.ST_NOEXEC
    if is_noexec or not is_plain_path(usual):
        folder = cache() / "tmp"
        folder.mkdir(mode=0o700, parents=True, exist_ok=True)
        os.environ["TMPDIR"] = str(folder)
