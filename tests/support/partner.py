"""A hub with a link that only sends. Another vhost of the same cluster is the partner's side."""

import json
import os
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path

from msgspec.structs import replace

from deploy.local import LocalCluster
from deploy.local.node import Node
from router.core.directory.clients import Client, Format
from tests.support.amqp import Amqp
from tests.support.hub import Hub
from tests.support.tls import secret_of
from tests.support.waiting import wait_until

VHOST, FAR_VHOST, FAR_USER, FAR_QUEUE = "linked", "linked-far", "health-at-fire", "from-health"
SAMU = Client("fr.health.samu50", vhosts=(VHOST,))
FIRE = Client("fr.fire.hub", format=Format.JSON, vhosts=(VHOST,), speaks_for=("fr.fire",))


def path_for(node: Node, file: Path) -> str:
    """Return a file's absolute path for this node, by way of the node's working directory.

    A link refuses a path with an accent, and the checkout's path may have one.
    """
    return f"/proc/self/cwd/{os.path.relpath(file, node.folder)}"


def at_the_partner(cluster: LocalCluster) -> Amqp:
    secret = secret_of(cluster, FAR_USER)
    return Amqp(cluster.address, cluster.amqp_port, FAR_VHOST, FAR_USER, secret)


@contextmanager
def linked_hub(
    cluster: LocalCluster, make_hub: Callable[..., Hub], **settings: object
) -> Iterator[Hub]:
    """Start the hub on a cluster with TLS, and wait until its link with these settings runs."""
    cluster.up()
    assert cluster.certificates is not None
    link = {
        "client": FIRE.id,
        "host": cluster.address,
        "tls_name": "localhost",
        "port": cluster.amqp_port,
        "vhost": VHOST,
        "ca_file": cluster.certificates.authority.bundle,
        "certificate_file": cluster.certificates.client(FAR_USER),
        "way": "send",
        "far_vhost": FAR_VHOST,
        **settings,
    }
    hub = make_hub([SAMU, FIRE], on=cluster, vhost=VHOST, links=[link], workers={"count": 1})
    api = hub.management
    api.put("vhosts", FAR_VHOST, body={})
    api.put("users", FAR_USER, body={"password_hash": "", "tags": ""})
    rights = dict.fromkeys(("configure", "write", "read"), ".*")
    api.put("permissions", FAR_VHOST, FAR_USER, body=rights)
    with at_the_partner(cluster) as far:
        far.call("exchange_declare", exchange="hubsante", exchange_type="fanout", durable=True)
        quorum = {"x-queue-type": "quorum"}
        far.call("queue_declare", queue=FAR_QUEUE, durable=True, arguments=quorum)
        far.call("queue_bind", queue=FAR_QUEUE, exchange="hubsante")
    hub.start()
    wait_for_link(hub, "UP")
    yield hub
    cluster.up()
    api.delete("vhosts", FAR_VHOST)
    api.delete_if_there("users", FAR_USER)


def link_health(hub: Hub) -> tuple[str, str]:
    """Return the link's health as the router shows it, and the reason."""
    parts = json.loads(hub.get("/health")[1])["parts"]
    (part,) = (each for each in parts if each["kind"] == "link")
    return part["health"], part["why"]


def wait_for_link(hub: Hub, health: str) -> None:
    wait_until(f"the link is {health}", lambda: link_health(hub)[0] == health)


def edit_link(hub: Hub, *, host: str, port: int) -> None:
    """Give the link another address in the directory's file, without applying it."""
    hub.links = tuple(replace(link, host=host, port=port) for link in hub.links)
    hub.write_clients(hub.clients)


def send_case(hub: Hub) -> str:
    """Send a case to a control room behind the partner. Return its id once the hub forwarded it."""
    samu = hub.party(SAMU.id)
    case = samu.message("fr.fire.sdis50")
    samu.send(case)
    distribution_id: str = case["distributionID"]
    hub.wait_event("forwarded", distribution_id=distribution_id)
    return distribution_id


def next_case_at_the_partner(cluster: LocalCluster) -> str:
    """Wait until a case has crossed the link, and return its id."""
    with at_the_partner(cluster) as far:
        arrived = far.take(FAR_QUEUE)
    assert arrived is not None, "no case has crossed"
    return str(json.loads(arrived.body)["distributionID"])
