"""How a command of `hubex bench` ends: with its result, by a signal, or by a failure."""

import traceback
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Final

import typer

from bench.failure import BenchFailure, LoadError, describe
from bench.private_hub.rounds import Bench
from bench.reports.benchmark_result import (
    ResultSet,
    write,
)
from bench.reports.tables import round_tables, summary
from cli.parts.fail import INTERRUPTED, tell
from cli.parts.terminal import say
from deploy.local import BrokerNotFound, LocalClusterError
from router.broker.management import ManagementError
from router.errors import BrokerError
from router.settings.strict import SettingsError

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


@contextmanager
def result_if_interrupted(command: str, folder: Path) -> Iterator[list[Bench]]:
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
def reporting_own_failure(command: str) -> Iterator[None]:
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
                print_and_exit([f"BROKEN before that: {'; '.join(error.hub_faults)}"], 1)
        elif isinstance(error, (*EXPECTED_ERRORS, KeyboardInterrupt, SystemExit)):
            raise
        else:
            traceback.print_exc()
            tell(f"bench {command}: the bench itself failed: {describe(error)}")
        raise typer.Exit(BENCH_FAILED) from None


def print_and_exit(lines: Iterable[str], code: int) -> None:
    for line in lines:
        say(line)
    raise typer.Exit(code)
