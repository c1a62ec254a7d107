"""Tries what a client may do on the broker, and gives it older permissions back."""

from contextlib import closing
from typing import Any, Final

from router.core.directory.clients import Client
from router.names import ENTRANCE
from tests.support.amqp import Amqp, Closed, Properties
from tests.support.hub import Hub
from tests.support.tls import secret_of

BLOCKED: Final = "ce client est suspendu / this client is blocked"


def import_rights(hub: Hub, definitions: dict[str, Any]) -> None:
    """Import the permissions of the hub's vhost. Other tests may share the broker."""
    kinds = ("permissions", "topic_permissions")
    own = {
        kind: [each for each in definitions[kind] if each["vhost"] == hub.vhost] for kind in kinds
    }
    hub.management.post("definitions", body=own)


def connect(hub: Hub, client: Client, address: str = "") -> Amqp:
    cluster, login = hub.cluster, client.users[0]
    return Amqp(
        address or cluster.address, cluster.amqp_port, hub.vhost, login, secret_of(cluster, login)
    )


def reads(hub: Hub, client: Client, address: str = "") -> bool:
    """Return whether the client may subscribe. Any other refusal than that of a block is raised."""
    with closing(connect(hub, client, address)) as amqp:
        try:
            amqp.consume(client.inbox("message"))
        except Closed as refusal:
            if BLOCKED not in str(refusal):
                raise
            return False
    return True


def sends(hub: Hub, client: Client, address: str = "") -> bool:
    with closing(connect(hub, client, address)) as amqp:
        try:
            amqp.publish(ENTRANCE, client.publish_keys[0], b"{}", Properties(delivery_mode=2))
            return amqp.confirm()
        except Closed as refusal:
            if BLOCKED not in str(refusal):
                raise
            return False
