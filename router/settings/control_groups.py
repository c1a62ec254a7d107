"""Reads the limits that control groups (cgroups, versions 1 and 2) put on this process.

The limit of a group also applies to the groups below it. So every group counts, from the process's
own to the topmost group that the process can see.
"""

import os
from collections.abc import Iterator
from pathlib import Path, PurePosixPath
from typing import Final

PROC: Final = Path("/proc")


def usable_cores(proc: Path = PROC) -> int:
    """Return the number of cores that this process may use.

    A CPU quota is rounded down, because a control group that exhausts it is stopped for the rest of
    each period.
    """
    cores = len(os.sched_getaffinity(0))
    return max(1, int(min((cores, *cpu_limits(proc)))))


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
