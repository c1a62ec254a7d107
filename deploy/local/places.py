"""Says where local clusters are kept, and runs temporary clusters for tests and benchmarks."""

import fcntl
import os
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from deploy.local.cluster import LocalCluster
from deploy.local.layout import Shape


def checkout() -> Path | None:
    """Return the folder of the project's sources, or None if hubex is installed from a wheel."""
    folder = Path(__file__).resolve().parents[2]
    return folder if (folder / "pyproject.toml").is_file() and (folder / "tests").is_dir() else None


def state_root() -> Path:
    """Return the folder of all local clusters: in the checkout, or in the working directory."""
    return (checkout() or Path.cwd()) / ".hubex"


@contextmanager
def temporary_cluster(
    root: Path, prefix: str, shape: Shape | None = None
) -> Iterator[LocalCluster]:
    """Run a cluster `<prefix>-<pid>` on free ports for the duration of the block, then remove it.

    Clusters with this prefix that a killed process left behind are removed first.
    """
    _sweep(root, prefix)
    cluster = LocalCluster.new(root, f"{prefix}-{os.getpid()}", shape or Shape())
    cluster.folder.mkdir(mode=0o700, parents=True, exist_ok=True)
    with (cluster.folder / "owner").open("w") as owner:
        # The lock ends with this process, however it dies; children do not inherit it.
        fcntl.flock(owner, fcntl.LOCK_EX)
        try:
            cluster.up()
            yield cluster
        finally:
            cluster.destroy()


def _sweep(root: Path, prefix: str) -> None:
    for marker in root.glob(f"{prefix}-*/owner"):
        with marker.open("r+") as owner:
            try:
                fcntl.flock(owner, fcntl.LOCK_EX | fcntl.LOCK_NB)
            except BlockingIOError:
                continue
            LocalCluster.open(root, marker.parent.name).destroy()
