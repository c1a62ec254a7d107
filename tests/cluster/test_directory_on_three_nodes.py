"""The clients directory on three nodes: routers that have no file of it, and nodes that die while
it changes."""

import shlex
import signal
import threading
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path

import pytest

from admin.directory.writer import DirectoryWriter
from deploy.local import LocalCluster
from router import names
from router.core.directory.clients import Client
from router.settings.config import load_config
from tests.support.amqp import Closed
from tests.support.blocks import import_rights, reads, sends
from tests.support.hub import Hub, started, wait_until
from tests.support.listening import free_port
from tests.support.local_cluster import leader_of
from tests.support.messages import encoded
from tests.support.party import Party
from tests.support.waiting import PATIENCE_SECONDS

VHOST = "directory-on-three"
A = "fr.health.node.a"
KILLED_AFTER_SECONDS = 0.3
"""While the command is at work: it takes about a second."""


@pytest.fixture
def operator(three: LocalCluster, tmp_path: Path) -> Iterator[Hub]:
    """The folder that the hub was made from, on which no router runs."""
    three.up()
    folder = tmp_path / "operator"
    folder.mkdir()
    with Hub(three, folder, [Client(A)], vhost=VHOST) as made:
        made.apply()
        yield made
        three.up()
        made.remove()


@pytest.fixture
def replicas(three: LocalCluster, operator: Hub, tmp_path: Path) -> Iterator[list[Hub]]:
    """Two routers with an address, a certificate and model packs, and nothing else."""
    made = [replica(three, tmp_path / name) for name in ("first", "second")]
    with made[0], made[1]:
        for each in made:
            each.start()
        yield made
        three.up()
        for each in made:
            assert each.stop() == 0


def replica(three: LocalCluster, folder: Path) -> Hub:
    folder.mkdir()
    port = free_port()
    made = Hub(three, folder, [], vhost=VHOST, http={"port": port})
    made.http_port = port
    (folder / "clients.toml").unlink()
    return made


def is_added(operator: Hub, client_id: str) -> bool:
    """False: the command met a node that died. It says so, and works when it is run again."""
    done = operator.hubex(
        "clients", "add", client_id, "--vhost", VHOST, "--config", str(operator.config)
    )
    assert done.returncode == 0 or done.stderr.startswith("hubex: "), done.stderr
    return done.returncode == 0


def first_message(hub: Hub, client_id: str) -> None:
    """What a client publishes right after it was added comes back to it."""
    if client_id != A:
        hub.clients += (Client(client_id),)
    party: Party = hub.party(client_id)
    payload = encoded(party.message(party))
    party.publish(payload)
    assert party.amqp.confirm()
    party.receives(payload)


def test_a_newly_added_client_is_known_to_all_router_replicas_at_once(
    three: LocalCluster, operator: Hub, replicas: list[Hub], tmp_path: Path
) -> None:
    elsewhere = replica(three, tmp_path / "elsewhere")
    for number in range(6):  # in dispatch queues of both replicas
        client_id = f"fr.health.node.new{number}"
        assert is_added(elsewhere, client_id)
        first_message(operator, client_id)
    for each in replicas:
        assert not each.events("refused") and not each.events("parked")


@pytest.mark.parametrize("fault", [signal.SIGKILL, signal.SIGSTOP], ids=["dead", "frozen"])
def test_a_command_names_the_lost_node_that_keeps_the_lock_and_its_advice_frees_the_lock(
    three: LocalCluster, operator: Hub, fault: signal.Signals, monkeypatch: pytest.MonkeyPatch
) -> None:
    survivor, _, lost = three.nodes
    add = (
        "clients",
        "add",
        "fr.health.node.cut",
        "--vhost",
        VHOST,
        "--config",
        str(operator.config),
    )
    with monkeypatch.context() as patch:
        patch.setenv("HUBEX_BROKER__HOST", lost.address)
        patch.setenv("HUBEX_BROKER__PORT", str(lost.ports.amqp))
        with started(*add) as cut_off:
            assert any(line.startswith("+ ") for line in cut_off.stdout)
            lost.signal(fault)
            _, error = cut_off.communicate(timeout=5 * PATIENCE_SECONDS)
    assert cut_off.returncode == 2 and error.startswith("hubex: "), error
    assert len(error.splitlines()) == 1, error
    wait_until("the broker knows that the node is down", lambda: len(survivor.running_peers()) == 2)

    # The balancer needs a few seconds more to take the node out.
    monkeypatch.setenv("HUBEX_BROKER__HOST", survivor.address)
    monkeypatch.setenv("HUBEX_BROKER__PORT", str(survivor.ports.amqp))
    monkeypatch.setenv("HUBEX_MANAGEMENT__URL", survivor.management_url)
    refused = operator.hubex(*add)
    assert refused.returncode == 2 and lost.name in refused.stderr, refused.stderr
    assert "waiting" not in refused.stdout
    advice = refused.stderr[refused.stderr.index("rabbitmqctl") :]
    survivor.tool(*shlex.split(advice))
    assert is_added(operator, "fr.health.node.cut")
    # A thawed node may know no leader of an idle queue. It then needs 5 s to delete each one, and
    # the fixture's removal of the vhost times out. A node that starts again finds the leaders.
    lost.kill9()


def test_a_dead_node_that_starts_again_frees_the_lock_that_it_has_kept(
    three: LocalCluster, operator: Hub
) -> None:
    lost = three.nodes[-1]
    through_lost = {"HUBEX_BROKER__HOST": lost.address, "HUBEX_BROKER__PORT": str(lost.ports.amqp)}
    with DirectoryWriter(load_config(operator.config, through_lost), print) as writer:
        writer.lock()
        lost.kill9()
    three.up()
    assert is_added(operator, "fr.health.node.back")


def test_no_directory_change_is_lost_and_a_router_starts_when_the_stream_leader_is_dead(
    three: LocalCluster, operator: Hub, tmp_path: Path
) -> None:
    added = [f"fr.health.node.then{number}" for number in range(3)]
    with replica(three, tmp_path / "early") as early:
        early.start()
        leader = leader_of(three, operator.bench.config.hub.vhost, names.DIRECTORY)
        killer = threading.Timer(KILLED_AFTER_SECONDS, leader.kill9)
        killer.start()
        for client_id in added:
            wait_until(client_id, partial(is_added, operator, client_id))
        killer.join()
        listed = operator.hubex("clients", "list", "--config", str(operator.config)).stdout
        assert all(client_id in listed for client_id in (A, *added)), listed
        for client_id in added:
            first_message(operator, client_id)
        assert early.stop() == 0
    with replica(three, tmp_path / "late") as late:
        late.start()
        first_message(operator, A)
        assert late.stop() == 0


def first_answer(ask: Callable[[], bool]) -> bool:
    """Ask again and again while a node starts, and return its first answer."""
    deadline = time.monotonic() + 3 * PATIENCE_SECONDS
    while True:
        try:
            return ask()
        except Closed, OSError:
            assert time.monotonic() < deadline
            time.sleep(0.02)


def test_a_blocked_client_is_out_from_the_first_moment_after_an_import_and_a_power_cut(
    three: LocalCluster, operator: Hub
) -> None:
    blocked, released = Client(A), Client("fr.health.node.released")
    assert is_added(operator, released.id)
    assert reads(operator, blocked) and reads(operator, released)
    older = operator.management.get("definitions")

    def run(command: str, client: Client) -> None:
        done = operator.hubex("clients", command, client.id, "--config", str(operator.config))
        assert done.returncode == 0, done.stderr

    run("block", blocked)
    run("block", released)
    import_rights(operator, older)
    before_the_unblock = [node.stream_sizes() for node in three.nodes]
    run("unblock", released)
    import_rights(operator, older)
    for node in three.nodes:
        node.kill9()
    for node, sizes in zip(three.nodes, before_the_unblock, strict=True):
        node.cut_streams_back(sizes)

    with ThreadPoolExecutor(6) as callers:
        answers = {
            client.id: [
                callers.submit(first_answer, partial(reads, operator, client, node.address))
                for node in three.nodes
            ]
            for client in (blocked, released)
        }
        three.up()
    assert [each.result() for each in answers[blocked.id]] == [False] * 3
    assert [each.result() for each in answers[released.id]] == [True] * 3
    assert not any(sends(operator, blocked, node.address) for node in three.nodes)
