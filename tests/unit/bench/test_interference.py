"""Tests the warning about a busy machine, also with real processes.

Other tests may load the machine meanwhile, so no test here expects it to be idle.
"""

import os
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager

import psutil
import pytest

from bench.interference import (
    CoreTime,
    Interference,
    InterferenceMeter,
    local_hub_pids,
    read_core_time,
    warning_if_busy,
    warning_lines,
)
from tests.support.waiting import wait_until

BURN_SECONDS = 1.0


@contextmanager
def stranger(*arguments: str) -> Iterator[psutil.Process]:
    """Yield a process that burns a core and is no descendant of this one. It ends by itself too."""
    burn = "import time\nwhile time.process_time() < 30: pass"
    start = ["sh", "-c", '"$@" >/dev/null & echo $!', "sh", sys.executable, "-c", burn, *arguments]
    process = psutil.Process(int(subprocess.check_output(start)))
    try:
        yield process
    finally:
        process.kill()


@contextmanager
def on_one_core() -> Iterator[None]:
    """Keep this process and its new children on one core, of which one process takes much."""
    allowed = os.sched_getaffinity(0)
    os.sched_setaffinity(0, {min(allowed)})
    try:
        yield
    finally:
        os.sched_setaffinity(0, allowed)


def let_burn(process: psutil.Process) -> None:
    until = sum(process.cpu_times()[:2]) + BURN_SECONDS
    wait_until("it has used its time", lambda: sum(process.cpu_times()[:2]) >= until, 120)


def test_a_real_busy_process_gives_a_warning() -> None:
    said: list[str] = []
    with on_one_core(), stranger() as busy, warning_if_busy(said.append):
        let_burn(busy)
    assert len(said) == 1 and said[0].startswith("WARNING: the machine was busy: other processes")


def test_a_process_that_is_named_as_the_benchs_own_is_not_counted() -> None:
    with stranger() as busy:
        as_other, as_own = read_core_time(), read_core_time([busy.pid])
        let_burn(busy)
        busy.suspend()
        as_own = read_core_time([busy.pid]).since(as_own)
        as_other = read_core_time().since(as_other)
    assert as_other.other_processes_seconds - as_own.other_processes_seconds > BURN_SECONDS / 2


def test_a_child_is_the_benchs_own_also_after_it_has_ended() -> None:
    burn = f"import time\nwhile time.process_time() < {BURN_SECONDS}: pass"
    with on_one_core():
        before = read_core_time()
        subprocess.run([sys.executable, "-c", burn], check=True)
        used = read_core_time().since(before)
    assert used.other_processes_seconds < used.total_seconds - BURN_SECONDS / 2


@pytest.mark.parametrize(
    ("words", "is_of_a_hub"), [("/opt/hubex/bin/hubex run", True), ("hubex validate run", False)]
)
def test_only_the_services_of_a_local_hub_count_as_the_hub(words: str, is_of_a_hub: bool) -> None:
    with stranger(*words.split()) as process:
        wait_until("it has started", lambda: process.cmdline()[:1] == [sys.executable])
        assert (process.pid in local_hub_pids()) == is_of_a_hub


@pytest.mark.parametrize(
    ("used", "shares", "warns"),
    [
        (CoreTime(20, 2, 0), (0.1, 0), False),
        (CoreTime(20, 3, 0), (0.15, 0), True),
        (CoreTime(20, 0, 3), (0, 0.15), True),
        (CoreTime(20, 1.5, 1.5), (0.075, 0.075), True),
        (CoreTime(20, -5, 3), (0, 0.15), True),
        (CoreTime(0.4, 0.2, 0), (0.5, 0), False),
        (CoreTime(), (0, 0), False),
    ],
)
def test_other_processes_and_the_hypervisor_may_take_a_tenth_together(
    used: CoreTime, shares: tuple[float, float], warns: bool
) -> None:
    found = used.interference()
    assert (found.other_processes_share, found.stolen_share) == shares
    assert bool(found.warning) == warns


def test_a_meter_counts_only_its_periods() -> None:
    meter = InterferenceMeter()
    with on_one_core(), stranger() as busy:
        assert meter.result() == Interference()
        with meter.measuring():
            let_burn(busy)
    assert meter.result().warning


def test_several_measurements_give_one_line_with_the_worst() -> None:
    measured = [CoreTime(10, others, 0.2).interference() for others in (0, 5, 2)]
    assert warning_lines(measured[:1]) == []
    assert warning_lines(measured) == [
        "WARNING: in 2 of 3 measurements, the machine was busy: other processes took 50% of its "
        "processor time, and the hypervisor 2%, at worst"
    ]
