"""Finds the memory and CPUs available to the hub, measures its processes, and tunes the GC."""

import gc
from pathlib import Path
from typing import Final

import psutil

from router.settings.config import Config
from router.settings.control_groups import PROC, lines, memory_limits, usable_cores
from router.settings.sections import MIB

WORKER_BYTES: Final = 90 * MIB
"""An upper bound on the memory of an idle worker with all packs (see `hubex_resident_bytes`)."""
SUPERVISOR_BYTES: Final = 90 * MIB
"""The memory that is budgeted for the supervisor."""

UNSETTLED_MAX_BYTES: Final = 64 * MIB
"""The limit on the bodies and reports that wait for confirms, in each vhost of a worker.

See docs/delivery/workers.md#memory.
"""


def worker_count(config: Config, proc: Path = PROC) -> int:
    """Return `workers.count`, or else one worker for each core that this process may use."""
    return config.workers.count or usable_cores(proc)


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
    otherwise pile up over many reconnects.
    """
    gc.collect()


def collect_everything() -> None:
    """Collect all garbage, including the objects that `exclude_from_collections` excluded.

    Call this after replacing a model pack, because the old pack contains reference cycles.
    """
    gc.unfreeze()
    gc.collect()
    exclude_from_collections()
