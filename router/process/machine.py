"""Finds the memory and CPUs available to the hub, measures its processes, and tunes the GC.

The limit of a control group (cgroup) also applies to the groups below it. So every group counts,
from the process's own to the topmost group that the process can see.
"""

import gc
import os
from collections.abc import Iterator
from pathlib import Path, PurePosixPath
from typing import Final

import psutil

from router.settings.config import Config
from router.settings.sections import MIB

PROC: Final = Path("/proc")
WORKER_BYTES: Final = 90 * MIB
"""An upper bound on the memory of an idle worker with all packs (see `hubex_resident_bytes`)."""
SUPERVISOR_BYTES: Final = 90 * MIB
"""The memory that is budgeted for the supervisor."""

UNSETTLED_MAX_BYTES: Final = 64 * MIB
"""The limit on the bodies and reports that wait for confirms, in each vhost of a worker.

See docs/delivery.md#memory.
"""


def worker_count(config: Config, proc: Path = PROC) -> int:
    """Return `workers.count`, or else one worker for each core that this process may use."""
    return config.workers.count or usable_cores(proc)


def usable_cores(proc: Path = PROC) -> int:
    """Return the number of cores that this process may use.

    A CPU quota is rounded down, because a control group that exhausts it is stopped for the rest of
    each period.
    """
    cores = len(os.sched_getaffinity(0))
    return max(1, int(min((cores, *cpu_limits(proc)))))


def memory_faults(config: Config, vhosts: int) -> list[str]:
    """Return a list with one error text if the workers may need more memory than is available."""
    most = config.workers.memory_max_bytes or given_bytes()
    workers = worker_count(config)
    in_hand = config.workers.undecided_max_bytes + UNSETTLED_MAX_BYTES
    needed = needed_bytes(workers, vhosts, in_hand)
    if most is None or needed <= most:
        return []
    return [
        f"{workers} workers need up to {needed // MIB} MiB ({in_hand // MIB} MiB each in each of "
        f"{vhosts} vhosts), but the limit is {most // MIB} MiB: lower workers.count or "
        "workers.undecided_max_bytes, or add memory"
    ]


def needed_bytes(workers: int, vhosts: int, in_hand_max_bytes: int) -> int:
    """Return the most memory that the supervisor and its workers may need together.

    `in_hand_max_bytes` is the limit on the message bodies that one worker keeps for one vhost.
    """
    return SUPERVISOR_BYTES + workers * (WORKER_BYTES + vhosts * in_hand_max_bytes)


def given_bytes(proc: Path = PROC) -> int | None:
    """Return the memory available: the machine's or a lower cgroup limit. None means unknown."""
    machine = (
        int(line.split()[1]) * 1024
        for line in lines(proc / "meminfo")
        if line.startswith("MemTotal:")
    )
    return min((*machine, *memory_limits(proc)), default=None)


# ---- control groups, versions 1 and 2 ------------------------------------------------------------


def memory_limits(proc: Path = PROC) -> Iterator[int]:
    """Yield the memory limit in bytes of each control group that has one."""
    for group in _groups("memory", proc):
        for name in ("memory.max", "memory.limit_in_bytes"):
            yield from (int(text) for text in lines(group / name) if text.isdigit())


def cpu_limits(proc: Path = PROC) -> Iterator[float]:
    """Yield the quota in CPUs of each control group that has one."""
    for group in _groups("cpu", proc):
        # Quota and period in microseconds: "150000 100000" in version 2, two files in version 1;
        # "max" or -1 for none.
        files = (group / name for name in ("cpu.max", "cpu.cfs_quota_us", "cpu.cfs_period_us"))
        all_lines = [line for file in files for line in lines(file)]
        words = " ".join(all_lines).split()
        if len(words) == 2 and all(map(str.isdigit, words)):
            yield int(words[0]) / int(words[1])


def lines(file: Path) -> list[str]:
    """Return the lines of a kernel file, or none if it is unreadable."""
    try:
        return file.read_text(encoding="utf-8", errors="surrogateescape").splitlines()
    except OSError:
        return []


def _groups(controller: str, proc: Path) -> Iterator[Path]:
    """Yield the folders of the process's cgroup and of its ancestors, wherever they are mounted."""
    for line in lines(proc / "self" / "mountinfo"):
        # An example of a line:
        # 34 32 0:31 /docker/x /sys/fs/cgroup/cpu rw,relatime shared:9 - cgroup cgroup rw,cpu
        mount, _, file_system = line.partition(" - ")
        _, _, _, root, top, *_ = mount.split(" ")
        kind, _, options = file_system.split(" ", 2)
        if kind == "cgroup2":
            path = _path("", proc)
        elif kind == "cgroup" and controller in options.split(","):
            path = _path(controller, proc)
        else:
            continue
        # In a container, the path may lie outside the visible mount. The top of the mount is
        # then the container's own group.
        seen = path.is_relative_to(root) and ".." not in path.parts
        group = Path(top, path.relative_to(root) if seen else "")
        yield from (folder for folder in (group, *group.parents) if folder.is_relative_to(top))


def _path(controller: str, proc: Path) -> PurePosixPath:
    """Return the path of the process's cgroup for a controller.

    The kernel lists it as `3:cpu,cpuacct:/path` in version 1, and as `0::/path` in version 2.
    """
    for line in lines(proc / "self" / "cgroup"):
        _, controllers, path = line.split(":", 2)
        if controller in controllers.split(","):
            return PurePosixPath(path)
    return PurePosixPath("/")


# ---- one process ---------------------------------------------------------------------------------


def resident_bytes(pid: int) -> int | None:
    """Return a process's resident memory, or None if it does not exist."""
    try:
        return int(psutil.Process(pid).memory_info().rss)
    except psutil.Error:
        return None


def cpu_seconds(pid: int) -> float | None:
    """Return a process's own user and system time, or None if it does not exist."""
    try:
        times = psutil.Process(pid).cpu_times()
    except psutil.Error:
        return None
    return times.user + times.system


# ---- Python's garbage collector ------------------------------------------------------------------

YOUNG_OBJECTS: Final = 50_000
"""The number of allocations between two garbage collections. Python's default is 700.

Messages create no reference cycles, so frequent collections gain nothing. A hostile message can
create 300 000 objects, and collecting those would double its cost.
"""


def exclude_from_collections() -> None:
    """Exclude all objects that exist now from future garbage collections.

    Each collection is then 20 ms shorter. This also turns the collector on, with the threshold
    `YOUNG_OBJECTS`.
    """
    gc.freeze()
    gc.set_threshold(YOUNG_OBJECTS)
    gc.enable()


def collect_closed_connections() -> None:
    """Run the garbage collector to free closed connections, their channels and TLS buffers.

    These objects contain reference cycles. As `YOUNG_OBJECTS` makes collections rare, they would
    otherwise pile up over many reconnects (docs/reference/figures.md#memory-over-reconnects).
    """
    gc.collect()


def collect_everything() -> None:
    """Collect all garbage, including the objects that `exclude_from_collections` excluded.

    Call this after replacing a model pack, because the old pack contains reference cycles.
    """
    gc.unfreeze()
    gc.collect()
    exclude_from_collections()
