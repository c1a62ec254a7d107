"""Each folder that a hub might write to while it runs is full or read-only: every message is
delivered all the same.

The hub runs in a mount namespace of its own, so that no neighbour has less room.
"""

import errno
from collections.abc import Iterator
from pathlib import Path

import pytest

from deploy.local import LocalCluster
from router.core.directory.clients import Client, Format
from tests.support.hub import A2, A, Hub, S, wait_until
from tests.support.needs import need_mounts

SMALL = (
    'for folder in /dev/shm /var/tmp "$TMPDIR"; do mount -t tmpfs -o {} tmpfs "$folder" || exit; '
    "done"
)
MOUNTS = {
    "no room for a file": SMALL.format("size=4k,nr_inodes=1"),
    "read-only": "mount -t tmpfs -o ro tmpfs /dev/shm && mount -o remount,bind,ro /",
}


@pytest.fixture
def hub(cluster: LocalCluster, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Hub]:
    """Its log, and whatever is temporary, lie in one folder."""
    need_mounts()
    (tmp_path / "own").mkdir()
    monkeypatch.setenv("TMPDIR", str(tmp_path / "own"))
    with Hub(
        cluster,
        tmp_path,
        [Client(A), Client(A2), Client(S, format=Format.JSON)],
        vhost="full",
        workers={"count": 1},
        log={"target": str(tmp_path / "own" / "hub.log")},
    ) as hub:
        hub.bench.apply()
        yield hub
        hub.remove()


def start(hub: Hub, mounts: str) -> None:
    hub.start(within=["unshare", "--mount", "sh", "-c", f'{mounts} && exec "$@"', "sh"])


def fill(hub: Hub) -> None:
    """Its small folders, to the last byte."""
    assert hub.process is not None
    for folder in ("/dev/shm", "/var/tmp", hub.folder / "own"):
        with Path(f"/proc/{hub.process.pid}/root/{folder}/rest").open("wb", buffering=0) as file:
            with pytest.raises(OSError) as full:
                while True:
                    file.write(bytes(512))
            assert full.value.errno == errno.ENOSPC


def delivers(hub: Hub, sender: str = A) -> None:
    """Messages and error reports; no worker has died."""
    a, b = hub.party(sender), hub.party(A2)
    before = hub.metric("hubex_messages_forwarded_total")
    for _ in range(20):
        b.receives(a.send(a.message(b)))
    refused = a.message("fr.health.nobody")
    a.send(refused)
    a.reported(501, refused["distributionID"])
    hub.wait_metric("hubex_messages_forwarded_total", before + 20)
    assert hub.get("/readyz")[0] == 200 and hub.metric("hubex_worker_restarts_total") == 0


@pytest.mark.parametrize("mounts", MOUNTS.values(), ids=MOUNTS)
def test_the_hub_starts_and_delivers_when_no_folder_is_writable(hub: Hub, mounts: str) -> None:
    start(hub, mounts)
    delivers(hub)
    wait_until("lost lines are counted", lambda: hub.metric("hubex_log_lines_lost_total") >= 20)
    assert "lines are being lost" in hub.output.read_text()
    assert hub.stop() == 0


def test_the_hub_keeps_delivering_when_its_folders_fill_up(hub: Hub) -> None:
    start(hub, SMALL.format("size=1m"))
    delivers(hub)
    fill(hub)
    delivers(hub)
    delivers(hub, S)  # of a client that begins only now
    assert hub.stop() == 0
