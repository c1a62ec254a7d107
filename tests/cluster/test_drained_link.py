"""A drained node holds a link's outgoing messages, and the hub says so.

Another vhost of the same cluster is the partner's side. See docs/how-to/restart-a-node.md.
"""

import json
from collections.abc import Callable, Iterator

import pytest

from deploy.local import LocalCluster
from router.broker.monitor import Monitor
from router.core.directory.clients import Client, Format
from router.core.directory.version import Content
from tests.support import maintenance
from tests.support.amqp import Amqp
from tests.support.hub import Hub
from tests.support.tls import secret_of
from tests.support.waiting import wait_until
from watch.readings import observe_clients

pytestmark = pytest.mark.long

VHOST, FAR_VHOST, FAR_USER, FAR_QUEUE = "drained", "drained-far", "health-at-fire", "from-health"
SAMU = Client("fr.health.samu50", vhosts=(VHOST,))
FIRE = Client("fr.fire.hub", format=Format.JSON, vhosts=(VHOST,), speaks_for=("fr.fire",))


def at_the_partner(cluster: LocalCluster) -> Amqp:
    secret = secret_of(cluster, FAR_USER)
    return Amqp(cluster.address, cluster.amqp_port, FAR_VHOST, FAR_USER, secret)


@pytest.fixture
def hub(three: LocalCluster, make_hub: Callable[..., Hub]) -> Iterator[Hub]:
    three.up()
    assert three.certificates is not None
    link = {
        "client": FIRE.id,
        "host": three.address,
        "tls_name": "localhost",
        "port": three.amqp_port,
        "vhost": VHOST,
        "ca_file": three.certificates.authority.bundle,
        "certificate_file": three.certificates.client(FAR_USER),
        "way": "send",
        "far_vhost": FAR_VHOST,
    }
    made = make_hub([SAMU, FIRE], on=three, vhost=VHOST, links=[link], workers={"count": 1})
    api = made.management
    api.put("vhosts", FAR_VHOST, body={})
    api.put("users", FAR_USER, body={"password_hash": "", "tags": ""})
    rights = dict.fromkeys(("configure", "write", "read"), ".*")
    api.put("permissions", FAR_VHOST, FAR_USER, body=rights)
    with at_the_partner(three) as far:
        far.call("exchange_declare", exchange="hubsante", exchange_type="fanout", durable=True)
        quorum = {"x-queue-type": "quorum"}
        far.call("queue_declare", queue=FAR_QUEUE, durable=True, arguments=quorum)
        far.call("queue_bind", queue=FAR_QUEUE, exchange="hubsante")
    made.start()
    yield made
    three.up()
    api.delete("vhosts", FAR_VHOST)
    api.delete("users", FAR_USER)


def link_health(hub: Hub) -> tuple[str, str]:
    parts = json.loads(hub.get("/health")[1])["parts"]
    (part,) = (each for each in parts if each["kind"] == "link")
    return part["health"], part["why"]


def test_a_link_is_called_broken_while_its_node_is_drained_and_sends_once_that_node_stops(
    three: LocalCluster, hub: Hub
) -> None:
    monitor = Monitor(hub.management)
    wait_until("the link runs", lambda: link_health(hub)[0] == "UP")
    (shovel,) = (each for each in monitor.shovels(VHOST) if each.name.endswith("-message"))
    node = three.node(shovel.node)
    maintenance.drain(node, three.nodes)

    wait_until("health names the node", lambda: link_health(hub)[1].endswith(f"stop {node.name}"))
    assert link_health(hub)[0] == "DEGRADED"
    content = Content(hub.clients, vhosts=hub.vhosts, links=hub.links)
    seen = observe_clients(monitor, content)[VHOST, FIRE.id]
    assert seen.has_broken_link and not seen.is_connected
    assert "broken link" in hub.hubex("clients", "list", "--config", str(hub.config)).stdout

    samu = hub.party(SAMU.id)
    case = samu.message("fr.fire.sdis50")
    samu.send(case)
    hub.wait_event("forwarded", distribution_id=case["distributionID"])
    node.stop()
    with at_the_partner(three) as far:
        arrived = wait_until("the case has crossed", lambda: far.get(FAR_QUEUE))
    assert json.loads(arrived.body)["distributionID"] == case["distributionID"]
    wait_until("the link runs again", lambda: link_health(hub)[0] == "UP")
