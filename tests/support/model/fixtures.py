"""The fixture of the model test. A test module names this one in its `pytest_plugins`."""

import faulthandler
from collections.abc import Iterator
from pathlib import Path

import pytest

from deploy.local import LocalCluster
from tests.support.hub import MIB, Hub
from tests.support.model.oracle import INBOX_MAX_BYTES
from tests.support.model.site import WORKERS
from tests.support.model.world import MakeWorld, World
from tests.support.shell import Shell


@pytest.fixture
def make_world(
    cluster: LocalCluster, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> Iterator[MakeWorld]:
    """Return `make_world(sabotage)`, to be called once. By default the router's only fault is that
    poison kills it."""
    limits = {"inbox_max_bytes": INBOX_MAX_BYTES, "disk_budget_bytes": 8192 * MIB}
    workers = {"count": WORKERS, "drain_seconds": 20}
    hub = Hub(cluster, tmp_path, (), vhost="model", topology=limits, workers=workers)
    made: list[World] = []

    def make(sabotage: str = "poisoned", watch_sabotage: str = "") -> World:
        # A run may be long, and each of its waits has a deadline.
        faulthandler.cancel_dump_traceback_later()
        made.append(World(hub, Shell(tmp_path, capsys), sabotage, watch_sabotage))
        return made[-1]

    yield make
    for world in made:
        world.close()
