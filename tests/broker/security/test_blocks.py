"""A blocked client stays out whatever its permissions say.

See docs/concepts/broker.md#blocked-clients.
"""

from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

import pytest
from pika.spec import Basic

from deploy.local import LocalCluster, Shape, state_root, temporary_cluster
from router.core.directory.clients import Client, Naming
from router.names import DIRECTORY_COPY, ENTRANCE
from tests.support.amqp import Closed, Properties
from tests.support.blocks import BLOCKED, connect, import_rights, reads, sends
from tests.support.hub import Hub, removed_afterwards
from tests.support.modules import evaluate, why_broken
from tests.support.waiting import wait_until

ALONE = Client("fr.health.blocks.alone", naming=Naming.FLAT, key="own-key")
SHARING, NEIGHBOUR = (
    Client(f"fr.health.blocks.{name}", logins=("blocks-platform",)) for name in ("one", "other")
)


@pytest.fixture(scope="module")
def hub(cluster: LocalCluster, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Hub]:
    """No router runs. Two clients are blocked, and have their permissions again."""
    made = Hub(
        cluster, tmp_path_factory.mktemp("blocks"), [ALONE, SHARING, NEIGHBOUR], vhost="blocks"
    )
    with made, removed_afterwards(made):
        made.apply()
        older = made.management.get("definitions")
        for client in (ALONE, SHARING):
            run(made, "block", client)
        import_rights(made, older)
        yield made


def run(hub: Hub, command: str, client: Client) -> None:
    done = hub.hubex("clients", command, client.id, "--config", str(hub.config))
    assert done.returncode == 0, done.stderr


@pytest.mark.parametrize("client", [ALONE, SHARING], ids=["its own login", "a shared login"])
def test_a_blocked_client_neither_reads_nor_sends_after_an_import(hub: Hub, client: Client) -> None:
    assert not reads(hub, client) and not sends(hub, client)
    for inbox in client.inboxes:
        with closing(connect(hub, client)) as amqp, pytest.raises(Closed, match=BLOCKED):
            amqp.send_methods(Basic.Get(queue=inbox))
            amqp.depth(inbox)


def test_the_other_client_of_that_login_reads_and_sends(hub: Hub) -> None:
    assert reads(hub, NEIGHBOUR) and sends(hub, NEIGHBOUR)
    assert why_broken(hub.cluster.nodes[0], "hubex_blocks") is None


@pytest.mark.parametrize("header", ["CC", "BCC"])
def test_no_copy_of_a_message_goes_to_a_blocked_clients_key(hub: Hub, header: str) -> None:
    properties = Properties(delivery_mode=2, headers={header: [SHARING.publish_keys[0]]})
    with closing(connect(hub, NEIGHBOUR)) as amqp, pytest.raises(Closed, match=BLOCKED):
        amqp.publish(ENTRANCE, NEIGHBOUR.publish_keys[0], b"{}", properties)
        amqp.confirm()


def test_a_user_that_is_no_client_reads_a_blocked_clients_inbox(hub: Hub) -> None:
    hub.admin.publish("", ALONE.inbox("info"), b"kept", Properties(delivery_mode=2))
    assert hub.admin.confirm()
    assert [each.body for each in hub.admin.take_many(ALONE.inbox("info"), 1)] == [b"kept"]


def test_a_block_outlasts_the_loss_of_the_directorys_copy(hub: Hub) -> None:
    hub.cluster.ctl("purge_queue", "-p", f"{hub.vhost}-hub", DIRECTORY_COPY)
    assert not reads(hub, ALONE) and reads(hub, NEIGHBOUR)


def test_an_unblocked_client_gets_in_at_once_and_after_an_import_from_the_time_of_its_block(
    hub: Hub,
) -> None:
    while_blocked = hub.management.get("definitions")
    run(hub, "unblock", ALONE)
    assert reads(hub, ALONE) and sends(hub, ALONE)
    import_rights(hub, while_blocked)
    assert reads(hub, ALONE) and not reads(hub, SHARING)


def test_without_its_directory_a_node_lets_clients_in_late_says_so_and_then_ends_a_blocked_one(
    tmp_path: Path,
) -> None:
    with temporary_cluster(state_root(), "test-blocks", Shape()) as cluster:
        (node,) = cluster.nodes
        hub = Hub(cluster, tmp_path, [ALONE, NEIGHBOUR], vhost="unread")
        with hub:
            hub.apply()
            older = hub.management.get("definitions")
            run(hub, "block", ALONE)
            import_rights(hub, older)
            # A node that has just started, and whose directory does not answer.
            name = f'{{resource, <<"{hub.vhost}-hub">>, queue, <<"{DIRECTORY_COPY}">>}}'
            queue = f"element(1, amqqueue:get_pid(element(1, hubex_node:policy({name}))))"
            evaluate(
                node,
                f"sys:suspend({queue}), exit(whereis(hubex_blocks_reader), kill), timer:sleep(10),"
                "persistent_term:erase(hubex_blocks), catch hubex_blocks:start()",
            )
            with closing(connect(hub, ALONE)) as blocked:
                assert evaluate(node, "persistent_term:get({hubex_blocks, phase})") != "read"
                blocked.consume(ALONE.inbox("message"))
                wait_until(
                    "health says so",
                    lambda: "not read the directory" in (why_broken(node, "hubex_blocks") or ""),
                )
                evaluate(node, f"sys:resume({queue})")
                with pytest.raises(Closed):
                    wait_until("it is ended", lambda: blocked.depth(ALONE.inbox("message")) < 0)
            assert reads(hub, NEIGHBOUR) and not reads(hub, ALONE)
