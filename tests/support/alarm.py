"""A real alarm of the broker."""

from collections.abc import Iterator
from contextlib import contextmanager

from deploy.local import LocalCluster

_LIMITS = {
    "disk": ("rabbit_disk_monitor", "disk_free_limit", str(10**15)),
    "memory": ("vm_memory_monitor", "vm_memory_high_watermark", "{absolute, 1000000}"),
}


@contextmanager
def alarm(cluster: LocalCluster, resource: str) -> Iterator[None]:
    """Raise the alarm of "disk" or "memory" during the block, by a limit that cannot be kept."""
    module, limit, impossible = _LIMITS[resource]
    before = cluster.ctl(
        "eval", f"Old = {module}:get_{limit}(), {module}:set_{limit}({impossible}), Old."
    )
    try:
        yield
    finally:
        cluster.ctl("eval", f"{module}:set_{limit}({before.strip()}).")
