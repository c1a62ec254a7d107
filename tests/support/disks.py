"""Makes the storage of a local node fail, and reads what hubex_storage.erl says about it.

A node's own disk is an ext4 file system in a sparse file, on a loop device. It needs root.
"""

import shutil
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from deploy.local.broker_command import find_broker
from deploy.local.node import Node
from tests.support.modules import evaluate, why_broken
from tests.support.waiting import wait_until

MODULE = "hubex_storage"
DISK_BYTES = 16 * 1024**3
FREEZE_UNTIL_END_OF_INPUT = (
    'fsfreeze --freeze "$0" && { echo; read -r _; fsfreeze --unfreeze "$0"; }'
)
UNOPENED_PROBE_FILE = "it cannot open the file hubex-probe in the node's data folder"


def wait_module_runs(node: Node) -> None:
    wait_until(
        "hubex_storage runs", lambda: evaluate(node, "is_pid(whereis(hubex_storage))") == "true"
    )


@contextmanager
def unopened_probe_file(node: Node) -> Iterator[None]:
    """Keep the probe from opening its file. The block begins when the node has reported that."""
    obstacle = node.folder / "data" / "node" / "hubex-probe"
    wait_module_runs(node)
    wait_until("the probe has deleted its file's name", lambda: not obstacle.exists())
    obstacle.mkdir()
    try:
        # The probe keeps its file open, so it meets the obstacle only after a restart.
        evaluate(node, "exit(whereis(hubex_storage), kill)")
        wait_until(
            "the node reports its probe", lambda: why_broken(node, MODULE) == UNOPENED_PROBE_FILE
        )
        yield
    finally:
        obstacle.rmdir()


def reasons_for_ends(node: Node) -> set[str]:
    """Return what this node's log says about the nodes that hubex_storage.erl has ended."""
    lines = (node.folder / "log" / "node.log").read_text(errors="replace").splitlines()
    return {line.partition("hubex_storage: ")[2] for line in lines if "hubex_storage: " in line}


class Disk:
    """The disk of a node's data folder. Get one from `own_disk`."""

    def __init__(self, node: Node) -> None:
        self.node = node
        self.folder = node.folder / "data"
        self.image = node.folder / "disk.img"
        self._mounted: list[Path] = []

    def mount(self) -> None:
        # Without `noinit_itable`, the kernel would fill the sparse file in the background.
        _run("mount", "-o", "loop,noinit_itable", self.image, self.folder)
        self._mounted.append(self.folder)
        match find_broker().prefix:
            case ("chroot", root, *_):  # A later mount does not show inside the broker's root.
                inside = Path(f"{root}{self.folder}")
                _run("mount", "--bind", self.folder, inside)
                self._mounted.append(inside)

    def unmount(self) -> None:
        """Kill the node, and unmount its disk."""
        self.node.kill9()
        while self._mounted:
            _run("umount", "--lazy", self._mounted.pop())

    @contextmanager
    def hanging(self) -> Iterator[None]:
        """Answer no write during the block.

        A process of its own thaws the disk when its input ends, and so also if pytest dies.
        """
        with subprocess.Popen(
            ["sh", "-c", FREEZE_UNTIL_END_OF_INPUT, self.folder],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            start_new_session=True,
        ) as freezer:
            assert freezer.stdout is not None and freezer.stdout.readline(), "it is not frozen"
            yield

    @contextmanager
    def failing(self) -> Iterator[None]:
        """Refuse each write during the block, as ext4 does after an I/O error.

        Afterwards the disk is sound again, and its node is down.
        """
        _run("mount", "-o", "remount,abort", self.folder)
        try:
            yield
        finally:
            self.unmount()
            self.mount()


@contextmanager
def own_disk(node: Node) -> Iterator[Disk]:
    """Move the data of a stopped node onto a new disk. The node and its data end with the block."""
    disk = Disk(node)
    with disk.image.open("wb") as image:
        image.truncate(DISK_BYTES)
    _run("mkfs.ext4", "-q", "-d", disk.folder, disk.image)
    shutil.rmtree(disk.folder)
    disk.folder.mkdir()
    try:
        disk.mount()
        yield disk
    finally:
        disk.unmount()


def _run(*command: str | Path) -> None:
    subprocess.run(command, check=True)
