"""Finds out whether something else took processor time during a measurement. Linux only.

Other processes' time is what the cores worked, less the time of the bench's own processes. So it
includes processes that came and went, and those of other containers. It also includes the kernel's
threads, which take a few per cent when the disk is busy.
"""

import os
from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager
from itertools import pairwise
from pathlib import PurePath
from typing import Final, NamedTuple

import psutil
from msgspec import Struct

from deploy.local.hubex_process import HUBEX

BUSY_SHARE: Final = 0.1
"""The share of the cores' time above which a measurement gets a warning."""
NOISE_SECONDS: Final = 0.25
"""Less time than this gets no warning, because each process's time is rounded to 10 ms."""
_SERVERS: Final = frozenset(("beam.smp", "haproxy"))
_HUB_COMMANDS: Final = frozenset(("run", "watch", "ihm", "demo"))


class Interference(Struct, frozen=True):
    """The shares of the cores' time that a measurement could not use."""

    other_processes_share: float = 0.0
    stolen_share: float = 0.0
    """What the hypervisor gave to other virtual machines."""
    warning: str = ""
    """A sentence if the shares spoil the figures."""


class CoreTime(NamedTuple):
    """Seconds of the cores that this process may use, summed over the cores."""

    total_seconds: float = 0.0
    other_processes_seconds: float = 0.0
    stolen_seconds: float = 0.0

    def since(self, earlier: CoreTime) -> CoreTime:
        return CoreTime(*(now - then for now, then in zip(self, earlier, strict=True)))

    def interference(self) -> Interference:
        """Judge the time of a measurement."""
        if self.total_seconds <= 0:
            return Interference()
        others_seconds = max(0.0, self.other_processes_seconds)
        others = others_seconds / self.total_seconds
        stolen = self.stolen_seconds / self.total_seconds
        warning = ""
        if others + stolen > BUSY_SHARE and others_seconds + self.stolen_seconds > NOISE_SECONDS:
            warning = (
                f"the machine was busy: other processes took {others:.0%} of its processor time, "
                f"and the hypervisor {stolen:.0%}"
            )
        return Interference(round(others, 3), round(stolen, 3), warning)


def read_core_time(own_pids: Iterable[int] = ()) -> CoreTime:
    """Return the time so far. Only the difference of two readings has a meaning.

    This process, `own_pids`, and the descendants of both are the bench's own.
    """
    own_seconds = _tree_seconds({os.getpid(), *own_pids})
    all_cores = psutil.cpu_times(percpu=True)
    allowed = os.sched_getaffinity(0)
    # Some containers show only their own cores, under other numbers.
    is_numbered_alike = max(allowed) < len(all_cores)
    cores = [all_cores[number] for number in allowed] if is_numbered_alike else all_cores
    worked = sum(core.user + core.nice + core.system + core.irq + core.softirq for core in cores)
    stolen = sum(core.steal for core in cores)
    idle = sum(core.idle + core.iowait for core in cores)
    # A kernel that times interrupts leaves them out of the processes' times. Others show no `irq`.
    if any(core.irq for core in cores):
        own_seconds += sum(core.irq + core.softirq for core in cores)
    return CoreTime(worked + stolen + idle, worked - own_seconds, stolen)


def _tree_seconds(roots: set[int]) -> float:
    """Return the CPU time of some processes and their descendants."""
    children = defaultdict[int, list[int]](list)
    seconds = {}
    for process in psutil.process_iter(("ppid", "cpu_times")):
        if times := process.info["cpu_times"]:
            children[process.info["ppid"]].append(process.pid)
            seconds[process.pid] = (
                times.user + times.system + times.children_user + times.children_system
            )
    generation = roots
    own = set[int]()
    while generation:
        own |= generation
        generation = {child for pid in generation for child in children[pid]} - own
    return sum(seconds.get(pid, 0.0) for pid in own)


def local_hub_pids() -> list[int]:
    """Return the brokers, balancers and services of any hub that runs on this machine."""
    return [
        process.pid
        for process in psutil.process_iter(("name", "cmdline"))
        if process.info["name"] in _SERVERS or _is_hub_service(process.info["cmdline"] or [])
    ]


def _is_hub_service(words: list[str]) -> bool:
    return any(
        command in _HUB_COMMANDS and (program == HUBEX[-1] or PurePath(program).name == "hubex")
        for program, command in pairwise(words)
    )


class InterferenceMeter:
    """Sums up some periods. `own_pids` is as for `read_core_time`."""

    def __init__(self, own_pids: Iterable[int] = ()) -> None:
        self._own_pids = tuple(own_pids)
        self._periods: list[CoreTime] = []

    @contextmanager
    def measuring(self) -> Iterator[None]:
        """Add the time of the block, in which no process of the bench may lose its parent."""
        begin = read_core_time(self._own_pids)
        yield
        self._periods.append(read_core_time(self._own_pids).since(begin))

    def result(self) -> Interference:
        return CoreTime(*map(sum, zip(*self._periods, strict=True))).interference()


def warning_lines(measurements: Iterable[Interference]) -> list[str]:
    """Return a line about the worst of some measurements, or no line if none has a warning."""
    measured = list(measurements)
    spoilt = [each for each in measured if each.warning]
    if not spoilt:
        return []
    worst = max(spoilt, key=lambda each: each.other_processes_share + each.stolen_share)
    if len(measured) == 1:
        return [f"WARNING: {worst.warning}"]
    return [f"WARNING: in {len(spoilt)} of {len(measured)} measurements, {worst.warning}, at worst"]


@contextmanager
def warning_if_busy(say: Callable[[str], None]) -> Iterator[None]:
    """Say after the block if the machine was busy in it."""
    meter = InterferenceMeter()
    with meter.measuring():
        yield
    for line in warning_lines([meter.result()]):
        say(line)
