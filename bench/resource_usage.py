"""Reads the CPU time and memory of processes, and describes the machine. Linux only.

The CPU time of a tree covers a process and all its descendants. The kernel adds the time of reaped
children to their parent's. The resolution is 10 ms.
"""

import os
import platform
import time
from collections.abc import Iterable
from contextlib import suppress
from importlib.metadata import PackageNotFoundError, version
from pathlib import Path
from typing import Final

import orjson
import psutil
from msgspec import Struct

PROC: Final = Path("/proc")
PACKAGES: Final = (
    "aio-pika", "aiormq", "fastjsonschema", "faststream", "hdrhistogram", "hubex",
    "msgspec", "orjson", "pamqp", "prometheus-client", "typer", "uvloop",
)  # fmt: skip


class ProcessUse(Struct, frozen=True):
    """The resource use of one process. `cpu_seconds` includes the time of its reaped children."""

    pid: int
    cpu_seconds: float
    rss_bytes: int


def tree(pid: int) -> tuple[ProcessUse, ...]:
    """Return the process and all its living descendants, the process first; () when it is gone."""
    found = []
    with suppress(psutil.Error):
        root = psutil.Process(pid)
        for each in (root, *root.children(recursive=True)):
            with suppress(psutil.Error):
                times = each.cpu_times()
                seconds = times.user + times.system + times.children_user + times.children_system
                found.append(ProcessUse(each.pid, seconds, each.memory_info().rss))
    return tuple(found)


def cpu_seconds(pid: int) -> float:
    """Return the CPU time of a process and all its descendants; 0 when it has ended."""
    return sum(process.cpu_seconds for process in tree(pid))


def busy_seconds(pid: int) -> float:
    """Return how long a process's main thread has run or has waited for a core.

    A kernel without scheduler statistics gives only the time that the process has run.
    """
    try:
        running_ns, waiting_ns, _ = (PROC / str(pid) / "schedstat").read_text().split()
    except OSError:
        return cpu_seconds(pid)
    return (int(running_ns) + int(waiting_ns)) / 1e9 or cpu_seconds(pid)


def peak_rss_bytes(pid: int) -> int:
    """Return a process's peak resident size (psutil lacks it on Linux), or 0 if it has exited."""
    return int((_line(PROC / str(pid) / "status", "VmHWM") or "0").split()[0]) * 1024


class Machine(Struct, frozen=True):
    """The hardware and software on which a result was measured."""

    cpu_model: str
    cores: int
    memory_bytes: int
    kernel: str
    python: str
    packages: dict[str, str]
    broker: dict[str, str]
    """Versions of `rabbitmq` and `erlang`; empty when no broker took part."""


def describe_machine(broker: dict[str, str]) -> Machine:
    """Describe this machine and its packages. `broker` has the broker's versions."""
    return Machine(
        _line(PROC / "cpuinfo", "model name") or platform.machine(),
        len(os.sched_getaffinity(0)),
        psutil.virtual_memory().total,
        platform.release(),
        platform.python_version(),
        dict(_versions()),
        broker,
    )


def _line(path: Path, name: str) -> str:
    try:
        lines = path.read_text(encoding="utf-8", errors="replace").splitlines()
    except OSError:
        return ""
    return next((line.partition(":")[2].strip() for line in lines if line.startswith(name)), "")


def _versions() -> Iterable[tuple[str, str]]:
    for package in PACKAGES:
        try:
            yield package, version(package)
        except PackageNotFoundError:
            continue


def yardstick_us(body: bytes, seconds: float = 0.1) -> float:
    """Measure the CPU microseconds of one JSON parse of the body.

    Other load on the same cores can double any CPU time, so compare figures of different days as
    ratios to this one.
    """
    begun = time.process_time()
    count = 0
    while (used := time.process_time() - begun) < seconds:
        for _ in range(100):
            orjson.loads(body)
        count += 100
    return used / count * 1e6


def load_average() -> float:
    """Return the load average of the last minute."""
    return os.getloadavg()[0]
