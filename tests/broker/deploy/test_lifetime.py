"""A private cluster's life: killed in every way, it comes back with its data; down ends it and
nothing else."""

import contextlib
import fcntl
import os
import signal
import socket
import subprocess
import sys
import threading
from collections.abc import Iterator
from pathlib import Path

import pytest

from deploy.local import LocalCluster, LocalClusterError, temporary_cluster
from deploy.local.ports import free_base_port
from tests.support.listening import listeners
from tests.support.local_cluster import kill9_epmd, sigstop
from tests.support.needs import RABBITMQ
from tests.support.waiting import wait_until

pytestmark = pytest.mark.needs(RABBITMQ)

ROOT = Path(__file__).parents[3]
MARK = "survivor"


def _users(cluster: LocalCluster) -> str:
    return cluster.ctl("list_users", "--silent")


@pytest.fixture(scope="module")
def own(tmp_path_factory: pytest.TempPathFactory) -> Iterator[LocalCluster]:
    """A cluster that the tests of this module may break; each begins with `up`."""
    made = LocalCluster(
        tmp_path_factory.mktemp("own"), base_port=free_base_port("127.0.0.1"), name="own"
    )
    try:
        made.up()
        made.ctl("add_vhost", MARK)
        yield made
    finally:
        made.destroy()


@pytest.fixture
def fresh(tmp_path: Path) -> Iterator[LocalCluster]:
    made = LocalCluster(tmp_path, base_port=free_base_port("127.0.0.1"), name="fresh")
    try:
        yield made
    finally:
        made.destroy()


def test_local_up_restarts_a_killed_epmd_without_restarting_the_node(own: LocalCluster) -> None:
    own.up()
    node = own.status().pids["hubex@127.0.0.1"]
    kill9_epmd(own)
    assert not own.status().serving
    own.up()
    assert own.status().serving
    assert own.status().pids["hubex@127.0.0.1"] == node
    assert "hubex-admin" in _users(own)


def test_local_up_resumes_a_node_frozen_by_sigstop(own: LocalCluster) -> None:
    own.up()
    sigstop(own.nodes[0])
    assert not own.status().serving
    own.up()
    assert own.status().serving


def test_local_down_stops_only_its_own_processes_and_keeps_the_data(
    own: LocalCluster, cluster: LocalCluster
) -> None:
    own.up()
    other = cluster.status()
    assert other.serving
    with subprocess.Popen([sys.executable, "-c", "input()"], stdin=subprocess.PIPE) as bystander:
        own.down()
        assert own.pids() == []
        assert cluster.status() == other
        assert bystander.poll() is None
        bystander.kill()
    own.up()
    assert MARK in own.ctl("list_vhosts", "--silent")


def test_two_concurrent_starts_of_a_killed_local_cluster_run_only_one_broker_with_its_data(
    own: LocalCluster,
) -> None:
    own.up()
    for pid in own.pids():
        with contextlib.suppress(ProcessLookupError):  # what helped another one went with it
            os.kill(pid, signal.SIGKILL)
    starts = [threading.Thread(target=own.up) for _ in range(2)]
    for start in starts:
        start.start()
    for start in starts:
        start.join()
    assert own.status().serving
    assert MARK in own.ctl("list_vhosts", "--silent")
    assert (
        len([pid for pid in own.pids() if Path(f"/proc/{pid}/comm").read_text() == "beam.smp\n"])
        == 1
    )


def test_two_local_clusters_share_no_process_port_or_vhost(
    own: LocalCluster, cluster: LocalCluster
) -> None:
    own.up()
    assert cluster.status().serving
    assert not set(own.pids()) & set(cluster.pids())
    assert not listeners(own.pids()) & listeners(cluster.pids())
    assert MARK not in cluster.ctl("list_vhosts", "--silent")


def test_a_local_cluster_recovers_from_being_killed_during_its_first_start(
    fresh: LocalCluster,
) -> None:
    program = (
        "import sys; from pathlib import Path; from deploy.local import LocalCluster;"
        "LocalCluster(Path(sys.argv[1]), base_port=int(sys.argv[2]), name='fresh').up()"
    )
    arguments = [sys.executable, "-c", program, str(fresh.folder.parent), str(fresh.ports.base)]
    with subprocess.Popen(arguments, cwd=ROOT) as starter:
        database = fresh.folder / "node-127.0.0.1" / "data" / "node"
        wait_until("the node makes its database", database.exists)
        starter.kill()
    assert fresh.pids()
    fresh.nodes[0].kill9()
    (database / "schema.DAT").write_bytes(b"half")
    fresh.up()
    assert fresh.status().serving


def test_a_temporary_cluster_left_by_a_killed_process_is_cleaned_up_by_the_next_one(
    tmp_path: Path,
) -> None:
    program = (
        "import sys; from pathlib import Path; from deploy.local import temporary_cluster;"
        "temporary_cluster(Path(sys.argv[1]), 'test').__enter__(); input()"
    )
    with subprocess.Popen(
        [sys.executable, "-c", program, str(tmp_path)], cwd=ROOT, stdin=subprocess.PIPE
    ) as maker:
        left = wait_until("the node starts", lambda: [*tmp_path.glob("test-*/node-127.0.0.1/data")])
        maker.kill()
    orphan = LocalCluster.open(tmp_path, left[0].parents[1].name)
    with (orphan.folder / "owner").open("r+") as owner:
        # A child that was just being started still has the maker's mark of life, until it is
        # another program.
        fcntl.flock(owner, fcntl.LOCK_EX)
    assert orphan.pids()
    with temporary_cluster(tmp_path, "test") as mine:
        assert orphan.pids() == []
        assert [folder.name for folder in tmp_path.iterdir()] == [mine.name]
        assert mine.status().serving
    assert list(tmp_path.iterdir()) == []


def test_local_up_fails_and_names_a_port_that_is_already_in_use(fresh: LocalCluster) -> None:
    with socket.create_server(("127.0.0.1", fresh.ports.amqp)):
        with pytest.raises(LocalClusterError, match=f"port {fresh.ports.amqp} .* in use"):
            fresh.up()


def test_status_and_down_create_no_files_for_a_local_cluster_that_does_not_exist(
    fresh: LocalCluster,
) -> None:
    assert not fresh.status().serving
    fresh.down()
    assert not fresh.folder.exists()
