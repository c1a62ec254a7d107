"""A node that starts from deploy/rabbitmq as a site's does, with modules that do not fit its
RabbitMQ."""

import re
import socket
from collections.abc import Callable, Iterator

import pytest

from deploy.local import LocalCluster, broker_files, state_root, temporary_cluster
from deploy.local.node import Node
from router.broker.monitor import Monitor
from router.core.directory.clients import Client
from router.status.nodes import Nodes
from tests.support.hub import A, Hub, wait_until

EDITS = {
    "conf.d/local.conf": ("load_definitions", "#"),
    "hubex/hubex_consumers.erl": ("rabbit_channel:get_vhost", "rabbit_channel:renamed"),
    "hubex/hubex_publishes.erl": ("{channel_created, 2}", "{renamed_table, 2}"),
}


@pytest.fixture(scope="module")
def site() -> Iterator[LocalCluster]:
    shipped = (broker_files.DEPLOYED / "rabbitmq.conf").read_text()
    first_user = "".join(re.findall(r"^default_.*\n", shipped, re.MULTILINE))
    install = Node.install

    def install_edited(node: Node) -> bool:
        install(node)
        password = str(node.folder.parent / "secrets" / "hubex-admin.password")
        with (node.folder / "rabbitmq.conf").open("a") as conf:
            conf.write(first_user.replace("/etc/rabbitmq/tls/admin.password", password))
        for name, edit in EDITS.items():
            (node.folder / name).write_text((node.folder / name).read_text().replace(*edit))
        (node.folder / "hubex" / "hubex_members.erl").unlink()
        return False

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(Node, "install", install_edited)
        with temporary_cluster(state_root(), "test-site") as running:
            yield running


def test_a_node_started_from_the_shipped_files_has_the_hub_administrator_and_no_guest(
    site: LocalCluster,
) -> None:
    assert [user["name"] for user in site.nodes[0].api("users")] == ["hubex-admin"]


def test_the_health_check_names_incompatible_erlang_modules_while_the_node_keeps_serving(
    site: LocalCluster, make_hub: Callable[..., Hub]
) -> None:
    hub = make_hub([Client(A)], on=site)
    monitor = Monitor(hub.management)
    wait_until("the node reports", lambda: monitor.nodes()[0].guard())
    (part,) = Nodes().parts(monitor.nodes(), 0.0)
    # Which call fails last depends on whether a channel has opened since.
    assert re.sub(r"ets:\w+/\d", "ets", part.why).split("; ") == [
        "hubex_consumers.erl does not work: this RabbitMQ lacks rabbit_channel:renamed/1",
        "hubex_members.erl does not work: it is missing, or does not compile",
        "hubex_publishes.erl does not work: it fails in ets",
    ]
    party = hub.party(A)
    party.send(party.message(A))
    assert party.amqp.consume(party.inbox("message"))
    with socket.create_connection((site.address, site.ports.check)) as check:
        assert check.recv(100) == b"up #ok\n"
