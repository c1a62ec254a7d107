"""Tests, on a simulated clock, how a chaos run waits for a node after a fault."""

from math import inf
from unittest.mock import Mock

import pytest

from bench.chaos.run import FaultInjector
from bench.interference import InterferenceMeter
from deploy.local import LocalClusterError


class Clock:
    """Stands in for the module `time`."""

    seconds = 0.0

    def sleep(self, seconds: float) -> None:
        self.seconds += seconds

    def monotonic(self) -> float:
        return self.seconds

    def monotonic_ns(self) -> int:
        return int(self.seconds * 1e9)


@pytest.mark.parametrize(("boot_seconds", "whole_seconds"), [(62, 62), (200, 200), (inf, None)])
def test_chaos_times_a_slow_boot_and_restarts_only_a_node_that_never_rejoins(
    monkeypatch: pytest.MonkeyPatch, boot_seconds: float, whole_seconds: float | None
) -> None:
    clock = Clock()
    monkeypatch.setattr("bench.chaos.run.time", clock)
    monkeypatch.setattr("bench.generator.processes.time", clock)
    restart = Mock(side_effect=LocalClusterError("the node does not boot"))
    victims = Mock(whole=lambda: clock.seconds >= boot_seconds, make_whole=restart)
    injector = FaultInjector(Mock(journals=()), Mock(), victims, rate=10, meter=InterferenceMeter())

    assert injector._wait_whole(mended_ns=0) == whole_seconds
    assert restart.called == (whole_seconds is None)
