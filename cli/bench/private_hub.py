"""Gives a command of `hubex bench` its private broker, and shows its progress."""

import sys
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path

from bench.reports.benchmark_result import (
    Round,
    RunOptions,
)
from cli.bench.outcome import EXPECTED_ERRORS, reporting_own_failure
from cli.parts.fail import fail, failing, when_terminated
from cli.parts.local_broker import install_broker
from cli.parts.terminal import progress_bar, say
from deploy.local import LocalCluster, Shape
from deploy.local.layout import NODES
from deploy.local.places import state_root, temporary_cluster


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
def private_broker(
    command: str, shape: Shape | None = None
) -> Iterator[tuple[LocalCluster, Path, Console]]:
    """Yield a new local cluster of this shape, a folder for the bench's files, and the console.

    The cluster is temporary. An expected error in the block ends the command with one line.
    """
    install_broker()
    # SIGTERM must end the router and the broker too.
    when_terminated(lambda number, _: sys.exit(128 + number))
    with (
        failing(*EXPECTED_ERRORS, prefix=f"bench {command}: "),
        reporting_own_failure(command),
        progress_bar() as bar,
        temporary_cluster(state_root(), "bench", shape) as cluster,
    ):
        (folder := cluster.folder / "bench").mkdir()
        yield cluster, folder, Console(bar)


def cluster_shape(command: str, options: RunOptions) -> Shape:
    """Return the shape of the cluster that the options ask for, or end the command."""
    if options.nodes not in (1, NODES):
        fail(f"bench {command}: --nodes is 1 or {NODES}")
    return Shape(options.nodes, lb=options.nodes > 1, tls=options.tls)
